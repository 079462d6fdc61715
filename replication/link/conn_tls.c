/* A connection's bytes under TLS: encrypted when the kernel has taken what was encrypted before. */
#include <errno.h>
#include <sys/socket.h>
#include <sys/uio.h>

#include "replication/link/link_internal.h"

enum { RECORD_BYTES = 16 << 10 }; /* the most plaintext in a TLS record */

/* Plaintext that waits for more. Each record costs both nodes as much as encrypting several KiB, so the small head of a
 * frame shares one with its neighbours. */
struct record {
    size_t size;
    uint8_t bytes[RECORD_BYTES];
};

void link_conn_secure(struct link_conn *c)
{
    const struct link_params *params = &c->links->params;
    CHECK(!c->tls && !link_lanes_bytes(c));
    if (params->encryption) c->tls = link_encryption_start(params->encryption, c->dialled);
    else c->tls = c->dialled ? tls_connect(params->tls_dialler, NULL) : tls_accept(params->tls_listener);
}

/* False: the kernel is full, or the connection is gone. */
static bool write_ciphertext(struct link_conn *c)
{
    struct buf *cipher = tls_ciphertext(c->tls);
    struct iovec iovec = {cipher->data, cipher->size};
    size_t sent;
    if (!cipher->size) return true;
    if (c->blocked || !link_conn_write(c, &iovec, 1, cipher->size, &sent)) return false;
    buf_consume(cipher, sent);
    if (!cipher->size && cipher->capacity > LINK_SMALL_KEEP) buf_close(cipher);
    return !c->blocked;
}

/* Encrypts whole records, and leaves the rest in `record`. Returns false if the session has ended. */
static bool add_plaintext(struct tls *tls, struct record *record, const uint8_t *bytes, size_t size)
{
    size_t fitting = size < RECORD_BYTES - record->size ? size : RECORD_BYTES - record->size;
    memcpy(record->bytes + record->size, bytes, fitting);
    record->size += fitting;
    if (fitting == size) return true;
    if (!tls_output(tls, slice_of(record->bytes, RECORD_BYTES))) return false;
    record->size = (size - fitting) % RECORD_BYTES;
    memcpy(record->bytes, bytes + size - record->size, record->size);
    return tls_output(tls, slice_of(bytes + fitting, size - fitting - record->size));
}

static bool encrypt_some(struct link_conn *c)
{
    struct iovec iovecs[LINK_IOVECS_MAX];
    struct link_write w;
    struct record record;
    size_t done = 0;
    record.size = 0;
    link_lanes_choose(c, iovecs, &w);
    for (int i = 0; i < w.count && done < LINK_TLS_WRITE_SIZE; i++) {
        size_t part = iovecs[i].iov_len;
        if (part > LINK_TLS_WRITE_SIZE - done) part = LINK_TLS_WRITE_SIZE - done;
        if (!add_plaintext(c->tls, &record, iovecs[i].iov_base, part)) return false;
        done += part;
    }
    if (!tls_output(c->tls, slice_of(record.bytes, record.size))) return false;
    link_lanes_written(&w, done);
    c->flushed += done;
    return true;
}

void link_conn_tls_flush(struct link_conn *c)
{
    while (write_ciphertext(c) && link_conn_may_flush(c) && tls_is_open(c->tls))
        if (!encrypt_some(c)) {
            link_conn_cut(c, "the TLS session has ended");
            return;
        }
    if (c->state != LINK_GONE) link_conn_want(c);
}

/* A listener that refuses says so before TLS begins. */
static bool is_plain_refusal(const struct link_conn *c, struct slice bytes)
{
    struct link_frame f;
    return c->dialled && !tls_is_open(c->tls) && link_frame_peek(bytes, LINK_HANDSHAKE_MAX, &f) == LINK_FRAME_WHOLE &&
           f.type == LINK_REFUSE && link_frame_intact(slice_of(bytes.data, LINK_FRAME_HEAD + f.size));
}

static void fail(struct link_conn *c, int code, const struct err *err)
{
    write_ciphertext(c); /* the alert */
    if (c->state == LINK_GONE) return;
    bool peer_left = code == ERR_CLOSED;
    if (c->state == LINK_HELLO_SENT && !peer_left && c->links->params.encryption) {
        link_handshake_lacks_key(c);
        return;
    }
    if (c->state != LINK_UP && !peer_left)
        link_peer_note(c->peer, LINK_WARN, "link refused node=%u why=\"%s\"", c->peer->node, err->text);
    link_conn_cut(c, peer_left ? "closed by the peer" : err->text);
}

static void take_plaintext(struct link_conn *c, uint8_t *bytes, size_t kept, size_t got)
{
    size_t part = c->into_left < got ? c->into_left : got;
    if (part) memcpy(c->into, bytes + kept, part);
    link_conn_take(c, bytes + part, kept, got);
}

void link_conn_tls_read(struct link_conn *c)
{
    uint8_t cipher[LINK_TLS_READ_SIZE], plain[LINK_REST_MAX + LINK_TLS_READ_SIZE + TLS_ROOM];
    struct err err;
    size_t kept = c->rest.size, got;
    ssize_t n = recv(c->fd, cipher, sizeof cipher, 0);
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) return;
    if (n <= 0) {
        link_conn_cut(c, n == 0 ? "closed by the peer" : strerror(errno));
        return;
    }
    struct slice bytes = slice_of(cipher, (size_t)n);
    if (is_plain_refusal(c, bytes)) {
        link_handshake_frame(c, LINK_REFUSE, link_frame_payload(bytes));
        return;
    }
    if (kept) memcpy(plain, c->rest.data, kept);
    bool was_up = c->state == LINK_UP;
    int code = tls_input(c->tls, bytes, plain + kept, sizeof plain - kept, &got, &err);
    if (got) take_plaintext(c, plain, kept, got);
    if (c->state == LINK_GONE) return;
    if (code) fail(c, code, &err);
    else if (!was_up || tls_ciphertext(c->tls)->size) link_conn_flush(c); /* Frames wait for the end of the turn. */
}
