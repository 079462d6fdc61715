/* Gathers a message from its frames, and hands it to node/protocols/rules/publish.h.
 *
 * The common message (one body frame, all three frames in one read, the same exchange and key as the last) is never
 * copied here: its slices point into the input until the backend has packed them. */
#include "node/protocols/amqp/session/channel_internal.h"
#include "router/vhost_quota.h"

static void complete(struct channel *ch);
static void reset(struct channel *ch);

enum { CONTENT_HEADER_WEIGHT_AT = 2 };

bool channel_publish_begin(struct channel *ch, const struct amqp_method *m)
{
    struct amqp_session *s = ch->session;
    struct publishing *p = &ch->publishing;
    const struct amqp_basic_publish *publish = &m->basic_publish;
    /* Under a storage quota, the content header decides whether the message waits. */
    if (s->conn.alarm && !vhost_quota_is_reason(s->conn.alarm) && session_blocked(s)) return false;
    if (confirms_full(&ch->publisher.confirms)) return false;
    if (publish->immediate) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, "immediate=true");
        return true;
    }
    p->state = CONTENT_HEADER;
    p->mandatory = publish->mandatory;
    p->owned = false;
    p->exchange = publish->exchange;
    p->routing_key = publish->routing_key;
    p->properties = p->body = slice_of(NULL, 0);
    if (s->borrower && s->borrower != ch) channel_publish_own(s->borrower);
    s->borrower = ch;
    return true;
}

/* Puts bytes behind what the store has, and finds the slices again: exchange, key, properties, body. */
static void store(struct publishing *p, struct slice bytes, struct slice *member)
{
    buf_put_slice(&p->store, bytes);
    member->size += bytes.size;
    const uint8_t *at = p->store.data;
    p->exchange.data = at;
    p->routing_key.data = at += p->exchange.size;
    p->properties.data = at += p->routing_key.size;
    p->body.data = at + p->properties.size;
}

void channel_publish_own(struct channel *ch)
{
    struct publishing *p = &ch->publishing;
    if (p->owned || (p->state == CONTENT_NONE && !p->held)) return;
    struct publishing borrowed = *p;
    p->owned = true;
    p->exchange.size = p->routing_key.size = p->properties.size = p->body.size = 0;
    buf_clear(&p->store);
    buf_reserve(&p->store, 1); /* empty members have an address too */
    store(p, borrowed.exchange, &p->exchange);
    store(p, borrowed.routing_key, &p->routing_key);
    store(p, borrowed.properties, &p->properties);
    store(p, borrowed.body, &p->body);
}

void channel_publish_header(struct channel *ch, const struct amqp_frame *f)
{
    struct amqp_session *s = ch->session;
    struct publishing *p = &ch->publishing;
    struct amqp_content_header header;
    if (!amqp_content_header_decode(f->payload, &header)) {
        session_fail_frame(s, f, AMQP_FRAME_ERROR, "cannot decode");
        return;
    }
    if (f->payload.data[CONTENT_HEADER_WEIGHT_AT] | f->payload.data[CONTENT_HEADER_WEIGHT_AT + 1]) {
        session_fail(s, AMQP_UNEXPECTED_FRAME,
                     "expected content header for class %u, got non content header frame instead", AMQP_CLASS_BASIC);
        return;
    }
    if (header.class_id != AMQP_CLASS_BASIC) {
        session_fail(s, AMQP_UNEXPECTED_FRAME, "expected content header for class %u, got one for class %u instead",
                     AMQP_CLASS_BASIC, header.class_id);
        return;
    }
    struct refusal refusal;
    if (publish_check_size(&s->principal, header.body_size, &refusal) != RULE_DONE) {
        channel_refuse(ch, &refusal);
        return;
    }
    if (p->owned) store(p, header.properties, &p->properties);
    else p->properties = header.properties;
    p->body_size = header.body_size;
    p->state = CONTENT_BODY;
    p->is_expected = true;
    conn_expect(&s->conn, s->conn.expected_bytes + p->body_size);
    if (!header.body_size) complete(ch);
}

/* It is not copied again, but sent from where it is gathered (struct publish). */
static void gather_large(struct channel *ch, struct slice part)
{
    struct publishing *p = &ch->publishing;
    if (!p->large) {
        const struct backend *backend = ch->session->backend;
        size_t size = CHUNK_SPACE + p->body_size;
        channel_publish_own(ch);
        p->large = backend->large_blob ? backend->large_blob(backend->self, size) : blob_create(size);
        p->body = slice_of(p->large->data + CHUNK_SPACE, 0);
    }
    memcpy(p->large->data + CHUNK_SPACE + p->body.size, part.data, part.size);
    p->body.size += part.size;
    ch->session->reads_large = p->body.size < p->body_size;
}

void channel_publish_body(struct channel *ch, struct slice part)
{
    struct publishing *p = &ch->publishing;
    if (part.size > p->body_size - p->body.size) {
        session_fail(ch->session, AMQP_FRAME_ERROR,
                     "content body has at least %llu octets, but the content header declared %llu",
                     (unsigned long long)(p->body.size + part.size), (unsigned long long)p->body_size);
        return;
    }
    if (part.size == p->body_size) p->body = part; /* in one piece: it may stay where it is */
    else if (p->body_size >= SESSION_LARGE_MIN) gather_large(ch, part);
    else {
        channel_publish_own(ch);
        store(p, part, &p->body);
    }
    if (p->body.size == p->body_size) complete(ch);
}

static void stop_expecting(struct channel *ch)
{
    struct conn *conn = &ch->session->conn;
    struct publishing *p = &ch->publishing;
    if (!p->is_expected) return;
    p->is_expected = false;
    /* A small message that overtakes a large one on another channel does not end the reservation. */
    if (p->body_size < conn->expected_bytes / 2 && !p->large) conn->expected_bytes -= p->body_size;
    else conn_expect(conn, conn->expected_bytes - p->body_size);
}

void channel_publishing_close(struct channel *ch)
{
    stop_expecting(ch);
    buf_close(&ch->publishing.store);
    blob_unref(ch->publishing.large);
    ch->publishing = (struct publishing){0};
}

static void reset(struct channel *ch)
{
    struct publishing *p = &ch->publishing;
    stop_expecting(ch);
    p->state = CONTENT_NONE;
    p->held = false;
    blob_unref(p->large);
    p->large = NULL;
    if (ch->session->borrower == ch) ch->session->borrower = NULL;
    if (p->store.capacity > SESSION_CONTENT_KEPT_MAX) buf_close(&p->store);
}

/* The message waits, and is looked at again later: all of it is the channel's. */
static void keep(struct channel *ch)
{
    struct publishing *p = &ch->publishing;
    p->held = true;
    struct slice body = p->body;
    bool outside = p->owned && !p->large && body.size && body.data != p->properties.data + p->properties.size;
    channel_publish_own(ch);
    if (outside) { /* the head was kept earlier, the body is still in the input */
        p->body.size = 0;
        store(p, body, &p->body);
    }
}

static void send_return(struct channel *ch, const struct content *content)
{
    struct amqp_session *s = ch->session;
    struct amqp_delivery out = {
        .reply_code = AMQP_NO_ROUTE,
        .reply_text = slice_str("NO_ROUTE"),
        .exchange = content->exchange,
        .routing_key = content->routing_key,
        .properties = content->properties,
        .body = content->body,
    };
    amqp_return_put(&s->conn.output, ch->number, s->frame_max, &out);
    s->conn.sent_frames++;
}

void channel_publish_send(struct channel *ch, const struct outgoing *m)
{
    struct amqp_session *s = ch->session;
    if (!s->publish_check_ms) s->publish_check_ms = s->conn.now_ms + s->settings->publish_timeout_ms;
    /* A deduplication key may be free only because of an ack that the client sent before this message. */
    if ((m->publish.marks && m->publish.marks->key.size) || m->publish.half) session_settle_flush(s);
    if (publish_send(&ch->publisher, m, s->conn.now_ms)) session_mark_dirty(ch);
    if (publish_is_returned(m)) send_return(ch, &m->publish.content);
}

static void publish(struct channel *ch, const struct amqp_properties_brief *brief)
{
    const struct publishing *p = &ch->publishing;
    struct publish_request request = {.exchange = p->exchange,
                                      .routing_key = p->routing_key,
                                      .properties = p->properties,
                                      .body = p->body,
                                      .brief = brief,
                                      .reply_queue =
                                          ch->reply_consumer ? buf_slice(&ch->reply_queue) : (struct slice){0},
                                      .space = p->large,
                                      .mandatory = p->mandatory,
                                      .transactional = ch->tx.open != NULL,
                                      .is_relayed = ch->session->link_id || ch->session->is_foreign_shovel};
    struct publish_plan plan;
    struct refusal refusal;
    enum rule_result result = publish_prepare(&ch->publisher, &request, ch->session->conn.now_ms, &plan, &refusal);
    if (result == RULE_REFUSED && publish_confirm_timeout(&ch->publisher, &plan, ch->session->conn.now_ms)) {
        session_mark_dirty(ch);
        return;
    }
    if (result != RULE_DONE) {
        if (result == RULE_WAIT) keep(ch);
        channel_proceeds(ch, NULL, result, &refusal);
        return;
    }
    if (ch->session->is_foreign_shovel) plan.marks.producer.size = 0; /* It cannot keep sequences in order. */
    if (ch->tx.open) channel_tx_publish(ch, &plan.message);
    else channel_publish_send(ch, &plan.message);
    publish_plan_close(&plan);
}

/* The content is whole. */
static void complete(struct channel *ch)
{
    struct publishing *p = &ch->publishing;
    struct amqp_properties_brief brief;
    unsigned code = amqp_properties_brief(p->properties, &brief);
    if (code) session_fail(ch->session, (uint16_t)code, "cannot decode the properties of a message");
    else publish(ch, &brief);
    if (ch->state == CHANNEL_OPEN && !p->held) reset(ch);
    else p->state = CONTENT_NONE;
}

void channel_publish_again(struct channel *ch)
{
    ch->publishing.held = false;
    complete(ch);
}
