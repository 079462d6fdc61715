/* Permissions on queues, exchanges and routing keys, from the backend that authorizes the user. */
#include "base/split.h"
#include "node/protocols/rules/access_internal.h"
#include "router/dead_letter_queue.h"
#include "router/migration_vhost.h"

static const char *const permission_names[AUTH_PERMISSION_COUNT] = {"configure", "write", "read"};

const char *access_permission_name(enum auth_permission permission)
{
    return permission_names[permission];
}

const char *access_resource_name(enum resource_kind kind)
{
    return kind == RESOURCE_QUEUE ? "queue" : "exchange";
}

static const struct access_backend *authorizer(const struct principal *p)
{
    return access_backend_of(p->identity.authz);
}

unsigned access_tags(const struct principal *p)
{
    unsigned tags = auth_tag_bits(buf_slice(&p->identity.tags));
    return access_is_registry_user(&p->identity) ? tags | auth_tags(access_auth(p), access_user(p)) : tags;
}

static enum auth_word may_use(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name)
{
    if (p->kind == PRINCIPAL_NODE) return AUTH_YES;
    if (kind == RESOURCE_QUEUE) name = dead_letter_queue_source(name);
    if (kind == RESOURCE_QUEUE && migration_holds_queue(access_topology(p), name) && !(access_tags(p) & AUTH_TAG_ADMINISTRATOR))
        return AUTH_NO;
    return authorizer(p)->may_use(p, permission, kind, name);
}

enum rule_result access_check(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name, struct refusal *refusal)
{
    if (access_waits_after_start(p)) return RULE_WAIT;
    enum auth_word reply = may_use(p, permission, kind, name);
    if (!access_is_refusal(reply)) return reply == AUTH_YES ? RULE_DONE : RULE_WAIT;
    if (!name.size) name = slice_str("amq.default");
    rule_refuse(refusal, REFUSED_ACCESS, "%s access to %s '%.*s' in vhost '%.*s' refused for user '%.*s'",
                permission_names[permission], access_resource_name(kind), SLICE_ARG(name), SLICE_ARG(p->vhost),
                SLICE_ARG(p->identity.user));
    return access_refuse(p, reply, refusal);
}

enum rule_result access_check_read_or_write(struct principal *p, enum resource_kind kind, struct slice name,
                                            struct refusal *refusal)
{
    enum auth_word reply = may_use(p, AUTH_READ, kind, name);
    if (!access_is_refusal(reply)) return reply == AUTH_YES ? RULE_DONE : RULE_WAIT;
    return access_check(p, reply == AUTH_FAILED ? AUTH_READ : AUTH_WRITE, kind, name, refusal);
}

bool access_has_topic_permissions(const struct principal *p, struct slice exchange)
{
    if (p->kind == PRINCIPAL_NODE) return false;
    return authorizer(p)->has_topic_permissions(p, exchange);
}

static enum auth_word may_use_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key)
{
    if (p->kind == PRINCIPAL_NODE) return AUTH_YES;
    return authorizer(p)->may_use_topic(p, permission, exchange, routing_key);
}

enum rule_result access_check_topic(struct principal *p, enum auth_permission permission, struct slice exchange,
                                    struct slice routing_key, struct refusal *refusal)
{
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), exchange);
    if (!x || !slice_is(x->type, "topic")) return RULE_DONE;
    return access_check_topic_by_name(p, permission, exchange, routing_key, refusal);
}

enum rule_result access_check_topic_by_name(struct principal *p, enum auth_permission permission, struct slice exchange,
                                            struct slice routing_key, struct refusal *refusal)
{
    enum auth_word reply = may_use_topic(p, permission, exchange, routing_key);
    if (!access_is_refusal(reply)) return reply == AUTH_YES ? RULE_DONE : RULE_WAIT;
    rule_refuse(refusal, REFUSED_ACCESS,
                "%s access to topic '%.*s' in exchange '%.*s' in vhost '%.*s' refused for user '%.*s'",
                permission_names[permission], SLICE_ARG(routing_key), SLICE_ARG(exchange), SLICE_ARG(p->vhost),
                SLICE_ARG(p->identity.user));
    return access_refuse(p, reply, refusal);
}

bool access_may_claim_user(const struct principal *p, struct slice user_id)
{
    return p->kind != PRINCIPAL_CLIENT || access_is_own_name(p, user_id) || (access_tags(p) & AUTH_TAG_IMPERSONATOR);
}

struct permit access_permit(const struct principal *p, uint64_t now_ms)
{
    return (struct permit){.registry_version = registry_version(access_topology(p)),
                           .renewals = p->renewals,
                           .until_ms = authorizer(p)->permits_expire ? now_ms + ACCESS_EXTERNAL_PERMIT_MS : UINT64_MAX};
}
