/* Waits where node/links/client, which speaks the protocol, returns: each call moves bytes until one event is there. */
#include "node/http/state/conversation.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "node/http/request/request.h"
#include "node/http/state/audit.h"
#include "node/links/client/client.h"

enum {
    PATIENCE_MS = 2000 /* beyond the time after which the node itself gives up */,
    READ_SIZE = 64 << 10,
    CHANNEL = 1
};

struct conversation {
    int fd;
    struct client *client;
    uint64_t patience_ms;
    bool broken;
    struct buf in;
    size_t used; /* of `in` */
    /* The last event. Slices of it lie in `in`, in the client and in `body`, and live until the next call. */
    bool told;
    struct amqp_method method;
    struct message message;
    struct buf body;
    struct refusal refusal; /* broken: why */
};

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* --- events --- */

static void take_refusal(struct conversation *c, uint16_t code, struct slice text)
{
    c->broken = true;
    c->refusal.code = code;
    snprintf(c->refusal.text, sizeof c->refusal.text, "%.*s", (int)text.size, (const char *)text.data);
}

static void take_answer(struct conversation *c, const struct client_event *e)
{
    c->method = *e->method;
    buf_clear(&c->body);
    buf_put_slice(&c->body, e->body); /* the client gives its own away with the event */
    c->message = (struct message){e->properties, buf_slice(&c->body)};
}

static void take_confirm(struct conversation *c, const struct client_event *e)
{
    c->method = amqp_method_of(e->ok ? AMQP_BASIC_ACK : AMQP_BASIC_NACK);
    if (e->ok) c->method.basic_ack = (struct amqp_basic_ack){e->number, e->multiple};
    else c->method.basic_nack.delivery_tag = e->number;
}

/* One event a call: what came behind it waits in `in`. */
static void on_event(void *self, const struct client_event *e)
{
    struct conversation *c = self;
    switch (e->kind) {
    case CLIENT_EVENT_OPENED:
        break;
    case CLIENT_EVENT_CLOSED:
    case CLIENT_EVENT_CHANNEL_CLOSED:
        take_refusal(c, e->reply_code, e->text);
        break;
    case CLIENT_EVENT_ANSWERED:
    case CLIENT_EVENT_DELIVERED:
    case CLIENT_EVENT_RETURNED:
        take_answer(c, e);
        break;
    case CLIENT_EVENT_CONFIRMED:
        take_confirm(c, e);
        break;
    default: /* the node is short of something: it will answer later, or not in time */
        return;
    }
    c->told = true;
    client_pause(c->client, true);
}

/* --- bytes --- */

static bool wait_until(struct conversation *c, short events, uint64_t deadline)
{
    struct pollfd p = {.fd = c->fd, .events = events};
    uint64_t now = now_ms();
    return now < deadline && poll(&p, 1, (int)(deadline - now)) > 0;
}

static bool flush(struct conversation *c)
{
    struct buf *out = client_output(c->client);
    uint64_t deadline = now_ms() + c->patience_ms;
    while (out->size) {
        ssize_t sent = send(c->fd, out->data, out->size, MSG_NOSIGNAL | MSG_DONTWAIT);
        if (sent > 0) buf_consume(out, (size_t)sent);
        else if (errno != EAGAIN && errno != EINTR) return true; /* what the node said before is still to be read */
        else if (!wait_until(c, POLLOUT, deadline)) return false;
    }
    return true;
}

static bool read_more(struct conversation *c)
{
    buf_consume(&c->in, c->used);
    c->used = 0;
    if (!wait_until(c, POLLIN, now_ms() + c->patience_ms)) return false;
    ssize_t got = recv(c->fd, buf_reserve(&c->in, READ_SIZE), READ_SIZE, 0);
    if (got <= 0) return false;
    c->in.size += (size_t)got;
    return true;
}

/* Until the next event; false: the node refused, or was silent for too long. */
static bool next_event(struct conversation *c, struct refusal *why)
{
    bool alive = !c->broken && flush(c);
    c->told = false;
    client_pause(c->client, false);
    while (alive && !c->told) {
        c->used += client_input(c->client, c->in.data + c->used, c->in.size - c->used, now_ms());
        alive = c->told || (flush(c) && read_more(c));
    }
    if (!alive) take_refusal(c, 0, slice_str("the node did not answer in time"));
    if (c->broken) *why = c->refusal;
    return !c->broken;
}

/* --- methods --- */

void conversation_send(struct conversation *c, const struct amqp_method *m)
{
    client_send(c->client, CHANNEL, m, 0);
}

void conversation_push(struct conversation *c)
{
    flush(c); /* the next receive finds out what is wrong */
}

void conversation_publish(struct conversation *c, const struct amqp_method *m, const struct message *message)
{
    client_publish(c->client, CHANNEL, m, message->properties, message->body);
}

bool conversation_receive(struct conversation *c, struct amqp_method *m, struct message *message, struct refusal *why)
{
    if (!next_event(c, why)) return false;
    *m = c->method;
    if (message) *message = c->message;
    return true;
}

bool conversation_call(struct conversation *c, const struct amqp_method *m, struct amqp_method *answer,
                       struct message *message, struct refusal *why)
{
    conversation_send(c, m);
    return conversation_receive(c, answer, message, why);
}

void conversation_hurry(struct conversation *c, uint64_t patience_ms)
{
    c->patience_ms = patience_ms;
}

/* --- its life --- */

struct give {
    int fd;
    bool trusted;
    struct audit_actor actor;
};

static void take_over(struct shard *s, void *arg)
{
    struct give *give = arg;
    shard_open_conversation(s, give->fd, give->trusted, &give->actor);
}

struct conversation *conversation_open(struct request *r, struct slice vhost, struct refusal *why)
{
    struct node *node = r->http->params.node;
    int ends[2];
    *why = (struct refusal){0};
    if (vhost.size > AMQP_SHORTSTR_MAX) {
        why->code = AMQP_NOT_ALLOWED;
        snprintf(why->text, sizeof why->text, "NOT_ALLOWED - the name of the vhost is too long");
        return NULL;
    }
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends)) {
        snprintf(why->text, sizeof why->text, "the node has no file descriptors left");
        return NULL;
    }
    struct client_settings settings = {
        .user = r->caller.user, .password = r->caller.password, .vhost = vhost, .mechanisms = CLIENT_PLAIN_ALWAYS};
    struct conversation *c = mem_zalloc(sizeof *c);
    c->fd = ends[0];
    c->patience_ms = node_settings(node)->session.publish_timeout_ms + PATIENCE_MS;
    c->client = client_create(&settings, on_event, c, now_ms());
    struct give give = {ends[1], r->trusted, request_actor(r)};
    shard_call_any(node_shard(node, 0), take_over, &give);
    if (next_event(c, why)) {
        client_channel_open(c->client, CHANNEL, 0);
        if (next_event(c, why)) return c;
    }
    conversation_close(c);
    return NULL;
}

void conversation_close(struct conversation *c)
{
    struct refusal ignored;
    if (!c->broken) {
        client_close(c->client, AMQP_REPLY_SUCCESS, "");
        next_event(c, &ignored); /* close-ok: what was settled is on its way */
    }
    close(c->fd);
    client_destroy(c->client);
    buf_close(&c->in);
    buf_close(&c->body);
    mem_free(c);
}

/* --- answers --- */

/* RabbitMQ shows the words behind "PRECONDITION_FAILED - ". */
static const char *words_of(const struct refusal *why)
{
    const char *name = why->code ? amqp_reply_name(why->code) : "";
    size_t size = strlen(name);
    bool named = size && !strncmp(why->text, name, size) && !strncmp(why->text + size, " - ", 3);
    return named ? why->text + size + 3 : why->text;
}

void answer_refusal(struct answer *a, const struct refusal *why)
{
    const char *words = words_of(why);
    switch (why->code) {
    case AMQP_NOT_FOUND:
        answer_error(a, 404, "not_found", words);
        break;
    case AMQP_ACCESS_REFUSED:
        answer_error(a, 401, "not_authorised", words);
        break;
    case AMQP_NOT_ALLOWED:
        if (strstr(words, "not found")) answer_error(a, 404, "not_found", "vhost_not_found");
        else if (strstr(words, "refused for user")) answer_error(a, 401, "not_authorised", words);
        else answer_error(a, 400, "bad_request", words);
        break;
    case 0:
    case AMQP_INTERNAL_ERROR:
        answer_error(a, 503, "service_unavailable", words);
        break;
    default:
        answer_error(a, 400, "bad_request", words);
        break;
    }
}

bool conversation_once(struct request *r, struct slice vhost, const struct amqp_method *m, struct answer *a)
{
    struct refusal why;
    struct amqp_method reply;
    struct conversation *c = conversation_open(r, vhost, &why);
    bool ok = c && conversation_call(c, m, &reply, NULL, &why);
    if (!ok) answer_refusal(a, &why);
    if (c) conversation_close(c);
    return ok;
}
