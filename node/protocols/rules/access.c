/* The principal's lifecycle, and how a request waits. */
#include "base/mem.h"
#include "node/access/auth/ldap_question.h"
#include "node/access/auth/token.h"
#include "node/protocols/rules/access_internal.h"

enum { WAIT_CHANNEL = 0 };

const struct access_backend *access_backend_of(enum auth_backend_kind kind)
{
    static const struct access_backend *const backends[AUTH_BACKEND_COUNT] = {
        [AUTH_BACKEND_INTERNAL] = &access_backend_internal,
        [AUTH_BACKEND_HTTP] = &access_backend_http,
        [AUTH_BACKEND_LDAP] = &access_backend_ldap,
        [AUTH_BACKEND_OAUTH2] = &access_backend_oauth2,
    };
    CHECK(backends[kind]);
    return backends[kind];
}

void access_init(struct principal *p, const struct session_settings *settings, const struct backend *backend,
                 const char *peer, bool loopback)
{
    *p = (struct principal){.settings = settings,
                            .backend = backend,
                            .peer = mem_strdup(peer),
                            .connection = backend->connection_token(backend->self),
                            .loopback = loopback};
}

static void free_tls(struct session_tls *tls)
{
    if (!tls) return;
    const void *parts[] = {tls->protocol,    tls->key_exchange, tls->cipher,        tls->hash,    tls->subject.data,
                           tls->issuer.data, tls->user.data,    tls->validity.data, tls->no_user, tls->server_name.data};
    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) mem_free((void *)parts[i]);
    mem_free(tls);
}

void access_close(struct principal *p)
{
    CHECK(!p->waiting);
    if (p->query.data) explicit_bzero(p->query.data, p->query.capacity); /* It may hold a password. */
    buf_close(&p->query);
    buf_close(&p->vhost);
    buf_close(&p->generated_name);
    buf_close(&p->token_reason);
    buf_close(&p->counted_as);
    buf_close(&p->refused_user);
    map_u64_close(&p->bound_queues);
    access_identity_close(&p->identity);
    free_tls(p->tls);
    mem_free(p->peer);
}

static struct slice copy(struct slice text)
{
    return slice_of(mem_strndup(text.size ? (const char *)text.data : "", text.size), text.size);
}

void access_set_tls(struct principal *p, const struct session_tls *tls)
{
    CHECK(!p->tls);
    p->tls = mem_alloc(sizeof *p->tls);
    *p->tls = (struct session_tls){
        .protocol = mem_strdup(tls->protocol),
        .key_exchange = mem_strdup(tls->key_exchange),
        .cipher = mem_strdup(tls->cipher),
        .hash = mem_strdup(tls->hash),
        .subject = copy(tls->subject),
        .issuer = copy(tls->issuer),
        .validity = copy(tls->validity),
        .user = copy(tls->user),
        .server_name = copy(tls->server_name),
        .no_user = mem_strdup(tls->no_user ? tls->no_user : ""),
    };
}

void access_trust(struct principal *p, struct slice owner)
{
    CHECK(!p->vhost.size);
    p->kind = owner.size ? PRINCIPAL_DELEGATE : PRINCIPAL_NODE;
    if (owner.size) buf_set(&p->identity.user, owner);
}

void access_identity_copy(struct access_identity *to, const struct access_identity *from)
{
    access_identity_close(to);
    *to = *from;
    to->user = to->given_name = to->tags = to->authz_data = (struct buf){0};
    buf_set(&to->user, buf_slice(&from->user));
    buf_set(&to->tags, buf_slice(&from->tags));
    if (from->given_name.size) buf_set(&to->given_name, buf_slice(&from->given_name));
    if (from->authz_data.size) buf_set(&to->authz_data, buf_slice(&from->authz_data));
}

void access_identity_close(struct access_identity *identity)
{
    buf_close(&identity->user);
    buf_close(&identity->given_name);
    buf_close(&identity->tags);
    if (identity->authz_data.data) explicit_bzero(identity->authz_data.data, identity->authz_data.capacity);
    buf_close(&identity->authz_data);
    *identity = (struct access_identity){0};
}

struct slice access_host_of(const char *peer)
{
    const char *end = strstr(peer, " -> ");
    size_t size = end ? (size_t)(end - peer) : strlen(peer);
    while (size && peer[size - 1] != ':') size--;
    return slice_of(peer, size ? size - 1 : 0);
}

enum auth_backend_kind access_queried_backend(const struct principal *p)
{
    CHECK(p->query.size);
    if (p->query.data[0] == AUTH_PASSWORD_LETTER[0]) return AUTH_BACKEND_INTERNAL;
    if (p->query.data[0] == TOKEN_REQUEST_KEYS) return AUTH_BACKEND_OAUTH2;
    return p->query.data[0] == AUTH_LDAP_LETTER[0] ? AUTH_BACKEND_LDAP : AUTH_BACKEND_HTTP;
}

void access_wait_on(struct principal *p, struct backend_channel *channel)
{
    const struct backend *backend = p->backend;
    const struct route *route = p->held_route;
    p->held_route = NULL;
    if (p->needs_backend) backend->ask(backend->self, channel, buf_slice(&p->query));
    else if (route) backend->await_route(backend->self, channel, route);
    else backend->refresh(backend->self, channel);
}

bool access_wait(struct principal *p)
{
    CHECK(!p->waiting);
    p->waiting = p->backend->channel_open(p->backend->self, WAIT_CHANNEL);
    p->waiting_for_backend = p->needs_backend;
    access_wait_on(p, p->waiting);
    return p->waiting != NULL;
}

void access_cancel_wait(struct principal *p)
{
    if (p->waiting) p->backend->channel_close(p->backend->self, p->waiting);
    p->waiting = NULL;
}

void access_resume(struct principal *p)
{
    if (p->waiting && !p->waiting_for_backend) p->refreshed = true;
    access_cancel_wait(p);
}

void access_finish(struct principal *p)
{
    p->refreshed = false;
}

enum rule_result access_when_current(struct principal *p, enum rule_result result)
{
    if (p->refreshed || p->backend->topology_is_fresh(p->backend->self)) return result;
    p->needs_backend = false;
    return RULE_WAIT;
}

bool access_waits_after_start(struct principal *p)
{
    const struct backend *backend = p->backend;
    if (!backend->topology_predates_start || !backend->topology_predates_start(backend->self)) return false;
    p->needs_backend = false;
    return !backend->topology_is_fresh(backend->self);
}
