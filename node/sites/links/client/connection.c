/* The connection: handshake, frames in, heartbeats, and its end. */
#include <stdarg.h>
#include <stdio.h>

#include "node/sites/links/client/client_internal.h"

struct client_settings client_settings_of(const struct client_uri *uri)
{
    const char *user = uri->local ? "" : "guest", *password = uri->user || uri->local ? "" : "guest";
    return (struct client_settings){.user = uri->user ? uri->user : user,
                                    .password = uri->password ? uri->password : password,
                                    .vhost = slice_str(uri->vhost),
                                    .mechanisms = uri->mechanisms,
                                    .heartbeat_s = uri->heartbeat_s,
                                    .channel_max = (uint16_t)uri->channel_max,
                                    .timeout_ms = (uint32_t)uri->timeout_ms,
                                    .local = uri->local,
                                    .amqp10.uri = uri};
}

struct client *client_create(const struct client_settings *s, client_event_cb event, void *self, uint64_t now_ms)
{
    struct client *c = mem_zalloc(sizeof *c);
    c->event = event;
    c->buffer_bytes = CLIENT_OUTPUT_HIGH;
    c->self = self;
    c->user = mem_strdup(s->user);
    c->password = mem_strdup(s->password);
    buf_put_slice(&c->vhost, s->vhost);
    c->name = mem_strdup(s->name ? s->name : "");
    c->link_id = s->link_id;
    c->local = s->local;
    c->unprivileged = s->unprivileged;
    c->mechanisms = s->mechanisms;
    c->heartbeat_wanted_s = s->heartbeat_s;
    c->channel_max = s->channel_max;
    c->now_ms = c->received_ms = c->sent_ms = now_ms;
    c->deadline_ms = now_ms + s->timeout_ms;
    if (s->amqp10.address) client10_init(c, &s->amqp10);
    else amqp_protocol_header_put(&c->output);
    return c;
}

void client_destroy(struct client *c)
{
    CHECK(!c->in_input);
    for (size_t i = 0; i < c->channel_capacity; i++) client_channel_forget(c, (uint16_t)i);
    if (c->amqp10) client10_destroy(c->amqp10);
    mem_free(c->channels);
    mem_free(c->user);
    mem_free(c->password);
    buf_close(&c->vhost);
    mem_free(c->name);
    buf_close(&c->oversized);
    buf_close(&c->sending);
    block_queue_close(&c->unsent);
    buf_close(&c->output);
    buf_close(&c->server_properties);
    mem_free(c);
}

static void ignore(void *self, const struct client_event *event)
{
    (void)self, (void)event;
}

void client_mute(struct client *c)
{
    c->event = ignore;
}

void client_put(struct client *c, uint16_t channel, const struct amqp_method *m)
{
    amqp_method_put(&c->output, channel, m);
}

/* --- bytes --- */

static void take_frame(struct client *c, const struct amqp_frame *f)
{
    struct amqp_method m;
    unsigned code;
    switch (f->type) {
    case AMQP_FRAME_METHOD:
        code = amqp_method_decode(f->payload, &m);
        if (code) client_fail(c, (uint16_t)code, "cannot decode a method frame from the server");
        else if (!(amqp_method_flags(m.class_id, m.method_id) & AMQP_FROM_SERVER))
            client_fail(c, AMQP_COMMAND_INVALID, "the server sent %s, which only clients may send",
                        amqp_method_name(m.class_id, m.method_id));
        else if (!f->channel) client_connection_method(c, &m);
        else client_channel_method(c, f->channel, &m, f->payload);
        break;
    case AMQP_FRAME_HEADER:
        client_channel_header(c, f->channel, f->payload);
        break;
    case AMQP_FRAME_BODY:
        client_channel_body(c, f->channel, f->payload);
        break;
    case AMQP_FRAME_HEARTBEAT:
        if (f->channel)
            client_fail(c, AMQP_UNEXPECTED_FRAME, "the server sent a heartbeat on channel %u instead of channel 0",
                        f->channel);
        break;
    default:
        client_fail(c, AMQP_FRAME_ERROR, "the server sent a frame of unknown type %u", f->type);
    }
}

/* A server that does not speak 0-9-1 answers our protocol header with its own. */
static bool is_protocol_header(struct client *c, struct slice input)
{
    if (c->phase != CLIENT_PHASE_START || !input.size || input.data[0] != 'A') return false;
    if (input.size >= AMQP_PROTOCOL_HEADER_SIZE) client_fail(c, 0, "the server does not support AMQP 0-9-1");
    return true;
}

/* A broker adds headers to a delivery, and cannot split a header frame. Such a frame may be larger than the socket's
 * buffer, so it is gathered here. */
static bool begin_oversized(struct client *c, struct slice input)
{
    struct reader r = reader_of(input);
    uint8_t type = reader_u8(&r);
    reader_be16(&r);
    uint32_t size = reader_be32(&r);
    if (type != AMQP_FRAME_HEADER || size > CLIENT_HEADER_MAX || c->phase < CLIENT_PHASE_RUNNING) return false;
    if (client_admit_headers(c, size)) c->oversized_size = (size_t)size + AMQP_FRAME_OVERHEAD;
    return true;
}

static size_t gather_oversized(struct client *c, struct slice input)
{
    struct amqp_frame f;
    size_t missing = c->oversized_size - c->oversized.size, taken = input.size < missing ? input.size : missing;
    buf_put(&c->oversized, input.data, taken);
    if (taken < missing) return taken;
    if (amqp_frame_parse(buf_slice(&c->oversized), 0, &f) == AMQP_PARSE_DONE) take_frame(c, &f);
    else client_fail(c, AMQP_FRAME_ERROR, "the server sent a frame without a frame-end octet");
    buf_close(&c->oversized);
    c->oversized_size = 0;
    return taken;
}

size_t client_input(struct client *c, const uint8_t *data, size_t size, uint64_t now_ms)
{
    size_t used = 0;
    c->now_ms = now_ms;
    if (size > c->unused) c->received_ms = now_ms; /* Bytes that are offered again are no sign of life. */
    CHECK(!c->in_input);
    c->in_input = true;
    while (used < size && c->phase != CLIENT_PHASE_OVER && !c->paused) {
        struct slice rest = slice_of(data + used, size - used);
        struct amqp_frame f;
        if (c->amqp10) {
            size_t taken = client10_take(c, rest);
            if (!taken) break;
            used += taken;
            continue;
        }
        if (c->oversized_size) {
            used += gather_oversized(c, rest);
            continue;
        }
        if (is_protocol_header(c, rest)) break;
        enum amqp_parse got = amqp_frame_parse(rest, c->frame_max ? c->frame_max : CLIENT_FRAME_MAX, &f);
        if (got == AMQP_PARSE_MORE) break;
        if (got == AMQP_PARSE_TOO_LARGE && begin_oversized(c, rest)) continue;
        if (got != AMQP_PARSE_DONE) {
            client_fail(c, AMQP_FRAME_ERROR, "%s",
                        got == AMQP_PARSE_TOO_LARGE ? "the server sent a frame larger than frame_max"
                                                    : "the server sent a frame without a frame-end octet");
            break;
        }
        used += f.payload.size + AMQP_FRAME_OVERHEAD;
        take_frame(c, &f);
    }
    c->in_input = false;
    c->unused = size - used;
    return c->phase == CLIENT_PHASE_OVER ? size : used;
}

void client_written(struct client *c, uint64_t now_ms)
{
    c->now_ms = c->sent_ms = now_ms;
    if (!c->was_full || client_is_full(c)) return;
    c->was_full = false;
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_WRITABLE});
}

void client_heard(struct client *c, uint64_t now_ms)
{
    c->received_ms = now_ms;
}

void client_set_transmitted(struct client *c, uint64_t bytes)
{
    c->transmitted = bytes;
}

uint64_t client_transmitted(const struct client *c)
{
    return c->transmitted;
}

bool client_is_blocked(const struct client *c)
{
    return c->amqp10 ? client10_is_blocked(c) : c->blocked;
}

size_t client_properties_max(const struct client *c)
{
    enum { BEFORE_PROPERTIES = 12 /* class, weight and body size */ };
    bool extended = c->link_id && (c->local || c->link_extension);
    /* Warren and RabbitMQ both compare frame_max with a frame's payload. */
    return (extended ? amqp_link_frame_max(c->frame_max) : c->frame_max) - BEFORE_PROPERTIES;
}

void client_limit_buffers(struct client *c, uint64_t bytes)
{
    c->buffer_bytes = bytes < CLIENT_BUFFER_MIN ? CLIENT_BUFFER_MIN : bytes < CLIENT_OUTPUT_HIGH ? bytes : CLIENT_OUTPUT_HIGH;
    if (client_unsent_bytes(c) >= c->buffer_bytes) c->was_full = true;
}

size_t client_buffer_bytes(const struct client *c)
{
    return c->buffer_bytes;
}

bool client_is_full(const struct client *c)
{
    return c->blocked || client_unsent_bytes(c) >= c->buffer_bytes || (c->amqp10 && client10_is_full(c));
}

/* Only an end of a pause begins the silence anew: owners say at each turn what they want, and a dead server would be
 * forgiven each time. */
void client_pause(struct client *c, bool paused)
{
    if (c->paused && !paused) c->received_ms = c->now_ms;
    c->paused = paused;
}

bool client_is_paused(const struct client *c)
{
    return c->paused;
}

/* --- the end --- */

void client_on_over(struct client *c, uint16_t reply_code, struct slice text)
{
    if (c->phase == CLIENT_PHASE_OVER) return;
    c->phase = CLIENT_PHASE_OVER;
    c->deadline_ms = UINT64_MAX;
    if (!c->reason[0] && text.data != (const uint8_t *)c->reason)
        snprintf(c->reason, sizeof c->reason, "%.*s", (int)text.size, (const char *)text.data);
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_CLOSED, .reply_code = reply_code, .text = text});
}

static void put_close(struct client *c, uint16_t reply_code, const char *text)
{
    if (c->amqp10) {
        client10_close(c, reply_code, text);
        return;
    }
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_CLOSE);
    struct slice s = slice_str(text);
    if (s.size > AMQP_SHORTSTR_MAX) s.size = AMQP_SHORTSTR_MAX;
    m.close = (struct amqp_close){.reply_code = reply_code, .reply_text = s};
    client_put(c, 0, &m);
}

/* The server is wrong: tell it and leave; there is nothing to wait for. */
void client_fail(struct client *c, uint16_t reply_code, const char *format, ...)
{
    va_list arguments;
    if (c->phase == CLIENT_PHASE_OVER) return;
    va_start(arguments, format);
    vsnprintf(c->reason, sizeof c->reason, format, arguments);
    va_end(arguments);
    if (reply_code) put_close(c, reply_code, c->reason);
    client_on_over(c, reply_code, slice_str(c->reason));
}

void client_lost(struct client *c, const char *why)
{
    client_on_over(c, 0, slice_str(why));
}

void client_close(struct client *c, uint16_t reply_code, const char *text)
{
    if (c->phase >= CLIENT_PHASE_CLOSE_OK) return;
    if (c->phase != CLIENT_PHASE_RUNNING) {
        client_on_over(c, reply_code, slice_str(text));
        return;
    }
    put_close(c, reply_code, text);
    snprintf(c->reason, sizeof c->reason, "%s", text);
    c->phase = CLIENT_PHASE_CLOSE_OK;
    c->paused = false; /* or the close-ok would wait behind deliveries for ever */
    c->deadline_ms = c->now_ms + CLIENT_CLOSE_TIMEOUT_MS;
}

/* --- methods of the connection --- */

static void on_close(struct client *c, const struct amqp_close *close)
{
    struct amqp_method m = amqp_method_of(AMQP_CONNECTION_CLOSE_OK);
    client_put(c, 0, &m);
    client_on_over(c, close->reply_code, close->reply_text);
}

void client_on_running(struct client *c)
{
    c->phase = CLIENT_PHASE_RUNNING;
    c->deadline_ms = UINT64_MAX;
    c->event(c->self, &(struct client_event){.kind = CLIENT_EVENT_OPENED});
}

void client_connection_method(struct client *c, const struct amqp_method *m)
{
    struct client_event e = {.kind = CLIENT_EVENT_BLOCKED};
    switch (amqp_method_number(m)) {
    case AMQP_CONNECTION_CLOSE:
        on_close(c, &m->close);
        return;
    case AMQP_CONNECTION_CLOSE_OK:
        if (c->phase != CLIENT_PHASE_CLOSE_OK) break;
        client_on_over(c, AMQP_REPLY_SUCCESS, slice_str(c->reason));
        return;
    case AMQP_CONNECTION_START:
        if (c->phase != CLIENT_PHASE_START) break;
        client_on_start(c, &m->connection_start);
        return;
    case AMQP_CONNECTION_TUNE:
        if (c->phase != CLIENT_PHASE_TUNE) break;
        client_on_tune(c, &m->connection_tune);
        return;
    case AMQP_CONNECTION_OPEN_OK:
        if (c->phase != CLIENT_PHASE_OPEN_OK) break;
        c->can_park = slice_is(m->connection_open_ok.known_hosts, AMQP_LINK_EXTENSION_PARKING);
        c->link_extension = c->can_park || slice_is(m->connection_open_ok.known_hosts, AMQP_LINK_EXTENSION);
        client_on_running(c);
        return;
    case AMQP_CONNECTION_BLOCKED:
    case AMQP_CONNECTION_UNBLOCKED:
        if (c->phase == CLIENT_PHASE_CLOSE_OK) return;
        if (c->phase != CLIENT_PHASE_RUNNING) break;
        c->blocked = m->method_id == (uint16_t)AMQP_CONNECTION_BLOCKED;
        if (c->blocked) e.text = m->connection_blocked.reason;
        else e.kind = CLIENT_EVENT_UNBLOCKED;
        c->event(c->self, &e);
        return;
    default:
        break;
    }
    if (c->phase == CLIENT_PHASE_CLOSE_OK) return;
    client_fail(c, AMQP_COMMAND_INVALID, "unexpected %s from the server", amqp_method_name(m->class_id, m->method_id));
}

/* --- time --- */

uint64_t client_now_ms(const struct client *c)
{
    return c->now_ms;
}

uint64_t client_deadline_ms(const struct client *c)
{
    uint64_t at = c->deadline_ms;
    if (c->phase != CLIENT_PHASE_RUNNING || !c->beat_ms) return at;
    uint64_t beat = c->sent_ms + c->beat_ms, dead = c->received_ms + client_patience_ms(c);
    if (beat < at) at = beat;
    if (c->heartbeat_s && !c->paused && dead < at) at = dead;
    return at;
}

void client_tick(struct client *c, uint64_t now_ms)
{
    c->now_ms = now_ms;
    if (now_ms >= c->deadline_ms) {
        if (c->phase == CLIENT_PHASE_CLOSE_OK) client_on_over(c, AMQP_REPLY_SUCCESS, slice_str(c->reason));
        else client_fail(c, 0, "the server did not finish the handshake in time");
        return;
    }
    if (c->phase != CLIENT_PHASE_RUNNING || !c->beat_ms) return;
    if (c->heartbeat_s && !c->paused && now_ms >= c->received_ms + client_patience_ms(c)) {
        client_fail(c, 0, "no heartbeat from the server for %u s", 2u * c->heartbeat_s);
    } else if (now_ms >= c->sent_ms + c->beat_ms) {
        if (!c->output.size && c->amqp10) client10_put_heartbeat(c);
        else if (!c->output.size) amqp_heartbeat_put(&c->output);
        c->sent_ms = now_ms;
    }
}

enum client_state client_state(const struct client *c)
{
    if (c->phase == CLIENT_PHASE_OVER) return CLIENT_CLOSED;
    if (c->phase == CLIENT_PHASE_CLOSE_OK) return CLIENT_CLOSING;
    return c->phase == CLIENT_PHASE_RUNNING ? CLIENT_OPEN : CLIENT_OPENING;
}

const char *client_reason(const struct client *c)
{
    return c->reason;
}

struct slice client_server_properties(const struct client *c)
{
    return buf_slice(&c->server_properties);
}

bool client_is_amqp10(const struct client *c)
{
    return c->amqp10 != NULL;
}

bool client_has_link_extension(const struct client *c)
{
    return c->link_extension;
}

/* `product` can be configured, so it does not tell. */
bool client_server_is_warren(const struct client *c)
{
    static const char name[] = "Warren";
    struct slice text;
    return amqp_table_find_string(buf_slice(&c->server_properties), "information", &text) &&
           text.size >= sizeof name - 1 && !memcmp(text.data, name, sizeof name - 1);
}

uint64_t client_patience_ms(const struct client *c)
{
    return c->phase == CLIENT_PHASE_RUNNING && c->heartbeat_s ? c->heartbeat_s * UINT64_C(2000) : UINT64_MAX;
}

uint16_t client_channel_max(const struct client *c)
{
    return c->channel_max;
}
