/* Links that read streams or browse queues, and the filters of sources. */
#include "node/formats/amqp/link_extension.h"
#include "node/formats/amqp10/filter.h"
#include "node/formats/amqp10/table.h"
#include "node/formats/message/table.h"
#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/common/amqp10_delivery.h"
#include "node/protocols/common/client_selector.h"
#include "node/protocols/rules/log_offset.h"
#include "router/policy.h"

enum filter_kind {
    FILTER_OFFSET,
    FILTER_VALUES,
    FILTER_UNFILTERED,
    FILTER_EXPRESSION,
    FILTER_SELECTOR,
    FILTER_NO_LOCAL,
    FILTER_UNKNOWN
};

#define NO_LOCAL_DESCRIPTOR UINT64_C(0x468C00000003)
#define SELECTOR_DESCRIPTOR UINT64_C(0x468C00000004)

/* --- Filters --- */

struct filter_entry {
    uint8_t kind;
    struct amqp10_value value;
};

static struct reader entries_of(struct slice filters)
{
    struct reader r = reader_of(filters);
    struct amqp10_value map;
    return reader_of(amqp10_next(&r, &map) ? map.bytes : (struct slice){0});
}

static bool is_described_as(const struct amqp10_value *v, uint64_t number, const char *symbol)
{
    return v->described && (v->symbol.size ? slice_is(v->symbol, symbol) : v->descriptor == number);
}

/* Clients name RabbitMQ's filters in the key, in the descriptor, or in both. */
static bool next_filter(struct reader *entries, struct filter_entry *e)
{
    static const char *const names[] = {"rabbitmq:stream-offset-spec", "rabbitmq:stream-filter",
                                        "rabbitmq:stream-match-unfiltered"};
    struct amqp10_value key;
    if (!amqp10_next(entries, &key) || !amqp10_next(entries, &e->value)) return false;
    e->kind = amqp10_filter_is_expression(&e->value) ? FILTER_EXPRESSION : FILTER_UNKNOWN;
    if (is_described_as(&e->value, NO_LOCAL_DESCRIPTOR, "apache.org:no-local-filter:list")) e->kind = FILTER_NO_LOCAL;
    if (is_described_as(&e->value, SELECTOR_DESCRIPTOR, "apache.org:selector-filter:string")) e->kind = FILTER_SELECTOR;
    bool has_name = key.type == AMQP10_SYMBOL || key.type == AMQP10_STRING;
    for (unsigned i = 0; e->kind == FILTER_UNKNOWN && i < sizeof names / sizeof *names; i++)
        if (slice_is(e->value.symbol, names[i]) || (has_name && slice_is(key.bytes, names[i]))) e->kind = (uint8_t)i;
    return true;
}

const char *amqp10_check_filters(struct slice filters, bool is_stream)
{
    struct filter_entry e;
    bool seen[FILTER_UNKNOWN] = {false};
    for (struct reader entries = entries_of(filters); next_filter(&entries, &e);) {
        bool is_empty =
            e.value.type == AMQP10_NULL ? !e.value.described : e.value.type == AMQP10_STRING && !e.value.bytes.size;
        if (e.kind == FILTER_UNFILTERED || (e.kind == FILTER_UNKNOWN && is_empty)) continue; /* They exclude nothing. */
        if (e.kind == FILTER_UNKNOWN) return "filters of unknown types are not supported";
        if (e.kind == FILTER_SELECTOR && e.value.type != AMQP10_STRING) return "a selector must be a string";
        if (!is_stream && e.kind < FILTER_SELECTOR)
            return "only streams support this filter, and this source is not a stream";
        if (seen[e.kind] && e.kind != FILTER_EXPRESSION) return "the source has the same filter twice";
        seen[e.kind] = true;
    }
    return NULL;
}

struct amqp10_jms_filters amqp10_read_jms_filters(struct slice filters)
{
    struct amqp10_jms_filters jms = {0};
    struct filter_entry e;
    for (struct reader entries = entries_of(filters); next_filter(&entries, &e);) {
        if (e.kind == FILTER_SELECTOR && e.value.type == AMQP10_STRING)
            jms.selector = client_selector_of(e.value.bytes);
        jms.no_local |= e.kind == FILTER_NO_LOCAL;
        jms.are_given |= e.kind == FILTER_SELECTOR || e.kind == FILTER_NO_LOCAL;
    }
    return jms;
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
        size_t before = arguments->size;
        amqp10_header_put(arguments, slice_str(key), &e.value);
        if (arguments->size == before) return !err_set(err, ERR_INVALID, "invalid stream filter");
    }
    if (amqp_table_validate(buf_slice(arguments))) return !err_set(err, ERR_INVALID, "invalid stream filter");
    if (!log_filter_read(buf_slice(arguments), &r->stream.filter, &key, reason))
        return !err_set(err, ERR_INVALID, "invalid stream filter: %s", reason);
    return !amqp10_filter_create(filters, &r->expressions, err);
}

/* --- Lifecycle --- */

static struct amqp10_reader *create(struct amqp10_link *link)
{
    struct amqp10_reader *r = link->reader = mem_zalloc(sizeof *r);
    r->link = link;
    list_append(&link->session->readers, &r->order);
    return r;
}

enum rule_result amqp10_browser_open(struct amqp10_link *link, const struct queue_record *queue, struct slice selector,
                                     struct refusal *refusal)
{
    struct queue_browser *browser = queue_browser_create(&link->session->publisher, queue, selector, refusal);
    if (!browser) return RULE_REFUSED;
    create(link)->stream.browser = browser;
    amqp10_consumer_register(link);
    amqp10_expect_reply(link->session, queue->name);
    queue_browser_start(browser, link->consumer);
    return RULE_DONE;
}

bool amqp10_reader_open(struct amqp10_link *link, struct slice filters, struct err *err)
{
    struct amqp10_session *s = link->session;
    struct backend_reader position = {.group = link->group, .queue = link->queue, .from = LOG_NEXT};
    struct amqp10_reader *r = create(link);
    if (!read_filters(r, filters, &position, err)) {
        amqp10_reader_close(link);
        return false;
    }
    amqp10_consumer_register(link);
    position.id = link->consumer;
    amqp10_expect_reply(s, amqp10_name_slice(&link->queue_name));
    stream_reader_open(&r->stream, &s->publisher, position);
    return true;
}

void amqp10_reader_put_identity(struct buf *out, const struct amqp10_reader *r, const struct backend_reply *reply)
{
    struct buf text = {0};
    amqp_link_put_stream_reply(&text, r->link->queue, r->stream.offset, seek_reply_points(reply->text));
    amqp_link_put_former_histories(&text, seek_reply_former_histories(reply->text));
    if (policy_compacts(access_topology(r->stream.publisher->principal), r->link->queue))
        buf_printf(&text, AMQP_LINK_COMPACTED);
    size_t map = amqp10_open_map(out);
    amqp10_put_symbol(out, slice_str(AMQP_LINK_STREAM_PROPERTY));
    amqp10_put_string(out, buf_slice(&text));
    amqp10_close(out, map, 2);
    buf_close(&text);
}

void amqp10_reader_close(struct amqp10_link *link)
{
    struct amqp10_reader *r = link->reader;
    if (!r) return;
    list_remove(&r->order);
    amqp10_filter_destroy(r->expressions);
    stream_reader_close(&r->stream);
    buf_close(&r->seek_reply);
    mem_free(r);
    link->reader = NULL;
}

/* --- Reading --- */

static struct amqp10_reader *find_reader(struct session *session, uint16_t channel, uint32_t id)
{
    const struct amqp10_session *s = amqp10_session_of(session, channel);
    const struct amqp10_link *link = s ? map_u64_get(&s->consumers, id) : NULL;
    return link ? link->reader : NULL;
}

void amqp10_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next)
{
    struct amqp10_reader *r = find_reader(session, channel, id);
    (void)next;
    if (r) stream_reader_receive(&r->stream, piece);
}

struct stream_reader *amqp10_idle_reader(struct session *session, uint16_t channel, uint32_t id)
{
    struct amqp10_reader *r = find_reader(session, channel, id);
    return r && !r->next_part ? &r->stream : NULL;
}

/* Expressions can cost far more than the bytes that they look at, so each connection has a budget for them in a turn. */
static bool passes_expressions(struct amqp10_reader *r, const struct amqp10_message *message)
{
    struct amqp10_connection *c = r->link->session->connection;
    uint64_t (*clock_ms)(void) = c->principal.settings->work_clock_ms;
    int64_t wall_ms = (int64_t)session_wall_ms(c->principal.settings);
    bool passes = true;
    if (clock_ms && !c->filters_until_ms) c->filters_until_ms = clock_ms() + CONN_BUDGET_MS;
    while (passes && r->next_part < amqp10_filter_part_count(r->expressions)) {
        if (c->filters_yield) return false;
        passes = amqp10_filter_part_matches(r->expressions, r->next_part++, message, wall_ms);
        c->filters_yield = clock_ms && clock_ms() >= c->filters_until_ms;
        if (c->filters_yield) conn_wake(&c->conn);
    }
    r->next_part = 0;
    return passes;
}

/* Leaves the next message for the client in the connection's `message`. Returns false if there is none in this turn. */
static bool encode_next(struct amqp10_reader *r)
{
    struct amqp10_connection *c = r->link->session->connection;
    struct slice stream = amqp10_name_slice(&r->link->queue_name);
    struct amqp10_message parsed;
    while (!r->expressions || !c->filters_yield) {
        if (!r->next_part) {
            r->traced = (struct content){0};
            if (!stream_reader_next(&r->stream, stream, &r->message, c->principal.traced ? &r->traced : NULL)) break;
        }
        buf_clear(&c->message);
        amqp10_delivery_put_from_stream(&c->message, &r->message, stream);
        if (!r->expressions) return true;
        if (amqp10_message_read(buf_slice(&c->message), &parsed) && passes_expressions(r, &parsed)) return true;
    }
    return false;
}

static void deliver(struct amqp10_reader *r)
{
    struct amqp10_link *link = r->link;
    struct amqp10_session *s = link->session;
    struct amqp10_connection *c = s->connection;
    struct backend_reads reads = {0};
    while (link->credit && amqp10_session_can_send(s) && encode_next(r)) {
        struct session_delivery d = {.consumer = link->consumer, .content = r->traced};
        if (!amqp10_link_send(link, buf_slice(&c->message), &d)) break;
        *(link->settle_mode == AMQP10_SEND_SETTLED ? &reads.deliver_no_ack : &reads.deliver) += 1;
    }
    if (c->message.capacity > OUTPUT_COPIED_MAX) buf_close(&c->message);
    if (reads.deliver || reads.deliver_no_ack) c->backend->count_reads(c->backend->self, link->queue, &reads);
}

static void browse(struct amqp10_reader *r)
{
    struct amqp10_link *link = r->link;
    struct buf *message = &link->session->connection->message;
    struct session_delivery d;
    while (link->credit && amqp10_session_can_send(link->session) && queue_browser_next(r->stream.browser, &d)) {
        buf_clear(message);
        amqp10_delivery_put(message, &d);
        if (!amqp10_link_send(link, buf_slice(message), &d)) break;
    }
    if (message->capacity > OUTPUT_COPIED_MAX) buf_close(message);
    queue_browser_pause(r->stream.browser);
}

/* Waits for the shovel's outcomes, or it would copy its unsettled messages again at every attempt. */
static void refuse_unreadable(struct amqp10_reader *r)
{
    if (r->link->waiting) return;
    UNACKED_FOR(&r->link->session->deliveries.unacked, e, 0, UINT64_MAX) {
        if (e->owner == r->link) return;
    }
    amqp10_link_detach(r->link,
                       FAULT(CONDITION_PRECONDITION_FAILED, STREAM_READER_UNREADABLE, STREAM_READER_UNREADABLE_ARG(&r->stream)));
}

static void serve(struct amqp10_reader *r)
{
    struct amqp10_link *link = r->link;
    if (amqp10_link_is_open(link)) (r->stream.browser ? browse : deliver)(r);
    uint64_t left = (r->end > r->stream.offset ? r->end - r->stream.offset : 0) + (r->next_part != 0);
    left -=
        offset_gap_overlap(seek_reply_join_gaps(buf_slice(&r->seek_reply), r->stream.offset), r->stream.offset, r->end);
    link->available = left < UINT32_MAX ? (uint32_t)left : UINT32_MAX;
    bool is_at_end = r->stream.browser ? queue_browser_has_ended(r->stream.browser) : !left;
    link->queue_credit.answered = !link->drain || !link->credit || is_at_end;
    amqp10_consumer_flush_flow(link);
    if (r->stream.has_stopped) refuse_unreadable(r);
}

void amqp10_readers_deliver(struct amqp10_session *s)
{
    if (list_empty(&s->readers)) return;
    bool had_budget = !s->connection->filters_yield;
    LIST_FOR(&s->readers, order) serve(LIST_ITEM(order, struct amqp10_reader, order));
    if (!had_budget) return;              /* The first reader has not had its turn. */
    struct list *first = s->readers.next; /* Otherwise the first reader could keep the window for itself. */
    list_remove(first);
    list_append(&s->readers, first);
}
