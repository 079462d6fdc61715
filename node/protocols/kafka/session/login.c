/* Who the client is: SASL, certificates, anonymous clients and re-authentication. node/protocols/rules/access.h decides. */
#include <strings.h>

#include "node/access/auth/scram_exchange.h"
#include "node/protocols/kafka/session/core.h"
#include "node/protocols/rules/vhost_choice.h"
#include "router/members.h"

static const char plain[] = "PLAIN", bearer[] = "OAUTHBEARER";

struct kafka_scram {
    enum scram_mechanism mechanism;
    struct scram_exchange exchange;
    const char *obstacle; /* See access_find_scram(). */
};

struct attempt {
    struct credentials credentials;
    struct slice vhost; /* From the extension of a token; may be empty. */
    uint32_t delay_ms;
    struct refusal refusal;
    bool is_temporary; /* The refusal is not about the credentials. Clients give up after an authentication error. */
};

/* --- Logging in --- */

static void choose_vhost(struct kafka_session *s, struct attempt *a)
{
    bool has_name = s->core->mechanism == plain || s->core->scram;
    struct vhost_choice choice = {.by_certificate = "kafka_default_vhosts",
                                  .by_port = "kafka_port_to_vhost_mapping",
                                  .otherwise = s->settings->vhost,
                                  .ignores_colons = s->settings->ignores_colons || !has_name};
    a->credentials.user = vhost_choose(&s->principal, &choice, a->credentials.user, &s->core->vhost);
    if (a->vhost.size) buf_set(&s->core->vhost, a->vhost);
}

static enum rule_result open_connection(struct kafka_session *s, struct attempt *a)
{
    struct principal *p = &s->principal;
    struct slice vhost = buf_slice(&s->core->vhost);
    if (vhost.size > TOPOLOGY_NAME_MAX)
        return rule_refuse(&a->refusal, REFUSED_NOT_ALLOWED, "the name of the vhost is too long");
    enum rule_result result = access_check_vhost(p, vhost, &a->refusal);
    if (result != RULE_DONE) return result;
    a->is_temporary = true;
    if (!topology_level(access_topology(p))) { /* A new cluster is about to choose its feature level. */
        p->needs_backend = false;
        return RULE_WAIT;
    }
    if (!conn_count(&s->conn, s->settings->connections, s->settings->connection_max))
        return rule_refuse(&a->refusal, REFUSED_NOT_ALLOWED, "the node's limit of %u Kafka connections is reached",
                           s->settings->connection_max);
    result = access_open_connection(p, vhost, &a->refusal);
    if (result == RULE_DONE && kafka_is_open(s)) s->conn.phase = CONN_RUNNING;
    return result;
}

static enum rule_result log_in(struct kafka_session *s, struct attempt *a)
{
    struct principal *p = &s->principal;
    bool renews = s->conn.phase == CONN_RUNNING;
    choose_vhost(s, a);
    if (!s->core->is_authenticated) {
        enum rule_result result = (renews ? access_renew : access_login)(p, &a->credentials, &a->delay_ms, &a->refusal);
        if (result != RULE_DONE) return result;
        s->core->is_authenticated = true;
    }
    if (!renews) return open_connection(s, a);
    return access_recheck(p, s->conn.now_ms, &a->refusal);
}

enum kafka_progress kafka_log_in_without_sasl(struct kafka_session *s)
{
    const struct session_tls *tls = s->principal.tls;
    struct attempt a = {0};
    if (s->settings->ssl_cert_login && tls && tls->user.size) {
        s->core->mechanism = "EXTERNAL";
        a.credentials = (struct credentials){.user = tls->user, .certificate = true};
    } else if (s->settings->anonymous_user) {
        s->core->mechanism = "ANONYMOUS";
        a.credentials.user = slice_str(s->settings->anonymous_user);
        a.credentials.password = slice_str(s->settings->anonymous_password);
    } else {
        return kafka_drop(s, "the client does not use SASL, and anonymous logins are disabled");
    }
    enum rule_result result = log_in(s, &a);
    if (result == RULE_WAIT) return kafka_wait_for_rule(s);
    if (result == RULE_REFUSED) {
        conn_note_end(&s->conn, refusal_reason(&a.refusal));
        conn_leave_after(&s->conn, a.delay_ms);
    }
    return KAFKA_DONE;
}

void kafka_login_close(struct kafka_session *s)
{
    if (s->core->scram) scram_exchange_close(&s->core->scram->exchange);
    mem_free(s->core->scram);
    s->core->scram = NULL;
}

/* --- SASL --- */

enum kafka_progress kafka_sasl_handshake(struct kafka_session *s, struct kafka_request *r)
{
    struct kafka_core *core = s->core;
    struct slice offered[2 + SCRAM_MECHANISMS];
    struct kafka_sasl_handshake_response response = {.mechanisms.items = offered};
    const char *chosen = NULL;
    if (access_accepts_mechanism(&s->principal, slice_str(plain))) { /* Otherwise the operator wants no passwords. */
        offered[response.mechanisms.count++] = slice_str(plain);
        for (enum scram_mechanism m = 0; m < SCRAM_MECHANISMS; m++)
            offered[response.mechanisms.count++] = slice_str(scram_mechanism_name(m));
    }
    if (s->principal.settings->tokens) offered[response.mechanisms.count++] = slice_str(bearer);
    for (uint32_t i = 0; i < response.mechanisms.count; i++)
        if (slice_equal(offered[i], r->body.sasl_handshake.mechanism)) chosen = (const char *)offered[i].data;
    if (!chosen) response.error = KAFKA_UNSUPPORTED_SASL_MECHANISM;
    else if (core->sasl || (core->mechanism && core->mechanism != chosen)) response.error = KAFKA_ILLEGAL_SASL_STATE;
    kafka_respond(s, r, &response);
    if (response.error)
        return kafka_drop(s, chosen ? "login failed: unexpected SaslHandshake"
                                    : "login failed: the SASL mechanism is not supported");
    core->mechanism = chosen;
    core->is_authenticated = false;
    for (enum scram_mechanism m = 0; m < SCRAM_MECHANISMS; m++) {
        if (chosen != scram_mechanism_name(m)) continue;
        core->scram = mem_zalloc(sizeof *core->scram);
        core->scram->mechanism = m;
    }
    core->sasl = r->version ? KAFKA_SASL_AWAITS_REQUEST : KAFKA_SASL_AWAITS_TOKEN;
    return KAFKA_DONE;
}

static void take_value(struct slice pair, const char *prefix, struct slice *value)
{
    size_t size = strlen(prefix);
    if (pair.size > size && strncasecmp((const char *)pair.data, prefix, size) == 0)
        *value = slice_of(pair.data + size, pair.size - size);
}

/* RFC 7628, 3.1: a GS2 header and pairs of KEY=VALUE, each of which ends with the byte 1. The token names the user. */
static bool parse_bearer(struct slice rest, struct attempt *a)
{
    const uint8_t *end;
    a->credentials = (struct credentials){.user = slice_str(""), .bearer = true};
    while (rest.size && (end = memchr(rest.data, 1, rest.size))) {
        struct slice pair = slice_of(rest.data, (size_t)(end - rest.data));
        take_value(pair, "auth=Bearer ", &a->credentials.password);
        take_value(pair, "vhost=", &a->vhost);
        rest = slice_of(end + 1, rest.size - pair.size - 1);
    }
    return a->credentials.password.size && !rest.size;
}

/* Only the log gets the reason, because it may reveal facts about the user to an unauthenticated client. */
static enum kafka_progress refuse_login(struct kafka_session *s, const struct kafka_request *r, const struct attempt *a)
{
    struct kafka_request_header header = {.key = r->key, .version = r->version, .correlation_id = r->correlation_id};
    struct kafka_sasl_authenticate_response response = {
        .error = KAFKA_SASL_AUTHENTICATION_FAILED,
        .error_message = slice_str(s->core->is_authenticated ? refusal_reason(&a->refusal)
                                                             : "Authentication failed: invalid credentials")};
    if (a->is_temporary || a->refusal.code == REFUSED_BY_SITE) return kafka_drop(s, refusal_reason(&a->refusal));
    if (s->core->sasl == KAFKA_SASL_AWAITS_REQUEST && !s->refresh_failed && !refusal_is_undecided(&a->refusal))
        kafka_response_encode(&s->conn.last_frame, &header, &response);
    conn_refuse(&s->conn, refusal_reason(&a->refusal), a->delay_ms);
    return KAFKA_DONE;
}

static enum rule_result refuse_malformed(struct attempt *a)
{
    return rule_refuse(&a->refusal, REFUSED_ACCESS, "login failed: the SASL response is malformed");
}

static enum rule_result take_only_token(struct kafka_session *s, struct slice token, struct attempt *a)
{
    bool is_valid = s->core->mechanism == bearer
                        ? parse_bearer(token, a)
                        : access_parse_response(&s->principal, slice_str(plain), token, &a->credentials);
    return is_valid ? log_in(s, a) : refuse_malformed(a);
}

/* Every well-formed name gets a challenge, so that only the proof can fail. */
static enum rule_result take_first_scram_token(struct kafka_session *s, struct slice token, struct attempt *a,
                                               struct buf *reply)
{
    struct kafka_scram *scram = s->core->scram;
    struct scram_verifier verifier;
    uint8_t random[SCRAM_RANDOM_SIZE];
    if (!scram_exchange_read_first(&scram->exchange, token)) return refuse_malformed(a);
    a->credentials.user = buf_slice(&scram->exchange.user);
    choose_vhost(s, a);
    enum rule_result result =
        access_find_scram(&s->principal, a->credentials.user, scram->mechanism, &verifier, &scram->obstacle);
    if (result != RULE_DONE) return result;
    s->backend->random_bytes(s->backend->self, random, sizeof random);
    scram_exchange_challenge(&scram->exchange, &verifier, random, reply);
    return RULE_DONE;
}

static enum rule_result take_final_scram_token(struct kafka_session *s, struct slice token, struct attempt *a,
                                               struct buf *reply)
{
    struct kafka_scram *scram = s->core->scram;
    struct scram_proof proof;
    if (!scram_exchange_read_final(&scram->exchange, token, &proof)) return refuse_malformed(a);
    a->credentials = (struct credentials){.user = buf_slice(&scram->exchange.user), .scram = &proof};
    enum rule_result result = log_in(s, a);
    a->credentials.scram = NULL;
    if (result == RULE_DONE) scram_exchange_confirm(&scram->exchange, reply);
    if (result == RULE_REFUSED && a->refusal.code == REFUSED_ACCESS && !s->core->is_authenticated && scram->obstacle)
        rule_refuse(&a->refusal, REFUSED_ACCESS, "%s: login of user '%.*s' failed", scram->obstacle,
                    SLICE_ARG(a->credentials.user));
    return result;
}

static void send_token(struct kafka_session *s, struct kafka_request *r, struct slice token, bool is_last)
{
    struct kafka_sasl_authenticate_response response = {.auth_bytes = token};
    uint64_t expires_ms = s->principal.identity.expires_ms;
    if (is_last && expires_ms)
        response.session_lifetime_ms = expires_ms > s->conn.now_ms ? (int64_t)(expires_ms - s->conn.now_ms) : 1;
    if (s->core->sasl == KAFKA_SASL_AWAITS_TOKEN) {
        buf_put_be32(&s->conn.output, (uint32_t)token.size);
        buf_put_slice(&s->conn.output, token);
    } else {
        kafka_respond(s, r, &response);
    }
    if (!is_last) return;
    s->core->sasl = KAFKA_SASL_IDLE;
    kafka_login_close(s);
}

enum kafka_progress kafka_sasl_authenticate(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_scram *scram = s->core->scram;
    struct slice token = r->body.sasl_authenticate.auth_bytes;
    struct attempt a = {0};
    struct buf reply = {0};
    if (!s->core->sasl) {
        kafka_respond(s, r, &(struct kafka_sasl_authenticate_response){.error = KAFKA_ILLEGAL_SASL_STATE});
        return kafka_drop(s, "login failed: SaslAuthenticate without SaslHandshake");
    }
    bool is_last = !scram || scram->exchange.challenged_size;
    enum rule_result result = !scram    ? take_only_token(s, token, &a)
                              : is_last ? take_final_scram_token(s, token, &a, &reply)
                                        : take_first_scram_token(s, token, &a, &reply);
    if (result == RULE_WAIT) return kafka_wait_for_rule(s);
    if (result == RULE_REFUSED) return refuse_login(s, r, &a);
    send_token(s, r, buf_slice(&reply), is_last);
    buf_close(&reply);
    return KAFKA_DONE;
}
