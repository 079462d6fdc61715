#include "node/runtime/shard/member_files.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "replication/sys/checked_file.h"

enum { PATH_SIZE = 4096 };

static void path_of(const struct node_settings *s, const char *name, char path[static PATH_SIZE])
{
    snprintf(path, PATH_SIZE, "%s/%s", s->data_dir, name);
}

static int write_text(const struct node_settings *s, const char *name, struct buf *text, struct err *err)
{
    char path[PATH_SIZE];
    path_of(s, name, path);
    int code = checked_file_write(fs_posix(), path, buf_slice(text), err);
    buf_close(text);
    return code;
}

void member_files_cancel_reset(const struct node_settings *s)
{
    char path[PATH_SIZE];
    path_of(s, MEMBER_FILE_RESET, path);
    fs_posix()->unlink(fs_posix(), path, NULL);
}

int member_files_read_roster(const struct node_settings *s, struct roster *roster, struct err *err)
{
    char path[PATH_SIZE];
    struct checked_text found = {0};
    memset(roster, 0, sizeof *roster);
    path_of(s, "members", path);
    int code = checked_file_read(fs_posix(), path, &found, err);
    if (code == ERR_NOT_FOUND) return 0;
    if (!code && !roster_parse(slice_str(found.text), roster)) code = ERR_CORRUPT;
    mem_free(found.text);
    if (code != ERR_CORRUPT) return code;
    return (int)err_set(err, ERR_CORRUPT,
                        "%s is damaged. Delete it, and start this node while the other nodes are running", path);
}

bool member_files_name_peers(const struct node_settings *s)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    bool has_peers = false;
    member_files_read_roster(s, roster, NULL);
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        has_peers |= roster->of[node].known && !roster->of[node].removed;
    mem_free(roster);
    return has_peers;
}

int member_files_write_roster(const struct node_settings *s, const struct roster *roster, struct err *err)
{
    struct buf text = {0};
    struct roster *others = mem_alloc(sizeof *others);
    *others = *roster;
    others->of[s->node].known = false;
    roster_format(others, &text);
    mem_free(others);
    return write_text(s, "members", &text, err);
}

int member_files_write_floors(const struct node_settings *s, const struct group_floor *floors, struct err *err)
{
    struct buf text = {0};
    for (uint32_t group = 0; group < s->placement.group_count; group++)
        if (floors[group].index)
            buf_printf(&text, "%u %llu %llu\n", group, (unsigned long long)floors[group].term,
                       (unsigned long long)floors[group].index);
    return write_text(s, "floors", &text, err);
}

static bool parse_number(const char **text, char terminator, uint64_t *number)
{
    size_t digits = strspn(*text, "0123456789");
    if (!digits || (*text)[digits] != terminator) return false;
    *number = strtoull(*text, NULL, 10);
    *text += digits + 1;
    return true;
}

bool member_files_parse_floors(const char *text, struct group_floor *floors, uint32_t group_count)
{
    while (*text) {
        uint64_t group = 0;
        if (!parse_number(&text, ' ', &group) || group >= group_count) return false;
        if (!parse_number(&text, ' ', &floors[group].term) || !parse_number(&text, '\n', &floors[group].index))
            return false;
    }
    return true;
}

int member_files_read_floors(const struct node_settings *s, struct group_floor *floors, struct err *err)
{
    char path[PATH_SIZE];
    struct checked_text found;
    path_of(s, "floors", path);
    int code = checked_file_read(fs_posix(), path, &found, err);
    if (code) return code == ERR_NOT_FOUND ? 0 : code;
    if (!found.has_checksum || !member_files_parse_floors(found.text, floors, s->placement.group_count))
        code = (int)err_set(err, ERR_CORRUPT, "%s is damaged; see docs/operate/recovery.md", path);
    mem_free(found.text);
    return code;
}

void member_files_delete_floors(const struct node_settings *s)
{
    char path[PATH_SIZE];
    path_of(s, "floors", path);
    if (fs_exists(fs_posix(), path)) fs_posix()->unlink(fs_posix(), path, NULL);
}
