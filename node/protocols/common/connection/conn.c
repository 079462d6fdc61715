/* A connection's lifecycle and its timers. */
#include "node/protocols/common/connection/conn.h"

#include "node/protocols/common/stream_reader.h"
#include "node/queue/machine/window_limit.h"

#include "base/mem.h"

void conn_init(struct conn *c, const struct conn_protocol *protocol, struct principal *principal,
               const struct websocket_settings *websocket, uint32_t login_timeout_ms, uint64_t now_ms)
{
    CHECK(!websocket || !protocol->reads_in_place);
    c->session.protocol = &protocol->session;
    c->principal = principal;
    if (websocket) c->websocket = websocket_create(websocket);
    c->now_ms = c->received_ms = c->sent_ms = now_ms;
    c->phase_ends_ms = now_ms + login_timeout_ms;
    list_init(&c->large);
}

void session_destroy(struct session *s)
{
    struct conn *c = conn_of(s);
    if (!c) return;
    session_abandon(s);
    conn_protocol_of(c)->destroy(c);
    conn_output_close(c);
    buf_close(&c->auto_acks.bytes);
    buf_close(&c->input.bytes);
    buf_close(&c->last_frame);
    websocket_destroy(c->websocket);
    access_close(c->principal);
    mem_free(c->ended);
    mem_free(c);
}

void session_set_tls(struct session *s, const struct session_tls *tls)
{
    struct conn *c = conn_of(s);
    access_set_tls(c->principal, tls);
    if (conn_protocol_of(c)->set_tls) conn_protocol_of(c)->set_tls(c, tls);
}

void session_trust(struct session *s, struct slice owner)
{
    access_trust(conn_of(s)->principal, owner);
}

bool conn_count(struct conn *c, atomic_uint *connections, uint32_t max)
{
    if (!max || c->counted_in) return true;
    c->counted_in = connections;
    return atomic_fetch_add(connections, 1) < max;
}

/* A deleted vhost takes its messages with it, so their confirms would mean nothing. */
bool conn_defers_close(struct conn *c, const char *reason)
{
    if (!c->planned_close.begin || c->phase != CONN_RUNNING || (!conn_owes_replies(c) && !conn_output_size(c)))
        return false;
    if (!topology_has_vhost(access_topology(c->principal), access_vhost(c->principal))) return false;
    c->planned_close.begin(c->planned_close.arg, reason);
    return true;
}

void conn_registry_changed(struct session *session, uint64_t now_ms)
{
    struct conn *c = conn_of(session);
    struct refusal refusal;
    c->now_ms = now_ms;
    if (c->phase == CONN_RUNNING && access_check_connection(c->principal, now_ms, &refusal) != RULE_DONE &&
        !conn_defers_close(c, refusal_reason(&refusal)))
        session_close(session, REFUSED_BY_SITE, refusal_reason(&refusal), now_ms);
}

void conn_describe(const struct conn *c, struct session_info *info)
{
    info->peer = c->principal->peer;
    info->token = c->principal->connection;
    info->realm = access_realm_name(c->principal);
    info->user = access_user(c->principal);
    info->vhost = access_vhost(c->principal);
    info->tls = c->principal->tls;
    info->open = c->phase == CONN_RUNNING;
    info->blocked |= c->blocked || c->waits_for_memory;
    info->received_frames = c->received_frames;
    info->sent_frames = c->sent_frames;
    info->ended = c->ended ? c->ended : "";
}

void session_turn_end(struct session *s, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    c->now_ms = now_ms;
    s->has_new_range = false;
    conn_protocol_of(c)->turn_end(c);
}

/* --- Timers. Each is 0 if it is not running. --- */

/* Output that waits tells the client as much as a heartbeat would. */
static uint64_t next_beat_ms(const struct conn *c)
{
    return c->beat_ms && !conn_output_size(c) ? c->sent_ms + c->beat_ms : 0;
}

static uint64_t silence_limit_ms(const struct conn *c)
{
    return c->silence_ms && !c->has_work ? c->received_ms + c->silence_ms : 0;
}

bool conn_is_closing(const struct session *s)
{
    return session_state(s) != SESSION_OPEN;
}

/* A message that waits for its automatic acknowledgement also keeps its records in the queue. */
size_t conn_output_bytes(struct session *s)
{
    return conn_output_size(conn_of(s)) + ((size_t)conn_of(s)->auto_ack_count * WINDOW_DELIVERY_BYTES);
}

bool conn_drop_range(struct session *s, uint16_t channel, uint32_t reader, uint64_t *offset)
{
    if (conn_protocol_of(conn_of(s))->drop_page) return conn_protocol_of(conn_of(s))->drop_page(s);
    struct stream_reader *r = s->protocol->idle_reader ? s->protocol->idle_reader(s, channel, reader) : NULL;
    if (r && r->browser) return queue_browser_drop_page(r->browser);
    if (r) stream_reader_drop_range(r, offset);
    return r != NULL;
}

uint64_t session_deadline_ms(const struct session *s)
{
    const struct conn *c = conn_of(s);
    uint64_t first = c->phase_ends_ms;
    if (c->phase > CONN_RUNNING) return c->phase == CONN_CLOSED ? UINT64_MAX : first;
    if (c->phase == CONN_RUNNING) {
        uint64_t own = conn_protocol_of(c)->deadline_ms(c), access = access_deadline_ms(c->principal);
        first = conn_earlier(own < access ? own : access, c->trim_at_ms);
    }
    return conn_earlier(conn_earlier(first, next_beat_ms(c)), silence_limit_ms(c));
}

static void trim(struct conn *c)
{
    struct buf *input = &c->input.bytes;
    if (!input->size) buf_close(input);
    /* An earlier, larger message may have filled the rest of the buffer. */
    else if (c->memory_is_low) mem_discard(input->data + input->size, input->capacity - input->size);
    if (!conn_output_size(c)) conn_output_close(c);
    if (!c->auto_acks.bytes.size) buf_close(&c->auto_acks.bytes);
    if (conn_protocol_of(c)->trim) conn_protocol_of(c)->trim(c);
    c->trim_at_ms = 0;
}

void conn_trim_input(struct conn *c)
{
    struct buf *input = &c->input.bytes;
    bool was_low = c->memory_is_low;
    if (!input->size) buf_close(input);
    else mem_discard(input->data + input->size, input->capacity - input->size);
    c->memory_is_low = true;
    if (c->phase == CONN_RUNNING && conn_protocol_of(c)->trim) conn_protocol_of(c)->trim(c);
    c->memory_is_low = was_low;
}

void session_tick(struct session *s, uint64_t now_ms)
{
    struct conn *c = conn_of(s);
    const struct conn_protocol *protocol = conn_protocol_of(c);
    c->now_ms = now_ms;
    if (c->phase == CONN_RUNNING && conn_is_due(c, c->trim_at_ms)) trim(c);
    if (c->phase <= CONN_RUNNING && conn_is_due(c, next_beat_ms(c))) {
        buf_put_slice(&c->output, protocol->heartbeat);
        conn_emit(c, 0);
        c->sent_ms = now_ms;
    }
    if (c->phase == CONN_RUNNING) {
        protocol->tick(c);
        if (now_ms >= access_deadline_ms(c->principal)) session_registry_changed(s, now_ms);
    } else if (now_ms >= c->phase_ends_ms) {
        if (c->phase == CONN_LOGIN) protocol->time_out(c, false);
        else if (c->phase == CONN_LEAVING) conn_send_last_frame(c);
        else conn_drop(c, "");
    }
    if (c->phase <= CONN_RUNNING && conn_is_due(c, silence_limit_ms(c))) protocol->time_out(c, true);
}
