/* The one entrance and the one exit of messages in the queue machine (ledger.h). */
#include "node/queue/machine/ledger.h"

#include "node/queue/machine/machine_internal.h"

const char *removal_reason_name(enum removal_reason reason)
{
    static const char *const names[REMOVAL_REASONS] = {[REMOVED_ACKED] = "acked",
                                                       [REMOVED_MOVED] = "moved",
                                                       [REMOVED_DEAD_LETTERED] = "dead_lettered",
                                                       [REMOVED_FORWARDED] = "forwarded",
                                                       [REMOVED_REJECTED] = "rejected",
                                                       [REMOVED_EXPIRED] = "expired",
                                                       [REMOVED_LENGTH_LIMIT] = "length_limit",
                                                       [REMOVED_DELIVERY_LIMIT] = "delivery_limit",
                                                       [REMOVED_PURGED] = "purged",
                                                       [REMOVED_QUEUE_DELETED] = "queue_deleted",
                                                       [REMOVED_DUPLICATE] = "duplicate",
                                                       [REMOVED_RETENTION] = "retention",
                                                       [REMOVED_UNROUTABLE] = "unroutable",
                                                       [REMOVED_CYCLE] = "cycle",
                                                       [REMOVED_ROLLED_BACK] = "rolled_back",
                                                       [REMOVED_EXCHANGE_DELETED] = "exchange_deleted",
                                                       [REMOVED_DAMAGED] = "damaged"};
    CHECK(reason < REMOVAL_REASONS);
    return names[reason];
}

void ledger_accept(struct queue_machine *m, struct queue *q, uint64_t count)
{
    m->ledger.accepted += count;
    if (q) q->ledger.accepted += count;
}

void ledger_remove(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count)
{
    CHECK(reason < REMOVAL_REASONS);
    m->ledger.removed[reason] += count;
    if (q) q->ledger.removed[reason] += count;
}

void ledger_discard_arrival(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count)
{
    CHECK(removal_discards(reason));
    ledger_accept(m, q, count);
    ledger_remove(m, q, reason, count);
}

void message_remove(struct queue_machine *m, struct queue *q, struct stored content, enum removal_reason reason)
{
    enum { LARGE_BYTES = 4 << 10 }; /* Smaller messages are likely to share their memory with one that stays. */
    if (content.size >= LARGE_BYTES && content.blob) m->consumed_bytes += content.size;
    stored_drop(&content, m->store);
    ledger_remove(m, q, reason, 1);
}

void queue_discard(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                   enum removal_reason reason)
{
    CHECK(removal_discards(reason));
    message_remove(m, q, queue_take(q, level, number, slot), reason);
    if (q->trace)
        trace_add(m, q->trace, (struct trace_record){TRACE_REMOVED, reason, .position = trace_position(level, number)});
}

/* --- counting what is stored --- */

uint64_t queue_stream_messages(const struct queue *q)
{
    return q->settings.is_log && q->log ? q->log->next - log_first(q->log) : 0;
}

uint64_t queue_messages(const struct queue *q)
{
    return q->ready + q->unacked + q->delayed_count + queue_stream_messages(q);
}

static uint64_t records_in(const struct list *records)
{
    uint64_t count = 0;
    LIST_FOR(records, link) count += record_is_message(LIST_ITEM(link, struct dead_letter_record, link));
    return count;
}

static uint64_t stored_in_group(const struct queue_machine *m)
{
    uint64_t count = m->halves.count + records_in(&m->dead) + records_in(&m->outbox.routed);
    for (size_t i = 0; i < m->postponed_count; i++) count += record_is_message(m->postponed[i]);
    for (size_t i = 0; i < m->queue_count; i++) count += queue_messages(m->order[i]);
    return count;
}

static uint64_t removed_of(const struct ledger_counts *ledger)
{
    uint64_t count = 0;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) count += ledger->removed[reason];
    return count;
}

void ledger_derive_accepted(struct queue_machine *m)
{
    m->ledger.accepted = stored_in_group(m) + removed_of(&m->ledger);
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        q->ledger.accepted = queue_messages(q) + q->dead_pending + removed_of(&q->ledger);
    }
}

void ledger_reset(struct queue_machine *m)
{
    m->ledger = (struct ledger_counts){0};
    for (size_t i = 0; i < m->queue_count; i++) m->order[i]->ledger = (struct ledger_counts){0};
    ledger_derive_accepted(m);
}

static bool balances(const struct ledger_counts *ledger, uint64_t stored, const char *owner, uint64_t id,
                     struct err *err)
{
    if (ledger->accepted == stored + removed_of(ledger)) return true;
    err_set(err, ERR_INVALID, "%s %llu has accepted %llu messages, but stores %llu and has removed %llu", owner,
            (unsigned long long)id, (unsigned long long)ledger->accepted, (unsigned long long)stored,
            (unsigned long long)removed_of(ledger));
    return false;
}

bool ledger_check(const struct queue_machine *m, struct err *err)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        if (!balances(&q->ledger, queue_messages(q) + q->dead_pending, "queue", q->id, err)) return false;
    }
    return balances(&m->ledger, stored_in_group(m), "group", m->group, err);
}

/* --- manifest --- */

void ledger_encode(const struct ledger_counts *ledger, struct buf *b)
{
    uint64_t used = 0;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++)
        used |= (uint64_t)(ledger->removed[reason] > 0) << reason;
    buf_put_varint(b, used);
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++)
        if (ledger->removed[reason]) buf_put_varint(b, ledger->removed[reason]);
}

void ledger_decode(struct ledger_counts *ledger, struct reader *r)
{
    uint64_t used = reader_varint(r);
    if (used >> REMOVAL_REASONS) reader_fail(r);
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++)
        ledger->removed[reason] = used >> reason & 1 ? reader_varint(r) : 0;
}

void queue_machine_ledger(const struct queue_machine *m, struct ledger_counts *ledger)
{
    *ledger = m->ledger;
}
