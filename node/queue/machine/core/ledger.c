/* The one entrance and the one exit of messages in the queue machine (ledger.h). */
#include "node/queue/machine/core/private.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/replay.h"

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
                                                       [REMOVED_DAMAGED] = "damaged",
                                                       [REMOVED_SUPERSEDED] = "superseded",
                                                       [REMOVED_CANCELLED] = "cancelled",
                                                       [REMOVED_REPLACED] = "replaced"};
    CHECK(reason < REMOVAL_REASONS);
    return names[reason];
}

void ledger_accept(struct queue_machine *m, struct queue *q, uint64_t count)
{
    m->ledger.accepted += count;
    if (q) queue_parts_of(q)->ledger.accepted += count;
}

static void count_removals(struct queue *q, unsigned reason, uint64_t count)
{
    struct queue_ledger *ledger = &queue_parts_of(q)->ledger;
    if (reason == REMOVED_ACKED) ledger->acked += count;
    if (reason == REMOVED_ACKED || !count) return;
    if (!ledger->removed) {
        struct mem_owner *previous = mem_owner_switch_like(q);
        ledger->removed = mem_zalloc(REMOVAL_REASONS * sizeof *ledger->removed);
        mem_owner_switch(previous);
    }
    ledger->removed[reason] += count;
}

void ledger_remove(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count)
{
    CHECK(reason < REMOVAL_REASONS);
    m->ledger.removed[reason] += count;
    if (q) count_removals(q, reason, count);
}

void ledger_add_removals(struct queue *q, const struct ledger_counts *more)
{
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) count_removals(q, reason, more->removed[reason]);
}

struct ledger_counts ledger_of_queue(const struct queue *q)
{
    const struct queue_ledger *ledger = &queue_parts_of(q)->ledger;
    struct ledger_counts counts = {.accepted = ledger->accepted};
    if (ledger->removed) memcpy(counts.removed, ledger->removed, sizeof counts.removed);
    counts.removed[REMOVED_ACKED] = ledger->acked;
    return counts;
}

void ledger_discard_arrival(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count)
{
    CHECK(removal_discards(reason));
    ledger_accept(m, q, count);
    ledger_remove(m, q, reason, count);
}

void ledger_accept_kept(struct queue_machine *m)
{
    if (machine_has(m, SINCE_COMPLETE_LEDGER)) ledger_accept(m, NULL, 1);
}

void ledger_remove_kept(struct queue_machine *m, enum removal_reason reason)
{
    if (machine_has(m, SINCE_COMPLETE_LEDGER)) ledger_remove(m, NULL, reason, 1);
}

/* --- counting what is stored --- */

static void count_message(void *by_kind, const struct visited_message *message)
{
    CHECK(message->name.kind < CONTENT_KINDS);
    ((uint64_t *)by_kind)[message->name.kind] += !message->is_internal;
}

static uint64_t stored_in_group(const struct queue_machine *m)
{
    uint64_t count = delayed_count_in_runs(m), by_kind[CONTENT_KINDS] = {0};
    unsigned counted_kinds = machine_has(m, SINCE_COMPLETE_LEDGER) ? CONTENT_KINDS : CONTENT_HISTORY;
    parts_visit_messages(m, count_message, by_kind);
    for (unsigned kind = 0; kind < counted_kinds; kind++) count += by_kind[kind];
    for (size_t i = 0; i < m->queue_count; i++) count += queue_messages(m->order[i]);
    return count + queue_machine_counted_copies(m);
}

static uint64_t stored_for_queue(const struct queue_machine *m, const struct queue *q)
{
    return queue_messages(q) + queue_parts_of(q)->pending + queue_remnant_messages(m, queue_id_of(q));
}

uint64_t ledger_counts_removed(const struct ledger_counts *ledger)
{
    uint64_t count = 0;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) count += ledger->removed[reason];
    return count;
}

uint64_t ledger_removed_from(const struct queue *q)
{
    struct ledger_counts counts = ledger_of_queue(q);
    return ledger_counts_removed(&counts);
}

void ledger_derive_accepted(struct queue_machine *m)
{
    m->ledger.accepted = stored_in_group(m) + ledger_counts_removed(&m->ledger);
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue *q = m->order[i];
        queue_parts_of(q)->ledger.accepted = stored_for_queue(m, q) + ledger_removed_from(q);
    }
}

void ledger_reset(struct queue_machine *m)
{
    m->ledger = (struct ledger_counts){0};
    for (size_t i = 0; i < m->queue_count; i++) {
        struct queue_ledger *ledger = &queue_parts_of(m->order[i])->ledger;
        mem_free(ledger->removed);
        *ledger = (struct queue_ledger){0};
    }
    ledger_derive_accepted(m);
    CHECK(!ledger_counts_removed(&m->ledger));
}

static bool balances(const struct ledger_counts *ledger, uint64_t stored, const char *owner, uint64_t id,
                     struct err *err)
{
    if (ledger->accepted == stored + ledger_counts_removed(ledger)) return true;
    err_set(err, ERR_INVALID, "%s %llu has accepted %llu messages, but stores %llu and has removed %llu", owner,
            (unsigned long long)id, (unsigned long long)ledger->accepted, (unsigned long long)stored,
            (unsigned long long)ledger_counts_removed(ledger));
    return false;
}

bool ledger_check(struct queue_machine *m, struct err *err)
{
    for (size_t i = 0; i < m->queue_count; i++) {
        const struct queue *q = m->order[i];
        struct ledger_counts counts = ledger_of_queue(q);
        if (!balances(&counts, stored_for_queue(m, q), "queue", queue_id_of(q), err)) return false;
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
