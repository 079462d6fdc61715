#include "node/http/definitions/rehearsal.h"

#include "base/mem.h"

struct rehearsal {
    struct http *http;
    bool holds_lock;
    struct buf snapshot;
    struct topology *before; /* NULL until somebody asks for it */
    struct topology *topology;
    json_t *mentions; /* enum mention, by definition */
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

static void take_snapshot(struct shard *s, void *snapshot)
{
    topology_encode(broker_topology(shard_broker(s)), snapshot);
}

static struct topology *restore_snapshot(const struct rehearsal *r)
{
    const struct placement *placement = &node_settings(r->http->params.node)->placement;
    struct topology *t = topology_create_with_spare(placement->group_count - 1 - placement->spare_count, placement->spare_count);
    CHECK(topology_restore(t, buf_slice(&r->snapshot), &(struct err){0}) == 0);
    return t;
}

struct rehearsal *rehearsal_open(struct request *request)
{
    struct rehearsal *r = mem_alloc(sizeof *r);
    struct node *node = request->http->params.node;
    *r = (struct rehearsal){.http = request->http, .holds_lock = !request->trusted, .mentions = json_object()};
    if (r->holds_lock) pthread_mutex_lock(&r->http->rehearsal_lock);
    shard_call_any(node_shard(node, 0), take_snapshot, &r->snapshot);
    r->topology = restore_snapshot(r);
    r->settings = node_settings(node)->session;
    r->backend = (struct backend){.self = r,
                                  .topology = scratch_topology,
                                  .topology_is_fresh = scratch_is_fresh,
                                  .connection_token = scratch_connection_token,
                                  .random_bytes = scratch_random_bytes};
    access_init(&r->principal, &r->settings, &r->backend, "definitions", true);
    access_trust(&r->principal, (struct slice){0});
    return r;
}

void rehearsal_close(struct rehearsal *r)
{
    access_close(&r->principal);
    topology_destroy(r->topology);
    if (r->before) topology_destroy(r->before);
    buf_close(&r->snapshot);
    json_decref(r->mentions);
    if (r->holds_lock) pthread_mutex_unlock(&r->http->rehearsal_lock);
    mem_free(r);
}

struct topology *rehearsal_before(struct rehearsal *r)
{
    if (!r->before) r->before = restore_snapshot(r);
    return r->before;
}

struct topology *rehearsal_after(struct rehearsal *r)
{
    return r->topology;
}

/* --- What the file mentions --- */

enum mention rehearsal_mention_of(const struct rehearsal *r, const struct definition *d)
{
    return (enum mention)json_integer_value(definition_map_get(r->mentions, d));
}

void rehearsal_mention(struct rehearsal *r, const struct definition *d, enum mention mention)
{
    if (rehearsal_mention_of(r, d) >= mention) return;
    definition_map_set(r->mentions, d, json_integer(mention));
    if (!definition_kinds[d->kind].is_global)
        rehearsal_mention(r, &(struct definition){REGISTRY_VHOST, .name = d->vhost}, MENTION_NEEDED);
    if (d->kind == REGISTRY_PERMISSION || d->kind == REGISTRY_TOPIC_PERMISSION)
        rehearsal_mention(r, &(struct definition){REGISTRY_USER, .name = d->name}, MENTION_NEEDED);
    if (d->kind != DEFINITION_BINDING) return;
    struct definition destination = definition_destination(d);
    rehearsal_mention(r, &destination, MENTION_NEEDED);
    rehearsal_mention(r, &(struct definition){DEFINITION_EXCHANGE, d->vhost, d->name}, MENTION_NEEDED);
}

/* --- Changes --- */

bool rehearsal_apply(struct rehearsal *r, const struct topology_command *command, struct refusal *why)
{
    struct topology_result result = {0};
    if (registry_check_proposal(command, &result)) topology_apply(r->topology, topology_index(r->topology) + 1, command, &result);
    if (result.reply_code) rule_refuse_text(why, result.reply_code, slice_str(result.text));
    return !result.reply_code;
}

bool rehearsal_set(struct rehearsal *r, struct item_name name, json_t *value, struct refusal *why)
{
    struct buf canonical = {0};
    struct topology_command c;
    bool ok = item_update_command(r->http, name, value, &canonical, &c, why) && rehearsal_apply(r, &c, why);
    buf_close(&canonical);
    return ok;
}

/* The caller always closes `plan`. */
static bool plan_change(struct rehearsal *r, struct slice vhost, struct change *change, struct declare_plan *plan, struct refusal *why)
{
    *plan = (struct declare_plan){0};
    enum rule_result result = access_enter_vhost(&r->principal, vhost, why);
    if (result == RULE_DONE) result = operation_plan(&r->principal, change, plan, why);
    CHECK(result != RULE_WAIT);
    return result == RULE_DONE;
}

bool rehearsal_change(struct rehearsal *r, struct slice vhost, struct change *change, struct refusal *why)
{
    struct declare_plan plan;
    bool done = plan_change(r, vhost, change, &plan, why) && (plan.action != DECLARE_CHANGE || rehearsal_apply(r, &plan.command, why));
    if (done) {
        struct definition declared = definition_of_command(&plan.command);
        rehearsal_mention(r, &declared, MENTION_LISTED);
    }
    declare_plan_close(&plan);
    return done;
}

bool rehearsal_differs(struct rehearsal *r, struct slice vhost, struct change *change)
{
    struct declare_plan plan;
    bool differs = !plan_change(r, vhost, change, &plan, &(struct refusal){0}) || plan.action == DECLARE_CHANGE;
    declare_plan_close(&plan);
    return differs;
}
