/* The lifecycle of a subscription, which is a consumer of one queue. */
#include "base/utf8.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/stomp/session_internal.h"

enum { TAG_PREFIX_SIZE = 2 };

bool stomp_make_tag(struct stomp_session *s, struct slice id, struct slice destination, struct stomp_tag *tag)
{
    struct slice name = id.data ? id : destination;
    tag->size = TAG_PREFIX_SIZE + name.size;
    if (tag->size > sizeof tag->bytes || !utf8_is_valid(name)) {
        stomp_reject(s, "Invalid id", NULL, "A subscription needs an 'id' of at most %d bytes of UTF-8\n",
                     STOMP_NAME_MAX - TAG_PREFIX_SIZE);
        return false;
    }
    memcpy(tag->bytes, id.data ? "T_" : "Q_", TAG_PREFIX_SIZE);
    memcpy(tag->bytes + TAG_PREFIX_SIZE, name.data, name.size);
    return true;
}

struct stomp_subscription *stomp_subscription_find(const struct stomp_session *s, const struct stomp_tag *tag)
{
    return map_str_get(&s->subscription_tags, slice_of(tag->bytes, tag->size));
}

struct slice stomp_subscription_id(const struct stomp_subscription *sub)
{
    struct slice id = buf_slice(&sub->tag);
    return split_prefix(&id, "T_") ? id : (struct slice){0};
}

/* --- Attaching --- */

static struct stomp_subscription *create(struct stomp_session *s, const struct stomp_consumer *consumer,
                                         const struct queue_record *queue)
{
    struct stomp_subscription *sub = mem_alloc(sizeof *sub);
    *sub = (struct stomp_subscription){.id = ++s->last_subscription,
                                       .group = queue->group,
                                       .queue = queue->id,
                                       .ack_mode = consumer->ack_mode,
                                       .kind = consumer->kind,
                                       .is_named = consumer->is_named,
                                       .key_syntax = consumer->key_syntax,
                                       .prefetch = consumer->ack_mode == STOMP_ACK_AUTO ? 0 : consumer->prefetch,
                                       .counts = counts_number(&s->counts, queue->id)};
    buf_set(&sub->tag, slice_of(consumer->tag.bytes, consumer->tag.size));
    buf_set(&sub->queue_name, queue->name);
    buf_set(&sub->arguments, consumer->arguments);
    buf_set(&sub->exchange, consumer->exchange);
    buf_set(&sub->binding_key, consumer->binding_key);
    map_u64_set(&s->subscriptions, sub->id, sub);
    map_str_set(&s->subscription_tags, buf_slice(&sub->tag), sub);
    s->request.subscription = sub;
    s->request.awaited = STOMP_AWAITS_ATTACH;
    return sub;
}

static enum rule_result attach_queue(struct stomp_session *s, const struct stomp_consumer *consumer,
                                     const struct queue_record *queue, struct refusal *refusal)
{
    struct consumer_arguments arguments;
    if (arguments_read_consumer(&s->principal, queue->name, consumer->arguments, &arguments, refusal) != RULE_DONE)
        return RULE_REFUSED;
    const struct stomp_subscription *sub = create(s, consumer, queue);
    struct command_attach command = {.queue = sub->queue,
                                     .consumer = sub->id,
                                     .flags = (sub->ack_mode == STOMP_ACK_AUTO ? ATTACH_NO_ACK : 0) |
                                              (sub->is_named ? ATTACH_EXCLUSIVE : 0) |
                                              (consumer->options.is_exclusive ? ATTACH_SINGLE_ACTIVE : 0),
                                     .prefetch = sub->prefetch,
                                     .tag = buf_slice(&sub->tag)};
    deliveries_attach(&s->deliveries, sub->group, command, &arguments);
    return RULE_DONE;
}

static enum rule_result attach_stream(struct stomp_session *s, const struct stomp_consumer *consumer,
                                      const struct queue_record *queue, struct refusal *refusal)
{
    struct backend_reader position = {0};
    if (stomp_reader_check(s, consumer, &position, refusal) != RULE_DONE) return RULE_REFUSED;
    stomp_reader_open(s, create(s, consumer, queue), &position);
    return RULE_DONE;
}

static enum rule_result attach_browser(struct stomp_session *s, const struct stomp_consumer *consumer,
                                       const struct queue_record *queue, struct refusal *refusal)
{
    struct queue_browser *browser = queue_browser_create(&s->publisher, queue, consumer->selector, refusal);
    if (!browser) return RULE_REFUSED;
    stomp_browser_open(s, create(s, consumer, queue), browser);
    return RULE_DONE;
}

enum stomp_progress stomp_attach(struct stomp_session *s, const struct stomp_consumer *consumer)
{
    const struct queue_record *queue;
    struct refusal refusal;
    uint32_t max = s->principal.settings->consumer_max ? s->principal.settings->consumer_max : STOMP_SUBSCRIPTIONS_MAX;
    if (s->subscriptions.count >= max) {
        rule_refuse(&refusal, REFUSED_NOT_ALLOWED, "reached maximum (%u) of consumers per channel", max);
        return stomp_refuse(s, &refusal);
    }
    enum rule_result result =
        declare_find_queue(&s->principal, buf_slice(&s->request.queue_name), QUEUE_USE_CONSUME, &queue, &refusal);
    if (result == RULE_DONE) result = activemq_check_exclusive(&s->principal, queue, &consumer->options, &refusal);
    if (result == RULE_DONE) result = object_admit(&s->principal, OBJECT_CONSUMER, &refusal);
    if (result == RULE_DONE && consumer->browses) result = attach_browser(s, consumer, queue, &refusal);
    else if (result == RULE_DONE) result = (queue->is_log ? attach_stream : attach_queue)(s, consumer, queue, &refusal);
    return stomp_follow(s, result, &refusal);
}

void stomp_attached(struct stomp_session *s, struct stomp_subscription *sub)
{
    if (sub->state != STOMP_ATTACHING) return;
    sub->state = STOMP_ATTACHED;
    /* The receipt of SUBSCRIBE precedes the first MESSAGE. That of a SEND with a temporary queue is still to be earned. */
    if (sub->kind != STOMP_TO_TEMP_QUEUE) stomp_send_receipt(s);
}

void stomp_list_consumers(void *session, struct access_recheck *recheck)
{
    const struct stomp_session *s = session;
    const struct stomp_subscription *sub;
    uint64_t id;
    if (s->request.begun) access_recheck_repeat(recheck);
    for (size_t at = 0; (sub = map_u64_next(&s->subscriptions, &at, &id));) {
        access_recheck_read(recheck, RESOURCE_QUEUE, buf_slice(&sub->queue_name));
        uint8_t space[TOPOLOGY_NAME_MAX];
        struct slice keys = buf_slice(&sub->binding_key), key;
        for (unsigned i = 0; sub->exchange.size && activemq_binding_key(keys, sub->key_syntax, i, space, &key); i++)
            access_recheck_binding(recheck, buf_slice(&sub->exchange), key);
    }
}

/* --- Ending --- */

static void destroy(struct stomp_subscription *sub)
{
    stomp_reader_close(sub);
    buf_close(&sub->tag);
    buf_close(&sub->queue_name);
    buf_close(&sub->arguments);
    buf_close(&sub->exchange);
    buf_close(&sub->binding_key);
    mem_free(sub);
}

void stomp_subscription_release(struct stomp_subscription *sub)
{
    if (sub->state == STOMP_DETACHED && !sub->unacked_count) destroy(sub);
}

void stomp_subscription_remove(struct stomp_session *s, struct stomp_subscription *sub)
{
    map_u64_remove(&s->subscriptions, sub->id);
    map_str_remove(&s->subscription_tags, buf_slice(&sub->tag));
    if (sub->reader) stomp_acks_forget(s, sub);
    stomp_reader_close(sub);
    sub->state = STOMP_DETACHED;
    stomp_subscription_release(sub);
}

void stomp_subscriptions_close(struct stomp_session *s)
{
    struct stomp_subscription *sub;
    uint64_t id;
    for (size_t at = 0; (sub = map_u64_next(&s->subscriptions, &at, &id));) destroy(sub);
    map_u64_close(&s->subscriptions);
    map_str_close(&s->subscription_tags);
}

/* A subscription that has ended lives on while it has unacknowledged deliveries. */
static const struct stomp_subscription *find_ended(struct stomp_session *s, uint32_t id)
{
    UNACKED_FOR(&s->deliveries.unacked, e, 0, UINT64_MAX) {
        const struct stomp_subscription *sub = e->owner;
        if (sub->id == id) return sub;
    }
    return NULL;
}

/* The broker may be walking over this channel's consumers, so stomp_resume() closes the connection later. */
void stomp_consumer_cancelled(struct session *session, uint16_t channel, uint32_t group, uint32_t id,
                              uint64_t timeout_ms)
{
    struct stomp_session *s = stomp_of(session);
    const struct stomp_subscription *sub = map_u64_get(&s->subscriptions, id);
    if (channel != STOMP_CHANNEL || s->conn.phase != CONN_RUNNING) return;
    if (timeout_ms && s->transactions.committing) transaction_consumer_timed_out(s->transactions.committing, id);
    if (timeout_ms && !sub) sub = find_ended(s, id);
    if (!sub || sub->group != group) return;
    /* A timeout matters during UNSUBSCRIBE too, because a later COMMIT could not acknowledge the deliveries. */
    if (sub->state != STOMP_ATTACHED && !(timeout_ms && sub->unacked_count)) return;
    s->cancelled = sub;
    s->cancelled_by_timeout = timeout_ms != 0;
    conn_wake(&s->conn);
}

/* RabbitMQ leaves the connection open, but client libraries subscribe again only after they have reconnected. */
void stomp_report_cancelled(struct stomp_session *s)
{
    const struct stomp_subscription *sub = s->cancelled;
    struct stomp_error error = {
        .message = "Server cancelled subscription",
        .hint = s->cancelled_by_timeout ? "A message was not acknowledged within the consumer timeout"
                                        : "The queue was deleted",
        .subscription = slice_of(sub->tag.data + TAG_PREFIX_SIZE, sub->tag.size - TAG_PREFIX_SIZE)};
    struct buf body = {0};
    buf_printf(&body,
               "The server has canceled a subscription.\nNo more messages will be delivered for \"%s='%.*s'\".\n",
               stomp_subscription_id(sub).data ? "id" : "destination", SLICE_ARG(error.subscription));
    buf_put_u8(&body, 0);
    stomp_fail_with(s, &error, (const char *)body.data, 0);
    buf_close(&body);
}

void stomp_cancel_consumers(struct session *session, bool (*gone)(void *arg, uint32_t group, uint64_t queue), void *arg)
{
    struct stomp_session *s = stomp_of(session);
    const struct stomp_subscription *sub;
    uint64_t id;
    for (size_t at = 0; (sub = map_u64_next(&s->subscriptions, &at, &id));)
        if (gone(arg, sub->group, sub->queue)) stomp_consumer_cancelled(session, STOMP_CHANNEL, sub->group, sub->id, 0);
}
