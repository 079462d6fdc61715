/* Unacknowledged deliveries, and the frames ACK and NACK. */
#include "node/protocols/stomp/session_internal.h"

struct unacked_delivery {
    struct list link; /* In its subscription's `unacked`, or in `acks.unused`. */
    struct stomp_subscription *subscription;
    uint64_t number, dseq;
    uint32_t group; /* 0: it comes from a stream, where acknowledgements only free prefetch. */
};

/* --- Settlements --- */

static void flush_pending(struct stomp_session *s)
{
    struct stomp_settlement p = s->acks.pending;
    s->acks.pending.group = 0;
    if (p.group) s->backend->settle(s->backend->self, s->channel, p.group, p.first, p.last, p.outcome, p.spare);
}

static void settle(struct stomp_session *s, struct stomp_settlement next)
{
    struct stomp_settlement *pending = &s->acks.pending;
    if (pending->group == next.group && pending->outcome == next.outcome && pending->last + 1 == next.first) {
        pending->last = next.last;
        if (next.spare < pending->spare) pending->spare = next.spare;
        return;
    }
    flush_pending(s);
    *pending = next;
}

void stomp_acks_flush(struct stomp_session *s)
{
    struct buf *deferred = &s->acks.deferred;
    if (deferred->size && conn_wants_deliveries(&s->conn.session)) {
        const struct stomp_settlement *settlements = (const void *)deferred->data;
        for (size_t i = 0; i < deferred->size / sizeof *settlements; i++) settle(s, settlements[i]);
        buf_close(deferred);
    }
    flush_pending(s);
}

void stomp_acks_give_back(struct stomp_session *s, const struct session_delivery *d)
{
    settle(s, (struct stomp_settlement){d->dseq, d->dseq, d->group, 0, SETTLE_UNSEEN});
}

/* A settlement lets the queue send more, so it is deferred while the client does not read. */
static void acknowledge_automatically(struct stomp_session *s, const struct session_delivery *d)
{
    struct stomp_settlement ack = {d->dseq, d->dseq, d->group, UINT32_MAX, SETTLE_ACK};
    if (s->acks.deferred.size || !conn_wants_deliveries(&s->conn.session)) buf_put(&s->acks.deferred, &ack, sizeof ack);
    else settle(s, ack);
}

/* --- Deliveries --- */

void stomp_acks_track(struct stomp_session *s, struct stomp_subscription *sub, const struct session_delivery *d)
{
    struct stomp_acks *acks = &s->acks;
    if (sub->ack_mode == STOMP_ACK_AUTO) {
        acknowledge_automatically(s, d);
        return;
    }
    bool reused = !list_empty(&acks->unused);
    struct unacked_delivery *u =
        reused ? LIST_ITEM(acks->unused.next, struct unacked_delivery, link) : mem_alloc(sizeof *u);
    if (reused) list_remove(&u->link);
    *u =
        (struct unacked_delivery){.subscription = sub, .number = acks->last_number, .dseq = d->dseq, .group = d->group};
    list_append(&sub->unacked, &u->link);
    sub->unacked_count++;
    map_u64_set(&acks->unacked, u->number, u);
}

void stomp_acks_trim(struct stomp_session *s)
{
    LIST_FOR_SAFE(&s->acks.unused, link) mem_free(LIST_ITEM(link, struct unacked_delivery, link));
    list_init(&s->acks.unused);
    if (!s->acks.unacked.count) map_u64_close(&s->acks.unacked);
}

void stomp_acks_close(struct stomp_session *s)
{
    struct unacked_delivery *u;
    uint64_t number;
    for (size_t at = 0; (u = map_u64_next(&s->acks.unacked, &at, &number));) {
        u->subscription->unacked_count--;
        stomp_subscription_release(u->subscription);
        mem_free(u);
    }
    map_u64_close(&s->acks.unacked);
    buf_close(&s->acks.deferred);
    stomp_acks_trim(s);
}

/* Returns how many acknowledgements the backend may hold back for batching before the subscription runs dry. */
static uint32_t spare_acks(const struct stomp_subscription *sub)
{
    uint32_t half = sub->prefetch / 2U;
    if (!sub->prefetch) return UINT32_MAX;
    return half > sub->unacked_count ? half - (uint32_t)sub->unacked_count : 0;
}

static void settle_delivery(struct stomp_session *s, struct unacked_delivery *u, uint8_t outcome)
{
    struct stomp_subscription *sub = u->subscription;
    map_u64_remove(&s->acks.unacked, u->number);
    list_remove(&u->link);
    list_prepend(&s->acks.unused, &u->link);
    sub->unacked_count--;
    if (u->group) settle(s, (struct stomp_settlement){u->dseq, u->dseq, u->group, spare_acks(sub), outcome});
    if (outcome != SETTLE_ACK) return;
    struct session_queue_counts *counts = counts_queue(&s->counts, sub->counts);
    s->stats.ack++;
    if (counts) counts->ack++;
    if (!u->group) s->backend->count_reads(s->backend->self, sub->queue, &(struct backend_reads){.ack = 1});
}

void stomp_acks_forget(struct stomp_session *s, struct stomp_subscription *sub)
{
    CHECK(sub->reader);
    if (sub->unacked_count) s->acks.forgotten = s->acks.last_number;
    LIST_FOR_SAFE(&sub->unacked, link)
        settle_delivery(s, LIST_ITEM(link, struct unacked_delivery, link), SETTLE_REQUEUE);
}

/* --- Frames --- */

/* Parses "TAG@@SESSION@@NUMBER". An ID from an earlier connection must not settle another message on this one. */
static bool parse_message_id(const struct stomp_session *s, struct slice id, int64_t *number)
{
    const uint8_t *session = memmem(id.data, id.size, s->id.data, s->id.size);
    const uint8_t *last = memrchr(id.data, '@', id.size);
    return session && last &&
           stomp_parse_integer(slice_of(last + 1, (size_t)(id.data + id.size - last - 1)), 0, INT64_MAX, number);
}

static enum stomp_progress acknowledge(struct stomp_session *s, const struct stomp_frame *f, uint8_t outcome)
{
    const char *header = s->version == STOMP_1_2 ? "id" : "message-id";
    struct slice id = stomp_header(f, header);
    int64_t number;
    if (!id.data)
        return stomp_reject(s, "Missing header", NULL, "\"%.*s\" must include the \"%s\" header\n",
                            SLICE_ARG(f->command), header);
    if (!parse_message_id(s, id, &number))
        return stomp_reject(s, "Invalid header", NULL, "\"%.*s\" must include a valid \"%s\" header\n",
                            SLICE_ARG(f->command), header);
    struct unacked_delivery *u = map_u64_get(&s->acks.unacked, (uint64_t)number);
    /* A cumulative ACK earlier in the same transaction may have covered this one. */
    if (!u && s->transactions.committing && (uint64_t)number <= s->acks.last_number) return STOMP_DONE;
    if (!u && number && (uint64_t)number <= s->acks.forgotten) return STOMP_DONE;
    if (!u) return stomp_reject(s, "Message not found", NULL, "unknown delivery tag %lld\n", (long long)number);
    struct stomp_subscription *sub = u->subscription;
    while (sub->ack_mode == STOMP_ACK_CUMULATIVE && sub->unacked.next != &u->link)
        settle_delivery(s, LIST_ITEM(sub->unacked.next, struct unacked_delivery, link), outcome);
    settle_delivery(s, u, outcome);
    stomp_subscription_release(sub);
    return STOMP_DONE;
}

enum stomp_progress stomp_on_ack(struct stomp_session *s, const struct stomp_frame *f)
{
    return acknowledge(s, f, SETTLE_ACK);
}

bool stomp_requeues(const struct stomp_session *s, const struct stomp_frame *f)
{
    return slice_is(f->command, "NACK") && stomp_header_bool(f, "requeue", s->settings->nack_requeue);
}

enum stomp_progress stomp_on_nack(struct stomp_session *s, const struct stomp_frame *f)
{
    return acknowledge(s, f, stomp_requeues(s, f) ? SETTLE_REQUEUE : SETTLE_REJECT);
}
