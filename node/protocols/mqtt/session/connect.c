/* CONNECT: the client ID, the will, taking the session, restoring its subscriptions, and CONNACK. */
#include "node/access/auth/ldap_question.h"
#include "node/access/auth/stored_login.h"
#include "node/formats/message/table.h"
#include "node/formats/mqtt/will_owner.h"
#include "node/protocols/mqtt/session/batch.h"
#include "node/protocols/mqtt/session/copies.h"
#include "node/protocols/rules/object_budget.h"
#include "router/replicas.h"
#include "router/vhost_quota.h"

enum {
    BEGIN,
    LOG_IN,
    OPEN_VHOST,
    CHECK_WILL,
    TAKE,
    TAKEN,
    REPLACE_USER,
    RESTORE,
    END_SUBSCRIPTION,
    DRAIN,
    COPY,
    ACCEPT
};
enum {
    PREFIX_SIZE = sizeof TOPOLOGY_MQTT_QUEUE_PREFIX - 1,
    CLIENT_ID_MAX = TOPOLOGY_NAME_MAX - PREFIX_SIZE - (sizeof TOPOLOGY_MQTT_QUEUE_SUFFIX - 1),
};

static enum mqtt_progress go_to(struct mqtt_session *s, uint8_t step)
{
    s->request.step = step;
    return MQTT_AGAIN;
}

/* --- What the client asks for --- */

uint32_t mqtt_limit_expiry(const struct mqtt_session *s, uint32_t wanted_s)
{
    return wanted_s < s->settings->session_expiry_max_s ? wanted_s : s->settings->session_expiry_max_s;
}

static uint32_t wanted_expiry_s(const struct mqtt_connect *c)
{
    if (c->version == MQTT_5) return mqtt_number(&c->properties, MQTT_SESSION_EXPIRY, 0);
    return c->clean_start ? 0 : MQTT_NEVER_EXPIRES;
}

static void negotiate(struct mqtt_session *s, const struct mqtt_connect *c)
{
    const struct mqtt_settings *settings = s->settings;
    uint32_t window = mqtt_number(&c->properties, MQTT_RECEIVE_MAXIMUM, UINT16_MAX);
    uint32_t aliases = mqtt_number(&c->properties, MQTT_TOPIC_ALIAS_MAXIMUM, 0);
    uint32_t size_max = mqtt_number(&c->properties, MQTT_MAXIMUM_PACKET_SIZE, MQTT_LENGTH_MAX);
    s->sending.window = (uint16_t)(window < settings->prefetch ? window : settings->prefetch);
    s->sending.alias_max = (uint16_t)(aliases < settings->topic_alias_max ? aliases : settings->topic_alias_max);
    if (size_max < MQTT_LENGTH_MAX) s->sending.packet_size_max = size_max;
    s->is_bridge = c->is_bridge;
    s->expiry_s = mqtt_limit_expiry(s, wanted_expiry_s(c));
    s->keep_alive_s = c->keep_alive_s;
    /* An older client cannot be told of another interval. */
    if (c->version == MQTT_5 && settings->keepalive_max_s &&
        (!c->keep_alive_s || c->keep_alive_s > settings->keepalive_max_s))
        s->keep_alive_s = settings->keepalive_max_s;
}

/* Returns NULL if the ID is acceptable. It becomes part of a queue's name, where line breaks would be removed. */
static const char *fault_of_client_id(const struct mqtt_session *s, const struct mqtt_connect *c, struct slice id)
{
    if (s->certified_id.size && !slice_equal(id, buf_slice(&s->certified_id)))
        return "the client ID is not the one in the client's certificate";
    if (!id.size) return c->version == MQTT_5 || c->clean_start ? NULL : "a persistent session needs a client ID";
    if (id.size > CLIENT_ID_MAX) return "the client ID is longer than 233 bytes";
    return memchr(id.data, '\r', id.size) || memchr(id.data, '\n', id.size) ? "the client ID has a line break" : NULL;
}

static void set_client_id(struct mqtt_session *s, struct slice id)
{
    struct buf text = {0};
    buf_printf(&text, TOPOLOGY_MQTT_QUEUE_PREFIX "%.*s" TOPOLOGY_MQTT_QUEUE_SUFFIX, SLICE_ARG(id));
    buf_set(&s->queue_name, buf_slice(&text));
    buf_clear(&text);
    amqp_table_put_string(&text, "client_id", id);
    buf_set(&s->client_properties, buf_slice(&text));
    buf_close(&text);
    s->principal.client_id = slice_of(s->queue_name.data + PREFIX_SIZE, id.size);
    s->client_hash = mqtt_client_hash(id);
}

static enum mqtt_progress begin(struct mqtt_session *s, const struct mqtt_connect *c)
{
    uint8_t space[TOPOLOGY_NAME_MAX];
    struct mqtt_name key_space;
    struct slice key = {0};
    negotiate(s, c);
    const char *fault = fault_of_client_id(s, c, c->client_id);
    if (fault) return mqtt_fail(s, MQTT_INVALID_CLIENT_ID, "%s", fault);
    if (c->has_will && !mqtt_check_topics(s, &c->will, &key_space, &key)) return MQTT_DONE;
    if (c->has_will) buf_set(&s->will_key, key);
    set_client_id(s, c->client_id.size ? c->client_id : declare_generate_name(&s->principal, "warren-", space));
    return go_to(s, LOG_IN);
}

/* The group that publishes the will checks the permissions again. */
static enum mqtt_progress check_will(struct mqtt_session *s, const struct mqtt_connect *c)
{
    struct slice key = buf_slice(&s->will_key);
    struct refusal refusal;
    if (!c->has_will) return go_to(s, TAKE);
    if (vhost_quota_is_far_above(s->conn.alarm)) /* A will cannot be refused later. */
        return mqtt_fail(s, s->version == MQTT_5 ? MQTT_QUOTA_EXCEEDED : MQTT_UNAVAILABLE, "%s; connect without a will",
                         s->conn.alarm);
    if (publish_check_size(&s->principal, c->will.payload.size, &refusal) != RULE_DONE)
        return mqtt_fail(s, MQTT_TOO_LARGE, "%s", refusal_reason(&refusal));
    return mqtt_follow(s, publish_check_target(&s->principal, mqtt_exchange(s), &key, NULL, &refusal), &refusal);
}

/* --- The session's record --- */

/* A directory that needs the user's password cannot be asked later, because passwords are not stored. */
static struct stored_login describe_login(const struct principal *p)
{
    const struct access_identity *id = &p->identity;
    struct stored_login login = {0};
    if (id->authz == AUTH_BACKEND_HTTP)
        login = (struct stored_login){LOGIN_HTTP_PERMISSIONS, .tags = buf_slice(&id->tags),
                                      .address = access_host_of(p->peer)};
    if ((id->authn != AUTH_BACKEND_LDAP && id->authz != AUTH_BACKEND_LDAP) || !id->authz_data.size) return login;
    struct auth_ldap_login ldap = auth_ldap_login_read(buf_slice(&id->authz_data));
    if (ldap.needs_password) return login;
    if (ldap.can_recheck) login.checks |= LOGIN_LDAP_USER;
    if (id->authz == AUTH_BACKEND_LDAP) login.checks |= LOGIN_LDAP_PERMISSIONS;
    login.allows_all = ldap.allows_all;
    login.needs_client_id = ldap.needs_client_id;
    login.given_name = buf_slice(&id->given_name);
    login.ldap_name = ldap.user;
    login.user_dn = ldap.user_dn;
    return login;
}

static void encode_will(struct mqtt_session *s, const struct mqtt_message *will, struct slice owner, struct buf *out)
{
    struct stored_login login = describe_login(&s->principal);
    struct buf encoded = {0}, details = {0};
    struct content content;
    mqtt_make_content(s, will, buf_slice(&s->will_key), &content);
    if (login.checks) {
        stored_login_put(&encoded, &login);
        mqtt_will_owner_put(&details, &(struct mqtt_will_owner){owner, s->principal.client_id, buf_slice(&encoded)});
        buf_put_slice(&details, content.mqtt);
        content.mqtt = buf_slice(&details);
    }
    content_encode(out, &content);
    buf_close(&encoded);
    buf_close(&details);
}

static enum mqtt_progress take(struct mqtt_session *s, const struct mqtt_connect *c, uint8_t flags)
{
    const struct topology *t = access_topology(&s->principal);
    uint64_t groups = topology_home_group_count(t);
    struct buf user = {0}, will = {0};
    if (s->principal.is_replacement) flags |= MQTT_ONLY_TAKES_OVER;
    if (s->request.node_is_full) flags |= MQTT_ON_SAME_NODE;
    auth_put_owner(&user, access_user(&s->principal), access_realm(&s->principal.identity));
    if (c->has_will) encode_will(s, &c->will, buf_slice(&user), &will);
    struct command_mqtt command = {.op = MQTT_OP_CONNECT,
                                   .flags = flags | (c->clean_start ? MQTT_CLEAN_START : 0),
                                   .packet_id = mqtt_last_id_at_qos_2(s),
                                   .expiry_s = s->expiry_s,
                                   .will_delay_s = mqtt_number(&c->will.properties, MQTT_WILL_DELAY, 0),
                                   .number = (s->settings->session_max + groups - 1) / groups,
                                   .name = s->principal.client_id,
                                   .user = buf_slice(&user),
                                   .data = buf_slice(&will)};
    if (s->expiry_s && object_vhost_is_full(&s->principal)) command.number = 0; /* Only existing sessions go on. */
    s->group = topology_home_group(t, access_vhost(&s->principal), buf_slice(&s->queue_name));
    s->request.step = TAKEN;
    mqtt_ask(s, s->group, &command);
    buf_close(&user);
    buf_close(&will);
    return MQTT_AGAIN;
}

/* Whoever takes another user's session can read its messages, and delete them. */
static enum mqtt_progress replace_user(struct mqtt_session *s, const struct mqtt_connect *c)
{
    struct slice queue = buf_slice(&s->queue_name);
    struct refusal refusal;
    enum rule_result result = access_check(&s->principal, AUTH_CONFIGURE, RESOURCE_QUEUE, queue, &refusal);
    if (result == RULE_DONE) result = access_check(&s->principal, AUTH_READ, RESOURCE_QUEUE, queue, &refusal);
    if (result == RULE_REFUSED)
        return mqtt_fail(s, mqtt_reason_of(&refusal), "the client ID is in use by another user, and %s",
                         refusal_reason(&refusal));
    return result == RULE_DONE ? take(s, c, MQTT_REPLACES_USER) : mqtt_follow(s, result, &refusal);
}

static enum mqtt_progress taken(struct mqtt_session *s, const struct mqtt_connect *c)
{
    (void)c;
    const struct backend_reply *reply = &s->request.reply;
    struct reader r = reader_of(reply->text);
    if (reply->code == REPLY_EXCLUSIVE) return go_to(s, REPLACE_USER);
    if (reply->code != REPLY_OK && s->principal.is_replacement)
        return mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "%s", s->request.refusal);
    if (reply->code != REPLY_OK && s->expiry_s && object_vhost_is_full(&s->principal))
        return mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "no memory for another persistent session in vhost '%.*s'; delete unused ones",
                         SLICE_ARG(s->principal.vhost));
    if (reply->code != REPLY_OK)
        return mqtt_fail(s, MQTT_QUOTA_EXCEEDED, "vhost '%.*s' has reached its limit of MQTT sessions",
                         SLICE_ARG(s->principal.vhost));
    buf_put_slice(&s->subscriptions, reader_counted(&r));
    buf_put_slice(&s->inbound.received, reader_counted(&r));
    buf_put_slice(&s->request.kept, reader_counted(&r));
    s->generation = reader_varint(&r);
    s->is_resumed = reply->result.mqtt_connect.flags & MQTT_CONNECTED_PRESENT;
    s->sending.has_low_ids = reply->result.mqtt_connect.flags & MQTT_CONNECTED_LOW_IDS;
    s->request.queue = reply->result.mqtt_connect.queue;
    mqtt_order_begin(s, reply->result.mqtt_connect.flags);
    s->conn.phase_ends_ms = UINT64_MAX; /* There may be many subscriptions, and each request has its own timeout. */
    return go_to(s, RESTORE);
}

/* --- Subscriptions --- */

/* Returns the size of the subscription in hand, or 0 after the last one. */
static size_t subscription_in_hand(const struct mqtt_session *s, struct mqtt_subscription *sub)
{
    struct reader r = reader_of(buf_slice(&s->subscriptions));
    reader_bytes(&r, s->request.cursor);
    size_t left = reader_left(&r);
    return mqtt_subscription_next(&r, sub) ? left - reader_left(&r) : 0;
}

static enum mqtt_progress restore(struct mqtt_session *s)
{
    struct mqtt_subscription sub;
    size_t size = subscription_in_hand(s, &sub);
    if (!size) return go_to(s, s->request.batch ? END_SUBSCRIPTION : DRAIN);
    enum mqtt_progress progress = mqtt_restore_subscription(s, &sub);
    if (progress != MQTT_DONE || s->conn.phase != CONN_LOGIN) return progress;
    s->request.cursor += size;
    if (!s->request.result && !(sub.options & MQTT_OPTION_ENDING)) {
        if (sub.options & MQTT_OPTION_COPYING) mqtt_copies_add(s, &sub, 0);
        return MQTT_AGAIN;
    }
    if (!s->request.batch) mqtt_batch_begin(s);
    mqtt_batch_add_ending(s, sub.filter);
    return go_to(s, mqtt_batch_is_full(s) ? END_SUBSCRIPTION : RESTORE);
}

/* Their UNSUBSCRIBE was interrupted, or the user may no longer have them. Refusing CONNECT instead would lock the client
 * out of its other subscriptions. */
static enum mqtt_progress end_subscription(struct mqtt_session *s)
{
    size_t unrestored = s->subscriptions.size - s->request.cursor;
    enum mqtt_progress progress = mqtt_batch_unsubscribe(s);
    if (progress != MQTT_DONE || s->conn.phase != CONN_LOGIN) return progress;
    s->request.cursor = s->subscriptions.size - unrestored;
    mqtt_batch_end(s);
    return go_to(s, RESTORE);
}

/* A queue without subscriptions may still have messages that were begun at QoS 2, and others that are to be dropped. */
static enum mqtt_progress drain(struct mqtt_session *s)
{
    if (!s->request.queue) return go_to(s, COPY);
    enum mqtt_progress progress = mqtt_restore_subscription(s, &(struct mqtt_subscription){0});
    return progress == MQTT_DONE && s->conn.phase == CONN_LOGIN ? go_to(s, COPY) : progress;
}

static enum mqtt_progress resume_copies(struct mqtt_session *s)
{
    enum mqtt_progress progress = s->request.bindings ? MQTT_BLOCKED : mqtt_copies_start(s);
    return progress == MQTT_DONE && s->conn.phase == CONN_LOGIN ? go_to(s, ACCEPT) : progress;
}

/* --- CONNACK --- */

static void put_properties(struct buf *out, const struct mqtt_session *s, const struct mqtt_connect *c)
{
    if (s->expiry_s != wanted_expiry_s(c)) mqtt_put_number(out, MQTT_SESSION_EXPIRY, s->expiry_s);
    if (!c->client_id.size) mqtt_put_text(out, MQTT_ASSIGNED_CLIENT_ID, s->principal.client_id);
    if (s->keep_alive_s != c->keep_alive_s) mqtt_put_number(out, MQTT_SERVER_KEEP_ALIVE, s->keep_alive_s);
    if (s->by_token) mqtt_put_text(out, MQTT_AUTH_METHOD, slice_str(MQTT_TOKEN_METHOD));
    if (s->settings->topic_alias_max) mqtt_put_number(out, MQTT_TOPIC_ALIAS_MAXIMUM, s->settings->topic_alias_max);
    mqtt_put_number(out, MQTT_RECEIVE_MAXIMUM, MQTT_OUR_RECEIVE_MAXIMUM);
    mqtt_put_number(out, MQTT_MAXIMUM_PACKET_SIZE, s->settings->packet_size_max);
}

static enum mqtt_progress send_connack(struct mqtt_session *s, const struct mqtt_connect *c)
{
    size_t start = s->conn.output.size;
    buf_clear(&s->properties);
    put_properties(&s->properties, s, c);
    mqtt_put_connack(&s->conn.output, s->version, s->is_resumed, MQTT_SUCCESS, buf_slice(&s->properties));
    mqtt_emit(s, start);
    if (s->conn.output.size == start) return MQTT_AGAIN; /* It is too large, so the connection is refused. */
    s->conn.phase = CONN_RUNNING;
    s->conn.silence_ms = (uint64_t)s->keep_alive_s * MQTT_SECOND_MS * 3 / 2;
    mqtt_flights_restore(s, buf_slice(&s->request.kept), s->request.queue);
    if (!s->copies) mqtt_flights_release_copies(s);
    return MQTT_DONE;
}

enum mqtt_progress mqtt_on_connect(struct mqtt_session *s, const struct mqtt_frame *frame)
{
    struct mqtt_connect c;
    uint8_t reason = mqtt_decode_connect(frame, &c);
    s->version = c.version;
    if (reason == MQTT_UNSUPPORTED_VERSION) return mqtt_fail(s, reason, "the MQTT version is not 3.1, 3.1.1 or 5");
    if (reason) return mqtt_fail(s, reason, "the CONNECT packet is malformed");
    switch (s->request.step) {
    case BEGIN:
        return begin(s, &c);
    case LOG_IN:
        return mqtt_log_in(s, &c);
    case OPEN_VHOST:
        return mqtt_open_vhost(s, &c);
    case CHECK_WILL:
        return check_will(s, &c);
    case TAKE:
        return take(s, &c, 0);
    case TAKEN:
        return taken(s, &c);
    case REPLACE_USER:
        return replace_user(s, &c);
    case RESTORE:
        return restore(s);
    case END_SUBSCRIPTION:
        return end_subscription(s);
    case DRAIN:
        return drain(s);
    case COPY:
        return resume_copies(s);
    default:
        return send_connack(s, &c);
    }
}
