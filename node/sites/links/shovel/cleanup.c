#include "node/sites/links/shovel/cleanup.h"

#include "base/mem.h"
#include "node/sites/links/bridge/json.h"
#include "router/json.h"

enum { RETRY_STEP_MS = 500 };
enum token { TOKEN_NONE, TOKEN_LOOKED, TOKEN_DONE };

/* A bridge has two ends. Both connect to the source here, and the second one stays unused. */
struct shovel_cleanup {
    struct bridge bridge; /* first: the type's functions get it */
    struct client_uri uri;
    json_t *task;
    uint64_t created_ms;
    uint64_t spared_source;
    bool succeeded;
};

static struct shovel_cleanup *of(struct bridge *b)
{
    return (struct shovel_cleanup *)(void *)b;
}

static void request(struct shovel_cleanup *c, const struct amqp_method *m, enum token token)
{
    client_send(c->bridge.ends[BRIDGE_SOURCE].client, BRIDGE_CHANNEL, m, token);
}

static void succeed(struct shovel_cleanup *c)
{
    c->succeeded = true;
    bridge_finish(&c->bridge, "done");
}

static void opened(struct bridge *b, enum bridge_side side)
{
    if (side != BRIDGE_SOURCE) return;
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DECLARE);
    m.queue_declare.queue = json_text(of(b)->task, "queue");
    m.queue_declare.passive = true;
    request(of(b), &m, TOKEN_LOOKED);
}

static void unbind(struct shovel_cleanup *c)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_UNBIND);
    m.queue_unbind.queue = json_text(c->task, "queue");
    m.queue_unbind.exchange = json_text(c->task, "exchange");
    m.queue_unbind.routing_key = json_text(c->task, "key");
    struct buf table = {0};
    if (json_object_get(c->task, "arguments")) table_of_json(&table, json_object_get(c->task, "arguments"));
    m.queue_unbind.arguments = buf_slice(&table);
    request(c, &m, TOKEN_DONE);
    buf_close(&table);
}

/* The nodes of a RabbitMQ cluster can report different names, so a consumer also counts as a sign of the same source. */
static void unbind_unless_used(struct shovel_cleanup *c, uint32_t consumers)
{
    if (bridge_source_identity(&c->bridge) == c->spared_source) {
        c->succeeded = true;
        bridge_finish(&c->bridge, "not needed, because the new address leads to the same source");
    } else if (consumers) {
        bridge_fail(&c->bridge, "the queue still has a consumer");
    } else {
        unbind(c);
    }
}

/* The consumers are counted first, because RabbitMQ's quorum queues refuse if-unused. */
static void delete_unless_used(struct shovel_cleanup *c, uint32_t consumers)
{
    struct amqp_method m = amqp_method_of(AMQP_QUEUE_DELETE);
    m.queue_delete.queue = json_text(c->task, "queue");
    if (consumers) bridge_fail(&c->bridge, "the queue still has a consumer");
    else request(c, &m, TOKEN_DONE);
}

static void on_refusal(struct shovel_cleanup *c, const struct client_event *e)
{
    if (e->reply_code == AMQP_NOT_FOUND) succeed(c);
    else if (e->reply_code == AMQP_ACCESS_REFUSED) bridge_finish(&c->bridge, "the source refused access to the queue");
    else bridge_fail(&c->bridge, "%.*s", (int)e->text.size, (const char *)e->text.data);
}

static void on_event(struct bridge *b, enum bridge_side side, const struct client_event *e)
{
    struct shovel_cleanup *c = of(b);
    if (side != BRIDGE_SOURCE) return;
    if (e->kind == CLIENT_EVENT_CHANNEL_CLOSED) on_refusal(c, e);
    if (e->kind != CLIENT_EVENT_ANSWERED) return;
    if (e->token == TOKEN_DONE) succeed(c);
    if (e->token != TOKEN_LOOKED) return;
    if (json_object_get(c->task, "moved")) unbind_unless_used(c, e->method->queue_declare_ok.consumer_count);
    else if (json_text(c->task, "exchange").data) unbind(c);
    else delete_unless_used(c, e->method->queue_declare_ok.consumer_count);
}

/* A local connection with the node's permissions is refused only if the vhost was deleted, and the queue with it. */
static void closed(struct bridge *b, enum bridge_side side, const struct client_event *e)
{
    (void)side;
    if (of(b)->uri.local && e->reply_code == AMQP_NOT_ALLOWED) succeed(of(b));
}

static const struct bridge_type type = {.opened = opened, .event = on_event, .closed = closed};

struct shovel_cleanup *shovel_cleanup_create(const json_t *task, const struct bridge_host *host, void *host_self,
                                             uint64_t now_ms, struct err *err)
{
    struct client_uri uri;
    if (client_uri_parse(json_text(task, "uri"), &uri, err)) return NULL;
    struct shovel_cleanup *c = mem_zalloc(sizeof *c);
    c->uri = uri;
    c->task = json_deep_copy(task);
    c->created_ms = now_ms;
    bridge_init(&c->bridge, &type, host, host_self, now_ms);
    c->bridge.name = "Shovel cleanup";
    for (int side = 0; side < BRIDGE_SIDES; side++) {
        c->bridge.ends[side].uris = &c->uri;
        c->bridge.ends[side].uri_count = 1;
    }
    return c;
}

void shovel_cleanup_destroy(struct shovel_cleanup *c)
{
    bridge_close(&c->bridge);
    client_uri_close(&c->uri);
    json_decref(c->task);
    mem_free(c);
}

void shovel_cleanup_spare(struct shovel_cleanup *c, uint64_t source)
{
    c->spared_source = source;
}

struct bridge *shovel_cleanup_bridge(struct shovel_cleanup *c)
{
    return &c->bridge;
}

bool shovel_cleanup_succeeded(const struct shovel_cleanup *c)
{
    return c->succeeded;
}

void shovel_cleanup_turn(struct shovel_cleanup *c, uint64_t now_ms)
{
    uint64_t delay_ms = (c->bridge.starts + 1) * RETRY_STEP_MS;
    c->bridge.reconnect_ms = delay_ms < SHOVEL_CLEANUP_RETRY_MAX_MS ? delay_ms : SHOVEL_CLEANUP_RETRY_MAX_MS;
    if (now_ms >= c->created_ms + SHOVEL_CLEANUP_TIMEOUT_MS)
        bridge_finish(&c->bridge, "abandoned after retrying for one day");
    bridge_turn(&c->bridge, now_ms);
}
