/* From the client's bytes to the handlers of frames, and how a frame waits. */
#include "node/protocols/stomp/session_internal.h"

static enum stomp_progress on_unknown(struct stomp_session *s, const struct stomp_frame *f)
{
    return stomp_reject(s, "Bad command", NULL, "Could not interpret command \"%.*s\"\n", SLICE_ARG(f->command));
}

static stomp_handler *find_handler(const struct stomp_session *s, const struct stomp_frame *f)
{
    static const struct {
        const char *name;
        stomp_handler *handler;
        bool transactional;
    } commands[] = {
        {"SEND", stomp_on_send, true},         {"ACK", stomp_on_ack, true},
        {"NACK", stomp_on_nack, true},         {"SUBSCRIBE", stomp_on_subscribe},
        {"UNSUBSCRIBE", stomp_on_unsubscribe}, {"BEGIN", stomp_on_begin},
        {"COMMIT", stomp_on_commit},           {"ABORT", stomp_on_abort},
        {"DISCONNECT", stomp_on_disconnect},
    };
    if (slice_is(f->command, "CONNECT") || slice_is(f->command, "STOMP")) return stomp_on_connect;
    if (s->conn.phase == CONN_LOGIN) return stomp_connect_implicitly;
    for (size_t i = 0; i < sizeof commands / sizeof *commands; i++) {
        if (!slice_is(f->command, commands[i].name)) continue;
        bool held = commands[i].transactional && !s->transactions.committing && stomp_header(f, "transaction").data;
        return held ? stomp_transaction_hold : commands[i].handler;
    }
    return on_unknown;
}

static void begin_request(struct stomp_request *r, const struct stomp_frame *f, bool replayed)
{
    struct slice receipt = stomp_header(f, "receipt");
    r->begun = true;
    r->step = r->part = 0;
    r->has_created = r->is_named = false;
    r->subscription = NULL;
    /* An ACK or NACK got its receipt when the transaction took it. */
    r->owes_receipt = receipt.data && (!replayed || slice_is(f->command, "SEND"));
    buf_clear(&r->receipt);
    if (receipt.data) buf_put_slice(&r->receipt, receipt);
}

/* Returns false if there is no whole frame. */
static bool next_frame(struct stomp_session *s, struct fifo *source, struct stomp_frame *f)
{
    source->taken += stomp_skip_padding(fifo_rest(source));
    enum stomp_decoded result = stomp_decode(&s->decoder, fifo_rest(source), f);
    if (result == STOMP_MALFORMED) stomp_fail(s, "Malformed frame", "%s\n", s->decoder.error);
    if (result == STOMP_TOO_LARGE)
        stomp_fail(s, "Frame too large", "The frame is larger than the limit of %zu bytes (%s)\n", s->decoder.frame_max,
                   s->conn.phase == CONN_LOGIN ? "before the login" : "stomp.max_frame_size");
    conn_expect(&s->conn, result == STOMP_INCOMPLETE ? s->decoder.scanned : 0);
    return result == STOMP_DECODED;
}

enum conn_step stomp_step(struct conn *conn, struct fifo *input)
{
    struct stomp_session *s = stomp_of(&conn->session);
    struct stomp_frame f;
    if (s->conn.phase == CONN_RUNNING && s->cancelled) {
        stomp_report_cancelled(s);
        return CONN_ADVANCED;
    }
    if (s->request.awaited || s->principal.waiting) return CONN_WAITS;
    bool replayed = fifo_rest(&s->transactions.replay).size > 0;
    struct fifo *source = replayed ? &s->transactions.replay : input;
    if (!next_frame(s, source, &f)) return CONN_NEEDS_INPUT;
    if (conn_output_is_full(conn)) return CONN_WAITS;
    if (!s->request.begun) begin_request(&s->request, &f, replayed);
    enum stomp_progress progress = find_handler(s, &f)(s, &f);
    if (progress != STOMP_DONE) return progress == STOMP_AGAIN ? CONN_ADVANCED : CONN_WAITS;
    stomp_send_receipt(s);
    access_finish(&s->principal);
    s->request.begun = false;
    s->conn.received_frames += !replayed;
    source->taken += f.bytes.size;
    return CONN_ADVANCED;
}

bool stomp_skim(struct conn *conn, struct fifo *input)
{
    struct stomp_session *s = stomp_of(&conn->session);
    for (struct stomp_frame f; next_frame(s, input, &f); input->taken += f.bytes.size) {
        if (!slice_is(f.command, "DISCONNECT")) continue;
        deliveries_leave(&s->deliveries, CLOSE_FAILS_OLDEST);
        return true;
    }
    return false;
}

/* --- Steps and replies --- */

enum stomp_progress stomp_next_step(struct stomp_session *s)
{
    s->request.step++;
    return STOMP_AGAIN;
}

enum stomp_progress stomp_next_part(struct stomp_session *s, uint8_t step, enum stomp_progress progress)
{
    s->request.part += s->request.step != step;
    s->request.step = step;
    return progress;
}

enum stomp_progress stomp_follow(struct stomp_session *s, enum rule_result result, const struct refusal *refusal)
{
    if (result == RULE_DONE) return stomp_next_step(s);
    if (result == RULE_REFUSED) return stomp_refuse(s, refusal);
    access_wait(&s->principal);
    return STOMP_AGAIN;
}

enum stomp_progress stomp_submit(struct stomp_session *s, enum rule_result result, struct declare_plan *plan,
                                 enum stomp_awaited awaited, const struct refusal *refusal)
{
    if (result == RULE_DONE && plan->action != DECLARE_NOTHING) {
        buf_set(&s->request.queue_name, plan->command.name);
        s->request.awaited = (uint8_t)awaited;
        declare_submit(&s->principal, s->channel, plan);
    }
    declare_plan_close(plan);
    return stomp_follow(s, result, refusal);
}

void stomp_reply(struct session *session, uint16_t channel, const struct backend_reply *reply)
{
    struct stomp_session *s = stomp_of(session);
    struct stomp_request *r = &s->request;
    struct refusal refusal;
    uint8_t awaited = r->awaited;
    if (channel != STOMP_CHANNEL) access_resume(&s->principal);
    if (channel != STOMP_CHANNEL || s->conn.phase != CONN_RUNNING || !awaited) return;
    r->awaited = STOMP_AWAITS_NOTHING;
    bool deleting = awaited == STOMP_AWAITS_DELETE || awaited == STOMP_AWAITS_DETACH;
    if (declare_read_reply(&s->principal, buf_slice(&r->queue_name), deleting, reply, &refusal) != RULE_DONE) {
        stomp_refuse(s, &refusal);
    } else if (awaited == STOMP_AWAITS_DECLARE) {
        stomp_declared(s, reply->created);
    } else if (awaited == STOMP_AWAITS_DELETE) {
        s->stats.queues_deleted++;
    } else if (awaited == STOMP_AWAITS_ATTACH) {
        if (r->subscription->reader) stream_reader_begin(r->subscription->reader, reply);
        stomp_attached(s, r->subscription);
    }
}

bool stomp_read_destination(struct stomp_session *s, const struct stomp_frame *f, struct stomp_destination *d)
{
    struct slice text = stomp_header(f, "destination");
    bool valid = s->settings->activemq_conventions
                     ? stomp_destination_parse_activemq(text, s->settings->topic_exchange, d)
                     : stomp_destination_parse(text, s->settings->topic_exchange, d);
    d->options = (struct slice){0};
    if (valid && d->kind != STOMP_TO_TEMP_QUEUE) return !s->settings->activemq_conventions || stomp_activemq_resolve(s, f, d);
    if (!text.data)
        stomp_reject(s, "Missing destination", NULL, "\"%.*s\" must include a 'destination' header\n",
                     SLICE_ARG(f->command));
    else if (!text.size) stomp_reject(s, "Invalid destination", NULL, "Destination cannot be blank");
    else if (valid)
        stomp_reject(s, "Invalid destination", NULL, "'%.*s' is not a valid destination for '%.*s'\n", SLICE_ARG(text),
                     SLICE_ARG(f->command));
    else if (d->kind == STOMP_TO_UNKNOWN)
        stomp_reject(s, "Unknown destination", NULL,
                     "'%.*s' is not a valid destination.\nValid destination types are: /temp-queue, /exchange, /topic, "
                     "/queue, /amq/queue, /reply-queue/.\n",
                     SLICE_ARG(text));
    else
        stomp_reject(s, "Invalid destination", d->hint, "'%.*s' is not a valid %s destination\n", SLICE_ARG(d->rest),
                     d->kind_name);
    return false;
}
