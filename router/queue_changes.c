#include "router/queue_changes.h"

#include "base/check.h"
#include "router/pattern.h"
#include "router/policy_index.h"
#include "router/topology_internal.h"

/* An import changes thousands of policies before anybody reads. When it has visited a vhost's queues so many times over,
 * all of them are noted, and further changes have nothing to do. */
enum { PASSES_MAX = 4 };
#define ALL_NOTED SIZE_MAX

struct queue_changes {
    uint64_t last_serial;
    uint64_t origin; /* A cursor is this plus a serial. Raising it above all cursors makes every reader start again. */
    uint64_t reads;
    struct group_changes {
        struct ordered queues;
        uint64_t departures;
    } groups[];
};

const struct queue_record *queue_changes_next(struct topology *t, uint32_t group, uint64_t *cursor)
{
    struct queue_changes *c = t->queue_changes;
    if (group > topology_last_group(t)) return NULL;
    c->reads++;
    uint64_t serial = *cursor > c->origin ? *cursor - c->origin : 0;
    const struct queue_entry *q = ordered_next(&c->groups[group].queues, &serial);
    *cursor = c->origin + (q ? serial : c->last_serial + 1);
    return q ? &q->base : NULL;
}

uint64_t queue_changes_departures(const struct topology *t, uint32_t group)
{
    const struct queue_changes *c = t->queue_changes;
    return c->origin + (group <= topology_last_group(t) ? c->groups[group].departures : 0);
}

void queue_changes_open(struct topology *t)
{
    t->queue_changes = mem_zalloc(sizeof(struct queue_changes) + ((topology_last_group(t) + 1) * sizeof(struct group_changes)));
}

void queue_changes_close(struct topology *t)
{
    for (uint32_t group = 0; group <= topology_last_group(t); group++) mem_free(t->queue_changes->groups[group].queues.items);
    mem_free(t->queue_changes);
}

/* This is above every cursor and every count of departures. */
static uint64_t next_origin(const struct queue_changes *c)
{
    return c->origin + c->last_serial + 1;
}

void queue_changes_continue(struct topology *t, const struct topology *old)
{
    t->queue_changes->origin = next_origin(old->queue_changes);
}

void queue_changes_note_all(struct topology *t)
{
    t->queue_changes->origin = next_origin(t->queue_changes);
}

static struct group_changes *group_of(const struct topology *t, const struct queue_entry *q)
{
    CHECK(q->base.group <= topology_last_group(t));
    return &t->queue_changes->groups[q->base.group];
}

void queue_changes_add(struct topology *t, struct queue_entry *q)
{
    q->change_serial = ++t->queue_changes->last_serial;
    ordered_add(&group_of(t, q)->queues, q->change_serial, q);
}

void queue_changes_remove(struct topology *t, struct queue_entry *q)
{
    ordered_remove(&group_of(t, q)->queues, q->change_serial);
    group_of(t, q)->departures++;
}

static void note(struct topology *t, struct queue_entry *q)
{
    ordered_remove(&group_of(t, q)->queues, q->change_serial);
    queue_changes_add(t, q);
}

void queue_changes_note(struct topology *t, const struct queue_record *queue)
{
    if (queue) note(t, map_u64_get(&t->queues_by_id, queue->id));
}

struct search {
    struct topology *topology;
    struct vhost *vhost;
    struct policy *policy; /* NULL: Every name matches. */
};

static bool may_match(struct policy *policy, struct slice name)
{
    const struct pattern *pattern = policy_pattern(policy);
    return pattern && pattern_may_match(pattern, name);
}

static void note_matches(void *arg, struct slice prefix)
{
    const struct search *s = arg;
    const struct sorted_set *names = &s->vhost->queue_names;
    struct sorted_cursor at = sorted_set_seek(names, prefix);
    for (struct slice *name; (name = sorted_set_next(names, &at)); s->vhost->visited_queues++) {
        if (name->size < prefix.size || !slice_equal(slice_of(name->data, prefix.size), prefix)) break;
        if (!s->policy || may_match(s->policy, *name)) note(s->topology, LIST_ITEM(name, struct queue_entry, base.name));
    }
}

void queue_changes_note_policy(struct topology *t, const struct registry_item *policy)
{
    struct search search = {t, vhost_find(t, policy->vhost), policy_index_get(t, policy)};
    struct vhost *v = search.vhost;
    CHECK(v);
    if (v->visited_since_read != t->queue_changes->reads) v->visited_queues = 0;
    v->visited_since_read = t->queue_changes->reads;
    if (search.policy->targets == EXCHANGES || v->visited_queues == ALL_NOTED) return;
    if (v->visited_queues <= PASSES_MAX * v->queues.count) {
        policy_visit_prefixes(search.policy, note_matches, &search);
        return;
    }
    search.policy = NULL;
    note_matches(&search, slice_str(""));
    v->visited_queues = ALL_NOTED;
}
