#include "node/http/definitions/rehearsal.h"

#include <stdio.h>

#include "base/mem.h"
#include "node/access/audit/event.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/items.h"
#include "node/http/state/shards.h"
#include "router/json.h"
#include "router/members.h"
#include "router/policy.h"

struct rehearsal {
    struct http *http;
    struct topology *topology; /* the scratch one */
    struct session_settings settings;
    struct backend backend; /* just enough for the rules to read `topology` */
    struct principal principal;
    uint64_t random;
};

static struct topology *scratch_topology(void *self)
{
    return ((struct rehearsal *)self)->topology;
}

static bool scratch_is_fresh(void *self)
{
    (void)self;
    return true;
}

static uint64_t scratch_connection_token(void *self)
{
    (void)self;
    return 1; /* Any token will do, because definitions have no exclusive queues. */
}

/* Generated names only have to differ from each other. */
static void scratch_random_bytes(void *self, void *bytes, size_t size)
{
    uint64_t number = ++((struct rehearsal *)self)->random;
    memset(bytes, 0, size);
    memcpy(bytes, &number, size < sizeof number ? size : sizeof number);
}

static bool apply(struct rehearsal *r, const struct topology_command *c, struct refusal *why)
{
    struct topology_result result;
    topology_apply(r->topology, topology_index(r->topology) + 1, c, &result);
    if (result.reply_code) rule_refuse_text(why, result.reply_code, slice_str(result.text));
    return !result.reply_code;
}

/* The stage has one member, which knows what the cluster knows: some queues are taken from a level on. */
static void bring_level(struct rehearsal *r)
{
    struct slice none = {0};
    struct refusal ignored;
    uint16_t level = cluster_level(r->http);
    struct topology_command tell = member_tell_command(1, slice_str("stage"), none, none, none),
                            raise = members_level_command(level);
    tell.group = level;
    apply(r, &tell, &ignored);
    apply(r, &raise, &ignored);
}

struct rehearsal *rehearsal_open(struct http *h)
{
    struct rehearsal *r = mem_zalloc(sizeof *r);
    r->http = h;
    r->topology = topology_create(1);
    r->settings = node_settings(h->params.node)->session;
    r->settings.cluster_queue_max = r->settings.cluster_exchange_max = 0;
    r->backend = (struct backend){.self = r,
                                  .topology = scratch_topology,
                                  .topology_is_fresh = scratch_is_fresh,
                                  .connection_token = scratch_connection_token,
                                  .random_bytes = scratch_random_bytes};
    struct slice none = {0};
    struct refusal ignored;
    struct topology_command no_vhost = registry_clear_command(REGISTRY_VHOST, none, slice_str("/"), none);
    apply(r, &no_vhost, &ignored);
    access_init(&r->principal, &r->settings, &r->backend, "definitions", true);
    access_trust(&r->principal, none);
    bring_level(r);
    return r;
}

void rehearsal_close(struct rehearsal *r)
{
    access_close(&r->principal);
    topology_destroy(r->topology);
    mem_free(r);
}

/* --- what is there comes along --- */

struct look {
    struct item_name name; /* of an item; else vhost and name of: */
    bool queue, exchange;
    struct buf command; /* makes it; empty: it is not there */
};

static void look_up(struct shard *s, void *arg)
{
    struct look *l = arg;
    struct topology *t = broker_topology(shard_broker(s));
    struct item_name n = l->name;
    const struct queue_record *q = l->queue ? topology_queue(t, n.vhost, n.name) : NULL;
    const struct exchange *x = l->exchange ? topology_exchange(t, n.vhost, n.name) : NULL;
    const struct registry_item *item =
        l->queue || l->exchange ? NULL : registry_find(t, n.kind, n.vhost, n.name, n.detail);
    struct topology_command c = {0};
    if (q)
        c = (struct topology_command){.type = TOPOLOGY_QUEUE_DECLARE,
                                      .vhost = q->vhost,
                                      .name = q->name,
                                      .durable = q->durable,
                                      .auto_delete = q->auto_delete,
                                      .arguments = q->arguments};
    else if (x)
        c = (struct topology_command){.type = TOPOLOGY_EXCHANGE_DECLARE,
                                      .vhost = x->vhost,
                                      .name = x->name,
                                      .kind = x->type,
                                      .durable = x->durable,
                                      .auto_delete = x->auto_delete,
                                      .exclusive = slice_is(x->name, AUDIT_EXCHANGE), /* its name is reserved */
                                      .internal = x->internal,
                                      .arguments = x->arguments};
    else if (item) c = registry_set_command(n.kind, n.vhost, n.name, n.detail, item->value);
    if (c.type) topology_command_encode(&l->command, &c);
}

static void bring(struct rehearsal *r, struct look *l)
{
    struct topology_command c;
    struct refusal ignored; /* then what needs it is refused */
    shard_call_any(node_shard(r->http->params.node, 0), look_up, l);
    if (l->command.size && topology_command_decode(buf_slice(&l->command), &c)) apply(r, &c, &ignored);
    buf_close(&l->command);
}

static void bring_vhost(struct rehearsal *r, struct slice vhost)
{
    struct look l = {.name = {.kind = REGISTRY_VHOST, .name = vhost}};
    if (vhost.size && !topology_has_vhost(r->topology, vhost)) bring(r, &l);
}

static void bring_user(struct rehearsal *r, struct slice user)
{
    struct slice none = {0};
    struct look l = {.name = {.kind = REGISTRY_USER, .name = user}};
    if (user.size && !registry_find(r->topology, REGISTRY_USER, none, user, none)) bring(r, &l);
}

bool rehearsal_has_queue(struct rehearsal *r, struct slice vhost, struct slice name)
{
    struct look l = {.name = {.vhost = vhost, .name = name}, .queue = true};
    bring_vhost(r, vhost);
    if (!topology_queue(r->topology, vhost, name)) bring(r, &l);
    return topology_queue(r->topology, vhost, name) != NULL;
}

bool rehearsal_has_exchange(struct rehearsal *r, struct slice vhost, struct slice name)
{
    struct look l = {.name = {.vhost = vhost, .name = name}, .exchange = true};
    bring_vhost(r, vhost);
    if (!topology_exchange(r->topology, vhost, name)) bring(r, &l);
    return topology_exchange(r->topology, vhost, name) != NULL;
}

static void bring_policies(struct rehearsal *r, enum registry_kind kind)
{
    json_t *items = items_list(r->http, kind, (struct slice){0});
    for (size_t i = 0; i < json_array_size(items); i++) {
        const json_t *item = json_array_get(items, i);
        struct item_name n = {.kind = kind, .vhost = json_text(item, "vhost"), .name = json_text(item, "name")};
        if (topology_has_vhost(r->topology, n.vhost) && !registry_find(r->topology, kind, n.vhost, n.name, n.detail))
            bring(r, &(struct look){.name = n});
    }
    json_decref(items);
}

void rehearsal_copy_policies(struct rehearsal *r)
{
    bring_policies(r, REGISTRY_POLICY);
    bring_policies(r, REGISTRY_OPERATOR_POLICY);
}

bool rehearsal_queue_settings(struct rehearsal *r, struct slice vhost, struct slice name,
                              struct queue_settings *settings)
{
    const struct queue_record *queue = topology_queue(r->topology, vhost, name);
    return queue && policy_queue_arguments(r->topology, queue, settings);
}

void rehearsal_list_queue_policies(struct rehearsal *r, json_t *queues)
{
    rehearsal_copy_policies(r);
    const struct queue_record *queue;
    for (uint64_t cursor = 0; (queue = topology_next_queue(r->topology, &cursor));) {
        struct policy_match match;
        policy_of_queue(r->topology, queue, &match);
        json_t *o = json_object();
        json_put(o, "vhost", json_slice(queue->vhost));
        json_put(o, "name", json_slice(queue->name));
        json_put(o, "effective_policy_definition", policy_in_force(queue, &match));
        json_put(o, "operator_policy", match.operator_policy ? json_slice(match.operator_policy->name) : json_null());
        json_array_append_new(queues, o);
    }
}

/* --- trying --- */

static bool may_be_proposed(const struct topology_command *c, struct refusal *why)
{
    struct topology_result result = {0};
    if (registry_check_proposal(c, &result)) return true;
    why->code = result.reply_code;
    snprintf(why->text, sizeof why->text, "%s", result.text);
    return false;
}

bool rehearsal_set(struct rehearsal *r, struct item_name name, json_t *value, struct refusal *why)
{
    bring_vhost(r, name.vhost);
    if (name.kind == REGISTRY_PERMISSION || name.kind == REGISTRY_TOPIC_PERMISSION || name.kind == REGISTRY_USER_LIMIT)
        bring_user(r, name.name);
    struct buf canonical = {0};
    struct topology_command c;
    bool ok = item_command(r->http, name, value, &canonical, &c, why) && may_be_proposed(&c, why) && apply(r, &c, why);
    buf_close(&canonical);
    return ok;
}

void rehearsal_apply(struct rehearsal *r, const struct topology_command *command)
{
    struct refusal ignored;
    apply(r, command, &ignored);
}

bool rehearsal_change(struct rehearsal *r, struct slice vhost, struct change *change, struct refusal *why)
{
    bring_vhost(r, vhost);
    if (change->kind == CHANGE_BIND) {
        const struct binding *b = &change->binding;
        rehearsal_has_exchange(r, vhost, b->source);
        if (b->to_exchange) rehearsal_has_exchange(r, vhost, b->destination);
        else rehearsal_has_queue(r, vhost, b->destination);
    }
    if (access_enter_vhost(&r->principal, vhost, why) != RULE_DONE) return false;
    struct declare_plan plan;
    enum rule_result result = operation_plan(&r->principal, change, &plan, why);
    CHECK(result != RULE_WAIT);
    bool done = result == RULE_DONE && (plan.action != DECLARE_CHANGE || apply(r, &plan.command, why));
    declare_plan_close(&plan);
    return done;
}
