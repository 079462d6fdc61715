#include "replication/sys/short_conn.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include "base/mem.h"
#include "replication/sys/loop.h"
#include "replication/sys/socket.h"
#include "replication/sys/tls.h"

enum { READ_SIZE = 4096 };

struct short_conn {
    struct short_conn_params params;
    int fd;
    struct loop_watch *watch;
    struct loop_timer *deadline;
    struct loop_lookup *lookup;
    struct tls *tls;
    struct buf input, output;
    struct buf unencrypted; /* waits for the end of the TLS handshake */
    bool finishing;
    const char *failure; /* reported when the deadline fires */
};

static void end(struct short_conn *c, const char *why, struct slice raw)
{
    if (c->lookup) loop_lookup_cancel(c->lookup);
    if (c->watch) loop_watch_close(c->watch);
    if (c->fd >= 0) close(c->fd);
    if (c->tls) tls_close(c->tls);
    loop_timer_close(c->deadline, NULL, NULL);
    c->params.ended(c->params.self, why, raw);
    buf_close(&c->input);
    buf_close(&c->output);
    buf_close(&c->unencrypted);
    mem_free(c);
}

static void on_deadline(void *self)
{
    struct short_conn *c = self;
    end(c, c->failure, (struct slice){0});
}

static void fail_soon(struct short_conn *c, const char *why)
{
    c->failure = why;
    loop_timer_start(c->deadline, 0, 0);
}

static void prepare_output(struct short_conn *c)
{
    if (c->tls) {
        if (c->unencrypted.size && tls_is_open(c->tls)) {
            tls_output(c->tls, buf_slice(&c->unencrypted));
            buf_consume(&c->unencrypted, c->unencrypted.size);
        }
        struct buf *cipher = tls_ciphertext(c->tls);
        buf_put_slice(&c->output, buf_slice(cipher));
        if (cipher->size) buf_consume(cipher, cipher->size);
    }
    bool is_done = c->finishing && !c->unencrypted.size;
    if (c->watch) loop_watch_want(c->watch, LOOP_READ | (c->output.size || is_done ? LOOP_WRITE : 0));
}

/* Returns false if the connection has ended. */
static bool read_some(struct short_conn *c)
{
    uint8_t bytes[READ_SIZE];
    uint8_t plain[READ_SIZE + TLS_ROOM];
    struct err err;
    ssize_t count = recv(c->fd, bytes, sizeof bytes, 0);
    if (count < 0 && (errno == EAGAIN || errno == EINTR)) return true;
    if (count <= 0) {
        end(c, count ? strerror(errno) : "the connection was closed", (struct slice){0});
        return false;
    }
    struct slice raw = slice_of(bytes, (size_t)count);
    size_t size = raw.size;
    int code = c->tls ? tls_input(c->tls, raw, plain, sizeof plain, &size, &err) : 0;
    buf_put(&c->input, c->tls ? plain : bytes, size);
    if (c->input.size > c->params.input_max) code = (int)err_set(&err, ERR_INVALID, "the peer sent too much");
    else if (size && !c->finishing) c->params.received(c->params.self, &c->input);
    prepare_output(c);
    if (!code) return true;
    (void)send(c->fd, c->output.data, c->output.size, MSG_NOSIGNAL); /* the TLS alert, if the socket takes it */
    end(c, err.text, raw);
    return false;
}

static void on_ready(void *self, unsigned events)
{
    struct short_conn *c = self;
    int error = events & LOOP_ERROR ? socket_error(c->fd) : 0;
    if (!error && events != LOOP_WRITE && !read_some(c)) return;
    if (!error && c->output.size) {
        ssize_t sent = send(c->fd, c->output.data, c->output.size, MSG_NOSIGNAL);
        if (sent > 0) buf_consume(&c->output, (size_t)sent);
        else if (errno != EAGAIN && errno != EINTR) error = errno;
    }
    if (error) end(c, strerror(error), (struct slice){0});
    else if (c->finishing && !c->output.size && !c->unencrypted.size) end(c, NULL, (struct slice){0});
    else prepare_output(c);
}

static struct short_conn *create(const struct short_conn_params *params)
{
    struct short_conn *c = mem_zalloc(sizeof *c);
    c->params = *params;
    c->fd = -1;
    c->failure = "no reply in time";
    c->deadline = loop_timer_open(params->loop, on_deadline, c);
    loop_timer_start(c->deadline, params->timeout_ms, 0);
    return c;
}

static void watch(struct short_conn *c)
{
    if (loop_watch_open(&c->watch, c->params.loop, c->fd, on_ready, c)) {
        c->watch = NULL;
        fail_soon(c, "the socket cannot be polled");
    }
    prepare_output(c);
}

struct short_conn *short_conn_accept(const struct short_conn_params *params, int fd)
{
    struct short_conn *c = create(params);
    c->fd = fd;
    watch(c);
    return c;
}

static void connect_to(void *self, const struct sockaddr *address, socklen_t size)
{
    struct short_conn *c = self;
    int on = 1;
    c->lookup = NULL;
    if (!size) {
        fail_soon(c, "the host name was not found");
        return;
    }
    c->fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (c->fd < 0 || (connect(c->fd, address, size) && errno != EINPROGRESS)) {
        fail_soon(c, strerror(errno));
        return;
    }
    setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    watch(c);
}

struct short_conn *short_conn_dial(const struct short_conn_params *params, const char *address)
{
    struct short_conn *c = create(params);
    struct socket_address parsed;
    struct sockaddr_storage storage;
    socklen_t size = 0;
    if (socket_address_parse(address, &parsed, NULL)) {
        fail_soon(c, "the address is invalid");
    } else if (socket_address_numeric(&parsed, &storage, &size)) {
        connect_to(c, (struct sockaddr *)&storage, size);
    } else {
        c->lookup = loop_lookup_start(params->loop, parsed.host, parsed.port, connect_to, c);
        if (!c->lookup) fail_soon(c, "the host name cannot be looked up");
    }
    return c;
}

void short_conn_secure(struct short_conn *c, struct tls *tls)
{
    c->tls = tls;
    prepare_output(c);
}

void short_conn_send(struct short_conn *c, struct slice bytes)
{
    buf_put_slice(c->tls ? &c->unencrypted : &c->output, bytes);
    prepare_output(c);
}

void short_conn_finish(struct short_conn *c)
{
    c->finishing = true;
    prepare_output(c);
}

void short_conn_abort(struct short_conn *c)
{
    end(c, "the connection was aborted", (struct slice){0});
}

int short_conn_fd(const struct short_conn *c)
{
    return c->fd;
}
