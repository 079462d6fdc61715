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

void conn_acknowledge_sent(struct conn *c)
{
    struct deliveries *channels[FLUSHED_TOGETHER_MAX];
    unsigned count = 0;
    uint64_t sent = sent_position(c);
    while (c->auto_ack_count && first_ack(c)->end <= sent) {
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

/* Empties the connection's list, because the backend may use it during a settlement. The caller closes the result. */
static struct buf take_all(struct conn *c)
{
    struct buf all = c->auto_acks.bytes;
    buf_consume(&all, c->auto_acks.taken);
    c->auto_acks = (struct fifo){0};
    c->auto_ack_count = 0;
    return all;
}

/* The messages stay in the output, so requeueing them could repeat them. Most clients discard what arrives while they
 * close a channel, though, so those beyond the high water mark are requeued nevertheless. */
void conn_finish_auto_acks(struct conn *c, const struct deliveries *deliveries)
{
    uint32_t count = c->auto_ack_count;
    if (!count) return;
    uint64_t limit = sent_position(c) + conn_high_water(c);
    struct buf all = take_all(c);
    const struct auto_ack *acks = (const void *)all.data;
    for (uint32_t i = 0; i < count; i++)
        if (acks[i].deliveries != deliveries) append(c, &acks[i]);
    for (uint32_t i = 0; i < count && acks[i].end < limit; i++)
        if (acks[i].deliveries == deliveries) settle(&acks[i], SETTLE_ACK);
    buf_close(&all);
}

/* A message that has begun to leave stays in the output, so that the last frame can follow it. It is requeued with its
 * channel, because the client may never read the rest. */
void conn_withdraw_unsent(struct conn *c)
{
    uint32_t count = c->auto_ack_count, i = 0;
    if (!count) return;
    uint64_t earliest = conn_output_earliest_cut(c);
    struct buf all = take_all(c);
    const struct auto_ack *acks = (const void *)all.data;
    while (i < count && acks[i].end - acks[i].size < earliest) i++;
    if (i < count) conn_output_cut(c, acks[i].end - acks[i].size);
    while (i < count) settle(&acks[i++], SETTLE_UNSEEN);
    buf_close(&all);
}
