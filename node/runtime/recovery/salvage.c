#include "node/runtime/recovery/salvage.h"

#include <stdio.h>
#include <sys/random.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/runtime/recovery/correct.h"
#include "node/runtime/recovery/salvage_internal.h"
#include "node/sites/standby/offline.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/reached.h"
#include "replication/group/generation.h"
#include "replication/group/raft_core.h"
#include "replication/store/sole.h"
#include "replication/store/staged.h"

/* --- finding the damage --- */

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
        .fs = &s->read_only, .executor = &s->executor, .directory = directory, .group_count = s->group_count};
    return log_open(log, &params, s->err);
}

static uint64_t missing_entries(const struct log_remains *r)
{
    return r->count ? r->entries[r->count - 1]->index - r->after_index - r->count : 0;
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

/* The list of members may be damaged too, so the newest configuration of each group must agree with it. */
static bool has_other_replicas(struct salvage *s, uint32_t id)
{
    struct group_member members[GROUP_MEMBERS_MAX];
    const struct log_remains *r = &s->remains[id];
    struct slice configuration = s->groups[id].manifest.configuration;
    if (!replica_is_here(&s->groups[id].replica)) return false;
    for (size_t i = 0; i < r->count; i++)
        if (r->entries[i]->type == ENTRY_CHANGE) configuration = part_slice(r->entries[i]->parts[0]);
    uint32_t count = configuration.size ? core_configuration_decode(configuration, members) : 0;
    if (count && !id && s->has_lost_identity) s->settings->node = members[0].node;
    return count > 1 || (count && members[0].node != s->settings->node);
}

static int examine(struct salvage *s)
{
    bool is_alone = node_data_is_alone(s->settings);
    int code = salvage_read_identity(s);
    if (!code && is_alone && *s->aside) {
        correct_manifests(s->settings);
        correct_logs(s->settings, false);
    }
    for (uint32_t id = 0; !code && is_alone && id < s->group_count; id++) code = read_manifest(s, id);
    for (uint16_t shard = 0; !code && is_alone && shard < s->settings->shard_count; shard++)
        code = examine_shard(s, shard);
    for (uint32_t id = 0; !code && is_alone && id < s->group_count; id++) is_alone = !has_other_replicas(s, id);
    if (code || is_alone) return code;
    return (int)err_set(s->err, ERR_REFUSED,
                        "%s belongs to a cluster with other nodes, and only a single node can be salvaged. Start this "
                        "node, which then gets its data from the others",
                        s->settings->data_dir);
}

/* --- repairing it --- */

static int load_intact_topology(struct salvage *s)
{
    struct log *log;
    int code = open_old_log(s, 0, &log);
    if (code) return code;
    code = salvage_load_topology(s, log);
    log_close(log);
    return code;
}

static int repair(struct salvage *s)
{
    int code = salvage_read_progress(s);
    if (!code) code = salvage_optional_files(s); /* A repeated salvage would not know that a log has been replaced. */
    for (uint32_t id = 0; !code && id < s->group_count; id++)
        if (replica_is_here(&s->groups[id].replica)) code = salvage_segments(s, id);
    if (!code && *s->aside && !(s->damaged_logs & 1)) code = load_intact_topology(s);
    for (uint16_t shard = 0; !code && shard < s->settings->shard_count; shard++)
        if (s->damaged_logs >> shard & 1) code = salvage_log(s, shard);
    return code ? code : salvage_metadata(s);
}

static void report_group(struct salvage *s, uint32_t id)
{
    const struct salvaged_group *g = &s->groups[id];
    if (g->unnamed.count || (id && g->manifest.index && s->has_lost_definitions))
        json_array_append_new(json_object_get(s->report, "unnamed_in"), json_integer(id));
    if (!replica_is_here(&g->replica) || !(s->damaged_logs >> (id % s->settings->shard_count) & 1)) return;
    json_t *queues = json_array();
    const struct queue_record *queue;
    for (uint64_t cursor = 0; s->topology && (queue = topology_next_queue(s->topology, &cursor));)
        if (queue->group == id)
            json_array_append_new(
                queues, json_pack("{s:o, s:o}", "vhost", json_slice(queue->vhost), "name", json_slice(queue->name)));
    json_array_append_new(json_object_get(s->report, "groups"),
                          json_pack("{s:i, s:o, s:b, s:o}", "group", (int)id, "lost_entries",
                                    json_number(missing_entries(&s->remains[id])), "lost_checkpoint",
                                    g->has_lost_checkpoint, "queues", queues));
}

static void close_salvage(struct salvage *s)
{
    for (uint32_t id = 0; id < s->group_count; id++) {
        void *configure;
        for (size_t at = 0; (configure = map_u64_next(&s->groups[id].unnamed, &at, NULL));) mem_free(configure);
        map_u64_close(&s->groups[id].unnamed);
        buf_close(&s->groups[id].manifest_bytes);
        log_remains_close(&s->remains[id]);
    }
    if (s->topology) topology_destroy(s->topology);
    json_decref(s->report);
    mem_free(s->groups);
    mem_free(s->remains);
}

int salvage_data(struct node_settings *settings, unsigned aside_number, struct err *err)
{
    struct salvage s = {.settings = settings,
                        .read_only = offline_read_only_fs(),
                        .executor = inline_executor(),
                        .group_count = settings->placement.group_count,
                        .err = err};
    s.fs = aside_number ? fs_posix() : &s.read_only;
    if (aside_number) snprintf(s.aside, sizeof s.aside, "%s/damaged-%u", settings->data_dir, aside_number);
    s.groups = mem_zalloc(s.group_count * sizeof *s.groups);
    s.remains = mem_zalloc(s.group_count * sizeof *s.remains);
    CHECK(getrandom(&s.recovery_id, sizeof s.recovery_id, 0) == sizeof s.recovery_id);
    s.recovery_id |= 1;
    s.report = json_pack("{s:o, s:o, s:[], s:[], s:[], s:[]}", "data_dir", json_slice(slice_str(settings->data_dir)),
                         "originals", json_slice(slice_str(s.aside)), "replaced", "padded", "groups", "unnamed_in");
    int code = examine(&s);
    if (!code) code = repair(&s);
    for (uint32_t id = 0; !code && id < s.group_count; id++) report_group(&s, id);
    if (!code) {
        json_dumpf(s.report, stdout, JSON_COMPACT);
        putchar('\n');
    }
    close_salvage(&s);
    return code;
}
