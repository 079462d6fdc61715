/* From the choice of a SASL mechanism to an open connection. */
#include <strings.h>

#include "base/secret.h"
#include "node/access/auth/scopes.h"
#include "node/access/auth/scram.h"
#include "node/access/auth/token.h"
#include "node/formats/message/table.h"
#include "node/protocols/rules/access_internal.h"
#include "node/protocols/rules/object_budget.h"

/* --- Mechanisms --- */

bool access_next_mechanism(const struct principal *p, size_t *cursor, struct slice *mechanism)
{
    const char *configured = p->settings->mechanisms ? p->settings->mechanisms : "PLAIN AMQPLAIN";
    for (;;) {
        *cursor += strspn(configured + *cursor, " ");
        *mechanism = slice_of(configured + *cursor, strcspn(configured + *cursor, " "));
        *cursor += mechanism->size;
        /* As in RabbitMQ, every TLS client is offered EXTERNAL, and one without a certificate fails to log in. */
        if (p->tls || !slice_is(*mechanism, "EXTERNAL")) return mechanism->size > 0;
    }
}

bool access_accepts_mechanism(const struct principal *p, struct slice mechanism)
{
    struct slice offered;
    for (size_t cursor = 0; access_next_mechanism(p, &cursor, &offered);)
        if (slice_equal(offered, mechanism)) return true;
    return p->kind != PRINCIPAL_CLIENT;
}

bool access_mechanism_has_challenge(struct slice mechanism)
{
    return slice_is(mechanism, "RABBIT-CR-DEMO");
}

/* RFC 4616: authorization ID, NUL, authentication ID, NUL, password. RabbitMQ ignores the first. */
static bool parse_plain(struct slice response, struct credentials *credentials)
{
    struct slice rest = response;
    for (unsigned part = 0; part < 2; part++) {
        const uint8_t *zero = rest.size ? memchr(rest.data, 0, rest.size) : NULL;
        if (!zero) return false;
        credentials->user = slice_of(rest.data, (size_t)(zero - rest.data));
        rest = slice_of(zero + 1, rest.size - credentials->user.size - 1);
    }
    credentials->password = rest;
    return !rest.size || !memchr(rest.data, 0, rest.size);
}

bool access_parse_response(const struct principal *p, struct slice mechanism, struct slice response,
                           struct credentials *credentials)
{
    *credentials = (struct credentials){.certificate = slice_is(mechanism, "EXTERNAL")};
    if (credentials->certificate) {
        if (p->tls) credentials->user = p->tls->user;
        return true;
    }
    if (slice_is(mechanism, "PLAIN")) return parse_plain(response, credentials);
    return slice_is(mechanism, "AMQPLAIN") && amqp_table_validate(response) == 0 &&
           amqp_table_find_string(response, "LOGIN", &credentials->user) &&
           amqp_table_find_string(response, "PASSWORD", &credentials->password);
}

/* --- Authentication backends --- */

static size_t configured_chain(const struct principal *p, const struct auth_chain_entry **chain)
{
    static const struct auth_chain_entry registry = {AUTH_BACKEND_INTERNAL, AUTH_BACKEND_INTERNAL};
    *chain = p->settings->auth_chain_count ? p->settings->auth_chain : &registry;
    return p->settings->auth_chain_count ? p->settings->auth_chain_count : 1;
}

static enum auth_word identify(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    if (c) {
        if (c->certificate && !c->user.size) return AUTH_NO;
        enum auth_word reply = access_backend_of(identity->authn)->authenticate(p, c, identity);
        if (reply != AUTH_YES || identity->authz == identity->authn) return reply;
    }
    return access_backend_of(identity->authz)->admit(p, c, identity);
}

/* On AUTH_YES the principal has the new identity. `c` is NULL for a delegate. */
static enum auth_word try_entry(struct principal *p, const struct auth_chain_entry *entry, struct slice user,
                                const struct credentials *c)
{
    struct access_identity identity = {.authn = entry->authn, .authz = entry->authz};
    buf_set(&identity.user, user); /* `user` may borrow from the identity that is replaced. */
    enum auth_word reply = identify(p, c, &identity);
    access_identity_close(reply == AUTH_YES ? &p->identity : &identity);
    if (reply == AUTH_YES) p->identity = identity;
    return reply;
}

static enum rule_result refuse_login(struct principal *p, enum auth_word reply, struct slice user,
                                     struct refusal *refusal)
{
    if (!auth_is_open(access_auth(p)) && !registry_is_seeded(access_topology(p))) {
        p->needs_backend = false;
        return RULE_WAIT;
    }
    user = secret_shown_user(user);
    rule_refuse(refusal, REFUSED_ACCESS, "login of user '%.*s' failed", SLICE_ARG(user));
    if (reply == AUTH_FAILED) refusal_mark_undecided(refusal);
    enum rule_result result = access_when_current(p, RULE_REFUSED);
    if (result == RULE_REFUSED && p->token_reason.size)
        p->settings->tokens->log_refusal(p->settings->tokens->self, slice_str(p->peer), p->token_result,
                                         (const char *)p->token_reason.data);
    return result;
}

/* A delegate has no password to try. `name` may borrow from the principal. */
static enum auth_word try_realm(struct principal *p, enum auth_backend_kind realm, struct slice name)
{
    const struct auth_chain_entry *chain;
    size_t count = configured_chain(p, &chain);
    enum auth_word reply = AUTH_NO;
    if (realm == AUTH_BACKEND_INTERNAL && !auth_has_user(access_auth(p), name)) return AUTH_NO;
    /* The entries that the registry authenticates come first. */
    for (int own = 1; own >= 0; own--) {
        for (size_t i = 0; i < count && access_is_refusal(reply); i++) {
            if ((chain[i].authn == AUTH_BACKEND_INTERNAL) != own || chain[i].authz == AUTH_BACKEND_OAUTH2 ||
                auth_realm_of(chain[i].authn, chain[i].authz) != realm)
                continue;
            enum auth_word next = try_entry(p, &chain[i], name, NULL);
            if (next != AUTH_NO) reply = next;
        }
    }
    return reply;
}

static enum rule_result identify_delegate(struct principal *p, struct refusal *refusal)
{
    static const struct auth_chain_entry oauth2 = {AUTH_BACKEND_OAUTH2, AUTH_BACKEND_OAUTH2};
    struct slice owner = access_user(p), user, grant;
    enum auth_backend_kind realm;
    enum auth_word reply;
    if (p->owner_is_parsed) return RULE_DONE;
    if (auth_split_owner(owner, &user, &realm)) {
        reply = try_realm(p, realm, user);
    } else if (scopes_split_owner(owner, &user, &grant)) {
        reply = p->settings->tokens ? try_entry(p, &oauth2, owner, NULL) : AUTH_NO;
    } else {
        /* Earlier versions stored a bare name for the users of these backends, too. */
        reply = try_realm(p, AUTH_BACKEND_INTERNAL, owner);
        if (reply == AUTH_NO) reply = try_realm(p, AUTH_BACKEND_HTTP, owner);
        if (reply == AUTH_NO) reply = try_realm(p, AUTH_BACKEND_OAUTH2, owner);
    }
    if (access_is_refusal(reply)) return refuse_login(p, reply, owner, refusal);
    p->owner_is_parsed = reply == AUTH_YES;
    return reply == AUTH_YES ? RULE_DONE : RULE_WAIT;
}

_Static_assert(CONFIG_LIST_MAX <= 64, "undecided_entries has a bit for each entry of the chain");

/* A failure is cached only briefly. If it were not remembered here, two slow backends would be asked in turn for ever. */
static enum rule_result try_chain(struct principal *p, const struct credentials *credentials, struct refusal *refusal)
{
    const struct auth_chain_entry *chain;
    size_t count = configured_chain(p, &chain);
    if (!p->undecided_entries) buf_clear(&p->token_reason);
    for (size_t i = 0; i < count; i++) {
        if (credentials->bearer && chain[i].authn != AUTH_BACKEND_OAUTH2) continue;
        if (credentials->scram && chain[i].authn != AUTH_BACKEND_INTERNAL) continue;
        if (p->undecided_entries >> i & 1) continue;
        enum auth_word reply = try_entry(p, &chain[i], credentials->user, credentials);
        if (reply == AUTH_UNKNOWN) return RULE_WAIT; /* A later backend must not overtake this one. */
        if (reply == AUTH_YES) return RULE_DONE;
        if (reply == AUTH_FAILED) p->undecided_entries |= UINT64_C(1) << i;
    }
    return refuse_login(p, p->undecided_entries ? AUTH_FAILED : AUTH_NO, credentials->user, refusal);
}

enum rule_result access_authenticate(struct principal *p, const struct credentials *credentials,
                                     struct refusal *refusal)
{
    if (p->kind == PRINCIPAL_DELEGATE) return identify_delegate(p, refusal);
    if (p->kind == PRINCIPAL_NODE) {
        struct access_identity identity = {0};
        buf_set(&identity.user, credentials->user);
        access_identity_close(&p->identity);
        p->identity = identity;
        return RULE_DONE;
    }
    enum rule_result result = try_chain(p, credentials, refusal);
    /* An earlier backend might have allowed more, and so might an HTTP service that had been sent all tags. */
    if (result == RULE_DONE)
        p->may_lack_permissions =
            p->undecided_entries || (p->identity.may_lack_tags && p->identity.authz == AUTH_BACKEND_HTTP);
    if (result != RULE_WAIT) p->undecided_entries = 0;
    return result;
}

enum rule_result access_find_scram(struct principal *p, struct slice user, unsigned mechanism,
                                   struct scram_verifier *verifier, const char **obstacle)
{
    const struct auth_chain_entry *chain;
    bool asks_registry = false;
    p->needs_backend = false;
    if (!auth_is_open(access_auth(p)) && !registry_is_seeded(access_topology(p))) return RULE_WAIT;
    if (access_waits_after_start(p) || access_when_current(p, RULE_DONE) == RULE_WAIT) return RULE_WAIT;
    for (size_t i = configured_chain(p, &chain); i-- > 0;) asks_registry |= chain[i].authn == AUTH_BACKEND_INTERNAL;
    struct scram_verifier invented;
    scram_invent(p->settings->salt_secret, user, mechanism, &invented); /* Always, so that the time says nothing. */
    bool is_real = auth_scram_verifier(access_auth(p), user, mechanism, verifier);
    if (!is_real) *verifier = invented;
    if (!asks_registry || !auth_has_user(access_auth(p), user))
        *obstacle = "SCRAM needs a user of the internal backend; users of LDAP or an HTTP backend have to use PLAIN";
    else *obstacle = is_real ? NULL : "the user has no SCRAM credentials; run warrenctl change_password to create them";
    return RULE_DONE;
}

static uint32_t count_attempt(const struct principal *p, struct slice user, bool succeeded)
{
    return p->backend->logged_in(p->backend->self, access_host_of(p->peer), user, succeeded);
}

static bool is_refused_by_site(const struct principal *p, struct refusal *refusal)
{
    const char *reason = p->backend->refuses_clients ? p->backend->refuses_clients(p->backend->self) : NULL;
    if (reason) rule_refuse(refusal, REFUSED_BY_SITE, "%s", reason);
    return reason != NULL;
}

/* The bound keeps room in the log line for the reason. */
void access_note_refused_user(struct principal *p, struct slice user)
{
    user = secret_shown_user(user);
    buf_set(&p->refused_user, slice_of(user.data, user.size < TOPOLOGY_NAME_MAX ? user.size : TOPOLOGY_NAME_MAX));
}

enum rule_result access_login(struct principal *p, const struct credentials *credentials, uint32_t *delay_ms,
                              struct refusal *refusal)
{
    *delay_ms = 0;
    if (access_waits_after_start(p)) return RULE_WAIT;
    access_note_refused_user(p, credentials->user); /* A token with a valid signature replaces it. */
    /* A standby does not know the primary's users, and many clients stop retrying after a failed login. */
    if (is_refused_by_site(p, refusal)) return RULE_REFUSED;
    enum rule_result result = access_authenticate(p, credentials, refusal);
    if (result != RULE_REFUSED) buf_close(&p->refused_user);
    if (result == RULE_DONE) count_attempt(p, access_user(p), true);
    if (result == RULE_REFUSED) *delay_ms = count_attempt(p, secret_shown_user(credentials->user), false);
    return result;
}

/* What the directory has said about the user does not depend on the token, so a renewal need not reach the directory. */
static enum auth_word renew_token_only(struct principal *p, const struct credentials *credentials,
                                       struct access_identity *identity)
{
    access_identity_copy(identity, &p->identity);
    enum auth_word reply = access_backend_oauth2.authenticate(p, credentials, identity);
    if (access_is_own_name(p, buf_slice(&identity->user))) buf_set(&identity->user, access_user(p));
    return reply;
}

/* A renewal keeps to the backends of the first login. Another backend's user of this name is somebody else. */
static enum rule_result renew(struct principal *p, const struct credentials *credentials, struct refusal *refusal)
{
    struct access_identity identity = {.authn = p->identity.authn, .authz = p->identity.authz};
    buf_set(&identity.user, credentials->user);
    buf_clear(&p->token_reason);
    enum auth_word reply = access_has_token(p) && p->identity.authz == AUTH_BACKEND_LDAP
                               ? renew_token_only(p, credentials, &identity)
                               : identify(p, credentials, &identity);
    bool is_same_user = slice_equal(buf_slice(&identity.user), access_user(p));
    if (reply == AUTH_YES && is_same_user) {
        access_identity_copy(&p->identity, &identity);
        p->renewals++;
        if (access_has_token(p)) p->may_lack_permissions = false; /* A narrower token must end consumers. */
    }
    access_identity_close(&identity);
    if (reply == AUTH_UNKNOWN) return RULE_WAIT;
    if (reply == AUTH_NO) return refuse_login(p, reply, credentials->user, refusal);
    if (reply == AUTH_FAILED || is_same_user) return RULE_DONE;
    if (access_has_token(p))
        p->settings->tokens->log_refusal(p->settings->tokens->self, slice_str(p->peer), TOKEN_BAD_USER,
                                         "the new token is another user's");
    return rule_refuse(refusal, REFUSED_NOT_ALLOWED, "cannot change the user of an open connection");
}

enum rule_result access_renew(struct principal *p, const struct credentials *credentials, uint32_t *delay_ms,
                              struct refusal *refusal)
{
    *delay_ms = 0;
    if (access_has_token(p)) return renew(p, credentials, refusal);
    /* The name comes first. Otherwise the reply would tell whether another user's password is right. */
    if (!access_is_own_name(p, credentials->user))
        return rule_refuse(refusal, REFUSED_NOT_ALLOWED, "cannot change the user of an open connection");
    enum rule_result result =
        p->kind == PRINCIPAL_CLIENT ? renew(p, credentials, refusal) : access_authenticate(p, credentials, refusal);
    if (result == RULE_REFUSED) *delay_ms = count_attempt(p, credentials->user, false);
    return result;
}

/* --- Vhosts and limits --- */

static enum auth_word may_use_vhost(struct principal *p, struct slice vhost)
{
    if (p->kind == PRINCIPAL_NODE) return AUTH_YES;
    return access_backend_of(p->identity.authz)->may_use_vhost(p, vhost);
}

/* Other users get the same refusal for a vhost that does not exist as for one that is not theirs. */
static bool may_list_vhosts(const struct principal *p)
{
    return p->kind == PRINCIPAL_NODE || auth_is_open(access_auth(p)) ||
           (access_tags(p) & (AUTH_TAG_MONITORING | AUTH_TAG_ADMINISTRATOR));
}

enum rule_result access_check_vhost(struct principal *p, struct slice vhost, struct refusal *refusal)
{
    bool exists = topology_has_vhost(access_topology(p), vhost);
    if (!exists && may_list_vhosts(p))
        return access_when_current(p,
                                   rule_refuse(refusal, REFUSED_NOT_ALLOWED, "vhost %.*s not found", SLICE_ARG(vhost)));
    enum auth_word reply = exists ? may_use_vhost(p, vhost) : AUTH_NO;
    if (!access_is_refusal(reply)) return reply == AUTH_YES ? RULE_DONE : RULE_WAIT;
    rule_refuse(refusal, REFUSED_NOT_ALLOWED, "access to vhost '%.*s' refused for user '%.*s'", SLICE_ARG(vhost),
                SLICE_ARG(p->identity.user));
    return access_refuse(p, reply, refusal);
}

static void set_vhost(struct principal *p, struct slice vhost)
{
    buf_set(&p->vhost, vhost);
    p->traced = vhost_is_traced(access_topology(p), vhost);
}

enum rule_result access_enter_vhost(struct principal *p, struct slice vhost, struct refusal *refusal)
{
    enum rule_result result = access_check_vhost(p, vhost, refusal);
    if (result == RULE_DONE) set_vhost(p, vhost);
    return result;
}

/* A negative `limit` is none. */
static bool is_reached(const struct principal *p, enum backend_census what, struct slice name, int64_t limit)
{
    if (limit < 0 || p->kind != PRINCIPAL_CLIENT) return false;
    if (p->is_replacement) return !limit;
    return p->backend->count(p->backend->self, what, name) >= (uint64_t)limit;
}

/* A directory takes "Alice" for "alice", so limits that are set for either apply. Those of the exact name come first. */
static void find_limits(struct principal *p)
{
    const struct registry_item *item;
    struct slice user = access_user(p);
    buf_clear(&p->counted_as);
    if (access_realm(&p->identity) != AUTH_BACKEND_LDAP) return;
    for (uint64_t at = 0; (item = registry_next(access_topology(p), REGISTRY_USER_LIMIT, &at));)
        if (item->name.size == user.size && (!p->counted_as.size || slice_equal(item->name, user)) &&
            strncasecmp((const char *)item->name.data, (const char *)user.data, user.size) == 0)
            buf_set(&p->counted_as, item->name);
}

static struct slice counted_user(const struct principal *p)
{
    return p->counted_as.size ? buf_slice(&p->counted_as) : access_user(p);
}

static enum rule_result check_connection_limits(const struct principal *p, struct slice vhost, struct refusal *refusal)
{
    struct slice user = counted_user(p);
    int64_t of_node = (int64_t)p->settings->node_connection_max;
    int64_t of_vhost = auth_vhost_limit(access_auth(p), vhost, "max-connections");
    int64_t of_user = auth_user_limit(access_auth(p), user, "max-connections");
    if (of_node && is_reached(p, BACKEND_CONNECTIONS_OF_NODE, slice_str(p->settings->node_name), of_node))
        return rule_refuse(refusal, REFUSED_NOT_ALLOWED, "connection refused: node connection limit (%lld) is reached",
                           (long long)of_node);
    if (is_reached(p, BACKEND_CONNECTIONS_OF_VHOST, vhost, of_vhost))
        return rule_refuse(refusal, REFUSED_NOT_ALLOWED,
                           "access to vhost '%.*s' refused for user '%.*s': connection limit (%lld) is reached",
                           SLICE_ARG(vhost), SLICE_ARG(user), (long long)of_vhost);
    if (is_reached(p, BACKEND_CONNECTIONS_OF_USER, user, of_user))
        return rule_refuse(refusal, REFUSED_NOT_ALLOWED,
                           "connection refused for user '%.*s': user connection limit (%lld) is reached",
                           SLICE_ARG(user), (long long)of_user);
    return RULE_DONE;
}

enum rule_result access_open_connection(struct principal *p, struct slice vhost, struct refusal *refusal)
{
    if (is_refused_by_site(p, refusal)) return RULE_REFUSED;
    enum rule_result result = access_check_vhost(p, vhost, refusal);
    if (result != RULE_DONE) return result;
    find_limits(p);
    result = check_connection_limits(p, vhost, refusal);
    if (result == RULE_DONE) result = object_admit(p, OBJECT_CONNECTION, refusal);
    if (result != RULE_DONE) return result;
    set_vhost(p, vhost);
    p->backend->entered(p->backend->self, counted_user(p), vhost);
    access_recheck_start(p);
    return RULE_DONE;
}

enum rule_result access_check_channel_limit(const struct principal *p, struct refusal *refusal)
{
    const char *node = p->settings->node_name;
    int64_t of_node = (int64_t)p->settings->node_channel_max;
    int64_t of_user = auth_user_limit(access_auth(p), counted_user(p), "max-channels");
    if (of_node && is_reached(p, BACKEND_CHANNELS_OF_NODE, slice_str(node), of_node))
        return rule_refuse(refusal, REFUSED_NOT_ALLOWED,
                           "number of channels opened on node '%s' has reached the maximum allowed limit of (%lld)",
                           node, (long long)of_node);
    if (is_reached(p, BACKEND_CHANNELS_OF_USER, counted_user(p), of_user))
        return rule_refuse(
            refusal, REFUSED_NOT_ALLOWED,
            "number of channels opened for user '%.*s' has reached the maximum allowed user limit of (%lld)",
            SLICE_ARG(p->identity.user), (long long)of_user);
    return object_admit(p, OBJECT_CHANNEL, refusal);
}

static uint64_t expiry_ms(const struct principal *p)
{
    return p->identity.expires_ms ? p->identity.expires_ms : UINT64_MAX;
}

uint64_t access_deadline_ms(const struct principal *p)
{
    return p->recheck_at_ms && p->recheck_at_ms < expiry_ms(p) ? p->recheck_at_ms : expiry_ms(p);
}

enum rule_result access_check_connection(struct principal *p, uint64_t now_ms, struct refusal *refusal)
{
    p->traced = vhost_is_traced(access_topology(p), access_vhost(p));
    if (p->kind != PRINCIPAL_NODE && access_is_registry_user(&p->identity) &&
        !auth_has_user(access_auth(p), access_user(p)))
        return rule_refuse(refusal, REFUSED_ACCESS, "user '%.*s' is deleted", SLICE_ARG(p->identity.user));
    if (now_ms >= expiry_ms(p))
        return rule_refuse(refusal, REFUSED_ACCESS, "the credentials of user '%.*s' have expired",
                           SLICE_ARG(p->identity.user));
    if (!topology_has_vhost(access_topology(p), access_vhost(p)))
        return rule_refuse(refusal, REFUSED_NOT_FOUND, "vhost '%.*s' is deleted", SLICE_ARG(p->vhost));
    return access_recheck_if_due(p, now_ms, refusal);
}
