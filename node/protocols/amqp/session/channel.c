/* A channel: its life, and which function a method goes to. */
#include "node/protocols/amqp/session/channel_internal.h"
#include "router/vhost_quota.h"

static void content_frame(struct channel *ch, const struct amqp_frame *f);
static void dispatch(struct channel *ch, const struct amqp_method *m);

static void mark_as_link(struct channel *ch, bool ordered)
{
    const struct amqp_session *s = ch->session;
    if (!s->offers_links) return;
    s->backend->link(s->backend->self, ch->backend, s->link_id, ordered);
    if (ordered) ch->publisher.retries = true;
}

struct channel *channel_open(struct amqp_session *s, uint16_t number)
{
    struct channel *ch = mem_zalloc(sizeof *ch);
    ch->session = s;
    ch->number = number;
    ch->next_delivery_tag = 1;
    ch->deliveries.publisher = &ch->publisher;
    list_init(&ch->dirty_link);
    list_init(&ch->held);
    list_init(&ch->log_places);
    map_str_guard(&ch->consumer_tags);
    session_place_channel(s, number, ch);
    s->channel_count++;
    s->open_channel_count++;
    ch->stats.channels_opened = 1;
    ch->backend = s->backend->channel_open(s->backend->self, number);
    mark_as_link(ch, false);
    publisher_init(&ch->publisher, &s->principal, ch->backend, number, &ch->stats, &ch->counts);
    return ch;
}

void channel_release(struct channel *ch)
{
    struct amqp_session *s = ch->session;
    if (ch->state == CHANNEL_CLOSING) return;
    ch->state = CHANNEL_CLOSING;
    s->open_channel_count--;
    channel_held_give_back(ch, NULL);
    conn_finish_auto_acks(&s->conn, &ch->deliveries);
    deliveries_flush(&ch->deliveries); /* what the client acked is acked, before the rest is requeued */
    log_places_store(ch);
    ch->parting = !s->backend->channel_close(s->backend->self, ch->backend);
    s->conn.partings += ch->parting;
    ch->backend = NULL;
    if (s->borrower == ch) s->borrower = NULL;
    if (s->stalled_channel == ch->number || (ch->declares_ahead && !s->stalled_channel)) s->conn.stalled = false;
    s->declares_ahead -= ch->declares_ahead;
    ch->declares_ahead = 0;
    list_remove(&ch->dirty_link);
    ch->dirty = false;
    channel_consumers_close(ch);
    log_places_close(ch);
    deliveries_close(&ch->deliveries);
    publisher_close(&ch->publisher);
    if (ch->tx.open) transaction_close(ch->tx.open);
    channel_publishing_close(ch);
    ch->question.kind = QUESTION_NONE; /* its buffers stay: the method in hand may be read from them */
}

void channel_free(struct channel *ch)
{
    struct amqp_session *s = ch->session;
    channel_release(ch);
    channel_question_close(&ch->question);
    buf_close(&ch->question.name);
    buf_close(&ch->question.held);
    buf_close(&ch->question.after);
    buf_close(&ch->reply_queue);
    buf_close(&ch->last_word);
    session_place_channel(s, ch->number, NULL);
    s->channel_count--;
    ch->stats.channels_closed++;
    if (!s->closed) s->closed = mem_zalloc(sizeof *s->closed);
    session_stats_add(&s->closed->stats, &ch->stats);
    counts_keep(&s->closed->counts, &ch->counts);
    counts_close(&ch->counts);
    buf_close(&ch->last_queue);
    mem_free(ch->tx.open);
    mem_free(ch);
}

void channel_send(struct channel *ch, const struct amqp_method *m)
{
    amqp_method_put(&ch->session->conn.output, ch->number, m);
    ch->session->conn.sent_frames++;
}

void channel_send_empty(struct channel *ch, unsigned number)
{
    struct amqp_method m = amqp_method_of(number);
    channel_send(ch, &m);
}

/* False: the connection failed. As in RabbitMQ no method is named then. */
static bool may_open_another(struct amqp_session *s)
{
    uint16_t class_id = s->class_id, method_id = s->method_id;
    s->class_id = s->method_id = 0;
    if (s->open_channel_count >= s->channel_max) {
        session_fail(s, AMQP_NOT_ALLOWED, "number of channels opened (%u) has reached the negotiated channel_max (%u)",
                     s->open_channel_count, s->channel_max);
        return false;
    }
    struct refusal refusal;
    if (access_check_channel_limit(&s->principal, &refusal) != RULE_DONE) {
        session_fail(s, refusal.code, "%s", refusal_reason(&refusal));
        return false;
    }
    s->class_id = class_id;
    s->method_id = method_id;
    return true;
}

/* A frame for a number that is not open: channel.open, or an error of the connection. */
static void first_frame(struct amqp_session *s, const struct amqp_frame *f)
{
    struct amqp_method m = {0};
    unsigned code = f->type == AMQP_FRAME_METHOD ? amqp_method_decode(f->payload, &m) : 0;
    s->class_id = m.class_id;
    s->method_id = m.method_id;
    if (f->type != AMQP_FRAME_METHOD)
        session_fail(s, AMQP_UNEXPECTED_FRAME, "expected method frame, got non method frame instead");
    else if (code) session_fail_method(s, f, (uint16_t)code);
    else if (!amqp_method_texts_are_valid(&m)) session_fail_text(s, f);
    else if (amqp_method_number(&m) != AMQP_CHANNEL_OPEN)
        session_fail(s, AMQP_CHANNEL_ERROR, "expected 'channel.open'");
    else if (may_open_another(s)) channel_send_empty(channel_open(s, f->channel), AMQP_CHANNEL_OPEN_OK);
}

/* After a close was sent only the client's close and close-ok count. */
static void closing_frame(struct channel *ch, const struct amqp_frame *f)
{
    struct amqp_method m;
    if (f->type != AMQP_FRAME_METHOD || amqp_method_decode(f->payload, &m)) return;
    if (amqp_method_number(&m) == AMQP_CHANNEL_CLOSE) channel_send_empty(ch, AMQP_CHANNEL_CLOSE_OK);
    else if (amqp_method_number(&m) == AMQP_CHANNEL_CLOSE_OK) channel_free(ch);
}

/* An alarm stops bodies, or many channels could go on filling the memory. A storage quota lets the commits and rollbacks
 * of half messages pass, because they may be the only way to free space. Their replies take space, though. */
static bool alarm_applies(const struct channel *ch, const struct amqp_frame *f)
{
    const char *alarm = ch->session->conn.alarm;
    struct amqp_content_header header;
    struct amqp_properties_brief brief;
    struct amqp_half half;
    if (f->type == AMQP_FRAME_BODY) return ch->publishing.state == CONTENT_BODY;
    if (f->type != AMQP_FRAME_HEADER || ch->publishing.state != CONTENT_HEADER) return false;
    if (!vhost_quota_is_reason(alarm) || !amqp_content_header_decode(f->payload, &header) || header.body_size) return true;
    if (amqp_properties_brief(header.properties, &brief) || amqp_half_read(brief.headers, &half)) return true;
    return half.verb <= AMQP_HALF_KEEP || (brief.reply_to.size && vhost_quota_is_far_above(alarm));
}

bool channel_frame(struct amqp_session *s, const struct amqp_frame *f)
{
    struct channel *ch = session_channel(s, f->channel);
    struct amqp_method m;
    if (!ch) {
        first_frame(s, f);
        return true;
    }
    if (ch->parting || ch->question.kind) return false;
    if (ch->state == CHANNEL_CLOSING) {
        closing_frame(ch, f);
        return true;
    }
    if (ch->declares_ahead && !channel_queue_may_follow(ch, f)) return false;
    if (f->type != AMQP_FRAME_METHOD || ch->publishing.state != CONTENT_NONE) {
        if (s->conn.alarm && alarm_applies(ch, f) && session_blocked(s)) return false;
        content_frame(ch, f);
        return true;
    }
    unsigned code = amqp_method_decode(f->payload, &m);
    s->class_id = m.class_id;
    s->method_id = m.method_id;
    if (code == AMQP_NOT_IMPLEMENTED) session_fail(s, AMQP_NOT_IMPLEMENTED, "unknown method");
    else if (code) session_fail_method(s, f, (uint16_t)code);
    else if (amqp_method_number(&m) == AMQP_BASIC_PUBLISH) return channel_publish_begin(ch, &m);
    else if (!amqp_method_texts_are_valid(&m)) session_fail_text(s, f);
    else if (!(amqp_method_flags(m.class_id, m.method_id) & AMQP_FROM_CLIENT))
        session_fail(s, AMQP_COMMAND_INVALID, "unimplemented method");
    else if (amqp_method_number(&m) == AMQP_TX_COMMIT && !channel_tx_may_commit(ch)) return false;
    else channel_method(ch, &m);
    return true;
}

static void content_frame(struct channel *ch, const struct amqp_frame *f)
{
    struct amqp_session *s = ch->session;
    uint8_t expected = ch->publishing.state;
    if (expected != CONTENT_NONE) {
        s->class_id = AMQP_CLASS_BASIC;
        s->method_id = (uint16_t)AMQP_BASIC_PUBLISH;
    }
    if (expected == CONTENT_HEADER && f->type == AMQP_FRAME_HEADER) channel_publish_header(ch, f);
    else if (expected == CONTENT_BODY && f->type == AMQP_FRAME_BODY) channel_publish_body(ch, f->payload);
    else if (expected == CONTENT_HEADER)
        session_fail(s, AMQP_UNEXPECTED_FRAME,
                     "expected content header for class %u, got non content header frame instead", AMQP_CLASS_BASIC);
    else if (expected == CONTENT_BODY)
        session_fail(s, AMQP_UNEXPECTED_FRAME, "expected content body, got non content body frame instead");
    else session_fail(s, AMQP_UNEXPECTED_FRAME, "expected method frame, got non method frame instead");
}

void channel_method(struct channel *ch, const struct amqp_method *m)
{
    switch (amqp_method_number(m)) {
    case AMQP_BASIC_ACK:
        channel_acks_settle(ch, m->basic_ack.delivery_tag, m->basic_ack.multiple, SETTLE_ACK);
        return;
    case AMQP_BASIC_NACK:
        channel_acks_settle(ch, m->basic_nack.delivery_tag, m->basic_nack.multiple,
                            m->basic_nack.requeue ? SETTLE_REQUEUE : SETTLE_REJECT);
        return;
    case AMQP_BASIC_REJECT:
        channel_acks_settle(ch, m->basic_reject.delivery_tag, false,
                            m->basic_reject.requeue ? SETTLE_FAIL : SETTLE_REJECT);
        return;
    default:
        deliveries_flush(&ch->deliveries); /* the queues see what this channel did in the order it did it */
        dispatch(ch, m);
        return;
    }
}

static void channel_flow(struct channel *ch, bool active)
{
    if (!active) {
        channel_fail(ch, AMQP_NOT_IMPLEMENTED, "active=false");
        return;
    }
    struct amqp_method ok = amqp_method_of(AMQP_CHANNEL_FLOW_OK);
    ok.channel_flow.active = true;
    channel_send(ch, &ok);
}

static void access_request(struct channel *ch)
{
    struct amqp_method ok = amqp_method_of(AMQP_ACCESS_REQUEST_OK);
    ok.access_request_ok.ticket = 1;
    channel_send(ch, &ok);
}

static void confirm_select(struct channel *ch, bool no_wait)
{
    if (ch->tx.open) {
        channel_fail(ch, AMQP_PRECONDITION_FAILED, "cannot switch from tx to confirm mode");
        return;
    }
    confirms_enable(&ch->publisher.confirms);
    mark_as_link(ch, true);
    if (!no_wait) channel_send_empty(ch, AMQP_CONFIRM_SELECT_OK);
}

static void dispatch(struct channel *ch, const struct amqp_method *m)
{
    switch (amqp_method_number(m)) {
    case AMQP_CHANNEL_OPEN:
        channel_fail(ch, AMQP_CHANNEL_ERROR, "second 'channel.open' seen");
        break;
    case AMQP_CHANNEL_CLOSE:
        channel_acks_leave(ch, m->close.reply_code);
        channel_part(ch, NULL);
        break;
    case AMQP_CHANNEL_FLOW:
        channel_flow(ch, m->channel_flow.active);
        break;
    case AMQP_ACCESS_REQUEST:
        access_request(ch);
        break;
    case AMQP_EXCHANGE_DECLARE:
        channel_exchange_declare(ch, m);
        break;
    case AMQP_EXCHANGE_DELETE:
        channel_exchange_delete(ch, m);
        break;
    case AMQP_EXCHANGE_BIND:
        channel_exchange_bind(ch, m, false);
        break;
    case AMQP_EXCHANGE_UNBIND:
        channel_exchange_bind(ch, m, true);
        break;
    case AMQP_QUEUE_DECLARE:
        channel_queue_declare(ch, m);
        break;
    case AMQP_QUEUE_BIND:
        channel_queue_bind(ch, m);
        break;
    case AMQP_QUEUE_UNBIND:
        channel_queue_unbind(ch, m);
        break;
    case AMQP_QUEUE_PURGE:
        channel_queue_purge(ch, m);
        break;
    case AMQP_QUEUE_DELETE:
        channel_queue_delete(ch, m);
        break;
    case AMQP_BASIC_QOS:
        channel_basic_qos(ch, m);
        break;
    case AMQP_BASIC_CONSUME:
        channel_basic_consume(ch, m);
        break;
    case AMQP_BASIC_CANCEL:
        channel_basic_cancel(ch, m);
        break;
    case AMQP_BASIC_GET:
        channel_basic_get(ch, m);
        break;
    case AMQP_BASIC_RECOVER:
    case AMQP_BASIC_RECOVER_ASYNC:
        channel_basic_recover(ch, m);
        break;
    case AMQP_BASIC_PARK:
        channel_acks_park(ch, &m->basic_park);
        break;
    case AMQP_CONFIRM_SELECT:
        confirm_select(ch, m->confirm_select.no_wait);
        break;
    case AMQP_TX_SELECT:
        channel_tx_select(ch);
        break;
    case AMQP_TX_COMMIT:
        channel_tx_commit(ch);
        break;
    case AMQP_TX_ROLLBACK:
        channel_tx_rollback(ch);
        break;
    default:
        /* Among them close-ok that nobody asked for, and cancel-ok: the server cancels with nowait. */
        channel_fail(ch, AMQP_COMMAND_INVALID, "unimplemented method");
        break;
    }
}
