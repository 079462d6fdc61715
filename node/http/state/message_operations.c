#include "node/http/state/message_operations.h"

#include "node/http/request/budget.h"
#include "node/http/state/operations.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/declare.h"
#include "node/protocols/rules/log_offset.h"
#include "node/queue/content/log_line.h"
#include "node/queue/port/operator_get.h"
#include "node/queue/port/quota.h"

enum {
    READER = 1,
    LOADED_COPIES = 2, /* of a message, until it is in the reply */
    PIECE_BYTES = 256 << 10,
    STREAM_SILENCE_MS = 300, /* without a further message, after which the stream counts as read to its end */
};

/* --- Publishing --- */

struct publishing {
    const struct content *message;
    enum schedule_action action; /* on the delayed message `serial`, unless that is 0 */
    uint64_t serial;
    size_t targets;
    bool returned, stored;
};

static void end_publish(void *arg, const struct confirm *confirm)
{
    ((struct publishing *)arg)->stored = confirm->outcome == CONFIRM_STORED;
}

static enum rule_result start_publish(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct publishing *publishing = arg;
    const struct content *message = publishing->message;
    struct amqp_properties_brief brief;
    struct publish_request request = {.exchange = message->exchange,
                                      .routing_key = message->routing_key,
                                      .properties = message->properties,
                                      .body = message->body,
                                      .brief = &brief,
                                      .mandatory = true};
    struct publish_plan plan;
    struct confirm confirm;
    uint64_t now_ms = shard_now_ms(c->shard);
    const char *alarm = alarm_reason(c->shard);
    if (!alarm) alarm = quota_blocks_vhost(shard_broker(c->shard), buf_slice(&c->principal.vhost));
    if (alarm && !publishing->serial) /* This code is answered with 503. */
        return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN, "not published: publishers are blocked (%s)", alarm);
    if (amqp_properties_brief(message->properties, &brief))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "cannot decode the properties of the message");
    enum rule_result result = publish_check_size(&c->principal, message->body.size, refusal);
    if (result == RULE_DONE) result = operation_check_frame(&c->principal, "properties", message->properties, refusal);
    if (result == RULE_DONE) result = publish_prepare(&c->publisher, &request, now_ms, &plan, refusal);
    if (result != RULE_DONE) return result;
    if (publishing->serial) result = publish_act_on_delayed(&c->publisher, publishing->action, publishing->serial, &plan, refusal);
    if (result != RULE_DONE) {
        publish_plan_close(&plan);
        return result;
    }
    publishing->targets = plan.message.route->count + plan.message.route->store_count;
    publishing->returned = publish_is_returned(&plan.message);
    c->submitted = !publish_send(&c->publisher, &plan.message, now_ms);
    if (!c->submitted && publish_next_confirm(&c->publisher, &confirm)) end_publish(publishing, &confirm);
    publish_plan_close(&plan);
    return RULE_DONE;
}

static const struct api_operation publish_operation = {.start = start_publish, .confirm = end_publish};

bool operation_act_on_delayed(struct api_session *s, struct slice exchange, struct slice routing_key, enum schedule_action action,
                              uint64_t serial, bool *is_done, struct refusal *refusal)
{
    struct content message = {exchange, routing_key, slice_of("\0\0", 2), slice_str("")};
    struct publishing publishing = {&message, action, serial};
    bool is_known = api_session_run(s, &publish_operation, &publishing, refusal);
    *is_done = publishing.stored;
    return is_known;
}

bool operation_publish(struct api_session *s, const struct content *message, enum routing_outcome *outcome,
                       struct refusal *refusal)
{
    struct publishing publishing = {.message = message};
    if (!api_session_run(s, &publish_operation, &publishing, refusal)) return false;
    if (publishing.stored) *outcome = publishing.returned ? ROUTED_TO_NONE : ROUTED_TO_ALL;
    else *outcome = publishing.targets > 1 ? ROUTED_NOT_TO_ALL : ROUTED_AND_REFUSED;
    return true;
}

static enum rule_result check_publish(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct content *target = arg;
    struct principal *p = &c->principal;
    if (!target->exchange.size || topology_exchange(access_topology(p), access_vhost(p), target->exchange))
        return publish_check_target(p, target->exchange, &target->routing_key, NULL, refusal);
    enum rule_result result = access_check(p, AUTH_WRITE, RESOURCE_EXCHANGE, target->exchange, refusal);
    return result == RULE_DONE ? access_check_topic_by_name(p, AUTH_WRITE, target->exchange, target->routing_key, refusal) : result;
}

bool operation_check_publish(struct request *r, struct slice vhost, struct slice exchange, struct slice routing_key,
                             struct refusal *refusal)
{
    static const struct api_operation operation = {.start = check_publish};
    return api_session_once(r, vhost, &operation, &(struct content){exchange, routing_key}, refusal);
}

/* --- Fetching. The shard only copies messages; the request's thread passes them on. --- */

struct fetching {
    const struct fetch_request *request;
    uint32_t group;
    uint64_t queue;
    uint64_t count;
    struct buf copies; /* Of the messages that have not been passed on yet. */

    uint64_t first_dseq, last_dseq;
    uint8_t outcome;
    uint64_t large_bytes; /* The size of the next message, if it needs a reservation. */

    struct slice arguments;
    uint64_t offset;    /* Of the first message that is wanted from a stream. */
    uint64_t next, end; /* The stream is known to have unread messages between these offsets. */
    uint64_t unreadable_end; /* The offset after a sub-batch that cannot be decompressed, or 0. */
    bool at_end;
    uint64_t properties_bytes, body_bytes; /* that the caller keeps */
    bool is_over_budget; /* It stays set, because the rest of a stream's read range has been dropped. */
};

void fetch_budget_charge(struct fetch_budget *budget, uint64_t bytes)
{
    budget->own_bytes += bytes;
    atomic_fetch_add(budget->node_bytes, bytes);
}

static bool check_budget(struct fetching *f)
{
    const struct fetch_budget *budget = f->request->budget;
    if (budget && atomic_load(budget->node_bytes) >= budget->node_bytes_max)
        f->is_over_budget |= f->request->truncate > FETCH_SMALL_BYTES || budget->own_bytes >= FETCH_SMALL_BYTES;
    return !f->is_over_budget;
}

static enum rule_result refuse_over_budget(struct refusal *refusal)
{
    return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN, /* This code is answered with 503. */
                       "no message was fetched, because other replies on this node use too much memory; try again, or "
                       "set 'truncate' to at most %d",
                       FETCH_SMALL_BYTES);
}

static bool wants_more(struct fetching *f)
{
    return !f->unreadable_end && check_budget(f) && f->count < f->request->count && f->properties_bytes < FETCH_PROPERTIES_BYTES_MAX &&
           f->body_bytes < FETCH_BODY_BYTES_MAX;
}

static void take(struct api_client *c, struct fetching *f, const struct session_delivery *d)
{
    size_t kept = d->content.body.size < f->request->truncate ? d->content.body.size : f->request->truncate;
    buf_put_counted(&f->copies, d->content.exchange);
    buf_put_counted(&f->copies, d->content.routing_key);
    buf_put_counted(&f->copies, d->content.properties);
    buf_put_counted(&f->copies, slice_of(d->content.body.data, kept));
    buf_put_varint(&f->copies, d->content.body.size);
    buf_put_varint(&f->copies, d->redelivered);
    buf_put_varint(&f->copies, d->delivery_count);
    buf_put_varint(&f->copies, d->ready_left);
    buf_put_varint(&f->copies, d->place);
    f->count++;
    f->properties_bytes += d->content.properties.size;
    f->body_bytes += kept;
    if (f->request->budget) fetch_budget_charge(f->request->budget, d->content.properties.size + kept);
    c->stats.redeliver += d->redelivered;
    if (c->principal.traced) publish_trace_delivery(&c->publisher, f->queue, d);
}

static void pass_on(struct fetching *f)
{
    for (struct reader r = reader_of(buf_slice(&f->copies)); reader_left(&r);) {
        struct fetched_message m = {0};
        m.content.exchange = reader_counted(&r);
        m.content.routing_key = reader_counted(&r);
        m.content.properties = reader_counted(&r);
        m.content.body = reader_counted(&r);
        m.body_size = reader_varint(&r);
        m.redelivered = reader_varint(&r);
        m.delivery_count = reader_varint(&r);
        m.remaining = reader_varint(&r);
        m.offset = reader_varint(&r);
        CHECK(!r.failed);
        f->request->each(f->request->arg, &m);
    }
    buf_close(&f->copies);
}

static enum rule_result find_queue(struct api_client *c, struct fetching *f, enum queue_use use, bool *is_stream,
                                   struct refusal *refusal)
{
    const struct queue_record *queue = NULL;
    enum rule_result result = declare_find_queue(&c->principal, f->request->queue, use, &queue, refusal);
    if (result != RULE_DONE) return result;
    f->group = queue->group;
    f->queue = queue->id;
    *is_stream = queue->is_log;
    return RULE_DONE;
}

/* --- Queues --- */

static enum rule_result start_get(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct fetching *f = arg;
    bool is_stream;
    enum rule_result result = f->queue ? RULE_DONE : find_queue(c, f, QUEUE_USE_GET, &is_stream, refusal);
    f->at_end = true;
    if (result != RULE_DONE || !f->request->count) return result;
    if (!check_budget(f)) return f->count ? RULE_DONE : refuse_over_budget(refusal);
    c->submitted = true;
    channel_get_for_operator(c->publisher.channel, f->group, f->queue, f->large_bytes || !f->request->budget);
    return RULE_DONE;
}

static void take_got(struct api_client *c, void *arg, const struct session_delivery *d)
{
    struct fetching *f = arg;
    if (!f->count) f->first_dseq = d->dseq;
    f->last_dseq = d->dseq;
    f->at_end = false;
    c->stats.get++;
    take(c, f, d);
}

static enum rule_result end_get(struct api_client *c, void *arg, const struct backend_reply *reply,
                                struct refusal *refusal)
{
    struct fetching *f = arg;
    if (!reply->reply_code && reply->code == REPLY_EMPTY) f->large_bytes = reply->result.counts.messages;
    enum rule_result result = declare_read_reply(&c->principal, f->request->queue, false, reply, refusal);
    c->stats.get_empty += result == RULE_DONE && f->at_end && !f->large_bytes;
    return result;
}

/* Settling has no reply, so a request for the queue's counts follows it. Its reply shows that both are applied. */
static enum rule_result start_settle(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct fetching *f = arg;
    const struct backend *backend = c->principal.backend;
    (void)refusal;
    if (f->outcome == SETTLE_ACK) c->stats.ack += f->count;
    c->submitted = true;
    backend->settle(backend->self, c->publisher.channel, f->group, f->first_dseq, f->last_dseq, f->outcome, 0);
    backend->stat(backend->self, c->publisher.channel, f->group, f->queue, NULL);
    return RULE_DONE;
}

static bool try_get(struct api_session *s, struct fetching *f, struct refusal *refusal)
{
    static const struct api_operation get = {.start = start_get, .deliver = take_got, .reply = end_get};
    bool done = api_session_run(s, &get, f, refusal);
    pass_on(f);
    return done;
}

static bool get_next(struct api_session *s, struct fetching *f, struct refusal *refusal)
{
    f->large_bytes = 0;
    if (!try_get(s, f, refusal)) return false;
    uint64_t bytes = LOADED_COPIES * f->large_bytes;
    if (!bytes) return true;
    struct memory_claim claim;
    if (!http_budget_begin_load(f->request->budget->http, &claim, bytes)) {
        rule_refuse(
            refusal, REFUSED_OUTCOME_UNKNOWN,
            "no message was fetched, because other requests on this node are loading large messages; try again");
        return f->count > 0;
    }
    bool done = try_get(s, f, refusal);
    http_budget_end_load(f->request->budget->http, &claim);
    return done;
}

bool operation_get(struct api_session *s, const struct fetch_request *request, uint8_t outcome, struct refusal *refusal)
{
    static const struct api_operation settle = {.start = start_settle};
    struct fetching f = {.request = request, .outcome = outcome};
    bool done;
    do {
        done = get_next(s, &f, refusal);
    } while (done && !f.at_end && wants_more(&f));
    /* Once the acknowledgement is sent, it may take effect. The caller must get the messages whatever the reply is. */
    if (done && f.count) api_session_run(s, &settle, &f, refusal);
    buf_close(&f.copies);
    return done;
}

/* --- Streams --- */

static enum rule_result start_read(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct fetching *f = arg;
    const struct backend *backend = c->principal.backend;
    struct slice name = f->request->queue;
    struct consumer_arguments unused;
    struct amqp_value offset;
    bool is_stream = false;
    enum rule_result result = find_queue(c, f, QUEUE_USE_CONSUME, &is_stream, refusal);
    if (result != RULE_DONE) return result;
    CHECK(amqp_table_find(f->arguments, "x-stream-offset", &offset));
    if (!is_stream) return arguments_read_consumer(&c->principal, name, f->arguments, &unused, refusal); /* Refuses. */
    struct backend_reader reader = {.id = READER, .group = f->group, .queue = f->queue, .bytes = PIECE_BYTES};
    if (!log_offset_parse(&offset, &reader.from, &reader.value))
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "invalid arg 'x-stream-offset' for queue '%.*s' in vhost '%.*s': invalid_stream_offset_arg",
                           SLICE_ARG(name), SLICE_ARG(c->principal.vhost));
    if (reader.from == LOG_OFFSET) f->offset = reader.value; /* It may lie beyond the end. */
    c->submitted = true;
    backend->read(backend->self, c->publisher.channel, &reader);
    return RULE_DONE;
}

static enum rule_result end_read(struct api_client *c, void *arg, const struct backend_reply *reply,
                                 struct refusal *refusal)
{
    struct fetching *f = arg;
    if (reply->result.position.offset > f->offset) f->offset = reply->result.position.offset;
    f->next = reply->result.position.not_before_ms
                  ? UINT64_MAX
                  : f->offset; /* A reader that starts at a time may skip all messages. */
    return declare_read_reply(&c->principal, f->request->queue, false, reply, refusal);
}

static enum rule_result start_find_end(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct fetching *f = arg;
    (void)refusal;
    c->submitted = true;
    c->principal.backend->stream_end(c->principal.backend->self, c->publisher.channel, f->group, f->queue, false);
    return RULE_DONE;
}

static enum rule_result take_end(struct api_client *c, void *arg, const struct backend_reply *reply,
                                 struct refusal *refusal)
{
    struct fetching *f = arg;
    f->end = reply->result.position.offset;
    return declare_read_reply(&c->principal, f->request->queue, false, reply, refusal);
}

static enum rule_result start_read_more(struct api_client *c, void *arg, struct refusal *refusal)
{
    (void)arg, (void)refusal;
    c->submitted = true;
    c->principal.backend->read_more(c->principal.backend->self, c->publisher.channel, READER);
    return RULE_DONE;
}

static void take_piece(struct api_client *c, void *arg, struct part bytes, uint64_t next)
{
    struct fetching *f = arg;
    struct run_piece piece;
    struct buf scratch = {0};
    (void)next;
    if (!run_piece_open(bytes, &piece)) return;
    for (uint32_t i = 0; i < piece.lines && wants_more(f); i++) {
        struct run_line line = run_piece_line(&piece, i);
        struct log_line_reader messages;
        struct log_message m;
        f->next = line.first + line.messages;
        log_line_open(&messages, &piece, &line);
        log_line_seek_record(&messages, f->offset);
        while (wants_more(f) && log_line_next(&messages, &m)) {
            if (m.offset < f->offset) continue;
            struct session_delivery d = {.place = m.offset};
            log_message_read(&m, f->request->queue, &scratch, &d.content);
            c->stats.deliver++;
            take(c, f, &d);
        }
        if (messages.has_skipped && f->next > f->offset) f->unreadable_end = f->next;
        log_line_close(&messages);
    }
    buf_close(&scratch);
}

bool operation_read_stream(struct api_session *s, const struct fetch_request *request, struct slice arguments,
                           struct refusal *refusal)
{
    static const struct api_operation seek = {.start = start_read, .reply = end_read};
    static const struct api_operation find_end = {.start = start_find_end, .reply = take_end};
    static const struct api_operation read_stored = {.start = start_read_more, .piece = take_piece};
    static const struct api_operation read_new = {
        .start = start_read_more, .piece = take_piece, .timeout_ms = STREAM_SILENCE_MS};
    struct fetching f = {.request = request, .arguments = arguments};
    if (!api_session_run(s, &seek, &f, refusal) || !api_session_run(s, &find_end, &f, refusal)) return false;
    while (wants_more(&f) && api_session_run(s, f.next < f.end ? &read_stored : &read_new, &f, refusal)) pass_on(&f);
    buf_close(&f.copies);
    if (f.is_over_budget) refuse_over_budget(refusal);
    else if (f.unreadable_end)
        rule_refuse(refusal, REFUSED_PRECONDITION, "the messages before offset %llu cannot be decompressed; start there",
                    (unsigned long long)f.unreadable_end);
    return f.count || (!f.is_over_budget && !f.unreadable_end && f.next >= f.end);
}
