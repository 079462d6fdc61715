/* Consumers of log queues, and those that read again what an ordinary queue has kept (x-replay-from). A consumer has a piece
 * of the log in hand and delivers from it, one message for each that its prefetch has room for; acks are nothing but that
 * room. Source: RabbitMQ's streams over AMQP 0-9-1. Queue browsers (x-browse) work in the same way. */
#include "base/field_table.h"
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/protocols/common/client_selector.h"
#include "node/protocols/common/stream_reader.h"
#include "node/queue/machine/seek_reply.h"
#include "router/policy.h"

enum {
    LOG_PIECE_MIN = 16 << 10,
    LOG_PIECE_MAX = 256 << 10,
    LOG_MESSAGE_BYTES = 1 << 10, /* of a piece for each message of the prefetch */
};

struct log_consumer {
    struct stream_reader reader;
    uint32_t unacked;
    struct log_place *kept;         /* NULL: it has no name */
    bool replays;                   /* its queue is an ordinary one */
    struct buf headers, properties; /* of the message in hand */
};

/* --- basic.consume --- */

static bool refuse_argument(struct channel *ch, struct slice queue, const char *key, const char *why)
{
    channel_fail(ch, AMQP_PRECONDITION_FAILED, "invalid arg '%s' for queue '%.*s' in vhost '%.*s'%s", key,
                 SLICE_ARG(queue), SLICE_ARG(ch->session->principal.vhost), why);
    return false;
}

static bool check_method(struct channel *ch, const struct amqp_basic_consume *consume, struct slice name)
{
    struct slice vhost = buf_slice(&ch->session->principal.vhost);
    struct refusal refusal;
    if (stream_reader_check_prefetch(&ch->session->principal, name, ch->prefetch, consume->no_ack, &refusal) !=
        RULE_DONE) {
        channel_refuse(ch, &refusal);
    } else if (ch->limited) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, "queue '%.*s' in vhost '%.*s' does not support global qos",
                     SLICE_ARG(name), SLICE_ARG(vhost));
    } else {
        return true;
    }
    return false;
}

static bool check_unknown(struct channel *ch, struct slice arguments, struct slice name)
{
    static const char *const others[] = {"x-priority", "x-consumer-timeout", "x-cancel-on-ha-failover"};
    struct amqp_value v;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        if (amqp_table_find(arguments, others[i], &v))
            return refuse_argument(ch, name, others[i], " of queue type rabbit_stream_queue");
    return true;
}

static void fail_replay(struct channel *ch, struct slice name, const char *why)
{
    channel_fail(ch, AMQP_PRECONDITION_FAILED, "cannot replay queue '%.*s' in vhost '%.*s': %s", SLICE_ARG(name),
                 SLICE_ARG(ch->session->principal.vhost), why);
}

/* What a policy gives an ordinary queue. */
static bool check_replay(struct channel *ch, const struct amqp_basic_consume *consume, const struct queue_record *q,
                         struct slice name)
{
    const struct backend *backend = ch->session->backend;
    struct queue_settings a;
    const char *why = NULL;
    if (!policy_queue_arguments(backend->topology(backend->self), q, &a) || !a.keeps)
        why = "it does not retain messages; set replay-age or replay-bytes in a policy";
    else if (consume->no_ack) why = "automatic acknowledgement is not supported";
    else if (ch->limited) why = "global qos is not supported";
    else if (!ch->prefetch) why = "the consumer prefetch count is not set";
    if (why) fail_replay(ch, name, why);
    return !why;
}

static bool find_offset(struct channel *ch, struct slice arguments, struct slice name, struct backend_reader *r)
{
    struct amqp_value v;
    const char *key = "x-replay-from";
    r->from = LOG_NEXT;
    if (!amqp_table_find(arguments, key, &v)) key = "x-stream-offset";
    if (!amqp_table_find(arguments, key, &v) || log_offset_parse(&v, &r->from, &r->value)) return true;
    struct buf why = {0};
    buf_printf(&why, ": {invalid_stream_offset_arg,{%s,", table_type_name(v.type));
    if (v.type == 'S') session_print_bytes(&why, v.bytes);
    else if (v.type == 't') buf_printf(&why, "%s", v.boolean ? "true" : "false");
    buf_printf(&why, "}}");
    buf_put_u8(&why, 0);
    refuse_argument(ch, name, key, (const char *)why.data);
    buf_close(&why);
    return false;
}

static bool check_filter(struct channel *ch, struct slice arguments, struct slice name)
{
    struct log_filter filter;
    const char *key;
    char why[2 + LOG_FILTER_WHY_MAX] = ": ";
    if (amqp_table_find(arguments, "x-message-group", &(struct amqp_value){0}))
        return refuse_argument(ch, name, "x-message-group", ": a consumer cannot select a message group");
    return log_filter_read(arguments, &filter, &key, why + 2) || refuse_argument(ch, name, key, why);
}

/* Under which name the offset is stored; data NULL: under none. */
static bool find_reference(struct channel *ch, struct slice arguments, struct slice name, struct slice *reference)
{
    struct amqp_value v;
    if (!amqp_table_find(arguments, "x-stream-reference", &v)) return true;
    *reference = v.bytes;
    return (v.type == 'S' && v.bytes.size && v.bytes.size <= UINT8_MAX) ||
           refuse_argument(ch, name, "x-stream-reference", ": expected a string of 1 to 255 bytes");
}

static struct log_consumer *log_consumer_create(const struct consumer *c)
{
    const char *key;
    char why[LOG_FILTER_WHY_MAX];
    struct log_consumer *l = mem_zalloc(sizeof *l);
    CHECK(log_filter_read(c->arguments, &l->reader.filter, &key, why));
    return l;
}

static struct consumer *create_consumer(struct channel *ch, const struct amqp_basic_consume *consume,
                                        const struct queue_record *q)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    channel_acks_forget_abandoned(ch);
    struct slice tag = consume->consumer_tag;
    if (!tag.size) tag = declare_generate_name(&ch->session->principal, "amq.ctag-", space);
    struct consumer *c = channel_consumer_create(ch, tag);
    c->queue = q->id;
    c->counts = counts_number(&ch->counts, q->id);
    c->group = q->group;
    c->exclusive = consume->exclusive;
    c->prefetch = ch->prefetch;
    if (consume->arguments.size)
        c->arguments = slice_of(mem_strndup((const char *)consume->arguments.data, consume->arguments.size),
                                consume->arguments.size);
    c->log = log_consumer_create(c);
    c->announced = consume->no_wait;
    ch->log_consumers++;
    return c;
}

/* A value of the wrong type is refused later. It must not make a consumer that removes the messages. */
static bool wants_browser(struct slice arguments)
{
    struct amqp_value v;
    return amqp_table_find(arguments, "x-browse", &v) && (v.type != 't' || v.boolean);
}

static bool read_browser_arguments(struct channel *ch, struct slice arguments, struct slice name,
                                   struct slice *selector)
{
    struct slice key;
    struct amqp_value v;
    for (struct reader r = reader_of(arguments); amqp_table_next(&r, &key, &v);) {
        if (slice_is(key, SELECTOR_ARGUMENT) && v.type == 'S') *selector = client_selector_of(v.bytes);
        else if (!slice_is(key, "x-browse") || v.type != 't')
            return refuse_argument(ch, name, "x-browse", ": expected true, and no other argument than x-selector");
    }
    return true;
}

static void open_browser(struct channel *ch, const struct amqp_basic_consume *consume, const struct queue_record *q,
                         struct slice name)
{
    struct slice selector = {0};
    struct refusal refusal;
    if (!read_browser_arguments(ch, consume->arguments, name, &selector)) return;
    struct queue_browser *browser = queue_browser_create(&ch->publisher, q, selector, &refusal);
    if (!browser) {
        channel_refuse(ch, &refusal);
        return;
    }
    struct consumer *c = create_consumer(ch, consume, q);
    c->no_ack = consume->no_ack;
    c->log->reader.browser = browser;
    channel_question_open(ch, QUESTION_ATTACH, name, consume->no_wait);
    ch->question.consumer = c->id;
    queue_browser_start(browser, c->id);
}

void channel_log_consume(struct channel *ch, const struct amqp_method *m, const struct queue_record *q,
                         struct slice name)
{
    const struct amqp_basic_consume *consume = &m->basic_consume;
    struct backend_reader reader = {.group = q->group, .queue = q->id};
    if (wants_browser(consume->arguments)) {
        open_browser(ch, consume, q, name);
        return;
    }
    if (amqp_table_find(consume->arguments, SELECTOR_ARGUMENT, &(struct amqp_value){0})) {
        refuse_argument(ch, name, SELECTOR_ARGUMENT, ": streams and replays do not support selectors");
        return;
    }
    if (q->is_log ? !check_unknown(ch, consume->arguments, name) : !check_replay(ch, consume, q, name)) return;
    if (!find_offset(ch, consume->arguments, name, &reader) || !check_filter(ch, consume->arguments, name) ||
        !find_reference(ch, consume->arguments, name, &reader.name) || (q->is_log && !check_method(ch, consume, name)))
        return;
    struct consumer *c = create_consumer(ch, consume, q);
    /* A replay's offsets could equal the places of the queue's own messages. */
    if (q->is_log) amqp_table_find_bool(consume->arguments, "x-message-identity", &c->identify);
    c->log->replays = !q->is_log;
    if (reader.name.size) c->log->kept = log_place_open(ch, c, reader.name, reader.from);
    uint32_t bytes = ch->prefetch * (uint32_t)LOG_MESSAGE_BYTES;
    reader.id = c->id;
    reader.bytes = bytes < LOG_PIECE_MIN ? LOG_PIECE_MIN : bytes < LOG_PIECE_MAX ? bytes : LOG_PIECE_MAX;
    channel_question_open(ch, QUESTION_ATTACH, name, consume->no_wait);
    ch->question.consumer = c->id;
    stream_reader_open(&c->log->reader, &ch->publisher, reader);
}

bool channel_log_is_asked_for(struct slice arguments)
{
    struct amqp_value v;
    return amqp_table_find(arguments, "x-replay-from", &v) || wants_browser(arguments);
}

/* The queue's group has not heard of the policy yet, or the queue is gone. */
bool channel_log_is_missing(struct channel *ch, const struct consumer *c, struct slice name)
{
    const struct backend *backend = ch->session->backend;
    bool early = c && c->log && c->log->replays && topology_queue_by_id(backend->topology(backend->self), c->queue);
    if (early) fail_replay(ch, name, "retention for replay has not started yet; try again");
    return early;
}

void channel_log_begin(struct consumer *c, const struct backend_reply *reply)
{
    stream_reader_begin(&c->log->reader, reply);
}

uint64_t channel_log_next(const struct consumer *c)
{
    return c->log->reader.offset;
}

void channel_log_left(struct consumer *c)
{
    if (c->log->kept) log_place_left(c->log->kept);
    c->log->kept = NULL;
}

void channel_log_free(struct consumer *c)
{
    if (!c->log) return;
    stream_reader_close(&c->log->reader);
    buf_close(&c->log->headers);
    buf_close(&c->log->properties);
    mem_free(c->log);
    c->log = NULL;
}

/* --- pieces --- */

struct stream_reader *amqp_session_reader(struct session *session, uint16_t number, uint32_t id)
{
    struct channel *ch = session_channel(amqp_of(session), number);
    struct consumer *c = ch && ch->state == CHANNEL_OPEN ? channel_consumer_by_id(ch, id) : NULL;
    return c && c->log ? &c->log->reader : NULL;
}

void amqp_session_piece(struct session *session, uint16_t number, uint32_t id, struct part piece, uint64_t next)
{
    struct amqp_session *s = amqp_of(session);
    struct stream_reader *reader = amqp_session_reader(session, number, id);
    (void)next;
    if (!reader) return;
    stream_reader_receive(reader, piece);
    session_mark_dirty(session_channel(s, number));
}

/* --- messages --- */

/* The properties that were sent, with the offset in front. One that the message had in another log goes. */
static struct slice with_offset(struct log_consumer *l, struct slice properties, uint64_t offset)
{
    static const char key[] = "x-stream-offset";
    struct amqp_value v = {.type = 'l', .integer = (int64_t)offset};
    struct amqp_properties_brief brief;
    if (amqp_properties_brief(properties, &brief)) return properties;
    buf_clear(&l->headers);
    buf_clear(&l->properties);
    amqp_table_put_value(&l->headers, slice_str(key), &v);
    if (amqp_table_find(brief.headers, key, &v)) amqp_table_put_without(&l->headers, brief.headers, key);
    else buf_put_slice(&l->headers, brief.headers);
    amqp_properties_replace_headers(&l->properties, properties, buf_slice(&l->headers), 0);
    return buf_slice(&l->properties);
}

static void deliver(struct channel *ch, struct consumer *c, uint64_t offset, const struct content *content)
{
    struct session_delivery d = {
        .consumer = c->id, .place = offset, .content = *content, .blob = c->log->reader.range.bytes.blob};
    if (c->identify) d.place ^= seek_reply_history_at(buf_slice(&ch->session->link_seek_reply), offset);
    d.dseq = (offset & UINT32_MAX) << 32 | c->id;
    d.content.properties = with_offset(c->log, content->properties, offset);
    c->log->unacked++;
    channel_deliver(ch, c, &d);
    if (c->log->kept) log_place_passed(c->log->kept, offset, true);
}

static void count_reads(struct channel *ch, const struct consumer *c, struct backend_reads reads)
{
    const struct backend *backend = ch->session->backend;
    if (!c->log->replays && !c->log->reader.browser) backend->count_reads(backend->self, c->queue, &reads);
}

static void show(struct channel *ch, struct consumer *c)
{
    const struct backend *backend = ch->session->backend;
    const struct queue_record *q = topology_queue_by_id(backend->topology(backend->self), c->queue);
    struct log_consumer *l = c->log;
    struct log_message m;
    uint32_t before = l->unacked;
    uint64_t start = l->reader.offset;
    struct content content;
    while (l->unacked < c->prefetch && amqp_session_wants_deliveries(&ch->session->conn.session) &&
           stream_reader_next(&l->reader, q ? q->name : (struct slice){0}, &m, &content))
        deliver(ch, c, m.offset, &content);
    if (l->kept && l->reader.offset > start) log_place_passed(l->kept, l->reader.offset - 1, false);
    if (l->unacked > before) count_reads(ch, c, (struct backend_reads){.deliver = l->unacked - before});
}

/* Returns true when the browser has passed the whole queue. */
static bool browse(struct channel *ch, struct consumer *c)
{
    struct log_consumer *l = c->log;
    struct session_delivery d;
    uint32_t limit = c->prefetch ? c->prefetch : DELIVERIES_UNBOUNDED_MAX;
    while (l->reader.has_begun && l->unacked < limit && amqp_session_wants_deliveries(&ch->session->conn.session) &&
           queue_browser_next(l->reader.browser, &d)) {
        d.dseq = c->id;
        l->unacked += !c->no_ack;
        channel_deliver(ch, c, &d);
    }
    queue_browser_pause(l->reader.browser);
    return queue_browser_has_ended(l->reader.browser);
}

void channel_log_show(struct channel *ch)
{
    size_t at = 0;
    uint64_t id;
    struct consumer *c;
    while ((c = map_u64_next(&ch->consumers, &at, &id))) {
        if (!c->log) continue;
        if (c->log->reader.browser) {
            if (!browse(ch, c)) continue;
            amqp_session_consumer_cancelled(&ch->session->conn.session, ch->number, c->group, c->id, 0);
            at = 0; /* That has changed the map. */
            continue;
        }
        show(ch, c);
        /* A shovel would copy its unacknowledged messages again at every attempt. */
        if (!c->log->reader.has_stopped || c->log->unacked) continue;
        channel_fail(ch, AMQP_PRECONDITION_FAILED, STREAM_READER_UNREADABLE, STREAM_READER_UNREADABLE_ARG(&c->log->reader));
        return;
    }
}

void channel_log_settled(struct channel *ch, uint64_t dseq, uint8_t outcome)
{
    struct consumer *c = channel_consumer_by_id(ch, (uint32_t)dseq);
    log_places_settled(ch, (uint32_t)dseq, (uint32_t)(dseq >> 32), outcome != SETTLE_ACK && outcome != SETTLE_REJECT);
    if (!c || !c->log) return;
    c->log->unacked--;
    if (outcome == SETTLE_ACK) count_reads(ch, c, (struct backend_reads){.ack = 1});
}
