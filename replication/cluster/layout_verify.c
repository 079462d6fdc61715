/* Checks what the file `shards` says against the shards' own files, before a start acts on it. The file may be an older copy,
 * or written by hand, and a start that believed it would delete the only logs of the node. */
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"

struct verification {
    const struct layout_change *data;
    const struct layout *layout;
    struct replica *replicas;       /* by group, from the lists of all shards */
    struct log_group_state *states; /* by group, from the logs that are said to be in use */
};

static int mismatch(const struct verification *v, const char *path, const char *what, struct err *err)
{
    return (int)err_set(
        err, ERR_CORRUPT,
        "according to the 'shards' and 'identity' files, this node has %u shards on side %c, but %s %s. Nothing was "
        "deleted. Restore the correct files or replace the node; see docs/operate/recovery.md",
        v->layout->shards, v->layout->side == LAYOUT_B ? 'b' : 'a', path, what);
}

static void note_log_file(void *arg, const char *name)
{
    if (strstr(name, ".wal")) *(bool *)arg = true;
}

static bool has_log(const struct verification *v, uint8_t side, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    bool found = false;
    layout_path(path, v->data->data_dir, side, shard, "log");
    v->data->fs->list(v->data->fs, path, note_log_file, &found, NULL);
    return found;
}

/* The log is only read, so it needs no executor. */
static int open_log(const struct verification *v, uint8_t side, uint16_t shard, struct log **log, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, v->data->data_dir, side, shard, "log");
    struct log_params params = {.fs = v->data->fs,
                                .directory = path,
                                .group_count = v->data->group_count,
                                .file_size = v->data->log_file_size,
                                .cache_size = 1};
    return log_open(log, &params, err);
}

/* --- the side that is said to be in use --- */

static int check_list(struct verification *v, uint16_t shard, bool required, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint16_t shards = v->layout->shards;
    CHECK(shards > 0);
    struct replica *own = mem_zalloc(v->data->group_count * sizeof *own);
    layout_path(path, v->data->data_dir, v->layout->side, shard, "replicas");
    int code = replicas_read(v->data->fs, path, own, v->data->group_count, err);
    if (code == ERR_NOT_FOUND) code = required ? mismatch(v, path, "is missing", err) : 0;
    else if (!code && shard >= shards) code = mismatch(v, path, "exists", err);
    for (uint32_t g = 0; g < v->data->group_count && !code; g++) {
        if (own[g].kind == REPLICA_NONE) continue;
        if (g % shards != shard) code = mismatch(v, path, "lists a Raft group of another shard", err);
        v->replicas[g] = own[g];
    }
    mem_free(own);
    return code;
}

/* True if the shard has no log and a list that names no replica. */
static bool is_unused(const struct verification *v, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    for (uint32_t g = shard; g < v->data->group_count; g += v->layout->shards)
        if (v->replicas[g].kind != REPLICA_NONE) return false;
    layout_path(path, v->data->data_dir, v->layout->side, shard, "replicas");
    return fs_exists(v->data->fs, path) && !has_log(v, v->layout->side, shard);
}

/* An older version that changes the number of shards writes no such file for a shard that stays unused. */
static int check_reached_exists(const struct verification *v, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    if (is_unused(v, shard)) return 0;
    layout_reached_path(path, v->data->data_dir, v->layout->side, shard);
    return fs_exists(v->data->fs, path) ? 0 : mismatch(v, path, "is missing", err);
}

static int read_states(struct verification *v, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct reached reached;
    struct log *log;
    int code = open_log(v, v->layout->side, shard, &log, err);
    if (code) return code;
    layout_reached_path(path, v->data->data_dir, v->layout->side, shard);
    code = reached_open(&reached, v->data->fs, NULL, path, log, err);
    for (uint32_t g = shard; g < v->data->group_count; g += v->layout->shards) log_group_state(log, g, &v->states[g]);
    log_close(log);
    return code;
}

/* --- the other side --- */

static bool is_newer(const struct verification *v, uint32_t group, const struct log_group_state *other)
{
    const struct log_group_state *own = &v->states[group];
    if (other->term != own->term) return other->term > own->term;
    return v->replicas[group].kind != REPLICA_DROPPED && other->last_index > own->last_index;
}

static int check_not_newer(const struct verification *v, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint8_t side = layout_other_side(v->layout);
    struct log *log;
    bool newer = false;
    /* A log that was being written or deleted need not open. The side in use has been found complete. */
    if (!has_log(v, side, shard) || open_log(v, side, shard, &log, NULL)) return 0;
    for (uint32_t g = 0; g < v->data->group_count && !newer; g++) {
        struct log_group_state other;
        log_group_state(log, g, &other);
        newer = is_newer(v, g, &other);
    }
    log_close(log);
    layout_path(path, v->data->data_dir, side, shard, "log");
    return newer ? mismatch(v, path, "is newer than the logs on that side", err) : 0;
}

static int verify(struct verification *v, bool has_reached, struct err *err)
{
    bool both_sides = false;
    int code = 0;
    for (uint16_t s = 0; s < LAYOUT_SHARDS_MAX && !both_sides; s++)
        both_sides = has_log(v, layout_other_side(v->layout), s);
    for (uint16_t s = 0; s < LAYOUT_SHARDS_MAX && !code; s++)
        code = check_list(v, s, both_sides && s < v->layout->shards, err);
    for (uint16_t s = 0; has_reached && s < v->layout->shards && !code; s++) code = check_reached_exists(v, s, err);
    for (uint16_t s = 0; both_sides && s < v->layout->shards && !code; s++) code = read_states(v, s, err);
    for (uint16_t s = 0; both_sides && s < LAYOUT_SHARDS_MAX && !code; s++) code = check_not_newer(v, s, err);
    return code;
}

int layout_verify(const struct layout_change *change, const struct layout *layout, bool has_reached, struct err *err)
{
    struct verification v = {.data = change,
                             .layout = layout,
                             .replicas = mem_zalloc(change->group_count * sizeof *v.replicas),
                             .states = mem_zalloc(change->group_count * sizeof *v.states)};
    int code = verify(&v, has_reached, err);
    mem_free(v.replicas);
    mem_free(v.states);
    return code;
}
