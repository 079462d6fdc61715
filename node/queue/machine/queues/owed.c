#include "node/queue/machine/queues/owed.h"

#include "node/queue/machine/queues/pacing.h"
#include "node/queue/machine/traces/traces.h"

static uint64_t excess_over(uint64_t amount, int64_t limit)
{
    return limit >= 0 && amount > (uint64_t)limit ? amount - (uint64_t)limit : 0;
}

static bool is_outstanding(const struct owed *o)
{
    const struct queue *q = o->queue;
    for (unsigned i = 0; i < q->level_count; i++)
        if (q->levels[i] && level_earliest(q->levels[i]) <= o->expired_ms) return true;
    return owed_has_excess(o);
}

void owed_note(struct queue_machine *m, struct queue *q)
{
    if (!q->ready || !q->settings.origin.queue.data || !machine_has(m, SINCE_PACED_REMOVALS)) return;
    CHECK(!q->owed);
    struct owed o = {.queue = q, .source = q->id, .expired_ms = m->now_ms};
    if (q->settings.overflow == OVERFLOW_DROP_HEAD) {
        o.excess_messages = excess_over(q->ready, q->settings.max_length);
        o.excess_bytes = excess_over(q->ready_bytes, q->settings.max_length_bytes);
    }
    if (!is_outstanding(&o)) return;
    q->owed = mem_alloc(sizeof o);
    *q->owed = o;
    former_route_hold(m, q);
    queue_trim_at(m, q, m->now_ms);
}

void owed_close(struct queue_machine *m, struct queue *q)
{
    if (queue_is_remnant(q)) remnant_unlink(m, q->owed);
    mem_free(q->owed);
    q->owed = NULL;
}

/* The removals that have waited behind the owed ones follow with the timer. */
static void finish(struct queue_machine *m, struct queue *q)
{
    former_route_release(m, q->owed->source);
    owed_close(m, q);
    queue_trim_at(m, q, m->now_ms);
    queue_update_timer(m, q);
}

void owed_configure(struct queue_machine *m, struct queue *q, const struct queue_settings *settings)
{
    if (!settings->has_dead_letter_exchange) owed_note(m, q);
    else if (q->owed) finish(m, q);
}

bool owed_take_excess(struct owed *o, uint32_t body_bytes)
{
    if (!owed_has_excess(o)) return false;
    o->excess_messages = excess_over(o->excess_messages, 1);
    o->excess_bytes = excess_over(o->excess_bytes, body_bytes);
    return true;
}

bool owed_dead_letter(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                      uint8_t reason, struct effects *effects)
{
    struct owed *o = q->owed;
    if (reason != DEAD_MAXLEN && reason != DEAD_EXPIRED) return false;
    if (owed_take_excess(o, slot->content.body)) queue_update_timer(m, q);
    else if (slot->expires_ms && slot->expires_ms <= o->expired_ms) reason = DEAD_EXPIRED;
    else return false;
    if (effects) m->figures.dead[true][reason]++;
    struct pending_message *d = pending_create(reason);
    d->source = o->source;
    d->annotations = annotations_take(q, dedup_place(level, number));
    d->kept.content = queue_take(q, level, number, slot);
    q->parts.ledger.accepted -= queue_is_remnant(q); /* The source accounts for pending messages. */
    pending_submit(m, d, effects);
    struct queue *source = queue_find(m, o->source);
    bool has_position = source == q || o->cause == REMOVED_PURGED;
    if (source && source->parts.trace && has_position) trace_departure(m, source, d, trace_position(level, number));
    return true;
}

uint64_t owed_expiry_limit_ms(const struct queue *q)
{
    if (!q->owed) return UINT64_MAX;
    return owed_has_excess(q->owed) ? 0 : q->owed->expired_ms;
}

void owed_continue(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    struct owed *o = q->owed;
    drop_heads(m, q, effects);
    /* Consumers may have taken the excess, or the limit may have been lifted. */
    if (q->settings.overflow != OVERFLOW_DROP_HEAD || !queue_is_too_long(q)) o->excess_messages = o->excess_bytes = 0;
    if (is_outstanding(o)) {
        queue_trim_at(m, q, m->now_ms + PACING_RETRY_MS);
        queue_update_timer(m, q);
    } else if (queue_is_remnant(q)) {
        remnant_finish(m, q);
    } else {
        finish(m, q);
    }
}

/* --- the manifest --- */

void owed_encode(const struct queue *q, struct buf *b)
{
    const struct owed *o = q->owed;
    buf_put_varint(b, o ? o->source : 0);
    if (!o) return;
    buf_put_varint(b, o->excess_messages);
    buf_put_varint(b, o->excess_bytes);
    buf_put_varint(b, o->expired_ms);
    buf_put_u8(b, o->cause);
}

void owed_restore(struct queue_machine *m, struct queue *q, struct reader *r)
{
    CHECK(!q->owed);
    struct owed o = {.queue = q, .source = reader_varint(r)};
    if (!o.source) return;
    o.excess_messages = reader_varint(r);
    o.excess_bytes = reader_varint(r);
    o.expired_ms = reader_varint(r);
    o.cause = reader_u8(r);
    bool has_cause = o.cause == REMOVED_PURGED || o.cause == REMOVED_QUEUE_DELETED || o.cause == REMOVED_LENGTH_LIMIT;
    if (has_cause != (o.source != q->id) || q->settings.has_dead_letter_exchange) reader_fail(r);
    if (r->failed || !former_route_restore_hold(m, o.source)) {
        reader_fail(r);
        return;
    }
    q->owed = mem_alloc(sizeof o);
    *q->owed = o;
    if (queue_is_remnant(q)) remnant_link(m, q->owed);
}
