/* The queues part, as the core sees it. */
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/handover.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/notices.h"
#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/queues/selection.h"
#include "node/queue/machine/queues/transaction.h"
#include "node/queue/machine/trace_block.h"

enum { COST_QUEUE = 200 }; /* ns, for the fiber */

_Static_assert((int)TRACE_PAGE_MESSAGES == (int)PAGE_SLOTS, "a trace has one record for a removed page");

static void open_state(struct queue_machine *m)
{
    CHECK(!m->queueing);
    m->queueing = mem_zalloc(sizeof *m->queueing);
    list_init(&m->queueing->scans);
    port_table_init(&m->ports, &machine_port_ops, m);
    m->ports.group_refusals = m->bounds.group_refusals;
}

/* The consumers go first, and without a look at their queues, which a failed restore may have left incomplete. */
static void close_state(struct queue_machine *m)
{
    LIST_FOR(&m->ports.order, at) {
        struct machine_port *port = LIST_ITEM(at, struct machine_port, base.link);
        CHECK(!port->parts.mqtt);
        port->requested_limit = 0; /* The other parts may be closed already, so they must not hear of it. */
        buf_clear(&port->limited_owners);
        if (port->transaction && port->transaction->id) transaction_mark_deliveries(port, false);
        transaction_destroy(m, transaction_detach(m, port));
        LIST_FOR_SAFE(&port->consumers, link) consumer_free(LIST_ITEM(link, struct consumer, port_link));
    }
    handovers_close(m);
    held_commands_settle(m, false, NULL);
    buf_close(&m->queueing->held_head);
    while (m->queue_count) queue_drop(m, m->order[m->queue_count - 1], NULL);
    port_table_close(&m->ports);
    map_u64_close(&m->queues);
    map_u64_close(&m->lookaheads);
    mem_free((void *)m->order);
    m->order = NULL;
    m->order_capacity = 0;
    map_u64_close(&m->queueing->remnants);
    map_u64_close(&m->queueing->prepared);
    map_u64_close(&m->queueing->limited_owners);
    mem_free(m->queueing->timers);
    mem_free(m->queueing->due);
    mem_free(m->queueing->changed);
    pile_close(&m->queueing->pinned);
    mem_free((void *)m->queueing->indexed);
    mem_free(m->queueing);
    m->queueing = NULL;
}

static bool is_pristine(const struct queue_machine *m)
{
    CHECK(m->queue_count == m->queues.count);
    return !m->queue_count && !handovers_exist(m) && !m->queueing->prepared.count;
}

static uint64_t next_deadline_ms(const struct queue_machine *m)
{
    uint64_t at_ms = m->queueing->timer_count ? m->queueing->timers[0].at_ms : UINT64_MAX;
    uint64_t check_ms = m->queueing->orphan_check_ms;
    return check_ms && check_ms < at_ms ? check_ms : at_ms;
}

static void run_timers(struct queue_machine *m, struct effects *effects)
{
    uint64_t check_ms = m->queueing->orphan_check_ms;
    if (check_ms && check_ms <= m->now_ms) transactions_run_timer(m, effects);
    if (m->queueing->timer_count && m->queueing->timers[0].at_ms <= m->now_ms) timers_run(m, effects);
}

static void restored(struct queue_machine *m)
{
    CHECK(!m->queueing->changed_count);
    groups_find_held(m, NULL);
    m->queueing->unprepared = m->queue_count;
    m->checkpoint_unacked = m->queueing->unacked;
    /* A queue that has missed a delivery (SINCE_TAKEOVER_DELIVERS) is still blocked on the replicas that kept running. */
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        if (q->groups || q->fair || q->selections) lookahead_track(m, q);
        if ((q->postponed & POSTPONED_DELIVERY) || unacked_limit_stops_new(m, q)) continue;
        if (q->ready && !q->groups && !q->selections && next_consumer(q)) capacity_block(m, q, true);
    }
}

bool queues_prepare(struct queue_machine *m)
{
    size_t *left = &m->queueing->unprepared;
    if (!*left) return m->queueing->held_disk_bytes && held_commands_wait_for_streams(m);
    if (*left > m->queue_count) *left = m->queue_count;
    for (int64_t allowance = GROUPS_INDEX_STEP; *left; --*left) {
        struct queue *q = m->order[*left - 1];
        owners_charge_queue(m, q);
        if (q->groups && !groups_index(m, q, &allowance)) return true;
    }
    return false;
}

static void checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f)
{
    queues_checkpoint_done(m, durable, f);
    held_commands_settle(m, durable, f);
}

static bool check(struct queue_machine *m, struct err *err)
{
    return queues_check(m, err) && transactions_check(m, err);
}

static void add_metrics(const struct queue_machine *m, struct queue_machine_figures *figures)
{
    figures->timers = m->queueing->timer_count;
    transactions_add_metrics(m, figures);
}

static bool has_fork(const struct queue_machine *m)
{
    return m->fork.forwarding_until_ms;
}

static void digest_accounts(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        struct ledger_counts counts = ledger_of_queue(q);
        buf_put_varint(b, q->topology_index);
        buf_put_u8(b, q->suspended);
        ledger_encode(&counts, b);
        inbox_encode(&q->parts.inbox, b);
        if (machine_has(m, SINCE_LINKS)) queue_encode_upgrade(q, b);
        fiber_worked(f, COST_QUEUE);
    }
}

static void restore_accounts(struct queue_machine *m, struct reader *r)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    for (size_t i = 0; i < m->queue_count && !r->failed; i++) {
        struct queue *q = m->order[i];
        owners_charge_queue(m, q);
        q->topology_index = reader_varint(r);
        q->suspended = reader_u8(r);
        struct ledger_counts counts;
        ledger_decode(&counts, r);
        ledger_add_removals(q, &counts);
        inbox_decode(&q->parts.inbox, r);
        if (machine_has(m, SINCE_LINKS)) queue_restore_upgrade(q, r);
        if (tombstone_exists(m, q->id)) reader_fail(r);
    }
}

const struct machine_part queues_part = {
    .open = open_state,
    .close = close_state,
    .is_pristine = is_pristine,
    .apply = queues_apply,
    .next_deadline_ms = next_deadline_ms,
    .run_timers = run_timers,
    .check = check,
    .visit_messages = part_has_no_messages,
    .discard = queues_discard,
    .promote = queues_promote,
    .restored = restored,
    .checkpoint_done = checkpoint_done,
    .restart_leases = queues_restart_leases,
    .add_metrics = add_metrics,
    .blocks[BLOCK_QUEUES] = {.encode = queues_encode, .restore = queues_restore, .digest = queues_digest},
    .blocks[BLOCK_QUEUE_ACCOUNTS] = {.restore = restore_accounts, .digest = digest_accounts},
    .blocks[BLOCK_FORK] = {SECTION_FORK, has_fork, NULL, fork_restore, fork_encode},
    .blocks[BLOCK_WINDOWS] = {SECTION_WINDOWS, windows_exist, NULL, windows_restore, windows_encode},
    .blocks[BLOCK_STATE_LIMITS] = {SECTION_STATE_LIMITS, state_limits_exist, NULL, state_limits_restore,
                                   state_limits_encode},
    .blocks[BLOCK_NOTICES] = {SECTION_NOTICES, notices_exist, NULL, notices_restore, notices_encode},
    .blocks[BLOCK_PACING] = {SECTION_PACING, pacing_exists, NULL, pacing_restore, pacing_encode},
    .blocks[BLOCK_CLIENTS] = {SECTION_CLIENTS, port_clients_exist, NULL, port_clients_restore, port_clients_encode},
    .blocks[BLOCK_SELECTORS] = {SECTION_SELECTORS, selections_exist, NULL, selections_restore, selections_encode},
    .blocks[BLOCK_ANNOTATIONS] = {SECTION_ANNOTATIONS, annotations_exist, NULL, annotations_restore,
                                  annotations_encode},
    .blocks[BLOCK_AGES] = {SECTION_AGES, ages_exist, ages_encode, ages_restore, ages_digest},
    .blocks[BLOCK_HANDOVERS] = {SECTION_HANDOVERS, handovers_exist, NULL, handovers_restore, handovers_encode},
    .blocks[BLOCK_TRANSACTIONS] = {SECTION_TRANSACTIONS, transactions_exist, transactions_encode, transactions_restore,
                                   transactions_digest},
};
