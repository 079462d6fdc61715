#include "node/runtime/recovery/aside_catalogue.h"

#include <errno.h>
#include <fts.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/map.h"
#include "node/formats/json/json_amqp.h"
#include "replication/cluster/set_aside.h"
#include "router/json.h"

/* --- listing --- */

struct search {
    json_t *entries;
    const char *directory;
    const char *from_data_dir; /* the way to `directory`, as the beginning of an entry's name */
    const char *prefix;        /* of the folders that are wanted, before a number */
    const char *characters;    /* that may follow the prefix */
    enum set_aside_reason usual_reason; /* of a folder that does not say */
};

static void insert_by_time(json_t *entries, json_t *entry)
{
    size_t at = json_array_size(entries);
    while (at && json_integer_value(json_object_get(json_array_get(entries, at - 1), "time")) >
                     json_integer_value(json_object_get(entry, "time")))
        at--;
    json_array_insert_new(entries, at, entry);
}

static void consider_folder(void *arg, const char *name)
{
    const struct search *s = arg;
    char path[LAYOUT_PATH_MAX];
    char reason_path[PATH_MAX];
    struct stat folder;
    struct stat reason_file;
    if (strncmp(name, s->prefix, strlen(s->prefix)) != 0) return;
    const char *number = name + strlen(s->prefix);
    if (*number < '0' || *number > '9' || number[strspn(number, s->characters)]) return;
    if (snprintf(path, sizeof path, "%s/%s", s->directory, name) >= LAYOUT_PATH_MAX) return;
    if (lstat(path, &folder) || !S_ISDIR(folder.st_mode)) return;
    snprintf(reason_path, sizeof reason_path, "%s/reason", path);
    if (stat(reason_path, &reason_file)) reason_file = folder;
    enum set_aside_reason reason = set_aside_read_reason(fs_posix(), path);
    json_t *version = json_sprintf("%lld.%ld %d", (long long)folder.st_ctim.tv_sec, folder.st_ctim.tv_nsec, (int)reason);
    json_t *entry = json_pack("{s:o, s:o, s:s, s:I, s:o, s:o}", "name", json_sprintf("%s%s", s->from_data_dir, name), "path",
                              json_slice(slice_str(path)), "reason",
                              set_aside_reason_name(reason == SET_ASIDE_UNKNOWN ? s->usual_reason : reason), "time",
                              (json_int_t)reason_file.st_mtime, "inode",
                              json_sprintf("%llu", (unsigned long long)folder.st_ino), "version", version);
    if (entry) insert_by_time(s->entries, entry);
}

static void search(struct search s)
{
    fs_posix()->list(fs_posix(), s.directory, consider_folder, &s, NULL);
}

/* The data directory may be missing after a reset, so only its parent is resolved. */
static void search_beside(json_t *entries, const char *data_dir)
{
    char given[PATH_MAX];
    char parent[PATH_MAX];
    char prefix[PATH_MAX + sizeof ".aside-"];
    size_t length = strlen(data_dir);
    while (length > 1 && data_dir[length - 1] == '/') length--;
    snprintf(given, sizeof given, "%.*s", (int)length, data_dir);
    char *slash = strrchr(given, '/');
    snprintf(prefix, sizeof prefix, "%s.aside-", slash ? slash + 1 : given);
    if (slash) slash[1] = '\0';
    if (realpath(slash ? given : ".", parent))
        search((struct search){entries, parent, "../", prefix, "0123456789", SET_ASIDE_RESET});
}

json_t *aside_list(const char *data_dir)
{
    char directory[PATH_MAX];
    char retired[PATH_MAX + sizeof SET_ASIDE_REPLICAS + sizeof SET_ASIDE_TAILS];
    json_t *entries = json_array();
    search_beside(entries, data_dir);
    if (!realpath(data_dir, directory)) return entries;
    snprintf(retired, sizeof retired, "%s/" SET_ASIDE_REPLICAS, directory);
    search((struct search){entries, directory, "", "aside-", "0123456789", SET_ASIDE_RESET});
    search((struct search){entries, directory, "", SET_ASIDE_NODE_PREFIX, "0123456789", SET_ASIDE_UNKNOWN});
    search((struct search){entries, retired, SET_ASIDE_REPLICAS "/", "", "0123456789-.", SET_ASIDE_OVERRULED});
    snprintf(retired, sizeof retired, "%s/" SET_ASIDE_TAILS, directory);
    search((struct search){entries, retired, SET_ASIDE_TAILS "/", "", "0123456789-.", SET_ASIDE_TRUNCATED});
    return entries;
}

json_t *aside_find(const json_t *entries, const char *name)
{
    for (size_t i = 0; i < json_array_size(entries); i++)
        if (slice_is(slice_json(json_object_get(json_array_get(entries, i), "name")), name))
            return json_array_get(entries, i);
    return NULL;
}

bool aside_locate(const char *data_dir, const char *name, char *path, size_t size)
{
    json_t *entries = aside_list(data_dir);
    const json_t *entry = aside_find(entries, name);
    bool is_found = entry && (size_t)snprintf(path, size, "%s", json_string_value(json_object_get(entry, "path"))) < size;
    json_decref(entries);
    return is_found;
}

/* --- the files of an entry --- */

/* Segments that borrow from the write-ahead log have many names for each of its files. */
static bool is_first_name(struct map_u64 *inodes, const struct stat *file)
{
    return file->st_nlink == 1 || !map_u64_set(inodes, file->st_ino, inodes);
}

uint64_t folder_bytes(const char *folder, bool (*includes)(const char *name))
{
    uint64_t bytes = 0;
    struct map_u64 inodes = {0};
    FTS *walk = fts_open((char *[]){(char *)folder, NULL}, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    if (!walk) return 0;
    for (FTSENT *entry; (entry = fts_read(walk));) {
        if (entry->fts_level == 1 && includes && !includes(entry->fts_name)) fts_set(walk, entry, FTS_SKIP);
        else if (entry->fts_info == FTS_F && is_first_name(&inodes, entry->fts_statp))
            bytes += (uint64_t)entry->fts_statp->st_blocks * S_BLKSIZE;
    }
    map_u64_close(&inodes);
    fts_close(walk);
    return bytes;
}

int aside_delete(const json_t *entry, struct err *err)
{
    char *path = (char *)json_string_value(json_object_get(entry, "path"));
    FTS *walk = fts_open((char *[]){path, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    if (!walk) return (int)err_set_errno(err, errno, "read %s", path);
    int code = 0;
    for (FTSENT *file; !code && (file = fts_read(walk));)
        if (file->fts_info != FTS_D && remove(file->fts_path) && errno != ENOENT)
            code = (int)err_set_errno(err, errno, "delete %s", file->fts_path);
    fts_close(walk);
    return code;
}

static bool is_truncated(const json_t *entry)
{
    return slice_is(slice_json(json_object_get(entry, "reason")), set_aside_reason_name(SET_ASIDE_TRUNCATED));
}

/* --- judging --- */

/* An entry gets the highest of these that one of its replicas has. */
enum lack { LACKS_NOTHING, LACKS_UNCONFIRMED, LACKS_DEFINITIONS, LACKS_UNKNOWN, LACKS_MESSAGES };
static const char *const lack_names[] = {"nothing", "unconfirmed", "definitions", "unknown", "messages"};

static bool is_meta_replica(const json_t *replica)
{
    const json_t *group = json_object_get(replica, "group");
    return json_is_integer(group) && !json_integer_value(group);
}

/* A cluster that lacks definitions can drop the messages of those queues and exchanges, although it has received them. */
static enum lack lack_of(const json_t *replica, bool lacks_definitions)
{
    const json_t *is_in_history = json_object_get(replica, "is_in_history");
    if (is_truncated(replica)) return LACKS_UNCONFIRMED;
    if (is_meta_replica(replica)) return json_is_true(is_in_history) ? LACKS_NOTHING : LACKS_DEFINITIONS;
    if (json_is_true(is_in_history)) return lacks_definitions ? LACKS_UNKNOWN : LACKS_NOTHING;
    return json_is_false(is_in_history) && !json_object_get(replica, "problem") ? LACKS_MESSAGES : LACKS_UNKNOWN;
}

void aside_judge(json_t *entry)
{
    const json_t *replicas = json_object_get(entry, "replicas");
    enum lack highest = json_is_array(replicas) ? LACKS_NOTHING : LACKS_UNKNOWN;
    bool lacks_definitions = false;
    for (size_t i = 0; i < json_array_size(replicas); i++)
        lacks_definitions |= lack_of(json_array_get(replicas, i), false) == LACKS_DEFINITIONS;
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        enum lack lack = lack_of(json_array_get(replicas, i), lacks_definitions);
        json_object_set_new(json_array_get(replicas, i), "cluster_lacks", json_string(lack_names[lack]));
        if (lack > highest) highest = lack;
    }
    json_object_set_new(entry, "cluster_lacks", json_string(lack_names[is_truncated(entry) ? LACKS_UNCONFIRMED : highest]));
}

bool aside_may_have_last_copy(const json_t *entry)
{
    struct slice lack = slice_json(json_object_get(entry, "cluster_lacks"));
    for (enum lack harmless = LACKS_NOTHING; harmless < LACKS_UNKNOWN; harmless++)
        if (slice_is(lack, lack_names[harmless])) return false;
    return true;
}
