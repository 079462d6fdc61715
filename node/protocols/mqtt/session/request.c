/* How the packet in hand waits for the rules, for the backend and for a time. */
#include "node/protocols/mqtt/session/batch.h"
#include "node/protocols/mqtt/session/copies.h"

enum { IMMEDIATE_TRIES = 4, RETRY_MS = 100 };

void mqtt_request_finish(struct mqtt_session *s)
{
    struct mqtt_request *r = &s->request;
    if (r->text.data) buf_close(&r->text);
    if (r->kept.data) buf_close(&r->kept);
    if (r->batch) mqtt_batch_end(s);
    if (r->refusal) mem_free(r->refusal);
    *r = (struct mqtt_request){0};
    access_finish(&s->principal);
}

enum mqtt_progress mqtt_follow(struct mqtt_session *s, enum rule_result result, const struct refusal *refusal)
{
    if (result == RULE_REFUSED) return mqtt_refuse(s, refusal);
    if (result == RULE_DONE) s->request.step++;
    else access_wait(&s->principal);
    return MQTT_AGAIN;
}

enum mqtt_progress mqtt_ask(struct mqtt_session *s, uint32_t group, struct command_mqtt *command)
{
    CHECK(mqtt_op_is_replied(command->op));
    command->vhost = access_vhost(&s->principal);
    command->vhost_id = s->vhost_id;
    s->request.awaits_reply = true;
    s->backend->mqtt(s->backend->self, s->channel, group, command, 0);
    return MQTT_AGAIN;
}

void mqtt_tell(struct mqtt_session *s, const struct command_mqtt *command, uint64_t tag)
{
    CHECK(!mqtt_op_is_replied(command->op));
    s->backend->mqtt(s->backend->self, s->channel, s->group, command, tag);
}

void mqtt_submit(struct mqtt_session *s, const struct declare_plan *plan)
{
    s->request.awaits_reply = true;
    declare_submit(&s->principal, s->channel, plan);
}

void mqtt_change_binding(struct mqtt_session *s, const struct topology_command *command)
{
    s->request.bindings++;
    s->request.is_binding = command->type == TOPOLOGY_BIND;
    s->backend->declare_ahead(s->backend->self, s->channel, command);
}

uint64_t mqtt_queue_end(const struct mqtt_session *s)
{
    return s->request.arrived + s->request.reply.result.mqtt_backlog.count;
}

void mqtt_request_wake(struct mqtt_session *s)
{
    if (s->request.batch && s->conn.phase == CONN_RUNNING) conn_wake(&s->conn);
}

void mqtt_reply(struct session *session, uint16_t channel, const struct backend_reply *reply)
{
    struct mqtt_session *s = mqtt_of(session);
    struct mqtt_request *r = &s->request;
    bool is_refresh = channel != MQTT_CHANNEL && !s->principal.waiting_for_backend;
    /* After a refresh that failed, the rules would decide by an outdated topology, and a PUBACK could be a loss. */
    if (reply->reply_code == REFUSED_OUTCOME_UNKNOWN && (is_refresh || channel == MQTT_CHANNEL))
        mqtt_fail_soon(s, MQTT_UNAVAILABLE,
                       "timed out waiting for the cluster; check that a majority of the nodes is running");
    if (channel != MQTT_CHANNEL) access_resume(&s->principal);
    mqtt_request_wake(s);
    if (reply->ahead && r->bindings) r->bindings--;
    if (reply->ahead && reply->reply_code && r->is_binding)
        mqtt_fail_soon(s, MQTT_ERROR,
                       "the binding of a subscription was refused; its queue or exchange may be deleted");
    if (channel != MQTT_CHANNEL || reply->ahead || !r->awaits_reply) return;
    if (mqtt_copies_await_check(s)) {
        mqtt_copies_take_check(s, reply);
        return;
    }
    r->arrived = s->sending.arrived;
    r->awaits_reply = false;
    r->reply = *reply;
    buf_clear(&r->text);
    buf_put_slice(&r->text, reply->text);
    r->reply.text = buf_slice(&r->text);
}

bool mqtt_retry_later(struct mqtt_session *s)
{
    struct mqtt_request *r = &s->request;
    if (!r->give_up_ms) r->give_up_ms = s->conn.now_ms + MQTT_RETRY_MAX_MS;
    if (s->conn.now_ms >= r->give_up_ms) return false;
    if (r->tries < IMMEDIATE_TRIES) r->tries++; /* Each attempt takes a commit, which is often enough. */
    else r->retry_at_ms = s->conn.now_ms + RETRY_MS;
    return true;
}

void mqtt_stop_retrying(struct mqtt_session *s)
{
    s->request.tries = 0;
    s->request.give_up_ms = 0;
}

uint32_t mqtt_retained_group(const struct mqtt_session *s)
{
    return topology_retained_group(access_topology(&s->principal), access_vhost(&s->principal));
}
