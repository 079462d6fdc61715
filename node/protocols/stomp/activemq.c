/* The headers and names by which STOMP programs for ActiveMQ ask for its features (docs/reference/activemq.md). */
#include <inttypes.h>
#include <stdio.h>

#include "node/protocols/common/topic_subscription.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/stomp/session_internal.h"

/* --- Names and options --- */

bool stomp_activemq_resolve(struct stomp_session *s, const struct stomp_frame *f, struct stomp_destination *d)
{
    struct activemq_name name = {d->key, d->kind == STOMP_TO_TOPIC};
    bool is_reserved = split_begins(d->key, "ActiveMQ.");
    if (d->kind > STOMP_TO_TOPIC || (!is_reserved && !activemq_has_options(d->key))) return true;
    if (activemq_name_is_taken(&s->principal, slice_str(s->settings->topic_exchange), name)) return true;
    d->options = activemq_cut_options(&d->key);
    name.text = d->key;
    const char *reason = is_reserved ? activemq_find_unsupported(name, slice_is(f->command, "SUBSCRIBE")) : NULL;
    if (reason) stomp_reject(s, "Invalid destination", NULL, "'%.*s' cannot be used: %s.\n", SLICE_ARG(d->key), reason);
    return !reason;
}

bool stomp_activemq_read_options(struct stomp_session *s, const struct stomp_frame *f,
                                 const struct stomp_destination *d, struct activemq_options *options)
{
    struct refusal refusal;
    *options = (struct activemq_options){0};
    if (!s->settings->activemq_conventions) return true;
    enum rule_result result = activemq_read_options(d->options, options, &refusal);
    for (size_t i = 0; i < f->header_count && result == RULE_DONE; i++)
        result = activemq_read_option_header(f->headers[i].name, f->headers[i].value, options, &refusal);
    if (result == RULE_DONE) return true;
    stomp_reject(s, "Invalid header", NULL, "%s.\n", refusal_reason(&refusal));
    return false;
}

/* --- Durable subscriptions --- */

struct slice stomp_activemq_subscription_name(const struct stomp_session *s, const struct stomp_frame *f)
{
    /* A subscription that also has RabbitMQ's headers keeps the queue that they name. */
    if (!s->settings->activemq_conventions || stomp_is_durable(f) || stomp_header(f, "x-queue-name").size)
        return (struct slice){0};
    struct slice name = stomp_header(f, "activemq.subscriptionName");
    return name.size ? name : stomp_header(f, "activemq.subcriptionName"); /* ActiveMQ's first spelling */
}

enum stomp_progress stomp_activemq_name_queue(struct stomp_session *s, struct slice name)
{
    struct slice client_id = buf_slice(&s->client_id);
    struct buf *queue = &s->request.queue_name;
    if (!client_id.size)
        return stomp_reject(s, "Missing Header", NULL, "'activemq.subscriptionName' needs a 'client-id' in CONNECT.\n");
    buf_clear(queue);
    topic_subscription_put_name(queue, true, &client_id, name);
    if (queue->size <= STOMP_NAME_MAX) return stomp_next_step(s);
    return stomp_reject(s, "Invalid header", NULL,
                        "'client-id' and 'activemq.subscriptionName' are too long for a queue's name.\n");
}

enum stomp_progress stomp_activemq_declare(struct stomp_session *s, const struct stomp_frame *f,
                                           const struct stomp_destination *d)
{
    struct buf queue = {0}; /* Submitting the plan frees the name in the request. */
    struct declare_plan plan;
    struct refusal refusal;
    if (access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) return stomp_follow(s, RULE_WAIT, NULL);
    buf_set(&queue, buf_slice(&s->request.queue_name));
    stomp_put_queue_arguments(&s->table, f, d->kind);
    struct topic_subscription wanted = {buf_slice(&queue), d->exchange, d->key, true};
    enum rule_result result = topic_subscription_plan(&s->principal, &wanted, &s->table, &plan, &refusal);
    bool deletes = result == RULE_DONE && plan.delete_flags;
    enum stomp_progress progress =
        stomp_submit(s, result, &plan, deletes ? STOMP_AWAITS_DELETE : STOMP_AWAITS_DECLARE, &refusal);
    buf_close(&queue);
    return progress;
}

static bool consumes_from(const struct stomp_session *s, uint64_t queue)
{
    const struct stomp_subscription *sub;
    uint64_t id;
    for (size_t at = 0; (sub = map_u64_next(&s->subscriptions, &at, &id));)
        if (sub->queue == queue) return true;
    return false;
}

static enum stomp_progress delete_subscription(struct stomp_session *s, struct slice name)
{
    struct principal *p = &s->principal;
    struct slice queue_name = buf_slice(&s->request.queue_name);
    struct declare_plan plan;
    struct refusal refusal;
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, queue_name, &refusal);
    if (result == RULE_DONE) result = access_when_current(p, RULE_DONE);
    if (result != RULE_DONE) return stomp_follow(s, result, &refusal);
    const struct queue_record *queue = access_find_queue(p, queue_name);
    if (!queue || !topic_subscription_address(queue).data)
        return stomp_reject(s, "No subscription found", NULL, "There is no durable subscription '%.*s'.\n", SLICE_ARG(name));
    if (consumes_from(s, queue->id))
        return stomp_reject(s, "Subscription in use", NULL,
                            "Send UNSUBSCRIBE without 'activemq.subscriptionName' before you delete '%.*s'.\n",
                            SLICE_ARG(name));
    result = declare_delete_queue(p, queue->name, DELETE_IF_UNUSED, &plan, &refusal);
    return stomp_submit(s, result, &plan, STOMP_AWAITS_DELETE, &refusal);
}

enum stomp_progress stomp_activemq_unsubscribe(struct stomp_session *s, struct slice name)
{
    enum { NAME_QUEUE, DELETE_QUEUE };
    if (s->request.step == NAME_QUEUE) return stomp_activemq_name_queue(s, name);
    return s->request.step == DELETE_QUEUE ? delete_subscription(s, name) : STOMP_DONE;
}

/* --- Expiry --- */

bool stomp_activemq_apply_expires(const struct stomp_session *s, const struct stomp_frame *f, struct amqp_properties *p,
                                  char space[STOMP_EXPIRATION_SIZE])
{
    int64_t expires_ms;
    if (!stomp_parse_integer(stomp_header(f, "expires"), 1, INT64_MAX, &expires_ms)) return false;
    int64_t now_ms = (int64_t)session_wall_ms(s->principal.settings);
    int64_t ttl_ms = expires_ms > now_ms ? expires_ms - now_ms : 0;
    /* The earlier of the two counts. An invalid `expiration` stays, so that it is refused. */
    bool has_earlier = (p->flags & AMQP_HAS_EXPIRATION) && split_number(p->expiration, QUEUE_TIME_MS_MAX) <= ttl_ms;
    if (!has_earlier && ttl_ms <= QUEUE_TIME_MS_MAX) {
        p->flags |= AMQP_HAS_EXPIRATION;
        p->expiration = slice_of(space, (size_t)snprintf(space, STOMP_EXPIRATION_SIZE, "%" PRId64, ttl_ms));
    }
    return !ttl_ms;
}
