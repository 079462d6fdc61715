/* OAuth 2: the password is a token, which names the user and carries the permissions. The identity keeps the token's
 * grant (node/access/auth/scopes.h), so permissions belong to the connection and never wait. */
#include "node/access/auth/scopes.h"
#include "node/access/auth/token.h"
#include "node/protocols/rules/access_internal.h"

/* Returns AUTH_NO if no newer key can help the token, and AUTH_FAILED if the provider has not supplied its keys. */
static enum auth_word ask_for_keys(struct principal *p, const struct token *token)
{
    if (token->result != TOKEN_UNKNOWN_KEY || !p->settings->tokens->fetches_keys) return AUTH_NO;
    buf_clear(&p->query);
    buf_put_u8(&p->query, TOKEN_REQUEST_KEYS);
    buf_put_slice(&p->query, slice_str(token->key_id));
    return access_cached_reply(p, NULL);
}

static void set_grant(struct access_identity *identity, struct slice user, struct slice grant)
{
    struct buf name = {0};
    buf_set(&name, user); /* `user` and `grant` may borrow from the name that is replaced. */
    if (identity->authz == AUTH_BACKEND_OAUTH2) scopes_tags(grant, &identity->tags);
    if (identity->authz == AUTH_BACKEND_OAUTH2 && grant.size) buf_set(&identity->authz_data, grant);
    buf_close(&identity->user);
    identity->user = name;
}

static enum auth_word authenticate(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    const struct token_verifier *verifier = p->settings->tokens;
    enum auth_word reply = AUTH_NO;
    struct token token;
    if (c->certificate) return AUTH_NO;
    identity->expires_ms = verifier->check(verifier->self, c->password, &token);
    if (token.result != TOKEN_ACCEPTED) {
        reply = ask_for_keys(p, &token);
        if (token.user) access_note_refused_user(p, slice_str(token.user));
        p->token_result = (uint8_t)token.result;
        buf_set(&p->token_reason, slice_of(token.reason, strlen(token.reason) + 1));
    } else if (p->backend->may_come(p->backend->self, slice_str(token.user), p->loopback)) {
        if (identity->authz == AUTH_BACKEND_OAUTH2) verifier->log_scopes(verifier->self, &token);
        set_grant(identity, slice_str(token.user), buf_slice(&token.grant));
        reply = AUTH_YES;
    }
    token_close(&token);
    return reply;
}

/* Only a link gets here, because the configuration lets this backend authorize none but its own users. */
static enum auth_word admit(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    struct slice user, grant;
    (void)p;
    if (c || !scopes_split_owner(buf_slice(&identity->user), &user, &grant)) return AUTH_NO;
    set_grant(identity, user, grant);
    return AUTH_YES;
}

static struct slice grant_of(const struct principal *p)
{
    return buf_slice(&p->identity.authz_data);
}

static enum auth_word may_use_vhost(struct principal *p, struct slice vhost)
{
    return scopes_allow_vhost(grant_of(p), vhost) ? AUTH_YES : AUTH_NO;
}

static enum auth_word may_use(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name)
{
    (void)kind;
    return scopes_allow(grant_of(p), permission, access_vhost(p), name) ? AUTH_YES : AUTH_NO;
}

/* A scope without a routing key allows no key of a topic exchange. An exchange that no longer exists may have been one. */
static bool may_be_topic(const struct principal *p, struct slice exchange)
{
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), exchange);
    return exchange.size && (!x || slice_is(x->type, "topic"));
}

/* Publishers cache this answer, and the exchange can be declared again with another type meanwhile. */
static bool has_topic_permissions(const struct principal *p, struct slice exchange)
{
    (void)p;
    return exchange.size > 0;
}

static enum auth_word may_use_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key)
{
    if (!may_be_topic(p, exchange)) return AUTH_YES;
    return scopes_allow_topic(grant_of(p), permission, access_vhost(p), exchange, routing_key) ? AUTH_YES : AUTH_NO;
}

const struct access_backend access_backend_oauth2 = {
    .authenticate = authenticate,
    .admit = admit,
    .may_use_vhost = may_use_vhost,
    .may_use = may_use,
    .may_use_topic = may_use_topic,
    .has_topic_permissions = has_topic_permissions,
};
