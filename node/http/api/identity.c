/* Small facts: who asks, what this is, how the cluster is called. */

#include "node/formats/json/json_amqp.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/state/items.h"

/* Those of a user whom an HTTP server knows; the cluster has no record of it. */
static json_t *tags_of_caller(const struct caller *caller)
{
    static const char *const names[] = {[TAG_MANAGEMENT] = "management",
                                        [TAG_POLICYMAKER] = "policymaker",
                                        [TAG_MONITORING] = "monitoring",
                                        [TAG_ADMINISTRATOR] = "administrator"};
    json_t *tags = json_array();
    for (size_t tag = 0; tag < sizeof names / sizeof names[0]; tag++)
        if (names[tag] && caller->tags >> tag & 1) json_array_append_new(tags, json_string(names[tag]));
    return tags;
}

void api_whoami_get(struct request *r, struct answer *a)
{
    struct item_name name = {.kind = REGISTRY_USER, .name = slice_str(r->caller.user)};
    const struct access_identity *identity = &r->caller.identity;
    bool is_external = identity->authn == AUTH_BACKEND_OAUTH2 || access_realm(identity) != AUTH_BACKEND_INTERNAL;
    json_t *user = is_external ? NULL : item_get(r->http, name);
    json_t *tags = json_incref(json_object_get(user, "tags"));
    answer_json(a, json_pack("{s:o, s:o, s:b}", "name", json_slice(slice_str(r->caller.user)), "tags",
                             tags ? tags : tags_of_caller(&r->caller), "is_internal_user", r->trusted || user));
    json_decref(user);
}

void api_version_get(struct request *r, struct answer *a)
{
    answer_json(a, json_string(r->http->params.version));
}

void api_extensions_get(struct request *r, struct answer *a)
{
    (void)r;
    answer_json(a, json_pack("[{s:s}]", "javascript", "dispatcher.js"));
}

struct cluster_name {
    const char *configured;
    char text[REGISTRY_CLUSTER_NAME_SIZE];
};

static void read_cluster_name(struct shard *s, void *arg)
{
    struct cluster_name *name = arg;
    registry_cluster_name(broker_topology(shard_broker(s)), name->configured, name->text);
}

/* The global parameter of that name, if somebody has set it; else as configured. */
json_t *cluster_name_json(struct http *h)
{
    json_t *set = item_get(h, (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str("cluster_name")});
    if (json_is_string(set)) return set; /* at its full length */
    json_decref(set);
    struct cluster_name name = {.configured = h->params.cluster_name};
    shard_call_any(node_shard(h->params.node, 0), read_cluster_name, &name);
    return json_slice(slice_str(name.text));
}

void api_cluster_name_get(struct request *r, struct answer *a)
{
    answer_json(a, json_pack("{s:o}", "name", cluster_name_json(r->http)));
}
