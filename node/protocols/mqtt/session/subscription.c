/* Puts one subscription into effect, for SUBSCRIBE or for a session that is resumed.
 *
 * The record and the binding are in different Raft groups. A subscription enters the record before it gets its binding,
 * and leaves it afterwards, so all that a crash can leave is a missing binding, which the next CONNECT adds. */
#include "node/formats/message/table.h"
#include "node/protocols/mqtt/session/batch.h"
#include "node/protocols/rules/object_budget.h"

enum { CHECK_ACCESS, DECLARE, DECLARED, PREPARED, ATTACH, ATTACHED, BIND };
enum { ATTACH_TRIES_MAX = 8 /* Each fails only if the queue has just been deleted. */ };

/* What all stages need to know. */
struct wanted {
    const struct mqtt_subscription *sub;
    bool is_restored, existed;
    struct slice queue, key;
};

static enum mqtt_progress go_to(struct mqtt_session *s, uint8_t stage)
{
    s->request.stage = stage;
    return MQTT_AGAIN;
}

static enum mqtt_progress finish(struct mqtt_session *s, uint8_t result)
{
    s->request.result = result;
    s->request.stage = CHECK_ACCESS;
    mqtt_stop_retrying(s);
    return MQTT_DONE;
}

/* Earlier releases put an LDAP user's name into permissions as it was typed. A filter with that spelling may be denied now
 * although nobody has revoked it, so its messages must stay. */
static bool has_other_spelling_of_user(const struct principal *p, struct slice filter)
{
    struct slice given = buf_slice(&p->identity.given_name);
    return given.size && filter.size && !slice_equal(given, access_user(p)) &&
           memmem(filter.data, filter.size, given.data, given.size);
}

/* For a rule that has not returned RULE_DONE while the record is still unchanged. */
static enum mqtt_progress wait_or_decline(struct mqtt_session *s, const struct wanted *w, enum rule_result result,
                                          const struct refusal *refusal)
{
    if (result == RULE_WAIT) return mqtt_follow(s, result, refusal);
    uint8_t reason = mqtt_reason_of(refusal);
    if (w->is_restored) {
        bool is_revoked = reason == MQTT_NOT_AUTHORIZED && !has_other_spelling_of_user(&s->principal, w->sub->filter);
        return is_revoked ? finish(s, reason) : mqtt_refuse(s, refusal);
    }
    if (reason == MQTT_NOT_AUTHORIZED && s->settings->disconnect_on_unauthorized && !s->request.refusal)
        s->request.refusal = mem_strdup(refusal_reason(refusal));
    return finish(s, reason == MQTT_UNAVAILABLE ? MQTT_ERROR : reason);
}

static struct binding binding_of(const struct mqtt_session *s, struct slice queue, struct slice key)
{
    return (struct binding){.source = mqtt_exchange(s), .destination = queue, .routing_key = key};
}

static enum rule_result check_subscription(struct mqtt_session *s, struct slice filter, struct refusal *refusal)
{
    struct mqtt_name queue, key;
    struct binding binding = binding_of(s, mqtt_queue_of(s, filter, &queue), mqtt_key_of(s, filter, &key));
    enum rule_result result = access_check(&s->principal, AUTH_READ, RESOURCE_QUEUE, binding.destination, refusal);
    return result == RULE_DONE && filter.size ? declare_check_binding(&s->principal, &binding, refusal) : result;
}

static enum rule_result admit(struct mqtt_session *s, const struct wanted *w, struct refusal *refusal)
{
    struct binding binding = binding_of(s, w->queue, w->key);
    enum rule_result result = object_admit_binding(&s->principal, &binding, refusal);
    if (result != RULE_DONE || mqtt_consumer_of(s, w->sub->filter)) return result;
    return object_admit(&s->principal, OBJECT_CONSUMER, refusal);
}

/* This comes first, so that a refused subscription changes nothing. */
static enum mqtt_progress check_access(struct mqtt_session *s, const struct wanted *w)
{
    struct refusal refusal;
    if (!w->queue.data || !w->key.data) return finish(s, MQTT_INVALID_FILTER);
    bool is_new_share = mqtt_filter_is_shared(w->sub->filter) && !mqtt_consumer_of(s, w->sub->filter);
    if (is_new_share && !w->is_restored && s->consumer_count + s->request.batch->new_shares >= MQTT_CONSUMERS_MAX)
        return finish(s, MQTT_QUOTA_EXCEEDED);
    enum rule_result result = check_subscription(s, w->sub->filter, &refusal);
    if (result == RULE_DONE && !w->is_restored)
        result = access_check(&s->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, w->queue, &refusal);
    if (result == RULE_DONE) result = declare_find_exchange(&s->principal, mqtt_exchange(s), &refusal);
    if (result == RULE_DONE) result = access_when_current(&s->principal, RULE_DONE);
    if (result == RULE_DONE && !w->is_restored) result = admit(s, w, &refusal);
    if (result != RULE_DONE) return wait_or_decline(s, w, result, &refusal);
    return go_to(s, mqtt_consumer_of(s, w->sub->filter) ? PREPARED : DECLARE);
}

/* --- The queue --- */

/* Returns true for a queue that somebody else has declared in a way that no subscription can use. */
static bool is_unusable(const struct mqtt_session *s, const struct wanted *w, const struct queue_record *queue)
{
    return queue->is_log || queue->exclusive || (!mqtt_filter_is_shared(w->sub->filter) && queue->group != s->group);
}

static enum mqtt_progress refuse_unusable(struct mqtt_session *s, const struct wanted *w)
{
    return mqtt_fail(s, MQTT_ERROR, "queue '%.*s' was not made for MQTT and cannot serve it; delete the queue",
                     SLICE_ARG(w->queue));
}

/* A declaration of a queue that is being deleted is answered when it has made a new one. */
static enum mqtt_progress declare(struct mqtt_session *s, const struct wanted *w)
{
    const struct queue_record *existing = access_find_queue(&s->principal, w->queue);
    struct queue_request request = {.name = w->queue, .durable = true, .auto_delete = true};
    struct buf arguments = {0};
    struct declare_plan plan;
    struct refusal refusal;
    if (existing && is_unusable(s, w, existing)) return refuse_unusable(s, w);
    if (existing && !s->request.tries) return go_to(s, PREPARED);
    if (existing) {
        request.durable = existing->durable;
        request.auto_delete = existing->auto_delete;
        buf_put_slice(&arguments, existing->arguments);
    } else {
        amqp_table_put_integer(&arguments, "x-expires", MQTT_UNOWNED_QUEUE_MS);
    }
    request.arguments = buf_slice(&arguments);
    s->principal.is_admitted = w->is_restored;
    enum rule_result result = declare_queue(&s->principal, &request, &plan, &refusal);
    s->principal.is_admitted = false;
    if (result == RULE_DONE) mqtt_submit(s, &plan);
    declare_plan_close(&plan);
    buf_close(&arguments);
    if (result == RULE_DONE) return go_to(s, DECLARED);
    bool is_recorded = s->request.tries && !w->is_restored;
    return is_recorded ? mqtt_follow(s, result, &refusal) : wait_or_decline(s, w, result, &refusal);
}

static enum mqtt_progress declared(struct mqtt_session *s, const struct wanted *w)
{
    struct refusal refusal;
    if (declare_read_reply(&s->principal, w->queue, false, &s->request.reply, &refusal) != RULE_DONE)
        return s->request.tries ? mqtt_refuse(s, &refusal) : wait_or_decline(s, w, RULE_REFUSED, &refusal);
    s->stats.queues_declared++;
    s->stats.queues_created += s->request.reply.created;
    return go_to(s, s->request.tries ? ATTACH : PREPARED);
}

static enum mqtt_progress prepared(struct mqtt_session *s, const struct wanted *w)
{
    return w->is_restored ? go_to(s, ATTACH) : finish(s, MQTT_SUCCESS);
}

static enum mqtt_progress declare_again(struct mqtt_session *s, const struct wanted *w)
{
    if (++s->request.tries < ATTACH_TRIES_MAX) return go_to(s, DECLARE);
    return mqtt_fail(s, MQTT_UNAVAILABLE, "queue '%.*s' is deleted again and again", SLICE_ARG(w->queue));
}

static enum mqtt_progress attach(struct mqtt_session *s, const struct wanted *w)
{
    const struct queue_record *queue;
    struct refusal refusal;
    if (mqtt_consumer_of(s, w->sub->filter)) return go_to(s, BIND);
    enum rule_result result = declare_find_queue(&s->principal, w->queue, QUEUE_USE_CONSUME, &queue, &refusal);
    if (result == RULE_REFUSED && refusal.code == REFUSED_NOT_FOUND) return declare_again(s, w);
    if (result != RULE_DONE) return mqtt_follow(s, result, &refusal);
    if (is_unusable(s, w, queue)) return refuse_unusable(s, w);
    mqtt_consumer_attach(s, w->sub->filter, queue);
    return go_to(s, ATTACHED);
}

static enum mqtt_progress attached(struct mqtt_session *s, const struct wanted *w)
{
    struct mqtt_consumer *c = mqtt_consumer_of(s, w->sub->filter);
    c->attached = s->request.reply.code == REPLY_OK;
    if (c->attached) return go_to(s, BIND);
    mqtt_consumer_remove(s, c);
    if (s->request.reply.code == REPLY_NOT_FOUND) return declare_again(s, w);
    return mqtt_fail(s, MQTT_UNAVAILABLE, "queue '%.*s' has an exclusive consumer", SLICE_ARG(w->queue));
}

/* --- The binding --- */

static enum mqtt_progress bind_queue(struct mqtt_session *s, const struct wanted *w)
{
    struct principal *p = &s->principal;
    struct binding binding = binding_of(s, w->queue, w->key);
    struct declare_plan plan;
    struct refusal refusal;
    mqtt_stop_retrying(s);
    if (!w->sub->filter.size) return finish(s, MQTT_SUCCESS);
    if (w->existed && topology_has_binding(access_topology(p), access_vhost(p), binding.source, w->queue, w->key))
        return finish(s, MQTT_SUCCESS);
    p->is_admitted = true; /* The subscription is recorded, so a refusal would lock the session out. */
    enum rule_result result = declare_binding(p, &binding, false, &plan, &refusal);
    p->is_admitted = false;
    if (result == RULE_DONE) mqtt_change_binding(s, &plan.command);
    declare_plan_close(&plan);
    return result == RULE_DONE ? finish(s, MQTT_SUCCESS) : mqtt_follow(s, result, &refusal);
}

void mqtt_check_bindings(struct mqtt_session *s)
{
    const struct topology *t = access_topology(&s->principal);
    struct mqtt_subscription sub;
    struct mqtt_name queue, key;
    if (s->request.batch) return; /* Its bindings are being changed. */
    if (s->bindings_checked == topology_version(t) || !s->backend->topology_is_fresh(s->backend->self)) return;
    s->bindings_checked = topology_version(t);
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);)
        if (!topology_has_binding(t, access_vhost(&s->principal), mqtt_exchange(s),
                                  mqtt_queue_of(s, sub.filter, &queue), mqtt_key_of(s, sub.filter, &key)))
            mqtt_fail_soon(s, MQTT_ADMINISTRATIVE_ACTION, "the binding of a subscription was removed");
}

/* --- The steps --- */

static enum mqtt_progress run_stage(struct mqtt_session *s, struct wanted w)
{
    static enum mqtt_progress (*const stages[])(struct mqtt_session *, const struct wanted *) = {
        [CHECK_ACCESS] = check_access, [DECLARE] = declare, [DECLARED] = declared,
        [PREPARED] = prepared,         [ATTACH] = attach,   [ATTACHED] = attached,
        [BIND] = bind_queue,
    };
    struct mqtt_name queue, key;
    w.queue = mqtt_queue_of(s, w.sub->filter, &queue);
    w.key = mqtt_key_of(s, w.sub->filter, &key);
    return stages[s->request.stage](s, &w);
}

enum mqtt_progress mqtt_prepare_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub)
{
    return run_stage(s, (struct wanted){sub});
}

enum mqtt_progress mqtt_activate_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub, bool existed)
{
    if (s->request.stage == CHECK_ACCESS) s->request.stage = ATTACH;
    return run_stage(s, (struct wanted){sub, .existed = existed});
}

enum mqtt_progress mqtt_restore_subscription(struct mqtt_session *s, const struct mqtt_subscription *sub)
{
    return run_stage(s, (struct wanted){sub, .is_restored = true, .existed = true});
}
