/* What the runner asks the shards: who is there, what should run, and which bindings there are. */
#include <stdio.h>
#include <stdlib.h>

#include "base/map.h"
#include "base/mem.h"
#include "node/runtime/link_runner/runner_internal.h"
#include "node/runtime/link_runner/static_shovels.h"
#include "node/runtime/shard/link_hold.h"
#include "node/sites/links/bridge/restored_links.h"
#include "node/sites/links/federation/find.h"
#include "replication/sys/loop.h"
#include "router/members.h"
#include "router/site.h"

/* --- nodes and plan --- */

struct around {
    struct runner *runner;
    uint64_t nodes;
    uint64_t witnesses; /* They count towards the majority, but run no links. */
    uint32_t members;
    bool stopping;
    bool is_site_closed; /* No node of the site runs links. */
    bool is_unsure; /* The site is paired, and its role may have changed while this node was down. */
    bool founding; /* the feature level, and with it the identity, is about to be decided */
};

static void see_replicas(struct runner *r, struct shard *s)
{
    for (uint32_t g = 0; g < r->settings->placement.group_count; g++) {
        uint8_t nodes[GROUP_MEMBERS_MAX];
        uint32_t count = shard_replicas(s, g, nodes);
        r->replicas[g] = 0;
        for (uint32_t i = 0; i < count; i++) r->replicas[g] |= 1ull << (nodes[i] & 63);
    }
}

static void mark_held_links(struct plan *p, const char *reason)
{
    for (size_t i = 0; i < p->count; i++)
        p->items[i].hold = reason && restored_links_is_remote(slice_str(p->items[i].text)) ? reason : NULL;
}

/* No other cluster uses an abandoned queue, and it would grow for as long as a test copy's links are off. */
static void release_abandoned(struct plan *tasks)
{
    for (size_t i = 0; i < tasks->count; i++)
        if (sources_task_is_abandoned(&tasks->items[i])) tasks->items[i].hold = NULL;
}

static void make_plans(struct runner *r, struct topology *t)
{
    cluster_identity_read(t, r->settings->session.cluster_name, &r->cluster);
    r->worker_host.backup_ms = topology_site(t)->skips_downtime ? topology_site(t)->released_wall_ms : 0;
    r->worker_host.clock_id = (cluster_home_id(t) >> 8 << 7) | r->settings->node;
    plan_close(&r->dynamic);
    plan_read_topology(&r->dynamic, t, r->settings->session.cluster_name);
    const char *hold = restored_links_hold_reason(t, r->remote_links);
    mark_held_links(&r->dynamic, hold);
    for (size_t i = 0; i < r->fixed.count; i++)
        r->fixed.items[i].hold = restored_links_static_hold_reason(t, r->remote_links, slice_str(r->fixed.items[i].text));
    progress_load(&r->dynamic, t);
    progress_load(&r->fixed, t);
    sources_name_queues(&r->dynamic, r->cluster.id);
    sources_name_queues(&r->fixed, r->cluster.id);
    shovel_loops_hold(r, t);
    r->statics_listed = static_shovels_read(t, r->settings->node, &r->fixed);
    sources_read(&r->sources, t);
    plan_close(&r->cleanup_tasks);
    sources_plan_cleanups(&r->sources, PLAN_SHOVEL, &r->dynamic, &r->cleanup_tasks);
    sources_plan_cleanups(&r->sources, PLAN_STATIC_SHOVEL, &r->fixed, &r->cleanup_tasks);
    static_shovels_spare(t, &r->cleanup_tasks);
    former_links_plan_cleanups(&r->former_links, t, &r->dynamic, r->settings->node, &r->cleanup_tasks);
    mark_held_links(&r->cleanup_tasks, hold);
    if (r->remote_links != REMOTE_LINKS_OFF) release_abandoned(&r->cleanup_tasks);
    r->bindings_stale = r->sources_stale = true;
    r->plans_stale = false;
}

static void see_around(struct shard *s, void *arg)
{
    struct around *a = arg;
    struct runner *r = a->runner;
    struct topology *t = broker_topology(shard_broker(s));
    a->stopping = shard_stopping(s);
    a->founding = !topology_level(t);
    uint8_t members[64];
    a->members = shard_members(s, members);
    for (uint32_t i = 0; i < a->members; i++)
        if (shard_peer_connected(s, members[i])) a->nodes |= 1ull << members[i];
    a->witnesses = shard_broker(s)->witnesses;
    see_replicas(r, s);
    /* A member that lacks the new secret would store its records again, as often as they are replaced. */
    bool may_reseal = !r->settings->old_secret.size || !shard_members_without_secret(s);
    r->sources_stale = r->sources_stale || (may_reseal && !r->may_reseal);
    r->may_reseal = may_reseal;
    bool was_refused = r->is_refused;
    r->is_refused = broker_refuses_clients(shard_broker(s)) != NULL;
    const struct site *site = topology_site(t);
    a->is_site_closed = !site_runs_queues(site) || site->is_opening || site->awaits_confirmation;
    a->is_unsure = site->pair && !r->worker_count && !broker_topology_is_caught_up(shard_broker(s));
    if (r->is_refused) return;
    /* A promotion replaces the topology, and its versions with it. */
    bool is_unchanged = registry_version(t) == r->registry_version && topology_version(t) == r->topology_version;
    if (is_unchanged && !was_refused && !r->plans_stale) return;
    r->registry_version = registry_version(t);
    r->topology_version = topology_version(t);
    make_plans(r, t);
}

bool look_store(struct runner *r, const char *name, const char *value)
{
    struct node_change_result result;
    struct topology_command c = internal_state_command(name, value);
    int reply_code = node_change(r->node, &c, &result);
    return !reply_code || (!value && reply_code == AMQP_NOT_FOUND);
}

static void list_static_shovels(struct runner *r)
{
    char name[STATIC_SHOVELS_ITEM_SIZE], *value = static_shovels_item_value(&r->fixed);
    static_shovels_item_name(r->settings->node, name);
    look_store(r, name, value);
    free(value);
}

static bool lacks_link_name(const struct runner *r)
{
    if (!*r->cluster.id || *r->cluster.link_name) return false;
    for (size_t i = 0; i < r->dynamic.count; i++)
        if (r->dynamic.items[i].kind == PLAN_EXCHANGE_LINK) return true;
    return false;
}

/* The queues at upstreams keep the cluster's present name, so that renaming the cluster strands no backlog. The first
 * node's command takes effect, and the others are refused. */
static void record_link_name(struct runner *r)
{
    json_t *name = json_string(*r->cluster.name ? r->cluster.name : r->cluster.id);
    if (!name) name = json_string(r->cluster.id); /* it was cut within a character */
    char *text = json_dumps(name, JSON_ENCODE_ANY);
    look_store(r, CLUSTER_LINK_NAME_ITEM, text);
    free(text);
    json_decref(name);
}

static uint64_t usable_nodes(struct runner *r)
{
    struct around a = {.runner = r};
    shard_call_any(node_shard(r->node, 0), see_around, &a);
    bool majority = (unsigned)__builtin_popcountll(a.nodes) > a.members / 2;
    r->may_save = majority && !r->is_refused;
    if (a.is_site_closed) r->closed_at_ms = loop_now_ms(r->worker_host.loop);
    if (r->is_refused || a.is_unsure || r->settings->witness) return 0;
    /* A reset may follow, which would move aside whatever the links fetch from now on. */
    if (a.members == 1 && node_holds_links_any(r->node)) return 0;
    return majority && !a.stopping && !r->stopping && !a.founding ? a.nodes & ~a.witnesses : 0;
}

uint64_t look_around(struct runner *r)
{
    uint64_t nodes = usable_nodes(r);
    if (!nodes || (r->statics_listed && !lacks_link_name(r))) return nodes;
    if (!r->statics_listed) list_static_shovels(r);
    if (lacks_link_name(r)) record_link_name(r);
    nodes = usable_nodes(r);
    return lacks_link_name(r) ? 0 : nodes;
}

struct marker {
    char name[64], value[32];
    bool seen;
};

static void see_marker(struct shard *s, void *arg)
{
    struct marker *m = arg;
    const struct registry_item *item = internal_state_find(broker_topology(shard_broker(s)), m->name);
    m->seen = item && slice_is(item->value, m->value);
}

/* Changes are applied in order, so a topology that has a marker written now has everything before it. */
bool look_catch_up(struct runner *r)
{
    struct marker m = {0};
    /* A cluster without an ID has no internal state. Its only cleanups follow from what this node has seen itself. */
    if (!*r->cluster.id) return usable_nodes(r) != 0;
    snprintf(m.name, sizeof m.name, INTERNAL_STATE_PREFIX "link-marker.%u", r->settings->node);
    snprintf(m.value, sizeof m.value, "%llu", (unsigned long long)loop_now_ms(r->worker_host.loop));
    if (look_store(r, m.name, m.value)) shard_call_any(node_shard(r->node, 0), see_marker, &m);
    return m.seen && usable_nodes(r);
}

struct deletion {
    const struct plan_item *link;
    bool is_deleted;
};

static void see_deletion(struct shard *s, void *arg)
{
    struct deletion *d = arg;
    d->is_deleted = federation_is_deleted(broker_topology(shard_broker(s)), slice_str(d->link->vhost),
                                          slice_str(d->link->name), d->link->upstream);
}

bool look_is_deleted(struct runner *r, const struct plan_item *link)
{
    struct deletion deletion = {.link = link};
    shard_call_any(node_shard(r->node, 0), see_deletion, &deletion);
    return deletion.is_deleted;
}

/* --- bindings --- */

/* Copies of bindings for one exchange: be16 key, key, be32 arguments, arguments. Several links may
 * share an exchange. */
struct collected {
    struct buf name; /* vhost, zero, exchange */
    struct buf items;
    size_t links; /* of the exchange, on all nodes */
};

struct collection {
    struct runner *runner;
    struct map_str exchanges; /* struct collected by name */
};

static void put_exchange_name(struct buf *b, struct slice vhost, struct slice exchange)
{
    buf_clear(b);
    buf_put_slice(b, vhost);
    buf_put_u8(b, 0);
    buf_put_slice(b, exchange);
}

static void collect(struct shard *s, void *arg)
{
    struct collection *c = arg;
    const struct topology *t = broker_topology(shard_broker(s));
    struct binding b;
    struct buf name = {0};
    for (uint64_t cursor = 0; topology_next_binding(t, &cursor, &b);) {
        put_exchange_name(&name, b.vhost, b.source);
        struct collected *into = map_str_get(&c->exchanges, buf_slice(&name));
        if (!into) continue;
        buf_put_be16(&into->items, (uint16_t)b.routing_key.size);
        buf_put_slice(&into->items, b.routing_key);
        buf_put_be32(&into->items, (uint32_t)b.arguments.size);
        buf_put_slice(&into->items, b.arguments);
    }
    buf_close(&name);
}

static void name_exchanges(struct collection *c)
{
    for (size_t i = 0; i < c->runner->worker_count; i++) {
        const struct plan_item *item = worker_item(c->runner->workers[i]);
        if (item->kind != PLAN_EXCHANGE_LINK) continue;
        struct collected *one = mem_zalloc(sizeof *one);
        put_exchange_name(&one->name, slice_str(item->vhost), slice_str(item->name));
        if (map_str_get(&c->exchanges, buf_slice(&one->name))) {
            buf_close(&one->name);
            mem_free(one);
        } else {
            map_str_set(&c->exchanges, buf_slice(&one->name), one);
        }
    }
}

static void count_links(struct collection *c)
{
    const struct plan *p = &c->runner->dynamic;
    struct buf name = {0};
    for (size_t i = 0; i < p->count; i++) {
        if (p->items[i].kind != PLAN_EXCHANGE_LINK) continue;
        put_exchange_name(&name, slice_str(p->items[i].vhost), slice_str(p->items[i].name));
        struct collected *of = map_str_get(&c->exchanges, buf_slice(&name));
        if (of) of->links++;
    }
    buf_close(&name);
}

static void tell_bindings(struct worker *w, const struct collected *from)
{
    struct exchange_link *l = worker_exchange_link(w);
    struct reader r = reader_of(buf_slice(&from->items));
    worker_turn(w);
    exchange_link_set_siblings(l, from->links ? from->links - 1 : 0);
    exchange_link_bindings_begin(l);
    while (reader_left(&r)) {
        struct slice key = reader_bytes(&r, reader_be16(&r));
        struct slice arguments = reader_bytes(&r, reader_be32(&r));
        exchange_link_binding(l, key, arguments);
    }
    exchange_link_bindings_end(l);
    worker_turn(w);
}

void look_for_bindings(struct runner *r)
{
    struct collection c = {.runner = r};
    struct collected *one;
    struct buf name = {0};
    size_t at = 0;
    if (!r->bindings_stale) return;
    r->bindings_stale = false;
    name_exchanges(&c);
    count_links(&c);
    if (c.exchanges.count) shard_call_any(node_shard(r->node, 0), collect, &c);
    for (size_t i = 0; i < r->worker_count; i++) {
        const struct plan_item *item = worker_item(r->workers[i]);
        if (item->kind != PLAN_EXCHANGE_LINK) continue;
        put_exchange_name(&name, slice_str(item->vhost), slice_str(item->name));
        tell_bindings(r->workers[i], map_str_get(&c.exchanges, buf_slice(&name)));
    }
    while ((one = map_str_next(&c.exchanges, &at, NULL))) {
        buf_close(&one->name);
        buf_close(&one->items);
        mem_free(one);
    }
    map_str_close(&c.exchanges);
    buf_close(&name);
}
