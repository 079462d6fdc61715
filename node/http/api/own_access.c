#include "node/http/api/own_access.h"

#include "node/formats/json/json_amqp.h"
#include "node/http/api/delegation.h"
#include "node/http/request/listing.h"
#include "node/http/state/items.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "node/http/state/site.h"
#include "node/runtime/shard/redundancy.h"
#include "router/members.h"

enum { ACCESS_CHECKS_MAX = 200 };

/* Returns null if the cluster does not store the caller's permissions. */
static json_t *own_permissions(struct request *r)
{
    if (r->trusted || r->caller.identity.authz != AUTH_BACKEND_INTERNAL) return json_null();
    json_t *all =
        items_matching(r->http, (struct item_name){.kind = REGISTRY_PERMISSION, .name = slice_str(r->caller.user)});
    json_t *own = json_object();
    for (size_t i = 0; i < json_array_size(all); i++) {
        json_t *item = json_array_get(all, i);
        json_put(own, json_string_value(json_object_get(item, "vhost")), columns_of(item, "configure,read,write"));
    }
    json_decref(all);
    return own;
}

void api_own_access_get(struct request *r, struct answer *a)
{
    struct site_view view;
    site_view_read(r->http, &view);
    const char *refusal = node_settings(r->http->params.node)->witness ? WITNESS_REFUSAL : view.refusal;
    bool definitions = site_owns_definitions(&view.site);
    bool accounts = definitions || view.site.role == SITE_STANDBY || view.site.role == SITE_FENCED;
    answer_json(a, json_pack("{s:o, s:s?, s:b, s:b, s:b, s:b, s:b}", "permissions", own_permissions(r), "queue_refusal",
                             refusal, "definitions_writable", definitions, "accounts_writable", accounts,
                             "federation_writable", !delegation_is_strict(r), "message_actions", true,
                             "move_filters", cluster_level(r->http) >= LEVEL_OF_VERSION_1_3));
}

/* Appends the result to `results`. Returns false if it has replied with 400 instead. */
static bool run_check(struct request *r, const json_t *check, json_t *results, struct answer *a)
{
    static const struct {
        const char *name;
        enum auth_permission permission;
    } known[] = {{"configure", AUTH_CONFIGURE}, {"write", AUTH_WRITE}, {"read", AUTH_READ}};
    struct slice kind = slice_json(json_array_get(check, 1)), name = slice_json(json_array_get(check, 2));
    bool is_queue = slice_is(kind, "queue");
    bool is_valid = (is_queue || slice_is(kind, "exchange")) && json_is_string(json_array_get(check, 2));
    if (!name_fits(name, a)) return false;
    for (size_t i = 0; is_valid && i < sizeof known / sizeof known[0]; i++) {
        if (!slice_is(slice_json(json_array_get(check, 0)), known[i].name)) continue;
        struct refusal why;
        bool is_permitted = operation_check_permission(r, body_text(r, "vhost", "/"), known[i].permission,
                                                       is_queue ? RESOURCE_QUEUE : RESOURCE_EXCHANGE, name, &why);
        json_array_append_new(results, json_boolean(is_permitted));
        if (r->undecided) answer_refusal(a, &why);
        return !r->undecided;
    }
    answer_bad(a, "a check must be an array of a permission (configure, write or read), queue or exchange, and a name");
    return false;
}

void api_own_access_check(struct request *r, struct answer *a)
{
    const json_t *checks = json_object_get(r->body, "checks");
    if (!json_is_array(checks) || json_array_size(checks) > ACCESS_CHECKS_MAX) {
        answer_bad(a, "'checks' must be an array of at most %d checks", ACCESS_CHECKS_MAX);
        return;
    }
    json_t *results = json_array();
    bool is_valid = name_fits(body_text(r, "vhost", "/"), a);
    for (size_t i = 0; is_valid && i < json_array_size(checks); i++)
        is_valid = run_check(r, json_array_get(checks, i), results, a);
    if (is_valid) answer_json(a, results);
    else json_decref(results);
}
