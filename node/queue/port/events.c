/* The events of connections, channels, consumers, queues, exchanges and bindings. */
#include <stdlib.h>

#include "node/formats/amqp/spec.h"
#include "node/formats/message/table.h"
#include "node/queue/port/port_internal.h"

static const char arrow[] = " -> "; /* between the two ends in a connection's name */

static void report(struct broker *b, struct audit_event *e)
{
    const struct event_settings *settings = &b->ports->events.settings;
    if (settings->report) settings->report(settings->arg, e);
    audit_event_destroy(e);
}

/* Reports `e` once more, under the name of its counterpart, and frees it. Accepts NULL. */
static void report_end(struct broker *b, struct audit_event *e, const char *name)
{
    if (!e) return;
    e->name = name;
    report(b, e);
}

/* A client's table must not make an event that others cannot receive: one that exceeds a frame, or that is nested too
 * deeply now that the table is inside the headers. */
static void put_table(struct audit_event *e, const char *key, struct slice table)
{
    size_t start = e->fields.size;
    if (table.size <= AUDIT_VALUE_SIZE_MAX) {
        amqp_table_put_value(&e->fields, slice_str(key), &(struct amqp_value){.type = 'F', .bytes = table});
        if (amqp_table_validate(slice_of(e->fields.data + start, e->fields.size - start)) == 0) return;
        e->fields.size = start;
    }
    size_t at = amqp_table_open_table(&e->fields, key);
    amqp_table_put_integer(&e->fields, "omitted_bytes", (int64_t)table.size);
    amqp_nested_close(&e->fields, at);
}

/* --- actors --- */

struct endpoint {
    struct slice host;
    long port;
};

/* Reads "host:port" or "[host]:port" from the first `size` bytes of `text`. */
static struct endpoint endpoint_of(const char *text, size_t size)
{
    const char *colon = memrchr(text, ':', size);
    if (!colon) return (struct endpoint){slice_of(text, size), 0};
    size_t brackets = text[0] == '[' && colon - text >= 2;
    return (struct endpoint){slice_of(text + brackets, (size_t)(colon - text) - 2 * brackets),
                             strtol(colon + 1, NULL, 10)};
}

static struct endpoint peer_of(const struct session_info *info)
{
    const char *end = strstr(info->peer, arrow);
    return endpoint_of(info->peer, end ? (size_t)(end - info->peer) : strlen(info->peer));
}

void broker_connection_set_actor(struct broker_connection *c, const struct audit_actor *actor)
{
    audit_event_destroy(c->actor);
    c->actor = audit_event_create("", actor, false);
}

/* `c` is NULL if the broker acts by itself. */
static struct audit_event *create(const struct broker_connection *c, const char *name, bool audited)
{
    if (!c || c->actor) return audit_event_create(name, c ? &c->actor->actor : NULL, audited);
    struct session_info info;
    session_info(c->session, &info);
    struct audit_actor actor = {buf_slice(&c->user), peer_of(&info).host, info.protocol ? info.protocol : "AMQP 0-9-1"};
    return audit_event_create(name, &actor, audited);
}

/* --- connections, channels and consumers: those of this process itself are left out, as in listings --- */

static bool is_watched(const struct broker_connection *c)
{
    return !c->hidden && events_are_published(c->broker);
}

static void put_peer(struct audit_event *e, const struct session_info *info)
{
    struct endpoint peer = peer_of(info);
    const char *end = strstr(info->peer, arrow), *local_text = end ? end + strlen(arrow) : "";
    struct endpoint local = endpoint_of(local_text, strlen(local_text));
    audit_event_put(e, "peer_host", peer.host);
    amqp_table_put_integer(&e->fields, "peer_port", peer.port);
    audit_event_put(e, "host", local.host);
    amqp_table_put_integer(&e->fields, "port", local.port);
    audit_event_put(e, "protocol", slice_str(e->actor.protocol));
    audit_event_put(e, "auth_mechanism", info->mechanism);
    amqp_table_put_bool(&e->fields, "ssl", info->tls != NULL);
}

void events_login(struct broker_connection *c, struct slice user, bool succeeded)
{
    if (!is_watched(c)) return;
    struct session_info info;
    session_info(c->session, &info);
    struct audit_event *e = create(c, succeeded ? "user.authentication.success" : "user.authentication.failure", false);
    audit_event_put(e, "name", user);
    audit_event_put(e, "connection_name", slice_str(info.peer));
    put_peer(e, &info);
    report(c->broker, e);
}

void events_connection(struct broker_connection *c, bool opened)
{
    if (!opened) {
        report_end(c->broker, c->opened_event, "connection.closed");
        audit_event_destroy(c->actor);
        c->opened_event = c->actor = NULL;
        return;
    }
    if (!is_watched(c) || c->opened_event) return;
    struct session_info info;
    session_info(c->session, &info);
    struct audit_event *e = c->opened_event = create(c, "connection.created", false);
    audit_event_put(e, "name", slice_str(info.peer));
    audit_event_put(e, "user", buf_slice(&c->user));
    audit_event_put(e, "vhost", buf_slice(&c->vhost));
    put_peer(e, &info);
    put_table(e, "client_properties", info.client_properties);
    report(c->broker, audit_event_copy(e));
}

static void put_channel_name(struct audit_event *e, const char *key, const struct backend_channel *c)
{
    struct session_info info;
    struct buf name = {0};
    session_info(c->connection->session, &info);
    buf_printf(&name, "%s (%u)", info.peer, c->number);
    audit_event_put(e, key, buf_slice(&name));
    audit_event_put(e, "connection", slice_str(info.peer));
    audit_event_put(e, "vhost", buf_slice(&c->connection->vhost));
    buf_close(&name);
}

static void channel_closed(struct backend_channel *c)
{
    struct broker *b = c->connection->broker;
    struct audit_event *e;
    uint64_t consumer;
    for (size_t at = 0; (e = map_u64_next(&c->consumer_events, &at, &consumer));) report_end(b, e, "consumer.deleted");
    map_u64_close(&c->consumer_events);
    report_end(b, c->opened_event, "channel.closed");
    c->opened_event = NULL;
}

void events_channel(struct backend_channel *c, bool opened)
{
    if (!opened) channel_closed(c);
    if (!opened || !c->number || !is_watched(c->connection)) return;
    struct audit_event *e = c->opened_event = create(c->connection, "channel.created", false);
    put_channel_name(e, "name", c);
    amqp_table_put_integer(&e->fields, "number", c->number);
    audit_event_put(e, "user", buf_slice(&c->connection->user));
    report(c->connection->broker, audit_event_copy(e));
}

void events_expect_consumer(struct question *q, const struct command_attach *attach)
{
    if (!is_watched(q->channel->connection)) return;
    const struct queue_record *queue = topology_queue_by_id(q->broker->params.topology, attach->queue);
    if (!queue) return;
    struct audit_event *e = q->event = create(q->channel->connection, "consumer.created", false);
    q->event_consumer = attach->consumer;
    audit_event_put(e, "queue", queue->name);
    audit_event_put(e, "consumer_tag", attach->tag);
    put_channel_name(e, "channel", q->channel);
    amqp_table_put_bool(&e->fields, "exclusive", attach->flags & ATTACH_EXCLUSIVE);
    amqp_table_put_bool(&e->fields, "ack_required", !(attach->flags & ATTACH_NO_ACK));
    amqp_table_put_integer(&e->fields, "prefetch_count", attach->prefetch);
}

void events_consumer_gone(struct backend_channel *c, uint32_t consumer)
{
    struct audit_event *e = map_u64_get(&c->consumer_events, consumer);
    if (e) map_u64_remove(&c->consumer_events, consumer);
    report_end(c->connection->broker, e, "consumer.deleted");
}

/* --- queues, exchanges and bindings --- */

/* Returns NULL if nobody would get the event. */
static struct audit_event *create_about(struct broker *b, const struct broker_connection *c, const char *name,
                                        struct slice vhost, bool audited)
{
    if (!b->ports->events.settings.report || !(audited || events_are_published(b))) return NULL;
    struct audit_event *e = create(c, name, audited);
    audit_event_put(e, "vhost", vhost);
    return e;
}

static struct audit_event *declare_event(struct broker *b, const struct broker_connection *c,
                                         const struct topology_command *command)
{
    bool is_queue = command->type == TOPOLOGY_QUEUE_DECLARE;
    struct audit_event *e = create_about(b, c, is_queue ? "queue.created" : "exchange.created", command->vhost, false);
    if (!e) return NULL;
    struct slice type = is_queue ? slice_str("classic") : command->kind;
    if (is_queue) amqp_table_find_string(command->arguments, "x-queue-type", &type);
    audit_event_put(e, "name", command->name);
    audit_event_put(e, "type", type);
    amqp_table_put_bool(&e->fields, "durable", command->durable);
    amqp_table_put_bool(&e->fields, "auto_delete", command->auto_delete);
    if (is_queue) amqp_table_put_bool(&e->fields, "exclusive", command->exclusive);
    else amqp_table_put_bool(&e->fields, "internal", command->internal);
    put_table(e, "arguments", command->arguments);
    return e;
}

/* An exclusive queue concerns only its own connection, and an auto-delete queue is meant to go by itself. */
static struct audit_event *queue_event(struct broker *b, const struct broker_connection *c, const char *name,
                                       const struct queue_record *queue)
{
    if (!queue || topology_is_reply_queue(queue->name)) return NULL;
    struct audit_event *e = create_about(b, c, name, queue->vhost, !queue->exclusive && (c || !queue->auto_delete));
    if (e) audit_event_put(e, "name", queue->name);
    return e;
}

static struct audit_event *binding_event(struct broker *b, const struct broker_connection *c,
                                         const struct topology_command *command)
{
    bool removes = command->type == TOPOLOGY_UNBIND;
    const struct queue_record *queue =
        command->to_exchange ? NULL : topology_queue(b->params.topology, command->vhost, command->name);
    bool audited = removes && !(queue && queue->exclusive);
    struct audit_event *e =
        create_about(b, c, removes ? "binding.deleted" : "binding.created", command->vhost, audited);
    if (!e) return NULL;
    audit_event_put(e, "source_name", command->source);
    audit_event_put(e, "source_kind", slice_str("exchange"));
    audit_event_put(e, "destination_name", command->name);
    audit_event_put(e, "destination_kind", slice_str(command->to_exchange ? "exchange" : "queue"));
    audit_event_put(e, "routing_key", command->routing_key);
    put_table(e, "arguments", command->arguments);
    return e;
}

/* This copy of the topology may lack the object although it exists. Then the reply decides. */
static void expect_delete(struct question *q, const struct broker_connection *c, const struct topology_command *command)
{
    const struct topology *t = q->broker->params.topology;
    bool is_queue = command->type == TOPOLOGY_QUEUE_DELETE;
    const struct queue_record *queue = !is_queue           ? NULL
                                       : command->queue_id ? topology_queue_by_id(t, command->queue_id)
                                                           : topology_queue(t, command->vhost, command->name);
    if (queue) {
        q->event = queue_event(q->broker, c, "queue.deleted", queue);
        q->event_of_stream = queue->is_log;
        return;
    }
    if (is_queue ? !c : !topology_exchange(t, command->vhost, command->name) && broker_topology_is_fresh(q->broker))
        return;
    q->event = create_about(q->broker, c, is_queue ? "queue.deleted" : "exchange.deleted", command->vhost, true);
    q->event_needs = is_queue ? EVENT_NEEDS_QUEUE : EVENT_NEEDS_SUCCESS;
    if (q->event) audit_event_put(q->event, "name", command->name);
}

void events_expect_change(struct question *q, const struct topology_command *command)
{
    const struct broker_connection *c = q->channel ? q->channel->connection : NULL;
    switch (command->type) {
    case TOPOLOGY_QUEUE_DECLARE:
    case TOPOLOGY_EXCHANGE_DECLARE:
        if (!topology_is_reply_queue(command->name)) q->event = declare_event(q->broker, c, command);
        q->event_needs = EVENT_NEEDS_CREATED;
        break;
    case TOPOLOGY_QUEUE_ARGUMENTS:
        q->event = create_about(q->broker, c, "queue.arguments.changed", command->vhost, true);
        q->event_needs = EVENT_NEEDS_SUCCESS;
        if (q->event) audit_event_put(q->event, "name", command->name);
        if (q->event) put_table(q->event, "arguments", command->arguments);
        break;
    case TOPOLOGY_QUEUE_DELETE:
    case TOPOLOGY_EXCHANGE_DELETE:
        expect_delete(q, c, command);
        break;
    case TOPOLOGY_BIND:
    case TOPOLOGY_UNBIND:
        q->event = binding_event(q->broker, c, command);
        q->event_needs = command->type == TOPOLOGY_BIND ? EVENT_NEEDS_CREATED : EVENT_NEEDS_SUCCESS;
        break;
    default:
        break;
    }
}

void events_expect_purge(struct question *q, uint64_t queue)
{
    const struct queue_record *record = topology_queue_by_id(q->broker->params.topology, queue);
    q->event = queue_event(q->broker, q->channel->connection, "queue.purged", record);
}

void events_owner_gone(struct broker_connection *c)
{
    struct broker *b = c->broker;
    const struct queue_record *queue;
    if (!events_are_published(b)) return;
    for (uint64_t cursor = 0; (queue = topology_next_owned(b->params.topology, c->token, &cursor));) {
        struct audit_event *e = queue_event(b, NULL, "queue.deleted", queue);
        if (e) report(b, e);
    }
}

static bool took_effect(const struct question *q, const struct backend_reply *reply)
{
    if (reply->reply_code) return false;
    if (q->event_needs == EVENT_NEEDS_CREATED) return reply->created;
    return q->event_needs != EVENT_NEEDS_QUEUE || reply->queue_id;
}

void events_replied(struct question *q, const struct backend_reply *reply)
{
    struct audit_event *e = q->event;
    if (!e) return;
    q->event = NULL;
    e->unconfirmed = !reply || reply->reply_code == AMQP_INTERNAL_ERROR;
    if (e->unconfirmed ? !e->audited : !took_effect(q, reply)) {
        audit_event_destroy(e);
        return;
    }
    bool removed_messages = q->kind == QUESTION_PURGE || (q->change_type == TOPOLOGY_QUEUE_DELETE && q->channel);
    if (!e->unconfirmed && removed_messages && !q->event_of_stream)
        amqp_table_put_integer(&e->fields, "messages", (int64_t)reply->result.counts.messages);
    if (q->event_consumer && q->channel) {
        events_consumer_gone(q->channel, q->event_consumer);
        map_u64_set(&q->channel->consumer_events, q->event_consumer, audit_event_copy(e));
    }
    report(q->broker, e);
}
