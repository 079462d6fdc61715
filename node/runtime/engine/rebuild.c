/* Closes a replica whose files must be replaced, lets a stand-in fetch a peer's checkpoint, and opens the replica again
 * (docs/internals/decisions/0029-repair-from-peers.md). The replica's log and vote are never touched. */
#include "replication/group/rebuild.h"
#include "base/check.h"
#include "node/queue/machine/contents.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/store/damage.h"
#include "replication/store/staged.h"
#include "router/members.h"

enum {
    RETRY_MS = 5000, /* after the disk has refused a step */
    LOST_LOGGED_MAX = 20,
    LACKS_SOURCE_MS = 120000, /* longer than an attempt that finds no source */
};

/* A closed replica whose entries cannot be moved, because one is damaged or the cluster's upgrade is unfinished, keeps the
 * whole shard's log from being trimmed. Without a source, the node exits before that fills the disk. */
#define EXCESS_LOG_BYTES_MAX (UINT64_C(1) << 30)

struct swap {
    struct job job;
    struct engine *engine;
    uint32_t group;
    char directory[LAYOUT_PATH_MAX];
    bool replaced;
    struct err err;
};

static bool has_peers(const struct engine *e)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (node != e->params.node && member_counts(topology_member(e->topology, (uint8_t)node))) return true;
    return e->params.has_peers;
}

bool rebuild_can_repair(const struct engine *e, uint32_t group, int code)
{
    return group && has_peers(e) && (code == ERR_CORRUPT || code == ERR_NOT_FOUND);
}

void rebuild_set_stage(struct engine *e, uint32_t group, enum rebuild_stage stage)
{
    struct engine_rebuild *r = &e->rebuilds[group];
    e->rebuilding += (stage != REBUILD_NONE) - (r->stage != REBUILD_NONE);
    r->stage = stage;
}

static void retry_later(struct engine *e, uint32_t group, const struct err *err)
{
    engine_note(e, LOG_ERROR,
                "replica rebuild_failed group=%u error=\"%s\" action=\"check the disk; the node retries\"", group,
                err->text);
    e->rebuilds[group].counts.failures++;
    e->rebuilds[group].again_ms = e->now_ms + RETRY_MS;
    rebuild_set_stage(e, group, REBUILD_CLOSED);
}

static void open_stand_in(struct engine *e, uint32_t group)
{
    struct err err;
    rebuild_set_stage(e, group, REBUILD_FETCHING);
    if (replica_open_stand_in(e, group, &err)) retry_later(e, group, &err);
}

void rebuild_begin(struct engine *e, uint32_t group, const struct err *cause)
{
    CHECK(!e->groups[group].group);
    engine_note(e, LOG_ERROR,
                "replica rebuilding group=%u error=\"%s\" action=\"the node copies the replica from a peer; see "
                "docs/operate/damage.md\"",
                group, cause->text);
    open_stand_in(e, group);
}

static void begin_replacing(struct engine *e, uint32_t group, uint64_t other_copies)
{
    engine_note(e, LOG_WARN,
                "replica replacing group=%u action=\"a snapshot fits only in place of this replica, so the node rebuilds it\"", group);
    open_stand_in(e, group);
    if (e->groups[group].group) group_rely_on_copies(e->groups[group].group, other_copies);
}

void rebuild_broken(struct engine *e, uint32_t group, const struct err *err)
{
    if (has_peers(e)) engine_note(e, LOG_ERROR, "replica broken group=%u error=\"%s\"", group, err->text);
    else replica_fail(e, err);
}

void rebuild_reopen(struct engine *e, uint32_t group)
{
    bool is_stand_in = e->rebuilds[group].stage == REBUILD_FETCHING;
    rebuild_set_stage(e, group, is_stand_in ? REBUILD_STAND_IN_STOPPED : REBUILD_STOPPED);
    e->io->turn_soon(e->io->self);
}

void rebuild_cancel(struct engine *e, uint32_t group)
{
    CHECK(e->rebuilds[group].stage != REBUILD_SWAPPING);
    rebuild_set_stage(e, group, REBUILD_NONE);
}

/* --- the steps --- */

/* Opening a replica takes everything in its log for durable, so it waits for a record that follows all of that. */
static void close_replica(struct engine *e, uint32_t group)
{
    struct log_group_state state;
    struct err cause;
    uint64_t other_copies = group_other_copies(e->groups[group].group);
    e->rebuilds[group].replays = group_wants_replay(e->groups[group].group);
    if (broker_group(e->broker, group)) broker_remove_group(e->broker, group);
    engine_witness_degraded(e, group, false);
    replica_close(e, group);
    log_group_state(e->log, group, &state);
    e->rebuilds[group].durable_at = log_append_vote(e->log, group, state.term, state.voted_for);
    err_set(&cause, ERR_CORRUPT, "the replica's state is damaged");
    if (e->rebuilds[group].replays) rebuild_set_stage(e, group, REBUILD_CLOSED);
    else if (other_copies) begin_replacing(e, group, other_copies);
    else rebuild_begin(e, group, &cause);
}

static void run_swap(struct job *job)
{
    struct swap *s = LIST_ITEM(job, struct swap, job);
    staged_adopt(s->engine->params.fs, s->directory, &s->replaced, &s->err);
}

static void on_swapped(struct job *job)
{
    struct swap *s = LIST_ITEM(job, struct swap, job);
    struct engine *e = s->engine;
    e->removals--;
    e->rebuilds[s->group].has_new_files = s->replaced;
    if (s->err.code) retry_later(e, s->group, &s->err);
    else rebuild_set_stage(e, s->group, REBUILD_CLOSED);
    e->io->turn_soon(e->io->self);
    mem_free(s);
}

static void swap_files(struct engine *e, uint32_t group)
{
    struct swap *s = mem_alloc(sizeof *s);
    *s = (struct swap){.job = {.run = run_swap, .done = on_swapped}, .engine = e, .group = group};
    e->rebuilds[group].replays = group_wants_replay(e->groups[group].group);
    replica_directory(e, group, s->directory, sizeof s->directory);
    replica_close(e, group);
    rebuild_set_stage(e, group, REBUILD_SWAPPING);
    e->removals++;
    executor_submit(e->params.store_executor, &s->job);
}

/* Without new files, this finds a file that an operator has put back, or lets the replica go on as far as it can. */
static void open_again(struct engine *e, uint32_t group)
{
    struct engine_rebuild *r = &e->rebuilds[group];
    struct err err;
    bool log_is_too_long = log_total_bytes(e->log) > e->params.log_bytes_max + EXCESS_LOG_BYTES_MAX;
    bool has_failed = !r->has_new_files && !r->replays;
    r->replays = false;
    r->lacks_source_until_ms = has_failed ? e->now_ms + LACKS_SOURCE_MS : 0;
    if (has_failed) {
        engine_note(e, LOG_ERROR,
                    "replica no_good_copy group=%u action=\"start the group's other nodes, or see "
                    "docs/operate/damage.md\"",
                    group);
        r->counts.failures++;
    }
    if (has_failed && log_is_too_long) {
        err_set(&err, ERR_CORRUPT, "Raft group %u cannot be rebuilt, and keeps the log from being trimmed", group);
        replica_fail(e, &err);
        return;
    }
    rebuild_set_stage(e, group, REBUILD_NONE);
    r->awaits_source = has_failed;
    int code = replica_open_stored(e, group, &err);
    r->awaits_source = false;
    if (!code && r->has_new_files) {
        r->counts.rebuilds++;
        engine_note(e, LOG_INFO, "replica rebuilt group=%u", group);
    }
    r->has_new_files = false;
    if (rebuild_can_repair(e, group, code)) rebuild_begin(e, group, &err);
    else if (code) retry_later(e, group, &err);
}

static bool is_idle(const struct engine_group *g)
{
    return group_idle(g->group) && store_idle(g->store);
}

void rebuilds_turn(struct engine *e)
{
    for (uint32_t group = 0; e->rebuilding && !e->stopping && group < e->params.placement->group_count; group++) {
        const struct engine_rebuild *r = &e->rebuilds[group];
        bool may_open = r->stage == REBUILD_CLOSED && e->now_ms >= r->again_ms && log_durable(e->log) >= r->durable_at;
        if (r->stage == REBUILD_STAND_IN_STOPPED && is_idle(&e->groups[group])) swap_files(e, group);
        else if (r->stage == REBUILD_STOPPED && is_idle(&e->groups[group]) && stall_disk_responds(e))
            close_replica(e, group);
        else if (may_open && stall_disk_responds(e)) open_again(e, group);
    }
}

/* --- reports --- */

void engine_repair_status(const struct engine *e, uint32_t group, struct repair_status *status)
{
    const struct engine_rebuild *r = &e->rebuilds[group];
    const struct group *g = engine_group(e, group);
    *status = (struct repair_status){.counts = r->counts, .is_rebuilding = r->stage && r->stage < ADOPTION_STOPPED};
    status->lacks_source =
        e->now_ms < r->lacks_source_until_ms && (g ? group_awaits_rebuild(g) : status->is_rebuilding);
    if (!g) return;
    status->damaged_files = store_damaged_files(e->groups[group].store);
    status->awaits_rebuild = group_awaits_rebuild(g);
    status->lost = *group_lost(g);
    if (!status->awaits_rebuild) return;
    struct group_status raft;
    group_status(g, &raft);
    status->lacks_source |= raft.member_count == 1;
}

void rebuild_log_lost(struct engine *e, uint32_t group)
{
    const struct group_lost *lost = group_lost(e->groups[group].group);
    for (uint32_t i = 0; i < lost->count && i < LOST_LOGGED_MAX; i++) {
        const struct group_lost_item *item = &lost->items[i];
        const struct queue_record *queue = topology_queue_by_id(e->topology, item->queue);
        struct slice vhost = queue ? queue->vhost : slice_str(""), name = queue ? queue->name : slice_str("");
        engine_note(e, LOG_ERROR,
                    "store no_good_copy group=%u vhost=\"%.*s\" queue=\"%.*s\" kind=%s position=%llu messages=%llu "
                    "total=%llu action=\"see docs/operate/damage.md\"",
                    group, (int)vhost.size, (const char *)vhost.data, (int)name.size, (const char *)name.data,
                    content_kind_name(item->kind), (unsigned long long)content_position(item->kind, item->position),
                    (unsigned long long)item->messages, (unsigned long long)lost->total);
    }
}
