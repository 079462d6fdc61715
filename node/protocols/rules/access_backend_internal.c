/* The cluster's own users and permissions, from the registry. */
#include "node/access/auth/scram.h"
#include "node/protocols/rules/access_internal.h"

static enum auth_word decide(bool allowed)
{
    return allowed ? AUTH_YES : AUTH_NO;
}

/* The verifier is read again, because the password may have changed since the challenge. */
static bool proof_fits(const struct principal *p, const struct credentials *c)
{
    struct scram_verifier verifier;
    if (!auth_scram_verifier(access_auth(p), c->user, c->scram->mechanism, &verifier))
        verifier = (struct scram_verifier){.mechanism = c->scram->mechanism}; /* It takes as long, and nothing fits. */
    return scram_proof_fits(&verifier, c->scram);
}

static enum auth_word authenticate(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    const struct backend *backend = p->backend;
    (void)identity;
    if (c->scram) return decide(proof_fits(p, c) && backend->admit(backend->self, c->user, p->loopback));
    if (!c->certificate && auth_ask_password(access_auth(p), c->user, c->password, &p->query))
        return backend->may_come(backend->self, c->user, p->loopback) ? access_cached_reply(p, NULL) : AUTH_NO;
    return decide(c->certificate ? backend->admit(backend->self, c->user, p->loopback)
                                 : backend->login(backend->self, c->user, c->password, p->loopback));
}

bool access_is_internal_login(const struct principal *p, const struct credentials *c)
{
    for (size_t i = 0; i < p->settings->auth_chain_count; i++) {
        if (p->settings->auth_chain[i].authn != AUTH_BACKEND_INTERNAL) continue;
        if (i == 0 && p->settings->auth_chain[i].authz == AUTH_BACKEND_INTERNAL) return false; /* It has refused. */
        if (c->certificate) return auth_has_user(access_auth(p), c->user);
        struct buf question = {0};
        bool is_slow = auth_ask_password(access_auth(p), c->user, c->password, &question);
        buf_close(&question);
        return is_slow || auth_password_fits(access_auth(p), c->user, c->password);
    }
    return false;
}

static enum auth_word admit(struct principal *p, const struct credentials *c, struct access_identity *identity)
{
    (void)c;
    return decide(!access_is_registry_user(identity) || auth_has_user(access_auth(p), buf_slice(&identity->user)));
}

static enum auth_word may_use_vhost(struct principal *p, struct slice vhost)
{
    return decide(auth_may_enter(access_auth(p), access_user(p), vhost));
}

static enum auth_word may_use(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name)
{
    (void)kind;
    struct auth_client client = {access_user(p), access_vhost(p), p->client_id};
    return decide(auth_client_may(access_auth(p), &client, permission, name));
}

static enum auth_word may_use_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key)
{
    struct auth_client client = {access_user(p), access_vhost(p), p->client_id};
    return decide(auth_client_may_topic(access_auth(p), &client, permission, exchange, routing_key));
}

static bool has_topic_permissions(const struct principal *p, struct slice exchange)
{
    return auth_has_topics(access_auth(p), access_user(p), access_vhost(p), exchange);
}

const struct access_backend access_backend_internal = {
    .authenticate = authenticate,
    .admit = admit,
    .may_use_vhost = may_use_vhost,
    .may_use = may_use,
    .may_use_topic = may_use_topic,
    .has_topic_permissions = has_topic_permissions,
};
