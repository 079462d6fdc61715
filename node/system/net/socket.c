/* A client's socket: one recv() and one send() per turn.
 *
 * An idle socket owns no buffer. Bytes are read onto the stack of the shard's thread, which is the one read buffer of
 * all its sockets; only what the session could not use yet (a part of a frame, or all of it while the session is
 * stalled) moves to the heap, and from NET_KEPT_MAX on nothing more is read. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "node/system/net/linger.h"
#include "node/system/net/socket_internal.h"
#include "replication/sys/tls.h"

_Static_assert((int)NET_ADDRESS_MAX >= (int)SOCKET_TEXT_MAX, "a socket's name fits");

enum { TLS_RECORD_BYTES_MAX = 17 << 10 };

static void on_ready(void *self, unsigned events);
static void read_some(struct net_socket *s);
static void keep(struct net_socket *s, const uint8_t *data, size_t size);
static void end_errno(struct net_socket *s, int error, const char *what);

static void name_ends(struct net_socket *s, const struct sockaddr_storage *peer)
{
    struct sockaddr_storage local;
    s->loopback = socket_end_is_local((const struct sockaddr *)peer);
    if (peer->ss_family) socket_end_text(peer, s->peer);
    if (socket_end(s->fd, false, &local)) socket_end_text(&local, s->local);
}

int net_socket_open(struct net_socket **out, struct uv_loop_s *loop, int fd, const struct net_entrance *entrance,
                    const struct net_socket_events *events, void *self, struct err *err)
{
    struct net_socket *s = mem_zalloc(sizeof *s);
    struct sockaddr_storage peer;
    int failed = loop_watch_open(&s->watch, loop, fd, on_ready, s);
    if (failed) {
        close(fd);
        mem_free(s);
        return (int)err_set_errno(err, failed, "register a client socket with the event loop");
    }
    s->loop = loop;
    s->entrance = entrance;
    s->events = events;
    s->self = self;
    s->fd = fd;
    s->read_enabled = true;
    if (!socket_end(fd, true, &peer)) peer.ss_family = 0;
    name_ends(s, &peer);
    s->stage = net_socket_expects_proxy(entrance, &peer) ? NET_STAGE_PROXY
               : entrance->tls                           ? NET_STAGE_TLS
                                                         : NET_STAGE_OPEN;
    if (s->stage == NET_STAGE_TLS) net_socket_tls_start(s);
    net_socket_watch(s);
    *out = s;
    return 0;
}

static void on_closer(void *self)
{
    (void)self;
}

/* The owner may still ask what went through it. */
static void on_closed(void *self)
{
    struct net_socket *s = self;
    s->events->closed(s->self);
    mem_free(s);
}

static void close_socket(struct net_socket *s, struct net_linger *linger, bool awaits_peer)
{
    if (s->closing) return;
    s->closing = true;
    s->out = NULL;
    buf_close(&s->kept);
    if (s->tls && !awaits_peer) net_socket_tls_close(s);
    loop_watch_close(s->watch);
    bool resets = net_socket_leave_budget(s);
    if (awaits_peer) net_linger_await_peer(linger, s->fd, s->tls);
    else if (linger && s->bytes_out && !resets) net_linger_add(linger, s->fd);
    else close(s->fd);
    s->tls = NULL;
    s->closer = loop_timer_open(s->loop, on_closer, s);
    loop_timer_close(s->closer, on_closed, s);
}

void net_socket_close(struct net_socket *s)
{
    close_socket(s, NULL, false);
}

void net_socket_close_lingering(struct net_socket *s, struct net_linger *linger)
{
    close_socket(s, linger, false);
}

void net_socket_close_after_peer(struct net_socket *s, struct net_linger *set)
{
    close_socket(s, set, !s->ended && !s->write_error && !s->buffers.must_reset && net_socket_flushed(s));
}

/* Returns how many bytes of the sequel were sent. */
static size_t send_with(struct net_socket *s, struct buf *bytes, struct slice sequel)
{
    struct iovec parts[] = {{bytes->data, bytes->size}, {(void *)sequel.data, sequel.size}};
    net_socket_limit_output(s, bytes->size + sequel.size);
    ssize_t sent = sequel.size ? sendmsg(s->fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, MSG_NOSIGNAL)
                               : send(s->fd, bytes->data, bytes->size, MSG_NOSIGNAL);
    if (sent < 0 && errno != EAGAIN && errno != EINTR) s->write_error = errno;
    if (sent <= 0) return 0;
    size_t taken = (size_t)sent > bytes->size ? (size_t)sent - bytes->size : 0;
    net_socket_count_output(s, (size_t)sent);
    buf_consume(bytes, (size_t)sent - taken);
    return taken;
}

bool net_socket_send(struct net_socket *s, struct buf *bytes)
{
    send_with(s, bytes, (struct slice){0});
    return !bytes->size;
}

size_t net_socket_write_with(struct net_socket *s, struct buf *out, struct slice sequel)
{
    if (s->closing || s->ended || s->write_error || !out->size) return 0;
    bool blocked = s->out != NULL;
    size_t taken = 0;
    s->out = out;
    if (blocked) return 0; /* the kernel is full; on_ready() goes on */
    if (s->tls) {
        net_socket_tls_write(s);
    } else {
        taken = send_with(s, out, sequel);
        if (!out->size) s->out = NULL;
    }
    s->wrote_part = !net_socket_flushed(s);
    if (s->wrote_part) net_socket_watch(s);
    return taken;
}

void net_socket_write(struct net_socket *s, struct buf *out)
{
    net_socket_write_with(s, out, (struct slice){0});
}

bool net_socket_flushed(const struct net_socket *s)
{
    return !s->out && !(s->tls && net_socket_tls_waits(s));
}

/* The kernel may have the beginning of a record, which is useless without the rest. */
size_t net_socket_withheld_bytes(const struct net_socket *s)
{
    return s->tls && net_socket_tls_waits(s) ? tls_ciphertext(s->tls)->size + TLS_RECORD_BYTES_MAX : 0;
}

void net_socket_read(struct net_socket *s, bool enabled)
{
    if (s->closing || s->read_enabled == enabled) return;
    s->read_enabled = enabled;
    net_socket_watch(s);
}

size_t net_socket_unread_bytes(const struct net_socket *s)
{
    int bytes = 0;
    return ioctl(s->fd, FIONREAD, &bytes) || bytes < 0 ? 0 : (size_t)bytes;
}

size_t net_socket_read_size(struct net_socket *s, size_t max)
{
    net_socket_allow_growth(s);
    return s->events->read_size ? s->events->read_size(s->self, max) : max;
}

void net_socket_mind_hangup(struct net_socket *s, bool enabled)
{
    if (s->closing || s->minds_hangup == enabled) return;
    s->minds_hangup = enabled;
    /* A peer that left with bytes that do not fit here cannot tell it: its kernel gives up, and answers with a reset
     * when it is asked. */
    if (enabled) setsockopt(s->fd, IPPROTO_TCP, TCP_KEEPIDLE, &(int){NET_KEEPALIVE_S}, sizeof(int));
    net_socket_watch(s);
}

void net_socket_poke(struct net_socket *s)
{
    if (s->closing || s->ended || !s->kept.size || s->stage != NET_STAGE_OPEN) return;
    struct buf kept = s->kept;
    s->kept = (struct buf){0};
    size_t used = s->events->data(s->self, kept.data, kept.size);
    if (!s->closing && used == 0) {
        s->kept = kept; /* nothing changed: no copy */
        return;
    }
    if (!s->closing) {
        keep(s, kept.data + used, kept.size - used);
        net_socket_watch(s);
    }
    buf_close(&kept);
}

const char *net_socket_peer(const struct net_socket *s)
{
    return s->peer;
}

bool net_socket_is_proxied(const struct net_socket *s)
{
    return s->is_proxied;
}

const char *net_socket_local(const struct net_socket *s)
{
    return s->local;
}

bool net_socket_is_loopback(const struct net_socket *s)
{
    return s->loopback;
}

bool net_socket_is_secure(const struct net_socket *s)
{
    return s->tls && s->stage == NET_STAGE_OPEN;
}

const struct tls *net_socket_tls(const struct net_socket *s)
{
    return s->tls;
}

uint64_t net_socket_silence_ms(const struct net_socket *s)
{
    struct tcp_info info;
    socklen_t size = sizeof info;
    if (getsockopt(s->fd, IPPROTO_TCP, TCP_INFO, &info, &size)) return 0; /* no TCP */
    return info.tcpi_last_ack_recv < info.tcpi_last_data_recv ? info.tcpi_last_ack_recv : info.tcpi_last_data_recv;
}

uint64_t net_socket_bytes_in(const struct net_socket *s)
{
    return s->bytes_in;
}

uint64_t net_socket_bytes_out(const struct net_socket *s)
{
    return s->bytes_out;
}

uint64_t net_socket_bytes_acked(const struct net_socket *s)
{
    int queued = 0;
    if (ioctl(s->fd, TIOCOUTQ, &queued) || queued < 0) return s->bytes_out;
    return (uint64_t)queued < s->bytes_out ? s->bytes_out - (uint64_t)queued : 0;
}

/* TLS answers some messages by itself (an update of its keys): who asks and does not read is not heard any more. */
static bool may_read(const struct net_socket *s)
{
    return s->read_enabled && s->kept.size < NET_KEPT_MAX &&
           !(s->tls && tls_ciphertext(s->tls)->size >= NET_TLS_OWED_MAX);
}

bool net_socket_is_paused(const struct net_socket *s)
{
    return !may_read(s);
}

void net_socket_watch(struct net_socket *s)
{
    unsigned wanted = 0;
    if (net_socket_is_paused(s)) net_socket_note_pause(s);
    if (!s->ended && may_read(s)) wanted |= LOOP_READ;
    else if (!s->ended && s->minds_hangup) wanted |= LOOP_HANGUP;
    if (!s->ended && !net_socket_flushed(s)) wanted |= LOOP_WRITE;
    loop_watch_want(s->watch, wanted);
}

void net_socket_write_rest(struct net_socket *s)
{
    bool owed = s->wrote_part;
    struct buf *out = s->out;
    s->out = NULL;
    if (out) net_socket_write(s, out);
    else net_socket_tls_write(s); /* the end of `out` may be encrypted and wait: then it is still owed */
    if (s->write_error) return;
    if (!net_socket_flushed(s)) {
        if (s->events->progressed) s->events->progressed(s->self);
        return;
    }
    s->wrote_part = false;
    net_socket_watch(s);
    if (owed && s->events->drained) s->events->drained(s->self);
}

/* Returns false if the owner does not want to know. */
static bool report_hangup(struct net_socket *s)
{
    if (!s->minds_hangup || !s->events->hung_up) return false;
    net_socket_mind_hangup(s, false);
    s->hung_up = true;
    s->events->hung_up(s->self);
    net_socket_poke(s);
    return true;
}

/* A peer that closes with unread bytes sends a reset. The kernel still has what came before that, perhaps a goodbye. */
static void end_broken(struct net_socket *s, int error, const char *what)
{
    enum { READS_MAX = 4 }; /* After `hung_up` there is no limit, because the owner only skims the bytes. */
    if (s->events->broken) s->events->broken(s->self);
    report_hangup(s);
    for (int reads = 0; s->events->hung_up && (s->hung_up || reads < READS_MAX); reads++) {
        if (!s->opened || s->closing || s->ended || !may_read(s)) break;
        uint64_t before = s->bytes_in;
        if (s->tls) net_socket_tls_read(s);
        else read_some(s);
        if (s->bytes_in == before) break;
    }
    if (!s->closing && !s->ended) end_errno(s, error, what);
}

static void on_ready(void *self, unsigned events)
{
    struct net_socket *s = self;
    if (s->ended) return;
    if (events & LOOP_ERROR) {
        int error = socket_error(s->fd);
        end_broken(s, error ? error : s->write_error ? s->write_error : ECONNRESET, "connection");
        return;
    }
    if ((events & LOOP_WRITE) && !net_socket_flushed(s) && !s->write_error) net_socket_write_rest(s);
    if (s->write_error && !s->closing) {
        end_broken(s, s->write_error, "write");
        return;
    }
    if ((events & LOOP_HANGUP) && !s->closing && !may_read(s)) {
        if (!report_hangup(s)) end_errno(s, 0, "hang-up");
        return;
    }
    if ((events & LOOP_READ) && !s->closing && may_read(s)) {
        if (s->tls) net_socket_tls_read(s);
        else read_some(s);
    }
}

static void read_some(struct net_socket *s)
{
    uint8_t buffer[NET_KEPT_MAX + NET_READ_SIZE];
    size_t size = s->kept.size, used = 0, allowed = net_socket_read_size(s, NET_READ_SIZE);
    if (size) memcpy(buffer, s->kept.data, size);
    ssize_t got = recv(s->fd, buffer + size, allowed, 0);
    if (got <= 0) {
        if (got == 0 || (errno != EAGAIN && errno != EINTR)) end_errno(s, got == 0 ? 0 : errno, "read");
        return;
    }
    net_socket_count_input(s, (size_t)got);
    size += (size_t)got;
    if (s->stage == NET_STAGE_PROXY) {
        used = net_socket_proxy_input(s, buffer, size);
        if (s->ended || s->closing) return;
        keep(s, buffer + used, s->stage == NET_STAGE_PROXY ? size : 0);
    }
    if (s->stage == NET_STAGE_OPEN && size > used) net_socket_offer(s, buffer + used, size - used);
    else if (s->stage == NET_STAGE_TLS) net_socket_tls_input(s, buffer + used, size - used);
    if (!s->closing) net_socket_watch(s);
}

void net_socket_offer(struct net_socket *s, const uint8_t *data, size_t size)
{
    if (!s->opened) {
        s->opened = true;
        s->events->opened(s->self);
        if (s->closing) return;
    }
    buf_clear(&s->kept);
    size_t used = s->events->data(s->self, data, size);
    CHECK(used <= size);
    if (!s->closing) keep(s, data + used, size - used);
}

static void keep(struct net_socket *s, const uint8_t *data, size_t size)
{
    buf_clear(&s->kept);
    if (size) buf_put(&s->kept, data, size);
    else buf_close(&s->kept);
}

void net_socket_end(struct net_socket *s, const struct err *err)
{
    report_hangup(s);
    s->ended = true;
    s->out = NULL;
    net_socket_watch(s);
    s->events->ended(s->self, err);
}

static void end_errno(struct net_socket *s, int error, const char *what)
{
    struct err err;
    if (error) err_set_errno(&err, error, "%s", what);
    net_socket_end(s, error ? &err : NULL);
}
