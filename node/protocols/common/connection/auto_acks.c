/* Automatic acknowledgements, which wait until the kernel has their messages.
 * See docs/internals/decisions/0004-no-ack-consumers.md. */
#include "node/protocols/common/connection/conn.h"
#include "node/protocols/common/deliveries.h"

enum { FLUSHED_TOGETHER_MAX = 16 /* channels whose acknowledgements are collected side by side */ };

struct auto_ack {
    uint64_t end; /* the position in the output that follows the message */
    uint64_t dseq;
    struct deliveries *deliveries;
    uint32_t group;
    uint32_t size; /* of its frames */
};

static struct auto_ack *first_ack(const struct conn *c)
{
    return (struct auto_ack *)(void *)(c->auto_acks.bytes.data + c->auto_acks.taken);
}

static void append(struct conn *c, const struct auto_ack *ack)
{
    buf_put(&c->auto_acks.bytes, ack, sizeof *ack);
    c->auto_ack_count++;
}

void conn_auto_ack(struct conn *c, struct deliveries *deliveries, uint32_t group, uint64_t dseq, uint64_t start)
{
    if (!group || c->phase != CONN_RUNNING) return;
    struct auto_ack ack = {.end = conn_output_end(c), .dseq = dseq, .deliveries = deliveries, .group = group};
    CHECK(ack.end - start <= UINT32_MAX);
    ack.size = (uint32_t)(ack.end - start);
    append(c, &ack);
}

static void settle(const struct auto_ack *ack, uint8_t outcome)
{
    deliveries_settle(ack->deliveries, ack->group, ack->dseq, outcome);
}

static uint64_t sent_position(const struct conn *c)
{
    uint64_t unsent_bytes = c->front.size + c->socket_bytes;
    return c->front_end > unsent_bytes ? c->front_end - unsent_bytes : 0;
}

static void flush(struct conn *c, struct deliveries *const *channels, unsigned count)
{
    if (count && conn_protocol_of(c)->flush_auto_acks) conn_protocol_of(c)->flush_auto_acks(c);
    else
        for (unsigned i = 0; i < count; i++) deliveries_flush(channels[i]);
}

static void acknowledge_up_to(struct conn *c, uint64_t position)
{
    struct deliveries *channels[FLUSHED_TOGETHER_MAX];
    unsigned count = 0;
    while (c->auto_ack_count && first_ack(c)->end <= position) {
        struct auto_ack ack = *first_ack(c);
        c->auto_acks.taken += sizeof ack;
        c->auto_ack_count--;
        settle(&ack, SETTLE_ACK);
        unsigned i = 0;
        while (i < count && channels[i] != ack.deliveries) i++;
        if (i == count) channels[count++] = ack.deliveries;
        if (count < FLUSHED_TOGETHER_MAX) continue;
        flush(c, channels, count);
        count = 0;
    }
    fifo_compact(&c->auto_acks);
    flush(c, channels, count);
}

void conn_acknowledge_sent(struct conn *c)
{
    if (c->auto_ack_count) acknowledge_up_to(c, sent_position(c));
}

/* Empties the connection's list, because the backend may use it during a settlement. The caller closes the result. */
static struct buf take_all(struct conn *c)
{
    struct buf all = c->auto_acks.bytes;
    buf_consume(&all, c->auto_acks.taken);
    c->auto_acks = (struct fifo){0};
    c->auto_ack_count = 0;
    return all;
}

static uint64_t start_of(const struct auto_ack *ack)
{
    return ack->end - ack->size;
}

/* Does nothing for a message that has begun to leave. The close of its channel requeues that one, and may count it as failed,
 * because it can be the reason for the close. */
static void requeue_uncounted(const struct auto_ack *ack, uint64_t sent)
{
    if (start_of(ack) >= sent) settle(ack, SETTLE_RELEASE);
}

/* The queue sends more before the close reaches it. None of that may count against a delivery limit. If the client has asked
 * for the close, the protocol has said what counts. */
static void limit_failures(struct deliveries *deliveries, enum orderly_close kind)
{
    if (!deliveries->is_leaving && !deliveries->unacked.live) deliveries_leave(deliveries, kind);
}

/* Unsent messages stay in the output, but are requeued. A client discards them while it closes, and a crash would lose them. */
void conn_finish_auto_acks(struct conn *c, const struct deliveries *deliveries)
{
    uint32_t count = c->auto_ack_count;
    if (!count) return;
    uint64_t sent = sent_position(c);
    struct buf all = take_all(c);
    const struct auto_ack *acks = (const void *)all.data;
    for (uint32_t i = 0; i < count; i++)
        if (acks[i].deliveries != deliveries) append(c, &acks[i]);
    for (uint32_t i = 0; i < count; i++) {
        if (acks[i].deliveries != deliveries) continue;
        limit_failures(acks[i].deliveries, CLOSE_FAILS_OLDEST);
        if (acks[i].end <= sent) settle(&acks[i], SETTLE_ACK);
        else requeue_uncounted(&acks[i], sent);
    }
    buf_close(&all);
}

/* Returns how many messages stay in the output. One that has begun to leave does, so that the last frame can follow it. */
static uint32_t count_kept(const struct conn *c, const struct auto_ack *acks, uint32_t count, bool keeps_replies)
{
    uint64_t earliest = conn_output_earliest_cut(c), end = c->cut_at ? c->cut_at : conn_output_end(c);
    while (count && acks[count - 1].end > end) count--;
    while (count && start_of(&acks[count - 1]) >= earliest && (!keeps_replies || acks[count - 1].end == end))
        end = start_of(&acks[--count]);
    return count;
}

bool conn_sends_last_messages(struct conn *c)
{
    if (!c->auto_ack_count) return false;
    const struct auto_ack *acks = first_ack(c);
    if (!c->cut_at) {
        uint32_t kept = count_kept(c, acks, c->auto_ack_count, true);
        conn_output_cut(c, kept < c->auto_ack_count ? start_of(&acks[kept]) : conn_output_end(c));
    }
    return acks[0].end <= c->cut_at;
}

/* The client may never read the messages that stay, so they are requeued too. */
void conn_withdraw_unsent(struct conn *c, bool is_orderly)
{
    uint32_t count = c->auto_ack_count;
    if (!count) return;
    uint64_t sent = sent_position(c), limit = conn_protocol_of(c)->never_repeats ? UINT64_MAX : is_orderly ? sent : 0;
    struct buf all = take_all(c);
    const struct auto_ack *acks = (const void *)all.data;
    uint32_t kept = count_kept(c, acks, count, is_orderly);
    if (kept < count && (!c->cut_at || start_of(&acks[kept]) < c->cut_at)) conn_output_cut(c, start_of(&acks[kept]));
    for (uint32_t i = 0; i < count; i++) {
        limit_failures(acks[i].deliveries, is_orderly ? CLOSE_FAILS_OLDEST : CLOSE_FAILS_NONE);
        if (i >= kept) settle(&acks[i], SETTLE_UNSEEN);
        else if (acks[i].end <= limit) settle(&acks[i], SETTLE_ACK);
        else requeue_uncounted(&acks[i], sent);
    }
    buf_close(&all);
}
