/* One connection's bytes: frames are cut out of what one read brought, and what a turn sends leaves in one write.
 *
 * Reading: bytes arrive on the stack. The whole frames of a read are copied once, into one blob of exactly their size
 * that their receivers share; so a receiver that keeps a small frame for long pins little else. What has not come whole
 * and is large (a frame in one piece, or a piece of one) is read to where it belongs, without a copy. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/hash.h"
#include "replication/link/link_internal.h"

#ifndef TCP_RTO_MIN_US
#define TCP_RTO_MIN_US 45 /* Linux 6.15 */
#endif

enum { RETRANSMIT_MIN_US = 20000 };

static void on_ready(void *self, unsigned events);
static void read_some(struct link_conn *c);
static bool take_rest(struct link_conn *c, size_t *got);
static size_t take_frames(struct link_conn *c, const uint8_t *data, size_t size);
static void keep_rest(struct link_conn *c, const uint8_t *data, size_t size);

/* A leader that loses packets keeps its leadership while one follower still hears it. TCP's timeout begins at 200 ms and
 * doubles, so a few losses in a row would stop the other nodes' clients for seconds. A kernel may refuse either option. */
static void retransmit_promptly(int fd)
{
    setsockopt(fd, IPPROTO_TCP, TCP_RTO_MIN_US, &(int){RETRANSMIT_MIN_US}, sizeof(int));
    setsockopt(fd, IPPROTO_TCP, TCP_THIN_LINEAR_TIMEOUTS, &(int){1}, sizeof(int));
}

struct link_conn *link_conn_open(struct links *l, struct link_peer *peer, int fd, bool dialled, enum link_state state)
{
    struct link_conn *c = mem_zalloc(sizeof *c);
    int unsent_max = LINK_UNSENT_MAX;
    setsockopt(fd, IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_max, sizeof unsent_max);
    retransmit_promptly(fd);
    link_large_open(&c->large);
    if (loop_watch_open(&c->watch, l->params.loop, fd, on_ready, c)) {
        close(fd);
        mem_free(c);
        return NULL;
    }
    c->join.memory = l->params.bulk_memory;
    c->links = l;
    c->peer = peer;
    c->fd = fd;
    c->dialled = dialled;
    c->state = state;
    list_append(&l->conns, &c->link);
    list_init(&c->dirty_link);
    l->pending++;
    loop_watch_want(c->watch, state == LINK_CONNECTING ? LOOP_WRITE : LOOP_READ);
    return c;
}

void link_conn_move(struct link_conn *c, enum link_state to)
{
    static const bool permitted[LINK_STATES][LINK_STATES] = {
        [LINK_CONNECTING] = {[LINK_HELLO_SENT] = true, [LINK_GONE] = true},
        [LINK_HELLO_SENT] = {[LINK_PROOF_SENT] = true, [LINK_UP] = true, [LINK_GONE] = true},
        [LINK_PROOF_SENT] = {[LINK_UP] = true, [LINK_GONE] = true},
        [LINK_UP] = {[LINK_GONE] = true},
    };
    CHECK(permitted[c->state][to]);
    if (c->state < LINK_UP) c->links->pending--;
    if (to < LINK_UP) c->links->pending++;
    c->state = to;
}

void link_conn_end(struct link_conn *c, int error, const char *why)
{
    if (c->state == LINK_GONE) return;
    bool was_up = c->state == LINK_UP;
    link_conn_move(c, LINK_GONE);
    if (c->process) tokens_disconnect(c->links->params.tokens, c->peer->node, c->process);
    loop_watch_close(c->watch);
    close(c->fd);
    list_remove(&c->link);
    list_append(&c->links->gone, &c->link);
    list_remove(&c->dirty_link);
    link_lanes_close(c);
    if (was_up && why) link_peer_note(c->peer, LINK_WARN, "link cut node=%u why=\"%s\"", c->peer->node, why);
    link_peer_lost(c, error);
}

void link_conn_cut(struct link_conn *c, const char *why)
{
    link_conn_end(c, 0, why);
}

void link_conn_free(struct link_conn *c)
{
    CHECK(c->state == LINK_GONE);
    list_remove(&c->link);
    tls_close(c->tls);
    blob_unref(c->big);
    link_join_close(&c->join);
    buf_close(&c->rest);
    buf_close(&c->hello);
    buf_close(&c->peer_hello);
    buf_close(&c->peer_offer);
    mem_free(c);
}

void link_conn_put(struct link_conn *c, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                   uint32_t count)
{
    if (c->dirty_link.next == &c->dirty_link) list_append(&c->links->dirty, &c->dirty_link);
    if (link_lanes_bytes(c) > LINK_QUEUE_MAX) c->overrun = true; /* cut later: the sender is in the middle of something */
    if (c->overrun) return;
    bool small = link_frame_size(head, parts, count) <= LINK_WHOLE_MAX;
    if (c->state != LINK_UP) link_out_put(&c->urgent, type, head, parts, count); /* in front of what `up` sends */
    else if (way == LINK_URGENT && small) link_out_put(&c->urgent, type, head, parts, count);
    else if (small && !link_large_has(&c->large, way)) link_out_put(&c->out, type, head, parts, count);
    else link_large_put(&c->large, way, c->out.put, type, head, parts, count);
}

bool link_conn_may_flush(const struct link_conn *c)
{
    return c->flushed < LINK_FLUSH_BYTES && link_lanes_ready(c);
}

void link_conn_want(struct link_conn *c)
{
    bool more = link_lanes_ready(c) && (!c->tls || tls_is_open(c->tls));
    if (c->large.paused) link_resume_soon(c->links);
    loop_watch_want(c->watch, LOOP_READ | (c->blocked || more ? LOOP_WRITE : 0u));
}

void link_conn_flush(struct link_conn *c)
{
    struct iovec iovecs[LINK_IOVECS_MAX];
    list_remove(&c->dirty_link);
    c->flushed = 0;
    link_lanes_begin(c);
    if (c->overrun) {
        link_conn_cut(c, "the send queue is full because the peer is not reading");
        return;
    }
    if (c->tls) {
        link_conn_tls_flush(c);
        return;
    }
    while (!c->blocked && link_conn_may_flush(c)) {
        struct link_write w;
        size_t sent;
        link_lanes_choose(c, iovecs, &w);
        if (!w.bytes) break;
        if (!link_conn_write(c, iovecs, w.count, w.bytes, &sent)) return;
        link_lanes_written(&w, sent);
        c->flushed += sent;
    }
    link_conn_want(c);
}

/* One write; false: the connection is gone. */
bool link_conn_write(struct link_conn *c, struct iovec *iovecs, int count, size_t bytes, size_t *sent)
{
    struct msghdr message = {.msg_iov = iovecs, .msg_iovlen = (size_t)count};
    ssize_t n;
    do n = sendmsg(c->fd, &message, MSG_NOSIGNAL);
    while (n < 0 && errno == EINTR);
    if (n < 0 && errno != EAGAIN) {
        link_conn_end(c, 0, strerror(errno));
        return false;
    }
    c->written = true;
    *sent = n < 0 ? 0 : (size_t)n;
    c->blocked = *sent < bytes;
    return true;
}

void link_conn_tick(struct link_conn *c)
{
    c->ticks++;
    if (c->state != LINK_UP) {
        if (c->ticks > LINK_HANDSHAKE_TICKS) link_conn_end(c, 0, NULL);
        return;
    }
    if (c->ticks > LINK_SILENCE_TICKS) {
        link_conn_cut(c, "timed out: the peer sent no data");
        return;
    }
    if (!c->tls && link_handshake_is_too_old(c)) {
        link_conn_cut(c, "the peer runs an older release than the cluster's feature level allows");
        return;
    }
    bool written = c->written;
    c->written = false;
    if (written || link_lanes_bytes(c)) return;
    link_conn_put(c, LINK_URGENT, LINK_PING, slice_of(NULL, 0), NULL, 0);
    link_conn_flush(c);
    c->written = false;
}

static void on_ready(void *self, unsigned events)
{
    struct link_conn *c = self;
    if (c->state == LINK_CONNECTING) {
        int error = socket_error(c->fd);
        if (error || (events & LOOP_ERROR)) link_conn_end(c, error ? error : ECONNABORTED, NULL);
        else link_handshake_start(c);
        return;
    }
    if (events & LOOP_ERROR) {
        int error = socket_error(c->fd);
        link_conn_end(c, 0, error ? strerror(error) : "socket error");
        return;
    }
    if (events & LOOP_WRITE) {
        c->blocked = false;
        link_conn_flush(c);
    }
    if (!(events & LOOP_READ) || c->state == LINK_GONE) return;
    if (c->tls) link_conn_tls_read(c);
    else read_some(c);
}

static void read_some(struct link_conn *c)
{
    uint8_t scratch[LINK_REST_MAX + LINK_READ_SIZE];
    size_t kept = c->rest.size;
    if (kept) memcpy(scratch, c->rest.data, kept);
    struct iovec iovecs[2] = {{c->into, c->into_left}, {scratch + kept, LINK_READ_SIZE}};
    ssize_t n = readv(c->fd, c->into_left ? iovecs : iovecs + 1, c->into_left ? 2 : 1);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (n <= 0) {
        link_conn_end(c, 0, n == 0 ? "closed by the peer" : strerror(errno));
        return;
    }
    link_conn_take(c, scratch, kept, (size_t)n);
}

/* What c->into was to get of `got` is there already. */
void link_conn_take(struct link_conn *c, uint8_t *bytes, size_t kept, size_t got)
{
    c->ticks = c->state == LINK_UP ? 0 : c->ticks;
    if (c->into_left && !take_rest(c, &got)) return;
    size_t used = take_frames(c, bytes, kept + got);
    if (c->state != LINK_GONE) keep_rest(c, bytes + used, kept + got - used);
}

/* A piece is where it belongs. False: the connection is gone. */
static bool joined(struct link_conn *c, uint8_t slot, uint32_t size)
{
    struct links *l = c->links;
    struct link_joined whole;
    if (!link_join_add(&c->join, slot, size, &whole)) {
        const struct link_joined *f = &c->join.slots[slot];
        if (l->params.coming && !l->closing)
            l->params.coming(l->params.self, c->peer->node, f->type, slice_of(f->blob->data, f->filled));
        return c->state != LINK_GONE;
    }
    if (!l->closing) l->params.frame(l->params.self, c->peer->node, whole.type, whole.blob, 0, whole.blob->size);
    blob_unref(whole.blob);
    return c->state != LINK_GONE;
}

static void take_piece(struct link_conn *c, uint8_t type, struct slice payload)
{
    struct link_place place;
    if (!link_join_place(&c->join, type, payload, (uint32_t)payload.size, &place)) {
        link_conn_cut(c, "received a fragment that belongs to no frame");
        return;
    }
    uint32_t size = (uint32_t)payload.size - place.head;
    memcpy(place.to, payload.data + place.head, size);
    joined(c, place.slot, size);
}

/* Hands one whole frame to whom it concerns. False: the connection is gone. */
static bool give(struct link_conn *c, struct blob *blob, size_t offset, struct slice frame)
{
    struct links *l = c->links;
    uint8_t type = frame.data[LINK_FRAME_HEAD - 1];
    struct slice payload = link_frame_payload(frame);
    if (!link_frame_intact(frame)) {
        link_conn_cut(c, "received a frame with a wrong checksum");
    } else if (c->state != LINK_UP) {
        link_handshake_frame(c, type, payload);
    } else if (type < LINK_OWN_TYPES) {
        uint32_t at = (uint32_t)(offset + LINK_FRAME_HEAD);
        if (!l->closing) l->params.frame(l->params.self, c->peer->node, type, blob, at, (uint32_t)payload.size);
    } else if (type == LINK_FIRST || type == LINK_NEXT) {
        take_piece(c, type, payload);
    } else if (type == LINK_EPOCH && payload.size == sizeof c->epoch) {
        memcpy(&c->epoch, payload.data, sizeof c->epoch);
        c->peer->past.epoch = c->epoch;
    } else if (type != LINK_PING) {
        link_conn_cut(c, "received a frame of an unknown type");
    }
    return c->state != LINK_GONE;
}

static bool piece_is_intact(const struct link_conn *c)
{
    uint32_t checksum, size = c->piece.size;
    uint8_t head = c->piece.place.head;
    memcpy(&checksum, c->piece.head, sizeof checksum);
    struct hash_stream *h = hash_stream_create();
    hash_stream_add(h, c->piece.head + LINK_CHECKSUM_FROM, LINK_FRAME_HEAD - LINK_CHECKSUM_FROM + head);
    hash_stream_add(h, c->piece.place.to, size);
    return checksum == (uint32_t)hash_stream_finish(h);
}

/* False: there is nothing more to do with this read. */
static bool take_rest(struct link_conn *c, size_t *got)
{
    size_t part = c->into_left < *got ? c->into_left : *got;
    c->into += part;
    c->into_left -= part;
    *got -= part;
    if (c->into_left) return false;
    c->into = NULL;
    if (!c->big) {
        if (piece_is_intact(c)) return joined(c, c->piece.place.slot, c->piece.size);
        link_conn_cut(c, "received a frame with a wrong checksum");
        return false;
    }
    struct blob *blob = c->big;
    c->big = NULL;
    bool alive = give(c, blob, 0, slice_of(blob->data, blob->size));
    blob_unref(blob);
    return alive;
}

/* Where the last whole frame ends. */
static size_t whole_frames(struct slice bytes)
{
    struct link_frame f;
    size_t at = 0;
    while (link_frame_peek(slice_of(bytes.data + at, bytes.size - at), LINK_FRAME_MAX, &f) == LINK_FRAME_WHOLE)
        at += LINK_FRAME_HEAD + f.size;
    return at;
}

/* Of the frames in `bytes`, the first of which is for a user: where those end. */
static size_t user_frames(struct slice bytes)
{
    struct link_frame f;
    size_t at = 0;
    while (link_frame_peek(slice_of(bytes.data + at, bytes.size - at), LINK_FRAME_MAX, &f) == LINK_FRAME_WHOLE &&
           f.type < LINK_OWN_TYPES)
        at += LINK_FRAME_HEAD + f.size;
    return at;
}

static size_t take_frames(struct link_conn *c, const uint8_t *data, size_t size)
{
    struct link_frame f;
    size_t whole = whole_frames(slice_of(data, size)), at = 0, from = 0, to = 0; /* the blob has from .. to */
    struct blob *blob = NULL;
    bool alive = true, was_plain = !c->tls;
    while (at < whole && alive) {
        link_frame_peek(slice_of(data + at, whole - at), LINK_FRAME_MAX, &f);
        size_t frame_size = LINK_FRAME_HEAD + f.size;
        if (at >= to && f.type < LINK_OWN_TYPES && c->state == LINK_UP) {
            blob_unref(blob);
            from = at;
            to = at + user_frames(slice_of(data + at, whole - at));
            blob = blob_copy(data + from, to - from);
        }
        bool in_blob = at < to;
        const uint8_t *frame = in_blob ? blob->data + (at - from) : data + at;
        alive = give(c, in_blob ? blob : NULL, in_blob ? at - from : 0, slice_of(frame, frame_size));
        at += frame_size;
        if (alive && was_plain && c->tls && at < size) { /* These bytes would pass for encrypted ones. */
            link_conn_cut(c, NULL);
            alive = false;
        }
    }
    blob_unref(blob);
    return whole;
}

/* The start of a piece: the rest is read to where it belongs. */
static void begin_piece(struct link_conn *c, const struct link_frame *f, const uint8_t *data, size_t size)
{
    struct slice payload = slice_of(data + LINK_FRAME_HEAD, size - LINK_FRAME_HEAD);
    struct link_place *place = &c->piece.place;
    if (!link_join_place(&c->join, f->type, payload, f->size, place)) {
        link_conn_cut(c, "received a fragment that belongs to no frame");
        return;
    }
    size_t have = payload.size - place->head;
    memcpy(c->piece.head, data, LINK_FRAME_HEAD + place->head);
    memcpy(place->to, payload.data + place->head, have);
    c->piece.size = f->size - place->head;
    c->into = place->to + have;
    c->into_left = c->piece.size - have;
}

static void keep_rest(struct link_conn *c, const uint8_t *data, size_t size)
{
    struct link_frame f;
    uint32_t size_max = c->state == LINK_UP ? LINK_FRAME_MAX : LINK_HANDSHAKE_MAX;
    enum link_frame_state state = link_frame_peek(slice_of(data, size), size_max, &f);
    buf_clear(&c->rest);
    if (state == LINK_FRAME_TOO_BIG) {
        link_conn_cut(c, "received a frame that is too large");
        return;
    }
    bool piece = (f.type == LINK_FIRST || f.type == LINK_NEXT) && c->state == LINK_UP;
    if (piece && size >= LINK_FRAME_HEAD + LINK_FIRST_HEAD) {
        begin_piece(c, &f, data, size);
        size = 0;
    } else if (f.size > LINK_OWN_BLOB_MIN && !piece) {
        c->big = blob_create(LINK_FRAME_HEAD + f.size);
        memcpy(c->big->data, data, size);
        c->into = c->big->data + size;
        c->into_left = c->big->size - size;
        size = 0;
    }
    if (size) buf_put(&c->rest, data, size);
    else buf_close(&c->rest);
}
