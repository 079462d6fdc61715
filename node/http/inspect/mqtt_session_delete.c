/* DELETE /api/mqtt/sessions/VHOST/CLIENT_ID: deletes an MQTT session with its queue and subscriptions.
 *
 * The request does what a client would do, and needs the same permissions: it takes the session over with a clean start,
 * and leaves without an expiry interval. */
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/operations.h"
#include "node/queue/machine/mqtt_command.h"

struct session_deletion {
    struct slice client_id, queue;
    bool is_missing;
};

/* With a limit of 0 sessions, the group creates none for an unknown client ID. */
static enum rule_result take_over(struct api_client *c, void *arg, struct refusal *refusal)
{
    const struct session_deletion *d = arg;
    struct principal *p = &c->principal;
    const struct topology *t = access_topology(p);
    enum rule_result result = access_check(p, AUTH_CONFIGURE, RESOURCE_QUEUE, d->queue, refusal);
    if (result == RULE_DONE) result = access_check(p, AUTH_READ, RESOURCE_QUEUE, d->queue, refusal);
    if (result != RULE_DONE) return result;
    struct command_mqtt command = {.op = MQTT_OP_CONNECT,
                                   .flags = MQTT_CLEAN_START | MQTT_REPLACES_USER,
                                   .vhost = access_vhost(p),
                                   .vhost_id = topology_vhost_id(t, access_vhost(p)),
                                   .name = d->client_id};
    c->submitted = true;
    p->backend->mqtt(p->backend->self, c->publisher.channel, topology_home_group(t, command.vhost, d->queue), &command, 0);
    return RULE_DONE;
}

static enum rule_result check_reply(struct api_client *c, void *arg, const struct backend_reply *reply, struct refusal *refusal)
{
    struct session_deletion *d = arg;
    (void)c;
    d->is_missing = reply->code == REPLY_IN_USE;
    if (d->is_missing || (reply->code == REPLY_OK && !reply->reply_code)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_OUTCOME_UNKNOWN, "the MQTT session's Raft group has not confirmed the deletion; try again");
}

void api_mqtt_session_delete(struct request *r, struct answer *a)
{
    static const struct api_operation operation = {take_over, check_reply};
    struct buf queue = {0};
    struct refusal refusal;
    buf_printf(&queue, TOPOLOGY_MQTT_QUEUE_PREFIX "%.*s" TOPOLOGY_MQTT_QUEUE_SUFFIX, SLICE_ARG(r->captures[1]));
    struct session_deletion d = {r->captures[1], buf_slice(&queue), !r->captures[1].size || queue.size > TOPOLOGY_NAME_MAX};
    if (!d.is_missing && !api_session_once(r, r->captures[0], &operation, &d, &refusal)) answer_refusal(a, &refusal);
    else if (d.is_missing) answer_not_found(a);
    else answer_done(a, false);
    buf_close(&queue);
}
