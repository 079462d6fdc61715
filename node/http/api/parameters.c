/* /api/parameters, /api/global-parameters, /api/policies, /api/operator-policies */
#include <ctype.h>
#include <stdlib.h>

#include "node/http/api/parameters.h"
#include "base/split.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/delegation.h"
#include "node/http/api/families.h"
#include "node/http/api/handlers.h"
#include "node/http/request/request.h"
#include "node/http/request/secrets.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/operations.h"
#include "node/http/state/shards.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/policy.h"

json_t *parameter_shown(struct request *r, struct item_name n)
{
    json_t *value = item_get(r->http, n);
    if (!value) return NULL;
    json_t *item = json_object();
    json_put(item, "vhost", json_slice(n.vhost));
    json_put(item, "name", json_slice(n.name));
    json_put(item, "detail", json_slice(n.detail));
    json_put(item, "value", value);
    if (n.kind == REGISTRY_PARAMETER && !delegation_shows_secrets(r, link_owner(value)))
        json_put(item, "value", secrets_hide(value));
    json_t *shown = item_json(n.kind, item);
    json_decref(item);
    return shown;
}

static void answer_one(struct request *r, struct item_name n, struct answer *a)
{
    json_t *shown = parameter_shown(r, n);
    if (shown) answer_json(a, shown);
    else answer_not_found(a);
}

/* --- policies: {vhost} {name} --- */

json_t *policy_value(const json_t *body)
{
    static const char *const members[] = {"pattern", "definition", "priority", "apply-to", POLICY_COMBINE_KEY};
    json_t *value = json_object();
    for (size_t i = 0; i < sizeof members / sizeof members[0]; i++)
        if (json_object_get(body, members[i])) json_object_set(value, members[i], json_object_get(body, members[i]));
    const char *text = json_string_value(json_object_get(value, "priority"));
    char *rest = NULL;
    long long number = text ? strtoll(text, &rest, 10) : 0;
    if (!json_object_get(value, "priority")) json_put(value, "priority", json_integer(0));
    else if (text && *text && !*rest) json_put(value, "priority", json_integer(number)); /* from a form */
    else json_put(value, "priority", json_with_whole_numbers(json_object_get(value, "priority")));
    if (!json_object_get(value, "apply-to")) json_put(value, "apply-to", json_string("all"));
    if (json_is_false(json_object_get(value, POLICY_COMBINE_KEY))) json_object_del(value, POLICY_COMBINE_KEY);
    return value;
}

static void list_policies(struct request *r, enum registry_kind kind, struct answer *a)
{
    struct slice vhost = r->captures[0];
    if (!vhost.data || vhost_answer(r, vhost, a))
        items_answer(r, (struct item_name){.kind = kind, .vhost = vhost}, caller_filter, "vhost,name", a);
}

static struct item_name policy_of(const struct request *r, enum registry_kind kind)
{
    return (struct item_name){kind, r->captures[0], r->captures[1], {0}};
}

static void put_policy(struct request *r, enum registry_kind kind, struct answer *a)
{
    static const char *const needed[] = {"pattern", "definition", NULL};
    struct refusal why;
    if (!vhost_answer(r, r->captures[0], a) || !name_fits(r->captures[1], a) || !body_requires(r, needed, a)) return;
    json_t *value = delegation_own_policy(r, policy_value(r->body), delegation_policy_owner(r));
    if (delegation_check_policy(r, r->captures[0], value, &why)) item_put(r, policy_of(r, kind), json_incref(value), a);
    else answer_refusal(a, &why);
    json_decref(value);
}

void api_policies_list(struct request *r, struct answer *a)
{
    list_policies(r, REGISTRY_POLICY, a);
}

void api_policy_get(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) answer_one(r, policy_of(r, REGISTRY_POLICY), a);
}

void api_policy_put(struct request *r, struct answer *a)
{
    put_policy(r, REGISTRY_POLICY, a);
}

void api_policy_delete(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) item_delete(r, policy_of(r, REGISTRY_POLICY), a);
}

void api_operator_policies_list(struct request *r, struct answer *a)
{
    list_policies(r, REGISTRY_OPERATOR_POLICY, a);
}

void api_operator_policy_get(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) answer_one(r, policy_of(r, REGISTRY_OPERATOR_POLICY), a);
}

void api_operator_policy_put(struct request *r, struct answer *a)
{
    put_policy(r, REGISTRY_OPERATOR_POLICY, a);
}

void api_operator_policy_delete(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[0], a)) item_delete(r, policy_of(r, REGISTRY_OPERATOR_POLICY), a);
}

/* --- parameters: {component} {vhost} {name} --- */

json_t *parameter_value(struct slice component, const json_t *value)
{
    bool is_link = slice_is(component, "shovel") || slice_is(component, "federation-upstream");
    if (!value) return json_null();
    if (slice_is(component, SCHEDULE_COMPONENT)) return json_with_whole_numbers(value);
    if (!is_link) return json_incref((json_t *)value);
    json_t *whole = json_with_whole_numbers(value), *delay = json_object_get(whole, "reconnect-delay");
    double seconds = json_real_value(delay); /* half a second, say: links wait whole ones */
    if (seconds > 0 && seconds < INT32_MAX) json_put(whole, "reconnect-delay", json_integer((json_int_t)seconds + 1));
    return whole;
}

static json_t *visible_parameters(struct request *r, json_t *items)
{
    for (size_t i = 0; i < json_array_size(items); i++) {
        json_t *item = json_array_get(items, i);
        json_put(item, "value", secrets_hide(json_object_get(item, "value")));
    }
    return caller_filter(r, items);
}

void api_parameters_list(struct request *r, struct answer *a)
{
    struct item_name wanted = {.kind = REGISTRY_PARAMETER, .vhost = r->captures[1], .name = r->captures[0]};
    if (wanted.vhost.data && !vhost_answer(r, wanted.vhost, a)) return;
    items_answer(r, wanted, visible_parameters, "component,vhost,name", a);
}

static struct item_name parameter_of(const struct request *r)
{
    return (struct item_name){REGISTRY_PARAMETER, r->captures[1], r->captures[0], r->captures[2]};
}

void api_parameter_get(struct request *r, struct answer *a)
{
    if (vhost_answer(r, r->captures[1], a)) answer_one(r, parameter_of(r), a);
}

/* What nobody reads is a misspelling. Definitions may bring others: files of other brokers come in as they are. */
static bool component_answer(struct slice component, struct answer *a)
{
    if (parameter_has_owner(component)) return true;
    answer_bad(a, "component %.*s not found", (int)component.size, (const char *)component.data);
    return false;
}

/* What a listing showed may come back changed: the passwords that it hid are those that are stored. */
static bool restored_answer(struct request *r, struct answer *a)
{
    json_t *stored = item_get(r->http, parameter_of(r));
    bool whole = delegation_restore_secrets(r, json_object_get(r->body, "value"), stored);
    json_decref(stored);
    if (!whole)
        answer_bad(a, "a password is " SECRET_HIDDEN ", the placeholder that listings show; specify the real password");
    return whole;
}

void api_parameter_put(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"value", NULL};
    struct item_name name = parameter_of(r);
    struct refusal why;
    if (!vhost_answer(r, name.vhost, a) || !component_answer(name.name, a) || !name_fits(name.detail, a) ||
        !body_requires(r, needed, a) || !restored_answer(r, a))
        return;
    const json_t *given = json_object_get(r->body, "value");
    if (!delegation_check_link(r, name, given, &why)) {
        if (why.code == REFUSED_OUTCOME_UNKNOWN) answer_refusal(a, &why);
        else answer_bad(a, "%s", why.text);
        return;
    }
    struct slice owner = caller_link_owner(r);
    item_put(r, name, delegation_own_link(name, parameter_value(name.name, given), owner), a);
}

void api_parameter_delete(struct request *r, struct answer *a)
{
    struct item_name name = parameter_of(r);
    struct refusal why;
    if (!vhost_answer(r, name.vhost, a)) return;
    if (delegation_check_federation(r, name.name, &why)) item_delete(r, name, a);
    else answer_refusal(a, &why);
}

/* --- global parameters --- */

static struct item_name global_of(const struct request *r)
{
    return (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER, .name = r->captures[0]};
}

/* The names that are left to applications. Parameters that Warren or RabbitMQ act on have an underscore, a space or
 * the prefix "warren.", so a new one needs no entry anywhere to be protected. */
static bool is_application_name(struct slice name)
{
    for (size_t i = 0; i < name.size; i++)
        if (!isalnum(name.data[i]) && name.data[i] != '-' && name.data[i] != '.') return false;
    return !split_prefix(&name, "warren.");
}

/* Warren's own parameters can name the vhosts, users and queues of anybody. Those that identify the cluster do not. */
static bool may_read_global(const struct request *r, struct slice name)
{
    return caller_monitors(r) || is_application_name(name) || slice_is(name, "cluster_name") ||
           slice_is(name, "cluster_tags") || slice_is(name, "internal_cluster_id");
}

static json_t *keep_readable_globals(struct request *r, json_t *batch)
{
    for (size_t i = json_array_size(batch); i-- > 0;)
        if (!may_read_global(r, slice_json(json_object_get(json_array_get(batch, i), "name"))))
            json_array_remove(batch, i);
    return batch;
}

void api_global_parameters_list(struct request *r, struct answer *a)
{
    items_answer(r, (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER}, keep_readable_globals, "name", a);
}

void api_global_parameter_get(struct request *r, struct answer *a)
{
    if (may_read_global(r, r->captures[0])) answer_one(r, global_of(r), a);
    else answer_error(a, 401, "not_authorised", "Not administrator user");
}

/* Global parameters affect all vhosts. Returns false after it has answered 401. */
static bool may_change_global(const struct request *r, struct answer *a)
{
    if (caller_has(r, TAG_ADMINISTRATOR) || (is_application_name(r->captures[0]) && !delegation_is_strict(r)))
        return true;
    answer_error(a, 401, "not_authorised", "Not administrator user");
    return false;
}

void api_global_parameter_put(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"value", NULL};
    if (may_change_global(r, a) && name_fits(r->captures[0], a) && body_requires(r, needed, a))
        item_put(r, global_of(r), json_incref(json_object_get(r->body, "value")), a);
}

void api_global_parameter_delete(struct request *r, struct answer *a)
{
    if (may_change_global(r, a)) item_delete(r, global_of(r), a);
}
