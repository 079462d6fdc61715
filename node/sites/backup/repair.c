/* Copies a backup into a folder in which stores can work, has its queue groups repaired, and writes its new index. */
#include "node/sites/backup/repair.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/access/auth/auth.h"
#include "node/access/auth/scram.h"
#include "node/formats/json/json_amqp.h"
#include "node/queue/meta/cut_history.h"
#include "node/queue/meta/meta_machine.h"
#include "node/sites/backup/group_fs.h"
#include "node/sites/backup/store_folder.h"
#include "replication/cluster/placement.h"
#include "replication/cluster/replicas.h"
#include "replication/store/base_folder.h"
#include "router/members.h"
#include "router/registry.h"

enum { COPY_SIZE = 1 << 20, SECTOR_SIZE = 4096 };

/* --- queue groups --- */

/* What is missing or unreadable becomes zeros, which fail their checksums. `from` may be NULL. */
static void read_what_is_there(struct fs *fs, struct file *from, uint8_t *block, size_t size, uint64_t offset)
{
    size_t got = 0;
    if (from && !fs->pread(from, block, size, offset, &got, NULL) && got == size) return;
    for (size_t at = 0; at < size; at += SECTOR_SIZE) {
        size_t step = u64_min(size - at, SECTOR_SIZE);
        if (!from || fs->pread(from, block + at, step, offset + at, &got, NULL)) got = 0;
        memset(block + at + got, 0, step - got);
    }
}

/* Mixes the bytes into r->seed. */
static int copy_file(const struct backup *b, struct replica_repair *r, struct base_file file, const char *to_path,
                     struct err *err)
{
    const struct backup_file *listed = backup_group_file(&b->index.groups[r->group], file.number);
    struct fs *fs = b->fs;
    struct file *from = NULL;
    struct file *to;
    char path[GROUP_FS_PATH_MAX];
    int code = fs->open(fs, to_path, FS_CREATE, &to, err);
    if (code) return code;
    if (listed) group_fs_real_path(b->folder, listed, path);
    if (!listed || fs->open(fs, path, FS_READ_ONLY, &from, NULL)) from = NULL;
    uint8_t *block = mem_alloc(COPY_SIZE);
    for (uint64_t at = 0; !code && at < file.size; at += COPY_SIZE) {
        size_t size = u64_min(file.size - at, COPY_SIZE);
        read_what_is_there(fs, from, block, size, at);
        r->seed = hash_bytes(block, size, r->seed);
        code = fs->pwritev(to, &(struct iovec){block, size}, 1, at, err);
    }
    mem_free(block);
    if (from) fs->close(from);
    fs->close(to);
    return code;
}

/* Sets `is_lost` if the manifest is missing or damaged. */
static int copy_group(const struct backup *b, const char *target, struct replica_repair *r, bool *is_lost,
                      struct err *err)
{
    struct buf bytes = {0};
    struct manifest m = {0};
    int code = backup_read_manifest(b, r->group, &bytes, &m, err);
    *is_lost = code && code != ERR_VERSION;
    r->seed = hash_bytes(bytes.data, bytes.size, r->seed);
    if (!code) code = fs_write_file(b->fs, store_folder_file(target, r->group, &m, 0).text, buf_slice(&bytes), err);
    for (uint32_t place = 0; !code && place < base_file_count(&m); place++) {
        struct base_file file = base_file_at(&m, place);
        code = copy_file(b, r, file, store_folder_file(target, r->group, &m, file.number).text, err);
    }
    buf_close(&bytes);
    return *is_lost ? 0 : code;
}

static int repair_group(const struct backup *b, const char *target, uint32_t group, json_t *damage, struct err *err)
{
    struct store_folder_path directory;
    struct replica_repair r = {b->fs, directory.text, group, b->index.taken_at_ms + group, b->topology, damage};
    bool is_lost = b->index.groups[group].is_lost;
    snprintf(directory.text, sizeof directory.text, "%s/groups/%u", target, group);
    int code = fs_make_folders(b->fs, directory.text, err);
    if (!code && !is_lost) code = copy_group(b, target, &r, &is_lost, err);
    if (!code && !is_lost) code = replica_repair_run(&r, &is_lost, err);
    if (!code && is_lost) {
        if (!b->index.groups[group].is_lost) backup_note_lost_group(b, damage, group);
        code = replica_remove_files(b->fs, directory.text, err);
        if (!code) code = fs_make_folders(b->fs, directory.text, err);
        if (!code) code = replica_repair_write_empty(&r, err);
    }
    return code ? (int)err_wrap(err, "Raft group %u", group) : 0;
}

/* --- the definitions --- */

static int set_item(struct topology *t, enum registry_kind kind, struct slice vhost, struct slice user,
                    struct slice value, struct err *err)
{
    struct topology_command c = registry_set_command(kind, vhost, user, slice_str(""), value);
    struct topology_result result;
    topology_apply(t, topology_index(t), &c, &result);
    return result.reply_code ? (int)err_set(err, ERR_INVALID, "the user cannot be added: %s", result.text) : 0;
}

/* The salt comes from the backup's time and the name, because a repeated repair must write the same bytes. */
static void add_scram(const struct backup *b, const json_t *user, json_t *value)
{
    struct slice password = slice_json(json_object_get(user, "password"));
    struct buf salt = {0};
    if (!auth_hash_fits(slice_json(json_object_get(user, "password_hash")),
                        slice_json(json_object_get(user, "hashing_algorithm")), password))
        return;
    buf_put_be64(&salt, b->index.taken_at_ms);
    buf_put_be64(&salt, hash_slice(slice_json(json_object_get(user, "name"))));
    json_t *credentials = scram_derive(password, buf_slice(&salt));
    scram_attach(value, credentials);
    json_decref(credentials);
    buf_close(&salt);
}

static int add_user(const struct backup *b, struct topology *t, const json_t *user, struct err *err)
{
    struct slice name = slice_json(json_object_get(user, "name"));
    struct slice everything = slice_str("{\"configure\":\".*\",\"read\":\".*\",\"write\":\".*\"}");
    const struct registry_item *vhost;
    json_t *value =
        json_pack("{s:O?, s:O?, s:O?}", "hashing_algorithm", json_object_get(user, "hashing_algorithm"),
                  "password_hash", json_object_get(user, "password_hash"), "tags", json_object_get(user, "tags"));
    if (topology_level(t) >= LEVEL_OF_VERSION_1_1) add_scram(b, user, value);
    char *text = json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);
    int code = set_item(t, REGISTRY_USER, slice_str(""), name, slice_str(text), err);
    free(text);
    json_decref(value);
    for (uint64_t cursor = 0; !code && (vhost = registry_next(t, REGISTRY_VHOST, &cursor));) {
        char *copy = mem_strndup((const char *)vhost->name.data, vhost->name.size);
        code = set_item(t, REGISTRY_PERMISSION, slice_str(copy), name, everything, err);
        mem_free(copy);
    }
    return code;
}

/* The new backup continues no earlier one, so a cluster that has it will not overwrite those. */
static int write_definitions(const struct backup *b, const char *target, const json_t *user, struct err *err)
{
    struct topology *t =
        topology_create_with_spare(b->index.group_count - 1 - PLACEMENT_SPARE_GROUPS, PLACEMENT_SPARE_GROUPS);
    struct meta_machine *meta = meta_machine_create(t, NULL, NULL);
    struct buf bytes = {0};
    struct buf state = {0};
    struct buf changed = {0};
    struct manifest m = {0};
    int code = backup_read_manifest(b, 0, &bytes, &m, err);
    if (!code) code = meta_machine_as_machine(meta).ops->restore(meta, m.machine, err);
    if (!code && user) code = add_user(b, t, user, err);
    if (!code) {
        meta_machine_cuts(meta)->count = 0;
        meta_machine_encode_without_secret(meta, &state);
        m.machine = buf_slice(&state);
        manifest_encode(&m, &changed);
        code = fs_write_file(b->fs, store_folder_file(target, 0, &m, 0).text, buf_slice(&changed), err);
    }
    buf_close(&bytes);
    buf_close(&state);
    buf_close(&changed);
    meta_machine_destroy(meta);
    topology_destroy(t);
    return code;
}

/* --- the backup --- */

static int prepare_target(struct fs *fs, const char *target, struct err *err)
{
    struct store_folder_path path;
    struct buf names = {0};
    if (!*target || strlen(target) > STORE_FOLDER_MAX)
        return (int)err_set(err, ERR_INVALID, "the path of the new folder is empty or too long");
    int code = fs_make_folders(fs, target, err);
    if (!code) code = fs->list(fs, target, fs_collect_name, &names, err);
    if (!code && names.size) code = (int)err_set(err, ERR_EXISTS, "the folder %s is not empty", target);
    buf_close(&names);
    snprintf(path.text, sizeof path.text, "%s/groups/0", target);
    return code ? code : fs_make_folders(fs, path.text, err);
}

/* A cluster continues an interrupted restore of the same cut with the manifests that it has. Other files must therefore
 * come under another cut. */
static int write_index(const struct backup *b, const char *target, json_t *groups, struct err *err)
{
    json_t *index = json_copy(b->index.json);
    json_object_del(index, "lost_groups");
    json_object_del(index, "damaged_files");
    json_object_del(index, "sources");
    json_object_set(index, "groups", groups);
    uint64_t cut = UINT64_C(1) << 32 | backup_index_checksum(index);
    json_put(index, "cut", json_sprintf("%" PRIu64, (hash_u64(cut) >> 2) | 1));
    int code = store_folder_write_index(b->fs, target, index, err);
    json_decref(index);
    return code;
}

int backup_repair(const struct backup *b, const char *target, const json_t *user, json_t *report, struct err *err)
{
    json_t *groups = json_array();
    json_t *damage = json_array();
    CHECK(b->topology);
    int code = prepare_target(b->fs, target, err);
    for (uint32_t group = 0; !code && group < b->index.group_count; group++) {
        if (!b->index.groups[group].file_count && !b->index.groups[group].is_lost) continue;
        code = group ? repair_group(b, target, group, damage, err) : write_definitions(b, target, user, err);
        if (!code) code = store_folder_list_group(b->fs, target, group, groups, err);
    }
    if (!code) code = write_index(b, target, groups, err);
    backup_put_lost(b, report);
    if (json_array_size(damage)) json_object_set(report, "damaged", damage);
    json_decref(damage);
    json_decref(groups);
    return code;
}
