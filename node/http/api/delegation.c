#include "node/http/api/delegation.h"

#include <stdio.h>

#include "base/split.h"
#include "config/config.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/request/secrets.h"
#include "node/http/state/caller.h"
#include "node/http/state/message_operations.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/protocols/amqp10/session/address.h"
#include "node/sites/links/client/uri.h"
#include "node/sites/links/federation/upstream.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/members.h"
#include "router/pattern.h"
#include "router/pattern_prefixes.h"
#include "router/policy.h"
#include "router/vhost_objects.h"

bool delegation_is_strict(const struct request *r)
{
    return !r->trusted && !caller_has(r, TAG_ADMINISTRATOR) && r->http->params.config->strict_permissions;
}

/* A federation link combines a policy, a set and an upstream. They refer to each other by name and can be defined in any
 * order, so no check of one part can tell whose password or key file it will use. */
bool delegation_check_federation(const struct request *r, struct slice name, struct refusal *why)
{
    if (!delegation_is_strict(r) || !split_prefix(&name, "federation-upstream")) return true;
    *why = (struct refusal){.code = 400, .text = "with strict_permissions, federation requires the administrator tag"};
    return false;
}

/* --- links --- */

/* One end of a link. A name's data is NULL if the definition does not give it. */
struct link_end {
    const json_t *uris; /* one, or a list */
    enum auth_permission permission;
    struct slice queue, exchange;
    struct slice default_vhost; /* of a URI without a path */
    struct slice user_id;       /* the property that a shovel sets on what it publishes there */
    bool is_amqp10;
};

static bool may_use(struct request *r, struct slice vhost, enum auth_permission permission, enum resource_kind kind,
                    struct slice name, struct refusal *why)
{
    return !name.data || operation_check_permission(r, vhost, permission, kind, name, why);
}

static bool check_local_end(struct request *r, const struct link_end *end, struct slice vhost, struct refusal *why)
{
    if (!operation_check_vhost(r, vhost, why)) {
        if (why->code == REFUSED_OUTCOME_UNKNOWN) return false;
        /* RabbitMQ's words, and the same whether the vhost exists or not. */
        snprintf(why->text, sizeof why->text, "Validation failed\n\nuser \"%s\" may not connect to vhost \"%.*s\"\n",
                 r->caller.user, (int)vhost.size, (const char *)vhost.data);
        why->code = 400;
        return false;
    }
    if (end->user_id.data && !operation_check_user_id(r, vhost, end->user_id, why)) return false;
    return may_use(r, vhost, end->permission, RESOURCE_QUEUE, end->queue, why) &&
           may_use(r, vhost, end->permission, RESOURCE_EXCHANGE, end->exchange, why);
}

static bool check_end(struct request *r, const struct link_end *end, struct refusal *why)
{
    size_t count = json_is_array(end->uris) ? json_array_size(end->uris) : 1;
    bool allowed = true;
    for (size_t i = 0; i < count && allowed; i++) {
        struct client_uri uri;
        struct err err;
        const json_t *text = json_is_array(end->uris) ? json_array_get(end->uris, i) : end->uris;
        if (client_uri_parse(slice_json(text), &uri, &err)) continue;
        if ((uri.certfile || uri.keyfile) && !caller_has(r, TAG_ADMINISTRATOR)) {
            /* The node's files have no owner, so any of them may be the key of another link, or of the node. */
            rule_refuse(why, REFUSED_ACCESS, "certfile and keyfile in a URI require the administrator tag");
            allowed = false;
        }
        if (allowed && uri.local && !(end->is_amqp10 && client_uri_adapt_to_amqp10(&uri, &err)))
            allowed = check_local_end(r, end, uri.vhost_given ? slice_str(uri.vhost) : end->default_vhost, why);
        client_uri_close(&uri);
    }
    return allowed;
}

/* The end borrows from `address`. An invalid address needs no permission, because no link can attach to it. */
static void use_address(struct link_end *end, struct slice text, struct amqp10_address *address)
{
    end->is_amqp10 = text.size > 0;
    if (!end->is_amqp10 || amqp10_address_parse(text, false, address)) return;
    if (end->permission == AUTH_READ && address->kind == AMQP10_ADDRESS_QUEUE)
        end->queue = amqp10_name_slice(&address->key);
    else end->exchange = amqp10_name_slice(&address->exchange);
}

/* A shovel publishes to a queue through the default exchange, as a client does. */
static bool check_shovel(struct request *r, const json_t *value, struct refusal *why)
{
    struct link_end source = {json_object_get(value, "src-uri"), AUTH_READ, json_text(value, "src-queue"),
                              json_text(value, "src-exchange"), slice_str("/")};
    struct link_end destination = {.uris = json_object_get(value, "dest-uri"),
                                   .permission = AUTH_WRITE,
                                   .exchange = json_text(value, "dest-exchange"),
                                   .default_vhost = slice_str("/")};
    const json_t *properties = json_object_get(value, "dest-publish-properties");
    if (!json_is_object(properties)) properties = json_object_get(value, "publish-properties");
    destination.user_id = json_text(properties, "user_id");
    if (json_text(value, "dest-queue").data) destination.exchange = slice_str("");
    struct amqp10_address from, to;
    use_address(&source, json_text(value, "src-address"), &from);
    use_address(&destination, json_text(value, "dest-address"), &to);
    properties = json_object_get(value, "dest-properties");
    if (destination.is_amqp10)
        destination.user_id = json_text(properties, json_object_get(properties, "user-id") ? "user-id" : "user_id");
    return check_end(r, &source, why) && check_end(r, &destination, why);
}

static bool check_upstream(struct request *r, struct slice vhost, const json_t *value, struct refusal *why)
{
    struct link_end source = {json_object_get(value, "uri"), AUTH_READ, json_text(value, "queue"),
                              json_text(value, "exchange"), vhost};
    if (!source.queue.size) source.queue = (struct slice){0}; /* empty: the federated object's own name */
    if (!source.exchange.size) source.exchange = (struct slice){0};
    return check_end(r, &source, why);
}

/* An invalid definition is refused later, with the reason. */
static bool check_schedule(struct request *r, struct slice vhost, const json_t *value, struct refusal *why)
{
    struct slice exchange = json_text(value, "exchange"), key = json_text(value, "routing-key");
    if (!exchange.size || slice_is(exchange, "amq.default")) exchange = slice_str("");
    return exchange.size > UINT8_MAX || key.size > UINT8_MAX || operation_check_publish(r, vhost, exchange, key, why);
}

bool delegation_check_link(struct request *r, struct item_name name, const json_t *value, struct refusal *why)
{
    if (!r->trusted && slice_is(name.name, SCHEDULE_COMPONENT)) return check_schedule(r, name.vhost, value, why);
    if (r->trusted || !link_is_component(name.name)) return true;
    if (slice_is(name.name, "shovel")) return check_shovel(r, value, why);
    if (!delegation_check_federation(r, name.name, why)) return false;
    for (size_t i = 0; i < json_array_size(value); i++)
        if (!check_upstream(r, name.vhost, json_array_get(value, i), why)) return false;
    return check_upstream(r, name.vhost, value, why);
}

json_t *delegation_own_link(struct item_name name, json_t *value, struct slice owner)
{
    if (!parameter_has_owner(name.name)) return value;
    json_t *owned = link_with_owner(value, owner);
    json_decref(value);
    return owned;
}

bool delegation_shows_secrets(struct request *r, struct slice owner)
{
    return r->trusted || caller_has(r, TAG_ADMINISTRATOR) || slice_equal(owner, caller_link_owner(r));
}

bool delegation_restore_secrets(struct request *r, json_t *value, const json_t *stored)
{
    return secrets_restore(value, delegation_shows_secrets(r, link_owner(stored)) ? stored : NULL);
}

/* --- policies --- */

/* What a key of a policy makes the broker do with each object that the policy applies to. */
static const struct policy_flow {
    const char *key;
    bool of_queues, of_exchanges;
    enum auth_permission permission; /* on the object */
    bool names_target;               /* messages are written to what the key's value names */
    enum resource_kind target;
} flows[] = {
    {"dead-letter-exchange", true, false, AUTH_READ, true, RESOURCE_EXCHANGE},
    {"dead-letter-routing-key", true, false, AUTH_READ}, /* it redirects what a queue's own argument dead-letters */
    {"alternate-exchange", false, true, AUTH_READ, true, RESOURCE_EXCHANGE},
    {"half-dead-letter-exchange", false, true, AUTH_READ, true, RESOURCE_EXCHANGE},
    {"half-check-queue", false, true, AUTH_READ, true, RESOURCE_QUEUE},
    {"federation-upstream", true, true, AUTH_WRITE},
    {"federation-upstream-set", true, true, AUTH_WRITE},
    {"federation-upstream-pattern", true, true, AUTH_WRITE},
};

struct matching {
    struct slice vhost;
    enum resource_kind kind;
    struct pattern *pattern;
    uint64_t cursor;
    bool more;
    struct buf names;                 /* counted */
    bool wants_dead_letter_exchanges; /* Collect these settings of the queues instead of their names. */
};

static void find_matches(struct shard *s, void *arg)
{
    struct matching *m = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    for (unsigned i = 0; i < HTTP_SLICE && m->more; i++) {
        const struct queue_record *q = m->kind == RESOURCE_QUEUE ? vhost_next_queue(t, m->vhost, &m->cursor) : NULL;
        const struct exchange *x = m->kind == RESOURCE_EXCHANGE ? vhost_next_exchange(t, m->vhost, &m->cursor) : NULL;
        m->more = q || x;
        if (!m->more) continue;
        struct slice name = q ? q->name : x->name;
        if (!name.size || topology_is_reply_queue(name) || !pattern_matches(m->pattern, name)) continue;
        struct queue_settings settings;
        if (!m->wants_dead_letter_exchanges) buf_put_counted(&m->names, name);
        else if (q && policy_queue_arguments(t, q, &settings) && settings.has_dead_letter_exchange)
            buf_put_counted(&m->names, settings.dead_letter_exchange);
    }
}

struct prefix_check {
    struct request *request;
    struct slice vhost;
    enum resource_kind kind;
    enum auth_permission permission;
    struct refusal *why;
};

/* The name `prefix*` stands for all names that begin with the prefix. */
static bool check_prefix(void *arg, struct slice prefix, bool whole)
{
    const struct prefix_check *c = arg;
    struct buf name = {0};
    buf_put_slice(&name, prefix);
    if (!whole) buf_put_u8(&name, '*');
    bool allowed = !name.size ||
                   operation_check_permission(c->request, c->vhost, c->permission, c->kind, buf_slice(&name), c->why);
    buf_close(&name);
    return allowed;
}

static bool is_own_permission(const struct prefix_check *c, struct slice pattern)
{
    const struct caller *caller = &c->request->caller;
    if (caller->identity.authz != AUTH_BACKEND_INTERNAL) return false;
    if (!pattern.size) return false; /* an empty permission matches nothing */
    json_t *value =
        item_get(c->request->http, (struct item_name){REGISTRY_PERMISSION, c->vhost, slice_str(caller->user)});
    bool same = slice_equal(json_text(value, c->permission == AUTH_READ ? "read" : "write"), pattern);
    json_decref(value);
    return same;
}

/* A policy also applies to objects that are declared later, so the prefixes of its pattern are checked. The objects that
 * exist are checked too, for a permission that excludes some names with an allowed prefix. */
static bool check_matches(struct request *r, struct slice vhost, const json_t *policy, enum resource_kind kind,
                          enum auth_permission permission, struct refusal *why)
{
    struct matching m = {vhost, kind, pattern_create(json_text(policy, "pattern"), NULL), .more = true};
    if (!m.pattern) return true; /* the registry refuses it, with the reason */
    struct slice pattern = json_text(policy, "pattern");
    struct prefix_check check = {r, vhost, kind, permission, why};
    bool allowed = is_own_permission(&check, pattern) || pattern_visit_prefixes(pattern, check_prefix, &check);
    while (allowed && m.more) shard_call_any(node_shard(r->http->params.node, 0), find_matches, &m);
    for (struct reader names = reader_of(buf_slice(&m.names)); allowed && reader_left(&names);)
        allowed = operation_check_permission(r, vhost, permission, kind, reader_counted(&names), why);
    pattern_destroy(m.pattern);
    buf_close(&m.names);
    return allowed;
}

/* The policy's dead-letter routing key also applies to queues that have their dead-letter exchange from an argument or another policy. */
static bool check_redirection(struct request *r, struct slice vhost, const json_t *policy, struct slice key,
                              struct refusal *why)
{
    struct matching m = {vhost, RESOURCE_QUEUE, pattern_create(json_text(policy, "pattern"), NULL), .more = true,
                         .wants_dead_letter_exchanges = true};
    bool allowed = true;
    while (m.pattern && m.more) shard_call_any(node_shard(r->http->params.node, 0), find_matches, &m);
    for (struct reader names = reader_of(buf_slice(&m.names)); allowed && reader_left(&names);)
        allowed = operation_check_forwarding(r, vhost, reader_counted(&names), key, why);
    pattern_destroy(m.pattern);
    buf_close(&m.names);
    return allowed;
}

static bool check_topics(struct request *r, struct slice vhost, const json_t *policy, struct refusal *why)
{
    const json_t *definition = json_object_get(policy, "definition");
    struct slice key = json_text(definition, "dead-letter-routing-key"), own_keys = {0};
    for (size_t i = 0; i < sizeof flows / sizeof flows[0]; i++) {
        struct slice target = json_text(definition, flows[i].key);
        if (!target.data || !flows[i].names_target || flows[i].target != RESOURCE_EXCHANGE) continue;
        if (!operation_check_forwarding(r, vhost, target, flows[i].of_queues ? key : own_keys, why)) return false;
    }
    return !key.data || check_redirection(r, vhost, policy, key, why);
}

struct upstream_search {
    struct slice vhost;
    const json_t *definition;
    const char *user;
    struct slice owner;
    struct refusal *why;
    bool refused;
};

static bool is_local(const json_t *uris)
{
    size_t count = json_is_array(uris) ? json_array_size(uris) : 1;
    bool local = false;
    for (size_t i = 0; i < count; i++) {
        struct client_uri uri;
        struct err err;
        if (client_uri_parse(slice_json(json_is_array(uris) ? json_array_get(uris, i) : uris), &uri, &err)) continue;
        local |= uri.local;
        client_uri_close(&uri);
    }
    return local;
}

static void refuse_if_foreign(void *arg, const char *name, const json_t *value, const json_t *overrides)
{
    struct upstream_search *search = arg;
    (void)overrides;
    if (slice_equal(link_owner(value), search->owner) || !is_local(json_object_get(value, "uri"))) return;
    snprintf(search->why->text, sizeof search->why->text,
             "Validation failed\n\nupstream \"%s\" has a local address and does not belong to user \"%s\"\n", name,
             search->user);
    search->why->code = 400;
    search->refused = true;
}

static void find_foreign_upstreams(struct shard *s, void *arg)
{
    struct upstream_search *search = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    upstream_find(t, search->vhost, search->definition, refuse_if_foreign, search);
    if (!slice_is(json_text(search->definition, "federation-upstream-set"), "all")) return;
    /* A stored set named "all" hides the built-in one only until somebody deletes it. */
    json_t *every = json_pack("{ss}", "federation-upstream-pattern", ".*");
    upstream_find(t, search->vhost, every, refuse_if_foreign, search);
    json_decref(every);
}

/* A link reads, declares and binds at a local upstream with the permissions of the upstream's owner, and the federated
 * object decides the names, arguments and keys. Whoever could federate from it would therefore have those permissions. */
static bool check_named_upstreams(struct request *r, struct slice vhost, const json_t *policy, struct refusal *why)
{
    struct upstream_search search = {vhost, json_object_get(policy, "definition"), r->caller.user, caller_link_owner(r),
                                     why};
    shard_call_any(node_shard(r->http->params.node, 0), find_foreign_upstreams, &search);
    return !search.refused;
}

bool delegation_check_policy(struct request *r, struct slice vhost, const json_t *policy, struct refusal *why)
{
    if (r->trusted || caller_has(r, TAG_ADMINISTRATOR)) return true;
    struct slice applies_to = json_text(policy, "apply-to");
    bool to_queues = !slice_is(applies_to, "exchanges"), to_exchanges = !to_queues || slice_is(applies_to, "all");
    for (size_t i = 0; i < sizeof flows / sizeof flows[0]; i++) {
        const struct policy_flow *flow = &flows[i];
        struct slice target = json_text(json_object_get(policy, "definition"), flow->key);
        enum auth_permission permission = flow->permission;
        if (!target.data) continue;
        if (!delegation_check_federation(r, slice_str(flow->key), why)) return false;
        if (flow->names_target && !operation_check_permission(r, vhost, AUTH_WRITE, flow->target, target, why))
            return false;
        if (to_queues && flow->of_queues && !check_matches(r, vhost, policy, RESOURCE_QUEUE, permission, why))
            return false;
        if (to_exchanges && flow->of_exchanges && !check_matches(r, vhost, policy, RESOURCE_EXCHANGE, permission, why))
            return false;
    }
    if (delegation_is_strict(r) && !check_topics(r, vhost, policy, why)) return false;
    return check_named_upstreams(r, vhost, policy, why);
}

struct slice delegation_policy_owner(const struct request *r)
{
    return slice_str(r->trusted || caller_has(r, TAG_ADMINISTRATOR) ? "" : r->caller.user);
}

json_t *delegation_own_policy(const struct request *r, json_t *policy, struct slice owner)
{
    json_object_del(policy, POLICY_OWNER_KEY);
    if (owner.size && policy_directs_dead_letters(json_object_get(policy, "definition")) &&
        cluster_level(r->http) >= LEVEL_OF_VERSION_1_3)
        json_put(policy, POLICY_OWNER_KEY, json_slice(owner));
    return policy;
}
