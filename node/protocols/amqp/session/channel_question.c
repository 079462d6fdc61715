/* Questions to the broker: one open per channel, answered by amqp_session_reply(). */
#include "node/protocols/amqp/session/channel_internal.h"
#include "node/queue/machine/effect.h"

static void answered(struct channel *ch, const struct question *q, const struct backend_reply *reply);
static bool refused(struct channel *ch, struct question *q, const struct backend_reply *reply);

void channel_question_open(struct channel *ch, enum question_kind kind, struct slice name, bool no_wait)
{
    struct question *q = &ch->question;
    CHECK(!q->kind);
    q->kind = (uint8_t)kind;
    q->no_wait = no_wait;
    q->no_ack = q->delivered = false;
    q->method = AMQP_METHOD(ch->session->class_id, ch->session->method_id);
    q->consumer = 0;
    q->queue = 0;
    buf_clear(&q->after);
    if (name.data != q->name.data) { /* the second question of a method keeps the name of the first */
        buf_clear(&q->name);
        buf_put_slice(&q->name, name);
    }
}

void channel_question_close(struct question *q)
{
    q->kind = QUESTION_NONE;
}

bool channel_proceeds(struct channel *ch, const struct amqp_method *m, enum rule_result result,
                      const struct refusal *refusal)
{
    struct principal *p = &ch->session->principal;
    if (result == RULE_REFUSED) channel_refuse(ch, refusal);
    if (result != RULE_WAIT) return result == RULE_DONE;
    struct buf held = {0}; /* `m` may point into the buffer that this one replaces. */
    if (m) amqp_method_encode(&held, m);
    channel_question_open(ch, p->needs_backend ? QUESTION_OUTSIDE : QUESTION_REFRESH, slice_of(NULL, 0), false);
    buf_close(&ch->question.held);
    ch->question.held = held;
    access_wait_on(p, ch->backend);
    return false;
}

void channel_submit(struct channel *ch, enum question_kind kind, const struct declare_plan *plan, bool no_wait)
{
    channel_question_open(ch, kind, plan->command.name, no_wait);
    declare_submit(&ch->session->principal, ch->backend, plan);
}

static void answered_ahead(struct channel *ch, const struct backend_reply *reply)
{
    struct amqp_session *s = ch->session;
    struct question q = {.kind = QUESTION_QUEUE_DECLARE};
    ch->declares_ahead--;
    s->declares_ahead--;
    if (s->stalled_channel == ch->number || !s->stalled_channel) s->conn.stalled = false;
    s->class_id = AMQP_CLASS_QUEUE;
    s->method_id = (uint16_t)AMQP_QUEUE_DECLARE;
    if (refused(ch, &q, reply)) return;
    ch->stats.queues_declared++;
    ch->stats.queues_created += reply->created;
}

void amqp_session_reply(struct session *session, uint16_t number, const struct backend_reply *reply)
{
    struct amqp_session *s = amqp_of(session);
    struct channel *ch = session_channel(s, number);
    if (!number && s->principal.waiting) {
        access_resume(&s->principal);
        s->conn.stalled = false;
    }
    if (!ch || ch->state != CHANNEL_OPEN) return;
    if (reply->ahead) answered_ahead(ch, reply);
    if (reply->ahead || !ch->question.kind) return;
    if (ch->question.kind == QUESTION_TX_COMMIT) return; /* the broker was not asked */
    struct question q = ch->question; /* answering may open the next one; the buffers stay the channel's */
    channel_question_close(&ch->question);
    if (s->stalled_channel == number || !s->stalled_channel) s->conn.stalled = false;
    s->class_id = (uint16_t)(q.method >> 16);
    s->method_id = (uint16_t)q.method;
    if (!refused(ch, &q, reply)) answered(ch, &q, reply);
}

/* Run again what had to wait for the topology. */
static void after_refresh(struct channel *ch, const struct question *q)
{
    struct amqp_method m;
    struct principal *p = &ch->session->principal;
    bool before = p->refreshed; /* It may belong to a method on channel 0. */
    p->refreshed = q->kind == QUESTION_REFRESH;
    if (ch->publishing.held) channel_publish_again(ch);
    else {
        CHECK(amqp_method_decode(buf_slice(&q->held), &m) == 0);
        channel_method(ch, &m);
    }
    p->refreshed = before;
}

static void answer_count(struct channel *ch, const struct question *q, unsigned number, uint64_t count)
{
    struct amqp_method ok = amqp_method_of(number);
    if (q->no_wait) return;
    uint32_t shown = count > UINT32_MAX ? UINT32_MAX : (uint32_t)count;
    if (number == AMQP_QUEUE_PURGE_OK) ok.queue_purge_ok.message_count = shown;
    else ok.queue_delete_ok.message_count = shown;
    channel_send(ch, &ok);
}

/* Each -ok has the next method number, except for exchange.unbind-ok. */
void channel_send_change_ok(struct channel *ch, unsigned method)
{
    channel_send_empty(ch, method == AMQP_EXCHANGE_UNBIND ? (unsigned)AMQP_EXCHANGE_UNBIND_OK : method + 1);
}

void channel_answer_detach(struct channel *ch, const struct question *q)
{
    struct consumer *c = channel_consumer_by_id(ch, q->consumer);
    if (!q->no_wait) {
        struct amqp_method ok = amqp_method_of(AMQP_BASIC_CANCEL_OK);
        ok.basic_cancel_ok.consumer_tag = buf_slice(&q->name);
        channel_send(ch, &ok);
    }
    if (c) channel_consumer_destroy(ch, c);
}

static void answered(struct channel *ch, const struct question *q, const struct backend_reply *reply)
{
    struct consumer *c;
    switch ((enum question_kind)q->kind) {
    case QUESTION_NONE:
    case QUESTION_TX_COMMIT:
        break;
    case QUESTION_REFRESH:
    case QUESTION_OUTSIDE:
        after_refresh(ch, q);
        break;
    case QUESTION_QUEUE_DECLARE:
        channel_queue_declared(ch, q, reply);
        break;
    case QUESTION_QUEUE_DELETE:
        ch->stats.queues_deleted++;
        answer_count(ch, q, AMQP_QUEUE_DELETE_OK, reply->result.counts.messages);
        buf_put_slice(&ch->session->conn.output, buf_slice(&q->after));
        break;
    case QUESTION_STREAM_END:
    case QUESTION_LAST_BATCH:
        channel_queue_tell_stream_end(ch, q, reply);
        break;
    case QUESTION_QUEUE_PURGE:
        answer_count(ch, q, AMQP_QUEUE_PURGE_OK, reply->result.counts.messages);
        break;
    case QUESTION_CHANGE:
        if (!q->no_wait) channel_send_change_ok(ch, q->method);
        break;
    case QUESTION_ATTACH:
        c = channel_consumer_by_id(ch, q->consumer);
        if (c && c->log) channel_log_begin(c, reply);
        if (c) channel_consumer_announce(ch, c);
        if (c && c->log) session_mark_dirty(ch);
        break;
    case QUESTION_DETACH:
        channel_answer_detach(ch, q);
        break;
    case QUESTION_GET:
        if (!q->delivered) {
            struct session_queue_counts *counts = counts_queue(&ch->counts, counts_number(&ch->counts, q->queue));
            ch->stats.get_empty++;
            if (counts) counts->get_empty++;
            channel_send_empty(ch, AMQP_BASIC_GET_EMPTY);
        }
        break;
    case QUESTION_REPLY_QUEUE:
        channel_basic_attach_reply_consumer(ch, q, reply);
        break;
    }
}

/* True: the answer was no, and the channel (or connection) was told. */
static bool refused(struct channel *ch, struct question *q, const struct backend_reply *reply)
{
    struct slice name = buf_slice(&q->name);
    struct refusal refusal;
    bool deleting = q->kind == QUESTION_QUEUE_DELETE;
    if (declare_read_reply(&ch->session->principal, name, deleting, reply, &refusal) == RULE_DONE) return false;
    if (q->kind == QUESTION_DETACH) return false; /* gone already is as good as cancelled */
    if (q->kind == QUESTION_ATTACH) {
        struct consumer *c = channel_consumer_by_id(ch, q->consumer);
        if (reply->code == REPLY_NOT_FOUND && channel_log_is_missing(ch, c, name)) return true;
        if (c) channel_consumer_destroy(ch, c);
    }
    channel_refuse(ch, &refusal);
    return true;
}
