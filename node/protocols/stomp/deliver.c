/* The MESSAGE frame. */
#include "node/protocols/stomp/headers.h"
#include "node/protocols/stomp/session_internal.h"
#include "node/queue/content/amqp10_content.h"

void stomp_deliver(struct session *session, uint16_t channel, const struct session_delivery *d)
{
    struct stomp_session *s = stomp_of(session);
    if (channel != STOMP_CHANNEL || s->conn.phase != CONN_RUNNING) return;
    struct stomp_subscription *sub = map_u64_get(&s->subscriptions, d->consumer);
    if (sub) stomp_attached(s, sub);
    if (sub) stomp_send_message(s, sub, d);
    else deliveries_settle(&s->deliveries, d->group, d->dseq, SETTLE_UNSEEN);
}

static void put_message_id(struct stomp_session *s, const char *prefix, const struct stomp_subscription *sub)
{
    struct buf *out = &s->conn.output;
    stomp_put(out, prefix);
    stomp_put_escaped(out, buf_slice(&sub->tag));
    stomp_put(out, "@@");
    buf_put_slice(out, buf_slice(&s->id));
    stomp_put(out, "@@");
    stomp_put_integer(out, (int64_t)s->acks.last_number);
    buf_put_u8(out, '\n');
}

void stomp_send_message(struct stomp_session *s, struct stomp_subscription *sub, const struct session_delivery *d)
{
    struct buf *out = &s->conn.output;
    struct slice id = stomp_subscription_id(sub);
    struct content content = d->content;
    struct buf unwrapped = {0};
    content_unwrap_text(&content, s->principal.settings->text_bodies, &unwrapped);
    size_t start = out->size;
    uint64_t position = conn_output_end(&s->conn);
    s->acks.last_number++;
    stomp_put(out, "MESSAGE\n");
    if (id.data) stomp_put_header(out, slice_str("subscription"), id);
    stomp_destination_put(out, s->settings->topic_exchange, d->content.exchange, d->content.routing_key);
    put_message_id(s, "message-id:", sub);
    stomp_put(out, d->redelivered ? "redelivered:true\n" : "redelivered:false\n");
    if (s->version == STOMP_1_2 && sub->ack_mode != STOMP_ACK_AUTO) put_message_id(s, "ack:", sub);
    if (sub->reader && !sub->reader->browser) stomp_headers_put(out, content.properties, "x-stream-offset", d->place);
    else stomp_headers_put(out, content.properties, d->redelivered ? "x-delivery-count" : NULL, d->delivery_count);
    if (conn_is_large(content.body)) {
        buf_printf(out, "content-length:%zu\n\n", content.body.size);
        conn_emit_with_body(&s->conn, start, conn_hold_body(&s->conn, d, content.body), slice_of("\0\n", 2));
    } else {
        stomp_put_body(out, content.body);
        conn_emit(&s->conn, start);
    }
    if (unwrapped.data) buf_close(&unwrapped);
    conn_delivered(&s->conn);
    deliveries_count(&s->deliveries, d, sub->queue, sub->counts, sub->ack_mode == STOMP_ACK_AUTO);
    if (sub->ack_mode == STOMP_ACK_AUTO) conn_auto_ack(&s->conn, &s->deliveries, d->group, d->dseq, position);
    else stomp_acks_track(s, sub, d);
}

void stomp_send_browser_end(struct stomp_session *s, const struct stomp_subscription *sub)
{
    struct buf *out = &s->conn.output;
    struct slice id = stomp_subscription_id(sub);
    size_t start = out->size;
    s->acks.forgotten = ++s->acks.last_number; /* The client may acknowledge it or not. */
    stomp_put(out, "MESSAGE\nbrowser:end\n");
    if (id.data) stomp_put_header(out, slice_str("subscription"), id);
    stomp_destination_put(out, s->settings->topic_exchange, slice_str(""), buf_slice(&sub->queue_name));
    put_message_id(s, "message-id:", sub);
    if (s->version == STOMP_1_2 && sub->ack_mode != STOMP_ACK_AUTO) put_message_id(s, "ack:", sub);
    stomp_put_body(out, slice_str(""));
    conn_emit(&s->conn, start);
}
