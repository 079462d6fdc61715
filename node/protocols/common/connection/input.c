/* From the client's bytes to the protocol's steps, within the work budget and the bounds of an alarm. */
#include "node/protocols/common/connection/conn.h"

static bool is_listening(const struct conn *c)
{
    return !c->deaf && c->phase != CONN_CLOSED && (c->phase != CONN_LEAVING || c->linger_ms);
}

/* Only the goodbye counts. An ack or a commit behind a discarded message could lose that message, and a reply to the
 * goodbye would say that it had arrived. */
static void skim(struct conn *c, struct fifo *input)
{
    const struct conn_protocol *protocol = conn_protocol_of(c);
    if (c->phase == CONN_RUNNING && (!protocol->skim || protocol->skim(c, input))) conn_leave_after(c, 0);
}

static enum conn_step step(struct conn *c, struct fifo *input)
{
    if (!is_listening(c)) return CONN_NEEDS_INPUT;
    if (c->phase == CONN_LEAVING) return fifo_rest(input).size ? CONN_WAITS : CONN_NEEDS_INPUT;
    if (!c->skims) {
        enum conn_step result = conn_protocol_of(c)->step(c, input);
        if (result == CONN_NEEDS_INPUT && c->memory_is_low && fifo_rest(input).size >= CONN_ALARM_BYTES_MAX) {
            c->blocked = true;
            result = CONN_WAITS;
        }
        c->skims = c->hung_up && c->blocked && result != CONN_ADVANCED;
        if (!c->skims) return result;
    }
    skim(c, input);
    return CONN_NEEDS_INPUT;
}

static bool is_paused(const struct conn *c, const struct fifo *input)
{
    return c->now_ms < c->paused_until_ms && fifo_rest(input).size && !c->hung_up;
}

/* Returns the result of the last step, which is CONN_ADVANCED if the budget is used up or the input is paused. */
static enum conn_step run(struct conn *c, struct fifo *input, bool *advanced)
{
    uint64_t (*clock_ms)(void) = c->principal->settings->work_clock_ms;
    uint64_t until_ms = clock_ms ? clock_ms() + CONN_BUDGET_MS : 0;
    size_t taken = input->taken;
    enum conn_step result = CONN_ADVANCED;
    conn_wake(c);
    while (!is_paused(c, input) && (result = step(c, input)) == CONN_ADVANCED) {
        *advanced = true;
        if (clock_ms && fifo_rest(input).size && clock_ms() >= until_ms) break;
    }
    *advanced |= input->taken != taken;
    if (!is_listening(c)) input->taken = input->bytes.size;
    c->has_work = c->stalled = result != CONN_NEEDS_INPUT && is_listening(c);
    return result;
}

static bool run_buffered(struct conn *c)
{
    const char *ended = c->websocket ? websocket_ended(c->websocket) : NULL;
    bool advanced = false, was_open = c->phase <= CONN_RUNNING;
    c->hung_up |= ended != NULL;
    run(c, &c->input, &advanced);
    fifo_compact(&c->input);
    if (ended && !c->has_work && c->phase <= CONN_RUNNING) conn_drop(c, ended);
    return advanced || (was_open && c->phase > CONN_RUNNING);
}

static size_t input_buffered(struct conn *c, struct slice bytes)
{
    size_t before = c->input.bytes.size, used = bytes.size;
    if (c->has_work || !bytes.size) return 0;
    if (c->websocket && conn_output_is_full(c)) { /* Pings would make the output grow. */
        conn_wake(c);
        return 0;
    }
    if (c->websocket) used = websocket_input(c->websocket, bytes, &c->input.bytes, &c->output);
    else buf_put_slice(&c->input.bytes, bytes);
    if (c->input.bytes.size > before || !conn_protocol_of(c)->ignores_pings) c->received_ms = c->now_ms;
    run_buffered(c);
    return used;
}

static bool holds_message(const struct conn *c)
{
    return c->phase == CONN_RUNNING && conn_protocol_of(c)->holds_message && conn_protocol_of(c)->holds_message(c);
}

/* Frames that only the budget or an unrouted message has held back move into the buffer, so that they survive the end of
 * the socket. */
static size_t input_in_place(struct conn *c, struct slice bytes)
{
    struct fifo borrowed = {.bytes = {.data = (uint8_t *)bytes.data, .size = bytes.size}};
    bool advanced = false;
    if (c->has_work || bytes.size > c->left_with_caller) c->received_ms = c->now_ms;
    if (session_has_backlog(&c->session)) {
        run_buffered(c);
        if (c->has_work) return 0;
    }
    struct fifo *input = c->input.bytes.size ? &c->input : &borrowed;
    if (input != &borrowed) buf_put_slice(&input->bytes, bytes);
    bool keeps = run(c, input, &advanced) == CONN_ADVANCED || c->gathers || (c->has_work && holds_message(c));
    struct slice rest = fifo_rest(input);
    c->left_with_caller = keeps || rest.size > bytes.size ? 0 : rest.size;
    input->taken += c->left_with_caller;
    if (input != &borrowed) fifo_compact(input);
    else if (keeps) buf_put_slice(&c->input.bytes, rest);
    return bytes.size - c->left_with_caller;
}

size_t session_input(struct session *s, const uint8_t *data, size_t size, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    const struct conn_protocol *protocol = conn_protocol_of(c);
    struct slice bytes = slice_of(data, size);
    c->now_ms = now_ms;
    if (!is_listening(c)) return size;
    size_t used = protocol->reads_in_place ? input_in_place(c, bytes) : input_buffered(c, bytes);
    if (c->input.bytes.capacity && !c->trim_at_ms) c->trim_at_ms = now_ms + protocol->trim_ms;
    return used;
}

bool session_stalled(const struct session *s)
{
    return conn_of(s)->stalled;
}

bool session_has_backlog(const struct session *s)
{
    const struct conn *c = conn_of(s);
    if (c->hung_up && holds_message(c)) return true;
    return c->has_work && (c->input.bytes.size || !conn_protocol_of(c)->reads_in_place);
}

bool session_resume(struct session *s, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    c->now_ms = c->received_ms = now_ms; /* A client is not silent while it is not read. */
    if (!session_has_backlog(s)) return false;
    uint64_t sent = c->sent_frames;
    return run_buffered(c) || c->sent_frames != sent;
}

void session_block(struct session *s, const char *reason)
{
    struct conn *c = conn_of(s);
    c->alarm = reason;
    c->memory_is_low = reason && strstr(reason, "memory");
    if (c->memory_is_low) c->trim_at_ms = c->now_ms;
    if (c->blocked && c->phase <= CONN_RUNNING) c->has_work = true; /* The next step decides again. */
    if (!reason) c->stalled = session_has_backlog(s);
    c->blocked = false;
    if (conn_protocol_of(c)->alarm_changed) conn_protocol_of(c)->alarm_changed(c);
}

void conn_pause_input(struct session *s, uint64_t until_ms)
{
    conn_of(s)->paused_until_ms = until_ms;
}

size_t conn_unfinished_bytes(const struct conn *c)
{
    const struct conn_protocol *protocol = conn_protocol_of(c);
    return c->input.bytes.size + c->left_with_caller + (protocol->unfinished_bytes ? protocol->unfinished_bytes(c) : 0);
}

void conn_note_memory_wait(struct conn *c, bool waits)
{
    c->waits_for_memory = waits;
    if (c->phase == CONN_RUNNING && conn_protocol_of(c)->memory_wait_changed) conn_protocol_of(c)->memory_wait_changed(c);
}

void session_hang_up(struct session *s)
{
    struct conn *c = conn_of(s);
    c->hung_up = true;
    /* The protocol may have been reading on behind frames that wait. */
    if (c->phase == CONN_RUNNING && fifo_rest(&c->input).size && !conn_protocol_of(c)->reads_in_place) conn_wake(c);
}

void session_abandon(struct session *s)
{
    struct conn *c = conn_of(s);
    skim(c, &c->input);
    conn_drop(c, "");
}
