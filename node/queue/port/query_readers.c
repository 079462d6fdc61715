/* The readers that ask about many streams at once (node/queue/client/stream_query.h). A channel has one for each group,
 * so each query replaces the one before at the replica. */
#include "base/u64.h"
#include "node/queue/client/output_pool.h"
#include "node/queue/content/range_limit.h"
#include "node/queue/mail/stream_mail.h"
#include "node/queue/port/fetched_streams.h"
#include "node/queue/port/port_internal.h"

enum { RETRY_MS = 1000, WATCH_RETRY_MS = 3000 };
enum { PLAIN_BYTES_MAX = 16 << 20 /* A request decompresses no further sub-batch after so many. */ };

struct query_reader {
    struct client_reader base;
    struct stream_query query;
    struct buf items;
    struct fetched_streams fetched;
    bool is_reading; /* It counts in ports.reading_queries. */
};

static void set_reading(struct query_reader *r, bool is_reading)
{
    r->base.channel->connection->broker->ports->reading_queries += (uint64_t)is_reading - r->is_reading;
    r->is_reading = is_reading;
}

static struct mail *request(struct client_reader *base)
{
    struct query_reader *r = (struct query_reader *)base;
    const struct broker *b = base->channel->connection->broker;
    if (r->query.kind == STREAM_QUERY_WATCH) r->fetched.active_ms = b->now_ms;
    struct stream_query query = r->query;
    if (r->is_reading) query.bytes = (uint32_t)u64_min(query.bytes, read_budget_share(b, b->ports->reading_queries));
    struct mail *m = stream_mail_create(&query);
    /* That term is at least the one of the leader which has applied the barrier. */
    m->query.min_term = b->leaders[base->group].term;
    return m;
}

/* Every Fetch begins with a query for the ends of its streams, whose results have the order of its items. */
static void note_ends(struct query_reader *r, const struct stream_result *results, size_t count)
{
    uint64_t grown = 0;
    for (size_t i = 0; i < count && i < r->query.count; i++)
        grown += fetched_streams_note_end(&r->fetched, r->query.items[i].stream, results[i].next);
    reader_note_growth(&r->base, grown);
}

static void reply(struct client_reader *base, const struct mail *m)
{
    struct query_reader *r = (struct query_reader *)base;
    struct stream_result *results = mem_alloc((m->effects.count + 1) * sizeof *results);
    uint64_t plain = 0, bytes = 0;
    for (size_t i = 0; i < m->effects.count; i++) {
        results[i] = stream_mail_result(m, i);
        bytes += results[i].range.size;
        if (r->query.kind == STREAM_QUERY_READ && plain < PLAIN_BYTES_MAX)
            plain += range_sub_batch_bytes(results[i].range);
    }
    bytes += plain;
    base->claim.has_large_bodies = bytes > OUTPUT_COPIED_MAX;
    if (m->effects.count && read_claim_admit(&base->claim, base->channel->connection, bytes)) {
        if (r->query.is_consumer) note_ends(r, results, m->effects.count);
        set_reading(r, false);
        buf_close(&r->items);
        r->query.done(r->query.arg, base->group, results, m->effects.count);
    }
    mem_free(results);
}

static void list(struct client_reader *base, reader_visit visit, void *arg)
{
    fetched_streams_visit(&((const struct query_reader *)base)->fetched, visit, arg);
}

static void close_reader(struct client_reader *base)
{
    set_reading((struct query_reader *)base, false);
    buf_close(&((struct query_reader *)base)->items);
    fetched_streams_close(&((struct query_reader *)base)->fetched);
}

void backend_query_streams(void *self, struct backend_channel *c, const struct stream_query *query)
{
    static const struct reader_kind kind = {sizeof(struct query_reader), request, reply, NULL, list, close_reader,
                                            .is_part_of_request = true};
    uint64_t id = (uint64_t)query->group << 32; /* Sessions choose the smaller IDs. */
    struct query_reader *r = reader_find(c, &kind, id);
    (void)self;
    CHECK(query->group > 0);
    if (!r) r = reader_open(c, &kind, id, query->group);
    if (!query->count || r->items.size) read_claim_release(&r->base.claim);
    reader_withdraw(&r->base);
    buf_close(&r->items);
    set_reading(r, query->count && query->kind == STREAM_QUERY_READ);
    if (!query->count) {
        /* A response may leave out most of the batches that were read, so only now is the throttle's share known. */
        reader_note_sent(&r->base, query->sent_bytes, query->sent_offsets);
        return;
    }
    buf_put(&r->items, query->items, query->count * sizeof *query->items);
    r->query = *query;
    r->query.items = (const struct stream_query_item *)r->items.data;
    if (query->is_consumer) fetched_streams_note(&r->fetched, c->connection, query);
    r->base.takes_turns = query->kind == STREAM_QUERY_READ;
    reader_ask(&r->base, query->kind == STREAM_QUERY_WATCH ? WATCH_RETRY_MS : RETRY_MS);
    if (query->kind == STREAM_QUERY_CURRENT_ENDS) reader_await_commit(&r->base);
}
