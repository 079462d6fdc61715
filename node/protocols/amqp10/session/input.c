/* From the client's bytes to the handlers of frames, and how a request waits. */
#include "node/protocols/amqp10/session/internal.h"

static enum amqp10_progress handle(struct amqp10_connection *c, const struct amqp10_frame *f)
{
    const struct amqp10_performative *p = &f->performative;
    if (p->code == AMQP10_EMPTY) return AMQP10_DONE;
    if (c->phase == AMQP10_AWAITS_SASL) return amqp10_on_sasl(c, p);
    if (c->phase == AMQP10_AWAITS_OPEN)
        return p->code == AMQP10_OPEN ? amqp10_on_open(c, &p->open)
                                      : amqp10_fail(c, FAULT(CONDITION_ILLEGAL_STATE, "the first frame must be open"));
    if (p->code == AMQP10_CLOSE) return amqp10_on_close(c);
    if (p->code == AMQP10_OPEN || p->code > AMQP10_CLOSE)
        return amqp10_fail(c, FAULT(CONDITION_ILLEGAL_STATE, "the connection is already open"));
    if (p->code == AMQP10_BEGIN) return amqp10_on_begin(c, f);
    struct amqp10_session *s = map_u64_get(&c->sessions, f->channel);
    if (s) return amqp10_on_session_frame(s, f);
    return amqp10_fail(c, FAULT(CONDITION_ILLEGAL_STATE, "no session has begun on channel %u", f->channel));
}

/* Deliveries stop at the high water mark, so they alone never stop the input. */
static bool output_is_full(const struct amqp10_connection *c)
{
    if (c->phase < AMQP10_RUNNING) return c->output.size >= AMQP10_LOGIN_FRAME_MAX;
    return c->output.size >= c->principal.settings->output_high_water + c->client_frame_max + AMQP10_UNREAD_MAX;
}

static struct slice unread(const struct amqp10_connection *c)
{
    return c->input.size ? slice_of(c->input.data + c->input_taken, c->input.size - c->input_taken) : (struct slice){0};
}

static bool take_header(struct amqp10_connection *c)
{
    struct slice rest = unread(c);
    c->stalled = false;
    if (rest.size < AMQP10_PROTOCOL_HEADER_SIZE) return false;
    c->input_taken += AMQP10_PROTOCOL_HEADER_SIZE;
    amqp10_on_header(c, rest);
    return true;
}

/* Returns false if there is no whole frame. */
static bool next_frame(struct amqp10_connection *c, struct amqp10_frame *f)
{
    enum amqp10_frame_result result = amqp10_frame_read(unread(c), c->frame_max, f);
    if (result == AMQP10_FRAME_TOO_LARGE)
        amqp10_fail(c, FAULT(CONDITION_FRAMING_ERROR, "a frame of %u bytes exceeds the max-frame-size of %u bytes",
                             f->size, c->frame_max));
    if (result == AMQP10_FRAME_MALFORMED) amqp10_fail(c, FAULT(CONDITION_FRAMING_ERROR, "invalid frame header"));
    if (result == AMQP10_FRAME_UNDECODABLE)
        amqp10_fail(c, FAULT(CONDITION_DECODE_ERROR, "invalid performative on channel %u", f->channel));
    return result == AMQP10_FRAME_OK;
}

/* Links and sessions that have to end come before the next frame, which may use their numbers again. */
static void choose_request(struct amqp10_connection *c)
{
    struct amqp10_request *r = &c->request;
    r->step = 0;
    r->detaching = list_empty(&c->detaching) ? NULL : LIST_ITEM(c->detaching.next, struct amqp10_link, detaching);
    r->ending = list_empty(&c->ending) ? NULL : LIST_ITEM(c->ending.next, struct amqp10_session, ending);
}

/* Calls one handler once. Returns false if nothing can be done now. */
static bool advance(struct amqp10_connection *c)
{
    struct amqp10_request *r = &c->request;
    struct amqp10_frame f;
    if (c->phase > AMQP10_RUNNING || r->awaits_reply || c->principal.waiting) return false;
    if (c->phase == AMQP10_AWAITS_SASL_HEADER || c->phase == AMQP10_AWAITS_HEADER) return take_header(c);
    if (!r->begun) choose_request(c);
    bool is_frame = !r->detaching && !r->ending;
    c->stalled = !is_frame || next_frame(c, &f);
    if (!c->stalled || (is_frame && !r->begun && output_is_full(c))) return false;
    r->begun = true;
    enum amqp10_progress progress = is_frame       ? handle(c, &f)
                                    : r->detaching ? amqp10_link_continue_detaching(r->detaching)
                                                   : amqp10_session_continue_ending(r->ending);
    if (progress != AMQP10_DONE) return progress == AMQP10_AGAIN;
    access_finish(&c->principal);
    r->begun = false;
    r->until_ms = 0;
    c->received_frames += is_frame;
    if (is_frame) c->input_taken += f.size;
    return true;
}

bool amqp10_resume(struct session *session, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    bool advanced = false;
    c->now_ms = c->received_ms = now_ms; /* A client is not silent while its frames wait. */
    while (advance(c)) advanced = true;
    if (c->input_taken && c->input_taken >= c->input.size / 2) {
        buf_consume(&c->input, c->input_taken);
        c->input_taken = 0;
    }
    const char *ended = c->websocket ? websocket_ended(c->websocket) : NULL;
    if (ended && !c->stalled) amqp10_drop(c, ended);
    return advanced;
}

size_t amqp10_input(struct session *session, const uint8_t *data, size_t size, uint64_t now_ms)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    if (c->phase > AMQP10_RUNNING || !size) return size;
    if (c->stalled) return 0;
    if (c->websocket && output_is_full(c)) { /* Pings would make the output grow. */
        c->received_ms = now_ms;
        c->stalled = true;
        return 0;
    }
    if (c->websocket) size = websocket_input(c->websocket, slice_of(data, size), &c->input, &c->output);
    else buf_put(&c->input, data, size);
    amqp10_resume(session, now_ms);
    return size;
}

/* --- Steps and replies --- */

enum amqp10_progress amqp10_go_to(struct amqp10_connection *c, uint8_t step)
{
    c->request.step = step;
    return AMQP10_AGAIN;
}

enum amqp10_progress amqp10_wait(struct amqp10_connection *c)
{
    access_wait(&c->principal);
    return AMQP10_AGAIN;
}

void amqp10_expect_reply(struct amqp10_session *s, struct slice name)
{
    struct amqp10_request *r = &s->connection->request;
    amqp10_flush_settlement(s); /* The answer should reflect what the client has settled before it asked. */
    CHECK(amqp10_name_set(&r->name, name));
    r->awaits_reply = true;
}

enum rule_result amqp10_submit(struct amqp10_session *s, enum rule_result result, struct declare_plan *plan)
{
    s->connection->request.reply = (struct backend_reply){0};
    if (result == RULE_DONE && plan->action != DECLARE_NOTHING) {
        amqp10_expect_reply(s, plan->command.name);
        declare_submit(&s->connection->principal, s->channel, plan);
    }
    declare_plan_close(plan);
    return result;
}

void amqp10_reply(struct session *session, uint16_t channel, const struct backend_reply *reply)
{
    struct amqp10_connection *c = amqp10_connection_of(session);
    struct amqp10_request *r = &c->request;
    if (!channel) access_resume(&c->principal);
    if (!amqp10_session_of(session, channel) || !r->awaits_reply) return;
    r->awaits_reply = false;
    buf_clear(&r->reply_text);
    buf_put_slice(&r->reply_text, reply->text);
    r->reply = *reply;
    r->reply.text = buf_slice(&r->reply_text);
}

enum rule_result amqp10_read_reply(struct amqp10_connection *c, bool deleting, struct refusal *refusal)
{
    return declare_read_reply(&c->principal, amqp10_name_slice(&c->request.name), deleting, &c->request.reply, refusal);
}
