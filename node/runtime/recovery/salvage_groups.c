/* Finds and repairs the damage in the logs and checkpoints of a node's Raft groups. The simulator runs this part too. */
#include <stdio.h>

#include "base/mem.h"
#include "node/queue/machine/queue_machine.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "replication/cluster/reached.h"
#include "replication/group/generation.h"
#include "replication/store/sole.h"
#include "replication/store/staged.h"

static int read_manifest(struct salvage *s, uint32_t id)
{
    struct salvaged_group *g = &s->groups[id];
    bool is_corrected;
    snprintf(g->directory, sizeof g->directory, "%s/groups/%u", s->settings->data_dir, id);
    int code = *s->aside ? staged_recover(s->fs, g->directory, s->err) : 0;
    if (code) return code;
    code = manifest_read_best(s->fs, g->directory, &g->manifest_bytes, &is_corrected, s->err);
    if (!code && is_corrected && *s->aside)
        return (int)err_set(s->err, ERR_IO, "cannot restore %s/manifest from its copy; check the disk", g->directory);
    if (!code) code = manifest_decode(buf_slice(&g->manifest_bytes), &g->manifest, s->err);
    s->remains[id].after_index = g->manifest.index;
    s->remains[id].term = g->manifest.term;
    g->has_lost_checkpoint = code == ERR_CORRUPT;
    return code == ERR_CORRUPT || code == ERR_NOT_FOUND ? 0 : code;
}

static void read_replicas(struct salvage *s, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    struct replica *listed = mem_zalloc(s->group_count * sizeof *listed);
    layout_path(path, s->settings->data_dir, s->settings->side, shard, "replicas");
    bool is_damaged = replicas_read(s->fs, path, listed, s->group_count, s->err) != 0;
    for (uint32_t id = shard; id < s->group_count; id += s->settings->shard_count) {
        struct replica *replica = &s->groups[id].replica;
        bool has_data = s->remains[id].count || s->remains[id].after_index;
        bool is_spare = id >= s->group_count - s->settings->placement.spare_count;
        if (!is_damaged) *replica = listed[id];
        if (replica->kind != REPLICA_NONE || (!has_data && (is_spare || !is_damaged))) continue;
        replica->kind = is_spare || s->settings->generation ? REPLICA_JOINED : REPLICA_FOUNDER;
        replica->floor.term = generation_base_term(generation_of_term(s->remains[id].term));
        s->damaged_lists |= UINT64_C(1) << shard;
    }
    s->damaged_lists |= (uint64_t)is_damaged << shard;
    mem_free(listed);
}

static int open_old_log(struct salvage *s, uint16_t shard, struct log **log)
{
    char directory[LAYOUT_PATH_MAX];
    layout_path(directory, s->settings->data_dir, s->settings->side, shard, "log");
    struct log_params params = {
        .fs = s->read_only, .executor = &s->executor, .directory = directory, .group_count = s->group_count};
    return log_open(log, &params, s->err);
}

static void note_segment(void *has_segments, const char *name)
{
    *(bool *)has_segments |= strstr(name, ".seg") || strstr(name, ".data");
}

/* Returns whether a start would refuse the group, although the log itself is intact. `log` is NULL if it is not. */
static bool examine_group(struct salvage *s, uint32_t id, const struct log *log)
{
    struct salvaged_group *g = &s->groups[id];
    struct log_group_state state = {0};
    if (!replica_is_here(&g->replica)) return false;
    if (log) log_group_state(log, id, &state);
    bool is_trimmed = state.first_index > g->manifest.index + 1;
    const struct log_remains *r = &s->remains[id];
    bool lacks_beginning = !g->manifest.index && (!r->count || r->entries[0]->index > 1);
    if (lacks_beginning) s->fs->list(s->fs, g->directory, note_segment, &g->has_lost_checkpoint, NULL);
    return g->has_lost_checkpoint || is_trimmed || lacks_beginning;
}

static int examine_shard(struct salvage *s, uint16_t shard)
{
    char path[LAYOUT_PATH_MAX];
    struct log *log = NULL;
    struct reached reached;
    int code = *s->aside ? salvage_resume_log(s, shard) : 0;
    layout_path(path, s->settings->data_dir, s->settings->side, shard, "log");
    if (!code) code = log_collect_remains(s->fs, path, s->remains, s->group_count, s->err);
    if (code) return code;
    read_replicas(s, shard);
    code = open_old_log(s, shard, &log);
    if (code == ERR_VERSION || code == ERR_INVALID) return code;
    layout_reached_path(path, s->settings->data_dir, s->settings->side, shard);
    bool is_damaged = code || !fs_exists(s->fs, path) || reached_open(&reached, s->fs, NULL, path, log, s->err);
    for (uint32_t id = shard; id < s->group_count; id += s->settings->shard_count)
        is_damaged |= examine_group(s, id, log);
    s->damaged_logs |= (uint64_t)is_damaged << shard;
    if (log) log_close(log);
    return 0;
}

int salvage_examine_groups(struct salvage *s)
{
    int code = 0;
    for (uint32_t id = 0; !code && id < s->group_count; id++) code = read_manifest(s, id);
    for (uint16_t shard = 0; !code && shard < s->settings->shard_count; shard++) code = examine_shard(s, shard);
    return code;
}

static int load_intact_topology(struct salvage *s)
{
    struct log *log;
    int code = open_old_log(s, 0, &log);
    if (code) return code;
    code = salvage_load_topology(s, log);
    log_close(log);
    return code;
}

int salvage_repair_groups(struct salvage *s)
{
    int code = *s->aside && s->damaged_logs ? salvage_find_arrivals(s) : 0;
    for (uint32_t id = 0; !code && id < s->group_count; id++)
        if (replica_is_here(&s->groups[id].replica)) code = salvage_segments(s, id);
    if (!code && *s->aside && !(s->damaged_logs & 1)) code = load_intact_topology(s);
    for (uint16_t shard = 0; !code && shard < s->settings->shard_count; shard++)
        if (s->damaged_logs >> shard & 1) code = salvage_log(s, shard);
    return code;
}

void salvage_init(struct salvage *s)
{
    s->groups = mem_zalloc(s->group_count * sizeof *s->groups);
    s->remains = mem_zalloc(s->group_count * sizeof *s->remains);
    s->report = json_pack("{s:i, s:o, s:o, s:[], s:[], s:[], s:[], s:[]}", "uncommitted_records", 0, "data_dir",
                          json_slice(slice_str(s->settings->data_dir)), "originals", json_slice(slice_str(s->aside)),
                          "replaced", "padded", "groups", "unnamed_in", "undecided");
}

void salvage_free_map(struct map_u64 *map)
{
    void *value;
    for (size_t at = 0; (value = map_u64_next(map, &at, NULL));) mem_free(value);
    map_u64_close(map);
}

int salvage_open_store(struct salvage *s, uint32_t group, struct store **store, struct err *err)
{
    struct store_params params = {.fs = s->read_only,
                                  .executor = &s->executor,
                                  .read_executor = &s->executor,
                                  .directory = s->groups[group].directory,
                                  .is_from_level_5 = queue_manifest_is_from_level_5,
                                  .has_no_source = true};
    return store_open(store, &params, err);
}

void salvage_close(struct salvage *s)
{
    for (uint32_t id = 0; id < s->group_count; id++) {
        salvage_free_map(&s->groups[id].unnamed);
        salvage_free_map(&s->groups[id].forwarded);
        buf_close(&s->groups[id].manifest_bytes);
        log_remains_close(&s->remains[id]);
    }
    if (s->topology) topology_destroy(s->topology);
    salvage_forget_arrivals(s);
    json_decref(s->report);
    mem_free(s->groups);
    mem_free(s->remains);
}
