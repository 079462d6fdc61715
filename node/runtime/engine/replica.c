/* The replicas of a shard: opened at the start, opened empty when a leader counts on one, closed and removed when the
 * leader says that it counts on one no more. What is here is written down first (replication/cluster/replicas.h). */
#include "node/runtime/engine/engine_internal.h"

#include <stdio.h>

#include "base/check.h"
#include "node/cluster/control/recreation_check.h"
#include "node/queue/machine/queue_machine.h"
#include "node/sites/standby/recovery.h"
#include "replication/group/cut.h"
#include "replication/group/generation.h"
#include "replication/store/damage.h"
#include "replication/store/loans.h"
#include "replication/store/sole.h"
#include "replication/store/staged.h"
#include "replication/store/stamp.h"
#include "router/members.h"
#include "router/recreation.h"

enum { REPLICAS_AGAIN_MS = 5000 /* after the list of replicas found no room on the disk */ };

void replica_fail(struct engine *e, const struct err *err)
{
    engine_note(e, LOG_ERROR,
                "store read_failed error=\"%s\" action=\"this node exits and the other nodes take over; check the disk "
                "and see docs/operate/recovery.md\"",
                err->text);
    e->io->fail(e->io->self, 74);
}

static void on_store_failed(void *arg, const struct err *err)
{
    replica_fail(arg, err);
}

/* An older program was put back just when the cluster went on: it would not understand what may come from now on. */
static void stop_if_outdated(struct engine *e)
{
    uint16_t level = topology_level(e->topology);
    if (level <= LEVEL_NOW) return;
    engine_note(e, LOG_ERROR,
                "node outdated level=%u knows=%d action=\"this node exits because its version does not support the "
                "cluster's feature level; install the newer version\"",
                level, LEVEL_NOW);
    e->io->fail(e->io->self, 78); /* EX_CONFIG: another start would end the same way */
}

void replicas_topology_applied(void *arg, uint64_t index, struct slice command)
{
    struct engine *e = arg;
    stop_if_outdated(e);
    broker_topology_applied(e->broker, index, command);
}

static void topology_entry_applied(void *arg)
{
    broker_topology_entry_applied(((struct engine *)arg)->broker);
}

void replica_directory(const struct engine *e, uint32_t id, char *path, size_t size)
{
    snprintf(path, size, "%s/groups/%u", e->params.data_dir, id);
}

int replicas_save(struct engine *e, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, e->params.data_dir, e->params.side, e->params.shard, "replicas");
    return replicas_write(e->params.fs, path, e->replicas, e->params.placement->group_count, err);
}

/* The first start founds what placement gives this node. */
static int read_replicas(struct engine *e, struct err *err)
{
    const struct placement *placement = e->params.placement;
    char path[LAYOUT_PATH_MAX];
    layout_path(path, e->params.data_dir, e->params.side, e->params.shard, "replicas");
    int code = replicas_read(e->params.fs, path, e->replicas, placement->group_count, err);
    if (code != ERR_NOT_FOUND) return code;
    if (e->reached.began || log_total_bytes(e->log))
        return (int)err_set(err, ERR_CORRUPT,
                            "%s is missing, but this node has held replicas before. Restore the file, or replace the "
                            "node; see docs/operate/recovery.md",
                            path);
    for (uint32_t id = 0; id < placement->group_count; id++)
        if (id % e->params.shard_count == e->params.shard && placement_holds(placement, id, e->params.node))
            e->replicas[id].kind = REPLICA_FOUNDER;
    /* Under a reused ID, the node begins as if it had dropped the replicas of the ID's earlier holders. */
    const struct group_floor *floors = e->params.membership ? e->params.membership->floors : NULL;
    for (uint32_t id = 0; floors && id < placement->group_count; id++)
        if (id % e->params.shard_count == e->params.shard && floors[id].index)
            e->replicas[id] = (struct replica){.kind = REPLICA_DROPPED, .floor = floors[id]};
    return replicas_save(e, err);
}

void replica_forget_entries(struct engine *e, uint32_t id)
{
    struct log_group_state state;
    log_group_state(e->log, id, &state);
    if (state.last_index || state.snapshot_index) e->groups[id].forget_lsn = log_forget_group(e->log, id);
}

static int forget_rests(struct engine *e, uint32_t id, struct err *err)
{
    char directory[512];
    replica_forget_entries(e, id);
    replica_directory(e, id, directory, sizeof directory);
    return replica_remove_files(e->params.fs, directory, err);
}

static void allow_store_formats(const struct engine *e, uint32_t id)
{
    struct store *store = e->groups[id].store;
    if (!store || !topology_level_is_supported(e->topology)) return;
    store_stamp_segments(store);
    if (id) store_borrow_from(store, e->log, id);
}

static void open_machine(struct engine *e, uint32_t id)
{
    struct engine_group *g = &e->groups[id];
    effects_init(&g->effects);
    allow_store_formats(e, id);
    if (id) g->queues = queue_machine_create(id, g->store);
    else g->meta = meta_machine_create(e->topology, replicas_topology_applied, e);
    if (!id) meta_machine_watch_entries(g->meta, topology_entry_applied);
    if (id && e->params.queue_bounds) queue_machine_set_bounds(g->queues, e->params.queue_bounds);
}

static bool is_stand_in(const struct engine *e, uint32_t id)
{
    return e->rebuilds[id].stage == REBUILD_FETCHING;
}

/* The first command of a recreated group forks it before any client can write. The witness gets that entry from a leader. */
static void found_recreated(const struct engine *e, const struct group_params *params)
{
    struct buf command = {0};
    uint64_t id = e->replicas[params->id].recreation_id; /* 0 for a spare group that has no earlier history */
    if (id && !e->params.witness) recreation_entry_encode(id, &command);
    group_found(params, buf_slice(&command));
    buf_close(&command);
}

static int open_group(struct engine *e, uint32_t id, struct err *err)
{
    struct engine_group *g = &e->groups[id];
    bool only_votes = id && e->params.witness; /* To the broker, such a replica does not exist. */
    if (!only_votes) open_machine(e, id);
    struct group_params params = {
        .id = id,
        .node = e->params.node,
        .has_restarted = e->is_starting,
        .rebuilds = is_stand_in(e, id),
        .awaits_source = e->rebuilds[id].awaits_source,
        .repair_counts = &e->rebuilds[id].counts,
        .stopping = &e->stopping,
        .names_histories = &e->names_histories,
        .marks_unreserved = id ? &e->marks_unreserved : NULL,
        .floor = e->replicas[id].floor,
        .log = e->log,
        .store = g->store,
        .effects = &g->effects,
        .io = &e->group_io,
        .election_timeout_ms = e->params.election_timeout_ms,
        .heartbeat_ms = e->params.heartbeat_ms,
        .commits_ride = id != 0,
        .work_left = &e->work_left,
        .foreground = e->params.foreground,
        .bulk_memory = &e->bulk_memory,
        .saves_room = &e->saves_room,
        .disk = &e->stall.disk,
        .witness = &e->witness.known,
        .idle = &e->idle,
        .rests = &e->rests,
        .checkpoint_log_bytes = e->params.checkpoint_log_bytes,
        .checkpoint_defer_bytes = e->params.checkpoint_defer_bytes,
        .transfer_rate = e->params.transfer_rate,
        .compare_interval_ms = e->params.scrub.compare_interval_ms,
        .compare_counts = &e->compare_counts,
    };
    /* What placement founded began with the first start; a spare group's founder may have died before it wrote anything. */
    params.began = e->reached.began && e->replicas[id].kind == REPLICA_FOUNDER && !e->replicas[id].founders;
    if (e->replicas[id].kind == REPLICA_FOUNDER)
        params.member_count = e->replicas[id].founders ? replica_founders(&e->replicas[id], params.members)
                                                       : placement_members(e->params.placement, id, params.members);
    if (params.member_count && generation_of_term(params.floor.term) && !params.rebuilds) found_recreated(e, &params);
    e->io->random_bytes(e->io->self, &params.seed, sizeof params.seed);
    if (only_votes) params.machine = group_witness_machine();
    else standby_wrap(e->standby, g->queues, g->meta, &params);
    if (e->io->opens) e->io->opens(e->io->self, &params);
    int code = group_open(&g->group, &params, e->io->now_ms(e->io->self), err);
    if (code) deadlines_set(&e->rests, id, UINT64_MAX);
    if (code || params.rebuilds || only_votes) return code;
    broker_add_group(e->broker, g->group, g->store, g->queues, g->meta, &g->effects);
    standby_attach(e->standby, g->group, g->store);
    return 0;
}

static int open_store(struct engine *e, uint32_t id, struct err *err)
{
    char directory[512];
    replica_directory(e, id, directory, sizeof directory);
    uint64_t random;
    e->io->random_bytes(e->io->self, &random, sizeof random);
    struct store_params store = {.fs = e->params.fs,
                                 .random = random,
                                 .executor = e->params.store_executor,
                                 .read_executor = e->params.read_executor,
                                 .run_executor = e->params.run_executor,
                                 .directory = directory,
                                 .staged = is_stand_in(e, id),
                                 .is_from_level_5 = queue_manifest_is_from_level_5,
                                 .has_no_source =
                                     e->rebuilds[id].awaits_source || !rebuild_can_repair(e, id, ERR_CORRUPT),
                                 .disk = &e->disk,
                                 .failed = on_store_failed,
                                 .arg = e,
                                 .foreground = e->params.foreground};
    int code = store_open(&e->groups[id].store, &store, err);
    if (!code) store_choose_lineage(e->groups[id].store);
    return code;
}

/* Where a full disk keeps a replica on the list, its manifest goes before the files that it names. Whatever a crash leaves
 * then is empty or below its floor again. */
static int remove_manifest(struct engine *e, uint32_t id, struct err *err)
{
    char directory[512], path[sizeof directory + 16];
    replica_directory(e, id, directory, sizeof directory);
    manifest_copy_write(e->params.fs, directory, (struct slice){0}); /* A start would put the manifest back. */
    snprintf(path, sizeof path, "%s/manifest", directory);
    int code = e->params.fs->unlink(e->params.fs, path, err);
    return code && code != ERR_NOT_FOUND ? code : e->params.fs->sync_dir(e->params.fs, directory, err);
}

/* What was dropped, came back and is not past its floor is worth nothing: a leader fills it anew. */
static int open_at_start(struct engine *e, uint32_t id, struct err *err)
{
    int code = open_store(e, id, err);
    if (code || !group_below_floor(e->log, e->groups[id].store, id, e->replicas[id].floor))
        return code ? code : open_group(e, id, err);
    store_close(e->groups[id].store);
    e->groups[id].store = NULL;
    e->replicas[id].kind = REPLICA_DROPPED;
    code = replicas_save(e, err);
    if (code == ERR_NO_SPACE) code = remove_manifest(e, id, err);
    return code ? code : forget_rests(e, id, err);
}

static void close_parts(struct engine *e, uint32_t id)
{
    struct engine_group *g = &e->groups[id];
    if (g->store) store_close_counts(g->store);
    standby_detach(e->standby, id);
    if (g->queues) queue_machine_destroy(g->queues);
    if (g->meta) meta_machine_destroy(g->meta);
    if (g->queues || g->meta) effects_close(&g->effects);
    if (g->store) store_close(g->store);
    *g = (struct engine_group){.forget_lsn = g->forget_lsn};
}

int replica_open_stored(struct engine *e, uint32_t id, struct err *err)
{
    char directory[512];
    replica_directory(e, id, directory, sizeof directory);
    int code = staged_recover(e->params.fs, directory, err);
    if (!code) code = open_at_start(e, id, err);
    if (code) close_parts(e, id);
    return code;
}

int replica_open_stand_in(struct engine *e, uint32_t id, struct err *err)
{
    CHECK(is_stand_in(e, id));
    int code = open_store(e, id, err);
    if (!code) code = open_group(e, id, err);
    if (code) close_parts(e, id);
    return code;
}

static int open_or_rebuild(struct engine *e, uint32_t id, struct err *err)
{
    int code = replica_open_stored(e, id, err);
    if (!rebuild_can_repair(e, id, code)) return code;
    rebuild_begin(e, id, err);
    return 0;
}

/* The list of replicas may be an older copy. The rests of a replica are deleted only if the log agrees with it. */
static int check_is_absent(struct engine *e, uint32_t id, struct err *err)
{
    struct engine_group *g = &e->groups[id];
    struct log_group_state state;
    log_group_state(e->log, id, &state);
    if (!state.last_index) return 0;
    bool held = e->replicas[id].kind == REPLICA_NONE;
    if (!held) {
        struct err incomplete;
        open_store(e, id, &incomplete); /* fails if the deletion of its files had begun */
        held = group_rejoined(e->log, g->store, id, e->params.node, e->replicas[id].floor);
        if (g->store) store_close(g->store);
        g->store = NULL;
    }
    if (!held) return 0;
    return (int)err_set(
        err, ERR_CORRUPT,
        "the write-ahead log of shard %u contains a replica of this Raft group, but the shard's 'replicas' file does "
        "not list it. Nothing was deleted. Restore the correct file or replace the node; see docs/operate/recovery.md",
        e->params.shard);
}

/* On a full disk the next start tries again. */
static void add_checksum(struct engine *e)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, e->params.data_dir, e->params.side, e->params.shard, "replicas");
    if (replicas_lack_checksum(e->params.fs, path)) replicas_save(e, NULL);
}

int replicas_open(struct engine *e, struct err *err)
{
    uint32_t count = e->params.placement->group_count;
    char folder[512];
    snprintf(folder, sizeof folder, "%s/groups", e->params.data_dir);
    e->replicas = mem_zalloc(count * sizeof *e->replicas);
    int code = fs_make_folder(e->params.fs, folder, err);
    if (!code) code = read_replicas(e, err);
    for (uint32_t id = 0; id < count && !code; id++) {
        if (id % e->params.shard_count != e->params.shard) continue;
        if (replica_is_here(&e->replicas[id])) code = open_or_rebuild(e, id, err);
        else if (e->replicas[id].kind == REPLICA_RETIRED) retire_begin(e, id, e->replicas[id].floor);
        else if (!(code = check_is_absent(e, id, err))) code = forget_rests(e, id, err);
        if (code) err_wrap(err, "open Raft group %u", id);
    }
    if (!code) add_checksum(e);
    return code;
}

static void stop_for(struct engine *e, const char *what, const struct err *err)
{
    engine_note(e, LOG_ERROR,
                "replica %s error=\"%s\" action=\"this node exits; check the disk and see docs/operate/recovery.md\"",
                what, err->text);
    e->io->fail(e->io->self, 74);
}

/* A full disk does not stop the node: its other replicas go on, and this one is opened or removed later. */
static bool waits_for_space(struct engine *e, uint32_t id, int code, const struct err *err)
{
    if (code != ERR_NO_SPACE) return false;
    e->replicas_again_ms = e->now_ms + REPLICAS_AGAIN_MS;
    engine_note(
        e, LOG_WARN,
        "replica waits_for_room group=%u error=\"%s\" action=\"free disk space; the node retries automatically\"", id,
        err->text);
    return true;
}

static void open_new(struct engine *e, uint32_t id, struct replica replica)
{
    struct err err;
    struct replica before = e->replicas[id];
    char directory[512];
    replica_directory(e, id, directory, sizeof directory);
    replica.floor = before.floor;
    e->replicas[id] = replica;
    int code = forget_rests(e, id, &err);
    if (!code) code = fs_make_folder(e->params.fs, directory, &err); /* a listed replica needs no space to open */
    if (!code) code = replicas_save(e, &err);
    if (waits_for_space(e, id, code, &err)) {
        e->replicas[id] = before;
        return;
    }
    if (!code) code = open_store(e, id, &err);
    if (!code) code = open_group(e, id, &err);
    if (code) {
        stop_for(e, "not_opened", &err);
        return;
    }
    engine_note(e, LOG_INFO, "replica opened group=%u founder=%s", id, replica.founders ? "yes" : "no");
}

static bool may_open_new(const struct engine *e, uint32_t id)
{
    return e->rebuilds[id].stage == REBUILD_NONE && !e->stopping && !e->groups[id].removing &&
           log_durable(e->log) >= e->groups[id].forget_lsn && e->now_ms >= e->replicas_again_ms;
}

void replica_open(struct engine *e, uint32_t id)
{
    if (may_open_new(e, id)) open_new(e, id, (struct replica){.kind = REPLICA_JOINED}); /* else the leader asks again */
}

/* A leader asks again while the probe is valid, but a candidate takes longer. */
void replica_open_awaited(struct engine *e)
{
    uint32_t id = e->awaited_replica - 1;
    e->awaited_replica = 0;
    if (!e->groups[id].group && e->replicas[id].kind == REPLICA_DROPPED && e->replicas[id].floor.index) replica_open(e, id);
}

/* A spare or recreated group begins on the nodes that the topology names, on each when it hears of it, however late. Who has
 * held a replica of that generation is no founder any more: it would begin again without what it has forgotten. Returns false
 * if it must be called again. */
static bool found_if_named(struct engine *e, uint32_t id)
{
    struct recreation recreation = recreation_of(e->topology, id);
    uint64_t founders = topology_founders(e->topology, id);
    const struct replica *r = &e->replicas[id];
    if (!retire_meets_generation(e, id, recreation.generation)) return !e->retirements[id].floor.term;
    bool is_new = r->kind == REPLICA_NONE || (recreation.generation && r->kind == REPLICA_DROPPED && !r->floor.index);
    if (!is_new || !(founders >> e->params.node & 1)) return true;
    if (may_open_new(e, id) && stall_disk_responds(e))
        open_new(e, id,
                 (struct replica){.kind = REPLICA_FOUNDER, .founders = founders, .recreation_id = recreation.id});
    /* A client waits for the group, and a topic for a dozen in a row, so its planned leader does not wait for a timeout. */
    if (e->groups[id].group && topology_placed(e->topology, id)->nodes[0] == e->params.node)
        group_resume_leading(e->groups[id].group);
    return e->groups[id].group;
}

void replicas_found(struct engine *e)
{
    bool is_done = true;
    if (e->stopping || e->founded_index == topology_index(e->topology)) return;
    e->names_histories = topology_level_is_supported(e->topology);
    e->marks_unreserved = topology_level(e->topology) >= LEVEL_OF_VERSION_1_3;
    for (uint32_t id = e->params.shard; id < e->params.placement->group_count; id += e->params.shard_count) {
        allow_store_formats(e, id); /* The feature level may have risen. */
        is_done &= found_if_named(e, id);
    }
    if (is_done) e->founded_index = topology_index(e->topology);
}

void replica_close(struct engine *e, uint32_t id)
{
    struct engine_group *g = &e->groups[id];
    if (!g->group) return;
    group_close(g->group);
    deadlines_set(&e->rests, id, UINT64_MAX);
    e->leaving -= g->leaving;
    close_parts(e, id);
}

/* Another program wrote it, of a level that the cluster has not agreed on, or this one was put back. */
void replica_unknown(struct engine *e, uint32_t id, uint64_t index, const char *what)
{
    engine_note(e, LOG_ERROR,
                "replica stopped group=%u index=%llu unknown=\"%s\" action=\"this node exits because its version "
                "cannot apply the entry; install the version that the other nodes run\"",
                id, (unsigned long long)index, what);
    e->io->fail(e->io->self, 78); /* EX_CONFIG: another start would end the same way */
}

void replica_dropped(struct engine *e, uint32_t id, struct group_floor floor)
{
    e->leaving += !e->groups[id].leaving;
    e->groups[id].leaving = true;
    e->groups[id].floor = floor;
    if (group_was_overruled(e->groups[id].group, floor)) retire_begin(e, id, floor);
    e->io->turn_soon(e->io->self);
}

/* A reader or a checkpoint may still be at work in a replica that was dropped. */
void replicas_turn(struct engine *e)
{
    struct err err;
    for (uint32_t id = 0; e->leaving && id < e->params.placement->group_count; id++) {
        struct engine_group *g = &e->groups[id];
        if (!g->leaving || e->now_ms < e->replicas_again_ms || !group_idle(g->group) || !store_idle(g->store)) continue;
        struct replica before = e->replicas[id];
        bool retires = e->retirements[id].floor.term;
        e->replicas[id] = retires ? (struct replica){.kind = REPLICA_RETIRED, .floor = e->retirements[id].floor}
                                  : (struct replica){.kind = REPLICA_DROPPED, .floor = g->floor};
        int code = replicas_save(e, &err);
        if (waits_for_space(e, id, code, &err)) {
            e->replicas[id] = before;
            return;
        }
        if (code) {
            stop_for(e, "not_removed", &err);
            return;
        }
        if (broker_group(e->broker, id)) broker_remove_group(e->broker, id);
        engine_witness_degraded(e, id, false);
        rebuild_cancel(e, id);
        replica_close(e, id);
        if (retires) continue;
        replica_forget_entries(e, id);
        char directory[512];
        replica_directory(e, id, directory, sizeof directory);
        removal_begin(e, id, directory);
        engine_note(e, LOG_INFO, "replica removed group=%u", id);
    }
}

void engine_testify(const struct engine *e, uint32_t id, struct group_testimony *testimony)
{
    struct log_group_state state;
    *testimony = (struct group_testimony){.has_replied = true,
                                          .leader = broker_leader(e->broker, id),
                                          .generation = generation_of_term(e->broker->leaders[id].term)};
    uint32_t listed = generation_of_term(e->replicas[id].floor.term);
    if (listed > testimony->generation) testimony->generation = listed;
    if (!replica_is_here(&e->replicas[id]) || listed < testimony->generation || e->params.witness) return;
    log_group_state(e->log, id, &state);
    testimony->last_index = state.last_index;
    testimony->term =
        state.last_index < state.first_index ? state.snapshot_term : log_entry_term(e->log, id, state.last_index);
}

void replicas_ask(struct engine *e)
{
    /* A node that was upgraded alone by mistake keeps its files readable for its former release. */
    bool is_upgraded = topology_level_is_supported(e->topology);
    for (uint32_t id = 0; is_upgraded && id < e->params.placement->group_count; id++) {
        if (e->groups[id].store) store_name_identities(e->groups[id].store);
        allow_store_formats(e, id);
        if (e->groups[id].queues) queue_machine_allow_spans(e->groups[id].queues);
    }
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (e->groups[id].group && !e->groups[id].leaving)
            group_ask_place(e->groups[id].group, broker_leader(e->broker, id), e->now_ms);
}
