/* Permissions on queues, exchanges and routing keys, from the backend that authorizes the user. */
#include "base/split.h"
#include "node/access/audit/event.h"
#include "node/protocols/rules/access_internal.h"
#include "router/migration_vhost.h"
#include "router/parking.h"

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

/* Returns the tags of which a reader of this exchange needs one, or 0. Events concern all vhosts, and traces have the
 * messages of all queues, so no permission on a name can stand for them. */
static unsigned tags_to_read(struct slice exchange)
{
    if (slice_is(exchange, AUDIT_EXCHANGE)) return AUTH_TAG_MONITORING | AUTH_TAG_ADMINISTRATOR;
    return slice_is(exchange, TRACE_EXCHANGE) ? AUTH_TAG_ADMINISTRATOR : 0;
}

static bool lacks_tags(const struct principal *p, unsigned tags)
{
    return tags && !auth_is_open(access_auth(p)) && !(access_tags(p) & tags);
}

/* A parking queue has the permissions of its source. That of a topic exchange has the messages of all its topics. */
static enum auth_word decide_by_source(struct principal *p, enum auth_permission permission, struct parking_source source)
{
    struct slice client_id;
    bool is_of_session = source.kind == PARKING_OF_QUEUE && access_find_mqtt_client(source.name, &client_id);
    if ((source.kind == PARKING_OF_OTHERS || is_of_session) && lacks_tags(p, AUTH_TAG_ADMINISTRATOR))
        return p->identity.may_lack_tags ? AUTH_FAILED : AUTH_NO;
    if (source.kind == PARKING_OF_OTHERS) return authorizer(p)->may_use(p, permission, RESOURCE_QUEUE, source.name);
    if (source.kind == PARKING_OF_QUEUE) return access_decide(p, permission, RESOURCE_QUEUE, source.name);
    const struct exchange *x = topology_exchange(access_topology(p), access_vhost(p), source.name);
    enum auth_word reply = access_decide(p, permission, RESOURCE_EXCHANGE, source.name);
    if (reply != AUTH_YES || permission != AUTH_READ || (x && !slice_is(x->type, "topic"))) return reply;
    return authorizer(p)->may_use_topic(p, AUTH_READ, source.name, slice_str("#"));
}

enum auth_word access_decide(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                             struct slice name)
{
    if (p->kind == PRINCIPAL_NODE) return AUTH_YES;
    if (kind == RESOURCE_EXCHANGE && permission == AUTH_READ && lacks_tags(p, tags_to_read(name)))
        return p->identity.may_lack_tags ? AUTH_FAILED : AUTH_NO;
    if (kind == RESOURCE_QUEUE && parking_is_queue(name)) return decide_by_source(p, permission, parking_source_of(name));
    if (kind == RESOURCE_QUEUE && migration_holds_queue(access_topology(p), name) && !(access_tags(p) & AUTH_TAG_ADMINISTRATOR))
        return AUTH_NO;
    return authorizer(p)->may_use(p, permission, kind, name);
}

enum rule_result access_check(struct principal *p, enum auth_permission permission, enum resource_kind kind,
                              struct slice name, struct refusal *refusal)
{
    if (access_waits_after_start(p)) return RULE_WAIT;
    enum auth_word reply = access_decide(p, permission, kind, name);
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
    enum auth_word reply = access_decide(p, AUTH_READ, kind, name);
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

bool access_find_mqtt_client(struct slice queue, struct slice *client_id)
{
    size_t suffix_size = strlen(TOPOLOGY_MQTT_QUEUE_SUFFIX);
    if (!split_prefix(&queue, TOPOLOGY_MQTT_QUEUE_PREFIX) || queue.size <= suffix_size) return false;
    *client_id = slice_of(queue.data, queue.size - suffix_size);
    return slice_is(slice_of(queue.data + client_id->size, suffix_size), TOPOLOGY_MQTT_QUEUE_SUFFIX);
}

enum rule_result access_check_session_queue(const struct principal *p, struct slice queue, struct refusal *refusal)
{
    struct slice client_id;
    if (p->kind == PRINCIPAL_NODE || !access_find_mqtt_client(queue, &client_id)) return RULE_DONE;
    if (slice_equal(client_id, p->client_id) || !lacks_tags(p, AUTH_TAG_ADMINISTRATOR)) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_ACCESS,
                       "access to queue '%.*s' in vhost '%.*s' refused for user '%.*s': only its MQTT client and "
                       "administrators can read or bind the queue of a session",
                       SLICE_ARG(queue), SLICE_ARG(p->vhost), SLICE_ARG(p->identity.user));
}

bool access_may_claim_user(const struct principal *p, struct slice user_id)
{
    if (p->kind != PRINCIPAL_CLIENT && !p->checks_user_id) return true;
    return access_is_own_name(p, user_id) || (access_tags(p) & AUTH_TAG_IMPERSONATOR);
}

struct permit access_permit(const struct principal *p, uint64_t now_ms)
{
    return (struct permit){.registry_version = registry_version(access_topology(p)),
                           .renewals = p->renewals,
                           .until_ms = authorizer(p)->permits_expire ? now_ms + ACCESS_EXTERNAL_PERMIT_MS : UINT64_MAX};
}
