/* Links that read streams. A reader holds one range of the stream's batches, and requests the next when it is used up. */
#include "node/access/rules/log_offset.h"
#include "node/protocols/amqp/codec/link_extension.h"
#include "node/protocols/amqp/session/log_filter.h"
#include "node/protocols/amqp10/codec/filter.h"
#include "node/protocols/amqp10/codec/table.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/amqp10_delivery.h"

enum { RANGE_BYTES = 128 << 10 };
enum filter_kind { FILTER_OFFSET, FILTER_VALUES, FILTER_UNFILTERED, FILTER_EXPRESSION, FILTER_UNKNOWN };

struct amqp10_reader {
    struct list order; /* In the session's `readers`. */
    struct amqp10_link *link;
    struct log_filter values; /* It borrows from the link's arguments. */
    struct amqp10_filter *expressions;
    struct blob *blob; /* A reference to the bytes of `range`; NULL: there is no range. */
    struct run_piece range;
    uint32_t next_batch;
    struct log_line_reader batch;
    uint64_t offset, not_before_ms; /* Earlier messages are skipped. */
    uint64_t batch_end, end;        /* The offsets after `batch` and after the stream, as far as that is known. */
    bool requested;
};

/* --- Filters --- */

struct filter_entry {
    uint8_t kind;
    struct amqp10_value value;
    struct slice encoded; /* The key and the value. */
};

static struct reader entries_of(struct slice filters)
{
    struct reader r = reader_of(filters);
    struct amqp10_value map;
    return reader_of(amqp10_next(&r, &map) ? map.bytes : (struct slice){0});
}

/* Clients name RabbitMQ's filters in the key, in the descriptor, or in both. */
static bool next_filter(struct reader *entries, struct filter_entry *e)
{
    static const char *const names[] = {"rabbitmq:stream-offset-spec", "rabbitmq:stream-filter",
                                        "rabbitmq:stream-match-unfiltered"};
    const uint8_t *start = entries->at;
    struct amqp10_value key;
    if (!amqp10_next(entries, &key) || !amqp10_next(entries, &e->value)) return false;
    e->encoded = slice_of(start, (size_t)(entries->at - start));
    e->kind = amqp10_filter_is_expression(&e->value) ? FILTER_EXPRESSION : FILTER_UNKNOWN;
    bool has_name = key.type == AMQP10_SYMBOL || key.type == AMQP10_STRING;
    for (unsigned i = 0; e->kind == FILTER_UNKNOWN && i < sizeof names / sizeof *names; i++)
        if (slice_is(e->value.symbol, names[i]) || (has_name && slice_is(key.bytes, names[i]))) e->kind = (uint8_t)i;
    return true;
}

void amqp10_reader_put_filters(struct buf *out, struct slice filters)
{
    struct reader entries = entries_of(filters);
    struct filter_entry e;
    uint32_t count = 0;
    if (!reader_left(&entries)) return;
    size_t map = amqp10_open_map(out);
    while (next_filter(&entries, &e)) {
        if (e.kind == FILTER_UNKNOWN) continue;
        buf_put_slice(out, e.encoded);
        count += 2;
    }
    amqp10_close(out, map, count);
}

static bool read_offset(const struct amqp10_value *v, struct backend_reader *position)
{
    struct amqp_value spec = {.type = 'l', .integer = v->integer};
    if (v->type == AMQP10_TIMESTAMP) {
        position->from = LOG_TIME;
        position->value = v->integer > 0 ? (uint64_t)v->integer : 0;
        return true;
    }
    if (v->type == AMQP10_STRING || v->type == AMQP10_SYMBOL)
        spec = (struct amqp_value){.type = 'S', .bytes = v->bytes};
    else if (v->type < AMQP10_UBYTE || v->type > AMQP10_LONG) return false;
    else if (v->type == AMQP10_ULONG && v->number > INT64_MAX) spec.integer = INT64_MAX;
    return log_offset_parse(&spec, &position->from, &position->value);
}

/* The filters by value become the arguments that a consumer gives over AMQP 0-9-1. */
static bool read_filters(struct amqp10_reader *r, struct slice filters, struct backend_reader *position,
                         struct err *err)
{
    struct reader entries = entries_of(filters);
    struct buf *arguments = &r->link->arguments;
    struct filter_entry e;
    const char *key;
    char reason[LOG_FILTER_WHY_MAX];
    while (next_filter(&entries, &e)) {
        if (e.kind == FILTER_OFFSET && !read_offset(&e.value, position))
            return !err_set(err, ERR_INVALID,
                            "invalid rabbitmq:stream-offset-spec: expected first, last, next, an "
                            "offset, a timestamp or an interval such as 7D");
        if (e.kind != FILTER_VALUES && e.kind != FILTER_UNFILTERED) continue;
        key = e.kind == FILTER_VALUES ? "x-stream-filter" : "x-stream-match-unfiltered";
        amqp10_table_put(arguments, slice_str(key), &e.value);
    }
    if (amqp_table_validate(buf_slice(arguments))) return !err_set(err, ERR_INVALID, "invalid stream filter");
    if (!log_filter_read(buf_slice(arguments), &r->values, &key, reason))
        return !err_set(err, ERR_INVALID, "invalid stream filter: %s", reason);
    return !amqp10_filter_create(filters, &r->expressions, err);
}

/* --- Lifecycle --- */

bool amqp10_reader_open(struct amqp10_link *link, struct slice filters, struct err *err)
{
    struct amqp10_session *s = link->session;
    const struct backend *backend = s->connection->backend;
    struct backend_reader position = {
        .group = link->group, .queue = link->queue, .from = LOG_NEXT, .bytes = RANGE_BYTES};
    struct amqp10_reader *r = link->reader = mem_zalloc(sizeof *r);
    r->link = link;
    list_append(&s->readers, &r->order);
    if (!read_filters(r, filters, &position, err)) {
        amqp10_reader_close(link);
        return false;
    }
    r->offset = position.from == LOG_OFFSET ? position.value : 0;
    amqp10_consumer_register(link);
    position.id = link->consumer;
    amqp10_expect_reply(s, amqp10_name_slice(&link->queue_name));
    backend->read(backend->self, s->channel, &position);
    return true;
}

void amqp10_reader_begin(struct amqp10_reader *r, const struct backend_reply *reply)
{
    if (reply->a > r->offset) r->offset = reply->a;
    r->not_before_ms = reply->b;
}

void amqp10_reader_set_end(struct amqp10_reader *r, uint64_t end)
{
    r->end = end;
}

void amqp10_reader_put_identity(struct buf *out, const struct amqp10_reader *r, const struct backend_reply *reply)
{
    struct buf text = {0};
    amqp_link_put_stream_reply(&text, r->link->queue, r->offset, reply->text);
    size_t map = amqp10_open_map(out);
    amqp10_put_symbol(out, slice_str(AMQP_LINK_STREAM_PROPERTY));
    amqp10_put_string(out, buf_slice(&text));
    amqp10_close(out, map, 2);
    buf_close(&text);
}

uint64_t amqp10_reader_offset(const struct amqp10_reader *r)
{
    return r->offset;
}

void amqp10_reader_close(struct amqp10_link *link)
{
    struct amqp10_reader *r = link->reader;
    if (!r) return;
    list_remove(&r->order);
    amqp10_filter_destroy(r->expressions);
    blob_unref(r->blob);
    mem_free(r);
    link->reader = NULL;
}

/* --- Reading --- */

void amqp10_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    const struct amqp10_link *link = s ? map_u64_get(&s->consumers, id) : NULL;
    struct amqp10_reader *r = link ? link->reader : NULL;
    (void)next;
    if (!r || r->blob) return;
    r->requested = false;
    if (!run_piece_open(piece, &r->range)) return;
    r->blob = blob_ref(piece.blob);
    r->next_batch = 0;
    r->batch = (struct log_line_reader){0};
}

static bool next_message(struct amqp10_reader *r, struct log_message *m)
{
    if (!r->blob) return false;
    while (!log_line_next(&r->batch, m)) {
        if (r->batch_end > r->offset) r->offset = r->batch_end;
        if (r->next_batch == r->range.lines) {
            blob_unref(r->blob);
            r->blob = NULL;
            return false;
        }
        struct run_line batch = run_piece_line(&r->range, r->next_batch++);
        r->batch_end = batch.first + batch.messages;
        if (batch.ms < r->not_before_ms) continue;
        r->not_before_ms = 0;
        if (!(batch.flags & RUN_FILTERED) || log_filter_fits(&r->values, batch.filter, batch.flags & RUN_UNVALUED))
            log_line_open(&r->batch, &r->range, &batch);
    }
    return true;
}

/* Leaves the message for the client in the connection's `message`. Returns false if the filters exclude it. */
static bool encode(struct amqp10_reader *r, const struct log_message *m, struct session_delivery *d)
{
    struct amqp10_connection *c = r->link->session->connection;
    struct slice stream = amqp10_name_slice(&r->link->queue_name);
    struct amqp10_message parsed;
    if (r->values.tags.type || c->principal.traced) {
        log_message_read(m, stream, &c->scratch, &d->content);
        struct slice headers = log_filter_see(&r->values, d->content.properties, &c->message);
        if (!log_filter_takes(&r->values, headers, !d->content.exchange.data)) return false;
    }
    buf_clear(&c->message);
    amqp10_delivery_put_from_stream(&c->message, m, stream);
    if (!r->expressions) return true;
    int64_t wall_ms = c->settings->wall_clock_ms ? (int64_t)c->settings->wall_clock_ms() : 0;
    return amqp10_message_read(buf_slice(&c->message), &parsed) &&
           amqp10_filter_matches(r->expressions, &parsed, wall_ms);
}

static void deliver(struct amqp10_reader *r)
{
    struct amqp10_link *link = r->link;
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    struct backend_reads reads = {0};
    struct log_message m;
    while (link->credit && amqp10_session_can_send(s) && next_message(r, &m)) {
        if (m.offset < r->offset) continue;
        r->offset = m.offset + 1;
        struct session_delivery d = {.consumer = link->consumer, .place = m.offset};
        if (!encode(r, &m, &d)) continue;
        if (!amqp10_link_send(link, buf_slice(&c->message), &d)) break;
        if (c->principal.traced) publish_trace_delivery(&s->publisher, link->queue, &d);
        *(link->settle_mode == AMQP10_SEND_SETTLED ? &reads.deliver_no_ack : &reads.deliver) += 1;
    }
    if (reads.deliver || reads.deliver_no_ack) c->backend->count_reads(c->backend->self, link->queue, &reads);
}

static void serve(struct amqp10_reader *r)
{
    struct amqp10_link *link = r->link;
    const struct backend *backend = link->session->connection->backend;
    while (amqp10_link_is_open(link) && !r->requested) {
        deliver(r);
        if (r->blob || !link->credit || !amqp10_link_is_open(link)) break;
        r->requested = true;
        backend->read_more(backend->self, link->session->channel, link->consumer);
    }
    uint64_t left = r->end > r->offset ? r->end - r->offset : 0;
    link->available = left < UINT32_MAX ? (uint32_t)left : UINT32_MAX;
    link->queue_credit.answered = !link->drain || !link->credit || !left;
    amqp10_consumer_flush_flow(link);
}

void amqp10_readers_deliver(struct amqp10_session *s)
{
    if (list_empty(&s->readers)) return;
    LIST_FOR(&s->readers, order) serve(LIST_ITEM(order, struct amqp10_reader, order));
    struct list *first = s->readers.next; /* Otherwise the first reader could keep the window for itself. */
    list_remove(first);
    list_append(&s->readers, first);
}
