/* CONNECT: the version, heart-beats, the login and the vhost. */
#include <stdio.h>

#include "node/protocols/stomp/session_internal.h"

enum { NEGOTIATE, LOG_IN, OPEN_VHOST, START };
enum { SECOND_MS = 1000, MISSED_BEATS_MAX = 2, BEAT_GRACE_MS = 500 };

static const char *const versions[] = {[STOMP_1_0] = "1.0", [STOMP_1_1] = "1.1", [STOMP_1_2] = "1.2"};

static struct slice header_or(const struct stomp_frame *f, const char *name, const char *fallback)
{
    struct slice value = stomp_header(f, name);
    return value.data ? value : slice_str(fallback);
}

/* As in RabbitMQ, an interval is a whole number of seconds. */
static bool parse_interval(struct slice text, uint32_t *interval_ms)
{
    int64_t ms;
    if (!stomp_parse_integer(text, 0, UINT32_MAX, &ms)) return false;
    *interval_ms = (uint32_t)(ms && ms < SECOND_MS ? SECOND_MS : ms - ms % SECOND_MS);
    return true;
}

static enum stomp_progress negotiate(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice accepted = header_or(f, "accept-version", "1.0"), beats = header_or(f, "heart-beat", "0,0");
    uint8_t version = STOMP_1_2;
    while (version && !split_has_word(accepted, versions[version])) version--;
    if (!version) return stomp_fail(s, "Version mismatch", "Supported versions are 1.0,1.1,1.2\n");
    if (!parse_interval(split_next(&beats, ','), &s->expect_beat_ms) || !parse_interval(beats, &s->send_beat_ms))
        return stomp_fail(s, "Bad CONNECT", "The header 'heart-beat' must be two numbers of milliseconds, as in 0,0\n");
    s->version = version;
    /* Version 1.0 trims the headers of this frame too. The strict escapes of later versions begin after it. */
    if (version == STOMP_1_0) s->decoder.version = version;
    return stomp_next_step(s);
}

static struct credentials choose_credentials(const struct stomp_session *s, const struct stomp_frame *f)
{
    const struct stomp_settings *settings = s->settings;
    const struct session_tls *tls = s->principal.tls;
    struct credentials c = {0};
    if (s->conn.websocket && settings->use_http_auth && websocket_credentials(s->conn.websocket, &c.user, &c.password))
        return c;
    if (!stomp_header(f, "login").data && settings->ssl_cert_login && tls && tls->validity.size)
        return (struct credentials){.user = tls->user, .certificate = true};
    c.user = header_or(f, "login", settings->default_user);
    c.password = header_or(f, "passcode", slice_is(c.user, settings->default_user) ? settings->default_pass : "");
    return c;
}

static enum stomp_progress log_in(struct stomp_session *s, const struct stomp_frame *f)
{
    struct credentials credentials = choose_credentials(s, f);
    struct refusal refusal;
    uint32_t delay_ms;
    s->by_certificate = credentials.certificate;
    enum rule_result result = access_login(&s->principal, &credentials, &delay_ms, &refusal);
    if (result != RULE_REFUSED || refusal.code != REFUSED_ACCESS) return stomp_follow(s, result, &refusal);
    if (!refusal_is_undecided(&refusal))
        snprintf(refusal.text, sizeof refusal.text, "Access refused for user '%.*s'", SLICE_ARG(credentials.user));
    stomp_fail_with(s, &(struct stomp_error){.message = "Bad CONNECT"}, refusal.text, delay_ms);
    return STOMP_DONE;
}

static enum stomp_progress open_vhost(struct stomp_session *s, const struct stomp_frame *f)
{
    struct slice vhost = header_or(f, "host", s->settings->default_vhost);
    struct refusal refusal;
    enum rule_result result =
        vhost.size <= STOMP_NAME_MAX ? access_check_vhost(&s->principal, vhost, &refusal) : RULE_REFUSED;
    if (result == RULE_REFUSED)
        return stomp_fail(s, "Bad CONNECT", "Virtual host '%.*s' access denied", SLICE_ARG(vhost));
    if (!conn_count(&s->conn, s->settings->connections, s->settings->connection_max))
        return stomp_fail(s, "Bad CONNECT", "Connection refused: node connection limit reached");
    if (result == RULE_DONE) result = access_check_channel_limit(&s->principal, &refusal);
    if (result == RULE_DONE) result = access_open_connection(&s->principal, vhost, &refusal);
    if (result == RULE_REFUSED) return stomp_fail(s, "Bad CONNECT", "%s", refusal_reason(&refusal));
    return stomp_follow(s, result, &refusal);
}

static enum stomp_progress start(struct stomp_session *s, const struct stomp_frame *f)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct slice client_id = stomp_header(f, "client-id");
    /* One that is too long for a queue's name stays too long, and is refused where it matters. */
    if (client_id.size > STOMP_NAME_MAX) client_id.size = STOMP_NAME_MAX;
    buf_set(&s->client_id, client_id);
    buf_set(&s->id, declare_generate_name(&s->principal, "session-", space));
    s->decoder.version = s->version;
    s->decoder.frame_max = s->settings->frame_max;
    s->conn.phase = CONN_RUNNING;
    s->conn.beat_ms = s->send_beat_ms / 2;
    if (s->expect_beat_ms) s->conn.silence_ms = (uint64_t)MISSED_BEATS_MAX * s->expect_beat_ms + BEAT_GRACE_MS;
    s->channel = s->backend->channel_open(s->backend->self, STOMP_CHANNEL);
    s->stats.channels_opened++;
    publisher_init(&s->publisher, &s->principal, s->channel, STOMP_CHANNEL, &s->stats, &s->counts);
    confirms_enable(&s->publisher.confirms);
    s->request.step = 0; /* After an implicit login, the same frame goes to its own handler. */
    return STOMP_AGAIN;
}

static enum stomp_progress connect_step(struct stomp_session *s, const struct stomp_frame *f)
{
    switch (s->request.step) {
    case NEGOTIATE:
        return negotiate(s, f);
    case LOG_IN:
        return log_in(s, f);
    case OPEN_VHOST:
        return open_vhost(s, f);
    default:
        return start(s, f);
    }
}

enum stomp_progress stomp_on_connect(struct stomp_session *s, const struct stomp_frame *f)
{
    const struct session_settings *settings = s->principal.settings;
    if (s->conn.phase == CONN_RUNNING) return stomp_fail(s, "Illegal command", "The connection is already logged in");
    stomp_take_receipt(s);
    enum stomp_progress progress = connect_step(s, f);
    if (s->conn.phase != CONN_RUNNING) return progress;
    struct buf *out = &s->conn.output;
    size_t frame = out->size;
    stomp_put(out, "CONNECTED\n");
    if (!s->settings->hide_server_info) buf_printf(out, "server:%s/%s\n", settings->product, settings->version);
    buf_printf(out, "session:%.*s\nheart-beat:%u,%u\nversion:%s\n", SLICE_ARG(s->id), s->send_beat_ms,
               s->expect_beat_ms, versions[s->version]);
    stomp_put_body(out, (struct slice){0});
    conn_emit(&s->conn, frame);
    return STOMP_DONE;
}

enum stomp_progress stomp_connect_implicitly(struct stomp_session *s, const struct stomp_frame *f)
{
    static const struct stomp_frame no_headers;
    (void)f;
    if (s->settings->implicit_connect) return connect_step(s, &no_headers);
    return stomp_reject(s, "Illegal command", NULL, "You must log in using CONNECT first");
}
