/* Who the client is: its login and vhost, a new token in AUTH, and changes of its permissions. */
#include "node/protocols/mqtt/session/session_internal.h"
#include "node/protocols/mqtt/session/vhost.h"

enum { MQTT_REPLACEMENTS_MAX = 1024 /* connections above the limit of a listener */ };

/* --- CONNECT --- */

/* Returns NULL, or why the client has no credentials. `c->user` must be without a vhost. */
static const char *choose_credentials(const struct mqtt_session *s, const struct mqtt_connect *c,
                                      struct credentials *credentials)
{
    const struct mqtt_settings *settings = s->settings;
    const struct session_tls *tls = s->principal.tls;
    *credentials = (struct credentials){.user = c->user, .password = c->password, .bearer = s->by_token};
    if (mqtt_has(&c->properties, MQTT_AUTH_DATA)) credentials->password = mqtt_text(&c->properties, MQTT_AUTH_DATA);
    if (c->has_password || s->by_token) return NULL;
    if (settings->ssl_cert_login && tls && tls->user.size) {
        *credentials = (struct credentials){.user = tls->user, .certificate = true};
        return NULL;
    }
    if (c->has_user) return "CONNECT has a user name but no password";
    if (!settings->anonymous_user) return "CONNECT has no user name and password, and anonymous logins are disabled";
    credentials->user = slice_str(settings->anonymous_user);
    credentials->password = slice_str(settings->anonymous_password);
    return NULL;
}

static bool has_token_method(const struct mqtt_properties *properties)
{
    return slice_is(mqtt_text(properties, MQTT_AUTH_METHOD), MQTT_TOKEN_METHOD);
}

enum mqtt_progress mqtt_log_in(struct mqtt_session *s, const struct mqtt_connect *c)
{
    struct mqtt_connect named = *c;
    struct credentials credentials;
    struct refusal refusal;
    struct buf vhost = {0};
    uint32_t delay_ms;
    s->by_token = mqtt_has(&c->properties, MQTT_AUTH_METHOD);
    if (s->by_token && (!has_token_method(&c->properties) || !s->principal.settings->tokens))
        return mqtt_fail(s, MQTT_BAD_AUTH_METHOD,
                         "the only Authentication Method is " MQTT_TOKEN_METHOD ", which needs the OAuth 2 backend");
    named.user = mqtt_choose_vhost(&s->principal, s->settings, c->has_user ? c->user : slice_str(""), &vhost);
    buf_close(&vhost);
    const char *fault = choose_credentials(s, &named, &credentials);
    if (fault) {
        access_note_refused_user(&s->principal, named.user);
        return mqtt_fail(s, MQTT_BAD_CREDENTIALS, "%s", fault);
    }
    s->by_certificate = credentials.certificate;
    enum rule_result result = access_login(&s->principal, &credentials, &delay_ms, &refusal);
    if (result != RULE_REFUSED) return mqtt_follow(s, result, &refusal);
    uint8_t reason = mqtt_reason_of(&refusal);
    return mqtt_fail_slowly(s, reason == MQTT_NOT_AUTHORIZED ? MQTT_BAD_CREDENTIALS : reason, refusal_reason(&refusal),
                            delay_ms);
}

static enum rule_result open_within_limits(struct principal *p, struct slice vhost, struct refusal *refusal)
{
    enum rule_result result = access_check_channel_limit(p, refusal);
    return result == RULE_DONE ? access_open_connection(p, vhost, refusal) : result;
}

/* The client's own former connection may fill a limit. Only the session's record can tell, so the refusal is kept. */
static bool try_as_replacement(struct mqtt_session *s, const struct refusal *refusal)
{
    if (s->principal.is_replacement) return false;
    s->principal.is_replacement = true;
    s->request.refusal = mem_strdup(refusal_reason(refusal));
    return true;
}

/* Returns false and fills `refusal` if the listener has no room, not even for a replacement. */
static bool count_connection(struct mqtt_session *s, struct refusal *refusal)
{
    uint32_t max = s->settings->connection_max;
    if (conn_count(&s->conn, s->settings->connections, max)) return true;
    rule_refuse(refusal, REFUSED_NOT_ALLOWED, "the node's limit of %u MQTT connections is reached", max);
    s->request.node_is_full = true;
    return atomic_load(s->settings->connections) <= max + MQTT_REPLACEMENTS_MAX && try_as_replacement(s, refusal);
}

static bool node_has_reached(const struct principal *p, enum backend_census what, uint64_t limit)
{
    return limit && p->backend->count(p->backend->self, what, slice_str(p->settings->node_name)) >= limit;
}

static enum mqtt_progress open_connection(struct mqtt_session *s, struct slice vhost)
{
    struct principal *p = &s->principal;
    struct refusal refusal;
    if (vhost.size > TOPOLOGY_NAME_MAX) return mqtt_fail(s, MQTT_NOT_AUTHORIZED, "the name of the vhost is too long");
    enum rule_result result = access_check_vhost(p, vhost, &refusal);
    if (result == RULE_DONE) result = access_when_current(p, RULE_DONE); /* The vhost's ID must not be outdated. */
    if (result != RULE_DONE) return mqtt_follow(s, result, &refusal);
    if (!count_connection(s, &refusal)) return mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "%s", refusal_reason(&refusal));
    s->request.node_is_full |= node_has_reached(p, BACKEND_CONNECTIONS_OF_NODE, p->settings->node_connection_max) ||
                               node_has_reached(p, BACKEND_CHANNELS_OF_NODE, p->settings->node_channel_max);
    result = open_within_limits(p, vhost, &refusal);
    if (result == RULE_REFUSED && try_as_replacement(s, &refusal)) result = open_within_limits(p, vhost, &refusal);
    if (result == RULE_REFUSED && refusal.code == REFUSED_NOT_ALLOWED)
        return mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "%s", refusal_reason(&refusal));
    if (result == RULE_DONE) {
        s->vhost_id = topology_vhost_id(access_topology(p), vhost);
        s->channel = s->backend->channel_open(s->backend->self, MQTT_CHANNEL);
        s->stats.channels_opened++;
        mqtt_reset_publisher(s);
    }
    return mqtt_follow(s, result, &refusal);
}

enum mqtt_progress mqtt_open_vhost(struct mqtt_session *s, const struct mqtt_connect *c)
{
    struct buf vhost = {0};
    mqtt_choose_vhost(&s->principal, s->settings, c->has_user ? c->user : slice_str(""), &vhost);
    enum mqtt_progress progress = open_connection(s, buf_slice(&vhost));
    buf_close(&vhost);
    return progress;
}

/* --- Later checks. A backend that fails has refused nothing, so it ends nothing. --- */

static void revoke_will(struct mqtt_session *s)
{
    if (!s->group || !s->will_key.size) return;
    buf_close(&s->will_key);
    mqtt_tell(s, &(struct command_mqtt){.op = MQTT_OP_UPDATE, .flags = MQTT_DROPS_WILL, .expiry_s = s->expiry_s}, 0);
}

/* Returns RULE_WAIT or RULE_DONE. */
static enum rule_result recheck_will(struct mqtt_session *s)
{
    struct slice key = buf_slice(&s->will_key);
    struct refusal refusal;
    if (!key.size) return RULE_DONE;
    /* This login was allowed its will, so a denial is a revocation even if another login might have had more. */
    bool may_lack_permissions = s->principal.may_lack_permissions;
    s->principal.may_lack_permissions = false;
    enum rule_result result = publish_check_target(&s->principal, mqtt_exchange(s), &key, NULL, &refusal);
    s->principal.may_lack_permissions = may_lack_permissions;
    if (rule_is_denied(result, &refusal) && refusal.code == REFUSED_ACCESS) revoke_will(s);
    return result == RULE_WAIT ? RULE_WAIT : RULE_DONE;
}

void mqtt_registry_changed(struct session *session, uint64_t now_ms)
{
    struct mqtt_session *s = mqtt_of(session);
    struct principal *p = &s->principal;
    struct refusal refusal;
    if (!s->channel) return;
    s->conn.now_ms = now_ms;
    bool has_expired = p->identity.expires_ms && now_ms >= p->identity.expires_ms;
    if (s->group) recheck_will(s);
    if (access_check_connection(p, now_ms, &refusal) != RULE_DONE) {
        uint8_t reason = refusal.code == REFUSED_ACCESS ? MQTT_NOT_AUTHORIZED : MQTT_ADMINISTRATIVE_ACTION;
        if (has_expired && s->conn.phase == CONN_RUNNING) reason = MQTT_MAXIMUM_CONNECT_TIME;
        if (p->is_withdrawn) revoke_will(s);
        if (!conn_defers_close(&s->conn, refusal_reason(&refusal)))
            mqtt_fail(s, reason, "%s", refusal_reason(&refusal));
    } else if (topology_vhost_id(access_topology(p), access_vhost(p)) != s->vhost_id) {
        mqtt_fail(s, MQTT_ADMINISTRATIVE_ACTION, "vhost '%.*s' was deleted", SLICE_ARG(p->vhost));
    }
}

void mqtt_list_consumers(void *session, struct access_recheck *recheck)
{
    struct mqtt_session *s = session;
    struct mqtt_subscription sub;
    struct mqtt_name space;
    /* The will comes first, because a lost subscription ends the connection, which publishes it. */
    if (s->will_key.size) {
        enum auth_word reply = access_recheck_publish(recheck, mqtt_exchange(s), buf_slice(&s->will_key));
        if (reply == AUTH_UNKNOWN) return;
        if (reply == AUTH_NO) revoke_will(s);
    }
    if (s->request.step || s->request.batch) access_recheck_repeat(recheck);
    if (s->conn.phase != CONN_RUNNING) return; /* CONNECT has yet to drop the subscriptions that are no longer allowed. */
    if (mqtt_consumer_of(s, slice_str(""))) access_recheck_read(recheck, RESOURCE_QUEUE, buf_slice(&s->queue_name));
    for (struct reader r = reader_of(buf_slice(&s->subscriptions)); mqtt_subscription_next(&r, &sub);) {
        access_recheck_read(recheck, RESOURCE_QUEUE, mqtt_queue_of(s, sub.filter, &space));
        access_recheck_binding(recheck, mqtt_exchange(s), mqtt_key_of(s, sub.filter, &space));
    }
}

/* --- AUTH --- */

enum { RENEW, CHECK_WILL, CHECK_ACCESS };

static enum mqtt_progress renew(struct mqtt_session *s, const struct mqtt_packet *p)
{
    const struct mqtt_properties *properties = &p->message.properties;
    struct credentials credentials = {
        .user = access_user(&s->principal), .password = mqtt_text(properties, MQTT_AUTH_DATA), .bearer = true};
    struct refusal refusal;
    uint32_t delay_ms;
    if (!s->by_token || p->reason != MQTT_REAUTHENTICATE || !has_token_method(properties) || !credentials.password.size)
        return mqtt_fail(s, MQTT_PROTOCOL_ERROR,
                         "AUTH needs the reason code 0x19, a token, and the method " MQTT_TOKEN_METHOD
                         " as in CONNECT");
    enum rule_result result = access_renew(&s->principal, &credentials, &delay_ms, &refusal);
    if (result == RULE_REFUSED) return mqtt_fail_slowly(s, MQTT_NOT_AUTHORIZED, refusal_reason(&refusal), delay_ms);
    return mqtt_follow(s, result, &refusal);
}

enum mqtt_progress mqtt_on_auth(struct mqtt_session *s, const struct mqtt_packet *p)
{
    struct refusal refusal = {0};
    size_t start = s->conn.output.size;
    if (s->request.step == RENEW) return renew(s, p);
    if (s->request.step == CHECK_WILL) return mqtt_follow(s, recheck_will(s), &refusal);
    if (s->request.step == CHECK_ACCESS)
        return mqtt_follow(s, access_recheck(&s->principal, s->conn.now_ms, &refusal), &refusal);
    buf_clear(&s->properties);
    mqtt_put_text(&s->properties, MQTT_AUTH_METHOD, slice_str(MQTT_TOKEN_METHOD));
    mqtt_put_notice(&s->conn.output, MQTT_AUTH, MQTT_SUCCESS, buf_slice(&s->properties));
    mqtt_emit(s, start);
    return MQTT_DONE;
}
