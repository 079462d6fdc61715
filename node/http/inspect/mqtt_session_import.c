/* POST /api/cluster/mqtt-sessions/VHOST: creates an offline MQTT session from its entry in an export.
 *
 * The request takes the steps that the client once took. Each can be repeated, and the subscriptions are recorded last, so
 * a session that lists them is complete. The owner's permissions are checked when the client connects. */
#include "node/formats/message/table.h"
#include "node/formats/mqtt/lists.h"
#include "node/formats/mqtt/packet.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/state/operations.h"
#include "node/queue/machine/mqtt_command.h"
#include "router/replicas.h"

enum { IDENTIFIER_MAX = MQTT_LENGTH_MAX, OWNER_MAX = 1024 /* bytes */ };

struct session_import {
    const struct mqtt_settings *settings;
    struct slice client_id, owner;
    uint32_t expiry_s, group, consumers;
    struct buf own_queue, subscriptions;
    bool is_in_use;     /* The client has used this cluster's session, which therefore stays as it is. */
    struct slice queue; /* of the subscription in hand */
    bool is_shared, queue_exists;
    struct mqtt_name queue_space, key_space;
};

/* --- on the shard --- */

static enum rule_result send_command(struct api_client *c, uint32_t group, struct command_mqtt command)
{
    const struct principal *p = &c->principal;
    command.vhost = access_vhost(p);
    command.vhost_id = topology_vhost_id(access_topology(p), command.vhost);
    c->submitted = true;
    p->backend->mqtt(p->backend->self, c->publisher.channel, group, &command, 0);
    return RULE_DONE;
}

static enum rule_result take_session(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct session_import *i = arg;
    const struct topology *t = access_topology(&c->principal);
    uint64_t groups = topology_home_group_count(t);
    struct slice queue = buf_slice(&i->own_queue);
    enum rule_result result = access_check(&c->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, queue, refusal);
    if (result != RULE_DONE) return result;
    i->group = topology_home_group(t, access_vhost(&c->principal), queue);
    struct command_mqtt command = {.op = MQTT_OP_CONNECT,
                                   .flags = MQTT_IMPORTS,
                                   .expiry_s = i->expiry_s,
                                   .number = (i->settings->session_max + groups - 1) / groups,
                                   .name = i->client_id,
                                   .user = i->owner};
    return send_command(c, i->group, command);
}

static enum rule_result check_reply(struct api_client *c, void *arg, const struct backend_reply *reply,
                                    struct refusal *refusal)
{
    struct session_import *i = arg;
    (void)c;
    if (reply->reply_code == REFUSED_OUTCOME_UNKNOWN || (reply->reply_code && reply->code == REPLY_OK))
        return rule_refuse_text(refusal, REFUSED_OUTCOME_UNKNOWN, reply->text);
    if (reply->code == REPLY_OK) return RULE_DONE;
    if (reply->code == REPLY_IN_USE)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "the vhost has reached a limit of its MQTT sessions");
    i->is_in_use = reply->code == REPLY_EXCLUSIVE && !i->consumers;
    return rule_refuse(refusal, REFUSED_PRECONDITION, "the session or its queue is in use or was deleted; try again");
}

static enum rule_result look_for_queue(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct session_import *i = arg;
    (void)refusal;
    i->queue_exists = topology_queue(access_topology(&c->principal), access_vhost(&c->principal), i->queue);
    return RULE_DONE;
}

/* The consumer has no credit, so it receives nothing. */
static enum rule_result keep_queue(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct session_import *i = arg;
    const struct backend *backend = c->principal.backend;
    const struct queue_record *queue;
    enum rule_result result = declare_find_queue(&c->principal, i->queue, QUEUE_USE_CONSUME, &queue, refusal);
    if (result != RULE_DONE) return result;
    if (queue->is_log || (!i->is_shared && queue->group != i->group))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "queue '%.*s' was not made for MQTT; delete the queue",
                           SLICE_ARG(i->queue));
    struct command_mqtt share = {
        .op = MQTT_OP_SHARE, .queue = queue->id, .number = mqtt_client_hash(i->client_id), .expiry_s = i->expiry_s};
    struct command_attach attach = {.queue = queue->id,
                                    .consumer = ++i->consumers,
                                    .flags = ATTACH_CREDIT | (i->is_shared ? 0 : ATTACH_MQTT_SESSION),
                                    .tag = i->client_id};
    if (i->is_shared) send_command(c, queue->group, share);
    c->submitted = true;
    backend->attach(backend->self, c->publisher.channel, queue->group, &attach);
    return RULE_DONE;
}

static enum rule_result record_subscriptions(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct session_import *i = arg;
    (void)refusal;
    return send_command(c, i->group,
                        (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE_MANY, .data = buf_slice(&i->subscriptions)});
}

/* --- on the request's thread --- */

static bool prepare_queue(struct api_session *s, struct session_import *i, struct refusal *refusal)
{
    static const struct api_operation look = {look_for_queue}, keep = {keep_queue, check_reply};
    struct buf arguments = {0};
    amqp_table_put_integer(&arguments, "x-expires", MQTT_UNOWNED_QUEUE_MS);
    struct change declare = {
        .kind = CHANGE_DECLARE_QUEUE,
        .queue = {.name = i->queue, .durable = true, .auto_delete = true, .arguments = buf_slice(&arguments)}};
    bool exists = api_session_run(s, &look, i, refusal) && (i->queue_exists || operation_change(s, &declare, refusal));
    buf_close(&arguments);
    return exists && api_session_run(s, &keep, i, refusal);
}

/* Its destination or key has no data if the filter is too long. */
static struct binding binding_of(struct session_import *i, struct slice filter)
{
    return (struct binding){
        .source = slice_str(i->settings->exchange),
        .destination =
            mqtt_filter_is_shared(filter) ? mqtt_share_queue_name(filter, &i->queue_space) : buf_slice(&i->own_queue),
        .routing_key = mqtt_topic_to_key(mqtt_filter_pattern(filter), i->settings->key_style, &i->key_space)};
}

static bool import_session(struct api_session *s, struct session_import *i, struct refusal *refusal)
{
    static const struct api_operation take = {take_session, check_reply}, record = {record_subscriptions, check_reply};
    struct mqtt_subscription sub;
    bool has_own_queue = false;
    if (!api_session_run(s, &take, i, refusal)) return false;
    for (struct reader r = reader_of(buf_slice(&i->subscriptions)); mqtt_subscription_next(&r, &sub);) {
        struct change bind = {.kind = CHANGE_BIND, .binding = binding_of(i, sub.filter)};
        i->queue = bind.binding.destination;
        i->is_shared = mqtt_filter_is_shared(sub.filter);
        if ((i->is_shared || !has_own_queue) && !prepare_queue(s, i, refusal)) return false;
        has_own_queue |= !i->is_shared;
        if (!operation_change(s, &bind, refusal)) return false;
    }
    return !i->subscriptions.size || api_session_run(s, &record, i, refusal);
}

static bool read_subscription(struct session_import *i, const json_t *entry)
{
    struct slice filter = text_at(entry, "filter");
    uint64_t options = json_get_u64(entry, "options"), id = json_get_u64(entry, "identifier");
    if (!filter.size || !mqtt_is_string(filter) || !mqtt_filter_is_valid(filter) || id > IDENTIFIER_MAX) return false;
    if (options >= MQTT_OPTION_COPYING || (options & MQTT_OPTION_QOS) == MQTT_OPTION_QOS) return false;
    struct binding binding = binding_of(i, filter);
    mqtt_subscription_put(&i->subscriptions, &(struct mqtt_subscription){filter, (uint8_t)options, (uint32_t)id});
    return binding.destination.data && binding.routing_key.data &&
           i->subscriptions.size <= MQTT_SUBSCRIPTIONS_BYTES_MAX;
}

/* Returns the key that is invalid, or NULL. */
static const char *read_session(struct session_import *i, const json_t *entry)
{
    const json_t *subscriptions = json_object_get(entry, "subscriptions");
    uint64_t expiry_s = json_get_u64(entry, "expiry_interval_s"), expiry_max_s = i->settings->session_expiry_max_s;
    i->client_id = text_at(entry, "client_id");
    i->owner = text_at(entry, "owner");
    i->expiry_s = (uint32_t)(expiry_s < expiry_max_s ? expiry_s : expiry_max_s);
    if (!i->client_id.size || !mqtt_is_string(i->client_id)) return "client_id";
    buf_printf(&i->own_queue, TOPOLOGY_MQTT_QUEUE_PREFIX "%.*s" TOPOLOGY_MQTT_QUEUE_SUFFIX, SLICE_ARG(i->client_id));
    if (i->own_queue.size > TOPOLOGY_NAME_MAX || strpbrk((const char *)i->client_id.data, "\r\n")) return "client_id";
    if (!i->owner.size || i->owner.size > OWNER_MAX) return "owner";
    if (!i->expiry_s) return "expiry_interval_s";
    for (size_t k = 0; k < json_array_size(subscriptions); k++)
        if (!read_subscription(i, json_array_get(subscriptions, k))) return "subscriptions";
    return json_is_array(subscriptions) ? NULL : "subscriptions";
}

void api_mqtt_session_import(struct request *r, struct answer *a)
{
    struct session_import i = {.settings = &node_settings(r->http->params.node)->mqtt};
    struct refusal refusal;
    struct api_session *s = api_session_open(r, r->captures[0]);
    const char *invalid = read_session(&i, r->body);
    if (invalid) answer_bad(a, "'%s' is missing or invalid", invalid);
    else if (!import_session(s, &i, &refusal) && !i.is_in_use) answer_refusal(a, &refusal);
    else answer_json(a, json_pack("{s:b}", "imported", !i.is_in_use));
    api_session_close(s);
    buf_close(&i.own_queue);
    buf_close(&i.subscriptions);
}
