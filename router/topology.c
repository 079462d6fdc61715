/* The topology's life, lookups and walks. */
#include "base/bisect.h"
#include "router/handover.h"
#include "router/kafka_config.h"
#include "router/site.h"
#include "router/topology_internal.h"

#include "base/check.h"
#include "router/policy_index.h"
#include "router/queue_changes.h"
#include "router/queue_update.h"
#include "router/skipped_ids.h"

struct slice slice_keep(struct slice s)
{
    return slice_of(mem_slice_dup(s), s.size);
}

void slice_drop(struct slice s)
{
    mem_free((void *)s.data);
}

/* --- records in order --- */

static size_t ordered_find(const struct ordered *o, uint64_t serial)
{
    return BISECT(i, 0, o->count, o->items[i].serial < serial);
}

void ordered_add(struct ordered *o, uint64_t serial, void *record)
{
    CHECK(!o->count || o->items[o->count - 1].serial < serial);
    o->items = mem_grow(o->items, &o->capacity, o->count + 1, sizeof *o->items);
    o->items[o->count++] = (struct ordered_item){serial, record};
    o->live++;
}

void ordered_remove(struct ordered *o, uint64_t serial)
{
    size_t at = ordered_find(o, serial);
    CHECK(at < o->count && o->items[at].serial == serial && o->items[at].record);
    o->items[at].record = NULL;
    o->live--;
    if (o->count < 64 || o->live * 2 > o->count) return;
    size_t to = 0;
    for (size_t i = 0; i < o->count; i++)
        if (o->items[i].record) o->items[to++] = o->items[i];
    o->count = to;
}

/* `cursor` is the serial to go on from. */
void *ordered_next(const struct ordered *o, uint64_t *cursor)
{
    for (size_t at = ordered_find(o, *cursor); at < o->count; at++) {
        if (!o->items[at].record) continue;
        *cursor = o->items[at].serial + 1;
        return o->items[at].record;
    }
    *cursor = UINT64_MAX;
    return NULL;
}

/* --- life --- */

struct topology *topology_create(uint32_t group_count)
{
    return topology_create_with_spare(group_count, 0);
}

struct topology *topology_create_with_spare(uint32_t group_count, uint32_t spare_count)
{
    struct topology *t = mem_zalloc(sizeof *t);
    t->group_count = group_count ? group_count : 1;
    t->spare_count = spare_count;
    t->version = 1;
    t->group_queues = mem_zalloc((t->group_count + spare_count + 1) * sizeof *t->group_queues);
    t->registry_version = t->policy_version = 1;
    t->policies = policy_index_create();
    queue_changes_open(t);
    t->site = mem_zalloc(sizeof *t->site);
    t->members = members_create(t->group_count + spare_count);
    vhost_create_predeclared(t, slice_str("/"));
    registry_put(t, &(struct registry_item){.name = slice_str("/"), .value = slice_str("{}")});
    return t;
}

void topology_clear(struct topology *t)
{
    uint64_t cursor = 0;
    void *record;
    while ((record = ordered_next(&t->queues, &cursor))) queue_remove(t, record);
    for (cursor = 0; (record = ordered_next(&t->exchanges, &cursor));) exchange_remove(t, record);
    for (cursor = 0; (record = ordered_next(&t->vhost_order, &cursor));) vhost_free(t, record);
    registry_close(t);
    struct ordered *all[] = {&t->queues, &t->exchanges, &t->bindings, &t->vhost_order};
    for (size_t i = 0; i < 4; i++) {
        mem_free(all[i]->items);
        *all[i] = (struct ordered){0};
    }
    map_u64_close(&t->queues_by_id);
    map_u64_close(&t->owned);
    map_str_close(&t->vhosts);
    t->serial = 0;
}

void topology_destroy(struct topology *t)
{
    topology_clear(t);
    policy_index_destroy(t->policies);
    queue_changes_close(t);
    members_destroy(t->members);
    mem_free(t->site);
    mem_free(t->group_queues);
    mem_free(t->pending);
    mem_free(t);
}

/* --- commands --- */

static void carry_out(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    *r = (struct topology_result){0};
    if (!site_permits(t, c, r)) return;
    switch (c->type) {
    case TOPOLOGY_EXCHANGE_DECLARE:
        exchange_declare(t, c, change, r);
        break;
    case TOPOLOGY_EXCHANGE_DELETE:
        exchange_delete(t, c, change, r);
        break;
    case TOPOLOGY_QUEUE_DECLARE:
        queue_declare(t, c, change, r);
        break;
    case TOPOLOGY_QUEUE_DELETE:
        queue_delete(t, c, change, r);
        break;
    case TOPOLOGY_QUEUE_ARGUMENTS:
        queue_update_apply(t, c, change, r);
        break;
    case TOPOLOGY_BIND:
        binding_declare(t, c, change, r);
        if (change && r->created) kafka_config_inherit(t, c);
        break;
    case TOPOLOGY_UNBIND:
        binding_delete(t, c, change, r);
        break;
    case TOPOLOGY_OWNERS_GONE:
        owners_gone(t, c, change);
        break;
    case TOPOLOGY_SET:
        registry_set(t, c, change, r);
        break;
    case TOPOLOGY_CLEAR:
        registry_clear(t, c, change, r);
        break;
    case TOPOLOGY_SEED:
        registry_seed(t, c, change, r);
        break;
    case TOPOLOGY_MEMBERS:
        members_change(t, c, change, r);
        break;
    case TOPOLOGY_ALIVE:
        life_seen(t, c, change);
        break;
    case TOPOLOGY_PAUSE:
        queue_pause(t, c, change, r);
        break;
    case TOPOLOGY_SITE:
        site_change(t, c, change, r);
        break;
    case TOPOLOGY_HANDOVER:
        handover_change(t, c, change, r);
        break;
    case TOPOLOGY_SKIP_IDS:
        if (change) skipped_ids_apply(t, c);
        break;
    default:
        refuse(r, 540, "NOT_IMPLEMENTED - unknown topology change");
        break;
    }
}

void topology_apply(struct topology *t, uint64_t index, const struct topology_command *c,
                    struct topology_result *result)
{
    uint64_t policies = t->policy_version;
    carry_out(t, c, true, result);
    bindings_follow_level(t);
    if (!result->reply_code && t->policy_version != policies) t->policy_index = index;
    if (!result->reply_code) t->index = index;
}

void topology_examine(struct topology *t, const struct topology_command *c, struct topology_result *result)
{
    carry_out(t, c, false, result);
}

/* --- lookups --- */

uint64_t topology_index(const struct topology *t)
{
    return t->index;
}

uint64_t topology_version(const struct topology *t)
{
    return t->version;
}

uint64_t topology_last_queue_id(const struct topology *t)
{
    return t->last_queue_id;
}

bool topology_has_vhost(const struct topology *t, struct slice vhost)
{
    return vhost_find(t, vhost) != NULL;
}

const struct exchange *topology_exchange(const struct topology *t, struct slice vhost, struct slice name)
{
    struct vhost *v = vhost_find(t, vhost);
    struct exchange_record *x = v ? map_str_get(&v->exchanges, name) : NULL;
    return x ? &x->base : NULL;
}

uint64_t topology_policy_index(const struct topology *t)
{
    return t->policy_index;
}

bool topology_exchange_id(const struct topology *t, struct slice vhost, struct slice name, uint64_t *id)
{
    struct vhost *v = vhost_find(t, vhost);
    struct exchange_record *x = v ? map_str_get(&v->exchanges, name) : NULL;
    *id = x ? x->id : t->last_exchange_id + 1;
    return x != NULL;
}

uint64_t topology_vhost_id(const struct topology *t, struct slice vhost)
{
    uint64_t id;
    return topology_exchange_id(t, vhost, slice_str(""), &id) ? id : 0;
}

const struct queue_record *topology_queue(const struct topology *t, struct slice vhost, struct slice name)
{
    struct vhost *v = vhost_find(t, vhost);
    struct queue_entry *q = v ? map_str_get(&v->queues, name) : NULL;
    return q ? &q->base : NULL;
}

const struct queue_record *topology_queue_by_id(const struct topology *t, uint64_t id)
{
    struct queue_entry *q = map_u64_get(&t->queues_by_id, id);
    return q ? &q->base : NULL;
}

size_t topology_queue_count(const struct topology *t)
{
    return t->queues.live - t->reply_queues;
}

size_t topology_exchange_count(const struct topology *t)
{
    return t->exchanges.live;
}

const struct queue_record *topology_next_queue(const struct topology *t, uint64_t *cursor)
{
    struct queue_entry *q = ordered_next(&t->queues, cursor);
    return q ? &q->base : NULL;
}

const struct exchange *topology_next_exchange(const struct topology *t, uint64_t *cursor)
{
    struct exchange_record *x = ordered_next(&t->exchanges, cursor);
    return x ? &x->base : NULL;
}

bool topology_next_binding(const struct topology *t, uint64_t *cursor, struct binding *out)
{
    struct binding_record *b = ordered_next(&t->bindings, cursor);
    if (!b) return false;
    *out = (struct binding){.vhost = b->source->vhost->name,
                            .source = b->source->base.name,
                            .destination = b->to_queue ? b->to_queue->base.name : b->to_exchange->base.name,
                            .to_exchange = b->to_exchange != NULL,
                            .routing_key = b->routing_key,
                            .arguments = b->arguments};
    return true;
}

const struct queue_record *topology_next_owned(const struct topology *t, uint64_t connection, uint64_t *cursor)
{
    const struct ordered *owned = map_u64_get(&t->owned, connection);
    const struct queue_entry *q = owned ? ordered_next(owned, cursor) : NULL;
    return q ? &q->base : NULL;
}
