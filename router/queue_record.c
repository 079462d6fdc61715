/* The list of queues: declare, delete, and what goes with an owner. */
#include "base/split.h"
#include "router/creator.h"
#include "router/handover.h"
#include "router/legacy.h"
#include "router/kafka_topic.h"
#include "router/members_internal.h"
#include "router/queue_arguments.h"
#include "router/queue_changes.h"
#include "router/queue_update.h"
#include "router/setting_table.h"

bool topology_is_reply_queue(struct slice name)
{
    static const char prefix[] = "amq.rabbitmq.reply-to.";
    return name.size >= sizeof prefix - 1 && !memcmp(name.data, prefix, sizeof prefix - 1);
}

static void count_reply_queue(struct topology *t, struct queue_entry *q, int difference)
{
    if (!topology_is_reply_queue(q->base.name)) return;
    t->reply_queues += (size_t)difference;
    q->vhost->reply_queues += (size_t)difference;
}

/* `difference` is 1 or -1. */
static void count_in_group(struct topology *t, struct queue_entry *q, int difference)
{
    struct vhost *v = q->vhost;
    if (difference > 0) queue_changes_add(t, q);
    else queue_changes_remove(t, q);
    t->group_queues[q->base.group] += (uint32_t)difference;
    if (q->base.is_log || q->base.group <= t->group_count) return;
    if (!v->spare_queues) v->spare_queues = mem_zalloc(t->spare_count * sizeof *v->spare_queues);
    v->spare_queues[q->base.group - t->group_count - 1] += (uint32_t)difference;
}

static void add_to_owner(struct topology *t, struct queue_entry *q)
{
    struct ordered *owned = map_u64_get(&t->owned, q->base.owner);
    if (!owned) map_u64_set(&t->owned, q->base.owner, owned = mem_zalloc(sizeof *owned));
    ordered_add(owned, q->base.id, q);
}

static void remove_from_owner(struct topology *t, const struct queue_entry *q)
{
    struct ordered *owned = map_u64_get(&t->owned, q->base.owner);
    ordered_remove(owned, q->base.id);
    if (owned->live) return;
    mem_free(owned->items);
    mem_free(map_u64_remove(&t->owned, q->base.owner));
}

void queue_set_group(struct topology *t, struct queue_entry *q, uint32_t group)
{
    count_in_group(t, q, -1);
    q->base.group = group;
    count_in_group(t, q, 1);
}

void queue_count_footprint(struct topology *t, const struct queue_entry *q, int sign)
{
    struct footprint sum = footprint_of_queue(q->base.name, q->base.arguments);
    sum.bytes += 2 * q->base.previous_arguments.size;
    footprint_count(t, q->vhost, q->creator, sum, sign);
}

struct queue_entry *queue_create(struct topology *t, struct vhost *v, const struct queue_record *what,
                                 struct slice creator)
{
    struct queue_entry *q = mem_zalloc(sizeof *q);
    q->base = *what;
    q->base.vhost = v->name;
    q->base.name = slice_keep(what->name);
    q->base.arguments = slice_keep(what->arguments);
    if (what->previous_arguments.data) q->base.previous_arguments = slice_keep(what->previous_arguments);
    q->base.is_log = queue_arguments_of_log(what->arguments);
    q->creator = slice_keep(creator);
    q->vhost = v;
    q->era = t->era;
    list_init(&q->to);
    if (q->base.exclusive) add_to_owner(t, q);
    map_str_set(&v->queues, q->base.name, q);
    sorted_set_add(&v->queue_names, &q->base.name);
    map_u64_set(&t->queues_by_id, q->base.id, q);
    ordered_add(&t->queues, q->base.id, q);
    ordered_add(&v->queue_order, q->base.id, q);
    count_reply_queue(t, q, 1);
    queue_count_footprint(t, q, 1);
    if (q->base.id > t->last_queue_id) t->last_queue_id = q->base.id;
    count_in_group(t, q, 1);
    handover_count(t, &q->base, true);
    t->version++;
    return q;
}

void queue_remove(struct topology *t, struct queue_entry *q)
{
    while (!list_empty(&q->to)) binding_remove(t, LIST_ITEM(q->to.next, struct binding_record, destination_link));
    struct registry_item config = {.kind = REGISTRY_PARAMETER,
                                   .vhost = q->base.vhost,
                                   .name = slice_str(KAFKA_CONFIG_COMPONENT),
                                   .detail = q->base.name};
    if (q->base.is_log) registry_remove(t, &config);
    if (q->base.exclusive) remove_from_owner(t, q);
    count_reply_queue(t, q, -1);
    queue_count_footprint(t, q, -1);
    map_str_remove(&q->vhost->queues, q->base.name);
    sorted_set_remove(&q->vhost->queue_names, q->base.name);
    map_u64_remove(&t->queues_by_id, q->base.id);
    ordered_remove(&t->queues, q->base.id);
    ordered_remove(&q->vhost->queue_order, q->base.id);
    count_in_group(t, q, -1);
    custody_note_deletion(t, q->base.group, q->base.id);
    if (q->base.handover.target) custody_note_deletion(t, q->base.handover.target, q->base.id);
    handover_count(t, &q->base, false);
    slice_drop(q->base.name);
    slice_drop(q->base.arguments);
    slice_drop(q->base.previous_arguments);
    slice_drop(q->creator);
    mem_free(q);
    t->version++;
}

static void locked(struct topology_result *r, struct slice name, struct slice vhost)
{
    refuse(r, 405,
           "RESOURCE_LOCKED - cannot obtain exclusive access to locked queue '%.*s' in vhost '%.*s'. It could be "
           "originally declared on another "
           "connection or the exclusive property value does not match that of the original declaration.",
           SLICE_FORMAT(name), SLICE_FORMAT(vhost));
}

static bool others(const struct queue_entry *q, uint64_t connection)
{
    return q->base.exclusive && q->base.owner != connection;
}

static bool same_arguments(const struct topology *t, struct slice arguments, const struct topology_command *c,
                           enum setting_equivalence which, struct topology_result *r)
{
    FOR_SETTINGS(row) {
        const char *const keys[] = {row->argument, NULL};
        if (row->equivalence != which || topology_level(t) < row->level) continue;
        if (!equivalent_arguments(t, r, "queue", c->name, c->vhost, keys, c->arguments, arguments)) return false;
    }
    return true;
}

bool queue_update_is_equivalent(const struct topology *t, struct slice given, struct slice arguments)
{
    struct topology_command c = {.vhost = slice_str(""), .name = slice_str(""), .arguments = given};
    return same_arguments(t, arguments, &c, COMPARE_ALWAYS, &(struct topology_result){0});
}

static bool same_queue(const struct topology *t, const struct queue_entry *q, const struct topology_command *c,
                       struct topology_result *r)
{
    bool typed = c->compares_labels || (topology_level(t) >= LEVEL_OF_STREAMS &&
                                        q->base.is_log != queue_arguments_of_log(c->arguments));
    if (q->base.exclusive != c->exclusive) {
        locked(r, c->name, c->vhost);
        return false;
    }
    if (!equivalent_flag(r, "queue", c->name, c->vhost, "durable", c->durable, q->base.durable) ||
        !equivalent_flag(r, "queue", c->name, c->vhost, "auto_delete", c->auto_delete, q->base.auto_delete))
        return false;
    struct slice current = q->base.arguments, previous = q->base.previous_arguments;
    struct topology_result ignored;
    if (previous.data && same_arguments(t, previous, c, COMPARE_ALWAYS, &ignored) &&
        (!typed || same_arguments(t, previous, c, COMPARE_IF_STRICT, &ignored)))
        return true;
    return same_arguments(t, current, c, COMPARE_ALWAYS, r) && (!typed || same_arguments(t, current, c, COMPARE_IF_STRICT, r));
}

uint32_t topology_group_queues(const struct topology *t, uint32_t group)
{
    return group <= t->group_count + t->spare_count ? t->group_queues[group] : 0;
}

uint32_t topology_emptiest_group(const struct topology *t, bool (*fits)(void *arg, uint32_t group), void *arg)
{
    uint32_t best = 0;
    for (uint32_t g = 1; g <= t->group_count; g++)
        if ((!fits || fits(arg, g)) && (!best || t->group_queues[g] < t->group_queues[best])) best = g;
    return best;
}

bool queue_is_of_mqtt_session(const struct topology *t, struct slice name)
{
    struct slice suffix = slice_str(TOPOLOGY_MQTT_QUEUE_SUFFIX);
    return topology_level(t) >= LEVEL_OF_MQTT && split_prefix(&name, TOPOLOGY_MQTT_QUEUE_PREFIX) &&
           name.size > suffix.size && slice_equal(slice_of(name.data + name.size - suffix.size, suffix.size), suffix);
}

void queue_declare(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct vhost *v = vhost_find(t, c->vhost);
    struct queue_settings arguments;
    if (!v) {
        refuse(r, 530, "NOT_ALLOWED - vhost %.*s not found", SLICE_FORMAT(c->vhost));
        return;
    }
    struct queue_entry *q = map_str_get(&v->queues, c->name);
    if (q) {
        r->queue_id = q->base.id;
        r->group = q->base.group;
        if (others(q, c->connection)) locked(r, c->name, c->vhost);
        else if (same_queue(t, q, c, r)) life_renew(t, q->base.durable, &q->era, change, r);
        return;
    }
    int64_t limit = registry_limit(t, REGISTRY_VHOST_LIMIT, c->vhost, slice_str("max-queues"), (struct slice){0});
    bool counts = limit >= 0 && !topology_is_reply_queue(c->name);
    if (counts && v->queues.count - v->reply_queues >= (uint64_t)limit) {
        refuse(r, 406,
               "PRECONDITION_FAILED - cannot declare queue '%.*s': queue limit in vhost '%.*s' (%lld) is reached",
               SLICE_FORMAT(c->name), SLICE_FORMAT(c->vhost), (long long)limit);
        return;
    }
    if (!queue_arguments_decode(c->arguments, &arguments, r)) return;
    struct queue_record wishes = {.vhost = v->name, .name = c->name, .arguments = c->arguments};
    struct replica_wish wish;
    bool founds;
    replica_wish_of_queue(t, &wishes, &wish);
    r->created = true;
    uint32_t given = c->group ? c->group : topology_group_for_partition(t, &wishes, &wish, c->avoided_spares);
    r->group = topology_group_for(t, &wish, given, c->avoided_spares, &founds);
    if (queue_is_of_mqtt_session(t, c->name)) {
        r->group = topology_home_group(t, c->vhost, c->name);
        founds = false;
    }
    if (!change) return;
    if (founds) placed_classify(t, r->group, &wish);
    struct queue_record record = {.id = t->last_queue_id + 1,
                                  .group = r->group,
                                  .name = c->name,
                                  .durable = c->durable,
                                  .exclusive = c->exclusive,
                                  .auto_delete = c->auto_delete,
                                  .owner = c->exclusive ? c->connection : 0,
                                  .arguments = c->arguments};
    r->queue_id = queue_create(t, v, &record, creator_to_record(t, c->source))->base.id;
}

void queue_delete(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct vhost *v = vhost_find(t, c->vhost);
    struct queue_entry *q = c->queue_id ? map_u64_get(&t->queues_by_id, c->queue_id)
                            : v         ? map_str_get(&v->queues, c->name)
                                        : NULL;
    if (!q) return; /* deleting what is not there succeeds */
    if (others(q, c->connection) && !c->queue_id) {
        locked(r, c->name, c->vhost);
        return;
    }
    r->queue_id = q->base.id;
    r->group = q->base.group;
    if (change) queue_remove(t, q);
}

/* Leaders learn of it as of a policy, and are waited for like that: from the answer on it counts for all. */
void queue_pause(struct topology *t, const struct topology_command *c, bool change, struct topology_result *r)
{
    struct vhost *v = vhost_find(t, c->vhost);
    struct queue_entry *q = v && !topology_is_reply_queue(c->name) ? map_str_get(&v->queues, c->name) : NULL;
    if (!q) {
        refuse(r, 404, "NOT_FOUND - no queue '%.*s' in vhost '%.*s'", SLICE_FORMAT(c->name), SLICE_FORMAT(c->vhost));
        return;
    }
    r->queue_id = q->base.id;
    r->group = q->base.group;
    uint8_t paused = (uint8_t)((q->base.paused | c->node) & ~c->epoch & PAUSE_BOTH);
    if (!change || paused == q->base.paused) return;
    q->base.paused = paused;
    queue_changes_note(t, &q->base);
    policy_changed_for_noted(t);
}

static bool is_of_ended_life(const struct topology_command *c, uint64_t owner)
{
    return owner >> 56 == c->node && (owner >> 32 & 0xffffff) <= c->epoch; /* as in a port's id */
}

void owners_gone(struct topology *t, const struct topology_command *c, bool change)
{
    struct queue_entry *q;
    uint64_t cursor = 0;
    if (!change) return;
    if (c->connection) {
        for (struct ordered *owned; (owned = map_u64_get(&t->owned, c->connection));) queue_remove(t, ordered_next(owned, &cursor));
        return;
    }
    while (t->owned.count && (q = ordered_next(&t->queues, &cursor)))
        if (q->base.exclusive && is_of_ended_life(c, q->base.owner)) queue_remove(t, q);
    life_gone(t, c->node, c->epoch);
}
