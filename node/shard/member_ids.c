/* The file `members`, which records the data directory of each other current or former member
 * (docs/internals/formats/files.md).
 *
 * A restarted node has an outdated topology until it finds a majority. Without this file, it would meanwhile accept
 * the vote of a member with an empty disk, or join the new cluster that such a member has founded. */
#include <stdio.h>

#include "node/shard/shard_internal.h"
#include "replication/sys/checked_file.h"
#include "router/members.h"

_Static_assert((int)MEMBER_DATA_ID_SIZE == (int)LINK_DATA_ID_SIZE, "the topology and the handshake use the same ID");
_Static_assert((int)MEMBERS_MAX <= (int)LINK_NODES_MAX, "every member has a place in struct link_data_ids");

enum { PATH_SIZE = 4096 };

static void members_path(const struct shard *s, char path[static PATH_SIZE])
{
    snprintf(path, PATH_SIZE, "%s/members", s->settings->data_dir);
}

static bool parse(const char *text, struct link_data_ids *ids)
{
    for (text += strspn(text, " \t\r\n"); *text; text += strspn(text, " \t\r\n")) {
        unsigned node = 0;
        int used = 0;
        if (sscanf(text, "%2u = %n", &node, &used) != 1 || !used || node >= MEMBERS_MAX) return false;
        text += used;
        for (size_t i = 0; i < LINK_DATA_ID_SIZE; i++, text += 2)
            if (strspn(text, "0123456789abcdefABCDEF") < 2 || sscanf(text, "%2hhx", &ids->of[node][i]) != 1)
                return false;
    }
    return true;
}

bool member_ids_exist(const struct shard *s)
{
    char path[PATH_SIZE];
    members_path(s, path);
    return fs_exists(fs_posix(), path);
}

int member_ids_load(struct shard *s, struct err *err)
{
    char path[PATH_SIZE];
    struct checked_text found = {0};
    members_path(s, path);
    int code = checked_file_read(fs_posix(), path, &found, err);
    if (code == ERR_NOT_FOUND) return 0;
    if (!code && !parse(found.text, &s->member_ids)) code = ERR_CORRUPT;
    mem_free(found.text);
    if (code == ERR_CORRUPT)
        return (int)err_set(err, ERR_CORRUPT,
                            "%s is damaged. Delete it, and start this node while the other nodes are running", path);
    if (!code) link_know_data_ids(s->links, &s->member_ids);
    return code;
}

static int save(const struct shard *s, const struct link_data_ids *ids)
{
    static const uint8_t unknown[LINK_DATA_ID_SIZE];
    char path[PATH_SIZE];
    struct buf text = {0};
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        if (!memcmp(ids->of[node], unknown, sizeof unknown)) continue;
        buf_printf(&text, "%u = ", node);
        for (size_t i = 0; i < LINK_DATA_ID_SIZE; i++) buf_printf(&text, "%02x", ids->of[node][i]);
        buf_put_u8(&text, '\n');
    }
    buf_put_u8(&text, '\n');
    members_path(s, path);
    int code = checked_file_write(fs_posix(), path, buf_slice(&text), NULL);
    buf_close(&text);
    return code;
}

void member_ids_update(struct shard *s)
{
    struct link_data_ids ids = {0};
    if (!broker_topology_is_caught_up(shard_broker(s))) return;
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(engine_topology(s->engine), (uint8_t)node);
        if (node != s->settings->node) memcpy(ids.of[node], m->data_id, LINK_DATA_ID_SIZE);
    }
    if (!memcmp(&ids, &s->member_ids, sizeof ids)) return;
    link_know_data_ids(s->links, &ids);
    /* The write blocks the shard, so it waits for the end of a stall. A failure is retried. */
    if (s->id == 0 && (!engine_disk_is_trusted(s->engine) || save(s, &ids))) return;
    s->member_ids = ids;
}
