#include "base/split.h"
#include "node/protocols/amqp/session/channel_internal.h"

static inline bool take_frame(struct amqp_session *s, const struct amqp_frame *f);
static bool take_frame_zero(struct amqp_session *s, const struct amqp_frame *f);
static size_t take_header(struct amqp_session *s, struct slice input);

struct session *session_create(const struct session_settings *settings, const struct backend *backend, const char *peer,
                               bool peer_is_loopback, uint64_t now_ms)
{
    struct amqp_session *s = mem_zalloc(sizeof *s);
    s->settings = settings;
    s->backend = backend;
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    access_watch_consumers(&s->principal, session_list_consumers, s);
    s->frame_max = settings->initial_frame_max ? settings->initial_frame_max : SESSION_INITIAL_FRAME_MAX;
    conn_init(&s->conn, &amqp_protocol, &s->principal, NULL, settings->handshake_timeout_ms, now_ms);
    list_init(&s->dirty);
    return &s->conn.session;
}

/* The answer to our close, wherever it stands. */
static bool hears_close_ok(const uint8_t *data, size_t size)
{
    static const uint8_t close_ok[] = {AMQP_FRAME_METHOD, 0, 0, 0, 0, 0, 4, 0, 10, 0, 51, AMQP_FRAME_END};
    return memmem(data, size, close_ok, sizeof close_ok) != NULL;
}

static uint32_t frame_max_of(const struct amqp_session *s)
{
    return s->link_id && s->conn.phase == CONN_RUNNING ? amqp_link_frame_max(s->frame_max) : s->frame_max;
}

static void bad_frame(struct amqp_session *s, enum amqp_parse outcome, const uint8_t *start, struct amqp_frame *f)
{
    char why[64];
    s->class_id = s->method_id = 0;
    if (outcome == AMQP_PARSE_TOO_LARGE) {
        const uint8_t *at = start + 3;
        uint32_t asked = (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
        snprintf(why, sizeof why, "{frame_too_large,%u,%u}", asked, s->frame_max - AMQP_FRAME_OVERHEAD);
        f->payload.size = 0;
    } else snprintf(why, sizeof why, "{invalid_frame_end_marker,%u}", f->payload.data[f->payload.size]);
    session_fail_frame(s, f, AMQP_FRAME_ERROR, why);
    s->out_of_step = true; /* the next frame cannot be found */
}

/* A message that has begun gets two more frames, so that it need not be copied. */
static enum conn_step take_frames(struct amqp_session *s, struct fifo *input)
{
    enum { FRAMES_PER_STEP = 48 };
    uint8_t phase = s->conn.phase;
    uint32_t frame_max = frame_max_of(s);
    uint64_t paused_until_ms = s->conn.paused_until_ms;
    int left = phase == CONN_LOGIN ? 1 : FRAMES_PER_STEP; /* The handshake changes `frame_max`. */
    for (; s->conn.phase == phase && (left > 0 || (s->borrower && left > -2)); left--) {
        if (s->conn.paused_until_ms != paused_until_ms) break;
        struct slice rest = slice_of(input->bytes.data + input->taken, input->bytes.size - input->taken);
        struct amqp_frame f;
        enum amqp_parse outcome = amqp_frame_parse(rest, frame_max, &f);
        if (outcome == AMQP_PARSE_MORE) return CONN_NEEDS_INPUT;
        if (outcome != AMQP_PARSE_DONE) {
            bad_frame(s, outcome, rest.data, &f);
            break;
        }
        bool is_full = f.type == AMQP_FRAME_METHOD && conn_output_is_full(&s->conn) && phase == CONN_RUNNING;
        if (is_full || !take_frame(s, &f)) {
            s->stalled_channel = is_full ? 0 : f.channel;
            return CONN_WAITS;
        }
        input->taken += AMQP_FRAME_OVERHEAD + f.payload.size;
    }
    return CONN_ADVANCED;
}

enum conn_step amqp_session_step(struct conn *conn, struct fifo *input)
{
    struct amqp_session *s = amqp_of(&conn->session);
    struct slice rest = fifo_rest(input);
    if (!rest.size) return CONN_NEEDS_INPUT;
    if (s->out_of_step || s->handshake == PHASE_HEADER) {
        size_t used = s->out_of_step ? rest.size : take_header(s, rest);
        if (s->out_of_step && hears_close_ok(rest.data, rest.size)) conn_drop(conn, "");
        input->taken += used;
        return used ? CONN_ADVANCED : CONN_NEEDS_INPUT;
    }
    s->reads_large = false;
    enum conn_step result = take_frames(s, input);
    if (s->borrower) channel_publish_own(s->borrower);
    s->borrower = NULL;
    return result;
}

bool amqp_session_skim(struct conn *conn, struct fifo *input)
{
    struct amqp_frame f;
    struct amqp_method m;
    while (amqp_frame_parse(fifo_rest(input), frame_max_of(amqp_of(&conn->session)), &f) == AMQP_PARSE_DONE) {
        input->taken += AMQP_FRAME_OVERHEAD + f.payload.size;
        if (f.channel || f.type != AMQP_FRAME_METHOD || amqp_method_decode(f.payload, &m)) continue;
        if (amqp_method_number(&m) != AMQP_CONNECTION_CLOSE) continue;
        session_acks_leave(amqp_of(&conn->session), m.close.reply_code);
        return true;
    }
    return false;
}

static size_t take_header(struct amqp_session *s, struct slice input)
{
    switch (amqp_protocol_header_parse(input)) {
    case AMQP_PARSE_MORE:
        return 0;
    case AMQP_PARSE_DONE:
        session_handshake_send_start(s);
        s->handshake = PHASE_START;
        return AMQP_PROTOCOL_HEADER_SIZE;
    default:
        amqp_protocol_header_put(&s->conn.output);
        if (split_begins(input, "GET ") || split_begins(input, "HEAD ") || split_begins(input, "POST "))
            conn_drop(&s->conn, "HTTP request on the AMQP port");
        else if (input.data[0] == 0x16) conn_drop(&s->conn, "TLS client hello on the plain AMQP port");
        else conn_drop(&s->conn, "client did not start with the AMQP 0-9-1 protocol header");
        return input.size;
    }
}

/* False: it must wait. */
static inline bool take_frame(struct amqp_session *s, const struct amqp_frame *f)
{
    if (s->conn.phase == CONN_LINGERING) {
        struct amqp_method m;
        s->conn.received_frames++;
        if (f->channel || f->type != AMQP_FRAME_METHOD || amqp_method_decode(f->payload, &m)) return true;
        if (amqp_method_number(&m) == AMQP_CONNECTION_CLOSE) {
            if (conn_output_is_full(&s->conn)) return true; /* it does not read, and asks again and again */
            struct amqp_method ok = amqp_method_of(AMQP_CONNECTION_CLOSE_OK);
            amqp_method_put(&s->conn.output, 0, &ok);
        } else if (amqp_method_number(&m) == AMQP_CONNECTION_CLOSE_OK) conn_drop(&s->conn, "");
        return true;
    }
    s->class_id = s->method_id = 0;
    if (f->channel == 0) return take_frame_zero(s, f);
    if (s->conn.phase != CONN_RUNNING || f->type == AMQP_FRAME_HEARTBEAT)
        session_fail_frame(s, f, AMQP_UNEXPECTED_FRAME, NULL);
    else if (f->type < AMQP_FRAME_METHOD || f->type > AMQP_FRAME_BODY)
        session_fail_frame(s, f, AMQP_FRAME_ERROR, "unknown_frame");
    else if (!channel_frame(s, f)) return false;
    s->conn.received_frames++;
    return true;
}

bool amqp_session_holds_message(const struct conn *conn)
{
    const struct channel *ch;
    for (uint64_t at = 0; (ch = session_walk_channels(amqp_of(&conn->session), &at));)
        if (ch->state == CHANNEL_OPEN && ch->publishing.held) return true;
    return false;
}

/* A client may close the connection right after a publish, which would be dropped, or after a commit, which would be
 * rolled back. */
static bool close_must_wait(const struct amqp_session *s, const struct amqp_frame *f)
{
    struct amqp_method m;
    const struct channel *ch;
    if (amqp_method_decode(f->payload, &m) || amqp_method_number(&m) != AMQP_CONNECTION_CLOSE) return false;
    for (uint64_t at = 0; (ch = session_walk_channels(s, &at));)
        if (ch->state == CHANNEL_OPEN && ch->question.kind == QUESTION_TX_COMMIT && ch->tx.open->first_tag) return true;
    return amqp_session_holds_message(&s->conn);
}

static bool take_frame_zero(struct amqp_session *s, const struct amqp_frame *f)
{
    struct amqp_method m;
    if (f->type == AMQP_FRAME_METHOD && s->declares_ahead) return false; /* who has close-ok finds the queues */
    if (f->type == AMQP_FRAME_METHOD && close_must_wait(s, f)) return false;
    s->conn.received_frames++;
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

void amqp_session_turn_end(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    while (!list_empty(&s->dirty)) {
        struct channel *ch = LIST_ITEM(s->dirty.next, struct channel, dirty_link);
        list_remove(&ch->dirty_link);
        ch->dirty = false;
        if (ch->state != CHANNEL_OPEN) continue;
        channel_confirms_flush(ch);
        channel_tx_continue(ch);
        deliveries_flush(&ch->deliveries);
        if (!list_empty(&ch->log_places)) log_places_store(ch);
        if (ch->log_consumers) channel_log_show(ch);
        if (!list_empty(&ch->log_places)) log_places_store(ch); /* A first delivery stores the starting offset. */
        if (ch->number == s->stalled_channel && !ch->question.kind && !confirms_full(&ch->publisher.confirms))
            s->conn.stalled = false;
    }
}

bool amqp_session_wants_deliveries(const struct session *session)
{
    const struct amqp_session *s = amqp_of(session);
    return s->conn.phase == CONN_RUNNING && conn_wants_deliveries(session);
}

void amqp_session_close(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    struct amqp_session *s = amqp_of(session);
    s->conn.now_ms = now_ms;
    s->class_id = s->method_id = 0;
    /* some callers have the whole reply text, name and dash */
    const char *name = amqp_reply_name(reply_code);
    size_t size = strlen(name);
    bool whole = strncmp(text, name, size) == 0 && strncmp(text + size, " - ", 3) == 0;
    session_fail(s, reply_code, "%s", whole ? text + size + 3 : text);
}

static void tell_blocked(struct amqp_session *s, const char *reason)
{
    if (s->blocked_told || !s->hears_blocked) return;
    s->blocked_told = true;
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_BLOCKED);
    m.connection_blocked.reason = slice_str(reason);
    amqp_method_put(&s->conn.output, 0, &m);
    s->conn.sent_frames++;
}

bool session_blocked(struct amqp_session *s)
{
    if (!conn_blocks_publish(&s->conn)) return false;
    tell_blocked(s, s->conn.alarm);
    return true;
}

/* It also follows the connection's own wait for memory. */
void amqp_session_alarm_changed(struct conn *conn)
{
    struct amqp_session *s = amqp_of(&conn->session);
    if ((conn->waits_for_memory || conn->has_met_alarm) && conn->phase == CONN_RUNNING)
        tell_blocked(s, conn->alarm ? conn->alarm : "low on memory");
    if (conn->alarm || conn->waits_for_memory) return;
    if (!s->blocked_told || s->conn.phase != CONN_RUNNING) return;
    s->blocked_told = false;
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_UNBLOCKED);
    amqp_method_put(&s->conn.output, 0, &m);
    s->conn.sent_frames++;
}

void session_mark_dirty(struct channel *ch)
{
    if (ch->dirty) return;
    ch->dirty = true;
    list_append(&ch->session->dirty, &ch->dirty_link);
}
