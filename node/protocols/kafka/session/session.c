/* A session's lifecycle, its channels and timers, and the routing of the broker's events to the families. */
#include "node/formats/message/table.h"
#include "node/protocols/kafka/session/core.h"

enum { TRIM_MS = 30000, CLIENT_NAME_MAX = 1024 };

static const struct kafka_family no_family;

/* Returns a family without functions unless this one gets events. */
static const struct kafka_family *active(const struct kafka_session *s, unsigned family)
{
    return s->states[family] && kafka_is_open(s) ? kafka_families[family] : &no_family;
}

/* --- Channels --- */

struct backend_channel *kafka_channel(struct kafka_session *s, enum kafka_family_id family, uint16_t lane)
{
    CHECK(s->conn.phase >= CONN_RUNNING);
    CHECK(lane < KAFKA_LANES_MAX);
    uint16_t number = kafka_channel_number(family, lane);
    struct backend_channel *channel = map_u64_get(&s->core->channels, number);
    if (channel) return channel;
    CHECK(kafka_is_open(s));
    channel = s->backend->channel_open(s->backend->self, number);
    map_u64_set(&s->core->channels, number, channel);
    return channel;
}

void kafka_channel_close(struct kafka_session *s, enum kafka_family_id family, uint16_t lane)
{
    struct backend_channel *channel = map_u64_remove(&s->core->channels, kafka_channel_number(family, lane));
    if (channel) s->backend->channel_close(s->backend->self, channel);
}

/* --- The broker's events --- */

static const struct kafka_family *route_event(struct kafka_session *s, uint16_t channel)
{
    kafka_wake(s);
    return channel ? active(s, (channel - 1U) % KAFKA_FAMILIES) : &no_family;
}

static uint16_t lane_of(uint16_t channel)
{
    return (uint16_t)((channel - 1) / KAFKA_FAMILIES);
}

static void on_reply(struct session *session, uint16_t channel, const struct backend_reply *reply)
{
    struct kafka_session *s = kafka_of(session);
    const struct kafka_family *family = route_event(s, channel);
    if (family->reply) family->reply(s, lane_of(channel), reply);
    if (channel) return;
    access_resume(&s->principal);
    s->refresh_failed |= reply->reply_code == REFUSED_OUTCOME_UNKNOWN;
}

static void on_confirm(struct session *session, uint16_t channel, uint64_t tag, bool ok)
{
    const struct kafka_family *family = route_event(kafka_of(session), channel);
    if (family->confirm) family->confirm(kafka_of(session), lane_of(channel), tag, ok);
}

static void on_appended(struct session *session, uint64_t tag, const struct partition_result *result)
{
    const struct kafka_family *family = route_event(kafka_of(session), kafka_channel_number(KAFKA_FAMILY_PRODUCE, 0));
    if (family->appended) family->appended(kafka_of(session), tag, result);
}

static void on_queues_deleted(struct session *session)
{
    kafka_wake(kafka_of(session));
}

static void on_close(struct session *session, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    (void)reply_code;
    conn_of(session)->now_ms = now_ms;
    conn_drop(conn_of(session), text);
}

/* --- Time --- */

static void turn_end(struct conn *conn)
{
    struct kafka_session *s = kafka_of(&conn->session);
    kafka_requests_destroy(&s->core->finished);
}

static uint64_t deadline_ms(const struct conn *conn)
{
    const struct kafka_session *s = kafka_of(&conn->session);
    uint64_t first = conn_earlier(UINT64_MAX, s->core->in_hand ? s->core->in_hand->wake_at_ms : 0);
    for (unsigned i = 0; i < KAFKA_FAMILIES; i++)
        if (active(s, i)->deadline_ms) first = conn_earlier(first, active(s, i)->deadline_ms(s));
    return first;
}

static void tick(struct conn *conn)
{
    struct kafka_session *s = kafka_of(&conn->session);
    struct kafka_request *r = s->core->in_hand;
    if (r && conn_is_due(conn, r->wake_at_ms)) r->wake_at_ms = 0;
    for (unsigned i = 0; i < KAFKA_FAMILIES; i++)
        if (active(s, i)->deadline_ms && conn_is_due(conn, active(s, i)->deadline_ms(s))) active(s, i)->tick(s);
    kafka_wake(s);
}

/* A client without SASL may send ApiVersions and then keep the connection for later. */
static void time_out(struct conn *conn, bool is_silent)
{
    struct kafka_core *core = kafka_of(&conn->session)->core;
    (void)is_silent;
    if (!conn->received_frames || core->mechanism || core->logs_in_without_sasl) {
        conn_drop(conn, "handshake timeout");
        return;
    }
    core->logs_in_without_sasl = true;
    conn->phase_ends_ms = conn->now_ms + conn->principal->settings->handshake_timeout_ms;
    conn_wake(conn);
}

/* --- Listings --- */

void kafka_note_name(struct kafka_session *s, struct buf *name, struct slice value)
{
    struct kafka_core *core = s->core;
    if (value.size > CLIENT_NAME_MAX) value.size = CLIENT_NAME_MAX;
    if (slice_equal(buf_slice(name), value)) return;
    buf_set(name, value);
    buf_clear(&core->client_properties);
    amqp_table_put_string(&core->client_properties, "connection_name", buf_slice(&s->client_id));
    if (!core->software_name.size) return;
    amqp_table_put_string(&core->client_properties, "product", buf_slice(&core->software_name));
    amqp_table_put_string(&core->client_properties, "version", buf_slice(&core->software_version));
}

static void describe(const struct session *session, struct session_info *info)
{
    const struct kafka_session *s = kafka_of(session);
    *info = (struct session_info){.protocol = "Kafka",
                                  .client_properties = buf_slice(&s->core->client_properties),
                                  .connection_name = buf_slice(&s->client_id),
                                  .mechanism = slice_str(s->core->mechanism ? s->core->mechanism : ""),
                                  .frame_max = s->settings->request_size_max,
                                  .stats = s->stats};
    conn_describe(&s->conn, info);
}

static size_t unfinished_bytes(const struct conn *conn)
{
    const struct kafka_request *r = kafka_of(&conn->session)->core->in_hand;
    return r && conn->blocked ? r->size : 0;
}

/* --- Lifecycle --- */

static void release(struct conn *conn)
{
    struct kafka_session *s = kafka_of(&conn->session);
    struct backend_channel *channel;
    uint64_t number;
    for (unsigned i = 0; i < KAFKA_FAMILIES; i++)
        if (s->states[i] && kafka_families[i]->release) kafka_families[i]->release(s);
    for (size_t at = 0; (channel = map_u64_next(&s->core->channels, &at, &number));)
        s->backend->channel_close(s->backend->self, channel);
    map_u64_close(&s->core->channels);
}

static void destroy(struct conn *conn)
{
    struct kafka_session *s = kafka_of(&conn->session);
    struct kafka_core *core = s->core;
    kafka_requests_destroy(&core->finished);
    kafka_requests_destroy(&core->requests);
    for (unsigned i = 0; i < KAFKA_FAMILIES; i++) {
        if (s->states[i] && kafka_families[i]->destroy) kafka_families[i]->destroy(s);
        mem_free(s->states[i]);
    }
    buf_close(&s->client_id);
    kafka_login_close(s);
    buf_close(&core->vhost);
    buf_close(&core->software_name);
    buf_close(&core->software_version);
    buf_close(&core->client_properties);
    mem_free(core);
}

static void note_memory_wait(struct conn *c)
{
    ((struct kafka_session *)c)->has_waited_for_memory = true;
}

static const struct conn_protocol protocol = {
    .step = kafka_step,
    .memory_wait_changed = note_memory_wait,
    .release = release,
    .destroy = destroy,
    .turn_end = turn_end,
    .deadline_ms = deadline_ms,
    .tick = tick,
    .time_out = time_out,
    .owes_replies = kafka_owes_replies,
    .unfinished_bytes = unfinished_bytes,
    .trim_ms = TRIM_MS,
    .session = {.reply = on_reply,
                .confirm = on_confirm,
                .appended = on_appended,
                .queues_deleted = on_queues_deleted,
                .wants_deliveries = conn_wants_deliveries,
                .registry_changed = conn_registry_changed,
                .close = on_close,
                .info = describe},
    CONN_SESSION_FUNCTIONS,
};

struct session *kafka_session_create(const struct session_settings *settings, const struct kafka_settings *kafka,
                                     const struct backend *backend, const char *peer, bool peer_is_loopback,
                                     uint64_t now_ms)
{
    struct kafka_session *s = mem_zalloc(sizeof *s);
    s->settings = kafka;
    s->backend = backend;
    s->core = mem_zalloc(sizeof *s->core);
    list_init(&s->core->requests);
    list_init(&s->core->finished);
    access_init(&s->principal, settings, backend, peer, peer_is_loopback);
    conn_init(&s->conn, &protocol, &s->principal, NULL, settings->handshake_timeout_ms, now_ms);
    return &s->conn.session;
}

void kafka_session_set_arrival(struct session *session, const struct kafka_arrival *arrival)
{
    kafka_of(session)->core->arrival = *arrival;
}
