#include "node/protocols/amqp/session/channel_internal.h"

static bool take_frame(struct amqp_session *s, const struct amqp_frame *f);
static bool take_frame_zero(struct amqp_session *s, const struct amqp_frame *f);
static size_t take_header(struct amqp_session *s, struct slice input);

struct session *session_create(const struct session_settings *settings, const struct backend *backend, const char *peer,
                               bool peer_is_loopback, uint64_t now_ms)
{
    struct amqp_session *s = mem_zalloc(sizeof *s);
    s->session.protocol = &amqp_protocol;
    s->settings = settings;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, session_list_consumers, s);
    s->phase = PHASE_HEADER;
    s->frame_max = settings->initial_frame_max ? settings->initial_frame_max : SESSION_INITIAL_FRAME_MAX;
    s->now_ms = s->created_ms = s->received_ms = s->sent_ms = now_ms;
    list_init(&s->dirty);
    list_init(&s->bodies);
    return &s->session;
}

/* Unless it was told, or told us, that this is the end. */
static void client_is_lost(struct amqp_session *s)
{
    if (!s->left && s->backend->lost) s->backend->lost(s->backend->self);
}

void amqp_session_destroy(struct amqp_session *s)
{
    if (!s) return;
    client_is_lost(s);
    session_close_channels(s);
    session_forget_channels(s);
    counts_close(&s->gone_counts);
    session_output_close(s);
    buf_close(&s->last_word);
    buf_close(&s->claimed_user);
    buf_close(&s->mechanism);
    buf_close(&s->client_properties);
    buf_close(&s->connection_name);
    mem_free(s->ended);
    access_close(&s->principal);
    mem_free(s);
}

void amqp_session_abandon(struct amqp_session *s)
{
    session_end(s);
}

/* The answer to our close, wherever it stands. */
static bool hears_close_ok(const uint8_t *data, size_t size)
{
    static const uint8_t close_ok[] = {AMQP_FRAME_METHOD, 0, 0, 0, 0, 0, 4, 0, 10, 0, 51, AMQP_FRAME_END};
    return memmem(data, size, close_ok, sizeof close_ok) != NULL;
}

size_t amqp_session_input(struct amqp_session *s, const uint8_t *data, size_t size, uint64_t now_ms)
{
    size_t used = 0;
    s->now_ms = now_ms;
    s->stalled = s->unread = false;
    if (s->out_of_step && hears_close_ok(data, size)) session_end(s);
    if (size > s->kept) s->received_ms = now_ms; /* what was kept and comes again is no news of the client */
    if (s->phase == PHASE_HEADER) used = take_header(s, slice_of(data, size));
    while (s->phase != PHASE_HEADER && s->phase != PHASE_CLOSED && !s->deaf) {
        struct amqp_frame f;
        bool from_link = s->link_id && s->phase == PHASE_RUNNING;
        uint32_t frame_max = from_link ? amqp_link_frame_max(s->frame_max) : s->frame_max;
        enum amqp_parse outcome = amqp_frame_parse(slice_of(data + used, size - used), frame_max, &f);
        if (outcome == AMQP_PARSE_MORE) break;
        if (s->phase == PHASE_RUNNING && session_output_size(s) >= SESSION_OUTPUT_MAX) { /* it does not read what it asks for */
            s->stalled = s->unread = true;
            s->stalled_channel = 0;
            break;
        }
        if (outcome != AMQP_PARSE_DONE) {
            char why[64];
            s->class_id = s->method_id = 0;
            if (outcome == AMQP_PARSE_TOO_LARGE) {
                const uint8_t *at = data + used + 3;
                uint32_t asked = (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
                snprintf(why, sizeof why, "{frame_too_large,%u,%u}", asked, s->frame_max - AMQP_FRAME_OVERHEAD);
                f.payload.size = 0;
            } else snprintf(why, sizeof why, "{invalid_frame_end_marker,%u}", f.payload.data[f.payload.size]);
            session_fail_frame(s, &f, AMQP_FRAME_ERROR, why);
            s->deaf = s->out_of_step = true; /* the next frame cannot be found */
            break;
        }
        if (!take_frame(s, &f)) {
            s->stalled = s->unread = true;
            s->stalled_channel = f.channel;
            break;
        }
        used += AMQP_FRAME_OVERHEAD + f.payload.size;
    }
    if (s->borrower) channel_publish_own(s->borrower);
    s->borrower = NULL;
    if (s->deaf || s->phase == PHASE_CLOSED) used = size;
    s->kept = size - used;
    return used;
}

static size_t take_header(struct amqp_session *s, struct slice input)
{
    switch (amqp_protocol_header_parse(input)) {
    case AMQP_PARSE_MORE:
        return 0;
    case AMQP_PARSE_DONE:
        session_handshake_send_start(s);
        s->phase = PHASE_START;
        return AMQP_PROTOCOL_HEADER_SIZE;
    default:
        amqp_protocol_header_put(&s->output);
        if (declare_name_begins(input, "GET ") || declare_name_begins(input, "HEAD ") ||
            declare_name_begins(input, "POST "))
            session_note_end(s, "HTTP request on the AMQP port");
        else if (input.data[0] == 0x16) session_note_end(s, "TLS client hello on the plain AMQP port");
        else session_note_end(s, "client did not start with the AMQP 0-9-1 protocol header");
        session_end(s);
        return input.size;
    }
}

/* False: it must wait. */
static bool take_frame(struct amqp_session *s, const struct amqp_frame *f)
{
    if (s->leaving) return false;
    if (s->phase == PHASE_CLOSING) {
        struct amqp_method m;
        s->counters.received_frames++;
        if (f->channel || f->type != AMQP_FRAME_METHOD || amqp_method_decode(f->payload, &m)) return true;
        if (amqp_method_number(&m) == AMQP_CONNECTION_CLOSE) {
            if (session_output_size(s) >= SESSION_OUTPUT_MAX) return true; /* it does not read, and asks again and again */
            struct amqp_method ok = amqp_method_of(AMQP_CONNECTION_CLOSE_OK);
            amqp_method_put(&s->output, 0, &ok);
        } else if (amqp_method_number(&m) == AMQP_CONNECTION_CLOSE_OK) session_end(s);
        return true;
    }
    s->class_id = s->method_id = 0;
    if (f->channel == 0) return take_frame_zero(s, f);
    if (s->phase != PHASE_RUNNING || f->type == AMQP_FRAME_HEARTBEAT)
        session_fail_frame(s, f, AMQP_UNEXPECTED_FRAME, NULL);
    else if (f->type < AMQP_FRAME_METHOD || f->type > AMQP_FRAME_BODY)
        session_fail_frame(s, f, AMQP_FRAME_ERROR, "unknown_frame");
    else if (!channel_frame(s, f)) return false;
    s->counters.received_frames++;
    return true;
}

static bool take_frame_zero(struct amqp_session *s, const struct amqp_frame *f)
{
    struct amqp_method m;
    if (f->type == AMQP_FRAME_METHOD && s->declares_ahead) return false; /* who has close-ok finds the queues */
    s->counters.received_frames++;
    switch (f->type) {
    case AMQP_FRAME_HEARTBEAT:
        if (f->payload.size) session_fail_frame(s, f, AMQP_FRAME_ERROR, "unknown_frame");
        break;
    case AMQP_FRAME_HEADER:
    case AMQP_FRAME_BODY:
        session_fail_frame(s, f, AMQP_UNEXPECTED_FRAME, NULL);
        break;
    case AMQP_FRAME_METHOD: {
        unsigned code = amqp_method_decode(f->payload, &m);
        s->class_id = m.class_id;
        s->method_id = m.method_id;
        if (code) session_fail_method(s, f, (uint16_t)code);
        else if (!amqp_method_texts_are_valid(&m)) session_fail_text(s, f);
        else return session_handshake_method(s, &m);
        break;
    }
    default:
        session_fail_frame(s, f, AMQP_FRAME_ERROR, "unknown_frame");
        break;
    }
    return true;
}

bool amqp_session_stalled(const struct amqp_session *s)
{
    return s->stalled;
}

void amqp_session_written(struct amqp_session *s, uint64_t now_ms)
{
    s->now_ms = s->sent_ms = now_ms;
    /* The words of the handshake are long, and most of many clients say little after it. */
    if (s->phase < PHASE_RUNNING && session_output_has_room(s)) session_output_shrink(s);
}

void amqp_session_turn_end(struct amqp_session *s, uint64_t now_ms)
{
    s->now_ms = now_ms;
    while (!list_empty(&s->dirty)) {
        struct channel *ch = LIST_ITEM(s->dirty.next, struct channel, dirty_link);
        list_remove(&ch->dirty_link);
        ch->dirty = false;
        if (ch->state != CHANNEL_OPEN) continue;
        channel_confirms_flush(ch);
        channel_tx_continue(ch);
        channel_settle_flush(ch);
        if (!list_empty(&ch->log_places)) log_places_store(ch);
        if (ch->log_consumers) channel_log_show(ch);
        if (!list_empty(&ch->log_places)) log_places_store(ch); /* A first delivery stores the starting offset. */
        if (ch->number == s->stalled_channel && !ch->question.kind && !confirms_full(&ch->publisher.confirms))
            s->stalled = false;
    }
}

static uint64_t earlier(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static bool publishes_wait(const struct amqp_session *s)
{
    return s->phase == PHASE_RUNNING && s->publish_check_ms;
}

uint64_t amqp_session_deadline_ms(const struct amqp_session *s)
{
    uint64_t deadline = UINT64_MAX;
    if (s->phase == PHASE_CLOSED) return deadline;
    if (s->phase == PHASE_CLOSING) return s->close_deadline_ms;
    if (s->phase < PHASE_RUNNING) deadline = s->created_ms + s->settings->handshake_timeout_ms;
    if (s->phase == PHASE_START && s->refuse_at_ms) deadline = earlier(deadline, s->refuse_at_ms);
    if (s->phase >= PHASE_OPEN && s->heartbeat_s) {
        uint64_t interval = s->heartbeat_s * UINT64_C(1000);
        if (!session_output_size(s)) deadline = earlier(deadline, s->sent_ms + interval / 2);
        if (!s->unread) deadline = earlier(deadline, s->received_ms + interval * 2);
    }
    if (session_output_has_room(s)) deadline = earlier(deadline, s->sent_ms + SESSION_IDLE_MS);
    if (publishes_wait(s)) deadline = earlier(deadline, s->publish_check_ms);
    if (s->phase == PHASE_RUNNING) deadline = earlier(deadline, access_deadline_ms(&s->principal));
    if (s->parting_until_ms) deadline = earlier(deadline, s->parting_until_ms);
    return deadline;
}

void amqp_session_tick(struct amqp_session *s, uint64_t now_ms)
{
    s->now_ms = now_ms;
    if (s->phase == PHASE_CLOSED) return;
    if (s->phase == PHASE_CLOSING) {
        if (now_ms < s->close_deadline_ms) return;
        if (s->leaving) session_say_last_word(s);
        else session_end(s);
        return;
    }
    if (s->phase == PHASE_START && s->refuse_at_ms && now_ms >= s->refuse_at_ms) {
        session_login_refuse(s);
        return;
    }
    if (s->phase < PHASE_RUNNING && now_ms >= s->created_ms + s->settings->handshake_timeout_ms) {
        session_note_end(s, "handshake timeout");
        session_end(s);
        return;
    }
    if (session_output_has_room(s) && now_ms >= s->sent_ms + SESSION_IDLE_MS) session_output_shrink(s);
    if (s->phase >= PHASE_OPEN && s->heartbeat_s) {
        uint64_t interval = s->heartbeat_s * UINT64_C(1000);
        if (!s->unread && now_ms >= s->received_ms + interval * 2) {
            session_note_end(s, "missed heartbeats from client, timeout: %us", s->heartbeat_s);
            session_end(s);
            return;
        }
        /* what is waiting to be written tells the client as much as a heartbeat would */
        if (!session_output_size(s) && now_ms >= s->sent_ms + interval / 2) {
            amqp_heartbeat_put(&s->output);
            s->counters.sent_frames++;
            s->sent_ms = now_ms;
        }
    }
    if (publishes_wait(s) && now_ms >= s->publish_check_ms) session_check_publishes(s);
    if (s->parting_until_ms && now_ms >= s->parting_until_ms) session_look_at_partings(s);
    if (now_ms >= access_deadline_ms(&s->principal)) amqp_session_registry_changed(s, now_ms);
}

enum session_state amqp_session_state(const struct amqp_session *s)
{
    if (s->phase == PHASE_CLOSED) return SESSION_CLOSED;
    return s->phase == PHASE_CLOSING ? SESSION_CLOSING : SESSION_OPEN;
}

bool amqp_session_wants_deliveries(const struct amqp_session *s)
{
    return s->phase == PHASE_RUNNING && session_output_size(s) < s->settings->output_high_water;
}

void amqp_session_close(struct amqp_session *s, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    s->now_ms = now_ms;
    s->class_id = s->method_id = 0;
    /* some callers have the whole reply text, name and dash */
    const char *name = amqp_reply_name(reply_code);
    size_t size = strlen(name);
    bool whole = strncmp(text, name, size) == 0 && strncmp(text + size, " - ", 3) == 0;
    session_fail(s, reply_code, "%s", whole ? text + size + 3 : text);
}

bool session_blocked(struct amqp_session *s)
{
    if (!s->blocked) return false;
    if (s->blocked_told || !s->hears_blocked) return true;
    s->blocked_told = true;
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_BLOCKED);
    m.connection_blocked.reason = slice_str(s->blocked);
    amqp_method_put(&s->output, 0, &m);
    s->counters.sent_frames++;
    return true;
}

void amqp_session_block(struct amqp_session *s, const char *reason)
{
    s->blocked = reason;
    if (reason) return;
    s->stalled = false; /* what waits is looked at again */
    if (!s->blocked_told || s->phase != PHASE_RUNNING) return;
    s->blocked_told = false;
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_UNBLOCKED);
    amqp_method_put(&s->output, 0, &m);
    s->counters.sent_frames++;
}

void session_mark_dirty(struct channel *ch)
{
    if (ch->dirty) return;
    ch->dirty = true;
    list_append(&ch->session->dirty, &ch->dirty_link);
}

void session_close_channels(struct amqp_session *s)
{
    struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));) channel_release(ch);
    access_cancel_wait(&s->principal);
    s->borrower = NULL;
    s->stalled = false;
}

void session_end(struct amqp_session *s)
{
    client_is_lost(s);
    session_leave_silently(s);
    s->phase = PHASE_CLOSED;
}
