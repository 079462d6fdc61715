/* Goes through the entries of a file of definitions: once in the rehearsal of a plan (plan.h), and once to carry it out. */
#include "node/access/auth/auth.h"
#include "node/access/auth/scram.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/json/schedule_definition.h"
#include "node/http/api/delegation.h"
#include "node/http/api/families.h"
#include "node/http/definitions/definitions.h"
#include "node/http/definitions/destinations.h"
#include "node/http/definitions/entries.h"
#include "node/http/definitions/plan.h"
#include "node/http/definitions/policy_batch.h"
#include "node/http/request/interruption.h"
#include "node/http/request/request.h"
#include "node/http/request/secrets.h"
#include "node/http/state/audit.h"
#include "node/http/state/caller.h"
#include "node/http/state/items.h"
#include "node/http/state/lanes.h"
#include "node/queue/port/events.h"
#include "router/internal_state.h"
#include "router/json.h"
#include "router/link_owner.h"
#include "router/policy.h"
#include "router/queue_defaults.h"

enum { REPORTED_MAX = 10000 /* refusals that are told one by one */ };

struct import {
    struct plan *plan;
    struct request *request;
    struct slice vhost;          /* data not NULL: everything belongs there */
    struct slice version;        /* of RabbitMQ, as the file says */
    const char *queue_defaults;  /* of its quorum queues; NULL: the cluster's */
    struct rehearsal *rehearsal; /* NULL: it is carried out */
    struct lanes *lanes;         /* NULL: it is rehearsed */
    struct policy_batch policies;
    struct destinations destinations; /* zeroed in a rehearsal, and until the registry is imported */
    struct destinations in_use;       /* those that the existing definitions name */
    struct held_changes *held;
    bool interrupted;    /* A timeout or a limit may have kept a valid queue, exchange or binding out. */
    json_t *gone;        /* the set of the exchanges that were left out, to which nothing can be bound */
    const char *section; /* of the entry that is being rehearsed, or NULL */
    const json_t *entry;
};

static struct slice vhost_of(const struct import *i, const json_t *o)
{
    return i->vhost.data ? i->vhost : json_text(o, "vhost");
}

/* Adds to one of the plan's lists. The results of real changes come later, and so are known only by `what` and `name`. */
static void remark(struct import *i, const char *list, const char *what, struct slice name, const char *why)
{
    json_t *o = json_pack("{s:s,s:o}", "kind", i->section ? i->section : what, "name", json_slice(name));
    if (i->section && vhost_of(i, i->entry).data) json_put(o, "vhost", json_slice(vhost_of(i, i->entry)));
    plan_append(i->plan, list, o, why);
}

static void report(struct import *i, const char *what, struct slice name, const char *why)
{
    struct plan *p = i->plan;
    if (i->destinations.missing)
        destinations_note_missing(&i->destinations, strcmp(what, "binding of") == 0 ? "exchange" : what, name);
    if (p->refused++ >= REPORTED_MAX) return;
    remark(i, i->rehearsal ? "refused" : "failed", what, name, why);
    buf_printf(&p->reasons, "%s%s %.*s: %s", p->reasons.size ? "\n" : "", what, (int)name.size,
               name.data ? (const char *)name.data : "", why);
}

/* Records the result of one change. `why` is NULL on success. */
static void told(void *arg, const char *what, struct slice name, const struct refusal *why)
{
    struct import *i = arg;
    if (why) report(i, what, name, why->text);
    if (why && why->code == REFUSED_OUTCOME_UNKNOWN) i->plan->outcome_unknown = i->interrupted = true;
    if (why && why->code == REFUSED_PRECONDITION && strstr(why->text, " is reached")) i->interrupted = true;
}

static json_t *stored_value(struct import *i, struct item_name name)
{
    if (!i->rehearsal) return item_get(i->request->http, name);
    return inventory_value(rehearsal_after(i->rehearsal), &(struct definition){name.kind, name.vhost, name.name, name.detail});
}

static bool is_stored(struct import *i, struct item_name name, const json_t *value)
{
    json_t *stored = stored_value(i, name);
    bool same = json_equal(stored, value);
    json_decref(stored);
    return same;
}

/* A policymaker may import what it could set one by one, and what is there already. */
static bool may_set(struct import *i, struct item_name name, const json_t *value, struct refusal *why)
{
    if (i->request->trusted || is_stored(i, name, value)) return true;
    if (name.kind == REGISTRY_PARAMETER) return delegation_check_link(i->request, name, value, why);
    if (name.kind == REGISTRY_POLICY) return delegation_check_policy(i->request, name.vhost, value, why);
    *why = (struct refusal){.code = 403, .text = "setting it requires the administrator tag"};
    return false;
}

static void set(struct import *i, const char *what, struct item_name name, json_t *value)
{
    struct refusal why;
    bool ok = may_set(i, name, value, &why);
    bool is_policy = name.kind == REGISTRY_POLICY || name.kind == REGISTRY_OPERATOR_POLICY;
    if (i->rehearsal) rehearsal_mention(i->rehearsal, &(struct definition){name.kind, name.vhost, name.name, name.detail}, MENTION_LISTED);
    if (ok && !i->rehearsal && is_policy) {
        policy_batch_add(&i->policies, name, value);
        return;
    }
    if (!i->rehearsal && is_policy) policy_batch_note_refused(&i->policies, name.vhost);
    /* An unchanged item is not set again, so a value that an older version has stored does not block the import. */
    if (!ok || is_stored(i, name, value)) {
        json_decref(value);
    } else if (i->rehearsal) {
        ok = rehearsal_set(i->rehearsal, name, value, &why);
        i->plan->changes_settings |= is_policy || name.kind == REGISTRY_PARAMETER; /* It can configure a Kafka topic. */
    } else {
        ok = item_set_quietly(i->request, name, value, &why);
    }
    told(i, what, name.name, ok ? NULL : &why);
}

/* --- the registry --- */

/* How hashes were made that do not say it: before 3.6.1 there was one way each. NULL: as the node makes them. */
static const char *hashing_of(struct slice version)
{
    if (slice_is(version, "3.6.0")) return "rabbit_password_hashing_sha256";
    bool old = version.size > 3 && !memcmp(version.data, "3.", 2) && version.data[2] <= '5' && version.data[3] == '.';
    return old ? "rabbit_password_hashing_md5" : NULL;
}

/* A new hash has a new salt, so a password that the user has already would look like a change in every plan. A file in git
 * may also say nothing of the password. Only RabbitMQ's import then removes it. */
static void keep_unchanged_password(struct import *i, struct slice name, json_t *user)
{
    struct slice password = json_text(user, "password");
    json_t *stored = stored_value(i, (struct item_name){.kind = REGISTRY_USER, .name = name});
    bool is_omitted = stored && !i->plan->keeps_existing && !json_object_get(user, "password") && !json_object_get(user, "password_hash");
    if (is_omitted || (password.size && (json_object_get(stored, SCRAM_MEMBER) || !scram_is_allowed(stored)) &&
                       auth_hash_fits(json_text(stored, "password_hash"), json_text(stored, "hashing_algorithm"), password))) {
        json_object_set(user, "password_hash", json_object_get(stored, "password_hash"));
        json_object_set(user, "hashing_algorithm", json_object_get(stored, "hashing_algorithm"));
    }
    json_decref(stored);
}

static void import_user(struct import *i, const json_t *entry)
{
    const char *hashing = hashing_of(i->version), *limit;
    json_t *o = json_copy((json_t *)entry), *value;
    struct slice name = json_text(entry, "name");
    struct err why;
    if (hashing && !json_object_get(o, "hashing_algorithm") && json_object_get(o, "password_hash"))
        json_put(o, "hashing_algorithm", json_string(hashing));
    if (!user_password_is_good(i->request->http, o, &why)) {
        report(i, "user", name, why.text);
        json_decref(o);
        return;
    }
    keep_unchanged_password(i, name, o);
    set(i, "user", (struct item_name){.kind = REGISTRY_USER, .name = name}, user_value(i->request->http, name, o));
    json_object_foreach(json_object_get(o, "limits"), limit, value) set(
        i, "limit of user", (struct item_name){REGISTRY_USER_LIMIT, {0}, name, slice_str(limit)}, json_incref(value));
    json_decref(o);
}

static void import_vhost(struct import *i, const json_t *o)
{
    struct item_name name = {.kind = REGISTRY_VHOST, .name = json_text(o, "name")};
    set(i, "vhost", name, vhost_value(o, stored_value(i, name)));
}

static void import_permission(struct import *i, const json_t *o)
{
    static const char *const members[] = {"configure", "write", "read", NULL};
    set(i, "permission of", (struct item_name){REGISTRY_PERMISSION, vhost_of(i, o), json_text(o, "user"), {0}},
        definitions_project(o, members));
}

static void import_topic_permission(struct import *i, const json_t *o)
{
    static const char *const members[] = {"write", "read", NULL};
    set(i, "topic permission of",
        (struct item_name){REGISTRY_TOPIC_PERMISSION, vhost_of(i, o), json_text(o, "user"), json_text(o, "exchange")},
        definitions_project(o, members));
}

/* Returns the value to store for the policy `o`. It gets its owner as a link does in set_parameter(). */
static json_t *owned_policy(const struct import *i, struct item_name name, const json_t *o)
{
    const struct request *r = i->request;
    json_t *value = policy_value(o);
    if (name.kind != REGISTRY_POLICY || !policy_directs_dead_letters(json_object_get(value, "definition"))) return value;
    json_t *stored = item_get(r->http, name);
    struct slice named = json_text(o, POLICY_OWNER_KEY);
    if (r->trusted && named.size) delegation_own_policy(r, value, named);
    else if (!json_equal(stored, delegation_own_policy(r, value, json_text(stored, POLICY_OWNER_KEY))))
        delegation_own_policy(r, value, delegation_policy_owner(r));
    json_decref(stored);
    return value;
}

static void set_policy(struct import *i, struct item_name name, const json_t *o)
{
    set(i, "policy", name, owned_policy(i, name, o));
}

static void import_policy(struct import *i, const json_t *o)
{
    set_policy(i, (struct item_name){REGISTRY_POLICY, vhost_of(i, o), json_text(o, "name"), {0}}, o);
}

static void import_vhost_limits(struct import *i, struct slice vhost, const json_t *limits)
{
    const char *limit;
    json_t *value;
    json_object_foreach((json_t *)limits, limit, value)
        set(i, "limit of vhost", (struct item_name){REGISTRY_VHOST_LIMIT, vhost, slice_str(limit), {0}},
            json_incref(value));
}

/* Only an administrator's file can name the owner of a link. Otherwise a link that is unchanged keeps its owner, and any
 * other belongs to the policymaker who imports it, or to the node if an administrator does. */
static void set_parameter(struct import *i, struct item_name name, json_t *value, struct slice named_owner)
{
    struct request *r = i->request;
    json_t *stored = item_get(r->http, name);
    if (slice_is(name.name, SCHEDULE_COMPONENT)) value = schedule_definition_keep_creation(value, stored);
    json_t *unchanged = link_with_owner(value, link_owner(stored));
    /* A policymaker's export may have placeholders for passwords. They must never replace the stored ones. */
    bool is_unchanged = secrets_restore(unchanged, stored) && json_equal(stored, unchanged);
    json_t *whole = json_deep_copy(is_unchanged ? stored : value);
    bool has_secrets = is_unchanged || !stored || delegation_restore_secrets(r, whole, stored);
    struct slice owner = caller_link_owner(r);
    if (r->trusted && named_owner.size) owner = named_owner;
    else if (is_unchanged) owner = link_owner(stored);
    if (has_secrets) set(i, "parameter", name, delegation_own_link(name, json_incref(whole), owner));
    else report(i, "parameter", name.detail, "a password is the placeholder " SECRET_HIDDEN "; specify the real one");
    json_decref(whole);
    json_decref(value);
    json_decref(unchanged);
    json_decref(stored);
}

/* A shovel declares its own queues, and would declare them again after they were pruned. */
static void mention_shovel_queues(struct import *i, struct slice vhost, const json_t *shovel)
{
    rehearsal_mention(i->rehearsal, &(struct definition){DEFINITION_QUEUE, vhost, json_text(shovel, "src-queue")}, MENTION_NEEDED);
    rehearsal_mention(i->rehearsal, &(struct definition){DEFINITION_QUEUE, vhost, json_text(shovel, "dest-queue")}, MENTION_NEEDED);
}

static void import_parameter(struct import *i, const json_t *o)
{
    struct slice component = json_text(o, "component"), name = json_text(o, "name"), vhost = vhost_of(i, o);
    json_t *value = json_object_get(o, "value");
    if (i->rehearsal && slice_is(component, "shovel")) mention_shovel_queues(i, vhost, value);
    if (slice_is(component, "vhost-limits")) import_vhost_limits(i, vhost, value);
    else if (slice_is(component, "operator_policy"))
        set(i, "operator policy", (struct item_name){REGISTRY_OPERATOR_POLICY, vhost, name, {0}}, policy_value(value));
    else if (slice_is(component, "policy"))
        set_policy(i, (struct item_name){REGISTRY_POLICY, vhost, name, {0}}, value);
    else
        set_parameter(i, (struct item_name){REGISTRY_PARAMETER, vhost, component, name},
                      parameter_value(component, value), json_text(o, "owner"));
}

static void import_global_parameter(struct import *i, const json_t *o)
{
    json_t *value = json_object_get(o, "value");
    struct slice name = json_text(o, "name");
    /* These belong to the cluster that the file came from. */
    if (slice_is(name, "internal_cluster_id") || internal_state_is(REGISTRY_GLOBAL_PARAMETER, name)) return;
    set(i, "global parameter", (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER, .name = name},
        value ? json_incref(value) : json_null());
}

/* --- exchanges, queues, bindings --- */

/* Returns true if new policies or arguments of existing queues are waiting for their destinations. */
static bool has_postponed_settings(const struct import *i)
{
    return i->policies.count || json_array_size(i->plan->new_arguments);
}

/* Returns true if the change can bring messages to a queue whose settings are still postponed. */
static bool waits_for_policies(const struct import *i, const struct change *change)
{
    if (!i->held || !has_postponed_settings(i) || i->plan->steps.binds_first) return false;
    if (change->kind != CHANGE_DECLARE_QUEUE) return change->kind == CHANGE_BIND;
    return destinations_include(&i->in_use, "queue", change->queue.name) ||
           destinations_include(&i->in_use, "exchange", slice_str(""));
}

/* Takes over `arguments`, which the change borrows from. */
static void submit(struct import *i, const char *what, struct slice name, struct slice vhost, struct change *change,
                   struct buf arguments)
{
    struct refusal why;
    if (i->lanes) {
        if (waits_for_policies(i, change)) held_changes_add(i->held, what, name, vhost, change, arguments);
        else lanes_submit(i->lanes, what, name, vhost, change, arguments);
        return;
    }
    bool allowed = i->request->trusted || operation_check_declare(i->request, vhost, change, &why);
    told(i, what, name, allowed && rehearsal_change(i->rehearsal, vhost, change, &why) ? NULL : &why);
    buf_close(&arguments);
}

/* Reports the entry and returns false if its arguments are no table. */
static bool read_arguments(struct import *i, const char *what, struct slice name, const json_t *o, struct buf *table)
{
    if (table_of_json(table, json_object_get(o, "arguments"))) return true;
    report(i, what, name, "its arguments cannot be converted to an AMQP field table");
    buf_close(table);
    return false;
}

/* Who leaves it out wants to keep the thing, as with the rest of this API. */
static bool is_durable(const json_t *o)
{
    return !json_is_false(json_object_get(o, "durable"));
}

static bool is_true(const json_t *o, const char *name)
{
    return json_is_true(json_object_get(o, name));
}

struct there {
    struct slice vhost, name;
    bool queue, found;
};

static void look_in(const struct topology *topology, struct there *t)
{
    t->found = t->queue ? topology_queue(topology, t->vhost, t->name) != NULL : topology_exchange(topology, t->vhost, t->name) != NULL;
}

static void look(struct shard *s, void *arg)
{
    look_in(broker_topology(shard_broker(s)), arg);
}

static bool is_there(struct import *i, struct slice vhost, struct slice name, bool queue)
{
    struct there t = {vhost, name, queue, false};
    if (i->rehearsal) look_in(rehearsal_after(i->rehearsal), &t);
    else shard_call_any(node_shard(i->request->http->params.node, 0), look, &t);
    return t.found;
}

/* False: reported. */
static bool short_enough(struct import *i, const char *what, struct slice name)
{
    if (name.size <= TOPOLOGY_NAME_MAX) return true;
    report(i, what, slice_of(name.data, 32), "its name is too long");
    return false;
}

/* Says that a queue or an exchange differs from its entry in `field`, and stays as it is. */
static void report_difference(struct import *i, const char *what, struct slice name, const char *field)
{
    struct refusal why;
    if (i->plan->keeps_existing) {
        snprintf(why.text, sizeof why.text, "it exists, and keeps its other value of '%s'; see warrenctl plan", field);
        remark(i, "kept", what, name, why.text);
    } else {
        rule_refuse(&why, REFUSED_PRECONDITION, "'%s' cannot change; delete the %s first, or use a new name", field, what);
        report(i, what, name, why.text);
    }
}

/* Reports each of the `wanted` properties that the existing queue or exchange lacks. Takes over the object. */
static void compare_properties(struct import *i, const char *what, const struct definition *d, json_t *wanted)
{
    json_t *current = inventory_value(rehearsal_after(i->rehearsal), d), *value;
    const char *field;
    json_object_foreach(wanted, field, value)
    {
        if (!json_equal(value, json_object_get(current, field))) report_difference(i, what, d->name, field);
    }
    json_decref(current);
    json_decref(wanted);
}

/* Returns true if the table is that of the existing queue as an export shows it, which loses some types. */
static bool is_as_exported(struct import *i, const struct definition *queue, struct slice arguments)
{
    json_t *current = inventory_value(rehearsal_after(i->rehearsal), queue), *wanted = json_table_for_export(arguments);
    bool is_same = json_equal(wanted, json_object_get(current, "arguments"));
    json_decref(current);
    json_decref(wanted);
    return is_same;
}

static void compare_queue(struct import *i, const json_t *o, struct slice arguments)
{
    struct definition d = {DEFINITION_QUEUE, vhost_of(i, o), json_text(o, "name")};
    struct change change = {.kind = CHANGE_QUEUE_ARGUMENTS, .queue = {.name = d.name, .arguments = arguments}};
    struct refusal why;
    bool is_repeated = rehearsal_mention_of(i->rehearsal, &d) == MENTION_LISTED;
    rehearsal_mention(i->rehearsal, &d, MENTION_LISTED);
    compare_properties(i, "queue", &d, json_pack("{s:b,s:b}", "durable", is_durable(o), "auto_delete", is_true(o, "auto_delete")));
    if (is_as_exported(i, &d, arguments) || !rehearsal_differs(i->rehearsal, d.vhost, &change)) return;
    if (i->plan->keeps_existing) {
        report_difference(i, "queue", d.name, "arguments");
    } else if (is_repeated) {
        report(i, "queue", d.name, "the file has it twice, with different arguments");
    } else if (rehearsal_change(i->rehearsal, d.vhost, &change, &why)) {
        json_array_append(i->plan->new_arguments, (json_t *)o);
        i->plan->changes_settings = true;
    } else {
        report(i, "queue", d.name, why.text);
    }
}

static void import_queue(struct import *i, const json_t *o)
{
    struct buf arguments = {0};
    struct slice vhost = vhost_of(i, o), name = json_text(o, "name");
    if (!short_enough(i, "queue", name) || !read_arguments(i, "queue", name, o, &arguments)) return;
    if (is_there(i, vhost, name, true)) {
        if (i->rehearsal) compare_queue(i, o, buf_slice(&arguments));
        buf_close(&arguments);
        return;
    }
    struct change change = {.kind = CHANGE_DECLARE_QUEUE,
                            .queue = {.name = name,
                                      .durable = is_durable(o),
                                      .auto_delete = is_true(o, "auto_delete"),
                                      .defaults = i->queue_defaults,
                                      .arguments = buf_slice(&arguments)}};
    submit(i, "queue", name, vhost, &change, arguments);
}

static void compare_exchange(struct import *i, struct slice vhost, const struct exchange *x)
{
    struct definition d = {DEFINITION_EXCHANGE, vhost, x->name};
    json_t *wanted = json_pack("{s:b,s:b,s:b,s:o}", "durable", x->durable, "auto_delete", x->auto_delete, "internal", x->internal,
                               "arguments", json_table_for_export(x->arguments));
    if (x->type.size) json_put(wanted, "type", json_slice(x->type));
    rehearsal_mention(i->rehearsal, &d, MENTION_LISTED);
    compare_properties(i, "exchange", &d, wanted);
}

static void import_exchange(struct import *i, const json_t *o)
{
    struct buf arguments = {0};
    struct slice vhost = vhost_of(i, o), name = json_text(o, "name"), type = json_text(o, "type");
    if (!short_enough(i, "exchange", name) || !short_enough(i, "type", type)) return;
    if (slice_is(name, "amq.rabbitmq.log")) return; /* RabbitMQ 4.3 exports this exchange of its own. */
    if (!read_arguments(i, "exchange", name, o, &arguments)) return;
    struct change change = {.kind = CHANGE_DECLARE_EXCHANGE,
                            .exchange = {.name = name,
                                         .type = type,
                                         .durable = is_durable(o),
                                         .auto_delete = is_true(o, "auto_delete"),
                                         .internal = is_true(o, "internal"),
                                         .arguments = buf_slice(&arguments)}};
    if (!is_there(i, vhost, name, false)) {
        submit(i, "exchange", name, vhost, &change, arguments);
        return;
    }
    if (i->rehearsal && name.size && !declare_name_is_reserved(name)) compare_exchange(i, vhost, &change.exchange);
    buf_close(&arguments);
}

static bool is_gone(const struct import *i, const json_t *o, const char *member)
{
    return json_object_size(i->gone) &&
           definition_map_get(i->gone, &(struct definition){DEFINITION_EXCHANGE, vhost_of(i, o), json_text(o, member)});
}

/* Definitions have the bindings of the event exchange, but not the exchange. If it cannot be enabled, they are refused. */
static void enable_event_exchange(struct import *i, struct slice vhost)
{
    struct request *r = i->request;
    const char *event_vhost = node_settings(r->http->params.node)->event_vhost;
    if (!r->trusted || !slice_is(vhost, event_vhost) || is_there(i, vhost, slice_str(AUDIT_EXCHANGE), false)) return;
    struct topology_command command = events_exchange_command(event_vhost, true);
    struct node_change_result result;
    if (i->rehearsal) rehearsal_apply(i->rehearsal, &command, &(struct refusal){0});
    else if (!node_change(r->http->params.node, &command, &result))
        audit_report(r, audit_begin(r, "event_exchange.enabled"));
}

static void import_binding(struct import *i, const json_t *o)
{
    if (is_gone(i, o, "source") || is_gone(i, o, "destination")) return;
    bool to_exchange = slice_is(json_text(o, "destination_type"), "exchange");
    struct slice source = json_text(o, "source"), destination = json_text(o, "destination"),
                 key = json_text(o, "routing_key");
    struct buf arguments = {0};
    if (!source.size || !short_enough(i, "binding", source) || !short_enough(i, "binding", destination) ||
        !short_enough(i, "binding", key))
        return; /* bindings to the default exchange are there by themselves */
    if (!read_arguments(i, "binding of", source, o, &arguments)) return;
    if (slice_is(source, AUDIT_EXCHANGE)) enable_event_exchange(i, vhost_of(i, o));
    struct change change = {.kind = CHANGE_BIND,
                            .binding = {.source = source,
                                        .destination = destination,
                                        .to_exchange = to_exchange,
                                        .routing_key = key,
                                        .arguments = buf_slice(&arguments)}};
    /* JSON has no decimals, for example, so binding what was exported could add a second binding. */
    struct definition d = {DEFINITION_BINDING, vhost_of(i, o), source, destination, to_exchange, key, buf_slice(&arguments)};
    if (arguments.size && definition_map_get(i->plan->bound, &d)) {
        if (i->rehearsal) rehearsal_mention(i->rehearsal, &d, MENTION_LISTED);
        buf_close(&arguments);
    } else {
        submit(i, "binding of", source, d.vhost, &change, arguments);
    }
}

/* --- the whole --- */

/* In the order in which things need each other. */
static const struct section {
    const char *name, *what; /* of the list; of one of it */
    void (*import)(struct import *i, const json_t *o);
    bool of_vhost; /* also in a file of one vhost */
} parts[] = {
    {"users", "user", import_user, false},
    {"vhosts", "vhost", import_vhost, false},
    {"permissions", "permission of", import_permission, false},
    {"topic_permissions", "topic permission of", import_topic_permission, false},
    {"global_parameters", "global parameter", import_global_parameter, false},
    {"parameters", "parameter", import_parameter, true},
    {"policies", "policy", import_policy, true},
    {"queues", "queue", import_queue, true},
    {"exchanges", "exchange", import_exchange, true},
    {"bindings", "binding of", import_binding, true},
};

/* Told as a refusal when it is carried out; a rehearsal does not stop for it, and lists it. */
static void leave_out(struct import *i, const struct section *part, const json_t *o, const char *why)
{
    struct slice name = json_text(o, "name");
    definition_map_set(i->gone, &(struct definition){DEFINITION_EXCHANGE, vhost_of(i, o), name}, json_true());
    if (i->rehearsal) remark(i, "left_out", part->what, name, why);
    else report(i, part->what, name, why);
}

/* Permissions are told by their user, bindings by their source. */
static struct slice label_of(const json_t *o)
{
    static const char *const members[] = {"name", "user", "source"};
    struct slice label = {0};
    for (size_t i = 0; i < sizeof members / sizeof members[0] && !label.size; i++) label = json_text(o, members[i]);
    return label;
}

static void import_entry(struct import *i, const struct section *part, const json_t *o)
{
    struct err why;
    if (!json_is_object(o)) {
        report(i, part->name, (struct slice){0}, "each entry must be a JSON object");
        return;
    }
    const char *not_there = definitions_not_there(part->name, o);
    bool is_sound = definitions_entry_is_sound(part->name, o, &why) &&
                    (i->plan->keeps_existing || definitions_entry_has_known_members(part->name, o, &why));
    if (!is_sound && !i->rehearsal && part->import == import_policy) policy_batch_note_refused(&i->policies, vhost_of(i, o));
    i->section = i->rehearsal ? part->name : NULL;
    i->entry = o;
    if (!is_sound) report(i, part->what, label_of(o), why.text);
    else if (not_there) leave_out(i, part, o, not_there);
    else part->import(i, o);
    i->section = NULL;
}

/* Without its queues and bindings, a shovel or a dead-letter policy would discard the messages of existing queues. */
static const struct refusal held_back = {
    .code = REFUSED_PRECONDITION, .text = "not imported, because its queues, exchanges or bindings may be missing"};

static const struct refusal shutting_down = {
    .code = REFUSED_OUTCOME_UNKNOWN, .text = "this entry and the later ones were skipped, because the node is shutting down"};

/* Clients may be publishing, so nothing gets messages before its policy and its own destinations are in place. A shovel
 * begins to move messages at once. A rehearsal does everything in the first stage. */
enum stage { STAGE_REGISTRY, STAGE_DESTINATIONS, STAGE_LATE_BINDINGS, STAGE_OTHER_OBJECTS, STAGE_SHOVELS };

static bool is_in_stage(const struct import *i, const struct section *part, const json_t *o, enum stage stage)
{
    bool is_binding = part->import == import_binding;
    if (part->import == import_parameter && slice_is(json_text(o, "component"), "shovel"))
        return stage == STAGE_SHOVELS;
    if (!is_binding && part->import != import_queue && part->import != import_exchange) return stage == STAGE_REGISTRY;
    if (stage == STAGE_REGISTRY || stage == STAGE_SHOVELS) return false;
    bool is_destination = is_binding ? destinations_include(&i->destinations, "exchange", json_text(o, "source"))
                                     : destinations_include(&i->destinations, part->what, json_text(o, "name"));
    if (!is_destination) return stage == STAGE_OTHER_OBJECTS;
    return stage == (is_binding && import_steps_binds_late(&i->plan->steps, o) ? STAGE_LATE_BINDINGS : STAGE_DESTINATIONS);
}

static bool may_start_shovel(const struct import *i, const json_t *o)
{
    return !i->interrupted && destinations_are_complete_for(&i->destinations, json_object_get(o, "value"));
}

static void import_stage(struct import *i, const json_t *file, enum stage stage)
{
    for (const struct section *part = parts; part < parts + sizeof parts / sizeof *parts; part++) {
        const json_t *list = json_object_get(file, part->name);
        if (stage == STAGE_REGISTRY && list && !json_is_array(list) && !json_is_null(list))
            report(i, part->name, (struct slice){0}, "must be a JSON array");
        if (i->rehearsal && i->vhost.data && !part->of_vhost && json_array_size(list))
            remark(i, "kept", part->name, (struct slice){0}, "an import into one vhost ignores this section");
        for (size_t k = 0; k < json_array_size(list) && (!i->vhost.data || part->of_vhost); k++) {
            const json_t *o = json_array_get(list, k);
            if (http_is_interrupted(i->request->http)) {
                told(i, part->what, label_of(o), &shutting_down);
                break;
            }
            if (!i->rehearsal && !is_in_stage(i, part, o, stage)) continue;
            if (stage == STAGE_SHOVELS && !may_start_shovel(i, o)) told(i, part->what, label_of(o), &held_back);
            else import_entry(i, part, o);
        }
        if (i->lanes) lanes_settle(i->lanes); /* the next part needs this one */
    }
}

/* Policies come before the queues if they can, because they decide where a new queue is placed. */
static void apply_policies_early(struct import *i)
{
    struct http *h = i->request->http;
    if (!i->policies.count) return;
    if (json_array_size(plan_list(i->plan, "refused"))) policy_batch_hold_back(&i->policies, i->request, told, i);
    if (!json_array_size(i->plan->new_arguments) && !policy_batch_needs_bindings(&i->policies, h))
        policy_batch_apply(&i->policies, i->request, i->held, told, i);
}

/* Postponed settings act on existing queues, whose messages can take existing bindings. Other imports avoid the export. */
static json_t *existing_definitions(const struct import *i)
{
    struct http *h = i->request->http;
    if (!has_postponed_settings(i)) return json_pack("{s:o}", "policies", items_shown(h, REGISTRY_POLICY, i->vhost));
    return i->vhost.data ? definitions_of_vhost(h, i->vhost) : definitions_of_all(h);
}

/* A pruned policy goes in the same step as the others change. Otherwise a queue could briefly fall back to it. */
static void add_pruned_policies(const struct plan *p, struct policy_batch *b)
{
    for (size_t k = 0; k < p->deletion_count; k++) {
        const struct definition *d = &p->deletions[k];
        if (d->kind == REGISTRY_POLICY || d->kind == REGISTRY_OPERATOR_POLICY)
            policy_batch_add(b, (struct item_name){d->kind, d->vhost, d->name}, NULL);
    }
}

/* Arguments change in one step with the policies, because a setting may be moving from the one to the other. */
static void apply_postponed_settings(struct import *i)
{
    bool is_safe = !i->interrupted && destinations_are_complete(&i->destinations);
    const json_t *o;
    for (size_t k = 0; (o = json_array_get(i->plan->new_arguments, k)); k++) {
        struct buf arguments = {0};
        struct change change = {.kind = CHANGE_QUEUE_ARGUMENTS, .queue.name = json_text(o, "name")};
        if (!is_safe) told(i, "queue", change.queue.name, &held_back);
        if (!is_safe || !read_arguments(i, "queue", change.queue.name, o, &arguments)) continue;
        change.queue.arguments = buf_slice(&arguments);
        held_changes_add(i->held, "queue", change.queue.name, vhost_of(i, o), &change, arguments);
    }
    if (is_safe) policy_batch_apply(&i->policies, i->request, i->held, told, i);
    else policy_batch_refuse(&i->policies, &held_back, told, i);
}

static void import_later_stages(struct import *i, const json_t *file)
{
    i->held = held_changes_open(i->request, told, i);
    add_pruned_policies(i->plan, &i->policies);
    apply_policies_early(i);
    json_t *existing = existing_definitions(i), *changed = policy_batch_list_changes(&i->policies, i->request->http);
    destinations_init(&i->destinations, file, existing);
    destinations_add_rerouted(&i->destinations, existing, changed);
    json_decref(changed);
    destinations_init(&i->in_use, NULL, existing);
    json_decref(existing);
    import_stage(i, file, STAGE_DESTINATIONS);
    if (i->plan->steps.binds_first) import_stage(i, file, STAGE_LATE_BINDINGS);
    apply_postponed_settings(i);
    held_changes_close(i->held);
    i->held = NULL;
    destinations_close(&i->in_use);
    import_stage(i, file, STAGE_OTHER_OBJECTS);
    import_stage(i, file, STAGE_SHOVELS);
    prune_carry_out(i->plan, told, i);
    if (i->plan->declares_again) {
        import_stage(i, file, STAGE_DESTINATIONS);
        import_stage(i, file, STAGE_LATE_BINDINGS);
        import_stage(i, file, STAGE_OTHER_OBJECTS);
    }
    destinations_close(&i->destinations);
}

/* Queues keep the behaviour that they had where the file was exported. */
static void read_versions(struct import *i, const json_t *file)
{
    const json_t *stated = json_object_get(file, QUEUE_DEFAULTS_MEMBER);
    i->version = json_text(file, "rabbit_version");
    if (!i->version.data) i->version = json_text(file, "rabbitmq_version");
    i->queue_defaults = queue_defaults_of_version(stated ? slice_json(stated) : i->version);
    if (stated && !i->queue_defaults)
        report(i, "member", slice_str(QUEUE_DEFAULTS_MEMBER), "must be a string with a version, such as \"4.2\"");
}

static bool is_section(const char *name)
{
    for (size_t k = 0; k < sizeof parts / sizeof *parts; k++)
        if (strcmp(name, parts[k].name) == 0) return true;
    return false;
}

/* The export of one vhost describes that vhost, and `standby export` lists what an import must leave alone. */
static bool is_remark(const char *name)
{
    static const char *const remarks[] = {"metadata", "limits", "tags", "differing", "stream_positions"};
    for (size_t k = 0; k < sizeof remarks / sizeof *remarks; k++)
        if (strcmp(name, remarks[k]) == 0) return true;
    return false;
}

/* An unknown list or object holds definitions that would be lost. Other values only describe the file, and each version
 * of RabbitMQ adds some, but alone they are no definitions. */
static void check_sections(struct import *i, const json_t *file)
{
    const char *name;
    json_t *value;
    bool has_section = false;
    json_object_foreach((json_t *)file, name, value)
    {
        has_section |= is_section(name);
        if (is_section(name) || is_remark(name) || !(json_is_array(value) || json_is_object(value))) continue;
        report(i, "section", slice_str(name),
               "it is unknown; the sections are users, vhosts, permissions, topic_permissions, global_parameters, "
               "parameters, policies, queues, exchanges and bindings");
    }
    if (!has_section && !i->plan->refused && json_object_size(file))
        report(i, "the", slice_str("file"), "it has no section of definitions, such as queues");
}

/* An import takes the limits of a vhost from the parameters, and the file of one vhost does not change the vhost itself. */
static void compare_vhost(struct import *i, struct slice name, const json_t *o)
{
    static const char *const described[] = {"description", "tags", "metadata", NULL};
    json_t *stored = stored_value(i, (struct item_name){.kind = REGISTRY_VHOST, .name = name}), *value;
    const char *limit;
    if (!stored) return;
    if (!json_object_get(stored, "description")) json_put(stored, "description", json_string("")); /* as it is exported */
    json_t *given = definitions_project(o, described), *current = vhost_value(NULL, stored);
    json_t *wanted = vhost_value(given, json_deep_copy(current));
    if (i->vhost.data && !json_equal(current, wanted))
        remark(i, "kept", "vhosts", name, "the file of one vhost does not change the metadata of that vhost");
    json_object_foreach(json_object_get(o, "limits"), limit, value)
    {
        if (!is_stored(i, (struct item_name){REGISTRY_VHOST_LIMIT, name, slice_str(limit)}, value))
            remark(i, "kept", "vhosts", name, "its limits are ignored here; put them into a parameter of the component vhost-limits");
    }
    json_decref(given);
    json_decref(current);
    json_decref(wanted);
}

static void go_through(struct import *i)
{
    struct plan *p = i->plan;
    read_versions(i, p->file);
    check_sections(i, p->file);
    i->gone = json_object();
    import_stage(i, p->file, STAGE_REGISTRY);
    if (!i->rehearsal) import_later_stages(i, p->file);
    json_decref(i->gone);
    if (p->refused > REPORTED_MAX) buf_printf(&p->reasons, "\nand %zu more", p->refused - REPORTED_MAX);
}

void import_rehearse(struct plan *p)
{
    if (!p->rehearsal) p->rehearsal = rehearsal_open(p->request);
    struct import i = {p, p->request, p->vhost, .rehearsal = p->rehearsal};
    const json_t *o;
    struct definition d;
    bool has_bindings = json_array_size(json_object_get(p->file, "bindings"));
    json_object_clear(p->bound);
    for (uint64_t cursor = 0; has_bindings && inventory_next(rehearsal_after(p->rehearsal), DEFINITION_BINDING, &cursor, &d);)
        if (d.arguments.size && (!p->vhost.data || slice_equal(d.vhost, p->vhost))) definition_map_set(p->bound, &d, json_true());
    go_through(&i);
    if (p->vhost.data) compare_vhost(&i, p->vhost, p->file);
    for (size_t k = 0; !p->vhost.data && (o = json_array_get(json_object_get(p->file, "vhosts"), k)); k++)
        compare_vhost(&i, json_text(o, "name"), o);
}

void import_carry_out(struct plan *p)
{
    struct import i = {p, p->request, p->vhost};
    i.lanes = lanes_open(p->request, told, &i);
    go_through(&i);
    lanes_close(i.lanes);
}

static void collect_policies(const struct import *i, const json_t *file, const char *section, struct policy_batch *b)
{
    bool is_parameter = strcmp(section, "parameters") == 0;
    const json_t *o;
    for (size_t k = 0; (o = json_array_get(json_object_get(file, section), k)); k++) {
        struct slice component = is_parameter ? json_text(o, "component") : slice_str("policy");
        struct item_name name = {REGISTRY_POLICY, vhost_of(i, o), json_text(o, "name"), {0}};
        if (slice_is(component, "operator_policy")) name.kind = REGISTRY_OPERATOR_POLICY;
        else if (!slice_is(component, "policy")) continue;
        if (json_is_object(o) && definitions_entry_is_sound(section, o, &(struct err){0}))
            policy_batch_add(b, name, owned_policy(i, name, is_parameter ? json_object_get(o, "value") : o));
    }
}

void import_choose_steps(struct plan *p)
{
    struct import i = {p, p->request, p->vhost};
    struct policy_batch policies = {0};
    struct import_subject subject = {p->request, p->file, p->vhost, &policies};
    collect_policies(&i, p->file, "parameters", &policies);
    collect_policies(&i, p->file, "policies", &policies);
    add_pruned_policies(p, &policies);
    if (!import_steps_plan(&p->steps, &subject, &p->reasons)) {
        p->refused++;
        json_t *reason = json_slice(buf_slice(&p->reasons));
        plan_append(p, "refused", json_pack("{s:s,s:s,s:o}", "kind", "policies", "name", "", "reason", reason), NULL);
    }
    policy_batch_close(&policies);
}
