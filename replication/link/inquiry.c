#include "replication/link/inquiry.h"

#include <sys/random.h>
#include <unistd.h>

#include "replication/link/link_internal.h"
#include "replication/sys/short_conn.h"

enum step { AWAIT_HELLO, AWAIT_PROOF, AWAIT_PAYLOAD, FINISHED };

static const char older_release[] = "it runs an older release; upgrade it first";
static const char not_a_handshake[] = "the reply is not a Warren peer handshake";

struct inquiries {
    struct inquiries_params params;
    struct list all;
    unsigned accepted;
};

struct inquiry {
    struct inquiries *set;
    struct list link;
    struct short_conn *conn;
    enum step step;
    bool is_encrypted; /* with a key from the secret */
    struct buf hello, peer_hello;
    struct buf payload; /* of a dialler: the request, and later the reply */
    struct err failure;
    void (*done)(void *arg, const struct err *failure, struct slice reply); /* NULL: the peer has dialled */
    void *arg;
};

static void send_frame(struct inquiry *q, uint8_t type, struct slice payload)
{
    struct buf frame = {0};
    link_frame_put(&frame, type, payload);
    short_conn_send(q->conn, buf_slice(&frame));
    buf_close(&frame);
}

/* Node ID 0 and a group count of 0 make a version below feature level 7 send a refusal, by which we recognise it. */
static void send_hello(struct inquiry *q)
{
    const struct inquiries_params *p = &q->set->params;
    struct link_hello hello = {.tls = p->tls_dialler != NULL,
                               .level = LINK_LEVEL_OF_ENCRYPTION,
                               .wants_encryption = link_encryption_is_wanted(p->encryption),
                               .address = slice_str(p->address)};
    CHECK(getrandom(hello.nonce, sizeof hello.nonce, 0) == sizeof hello.nonce);
    link_hello_encode(&q->hello, &hello);
    send_frame(q, LINK_HELLO, buf_slice(&q->hello));
}

static void finish(struct inquiry *q)
{
    q->step = FINISHED;
    short_conn_finish(q->conn);
}

static void refuse(struct inquiry *q, const char *why)
{
    struct buf payload = {0};
    link_refusal_encode(&payload, LINK_REFUSED_INQUIRY, why);
    send_frame(q, LINK_REFUSE, buf_slice(&payload));
    buf_close(&payload);
    err_set(&q->failure, ERR_REFUSED, "%s", why);
    if (q->set->params.refused) q->set->params.refused(q->set->params.self, why);
    finish(q);
}

static struct link_handshake handshake_of(const struct inquiry *q)
{
    return (struct link_handshake){.secret = q->set->params.secret,
                                   .old_secret = q->set->params.old_secret,
                                   .hello = buf_slice(&q->hello),
                                   .peer_hello = buf_slice(&q->peer_hello),
                                   .is_dialler = q->done != NULL};
}

static void send_proof(struct inquiry *q, enum link_secret accepted)
{
    struct link_handshake h = handshake_of(q);
    struct buf proof = {0};
    link_secrets_prove(&proof, &h, accepted);
    send_frame(q, LINK_PROOF, buf_slice(&proof));
    buf_close(&proof);
}

/* Returns the node ID of the peer that has dialled. */
static uint8_t read_peer(const struct inquiry *q, char address[static LINK_NAME_MAX + 1])
{
    struct link_hello hello;
    CHECK(link_hello_decode(buf_slice(&q->peer_hello), &hello) == 0);
    if (!link_told_address(short_conn_fd(q->conn), hello.address, address)) *address = '\0';
    return hello.node;
}

static void take_proof(struct inquiry *q, struct slice proof)
{
    const struct inquiries_params *p = &q->set->params;
    struct link_handshake h = handshake_of(q);
    char address[LINK_NAME_MAX + 1];
    enum link_secret accepted = link_secrets_check(&h, proof);
    q->step = AWAIT_PAYLOAD;
    if (accepted == LINK_SECRET_NONE) {
        refuse(q, LINK_SECRET_DIFFERS);
    } else if (q->done) {
        send_frame(q, LINK_INQUIRY, buf_slice(&q->payload));
    } else if (!read_peer(q, address)) {
        send_proof(q, accepted);
    } else {
        if (p->dialled && *address) p->dialled(p->self, address);
        finish(q);
    }
}

static void take_payload(struct inquiry *q, struct slice payload)
{
    char address[LINK_NAME_MAX + 1];
    buf_close(&q->payload);
    if (q->done) {
        buf_put_slice(&q->payload, payload);
    } else {
        read_peer(q, address);
        q->set->params.asked(q->set->params.self, payload, address, &q->payload);
        CHECK(q->payload.size <= INQUIRY_PAYLOAD_MAX);
        send_frame(q, LINK_INQUIRY, buf_slice(&q->payload));
    }
    finish(q);
}

static void take_refusal(struct inquiry *q, struct slice payload)
{
    uint8_t kind = 0;
    char why[LINK_REFUSAL_MAX + 1] = "";
    if (link_refusal_decode(payload, &kind, why) && kind == LINK_REFUSED_WRONG)
        err_set(&q->failure, ERR_VERSION, "%s", older_release);
    else err_set(&q->failure, ERR_REFUSED, "%s", why);
}

static void begin_encryption(struct inquiry *q)
{
    q->is_encrypted = true;
    short_conn_secure(q->conn, link_encryption_start(q->set->params.encryption, q->done != NULL));
}

static void take_hello(struct inquiry *q, struct slice payload)
{
    struct link_hello hello;
    bool is_hello = !link_hello_decode(payload, &hello);
    enum link_protection needed = link_encryption_choose(q->set->params.encryption, &hello);
    if (!is_hello) {
        err_set(&q->failure, ERR_NOT_FOUND, "%s", not_a_handshake);
        finish(q);
    } else if (needed == LINK_PEER_TOO_OLD) {
        err_set(&q->failure, ERR_VERSION, "%s", older_release);
        finish(q);
    } else if (needed == LINK_ENCRYPTED && !q->is_encrypted) {
        refuse(q, LINK_ENCRYPTION_MISSING);
    } else {
        buf_put_slice(&q->peer_hello, payload);
        send_proof(q, LINK_SECRET_NONE);
        q->step = AWAIT_PROOF;
    }
}

/* Bytes that follow ENCRYPT in plain text would pass for encrypted ones, so that frame must be the last. */
static void take_frame(struct inquiry *q, uint8_t type, struct slice payload, bool is_last)
{
    if (q->step == AWAIT_HELLO && type == LINK_ENCRYPT && is_last && !q->is_encrypted && q->set->params.encryption) {
        begin_encryption(q);
    } else if (q->step == AWAIT_HELLO && type == LINK_HELLO) {
        take_hello(q, payload);
    } else if (q->step == AWAIT_PROOF && type == LINK_PROOF) {
        take_proof(q, payload);
    } else if (q->step == AWAIT_PAYLOAD && type == LINK_INQUIRY) {
        take_payload(q, payload);
    } else {
        if (type == LINK_REFUSE) take_refusal(q, payload);
        else err_set(&q->failure, ERR_NOT_FOUND, "%s", not_a_handshake);
        finish(q);
    }
}

/* Returns the size of the frame at the front of `bytes`, or 0 if it is incomplete. A damaged frame gets type 0. */
static size_t peek_frame(struct slice bytes, uint8_t *type, struct slice *payload)
{
    struct link_frame frame;
    enum link_frame_state state = link_frame_peek(bytes, INQUIRY_PAYLOAD_MAX, &frame);
    *type = 0;
    *payload = (struct slice){0};
    if (state != LINK_FRAME_WHOLE) return state == LINK_FRAME_PARTIAL ? 0 : bytes.size;
    bytes.size = LINK_FRAME_HEAD + (size_t)frame.size;
    if (link_frame_intact(bytes)) *type = frame.type;
    *payload = link_frame_payload(bytes);
    return bytes.size;
}

static void on_received(void *self, struct buf *input)
{
    struct inquiry *q = self;
    uint8_t type = 0;
    struct slice payload;
    while (q->step != FINISHED) {
        size_t size = peek_frame(buf_slice(input), &type, &payload);
        if (!size) return;
        take_frame(q, type, payload, size == input->size);
        buf_consume(input, size);
    }
}

static void on_ended(void *self, const char *why, struct slice raw)
{
    struct inquiry *q = self;
    uint8_t type = 0;
    struct slice payload;
    if (q->step != FINISHED) {
        if (q->is_encrypted && raw.size && q->step != AWAIT_PAYLOAD) why = LINK_SECRET_DIFFERS;
        /* A listener refuses before TLS begins. */
        if (peek_frame(raw, &type, &payload) && type == LINK_REFUSE) take_refusal(q, payload);
        else err_set(&q->failure, raw.size ? ERR_REFUSED : ERR_NOT_FOUND, "%s", why);
        if (!q->done && raw.size && q->set->params.refused) q->set->params.refused(q->set->params.self, why);
    }
    list_remove(&q->link);
    if (q->done) q->done(q->arg, q->failure.code ? &q->failure : NULL, buf_slice(&q->payload));
    else q->set->accepted--;
    buf_close(&q->hello);
    buf_close(&q->peer_hello);
    buf_close(&q->payload);
    mem_free(q);
}

static struct inquiry *create(struct inquiries *set, struct short_conn_params *params)
{
    struct inquiry *q = mem_zalloc(sizeof *q);
    q->set = set;
    list_append(&set->all, &q->link);
    *params = (struct short_conn_params){.loop = set->params.loop,
                                         .timeout_ms = INQUIRY_TIMEOUT_MS,
                                         .input_max = LINK_FRAME_HEAD + INQUIRY_PAYLOAD_MAX,
                                         .self = q,
                                         .received = on_received,
                                         .ended = on_ended};
    return q;
}

void inquiry_accept(struct inquiries *set, int fd, struct slice hello)
{
    struct short_conn_params params;
    struct link_hello h;
    if (set->accepted == INQUIRIES_ACCEPTED_MAX || link_hello_decode(hello, &h)) {
        close(fd);
        return;
    }
    struct inquiry *q = create(set, &params);
    set->accepted++;
    q->conn = short_conn_accept(&params, fd);
    q->step = AWAIT_PROOF;
    buf_put_slice(&q->peer_hello, hello);
    if (h.tls != (set->params.tls_listener != NULL)) {
        refuse(q, "cluster.ssl differs: TLS is enabled on only one of the two nodes");
        return;
    }
    enum link_protection needed = link_encryption_choose(set->params.encryption, &h);
    if (needed == LINK_PEER_TOO_OLD) {
        refuse(q, "the cluster is at a feature level that the joining node does not support; upgrade that node");
        return;
    }
    if (needed == LINK_ENCRYPTED) {
        send_frame(q, LINK_ENCRYPT, (struct slice){0});
        begin_encryption(q);
    }
    if (h.tls) short_conn_secure(q->conn, tls_accept(set->params.tls_listener));
    send_hello(q);
}

void inquiry_send(struct inquiries *set, const char *address, struct slice request,
                  void (*done)(void *arg, const struct err *failure, struct slice reply), void *arg)
{
    struct short_conn_params params;
    struct inquiry *q = create(set, &params);
    q->done = done;
    q->arg = arg;
    buf_put_slice(&q->payload, request);
    q->conn = short_conn_dial(&params, address);
    send_hello(q);
    if (set->params.tls_dialler) short_conn_secure(q->conn, tls_connect(set->params.tls_dialler, NULL));
}

struct inquiries *inquiries_open(const struct inquiries_params *params)
{
    struct inquiries *set = mem_zalloc(sizeof *set);
    set->params = *params;
    list_init(&set->all);
    return set;
}

void inquiries_close(struct inquiries *set)
{
    LIST_FOR_SAFE(&set->all, link) short_conn_abort(LIST_ITEM(link, struct inquiry, link)->conn);
    mem_free(set);
}
