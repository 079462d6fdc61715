#include "tests/sim/links/application.h"

#include "base/reader.h"

enum { RECONNECT_MS = 100, HEARTBEAT_S = 3, HANDSHAKE_TIMEOUT_MS = 3000, ID_SIZE = 4 };

void application_init(struct application *a, struct site *site, client_event_cb on_event, void *owner)
{
    *a = (struct application){.site = site, .on_event = on_event, .owner = owner};
}

void application_put_uri(struct buf *out, struct address node, unsigned heartbeat_s)
{
    buf_printf(out, "amqp://guest:guest@127.0.%u.%u/" VHOST, node.site, node.node);
    if (heartbeat_s) buf_printf(out, "?heartbeat=%u", heartbeat_s);
}

static void on_event(void *self, const struct client_event *e)
{
    struct application *a = self;
    if (a->has_failed) return;
    if (e->kind == CLIENT_EVENT_CLOSED || e->kind == CLIENT_EVENT_CHANNEL_CLOSED || e->kind == CLIENT_EVENT_CANCELLED) {
        if (e->reply_code) site_trace(a->site, "an application is told: %.*s", (int)e->text.size, e->text.data);
        a->has_failed = true;
        a->is_open = false;
        return;
    }
    if (e->kind == CLIENT_EVENT_OPENED) {
        client_channel_open(a->client, APPLICATION_CHANNEL, 0);
        a->is_open = true;
    }
    a->on_event(a->owner, e);
}

static void on_moved(void *self)
{
    ((struct application *)self)->has_moved = true;
}

static void dial(struct application *a)
{
    struct run *r = a->site->run;
    struct buf text = {0};
    struct client_settings settings = {.user = "guest",
                                       .password = "guest",
                                       .vhost = slice_str(VHOST),
                                       .mechanisms = CLIENT_PLAIN,
                                       .heartbeat_s = HEARTBEAT_S,
                                       .timeout_ms = HANDSHAKE_TIMEOUT_MS,
                                       .name = "application"};
    uint8_t node = (uint8_t)(1 + random_below(&r->random, a->site->cluster.w->node_count));
    application_put_uri(&text, (struct address){(uint8_t)a->site->id, node}, 0);
    CHECK(client_uri_parse(buf_slice(&text), &a->uri, NULL) == 0);
    buf_close(&text);
    a->client = client_create(&settings, on_event, a, r->now_ms);
    a->transport =
        transport_open(&a->site->loop, a->client, &a->uri, &(struct transport_host){.self = a, .moved = on_moved});
}

void application_disconnect(struct application *a)
{
    if (!a->client) return;
    client_mute(a->client);
    client_close(a->client, 200, "");
    transport_finish(a->transport);
    client_uri_close(&a->uri);
    a->client = NULL;
    a->is_open = a->has_failed = false;
    a->retry_ms = run_soon_ms(a->site->run, RECONNECT_MS);
}

void application_tick(struct application *a)
{
    uint64_t now_ms = a->site->run->now_ms;
    if (a->has_failed) application_disconnect(a);
    if (!a->client && now_ms >= a->retry_ms) dial(a);
    if (!a->client) return;
    if (client_deadline_ms(a->client) <= now_ms) client_tick(a->client, now_ms);
    if (!a->has_moved && !client_output(a->client)->size) return;
    a->has_moved = false;
    transport_flush(a->transport, now_ms);
}

void application_send(struct application *a, const struct amqp_method *method, uint64_t token)
{
    client_send(a->client, APPLICATION_CHANNEL, method, token);
}

static uint8_t filler_of(const struct tracked *message, size_t at)
{
    return (uint8_t)(7 * (size_t)message->id + at);
}

void application_put_body(struct buf *out, const struct tracked *message)
{
    buf_put_be32(out, message->id);
    for (size_t at = ID_SIZE; at < message->size; at++) buf_put_u8(out, filler_of(message, at));
}

struct tracked *application_read_body(const struct model *model, struct slice body)
{
    struct reader reader = reader_of(body);
    uint32_t id = body.size >= ID_SIZE ? reader_be32(&reader) : 0;
    struct tracked *message = id && id <= model->message_count ? model->messages[id - 1] : NULL;
    if (!message || message->size != body.size) return NULL;
    for (size_t at = ID_SIZE; at < body.size; at++)
        if (body.data[at] != filler_of(message, at)) return NULL;
    return message;
}
