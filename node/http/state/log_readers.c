#include "node/http/state/log_readers.h"

#include "base/mem.h"
#include "node/http/state/shards.h"
#include "node/protocols/stream/listing.h"

struct walk {
    struct log_uses *uses;
    uint64_t connection, channel; /* cursors: a slice may end between two channels of a connection */
    size_t at;                    /* of the uses whose ends are looked for */
    bool more;
};

struct log_use *log_use_of(struct log_uses *u, uint64_t queue)
{
    size_t low = 0, high = u->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (u->items[middle].queue < queue) low = middle + 1;
        else high = middle;
    }
    if (low < u->count && u->items[low].queue == queue) return &u->items[low];
    u->items = mem_grow(u->items, &u->capacity, u->count + 1, sizeof *u->items);
    memmove(&u->items[low + 1], &u->items[low], (u->count++ - low) * sizeof *u->items);
    u->items[low] = (struct log_use){.queue = queue, .next = UINT64_MAX, .end = UINT64_MAX};
    return &u->items[low];
}

uint64_t log_use_lag(const struct log_use *u)
{
    return u->end != UINT64_MAX && u->end > u->next ? u->end - u->next : 0;
}

static void add(struct log_uses *u, uint64_t queue, uint64_t next)
{
    struct log_use *use = log_use_of(u, queue);
    use->readers++;
    if (next < use->next) use->next = next;
}

static void add_stream_readers(struct log_uses *u, const struct session *s)
{
    struct stream_reader_info reader;
    for (size_t cursor = 0; stream_next_reader(s, &cursor, &reader);)
        if (!reader.waits) add(u, reader.queue, reader.next);
}

static unsigned add_consumers(struct log_uses *u, const struct session *s, uint16_t channel)
{
    struct session_consumer_info consumer;
    unsigned seen = 1;
    for (size_t cursor = 0; session_next_consumer(s, channel, &cursor, &consumer); seen++)
        if (consumer.reads) add(u, consumer.queue, consumer.next);
    return seen;
}

static void walk_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct shard_connection_info c;
    struct session_channel_info channel;
    w->more = true;
    for (unsigned seen = 0; seen < HTTP_SLICE; seen++) {
        uint64_t before = w->connection;
        if (!(w->more = shard_next_connection(s, &w->connection, &c))) return;
        add_stream_readers(w->uses, c.handle); /* such a client has no channels */
        while (session_next_channel(c.handle, &w->channel, &channel)) {
            seen += add_consumers(w->uses, c.handle, channel.number);
            if (seen < HTTP_SLICE) continue;
            w->connection = before; /* the same connection again, from this channel on */
            return;
        }
        w->channel = 0;
    }
}

void log_uses_open(struct log_uses *u, struct http *h)
{
    struct walk w = {.uses = u};
    *u = (struct log_uses){0};
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++) {
        w.connection = w.channel = 0;
        do shard_call_any(node_shard(h->params.node, i), walk_slice, &w);
        while (w.more);
    }
}

/* Each shard knows the replicas of its groups. */
static void find_slice(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    for (unsigned i = 0; i < HTTP_SLICE && w->at < w->uses->count; i++, w->at++) {
        struct log_use *use = &w->uses->items[w->at];
        const struct queue_record *q = topology_queue_by_id(broker_topology(b), use->queue);
        struct queue_log_ends ends;
        bool mine = q && q->group % shard_settings(s)->shard_count == shard_id(s);
        const struct queue_machine *m = mine ? broker_queues(b, q->group) : NULL;
        if (m && queue_machine_log_ends(m, q->id, &ends)) use->end = ends.next;
    }
}

void log_uses_find_ends(struct log_uses *u, struct http *h)
{
    struct walk w = {.uses = u};
    for (uint16_t i = 0; i < node_settings(h->params.node)->shard_count; i++)
        for (w.at = 0; w.at < u->count;) shard_call_any(node_shard(h->params.node, i), find_slice, &w);
}

void log_uses_close(struct log_uses *u)
{
    mem_free(u->items);
    *u = (struct log_uses){0};
}
