/* Creates the machine, and hands entries and commands to its parts. */
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/core/relocation.h"
#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/keys/keys.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/streams/streams.h"
#include "node/queue/machine/window.h"
#include "replication/entry_rollback.h"

/* It is not inlined, so that publishes and acks do not pay for its stack frame. */
__attribute__((noinline)) static void apply_in_parts(struct queue_machine *m, struct machine_port *port,
                                                     const struct command *command, struct part chunk,
                                                     struct effects *effects)
{
    CHECK(command_known(command->type));
    owners_charge_nobody(m);
    FOR_PARTS(part) {
        if (part->apply(m, port, command, chunk, effects)) return;
    }
    if (port)
        port_table_reply(port_base_of(port), command->number, REPLY_INVALID, NO_RESULT, (struct slice){0}, effects);
}

void machine_command(void *machine, struct port_base *base, const struct command *command, struct part chunk,
                     struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)base;
    struct queue_machine *m = machine;
    if (port && base->is_holding && transaction_hold(m, port, command, chunk)) return;
    if (port && command->type == COMMAND_ENQUEUE) {
        m->is_publishing = true;
        queues_apply_enqueue(m, port, command, chunk, effects);
        m->is_publishing = false;
        return;
    }
    m->publish_series++;
    if (port && command->type == COMMAND_SETTLE) queues_apply_settle(m, port, command, effects);
    else apply_in_parts(m, port, command, chunk, effects);
}

static void run_timers(struct queue_machine *m, struct effects *effects)
{
    FOR_PARTS(part) {
        if (part->next_deadline_ms(m) > m->now_ms) continue;
        owners_charge_nobody(m);
        part->run_timers(m, effects);
    }
}

/* Downtime counts for messages, but not as time in which nobody used a queue. */
static void advance_time(struct queue_machine *m, const struct entry *entry, uint64_t time_ms)
{
    if (time_ms > m->now_ms) m->now_ms = time_ms;
    if (!machine_has(m, SINCE_WALL_CLOCK)) return;
    bool was_after_outage = m->clock.after_outage;
    uint64_t was_pending_ms = m->clock.pending_ms;
    struct entry_wall wall = entry_wall(entry);
    uint64_t downtime_ms = machine_clock_take(&m->clock, m->now_ms, wall);
    if (m->now_ms < m->fork.forwarding_until_ms) m->fork.forwarding_until_ms += downtime_ms;
    m->now_ms += downtime_ms;
    if (wall.after_outage) streams_note_restart(m, wall.ms);
    if (wall.after_freeze) sync_suspend(m);
    if (downtime_ms) leases_restart(m);
    if (downtime_ms) queues_skip_downtime(m, downtime_ms);
    if (downtime_ms) kafka_groups_skip_downtime(m, downtime_ms);
    if (downtime_ms) kafka_transactions_skip_downtime(m, downtime_ms);
    if (was_after_outage && !m->clock.after_outage) streams_correct_ages(m);
    if (was_after_outage != m->clock.after_outage || (wall.after_outage && m->clock.pending_ms > was_pending_ms))
        outage_mark(m);
}

static void machine_apply(void *self, const struct entry *entry, struct effects *effects)
{
    struct queue_machine *m = self;
    struct entry_cursor cursor;
    struct part chunk;
    if (!port_table_entry(&m->ports, &cursor, entry)) return;
    struct mem_owner *outside = owners_enter(m);
    m->entry_index = entry->index;
    m->entry_selector_work = 0;
    m->entry_number++;
    m->entry_removals = m->entry_skips = m->entry_urgent = 0;
    m->entry_unacked = queue_machine_unacked(m);
    advance_time(m, entry, cursor.time_ms);
    runs_next_entry(m->store);
    if (entry_follows_rollback(entry)) streams_note_rollback(m, entry->term != m->term);
    if (entry_follows_rollback(entry)) kafka_transactions_fork(m);
    sync_note_term(m, entry->term);
    run_timers(m, effects);
    while (entry_cursor_next(&cursor, &chunk)) {
        m->publish_series++;
        owners_charge_nobody(m);
        port_table_apply(&m->ports, chunk, effects);
    }
    run_timers(m, effects); /* A message with a TTL of 0 expires unless it has found a consumer. */
    mem_owner_switch(outside);
}

static uint64_t machine_deadline(void *self)
{
    struct queue_machine *m = self;
    uint64_t earliest_ms = UINT64_MAX;
    FOR_PARTS(part) {
        uint64_t at_ms = part->next_deadline_ms(m);
        if (at_ms < earliest_ms) earliest_ms = at_ms;
    }
    return earliest_ms;
}

struct queue_machine *queue_machine_create(uint32_t group, struct store *store)
{
    struct queue_machine *m = mem_zalloc(sizeof *m);
    m->group = group;
    m->store = store;
    state_owners_open(&m->owners);
    parts_open(m);
    return m;
}

void queue_machine_set_bounds(struct queue_machine *m, const struct queue_bounds *bounds)
{
    CHECK(bounds->expire_pages <= EXPIRE_PAGES_MAX);
    m->bounds = *bounds;
    m->ports.group_refusals = bounds->group_refusals;
}

void queue_machine_allow_spans(struct queue_machine *m)
{
    m->writes_spans = true;
}

const struct queue_bounds *queue_machine_bounds(const struct queue_machine *m)
{
    return &m->bounds;
}

void queue_machine_destroy(struct queue_machine *m)
{
    store_close_counts(m->store);
    parts_close(m);
    state_owners_close(&m->owners);
    mem_free(m);
}

static const char *machine_unknown(void *self)
{
    return port_table_unknown(&((struct queue_machine *)self)->ports);
}

static uint64_t machine_time(void *self)
{
    return ((struct queue_machine *)self)->now_ms;
}

static bool machine_uses_wall_clock(void *self)
{
    return machine_has(self, SINCE_WALL_CLOCK);
}

/* One ack may stand for tens of thousands of messages. */
static uint64_t machine_replay_work(void *self)
{
    return ((struct queue_machine *)self)->deliveries + keys_replay_work(self);
}

static uint64_t machine_small_bytes(void *self)
{
    return ((struct queue_machine *)self)->small_bytes;
}

static uint64_t machine_consumed_bytes(void *self)
{
    return ((struct queue_machine *)self)->consumed_bytes;
}

static bool machine_prepare(void *self)
{
    struct mem_owner *outside = owners_enter(self);
    bool has_more = queues_prepare(self);
    mem_owner_switch(outside);
    return has_more;
}

static size_t machine_stream_count(void *self)
{
    return streams_count(self);
}

struct machine queue_machine_as_machine(struct queue_machine *m)
{
    static const struct machine_ops ops = {.apply = machine_apply,
                                           .checkpoint = machine_checkpoint,
                                           .checkpoint_done = machine_checkpoint_done,
                                           .restore = machine_restore,
                                           .prepare = machine_prepare,
                                           .digest = machine_digest,
                                           .digest_slowly = machine_digest_slowly,
                                           .check = machine_check,
                                           .deadline_ms = machine_deadline,
                                           .unknown = machine_unknown,
                                           .time_ms = machine_time,
                                           .uses_wall_clock = machine_uses_wall_clock,
                                           .replay_work = machine_replay_work,
                                           .small_bytes = machine_small_bytes,
                                           .consumed_bytes = machine_consumed_bytes,
                                           .stream_count = machine_stream_count,
                                           .relocate = machine_relocate,
                                           .list_contents = machine_list_contents,
                                           .find_contents = machine_find_contents};
    return (struct machine){&ops, m};
}

void queue_machine_traffic(const struct queue_machine *m, uint64_t *awaited, uint64_t *deliveries)
{
    *awaited = m->awaited;
    *deliveries = m->delivered_weight;
}
