/* The steps of a commit, at its coordinator and at its participants. */
#include "node/queue/machine/queues/transaction.h"

#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/port_id.h"
#include "node/queue/machine/queues/unacked_chunks.h"
#include "node/queue/machine/transaction_command.h"

/* A coordinator that is recreated or forcibly recovered can lose a check that it has taken, or its reply. */
enum { CHECK_AGAIN_MS = 10000 };

/* --- Holding --- */

struct port_transaction *transaction_detach(struct queue_machine *m, struct machine_port *port)
{
    struct port_transaction *t = port->transaction;
    port->transaction = NULL;
    port->base.is_holding = false;
    if (t) m->queueing->held_disk_bytes -= t->disk_bytes;
    if (t && t->id) map_u64_remove(&m->queueing->prepared, t->id);
    return t;
}

static bool has_only_acks(const struct port_transaction *t)
{
    struct command_settle settle;
    for (size_t i = 0; i < t->count; i++)
        if (!held_command_read_settlement(t, &t->commands[i], &settle) || settle.outcome != SETTLE_ACK) return false;
    return true;
}

/* A prefetch count of 1 promises that the next message follows the committed ack. */
static void free_prefetch(struct machine_port *port, const struct unacked_item *item)
{
    struct consumer *c = item->consumer ? consumer_find(port, item->consumer) : NULL;
    if (c && c->queue->id == item->queue && c->prefetch > 1) c->prepared++;
}

void transaction_mark_deliveries(struct machine_port *port, bool is_prepared)
{
    const struct port_transaction *t = port->transaction;
    bool frees_prefetch = is_prepared && has_only_acks(t);
    LIST_FOR(&port->consumers, link) LIST_ITEM(link, struct consumer, port_link)->prepared = 0;
    struct command_settle settle;
    for (size_t i = 0; i < t->count; i++) {
        if (!held_command_read_settlement(t, &t->commands[i], &settle)) continue;
        for (uint64_t dseq = settle.first; dseq <= settle.last && dseq < port->next_dseq; dseq++) {
            struct unacked_item *item = unacked_at(port, dseq);
            if (!item) continue;
            if (frees_prefetch) free_prefetch(port, item);
            item->is_prepared = is_prepared;
        }
    }
}

/* --- Outcomes --- */

enum outcome { ABORTED, COMMITTED, ONLY_MESSAGES };

static void apply_held(struct queue_machine *m, struct machine_port *port, const struct port_transaction *t,
                       const struct held_command *held, enum outcome outcome, struct effects *effects)
{
    struct command_enqueue message;
    if (held_command_read_enqueue(t, held, &message)) {
        m->is_publishing = true;
        if (outcome == ABORTED) enqueue_aborted(m, &message);
        else held_command_publish(m, port, held, &message, effects);
        m->is_publishing = false;
    } else if (outcome == COMMITTED && held->type != HELD_STREAM_ENTRY) {
        struct slice head = held_command_head(t, held);
        struct part copy = {blob_copy(head.data, head.size), 0, (uint32_t)head.size};
        machine_command(m, &port->base, &(struct command){held->type, port->base.applied, part_slice(copy)}, copy,
                        effects);
        blob_unref(copy.blob);
    }
}

/* The client has done its work, so an abort does not count as a failed delivery. */
static void remove_orphan(struct queue_machine *m, struct machine_port *port, struct effects *effects)
{
    settle_range(m, port, 1, UINT64_MAX - 1, SETTLE_RELEASE, effects);
    port_table_remove(&m->ports, &port->base, effects);
    transactions_update_timer(m);
}

/* Ends the port's transaction, if it has one. Frees the port if it is an orphan. */
static void finish(struct queue_machine *m, struct machine_port *port, enum outcome outcome, struct effects *effects)
{
    if (!port->transaction) return;
    if (port->transaction->id) transaction_mark_deliveries(port, false);
    struct port_transaction *t = transaction_detach(m, port);
    uint64_t applying = m->ports.applying;
    m->ports.applying = port->base.id; /* Traces name the client. */
    m->publish_series++;
    m->queueing->is_committing = true;
    for (size_t i = 0; i < t->count; i++) apply_held(m, port, t, &t->commands[i], outcome, effects);
    m->queueing->is_committing = false;
    m->ports.applying = applying;
    if (t->id) delayed_unlock(m, t->id);
    transaction_destroy(m, t);
    if (port->is_orphan) remove_orphan(m, port, effects);
}

/* --- Commands --- */

static bool prepare(struct queue_machine *m, struct machine_port *port, const struct command_transaction *c,
                    struct effects *effects)
{
    struct port_transaction *t = port->transaction;
    struct reader groups = reader_of(c->groups);
    if (!t || map_u64_get(&m->queueing->prepared, c->id) || !transaction_can_commit(m, port, effects)) return false;
    t->id = c->id;
    t->coordinator = reader_le32(&groups);
    t->coordinator_port = c->port;
    map_u64_set(&m->queueing->prepared, t->id, port);
    transaction_mark_deliveries(port, true);
    transaction_lock_cancelled(m, t);
    machine_port_deliver(m, port, effects);
    return true;
}

/* This entry decides the outcome. A coordinator need not have a share of the transaction. */
static bool decide(struct queue_machine *m, struct machine_port *port, const struct command_transaction *c,
                   struct effects *effects)
{
    struct command_transaction outcome = {TRANSACTION_OP_COMMIT, c->id};
    if (c->id && (port->vetoed == c->id || port->vetoed == VETOED_ALL)) return false;
    for (struct reader groups = reader_of(c->groups); reader_left(&groups);)
        if (forwarding_control_backlog(m, reader_le32(&groups)) >= CONTROL_BACKLOG_MAX) return false;
    if (port->transaction && !transaction_can_commit(m, port, effects)) return false;
    for (struct reader groups = reader_of(c->groups); reader_left(&groups);)
        forwarding_send_control(m, reader_le32(&groups), &outcome, effects);
    finish(m, port, COMMITTED, effects);
    return true;
}

static void apply_of_port(struct queue_machine *m, struct machine_port *port, const struct command *command,
                          const struct command_transaction *c, struct effects *effects)
{
    bool is_prepared = port->transaction && port->transaction->id;
    port->base.is_holding = c->op == TRANSACTION_OP_HOLD && !is_prepared;
    switch (c->op) {
    case TRANSACTION_OP_HOLD:
        owners_charge_objects(m);
        if (!port->transaction) port->transaction = mem_zalloc(sizeof *port->transaction);
        return;
    case TRANSACTION_OP_PREPARE:
    case TRANSACTION_OP_DECIDE:
        if (!is_prepared && (c->op == TRANSACTION_OP_PREPARE ? prepare : decide)(m, port, c, effects)) return;
        if (!is_prepared) finish(m, port, ABORTED, effects);
        machine_port_refuse(port, command, effects);
        return;
    case TRANSACTION_OP_COMMIT: /* The coordinator's lane may have been faster. */
        if (is_prepared) finish(m, port, COMMITTED, effects);
        return;
    case TRANSACTION_OP_ABORT:
        finish(m, port, ABORTED, effects);
        return;
    case TRANSACTION_OP_REOPEN:
        if (!is_prepared) return;
        transaction_mark_deliveries(port, false);
        delayed_unlock(m, port->transaction->id);
        map_u64_remove(&m->queueing->prepared, port->transaction->id);
        port->transaction->id = port->transaction->coordinator_port = port->transaction->coordinator = 0;
        return;
    default:
        return;
    }
}

/* The outcomes may lie in a lost part of the log. A salvage trades loss for duplicates. */
static void salvage(struct queue_machine *m, struct effects *effects)
{
    LIST_FOR_SAFE(&m->ports.order, link)
        finish(m, LIST_ITEM(link, struct machine_port, base.link), ONLY_MESSAGES, effects);
    kafka_shares_salvage(m);
}

void transaction_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                       struct effects *effects)
{
    struct command_transaction c;
    if (!command_transaction_decode(command->payload, &c)) {
        machine_port_refuse(port, command, effects);
        return;
    }
    machine_upgrade(m, (enum machine_version)SINCE_TRANSACTIONS);
    if (port) apply_of_port(m, port, command, &c, effects);
    else if (c.op == TRANSACTION_OP_SALVAGE) salvage(m, effects);
}

/* --- Control lanes --- */

/* The reply is always an abort. If the transaction is committed, that outcome is further ahead in the same lane, and the
 * participant ignores the abort. Otherwise the veto keeps it from being committed later. A port that is unknown is closed,
 * because it had been known before any participant was asked to prepare. */
static void answer_check(struct queue_machine *m, uint32_t participant, const struct command_transaction *c,
                         struct effects *effects)
{
    struct machine_port *port = (struct machine_port *)port_table_find(&m->ports, c->port);
    if (port) port->vetoed = !port->vetoed || port->vetoed == c->id ? c->id : VETOED_ALL;
    forwarding_send_control(m, participant, &(struct command_transaction){TRANSACTION_OP_ABORT, c->id}, effects);
}

void transaction_apply_control(struct queue_machine *m, uint32_t source, struct slice payload, struct effects *effects)
{
    struct command_transaction c;
    if (!command_transaction_decode(payload, &c) || !c.id) return;
    machine_upgrade(m, (enum machine_version)SINCE_TRANSACTIONS);
    struct machine_port *port = map_u64_get(&m->queueing->prepared, c.id);
    if (c.op >= TRANSACTION_OP_KAFKA_COMMIT) kafka_transaction_apply_control(m, source, &c, effects);
    else if (c.op == TRANSACTION_OP_CHECK) answer_check(m, source, &c, effects);
    else if (port && c.op == TRANSACTION_OP_COMMIT) finish(m, port, COMMITTED, effects);
    else if (port && c.op == TRANSACTION_OP_ABORT) finish(m, port, ABORTED, effects);
}

/* --- Orphans --- */

static void ask_coordinator(struct queue_machine *m, const struct port_transaction *t, struct effects *effects)
{
    struct command_transaction check = {TRANSACTION_OP_CHECK, t->id, t->coordinator_port};
    forwarding_send_control(m, t->coordinator, &check, effects);
}

void transactions_update_timer(struct queue_machine *m)
{
    const struct machine_port *port;
    uint64_t earliest_ms = 0;
    for (size_t at = 0; (port = map_u64_next(&m->queueing->prepared, &at, NULL));) {
        uint64_t at_ms = port->transaction->check_at_ms;
        if (at_ms && (!earliest_ms || at_ms < earliest_ms)) earliest_ms = at_ms;
    }
    m->queueing->orphan_check_ms = earliest_ms;
}

/* The lane to an unavailable coordinator must not grow for ever. */
void transactions_run_timer(struct queue_machine *m, struct effects *effects)
{
    LIST_FOR(&m->ports.order, link) {
        struct port_transaction *t = LIST_ITEM(link, struct machine_port, base.link)->transaction;
        if (!t || !t->check_at_ms || t->check_at_ms > m->now_ms) continue;
        t->check_at_ms = m->now_ms + CHECK_AGAIN_MS;
        if (forwarding_control_backlog(m, t->coordinator) < m->queueing->prepared.count) ask_coordinator(m, t, effects);
    }
    transactions_update_timer(m);
}

/* Its ID belongs to no node, so neither a node's failure nor a promotion closes it. The ports of Raft groups have the
 * epoch 0. */
static struct machine_port *create_orphan(struct queue_machine *m, const struct machine_port *closed, uint64_t id)
{
    struct machine_port *orphan = (struct machine_port *)machine_port_create(m);
    do {
        orphan->base.id = port_id(PORT_NODE_GROUP, (uint32_t)(id >> 32) | 1, (uint32_t)id);
        id++;
    } while (port_table_find(&m->ports, orphan->base.id));
    orphan->is_orphan = true;
    orphan->next_dseq = closed->next_dseq;
    orphan->window_from = orphan->base.received = closed->next_dseq - 1;
    if (closed->client.size) buf_set(&orphan->client, buf_slice(&closed->client));
    port_table_insert(&m->ports, &orphan->base);
    return orphan;
}

/* The deliveries keep their numbers, so the held settlements still name them. */
static void move_deliveries(struct queue_machine *m, struct machine_port *from, struct machine_port *to)
{
    struct unacked_item *item;
    CHECK(list_empty(&from->consumers));
    for (uint64_t dseq = 0; (item = unacked_next(from, &dseq));) {
        if (!item->is_prepared) continue;
        struct queue *q = queue_find(m, item->queue);
        struct unacked_chunk *chunk = map_u64_get(&from->chunks, dseq / UNACKED_CHUNK);
        if (q) q->orphaned++;
        *unacked_add(to, dseq) = *item;
        to->unacked++;
        to->held += item->consumer != 0;
        from->unacked--;
        from->held -= item->consumer != 0;
        item->live = false;
        chunk->live--;
        unacked_chunk_trim(from, dseq / UNACKED_CHUNK);
    }
}

void transaction_port_leave(struct queue_machine *m, struct machine_port *port, struct effects *effects)
{
    struct port_transaction *t = transaction_detach(m, port);
    if (!t || !t->id) {
        transaction_destroy(m, t);
        return;
    }
    CHECK(!port->is_orphan);
    struct machine_port *orphan = create_orphan(m, port, t->id);
    t->check_at_ms = m->now_ms + CHECK_AGAIN_MS;
    orphan->transaction = t;
    m->queueing->held_disk_bytes += t->disk_bytes;
    map_u64_set(&m->queueing->prepared, t->id, orphan);
    move_deliveries(m, port, orphan);
    transactions_update_timer(m);
    ask_coordinator(m, t, effects);
}
