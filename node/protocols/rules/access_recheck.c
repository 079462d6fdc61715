/* Checks the permissions that an open connection keeps using: its vhost, its consumers and the bindings of its exclusive
 * queues. Everything else is checked with each request.
 *
 * A check runs when the user's records in the registry change, and after a new secret. An LDAP directory and an HTTP auth
 * backend do not announce their changes, so their users are also checked regularly.
 *
 * A check reads only the shard's cache, so the connection never waits. What the cache lacks is requested in the
 * background, and the check is repeated shortly. Replies that expire meanwhile still count, or a check that needs
 * several might never have them all at once. Only a definite refusal ends anything. */
#include "node/protocols/rules/access_internal.h"
#include "router/queue_bindings.h"

enum {
    INTERVAL_MS_MIN = 1000,
    POLL_MS = 250,
    UNSCHEDULED = 1, /* A `recheck_at_ms` that is always due. Opening a connection does not know the time. */
};

struct access_recheck {
    struct principal *principal;
    struct refusal *refusal;
    bool refused;    /* `refusal` says why. */
    bool incomplete; /* A reply is outstanding. */
    bool repeats;    /* Unlike after an incomplete check, expired replies do not count in the next one. */
};

/* Takes the reply to the principal's last query. A failure of the backend revokes nothing, so it counts as AUTH_YES. */
static enum auth_word take_reply(struct access_recheck *r, enum auth_word reply)
{
    struct principal *p = r->principal;
    if (reply == AUTH_UNKNOWN)
        reply = p->backend->prefetch(p->backend->self, buf_slice(&p->query), p->recheck_began_ms);
    r->incomplete |= reply == AUTH_UNKNOWN;
    return reply == AUTH_FAILED ? AUTH_YES : reply;
}

static bool is_revoked(struct access_recheck *r, enum auth_word reply)
{
    r->refused = take_reply(r, reply) == AUTH_NO;
    return r->refused;
}

static bool is_topic_exchange(const struct principal *p, struct slice name)
{
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), name);
    return x && slice_is(x->type, "topic");
}

static const struct access_backend *authorizer(const struct principal *p)
{
    return access_backend_of(p->identity.authz);
}

static bool uses_directory(const struct principal *p)
{
    return p->identity.authn == AUTH_BACKEND_LDAP || p->identity.authz == AUTH_BACKEND_LDAP;
}

static bool is_checked_regularly(const struct principal *p)
{
    return uses_directory(p) || authorizer(p)->permits_expire;
}

/* --- What the protocols report --- */

void access_recheck_read(struct access_recheck *r, enum resource_kind kind, struct slice name)
{
    struct principal *p = r->principal;
    if (r->refused || (kind == RESOURCE_QUEUE && topology_is_reply_queue(name))) return;
    r->refused = kind == RESOURCE_QUEUE && access_check_session_queue(p, name, r->refusal) != RULE_DONE;
    if (!r->refused && is_revoked(r, access_decide(p, AUTH_READ, kind, name)))
        rule_refuse(r->refusal, REFUSED_ACCESS, "user '%.*s' has lost read access to %s '%.*s' in vhost '%.*s'",
                    SLICE_ARG(p->identity.user), access_resource_name(kind), SLICE_ARG(name), SLICE_ARG(p->vhost));
}

void access_recheck_binding(struct access_recheck *r, struct slice exchange, struct slice routing_key)
{
    struct principal *p = r->principal;
    access_recheck_read(r, RESOURCE_EXCHANGE, exchange);
    if (r->refused || !is_topic_exchange(p, exchange)) return;
    if (is_revoked(r, authorizer(p)->may_use_topic(p, AUTH_READ, exchange, routing_key)))
        rule_refuse(r->refusal, REFUSED_ACCESS,
                    "user '%.*s' has lost read access to topic '%.*s' in exchange '%.*s' in vhost '%.*s'",
                    SLICE_ARG(p->identity.user), SLICE_ARG(routing_key), SLICE_ARG(exchange), SLICE_ARG(p->vhost));
}

enum auth_word access_recheck_publish(struct access_recheck *r, struct slice exchange, struct slice routing_key)
{
    struct principal *p = r->principal;
    enum auth_word reply = take_reply(r, access_decide(p, AUTH_WRITE, RESOURCE_EXCHANGE, exchange));
    if (reply != AUTH_YES || !is_topic_exchange(p, exchange)) return reply;
    return take_reply(r, authorizer(p)->may_use_topic(p, AUTH_WRITE, exchange, routing_key));
}

const struct refusal *access_recheck_take_refusal(struct access_recheck *r)
{
    if (!r->refused) return NULL;
    r->refused = false;
    return r->refusal;
}

void access_recheck_repeat(struct access_recheck *r)
{
    r->repeats = true;
}

/* --- Exclusive queues. Only their connection can bind them, so each binding is a use of its permissions. --- */

static void forget_deleted_queues(struct principal *p)
{
    struct map_u64 kept = {0};
    uint64_t id;
    for (size_t at = 0; map_u64_next(&p->bound_queues, &at, &id);)
        if (topology_queue_by_id(access_topology(p), id)) map_u64_set(&kept, id, p);
    map_u64_close(&p->bound_queues);
    p->bound_queues = kept;
}

void access_watch_bindings(struct principal *p, const struct queue_record *queue)
{
    if (!queue->exclusive || queue->owner != p->connection || map_u64_get(&p->bound_queues, queue->id)) return;
    if (p->bound_queues.count >= p->bound_queues_pruned_at) {
        forget_deleted_queues(p);
        p->bound_queues_pruned_at = 2 * ((uint32_t)p->bound_queues.count + 1);
    }
    map_u64_set(&p->bound_queues, queue->id, p);
}

static void check_binding(void *recheck, struct slice exchange, struct slice routing_key)
{
    access_recheck_binding(recheck, exchange, routing_key);
}

static void check_bound_queues(struct access_recheck *r)
{
    uint64_t id;
    for (size_t at = 0; map_u64_next(&r->principal->bound_queues, &at, &id);) {
        const struct queue_record *queue = topology_queue_by_id(access_topology(r->principal), id);
        if (queue) queue_bindings_each(queue, check_binding, r);
    }
}

/* --- The check --- */

static void check(struct access_recheck *r)
{
    struct principal *p = r->principal;
    const char *reason;
    if (uses_directory(p) && is_revoked(r, access_ldap_knows_user(p, &reason)))
        rule_refuse(r->refusal, REFUSED_ACCESS, "user '%.*s' %s", SLICE_ARG(p->identity.user), reason);
    p->is_withdrawn = r->refused;
    /* The directory's other queries may bind with the user's password, so they wait until it is known to be valid. */
    if (r->refused || (r->incomplete && p->identity.authz == AUTH_BACKEND_LDAP)) return;
    if (is_revoked(r, authorizer(p)->may_use_vhost(p, access_vhost(p))))
        rule_refuse(r->refusal, REFUSED_ACCESS, "user '%.*s' has lost access to vhost '%.*s'",
                    SLICE_ARG(p->identity.user), SLICE_ARG(p->vhost));
    p->is_withdrawn = r->refused;
    if (!r->refused) check_bound_queues(r);
    if (!r->refused && p->list_consumers) p->list_consumers(p->list_consumers_arg, r);
}

static uint64_t interval_ms(const struct principal *p)
{
    return p->settings->auth_cache_ms > INTERVAL_MS_MIN ? p->settings->auth_cache_ms : INTERVAL_MS_MIN;
}

/* Polls get rarer as they go on, so that many connections behind a slow backend do not keep the shard busy. */
static uint64_t next_poll_ms(const struct principal *p, uint64_t now_ms)
{
    uint64_t pause_ms = POLL_MS + ((now_ms - p->recheck_began_ms) / 4);
    return now_ms + (pause_ms < interval_ms(p) ? pause_ms : interval_ms(p));
}

enum rule_result access_recheck(struct principal *p, uint64_t now_ms, struct refusal *refusal)
{
    struct access_recheck r = {.principal = p, .refusal = refusal};
    if (!p->is_watched) return RULE_DONE;
    if (!p->recheck_began_ms) p->recheck_began_ms = now_ms;
    check(&r);
    if (r.incomplete) {
        p->recheck_at_ms = next_poll_ms(p, now_ms);
    } else {
        p->recheck_began_ms = 0;
        p->recheck_at_ms = is_checked_regularly(p) ? now_ms + interval_ms(p) : 0;
        if (r.repeats) p->recheck_at_ms = now_ms + POLL_MS;
    }
    if (!r.refused) return RULE_DONE;
    p->grants_digest = 0; /* A close that lets the last replies through asks again, and must get the same refusal. */
    return RULE_REFUSED;
}

static uint64_t grants_digest(const struct principal *p)
{
    return auth_grants_digest(access_auth(p), access_user(p), access_vhost(p));
}

void access_recheck_start(struct principal *p)
{
    p->is_watched = p->kind != PRINCIPAL_NODE;
    p->grants_digest = grants_digest(p);
    if (p->is_watched && is_checked_regularly(p)) p->recheck_at_ms = UNSCHEDULED;
}

enum rule_result access_recheck_if_due(struct principal *p, uint64_t now_ms, struct refusal *refusal)
{
    if (!p->is_watched) return RULE_DONE;
    uint64_t former_digest = p->grants_digest;
    p->grants_digest = grants_digest(p);
    if (p->recheck_at_ms == UNSCHEDULED) {
        /* After a failover all clients connect at once. Their checks must not stay in step. */
        uint32_t random;
        p->backend->random_bytes(p->backend->self, &random, sizeof random);
        p->recheck_at_ms = now_ms + POLL_MS + (random % interval_ms(p));
    }
    bool is_due = p->grants_digest != former_digest || (p->recheck_at_ms && now_ms >= p->recheck_at_ms);
    return is_due ? access_recheck(p, now_ms, refusal) : RULE_DONE;
}
