/* Subscriptions to streams. A reader holds one range of the stream's batches, and requests the next when it is used up. */
#include "node/access/rules/log_offset.h"
#include "node/protocols/amqp/session/log_filter.h"
#include "node/protocols/common/log_line.h"
#include "node/protocols/stomp/session_internal.h"

enum { RANGE_BYTES = 128 << 10 };

struct stomp_reader {
    struct list link; /* In the session's `readers`. */
    struct stomp_subscription *subscription;
    struct log_filter filter; /* It borrows from the subscription's arguments. */
    struct blob *blob;        /* A reference to the bytes of `range`; NULL: there is no range. */
    struct run_piece range;
    uint32_t next_batch;
    struct log_line_reader batch;
    uint64_t offset; /* Earlier messages are skipped. */
    bool requested;
};

enum rule_result stomp_reader_check(struct stomp_session *s, const struct stomp_consumer *consumer,
                                    struct backend_reader *position, struct refusal *refusal)
{
    struct slice name = buf_slice(&s->request.queue_name), vhost = access_vhost(&s->principal);
    struct amqp_value offset;
    struct log_filter filter;
    const char *key;
    char reason[LOG_FILTER_WHY_MAX];
    if (!consumer->prefetch)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "consumer prefetch count is not set for stream queue '%.*s' in vhost '%.*s'",
                           SLICE_ARG(name), SLICE_ARG(vhost));
    if (consumer->ack_mode == STOMP_ACK_AUTO)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED,
                           "automatic acknowledgement not supported by stream queue '%.*s' in vhost '%.*s'",
                           SLICE_ARG(name), SLICE_ARG(vhost));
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
    struct stomp_reader *r = sub->reader = mem_zalloc(sizeof *r);
    r->subscription = sub;
    r->offset = position->from == LOG_OFFSET ? position->value : 0;
    CHECK(log_filter_read(buf_slice(&sub->arguments), &r->filter, &key, reason));
    list_append(&s->readers, &r->link);
    position->id = sub->id;
    position->group = sub->group;
    position->queue = sub->queue;
    position->bytes = RANGE_BYTES;
    s->backend->read(s->backend->self, s->channel, position);
}

void stomp_reader_begin(struct stomp_reader *r, uint64_t offset)
{
    if (offset > r->offset) r->offset = offset;
}

uint64_t stomp_reader_offset(const struct stomp_reader *r)
{
    return r->offset;
}

void stomp_reader_close(struct stomp_subscription *sub)
{
    if (!sub->reader) return;
    list_remove(&sub->reader->link);
    blob_unref(sub->reader->blob);
    mem_free(sub->reader);
    sub->reader = NULL;
}

void stomp_piece(struct session *session, uint16_t channel, uint32_t id, struct part piece, uint64_t next)
{
    const struct stomp_subscription *sub = map_u64_get(&stomp_of(session)->subscriptions, id);
    struct stomp_reader *r = sub ? sub->reader : NULL;
    (void)next;
    if (channel != STOMP_CHANNEL || !r || r->blob) return;
    r->requested = false;
    if (!run_piece_open(piece, &r->range)) return;
    r->blob = blob_ref(piece.blob);
    r->next_batch = 0;
    r->batch = (struct log_line_reader){0};
}

static bool next_message(struct stomp_reader *r, struct log_message *m)
{
    if (!r->blob) return false;
    while (!log_line_next(&r->batch, m)) {
        if (r->next_batch == r->range.lines) {
            blob_unref(r->blob);
            r->blob = NULL;
            return false;
        }
        struct run_line batch = run_piece_line(&r->range, r->next_batch++);
        if (!(batch.flags & RUN_FILTERED) || log_filter_fits(&r->filter, batch.filter, batch.flags & RUN_UNVALUED))
            log_line_open(&r->batch, &r->range, &batch);
    }
    return true;
}

static void deliver(struct stomp_session *s, struct stomp_reader *r)
{
    struct stomp_subscription *sub = r->subscription;
    struct backend_reads reads = {0};
    struct log_message m;
    while (sub->unacked_count < sub->prefetch && conn_wants_deliveries(&s->conn.session) && next_message(r, &m)) {
        if (m.offset < r->offset) continue;
        r->offset = m.offset + 1;
        struct session_delivery d = {.consumer = sub->id, .place = m.offset};
        log_message_read(&m, buf_slice(&sub->queue_name), &s->properties, &d.content);
        struct slice headers = log_filter_see(&r->filter, d.content.properties, &s->table);
        if (!log_filter_takes(&r->filter, headers, !d.content.exchange.data)) continue;
        stomp_send_message(s, sub, &d);
        reads.deliver++;
    }
    if (reads.deliver) s->backend->count_reads(s->backend->self, sub->queue, &reads);
}

void stomp_readers_deliver(struct stomp_session *s)
{
    LIST_FOR(&s->readers, link) {
        struct stomp_reader *r = LIST_ITEM(link, struct stomp_reader, link);
        while (s->channel && !s->cancelled && r->subscription->state == STOMP_ATTACHED && !r->requested) {
            deliver(s, r);
            if (r->blob) break;
            r->requested = true;
            s->backend->read_more(s->backend->self, s->channel, r->subscription->id);
        }
    }
}
