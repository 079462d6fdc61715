#include "node/http/state/audit.h"

#include <arpa/inet.h>
#include <microhttpd.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/request/secrets.h"
#include "node/http/state/items.h"
#include "node/runtime/shard/audit.h"
#include "router/link_owner.h"

static void learn_address(struct request *r)
{
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(r->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS);
    const struct sockaddr *from = info ? info->client_addr : NULL;
    if (from && from->sa_family == AF_INET)
        inet_ntop(AF_INET, &((const struct sockaddr_in *)from)->sin_addr, r->address, sizeof r->address);
    if (!from || from->sa_family != AF_INET6) return;
    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)from)->sin6_addr;
    if (IN6_IS_ADDR_V4MAPPED(v6)) inet_ntop(AF_INET, &v6->s6_addr[12], r->address, sizeof r->address);
    else inet_ntop(AF_INET6, v6, r->address, sizeof r->address);
}

/* A request without a connection loads the definitions at start. */
struct audit_actor request_actor(struct request *r)
{
    if (r->connection && !r->local && !*r->address) learn_address(r);
    return (struct audit_actor){.user = slice_str(r->caller.user ? r->caller.user : ""),
                                .address = slice_str(r->local ? "local" : r->address),
                                .protocol = r->connection ? AUDIT_PROTOCOL_HTTP : NULL};
}

struct audit_event *audit_begin(struct request *r, const char *name)
{
    struct audit_actor actor = request_actor(r);
    return audit_event_create(name, &actor, true);
}

void audit_put_json(struct audit_event *e, const char *key, const json_t *value)
{
    if (!value) return;
    json_t *member = json_pack("{s:o}", key, secrets_hide(value));
    struct buf field = {0};
    if (table_of_json(&field, member) && field.size <= AUDIT_VALUE_SIZE_MAX) {
        buf_put_slice(&e->fields, buf_slice(&field));
    } else {
        buf_clear(&field);
        buf_printf(&field, "(%zu bytes of JSON)", json_dumpb(value, NULL, 0, JSON_COMPACT | JSON_ENCODE_ANY));
        audit_event_put(e, key, buf_slice(&field));
    }
    buf_close(&field);
    json_decref(member);
}

void audit_report(struct request *r, struct audit_event *e)
{
    node_report_event(r->http->params.node, e);
}

/* --- registry items --- */

enum { MEMBERS_MAX = 5 };

/* RabbitMQ's names for the events of each kind of item, and for their fields. */
static const struct item_events {
    const char *set, *cleared;
    const char *name, *detail;        /* the fields for the item's two names; NULL: it has no such name */
    const char *members[MEMBERS_MAX]; /* of the value; none: the whole value is the field `value` */
} item_events[REGISTRY_KIND_COUNT] = {
    [REGISTRY_VHOST] = {"vhost.created",
                        "vhost.deleted",
                        "name",
                        NULL,
                        {"description", "tags", "default_queue_type", "tracing", "protected_from_deletion"}},
    [REGISTRY_USER] = {"user.created", "user.deleted", "name", NULL, {"tags"}},
    [REGISTRY_PERMISSION] = {"permission.created", "permission.deleted", "user", NULL, {"configure", "write", "read"}},
    [REGISTRY_TOPIC_PERMISSION] =
        {"topic.permission.created", "topic.permission.deleted", "user", "exchange", {"write", "read"}},
    [REGISTRY_VHOST_LIMIT] = {"vhost.limits.set", "vhost.limits.cleared", "name"},
    [REGISTRY_USER_LIMIT] = {"user.limits.set", "user.limits.cleared", "name", "limit"},
    [REGISTRY_POLICY] =
        {"policy.set", "policy.cleared", "name", NULL, {"pattern", "apply-to", "priority", "definition", "combine"}},
    [REGISTRY_OPERATOR_POLICY] = {"operator.policy.set",
                                  "operator.policy.cleared",
                                  "name",
                                  NULL,
                                  {"pattern", "apply-to", "priority", "definition"}},
    [REGISTRY_PARAMETER] = {"parameter.set", "parameter.cleared", "component", "name"},
    [REGISTRY_GLOBAL_PARAMETER] = {"parameter.set", "parameter.cleared", "name"},
};

struct item_report {
    struct request *request;
    struct item_name name;
    bool unconfirmed;
};

static void put_link(struct audit_event *e, const json_t *value)
{
    json_t *shown = link_with_owner(value, (struct slice){0});
    audit_event_put(e, "owner", link_owner(value));
    audit_put_json(e, "value", shown);
    json_decref(shown);
}

/* `value` is NULL if the event has no fields besides the item's names. */
static void report_item(const struct item_report *report, const char *event, const json_t *value)
{
    const struct item_events *kind = &item_events[report->name.kind];
    struct audit_event *e = audit_begin(report->request, event);
    e->unconfirmed = report->unconfirmed;
    if (report->name.vhost.size) audit_event_put(e, "vhost", report->name.vhost);
    if (report->name.kind == REGISTRY_GLOBAL_PARAMETER) audit_event_put(e, "component", slice_str("global"));
    audit_event_put(e, kind->name, report->name.name);
    if (kind->detail) audit_event_put(e, kind->detail, report->name.detail);
    if (value && report->name.kind == REGISTRY_PARAMETER && parameter_has_owner(report->name.name)) put_link(e, value);
    else if (!kind->members[0]) audit_put_json(e, "value", value);
    for (size_t i = 0; i < MEMBERS_MAX && kind->members[i]; i++)
        audit_put_json(e, kind->members[i], json_object_get(value, kind->members[i]));
    audit_report(report->request, e);
}

static bool differs(const json_t *before, const json_t *after, const char *member)
{
    return !json_equal(json_object_get(before, member), json_object_get(after, member));
}

static void report_user(const struct item_report *report, const json_t *before, const json_t *after)
{
    bool has_password = json_string_length(json_object_get(after, "password_hash")) > 0;
    if (!before) report_item(report, "user.created", NULL);
    else if (differs(before, after, "password_hash") || differs(before, after, "hashing_algorithm"))
        report_item(report, has_password ? "user.password.changed" : "user.password.cleared", NULL);
    if (differs(before, after, "tags")) report_item(report, "user.tags.set", after);
}

void audit_item_change(struct request *r, struct item_name name, const json_t *before, const json_t *after,
                       bool unconfirmed)
{
    struct item_report report = {r, name, unconfirmed};
    if (after && json_equal(before, after)) return; /* This node may not know yet of an item that was deleted. */
    if (!after) report_item(&report, item_events[name.kind].cleared, NULL);
    else if (name.kind == REGISTRY_USER) report_user(&report, before, after);
    else if (name.kind == REGISTRY_VHOST && before) report_item(&report, "vhost.updated", after);
    else report_item(&report, item_events[name.kind].set, after);
}
