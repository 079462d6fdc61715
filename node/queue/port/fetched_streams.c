#include "node/queue/port/fetched_streams.h"

#include "node/queue/client/stream_query.h"
#include "node/queue/port/port_internal.h"

enum {
    KEPT_MS = 30000,         /* after the connection's last fetch */
    OMITTED_KEPT_MS = 10000, /* while its fetches leave the stream out, which may have moved to another consumer */
    SWEEP_MS = 1000,
};

struct fetched_stream {
    uint64_t next_offset, fetched_ms;
    uint64_t end; /* The highest that was noted, or 0. */
};

void fetched_streams_note(struct fetched_streams *f, struct broker_connection *connection,
                          const struct stream_query *query)
{
    struct ports *ports = connection->broker->ports;
    if (!f->connection) list_append(&ports->fetchers, &f->link);
    f->connection = connection;
    f->active_ms = f->fetched_ms = connection->broker->now_ms;
    for (const struct stream_query_item *item = query->items; item < query->items + query->count; item++) {
        struct fetched_stream *stream = map_u64_get(&f->by_id, item->stream);
        if (!stream) {
            map_u64_set(&f->by_id, item->stream, stream = mem_zalloc(sizeof *stream));
            ports->fetchers_version++;
        }
        *stream = (struct fetched_stream){item->offset, f->fetched_ms, stream->end};
    }
}

uint64_t fetched_streams_note_end(struct fetched_streams *f, uint64_t stream, uint64_t end)
{
    struct fetched_stream *fetched = map_u64_get(&f->by_id, stream);
    if (!fetched || end <= fetched->end) return 0;
    uint64_t grown = fetched->end ? end - fetched->end : 0;
    fetched->end = end;
    return grown;
}

/* Forgets the streams that were last fetched before `ms`. */
static void forget_before(struct fetched_streams *f, uint64_t ms)
{
    struct buf ids = {0};
    const struct fetched_stream *stream;
    uint64_t id;
    for (size_t at = 0; (stream = map_u64_next(&f->by_id, &at, &id));)
        if (stream->fetched_ms < ms) buf_put_le64(&ids, id);
    if (!ids.size) return;
    for (struct reader r = reader_of(buf_slice(&ids)); reader_left(&r);)
        mem_free(map_u64_remove(&f->by_id, reader_le64(&r)));
    f->connection->broker->ports->fetchers_version++;
    buf_close(&ids);
}

void fetched_streams_close(struct fetched_streams *f)
{
    if (!f->connection) return;
    forget_before(f, UINT64_MAX);
    map_u64_close(&f->by_id);
    list_remove(&f->link);
    f->connection = NULL;
}

void fetched_streams_visit(const struct fetched_streams *f,
                           void (*visit)(void *arg, uint64_t stream, uint64_t next_offset), void *arg)
{
    const struct fetched_stream *stream;
    uint64_t id;
    for (size_t at = 0; (stream = map_u64_next(&f->by_id, &at, &id));) visit(arg, id, stream->next_offset);
}

void fetched_streams_visit_all(const struct broker *b, fetched_stream_visitor *visit, void *arg)
{
    LIST_FOR(&b->ports->fetchers, link) {
        const struct fetched_streams *f = LIST_ITEM(link, struct fetched_streams, link);
        const struct fetched_stream *stream;
        uint64_t id;
        for (size_t at = 0; (stream = map_u64_next(&f->by_id, &at, &id));)
            visit(arg, f->connection->session, id, stream->next_offset);
    }
}

uint64_t fetched_streams_version(const struct broker *b)
{
    return b->ports->fetchers_version;
}

void fetched_streams_tick(struct broker *b)
{
    if (b->now_ms < b->ports->fetchers_swept_ms + SWEEP_MS) return;
    b->ports->fetchers_swept_ms = b->now_ms;
    LIST_FOR_SAFE(&b->ports->fetchers, link) {
        struct fetched_streams *f = LIST_ITEM(link, struct fetched_streams, link);
        if (b->now_ms > f->active_ms + KEPT_MS) fetched_streams_close(f);
        else if (f->fetched_ms > OMITTED_KEPT_MS) forget_before(f, f->fetched_ms - OMITTED_KEPT_MS);
    }
}
