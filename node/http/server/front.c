#include "node/http/server/front.h"

#include <microhttpd.h>
#include <unistd.h>

#include "base/list.h"
#include "base/mem.h"
#include "node/http/server/server.h"
#include "node/system/net/linger.h"
#include "node/system/net/net.h"
#include "node/system/net/socket_buffers.h"
#include "replication/sys/loop.h"
#include "replication/sys/loop_thread.h"
#include "replication/sys/socket.h"

enum {
    AHEAD_MAX = 256 << 10, /* bytes that wait for one side, from which on the other one is not read */
    LOOK_MS = 5000         /* how often answers are looked for that nobody reads */
};

struct front {
    struct MHD_Daemon *daemon;
    struct loop_thread *thread;
    struct net_listener *listener;
    struct loop_timer *look;
    struct net_entrance outside, inside;
    struct list relays;
    struct net_linger linger;
};

/* One end of a relay; what it has to send is in `out`. */
struct side {
    struct relay *relay;
    struct net_socket *socket; /* NULL: closed */
    struct buf out;
};

struct relay {
    struct list link; /* front.relays */
    struct side client, server;
    struct net_linger *linger;
    uint64_t leaves_at_ms; /* the server has closed, and the client has so long to read the rest; 0: not yet */
};

static struct side *other(struct side *s)
{
    return s == &s->relay->client ? &s->relay->server : &s->relay->client;
}

static void close_both(struct relay *r)
{
    if (r->client.socket) net_socket_close_lingering(r->client.socket, r->linger);
    if (r->server.socket) net_socket_close(r->server.socket);
}

static void on_opened(void *self)
{
    (void)self;
}

static size_t on_data(void *self, const uint8_t *data, size_t size)
{
    struct side *from = self, *to = other(from);
    buf_put(&to->out, data, size);
    net_socket_write(to->socket, &to->out);
    if (to->out.size > AHEAD_MAX) net_socket_read(from->socket, false);
    return size;
}

static void on_drained(void *self)
{
    struct side *s = self;
    if (s->relay->leaves_at_ms) close_both(s->relay);
    else net_socket_read(other(s)->socket, true);
}

/* An answer that is under way still arrives, if it is the server that has closed. */
static void on_ended(void *self, const struct err *err)
{
    struct side *s = self;
    struct relay *r = s->relay;
    (void)err;
    if (s == &r->server && !net_socket_flushed(r->client.socket)) r->leaves_at_ms = UINT64_MAX;
    else close_both(r);
}

static void on_closed(void *self)
{
    struct side *s = self;
    struct relay *r = s->relay;
    buf_close(&s->out);
    s->socket = NULL;
    if (r->client.socket || r->server.socket) return;
    list_remove(&r->link);
    mem_free(r);
}

static const struct net_socket_events events = {
    .opened = on_opened, .data = on_data, .drained = on_drained, .ended = on_ended, .closed = on_closed};

/* The other end of `fd`, which becomes a client of the daemon's with the address of the real one; -1: there is no room.
 */
static int connect_daemon(const struct front *f, int fd)
{
    int pair[2];
    struct sockaddr_storage peer;
    socklen_t size = sizeof peer;
    if (!socket_end(fd, true, &peer)) return -1;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pair)) return -1;
    if (MHD_add_connection(f->daemon, pair[1], (struct sockaddr *)&peer, size) == MHD_YES) return pair[0];
    close(pair[0]); /* the daemon has closed its end */
    return -1;
}

static void on_accepted(void *self, int fd)
{
    struct front *f = self;
    struct uv_loop_s *loop = loop_thread_loop(f->thread);
    struct err err;
    int inner = connect_daemon(f, fd);
    if (inner < 0) {
        close(fd);
        return;
    }
    net_limit_unsent(fd, HTTP_UNSENT_BYTES_MAX);
    struct relay *r = mem_zalloc(sizeof *r);
    r->client.relay = r->server.relay = r;
    r->linger = &f->linger;
    list_append(&f->relays, &r->link);
    if (net_socket_open(&r->client.socket, loop, fd, &f->outside, &events, &r->client, &err)) {
        close(inner);
        list_remove(&r->link);
        mem_free(r);
    } else if (net_socket_open(&r->server.socket, loop, inner, &f->inside, &events, &r->server, &err)) {
        close_both(r);
    }
}

/* Who does not read the rest of an answer is not waited for. */
static void on_look(void *self)
{
    struct front *f = self;
    uint64_t now_ms = loop_now_ms(loop_thread_loop(f->thread));
    LIST_FOR(&f->relays, link)
    {
        struct relay *r = LIST_ITEM(link, struct relay, link);
        if (r->leaves_at_ms == UINT64_MAX) r->leaves_at_ms = now_ms + HTTP_TIMEOUT_S * 1000;
        else if (r->leaves_at_ms && r->leaves_at_ms <= now_ms) close_both(r);
    }
}

int front_open(struct front **out, struct MHD_Daemon *daemon, struct tls_context *tls, const char *address,
               struct err *err)
{
    struct front *f = mem_zalloc(sizeof *f);
    f->daemon = daemon;
    f->outside = (struct net_entrance){.tls = tls};
    f->thread = loop_thread_open();
    list_init(&f->relays);
    struct uv_loop_s *loop = loop_thread_loop(f->thread);
    net_linger_init(&f->linger, loop);
    int code = net_listen(&f->listener, loop, address, HTTP_BACKLOG, on_accepted, f, err);
    if (!code) {
        f->look = loop_timer_open(loop, on_look, f);
        loop_timer_start(f->look, LOOK_MS, LOOK_MS);
    }
    loop_thread_start(f->thread, "https");
    if (!code) {
        *out = f;
        return 0;
    }
    loop_thread_close(f->thread);
    mem_free(f);
    return code;
}

static void close_listener(void *arg)
{
    net_listener_close(((struct front *)arg)->listener, NULL);
}

static void close_all(void *arg)
{
    struct front *f = arg;
    loop_timer_close(f->look, NULL, NULL);
    LIST_FOR(&f->relays, link) close_both(LIST_ITEM(link, struct relay, link));
    net_linger_close(&f->linger);
}

void front_close(struct front *f)
{
    /* Between the two calls, the loop passes on the responses that the daemon has written. */
    loop_thread_call(f->thread, close_listener, f);
    loop_thread_call(f->thread, close_all, f);
    loop_thread_close(f->thread);
    mem_free(f);
}
