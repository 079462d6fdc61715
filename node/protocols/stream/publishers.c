/* Publishers: from frames to batches of a log, and back to lists of ids. */
#include "base/circular.h"
#include "node/formats/amqp10/delay.h"
#include "node/protocols/rules/object_budget.h"
#include "node/protocols/stream/message.h"
#include "node/protocols/stream/session_internal.h"

enum { BATCHES_SMALLEST = 16, LIST_OVERHEAD = 4 + 2 + 2 + 1 + 4 /* size, key, version, publisher, count */ };

static struct stream_batch *batch_at(const struct stream_session *s, uint64_t tag)
{
    return &s->batches[tag & (s->batch_capacity - 1)];
}

static bool has_reference(const struct stream_session *s, const struct queue_record *q, struct slice reference)
{
    for (size_t i = 0; i < STREAM_IDS; i++) {
        const struct stream_publisher *p = s->publishers[i];
        if (p && p->to.queue == q->id && slice_equal(slice_of(p->reference, p->reference_size), reference)) return true;
    }
    return false;
}

bool stream_declare_publisher(struct stream_session *s, const struct stream_frame *f)
{
    struct slice reference = f->text;
    bool handled;
    if (s->publishers[f->id] || reference.size > STREAM_NAME_MAX || s->conn.alarm)
        return stream_refuse_invalid(s, f, AUTH_WRITE);
    const struct queue_record *q = stream_use(s, f, AUTH_WRITE, &handled);
    if (!q) return handled;
    if (reference.size && has_reference(s, q, reference)) {
        stream_answer(s, f, STREAM_PRECONDITION_FAILED);
        return true;
    }
    struct refusal refusal;
    if (object_admit(&s->principal, OBJECT_PUBLISHER, &refusal) != RULE_DONE)
        return stream_refuse(s, f, RULE_REFUSED, &refusal);
    struct stream_publisher *p = mem_zalloc(sizeof *p);
    stream_target_set(&p->to, q);
    p->serial = ++s->publisher_serial;
    p->reference_size = (uint8_t)reference.size;
    if (reference.size) memcpy(p->reference, reference.data, reference.size);
    s->publishers[f->id] = p;
    stream_answer(s, f, STREAM_OK);
    return true;
}

bool stream_delete_publisher(struct stream_session *s, const struct stream_frame *f)
{
    bool there = s->publishers[f->id];
    mem_free(s->publishers[f->id]);
    s->publishers[f->id] = NULL;
    stream_answer(s, f, there ? STREAM_OK : STREAM_PUBLISHER_DOES_NOT_EXIST);
    return true;
}

bool stream_query_sequence(struct stream_session *s, const struct stream_frame *f)
{
    struct refusal refusal;
    enum rule_result result = access_check_read_or_write(&s->principal, RESOURCE_QUEUE, f->stream, &refusal);
    if (result != RULE_DONE) return stream_refuse(s, f, result, &refusal);
    const struct queue_record *q = stream_find(s, f->stream);
    if (!q)
        return stream_refuse(s, f, declare_refuse_missing(&s->principal, RESOURCE_QUEUE, f->stream, &refusal),
                             &refusal);
    if (f->text.size > STREAM_NAME_MAX) { /* No publisher can have this reference, so its sequence is 0. */
        stream_answer(s, f, STREAM_OK);
        return true;
    }
    uint32_t group = q->group;
    uint64_t id = q->id;
    stream_ask(s, f, f->stream);
    s->backend->recall(s->backend->self, s->channel, group, id, LOG_PRODUCER, f->text);
    return true;
}

/* --- publishing --- */

/* Sends a PublishConfirm or PublishError, in several frames if its items do not fit into the agreed frame size. */
static void send_list(struct stream_session *s, struct stream_frame *f, struct slice items, size_t item_size)
{
    size_t per_frame = s->frame_max >= LIST_OVERHEAD + item_size ? (s->frame_max - LIST_OVERHEAD) / item_size : 1;
    for (struct reader r = reader_of(items); reader_left(&r);) {
        size_t count = reader_left(&r) / item_size < per_frame ? reader_left(&r) / item_size : per_frame;
        f->list = (struct stream_list){(uint32_t)count, reader_bytes(&r, count * item_size)};
        stream_send(s, f);
    }
}

/* `ids`: be64 each. */
static void refuse_ids(struct stream_session *s, uint8_t publisher, struct slice ids, uint16_t code)
{
    struct stream_frame error = {.key = STREAM_PUBLISH_ERROR, .id = publisher, .code = code};
    struct reader r = reader_of(ids);
    struct buf b = {0};
    while (reader_left(&r))
        stream_item_put(&b, STREAM_FAILURES, &(struct stream_item){.number = reader_be64(&r), .code = code});
    send_list(s, &error, buf_slice(&b), sizeof(uint64_t) + sizeof code);
    buf_close(&b);
}

static struct stream_batch *open_batch(struct stream_session *s, const struct stream_publisher *p, uint8_t id)
{
    const struct confirms *confirms = &s->publisher.confirms;
    if (confirms_outstanding(confirms) == s->batch_capacity)
        s->batches = circular_grow(s->batches, sizeof *s->batches, &s->batch_capacity, BATCHES_SMALLEST,
                                   confirms->first, confirms->next);
    struct stream_batch *b = batch_at(s, confirms->next);
    b->serial = p->serial;
    b->publisher = id;
    b->refusal = 0;
    buf_clear(&b->ids);
    return b;
}

static void send_batch(struct stream_session *s, struct stream_publisher *p, struct command_append *append)
{
    const struct stream_batch *b = batch_at(s, s->publisher.confirms.next);
    uint64_t count = b->ids.size / sizeof(uint64_t);
    append->queue = p->to.queue;
    append->entries = buf_slice(&s->entries);
    if (p->reference_size) {
        append->flags |= APPEND_PRODUCER;
        append->producer = slice_of(p->reference, p->reference_size);
        append->ids = buf_slice(&s->ids);
    }
    s->unconfirmed += count;
    if (b->refusal) count = 0;
    p->published += count;
    publish_append(&s->publisher, p->to.group, append, count, s->conn.now_ms);
    buf_clear(&s->entries);
    buf_clear(&s->ids);
}

static void add(struct stream_session *s, struct stream_batch *b, struct command_append *append,
                const struct stream_message *m)
{
    buf_put_be64(&b->ids, m->id);
    buf_put_le64(&s->ids, m->id);
    stream_entry_put(&s->entries, m);
    if (m->filter.data) {
        log_filter_add(append->filter, m->filter);
        append->flags |= APPEND_VALUED;
    }
    if (!m->filter.size) append->flags |= APPEND_UNVALUED; /* Some clients send an empty value to mean none. */
}

/* A stream confirms and drops an ID below a named publisher's highest, unless it has refused that ID itself. So it gets
 * the IDs without their messages, which it refuses, and the client hears of the refusal only after that. */
static void record_refusals(struct stream_session *s, const struct stream_frame *f, struct slice ids, uint16_t code)
{
    struct stream_publisher *p = s->publishers[f->id];
    for (struct reader r = reader_of(ids); reader_left(&r);) {
        struct stream_batch *b = open_batch(s, p, f->id);
        b->refusal = code;
        while (reader_left(&r) && s->ids.size < STREAM_BATCH_BYTES) {
            uint64_t id = reader_be64(&r);
            buf_put_be64(&b->ids, id);
            buf_put_le64(&s->ids, id);
        }
        send_batch(s, p, &(struct command_append){0});
    }
}

/* The rest of a frame, from `m` on. */
static void refuse_rest(struct stream_session *s, const struct stream_frame *f, struct reader *r,
                        struct stream_message *m, uint16_t code)
{
    struct buf ids = {0};
    const struct stream_publisher *p = s->publishers[f->id];
    do buf_put_be64(&ids, m->id);
    while (stream_message_next(r, f->version, m));
    if (p && p->reference_size) record_refusals(s, f, buf_slice(&ids), code);
    else refuse_ids(s, f->id, buf_slice(&ids), code);
    buf_close(&ids);
}

static bool is_delayed(const struct stream_session *s, struct slice message)
{
    uint64_t due_ms = amqp10_delay_due_ms(message);
    return due_ms && due_ms > session_wall_ms(s->principal.settings);
}

/* A log cannot hold a message back. Compressed batches are never opened, because they may use the client's own format. */
static bool asks_for_delay(const struct stream_session *s, const struct stream_message *m)
{
    if (!m->batch) return is_delayed(s, m->bytes);
    for (struct reader r = reader_of(m->bytes); m->compression == STREAM_PLAIN && reader_left(&r);)
        if (is_delayed(s, reader_bytes(&r, reader_be32(&r)))) return true;
    return false;
}

static void publish(struct stream_session *s, struct stream_publisher *p, const struct stream_frame *f)
{
    struct reader r = reader_of(f->bytes), nothing = reader_of(slice_str(""));
    struct stream_message m;
    bool more = stream_message_next(&r, f->version, &m);
    while (more && m.messages) {
        if (asks_for_delay(s, &m)) {
            refuse_rest(s, f, &nothing, &m, STREAM_PRECONDITION_FAILED);
            more = stream_message_next(&r, f->version, &m);
            continue;
        }
        struct stream_batch *b = open_batch(s, p, f->id);
        struct command_append append = {0};
        do {
            add(s, b, &append, &m);
            more = stream_message_next(&r, f->version, &m);
        } while (more && m.messages && s->entries.size + m.entry.size <= STREAM_BATCH_BYTES && !asks_for_delay(s, &m));
        send_batch(s, p, &append);
    }
    if (more) refuse_rest(s, f, &r, &m, STREAM_PRECONDITION_FAILED);
    if (r.failed) stream_fail(s, STREAM_UNKNOWN_FRAME, "truncated message in a Publish frame");
}

bool stream_publish(struct stream_session *s, const struct stream_frame *f)
{
    struct stream_publisher *p = s->publishers[f->id];
    struct reader r = reader_of(f->bytes);
    struct stream_message m;
    if (!p) {
        if (stream_message_next(&r, f->version, &m)) refuse_rest(s, f, &r, &m, STREAM_PUBLISHER_DOES_NOT_EXIST);
        return true;
    }
    s->full = s->full ? s->unconfirmed > STREAM_UNCONFIRMED_AGAIN : s->unconfirmed >= STREAM_UNCONFIRMED_MAX;
    if (conn_blocks_publish(&s->conn) || s->full) return false;
    struct refusal refusal;
    enum rule_result result =
        publish_check_stream(&s->publisher, stream_target_name(&p->to), &p->permit, s->conn.now_ms, &refusal);
    if (result == RULE_WAIT) return stream_wait(s);
    if (p->reference_size && rule_is_undecided(result, &refusal)) {
        /* Clients repeat unconfirmed messages after a reconnect, but give up refused ones. */
        stream_fail(s, STREAM_INTERNAL_ERROR, "the auth backend could not decide whether the user may publish");
        return true;
    }
    if (result == RULE_DONE) publish(s, p, f);
    else if (stream_message_next(&r, f->version, &m)) refuse_rest(s, f, &r, &m, STREAM_ACCESS_REFUSED);
    return true;
}

/* --- confirms --- */

void stream_confirms_flush(struct stream_session *s)
{
    if (!s->confirmed.size) return;
    struct stream_frame f = {.key = STREAM_PUBLISH_CONFIRM, .id = s->confirmed_id};
    send_list(s, &f, buf_slice(&s->confirmed), sizeof(uint64_t));
    buf_clear(&s->confirmed);
}

static void tell(struct stream_session *s, struct stream_batch *b, bool ok)
{
    struct stream_publisher *p = s->publishers[b->publisher];
    uint64_t count = b->ids.size / sizeof(uint64_t);
    if (!p || p->serial != b->serial) return; /* it was deleted, and waits for nothing */
    if (s->confirmed.size && s->confirmed_id != b->publisher) stream_confirms_flush(s);
    if (ok && !b->refusal) {
        s->confirmed_id = b->publisher;
        buf_put_slice(&s->confirmed, buf_slice(&b->ids));
        p->confirmed += count;
        s->stats.confirm += count;
        return;
    }
    stream_confirms_flush(s);
    p->errored += count;
    bool there = topology_queue_by_id(s->backend->topology(s->backend->self), p->to.queue);
    uint16_t failure = there ? STREAM_INTERNAL_ERROR : STREAM_DOES_NOT_EXIST;
    refuse_ids(s, b->publisher, buf_slice(&b->ids), b->refusal ? b->refusal : failure);
}

void stream_confirm(struct stream_session *s, uint64_t tag, bool ok)
{
    struct confirm confirm;
    if (!confirms_reply(&s->publisher.confirms, tag, ok)) return;
    while (confirms_next(&s->publisher.confirms, &confirm)) {
        struct stream_batch *b = batch_at(s, confirm.tag);
        s->unconfirmed -= b->ids.size / sizeof(uint64_t);
        tell(s, b, confirm.outcome == CONFIRM_STORED);
    }
    if (s->full && s->unconfirmed <= STREAM_UNCONFIRMED_AGAIN) s->conn.stalled = s->full = false;
}

void stream_publishers_close(struct stream_session *s)
{
    for (size_t i = 0; i < STREAM_IDS; i++) {
        mem_free(s->publishers[i]);
        s->publishers[i] = NULL;
    }
    for (size_t i = 0; i < s->batch_capacity; i++) buf_close(&s->batches[i].ids);
    mem_free(s->batches);
    s->batches = NULL;
    s->batch_capacity = 0;
    publisher_close(&s->publisher);
    s->unconfirmed = 0;
    s->full = false;
    buf_close(&s->entries);
    buf_close(&s->ids);
    buf_close(&s->confirmed);
}
