/* SEND and its receipt, which is the publisher confirm. Receipts leave in the order of their SEND frames, because STOMP
 * lets a client take a receipt as covering the frames before it. */
#include "base/reader.h"
#include "base/split.h"
#include "node/formats/message/table.h"
#include "node/protocols/common/transaction_quota.h"
#include "node/protocols/rules/activemq.h"
#include "node/protocols/rules/activemq_schedule.h"
#include "node/protocols/stomp/headers.h"
#include "node/protocols/stomp/session_internal.h"
#include "router/members.h"
#include "router/vhost_quota.h"

enum { DECLARE_QUEUE, DECLARE_TEMP_QUEUE, ATTACH_TEMP_QUEUE };

/* What ActiveMQ's headers say about a message, besides its expiration. */
struct timing {
    struct activemq_schedule schedule;
    struct buf headers; /* as the client sent them, if the schedule borrows from them */
    bool has_expired;
};

void stomp_await_confirm(struct stomp_session *s, struct slice id)
{
    struct stomp_receipts *r = &s->receipts;
    buf_put_varint(&r->ids.bytes, id.data ? id.size + 1 : 0);
    if (id.data) buf_put_slice(&r->ids.bytes, id);
    r->requested += id.data != NULL;
    if (!r->check_at_ms) r->check_at_ms = s->conn.now_ms + s->principal.settings->publish_timeout_ms;
}

static enum rule_result prepare(struct stomp_session *s, const struct stomp_destination *d,
                                const struct publish_request *request, const struct timing *timing, struct publish_plan *plan,
                                struct refusal *refusal)
{
    struct activemq_name list = {.text = d->key};
    enum rule_result result = publish_check_size(&s->principal, request->body.size, refusal);
    if (result != RULE_DONE) return result;
    result = d->syntax == ACTIVEMQ_LIST
                 ? activemq_prepare(&s->publisher, d->exchange, list, *request, s->conn.now_ms, plan, refusal)
                 : publish_prepare(&s->publisher, request, s->conn.now_ms, plan, refusal);
    /* With an expiration of 0 alone, a consumer that is waiting would still get the message. */
    if (result == RULE_DONE && timing->has_expired && topology_level(access_topology(&s->principal)) >= LEVEL_OF_VERSION_1_3)
        plan->message.publish.ttl_ms = ENQUEUE_TTL_EXPIRED;
    return result;
}

/* Returns false if the message belongs to a commit that has failed. The quota does not measure held messages. */
static bool admit_to_commit(struct transaction *t, struct outgoing *message)
{
    if (t && t->first_tag) {
        transaction_count_message(t, message);
        transaction_check_quota(t);
    }
    return !t || transaction_admit_message(t, message);
}

static enum stomp_progress publish(struct stomp_session *s, const struct stomp_destination *d,
                                   const struct amqp_properties *p, struct slice body, const struct timing *timing)
{
    struct amqp_properties_brief brief = {.flags = p->flags,
                                          .delivery_mode = p->delivery_mode,
                                          .priority = p->priority,
                                          .headers = p->headers,
                                          .reply_to = p->reply_to,
                                          .expiration = p->expiration,
                                          .user_id = p->user_id};
    buf_clear(&s->properties);
    amqp_properties_encode(&s->properties, p);
    struct publish_request request = {d->exchange, d->key, buf_slice(&s->properties), body, &brief,
                                      .delay_ms = timing->schedule.delay_ms, .is_topic = d->kind == STOMP_TO_TOPIC};
    struct publish_plan plan;
    struct refusal refusal;
    activemq_schedule_apply(&timing->schedule, &request);
    enum rule_result result = prepare(s, d, &request, timing, &plan, &refusal);
    if (result != RULE_DONE) return stomp_follow(s, result, &refusal);
    if (plan.message.publish.marks) deliveries_flush(&s->deliveries); /* An earlier ACK may have freed the deduplication key. */
    if (s->publisher.holds) stomp_transaction_defer_receipt(s);
    else stomp_await_confirm(s, stomp_take_receipt(s));
    if (admit_to_commit(s->transactions.committing, &plan.message))
        publish_send(&s->publisher, &plan.message, s->conn.now_ms);
    publish_plan_close(&plan);
    return STOMP_DONE;
}

/* Publishes a request whose reply-to names a temporary queue, which is created and subscribed to on its first use. */
static enum stomp_progress publish_request(struct stomp_session *s, const struct stomp_destination *d,
                                           struct amqp_properties *p, struct slice body, const struct timing *timing)
{
    struct stomp_consumer consumer = {.kind = STOMP_TO_TEMP_QUEUE, .ack_mode = STOMP_ACK_AUTO};
    if (!stomp_make_tag(s, p->reply_to, (struct slice){0}, &consumer.tag)) return STOMP_DONE;
    const struct stomp_subscription *replies = stomp_subscription_find(s, &consumer.tag);
    if (!replies)
        return s->request.step == DECLARE_TEMP_QUEUE ? stomp_declare_temp_queue(s) : stomp_attach(s, &consumer);
    p->reply_to = buf_slice(&replies->queue_name);
    return publish(s, d, p, body, timing);
}

/* Takes the scheduler's headers out, as ActiveMQ does. Sends ERROR and returns false if they are invalid. */
static bool take_schedule(struct stomp_session *s, struct amqp_properties *p, struct timing *timing)
{
    struct activemq_schedule *schedule = &timing->schedule;
    struct refusal refusal;
    struct slice name;
    struct amqp_value value;
    if (activemq_read_schedule(p->headers, session_wall_ms(s->principal.settings), schedule, &refusal) != RULE_DONE) {
        stomp_reject(s, "Invalid header", NULL, "%s.\n", refusal_reason(&refusal));
        return false;
    }
    if (!schedule->delay_ms && !schedule->recurrence.first_ms) return true;
    timing->headers = s->table;
    s->table = (struct buf){0};
    for (struct reader r = reader_of(p->headers); amqp_table_next(&r, &name, &value);)
        if (!activemq_schedule_hides(schedule, name)) amqp_table_put_value(&s->table, name, &value);
    p->headers = buf_slice(&s->table);
    return true;
}

static enum stomp_progress declare_part(struct stomp_session *s, const struct stomp_frame *f, struct activemq_name part)
{
    bool is_done = part.is_topic || stomp_has_declared(s, part.text);
    return stomp_next_part(s, DECLARE_QUEUE,
                           is_done ? stomp_next_step(s) : stomp_declare(s, f, STOMP_TO_QUEUE, part.text));
}

/* The new queue of a virtual topic collects messages before it has a consumer. This comes between the other steps. */
static enum stomp_progress bind_created_queue(struct stomp_session *s)
{
    struct stomp_request *r = &s->request;
    uint8_t step = r->step;
    enum stomp_progress progress = stomp_bind_virtual(s, buf_slice(&r->queue_name));
    r->has_created = r->step == step; /* The step has not advanced if the rule has to wait. */
    r->step = step;
    return progress;
}

/* The held messages of a commit count towards a memory or disk alarm, which might never end if the commit waited. */
static bool waits_for_alarm(struct stomp_session *s)
{
    return (!s->publisher.holds || vhost_quota_is_reason(s->conn.alarm)) && conn_blocks_publish(&s->conn);
}

static enum stomp_progress take_send(struct stomp_session *s, const struct stomp_frame *f, struct timing *timing)
{
    struct stomp_destination d;
    struct amqp_properties p;
    struct slice invalid;
    char expiration[STOMP_EXPIRATION_SIZE];
    if (waits_for_alarm(s) || confirms_full(&s->publisher.confirms) ||
        fifo_rest(&s->receipts.ids).size >= STOMP_RECEIPT_BYTES_MAX)
        return STOMP_BLOCKED;
    const char *reason = stomp_headers_read(f, &p, &s->table, &invalid);
    if (reason) return stomp_reject(s, "Invalid header", NULL, "'%.*s' %s.\n", SLICE_ARG(invalid), reason);
    if (!stomp_read_destination(s, f, &d)) return STOMP_DONE;
    if (s->settings->activemq_conventions) {
        if (!take_schedule(s, &p, timing)) return STOMP_DONE;
        if (s->request.has_created) return bind_created_queue(s);
        timing->has_expired = stomp_activemq_apply_expires(s, f, &p, expiration);
    }
    if (s->request.step == DECLARE_QUEUE) {
        struct activemq_name part = {.text = d.key};
        bool is_list = d.syntax == ACTIVEMQ_LIST;
        if (is_list && activemq_find_part(part, s->request.part, &part)) return declare_part(s, f, part);
        if (!is_list && d.kind == STOMP_TO_QUEUE && !stomp_has_declared(s, d.key))
            return stomp_declare(s, f, d.kind, d.key);
        s->request.step++;
    }
    if (split_begins(p.reply_to, STOMP_TEMP_QUEUE_PREFIX)) return publish_request(s, &d, &p, f->body, timing);
    return publish(s, &d, &p, f->body, timing);
}

enum stomp_progress stomp_on_send(struct stomp_session *s, const struct stomp_frame *f)
{
    struct timing timing = {0};
    enum stomp_progress progress = take_send(s, f, &timing);
    buf_close(&timing.headers);
    return progress;
}

/* --- Receipts --- */

static void answer_oldest(struct stomp_session *s)
{
    struct stomp_receipts *r = &s->receipts;
    struct slice rest = fifo_rest(&r->ids);
    struct reader reader = reader_of(rest);
    uint64_t mark = reader_varint(&reader);
    CHECK(!reader.failed);
    struct slice id = slice_of(rest.data + buf_varint_size(mark), mark ? mark - 1 : 0);
    r->ids.taken += buf_varint_size(mark) + id.size;
    r->last_tag++;
    bool refused = r->refused.count && map_u64_remove(&r->refused, r->last_tag);
    if (!mark) return;
    size_t start = s->conn.output.size;
    if (refused)
        stomp_put_error(&s->conn.output, &(struct stomp_error){.message = "Message refused", .receipt = id},
                        slice_str("A queue refused the message, for example because it is full, or a cancellation came too late.\n"));
    else stomp_put_receipt(&s->conn.output, id);
    conn_emit(&s->conn, start);
    s->conn.late_reply_bytes += s->conn.output.size - start;
    r->sent += !refused;
}

void stomp_flush_receipts(struct stomp_session *s)
{
    struct stomp_receipts *r = &s->receipts;
    struct confirm confirm;
    struct refusal refusal;
    if (s->conn.phase != CONN_RUNNING) return;
    while (publish_next_confirm(&s->publisher, &confirm)) {
        if (confirm.outcome == CONFIRM_REFUSED) map_u64_set(&r->refused, confirm.tag, s);
        if (confirm.outcome != CONFIRM_TIMED_OUT) continue;
        rule_refuse(&refusal, REFUSED_OUTCOME_UNKNOWN,
                    "a SEND timed out because its queues did not respond; messages without a receipt may still arrive");
        stomp_refuse(s, &refusal);
        return;
    }
    while (r->last_tag + 1 < s->publisher.confirms.first) answer_oldest(s);
    fifo_compact(&r->ids);
}

void stomp_check_publishes(struct stomp_session *s)
{
    struct refusal refusal;
    uint64_t interval_ms = 1 + s->principal.settings->publish_timeout_ms / CONFIRMS_CHECKS;
    if (publish_check_timeouts(&s->publisher, s->conn.now_ms, &refusal) != RULE_DONE) stomp_refuse(s, &refusal);
    stomp_flush_receipts(s);
    s->receipts.check_at_ms = confirms_outstanding(&s->publisher.confirms) ? s->conn.now_ms + interval_ms : 0;
}
