/* Salvages a single node's metadata files. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "node/runtime/shard/identity.h"
#include "replication/link/tokens.h"
#include "replication/sys/checked_file.h"
#include "router/lives.h"
#include "router/members.h"

enum { EPOCH_MARGIN = 4096 /* for starts of which the topology has no record */ };

/* Fills `path`. Returns 0 if the file is intact, and ERR_NOT_FOUND if it is missing. */
static int check_file(const struct salvage *s, const char *name, bool (*is_intact)(struct slice content),
                      char path[static LAYOUT_PATH_MAX])
{
    uint8_t *data;
    size_t size;
    snprintf(path, LAYOUT_PATH_MAX, "%s/%s", s->settings->data_dir, name);
    int code = fs_read_file(s->fs, path, &data, &size, NULL);
    if (code) return code;
    code = is_intact(slice_of(data, size)) ? 0 : ERR_CORRUPT;
    mem_free(data);
    return code;
}

static bool is_whole_identity(struct slice content)
{
    return checked_file_is_intact(content) && memmem(content.data, content.size, "data.id", strlen("data.id"));
}

/* `counts` has the number of shards on each side. */
static void count_shard(void *counts, const char *name)
{
    char *end;
    if (strncmp(name, "shard-", strlen("shard-")) != 0 && strncmp(name, "reached-", strlen("reached-")) != 0) return;
    unsigned long shard = strtoul(strchr(name, '-') + 1, &end, 10);
    uint16_t *count = (uint16_t *)counts + (*end ? LAYOUT_B : LAYOUT_A);
    if ((!*end || !strcmp(end, ".b")) && shard < LAYOUT_SHARDS_MAX && shard >= *count) *count = (uint16_t)(shard + 1);
}

int salvage_read_identity(struct salvage *s)
{
    struct node_settings *n = s->settings;
    char path[LAYOUT_PATH_MAX];
    uint16_t counts[2] = {0};
    int code = s->fs->list(s->fs, n->data_dir, count_shard, counts, s->err);
    if (code) return code;
    if (!counts[LAYOUT_A] && !counts[LAYOUT_B])
        return (int)err_set(s->err, ERR_NOT_FOUND, "%s has no data of a node", n->data_dir);
    n->skips_markers = true;
    code = check_file(s, "identity", is_whole_identity, path) ? ERR_CORRUPT : identity_check(n, s->err);
    if (code == ERR_REFUSED || (!code && n->shard_count >= counts[n->side] && counts[n->side])) return code;
    if (counts[LAYOUT_A] && counts[LAYOUT_B])
        return (int)err_set(s->err, ERR_CORRUPT,
                            "%s has both shard-N and shard-N.b, and no longer says which are in use. Move the older "
                            "set and its reached-* files away, and try again",
                            n->data_dir);
    s->has_lost_identity = true;
    n->side = counts[LAYOUT_B] ? LAYOUT_B : LAYOUT_A;
    n->shard_count = counts[n->side];
    return 0;
}

static int write_identity(struct salvage *s)
{
    struct node_settings *n = s->settings;
    char path[LAYOUT_PATH_MAX];
    snprintf(path, sizeof path, "%s/identity", n->data_dir);
    int code = salvage_move_aside(s, path);
    snprintf(path, sizeof path, "%s/shards", n->data_dir);
    if (!code) code = salvage_move_aside(s, path);
    if (code || !*s->aside) return code;
    const struct member *member = topology_member(s->topology, n->node);
    memcpy(n->data_id, member->data_id, sizeof n->data_id);
    n->generation = member->history.generation;
    n->listed_as = n->configured_node;
    n->identity_has_checksum = true;
    return identity_free_shards(n, s->err);
}

static void raise_epoch(void *highest, uint8_t node, uint32_t epoch)
{
    (void)node;
    if (epoch > *(uint32_t *)highest) *(uint32_t *)highest = epoch;
}

static int replace_epoch(struct salvage *s)
{
    char path[LAYOUT_PATH_MAX];
    uint32_t epoch = 0;
    if (!check_file(s, "epoch.copy", identity_epoch_is_intact, path)) return 0;
    if (!check_file(s, "epoch", identity_epoch_is_intact, path)) return 0;
    int code = salvage_move_aside(s, path);
    if (code || !*s->aside) return code;
    epoch = topology_member(s->topology, s->settings->node)->history.epoch_block * MEMBER_EPOCH_BLOCK;
    topology_lives(s->topology, raise_epoch, &epoch);
    return identity_write_epoch(s->settings, epoch + EPOCH_MARGIN, s->err);
}

static int write_replicas(struct salvage *s, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, s->settings->data_dir, s->settings->side, shard, "replicas");
    int code = salvage_move_aside(s, path);
    if (code || !*s->aside) return code;
    struct replica *replicas = mem_zalloc(s->group_count * sizeof *replicas);
    for (uint32_t id = shard; id < s->group_count; id += s->settings->shard_count) replicas[id] = s->groups[id].replica;
    code = replicas_write(s->fs, path, replicas, s->group_count, s->err);
    mem_free(replicas);
    return code;
}

/* These files matter only among peers, and a start writes them again. The tokens name positions in the old logs. */
int salvage_optional_files(struct salvage *s)
{
    static const char *const names[] = {"members", "floors", "joining", "formation"};
    char path[LAYOUT_PATH_MAX];
    int state = check_file(s, "tokens", tokens_are_intact, path);
    int code = state != ERR_NOT_FOUND && (state || s->damaged_logs) ? salvage_move_aside(s, path) : 0;
    for (size_t i = 0; !code && i < sizeof names / sizeof *names; i++) {
        state = check_file(s, names[i], checked_file_has_valid_checksum, path);
        if (state && state != ERR_NOT_FOUND) code = salvage_move_aside(s, path);
    }
    return code;
}

int salvage_metadata(struct salvage *s)
{
    int code = replace_epoch(s);
    for (uint16_t shard = 0; !code && shard < s->settings->shard_count; shard++)
        if (s->damaged_lists >> shard & 1) code = write_replicas(s, shard);
    return code || !s->has_lost_identity ? code : write_identity(s);
}
