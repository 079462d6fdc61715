#include "node/http/definitions/held_changes.h"

#include "base/list.h"
#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/state/audit.h"
#include "node/protocols/rules/object_budget.h"
#include "router/vhost_objects.h"

enum { UNBUDGETED_MAX = 1000 /* Changes that a policymaker may hold while memory is short. */ };

struct held {
    struct list link;
    const struct held_changes *all;
    struct api_session *session;
    struct slice vhost;
    struct declare_plan plan;
    struct buf bytes; /* The plan borrows from it. */

    /* A queue or a binding */
    const char *what;
    struct slice name;
    struct change change;
    bool exists;

    /* A policy */
    struct item_update *policy;
    json_t *before;
};

struct held_changes {
    struct request *request;
    lanes_result *result;
    void *arg;
    struct list items;
    size_t count;
    json_t *queues; /* For each vhost, an object with the names of the queues that were added. */
    size_t queue_count;
};

static json_t *member_of(const json_t *object, struct slice name)
{
    json_t *key = json_key(name), *value = json_object_get(object, json_string_value(key));
    json_decref(key);
    return value;
}

/* Returns the member, which is a new empty object if there was none. */
static json_t *ensure_member(json_t *object, struct slice name)
{
    json_t *key = json_key(name), *value = json_object_get(object, json_string_value(key));
    if (!value) json_object_set_new(object, json_string_value(key), value = json_object());
    json_decref(key);
    return value;
}

static bool names_held_queue(const struct held *c)
{
    return member_of(member_of(c->all->queues, c->vhost), c->plan.command.name) != NULL;
}

/* --- On the shard --- */

/* The rules see only the queues that exist already. */
static enum rule_result check_queue_limits(const struct principal *p, const struct held *c, struct refusal *refusal)
{
    const struct topology *t = access_topology(p);
    uint64_t cluster_max = p->settings->cluster_queue_max;
    if (names_held_queue(c)) return RULE_DONE;
    if (cluster_max && topology_queue_count(t) + c->all->queue_count >= cluster_max)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "cannot declare queue '%.*s': queue limit in cluster (%llu) is reached", SLICE_ARG(c->name),
                           (unsigned long long)cluster_max);
    int64_t limit = registry_limit(t, REGISTRY_VHOST_LIMIT, c->vhost, slice_str("max-queues"), (struct slice){0});
    if (limit < 0) return RULE_DONE;
    int64_t count = (int64_t)(json_object_size(member_of(c->all->queues, c->vhost)) + vhost_queue_count(t, c->vhost));
    if (count < limit) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "cannot declare queue '%.*s': queue limit in vhost '%.*s' (%lld) is reached", SLICE_ARG(c->name),
                       SLICE_ARG(c->vhost), (long long)limit);
}

/* The object budget does not see held changes. As there, an administrator's import is exempt. */
static bool lacks_memory(const struct principal *p, const struct held_changes *h)
{
    return !h->request->trusted && h->count >= UNBUDGETED_MAX && object_memory_is_short(p->account->budget->totals);
}

static bool binds_held_queue(const struct topology *t, const struct held *c)
{
    const struct topology_command *command = &c->plan.command;
    return command->type == TOPOLOGY_BIND && !command->to_exchange && names_held_queue(c) &&
           topology_exchange(t, c->vhost, command->source);
}

static enum rule_result plan(struct api_client *client, void *arg, struct refusal *refusal)
{
    struct held *c = arg;
    struct topology *t = access_topology(&client->principal);
    struct topology_result examined = {0};
    if (c->policy) return RULE_DONE; /* The session has entered the vhost, so it will not wait later. */
    if (lacks_memory(&client->principal, c->all))
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "the node's memory limit is reached; free memory, and repeat the import");
    declare_plan_close(&c->plan);
    enum rule_result result = operation_plan(&client->principal, &c->change, &c->plan, refusal);
    if (result == RULE_DONE) topology_examine(t, &c->plan.command, &examined);
    if (examined.reply_code) result = rule_refuse_text(refusal, examined.reply_code, slice_str(examined.text));
    if (result == RULE_REFUSED && refusal->code == REFUSED_NOT_FOUND && binds_held_queue(t, c)) return RULE_DONE;
    if (result != RULE_DONE) return result;
    c->exists = c->change.kind == CHANGE_QUEUE_ARGUMENTS ? c->plan.action == DECLARE_NOTHING : !examined.created;
    return c->change.kind == CHANGE_DECLARE_QUEUE && !c->exists ? check_queue_limits(&client->principal, c, refusal)
                                                                : RULE_DONE;
}

static enum rule_result submit(struct api_client *client, void *arg, struct refusal *refusal)
{
    struct held *c = arg;
    (void)refusal;
    client->submitted = true;
    c->plan.action = DECLARE_CHANGE;
    declare_submit(&client->principal, client->publisher.channel, &c->plan);
    return RULE_DONE;
}

static enum rule_result read_reply(struct api_client *client, void *arg, const struct backend_reply *reply,
                                   struct refusal *refusal)
{
    const struct held *c = arg;
    if (c->plan.command.type == TOPOLOGY_QUEUE_DECLARE && !reply->reply_code) {
        client->stats.queues_declared++;
        client->stats.queues_created += reply->created;
    }
    return declare_read_reply(&client->principal, c->name, false, reply, refusal);
}

/* --- On the request's thread --- */

/* Reports the result and frees `c`, which is in no list. `why` is NULL on success. */
static void finish(struct held_changes *h, struct held *c, const struct refusal *why)
{
    if (c->policy) {
        c->policy->why = why ? *why : (struct refusal){0};
        if (!why || why->code == REFUSED_OUTCOME_UNKNOWN)
            audit_item_change(h->request, c->policy->name, c->before, c->policy->value, why != NULL);
        json_decref(c->before);
        json_decref(c->policy->value);
        c->policy->value = NULL;
    } else {
        h->result(h->arg, c->what, c->name, why);
    }
    if (c->session) api_session_close(c->session);
    declare_plan_close(&c->plan);
    buf_close(&c->bytes);
    mem_free(c);
}

static void hold(struct held_changes *h, struct held *c)
{
    static const struct api_operation operation = {.start = plan};
    struct refusal why;
    c->all = h;
    c->session = api_session_open(h->request, c->vhost);
    bool is_valid = api_session_run(c->session, &operation, c, &why);
    if (!is_valid || c->exists) {
        finish(h, c, is_valid ? NULL : &why);
        return;
    }
    list_append(&h->items, &c->link);
    h->count++;
    if (c->plan.command.type != TOPOLOGY_QUEUE_DECLARE || names_held_queue(c)) return;
    ensure_member(ensure_member(h->queues, c->vhost), c->plan.command.name);
    h->queue_count++;
}

/* Carries out what is held for `vhost`, or for all vhosts if its data is NULL. */
static void commit(struct held_changes *h, struct slice vhost)
{
    static const struct api_operation operation = {.start = submit, .reply = read_reply};
    struct api_session **sessions = (struct api_session **)mem_alloc((h->count + 1) * sizeof(struct api_session *));
    void **step = (void **)mem_alloc((h->count + 1) * sizeof(void *));
    size_t count = 0;
    LIST_FOR_SAFE(&h->items, link) {
        struct held *c = LIST_ITEM(link, struct held, link);
        if (vhost.data && !slice_equal(c->vhost, vhost)) continue;
        list_remove(link);
        sessions[count] = c->session;
        step[count++] = c;
    }
    h->count -= count;
    if (count) api_session_start_together(sessions, &operation, step, count);
    for (size_t i = 0; i < count; i++) {
        struct refusal why;
        finish(h, step[i], api_session_wait(sessions[i], &why) ? NULL : &why);
    }
    mem_free((void *)sessions);
    mem_free((void *)step);
}

struct held_changes *held_changes_open(struct request *r, lanes_result *result, void *arg)
{
    struct held_changes *h = mem_alloc(sizeof *h);
    *h = (struct held_changes){.request = r, .result = result, .arg = arg, .queues = json_object()};
    list_init(&h->items);
    return h;
}

void held_changes_add(struct held_changes *h, const char *what, struct slice name, struct slice vhost,
                      const struct change *change, struct buf arguments)
{
    struct held *c = mem_alloc(sizeof *c);
    *c = (struct held){.vhost = vhost, .bytes = arguments, .what = what, .name = name, .change = *change};
    hold(h, c);
}

static void add_policy(struct held_changes *h, struct item_update *policy)
{
    struct http *http = h->request->http;
    struct topology_result checked = {0};
    struct refusal why;
    struct held *c = mem_alloc(sizeof *c);
    *c = (struct held){.vhost = policy->name.vhost, .policy = policy, .before = item_get(http, policy->name)};
    if (!item_update_command(http, policy->name, json_incref(policy->value), &c->bytes, &c->plan.command, &why)) {
        finish(h, c, &why);
    } else if (!registry_check_proposal(&c->plan.command, &checked)) {
        rule_refuse_text(&why, checked.reply_code, slice_str(checked.text));
        finish(h, c, &why);
    } else {
        hold(h, c);
    }
}

static bool holds_any(const struct held_changes *h, struct slice vhost)
{
    LIST_FOR(&h->items, link) {
        if (slice_equal(LIST_ITEM(link, struct held, link)->vhost, vhost)) return true;
    }
    return false;
}

void held_changes_commit(struct held_changes *h, struct item_update *policies, size_t count)
{
    if (!holds_any(h, policies->name.vhost)) {
        items_set_together(h->request, policies, count);
        return;
    }
    for (size_t i = 0; i < count; i++) add_policy(h, &policies[i]);
    commit(h, policies->name.vhost);
}

void held_changes_close(struct held_changes *h)
{
    commit(h, (struct slice){0});
    json_decref(h->queues);
    mem_free(h);
}
