/* The heartbeat. Socket and link callbacks have parsed what arrived and filled inboxes; one turn empties them all:
 *
 *   1 mail from siblings    2 timers    3 ports post their chunks, groups seal one entry each, submit, send, apply;
 *   effects reach sessions  4 one log write   5 one write per link   6 one write per connection   7 wake siblings
 *
 * That is where batches come from: per turn at most one entry per group, one sync per shard, one
 * write per connection. */
#include "base/moments.h"
#include "base/u64.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/usage.h"
#include "node/queue/port/unacked_budget.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/cluster/sweep.h"
#include "replication/log/locator.h"
#include "replication/store/damage.h"
#include "router/members.h"

enum {
    TURN_ROUNDS_MAX = 4, /* what sessions ask while answering goes out in the same turn, up to so many times */
    LOG_SHRINK_MS = 10000,
    OVERFLOW_LOOK_MS = 1,        /* between two tries to push mail into a sibling's full ring */
    LOG_RETRY_MS = 100,          /* what found no room on the disk is tried again */
    WORK_PER_TURN = 4000000,     /* struct engine_params */
    HAND_OVER_MS = 200,          /* a node that stops asks others to take its leaderships so often */
    STUCK_MS = 1000,             /* ... and one whose log waits for room on the disk for so long */
};

static void groups_turn(struct engine *e, uint64_t clock)
{
    DEADLINES_FOR_DUE(&e->rests, g, e->now_ms) {
        leaders_guard_leases(e->broker, g);
        unacked_budget_note_group(e->broker, g);
        group_turn(e->groups[g].group, e->now_ms, clock_skew_correct(e->clock_skew, g, clock));
    }
}

bool engine_drains(const struct engine *e)
{
    return engine_node_drains(e, e->params.node);
}

bool engine_node_drains(const struct engine *e, uint8_t node)
{
    uint8_t state = topology_member(e->topology, node)->state;
    return state == MEMBER_DRAINING || state == MEMBER_LEAVING || state == MEMBER_GONE;
}

/* A checkpoint has two copies of the definitions, and the log has one. Without peers, a damaged declaration would cost a
 * queue its name (docs/internals/decisions/0052-salvage.md). */
static void save_topology(struct engine *e)
{
    enum { BYTES_PER_MS = 20 }; /* This bounds the cost of large definitions that change all the time. */
    const struct engine_group *meta = &e->groups[0];
    struct store_manifest manifest;
    if (!meta->group || e->stopping || e->saves_room || e->now_ms < e->save_topology_at_ms) return;
    if (e->saved_topology_index == topology_index(e->topology) || !store_is_only_replica(meta->store)) return;
    store_manifest(meta->store, &manifest);
    if (group_checkpoint(meta->group)) return;
    e->saved_topology_index = topology_index(e->topology);
    e->save_topology_at_ms = e->now_ms + manifest.machine.size / BYTES_PER_MS;
}

static void each_second(struct engine *e)
{
    if (e->now_ms < e->second_at_ms) return;
    e->second_at_ms = moment_after(e->now_ms, 1000);
    if (e->now_ms >= e->log_shrink_at_ms) {
        e->log_shrink_at_ms = e->now_ms + LOG_SHRINK_MS;
        log_shrink(e->log);
        for (uint32_t g = 0; g < e->params.placement->group_count; g++)
            if (e->groups[g].store) store_shrink(e->groups[g].store);
    }
    if (e->sweep) sweep_second(e->sweep, e->disk.spare_bytes != 0);
    log_age_cache(e->log);
    e->io->second(e->io->self);
    engine_tokens_second(e);
    engine_witness_second(e);
    reached_turn(&e->reached, e->now_ms);
    trimming_second(e);
    save_topology(e);
    log_omit_locators(e->log, topology_member_count(e->topology) > 1);
    scrub_second(e);
    clock_skew_measure(e->clock_skew);
    if (log_waits_for_room(e->log) && !e->stopping) engine_hands_over(e);
    else leaders_second(e);
    replicas_ask(e);
}

void engine_save_room(struct engine *e, bool is_short)
{
    e->is_short_of_space = is_short;
    /* Also where there is plenty: a node whose disk is low may need our checkpoint, without what consumers have taken. */
    e->saves_room = is_short || e->broker->alarms.low_disks;
}

void engine_set_disk_free_limit(struct engine *e, uint64_t bytes)
{
    e->disk.free_limit = bytes;
}

void engine_set_disk_spare(struct engine *e, uint64_t spare_bytes, uint64_t loan_bytes, struct store_compactions *compactions)
{
    e->disk.spare_bytes = spare_bytes;
    e->disk.loan_bytes = loan_bytes;
    e->disk.compactions = compactions;
    log_avoid_allocation(e->log, spare_bytes && spare_bytes / e->params.shard_count < 4 * e->params.log_file_size);
}

/* A shard writes one manifest at a time, beside the old one. */
struct engine_disk_usage engine_disk_usage(const struct engine *e)
{
    struct engine_disk_usage usage = {log_unsaved_bytes(e->log) + log_unwritten_bytes(e->log)};
    uint64_t largest_manifest = 0;
    for (uint32_t g = 0; g < e->params.placement->group_count; g++) {
        struct store_manifest manifest;
        if (!e->groups[g].store) continue;
        store_manifest(e->groups[g].store, &manifest);
        if (manifest.machine.size > largest_manifest) largest_manifest = manifest.machine.size;
        usage.stored_bytes += store_disk_bytes(e->groups[g].store) + manifest.machine.size;
        usage.unsaved_bytes += store_unwritten_bytes(e->groups[g].store);
        if (!e->groups[g].queues) continue;
        usage.unsaved_bytes += queue_machine_unsaved_index_bytes(e->groups[g].queues);
        usage.unsaved_bytes += queue_machine_held_disk_bytes(e->groups[g].queues);
        usage.unsaved_bytes += queue_machine_displaced_bytes(e->groups[g].queues);
        uint64_t largest = queue_machine_largest_message(e->groups[g].queues);
        if (largest > usage.largest_message) usage.largest_message = largest;
    }
    usage.unsaved_bytes += largest_manifest;
    return usage;
}

bool engine_transfer_waits_for_space(struct engine *e)
{
    enum { REMEMBER_MS = 60000 }; /* This is longer than the pause between two attempts. */
    if (e->disk.transfer_was_short) e->transfer_waits_until_ms = e->now_ms + REMEMBER_MS;
    e->disk.transfer_was_short = false;
    return e->now_ms < e->transfer_waits_until_ms;
}

static void step_ended(const struct engine *e)
{
    if (e->io->step_ended) e->io->step_ended(e->io->self);
}

static void rounds(struct engine *e, uint64_t clock)
{
    for (int round = 0; round < TURN_ROUNDS_MAX; round++) {
        broker_turn(e->broker, e->now_ms);
        standby_turn(e->standby);
        step_ended(e);
        groups_turn(e, clock);
        engine_witness_turn(e);
        step_ended(e);
        e->io->sessions(e->io->self);
        step_ended(e);
        if (!engine_has_work(e)) break;
    }
}

static void send_all(struct engine *e)
{
    if (e->entries_to) DEADLINES_FOR_DUE(&e->rests, g, e->now_ms) group_send_along(e->groups[g].group, e->entries_to);
    e->entries_to = 0;
    engine_tokens_turn(e);
    e->io->write(e->io->self);
    step_ended(e);
    carrier_wake(e);
}

void engine_turn(struct engine *e)
{
    void *self = e->io->self;
    e->now_ms = e->io->now_ms(self);
    e->work_left = e->params.work_per_turn ? e->params.work_per_turn : WORK_PER_TURN;
    carrier_take(e);
    uint64_t clock = e->io->clock_ms(self); /* after the mail, so that no timestamp is older than its message */
    step_ended(e);
    e->io->begin(self);
    step_ended(e);
    stall_turn(e);
    idle_turn(e);
    each_second(e);
    trimming_turn(e);
    engine_tokens_begin_turn(e);
    step_ended(e);
    rounds(e, clock);
    broker_call_observer(e->broker);
    replicas_found(e);
    if (e->leaving && stall_disk_responds(e)) replicas_turn(e);
    if (e->awaited_replica && stall_disk_responds(e)) replica_open_awaited(e);
    retirements_turn(e);
    rebuilds_turn(e);
    adoptions_turn(e);
    scrub_turn(e);
    engine_bound_unsaved(e);
    bulk_memory_turn(&e->bulk_memory, e->now_ms);
    if (e->now_ms >= e->log_retry_at_ms) {
        e->log_retry_at_ms = e->now_ms + LOG_RETRY_MS;
        log_retry(e->log);
    }
    log_flush(e->log);
    step_ended(e);
    send_all(e); /* others sync meanwhile */
}

bool engine_has_work(const struct engine *e)
{
    return broker_has_work(e->broker) || standby_has_work(e->standby);
}

uint64_t engine_deadline_ms(const struct engine *e)
{
    uint64_t at = e->second_at_ms;
    if (log_waits_for_room(e->log) && e->log_retry_at_ms < at) at = e->log_retry_at_ms;
    if (e->overflow_count && e->now_ms + OVERFLOW_LOOK_MS < at) at = e->now_ms + OVERFLOW_LOOK_MS;
    if (bulk_memory_deadline_ms(&e->bulk_memory) < at) at = bulk_memory_deadline_ms(&e->bulk_memory);
    if (disk_watch_deadline_ms(&e->stall.watch) < at) at = disk_watch_deadline_ms(&e->stall.watch);
    if (scrub_deadline_ms(e) < at) at = scrub_deadline_ms(e);
    if (standby_deadline_ms(e->standby) < at) at = standby_deadline_ms(e->standby);
    if (broker_deadline_ms(e->broker) < at) at = broker_deadline_ms(e->broker);
    DEADLINES_FOR_DUE(&e->rests, g, e->now_ms) at = u64_min(at, group_deadline_ms(e->groups[g].group));
    return u64_min(at, deadlines_earliest_after(&e->rests, e->now_ms));
}

uint64_t engine_now_ms(const struct engine *e)
{
    return e->now_ms;
}

uint64_t engine_look_at_clock(struct engine *e)
{
    return e->now_ms = e->io->now_ms(e->io->self);
}

/* --- others lead --- */

void engine_resign(struct engine *e)
{
    if (!e->resigns) e->lead_check_at_ms = 0;
    e->resigns = true;
}

void engine_stop(struct engine *e)
{
    engine_resign(e);
    e->stopping = true;
    standby_stop(e->standby);
}

bool engine_hands_over(struct engine *e)
{
    bool transfer = e->now_ms >= e->lead_check_at_ms, leads = false;
    if (transfer) e->lead_check_at_ms = e->now_ms + (e->resigns ? HAND_OVER_MS : STUCK_MS);
    for (uint32_t g = 0; g < e->params.placement->group_count; g++) {
        if (!e->groups[g].group || broker_leader(e->broker, g) != e->params.node) continue;
        struct group_status status;
        group_status(e->groups[g].group, &status);
        if (status.member_count < 2) continue;
        leads = true;
        if (transfer) leaders_resign(e, g);
    }
    return leads;
}
