/* Subscriptions to streams, and queue browsers. */
#include "node/protocols/rules/log_offset.h"
#include "node/protocols/stomp/session_internal.h"

enum rule_result stomp_reader_check(struct stomp_session *s, const struct stomp_consumer *consumer,
                                    struct backend_reader *position, struct refusal *refusal)
{
    struct slice name = buf_slice(&s->request.queue_name);
    struct amqp_value offset;
    struct log_filter filter;
    const char *key;
    char reason[LOG_FILTER_WHY_MAX];
    bool no_ack = consumer->ack_mode == STOMP_ACK_AUTO;
    if (amqp_table_find(consumer->arguments, SELECTOR_ARGUMENT, &offset))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "a stream does not support the header 'selector'");
    if (stream_reader_check_prefetch(&s->principal, name, consumer->prefetch, no_ack, refusal) != RULE_DONE)
        return RULE_REFUSED;
    if (!log_filter_read(consumer->arguments, &filter, &key, reason))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid header '%s': %s", key, reason);
    position->from = LOG_NEXT;
    if (amqp_table_find(consumer->arguments, "x-stream-offset", &offset) &&
        !log_offset_parse(&offset, &position->from, &position->value))
        return rule_refuse(
            refusal, REFUSED_PRECONDITION,
            "invalid header 'x-stream-offset': expected first, last, next, offset=N or timestamp=SECONDS");
    return RULE_DONE;
}

void stomp_reader_open(struct stomp_session *s, struct stomp_subscription *sub, struct backend_reader *position)
{
    const char *key;
    char reason[LOG_FILTER_WHY_MAX];
    sub->reader = mem_zalloc(sizeof *sub->reader);
    CHECK(log_filter_read(buf_slice(&sub->arguments), &sub->reader->filter, &key, reason));
    list_append(&s->readers, &sub->reading);
    position->id = sub->id;
    position->group = sub->group;
    position->queue = sub->queue;
    stream_reader_open(sub->reader, &s->publisher, *position);
}

void stomp_browser_open(struct stomp_session *s, struct stomp_subscription *sub, struct queue_browser *browser)
{
    sub->reader = mem_zalloc(sizeof *sub->reader);
    sub->reader->browser = browser;
    list_append(&s->readers, &sub->reading);
    deliveries_flush(&s->deliveries);
    queue_browser_start(browser, sub->id);
}

void stomp_reader_close(struct stomp_subscription *sub)
{
    if (!sub->reader) return;
    list_remove(&sub->reading);
    stream_reader_close(sub->reader);
    mem_free(sub->reader);
    sub->reader = NULL;
}

struct stream_reader *stomp_idle_reader(struct session *session, uint16_t channel, uint32_t id)
{
    const struct stomp_subscription *sub = map_u64_get(&stomp_of(session)->subscriptions, id);
    return channel == STOMP_CHANNEL && sub ? sub->reader : NULL;
}

void stomp_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next)
{
    struct stream_reader *reader = stomp_idle_reader(session, channel, id);
    (void)next;
    if (reader) stream_reader_receive(reader, piece);
}

static void deliver(struct stomp_session *s, struct stomp_subscription *sub)
{
    struct session_delivery d = {.consumer = sub->id};
    struct backend_reads reads = {0};
    struct log_message m;
    while (sub->unacked_count < sub->prefetch && conn_wants_deliveries(&s->conn.session) &&
           stream_reader_next(sub->reader, buf_slice(&sub->queue_name), &m, &d.content)) {
        d.place = m.offset;
        d.blob = sub->reader->range.bytes.blob;
        stomp_send_message(s, sub, &d);
        reads.deliver++;
    }
    if (reads.deliver) s->backend->count_reads(s->backend->self, sub->queue, &reads);
}

static void browse(struct stomp_session *s, struct stomp_subscription *sub)
{
    struct session_delivery d;
    size_t limit = sub->prefetch ? sub->prefetch : DELIVERIES_UNBOUNDED_MAX;
    while (sub->unacked_count < limit && conn_wants_deliveries(&s->conn.session) &&
           queue_browser_next(sub->reader->browser, &d))
        stomp_send_message(s, sub, &d);
    queue_browser_pause(sub->reader->browser);
    if (sub->has_browsed_all || !queue_browser_has_ended(sub->reader->browser)) return;
    sub->has_browsed_all = true;
    stomp_send_browser_end(s, sub);
}

void stomp_readers_deliver(struct stomp_session *s)
{
    LIST_FOR(&s->readers, link) {
        struct stomp_subscription *sub = LIST_ITEM(link, struct stomp_subscription, reading);
        if (!s->channel || s->cancelled || sub->state != STOMP_ATTACHED) continue;
        (sub->reader->browser ? browse : deliver)(s, sub);
        if (!sub->reader->has_stopped || sub->unacked_count) continue;
        stomp_fail(s, "Unreadable messages", STREAM_READER_UNREADABLE, STREAM_READER_UNREADABLE_ARG(sub->reader));
        return;
    }
}
