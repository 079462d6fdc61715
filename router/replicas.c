#include "router/replicas.h"

#include "base/check.h"
#include "base/field_table.h"
#include "router/custody.h"
#include "router/legacy.h"
#include "router/members_internal.h"
#include "router/partition_siblings.h"
#include "router/policy.h"
#include "router/setting_table.h"

enum {
    CLASS_QUEUES = 4,    /* queues in each group of a class before it gets another group ... */
    CLASS_GROUPS_MAX = 8 /* ... up to so many, so that one wish for all queues does not put all into one group */
};
/* A stream never changes its group, so a topic can use only as many nodes as it has groups. Its partitions therefore take
 * a spare group each, until only so many are left for other classes. Twelve groups give each of nine nodes a leader and
 * four replicas, and divide evenly among three, four and six. */
enum { SPARE_GROUPS_KEPT = 4 };
/* A class without any group does not get the placement that it requests, so no other class grows into the last ones. */
enum { SPARE_GROUPS_FOR_NEW_CLASSES = 2 };

/* --- what a queue wants --- */

static uint8_t copies(int64_t count)
{
    return (uint8_t)(count < 0 ? 0 : count > PLACED_MAX ? PLACED_MAX : count);
}

static void at_least(struct replica_wish *wish, int64_t count)
{
    if (copies(count) > wish->count) wish->count = copies(count);
}

static void of_arguments(struct slice arguments, const struct policy_match *policy, struct replica_wish *wish)
{
    struct table_value v;
    FOR_SETTINGS(row) {
        if (row->merge != MERGE_MOST_REPLICAS) continue;
        if (table_find(arguments, slice_str(row->argument), &v) && table_value_is_integer(&v))
            at_least(wish, v.integer);
        if (row->key) at_least(wish, json_integer_value(policy_key_value(policy, row->key)));
    }
}

static void of_nodes(const struct topology *t, const json_t *names, struct replica_wish *wish)
{
    const json_t *name;
    size_t i;
    json_array_foreach((json_t *)names, i, name)
    {
        uint8_t node = json_is_string(name) ? topology_member_by_name(t, slice_str(json_string_value(name))) : 0;
        if (node && !(wish->nodes >> node & 1) && wish->count < PLACED_MAX) {
            wish->nodes |= UINT64_C(1) << node;
            wish->count++;
        }
    }
    /* A list of several nodes does not become a request for one copy when nodes are replaced under other names.
     * Two replicas would tolerate no failure. */
    if (wish->count == 1 && json_array_size(names) > 1 && topology_level(t) >= LEVEL_OF_SAFE_SHRINK)
        wish->count = 3;
}

/* A mirrored queue of two went on with one; of two Raft replicas neither goes on alone. So two copies that can lose
 * one are three. */
static void of_ha_mode(const struct topology *t, const struct policy_match *policy, struct replica_wish *wish)
{
    const char *mode = json_string_value(policy_key_value(policy, "ha-mode"));
    const json_t *params = policy_key_value(policy, "ha-params");
    if (!mode) return;
    if (!strcmp(mode, "all")) wish->count = REPLICAS_ALL;
    else if (!strcmp(mode, "nodes")) of_nodes(t, params, wish);
    else if (json_integer_value(params) == 2) wish->count = 3;
    else at_least(wish, json_integer_value(params));
}

static void of_tag(struct slice arguments, const struct policy_match *policy, struct replica_wish *wish)
{
    struct table_value v;
    const char *of_policy = json_string_value(policy_key_value(policy, "member-placement-tag"));
    struct slice tag = slice_str(of_policy ? of_policy : "");
    if (table_find(arguments, slice_str("x-member-placement-tag"), &v) && v.type == 'S') tag = v.bytes;
    if (tag.size && tag.size <= MEMBER_TAG_MAX && !memchr(tag.data, 0, tag.size)) memcpy(wish->tag, tag.data, tag.size);
}

void replica_wish_of_queue(const struct topology *t, const struct queue_record *queue, struct replica_wish *wish)
{
    memset(wish, 0, sizeof *wish);
    wish->logs = queue_arguments_of_log(queue->arguments);
    struct policy_match policy = {0};
    if (registry_count(t, REGISTRY_POLICY) + registry_count(t, REGISTRY_OPERATOR_POLICY) > 0)
        policy_of_replicas(t, queue, &policy);
    else if (!queue->arguments.size) return;
    of_arguments(queue->arguments, &policy, wish);
    if (!wish->count) of_ha_mode(t, &policy, wish);
    of_tag(queue->arguments, &policy, wish);
}

static uint8_t bits(uint64_t nodes)
{
    uint8_t count = 0;
    for (; nodes; nodes &= nodes - 1) count++;
    return count;
}

void replica_wish_add(struct replica_wish *all, const struct replica_wish *one)
{
    all->nodes |= one->nodes;
    if (one->count > all->count) all->count = one->count;
    if (bits(all->nodes) > all->count) all->count = bits(all->nodes);
    if (!*all->tag) memcpy(all->tag, one->tag, sizeof all->tag);
}

/* --- where it goes --- */

/* What is no more than every group gives, now that the cluster has so many members. */
static bool is_usual(const struct topology *t, const struct replica_wish *wish)
{
    uint32_t members = 0, usual = topology_usual_replicas(t);
    if (wish->nodes || *wish->tag || wish->logs) return false;
    if (wish->count == REPLICAS_USUAL) return true;
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) members += member_counts(topology_member(t, node));
    if (!usual || !members) return false; /* a new cluster that has not written down what is usual */
    return (wish->count < members ? wish->count : members) == (usual < members ? usual : members);
}

static bool is_of_class(const struct topology *t, uint32_t group, const struct replica_wish *wish)
{
    const struct replica_wish *class = topology_class(t, group);
    return class && class->logs == wish->logs && class->count == wish->count && class->nodes == wish->nodes && !strcmp(class->tag, wish->tag);
}

uint32_t topology_last_group(const struct topology *t)
{
    return t->group_count + t->spare_count;
}

static bool is_unused(const struct topology *t, uint32_t group)
{
    return group > t->group_count && group <= topology_last_group(t) && !t->group_queues[group] &&
           !topology_class(t, group);
}

static uint32_t unused_group(const struct topology *t)
{
    for (uint32_t g = t->group_count + 1; g <= topology_last_group(t); g++)
        if (is_unused(t, g)) return g;
    return 0;
}

static bool is_empty(const struct topology *t, uint32_t group)
{
    return group > t->group_count && group <= topology_last_group(t) && !t->group_queues[group];
}

static uint32_t count_empty_groups(const struct topology *t)
{
    uint32_t count = 0;
    for (uint32_t g = t->group_count + 1; g <= topology_last_group(t); g++) count += is_empty(t, g);
    return count;
}

/* Returns whether a class with `count` groups may take another one to spread its queues. */
static bool class_may_grow(const struct topology *t, uint32_t count)
{
    if (count >= CLASS_GROUPS_MAX) return false;
    return topology_level(t) < LEVEL_OF_VERSION_1_2 || count_empty_groups(t) > SPARE_GROUPS_FOR_NEW_CLASSES;
}

/* A spare group nobody lives in: rather one that was never used, and has not to be moved first. */
static uint32_t free_group(const struct topology *t, bool (*fits)(void *arg, uint32_t group), void *arg)
{
    uint32_t found = unused_group(t);
    for (uint32_t g = topology_last_group(t); g > t->group_count && !found; g--)
        if (is_empty(t, g) && (!fits || fits(arg, g))) found = g;
    return found;
}

/* The emptiest of the class; 0: none. */
static uint32_t emptiest_of_class(const struct topology *t, const struct replica_wish *wish,
                                  bool (*fits)(void *arg, uint32_t group), void *arg, uint32_t *count)
{
    uint32_t best = 0;
    *count = 0;
    for (uint32_t g = t->group_count + 1; g <= topology_last_group(t); g++) {
        if (!is_of_class(t, g, wish) || (fits && !fits(arg, g))) continue;
        ++*count;
        if (!best || t->group_queues[g] < t->group_queues[best]) best = g;
    }
    return best;
}

bool topology_wants_usual(const struct topology *t, const struct queue_record *queue)
{
    struct replica_wish wish;
    replica_wish_of_queue(t, queue, &wish);
    return is_usual(t, &wish);
}

bool topology_group_is_too_small(const struct topology *t, uint32_t group, const struct replica_wish *wish)
{
    if (group <= t->group_count || topology_placed(t, group)->count != 1 || wish->count == 1) return false;
    /* The meta group is on all servers, and the other usual groups have the default number of replicas. */
    if (wish->count != REPLICAS_USUAL) return topology_placed(t, 0)->count > 1;
    for (uint32_t usual = 1; usual <= t->group_count; usual++)
        if (topology_placed(t, usual)->count > 1) return true;
    return false;
}

static bool is_unborn(const struct topology *t, uint32_t group)
{
    return group > t->group_count && !topology_placed(t, group)->count;
}

uint64_t topology_avoided_spares(const struct topology *t, bool (*fits)(void *arg, uint32_t group), void *arg)
{
    uint64_t avoided = 0;
    CHECK(t->spare_count <= 64);
    for (uint32_t i = 0, g = t->group_count + 1; i < t->spare_count; i++, g++)
        if (!is_unborn(t, g) && !fits(arg, g)) avoided |= UINT64_C(1) << i;
    return avoided;
}

struct avoided_spares {
    uint32_t first_group;
    uint64_t bits;
};

static bool is_not_avoided(void *arg, uint32_t group)
{
    const struct avoided_spares *avoided = arg;
    return !(avoided->bits >> (group - avoided->first_group) & 1);
}

/* A node can be forgotten although an empty group needs it for its majority. That group never has a leader again, which
 * the node that takes a declare may not know. */
static bool may_be_abandoned(const struct topology *t, uint32_t group)
{
    if (topology_level(t) < LEVEL_OF_VERSION_1 || !is_empty(t, group)) return false;
    uint64_t nodes = custody_nodes(t, group);
    for (uint8_t node = 1; node < MEMBERS_MAX; node++)
        if (nodes >> node & 1 && topology_member(t, node)->state == MEMBER_GONE) return true;
    return false;
}

uint32_t topology_group_for(const struct topology *t, const struct replica_wish *wish, uint32_t given,
                            uint64_t avoided_spares, bool *founds)
{
    struct avoided_spares avoided = {t->group_count + 1, avoided_spares};
    uint32_t count;
    *founds = false;
    if (is_usual(t, wish)) return given && given <= t->group_count ? given : topology_emptiest_group(t, NULL, NULL);
    for (uint32_t i = 0; i < t->spare_count; i++)
        if (may_be_abandoned(t, avoided.first_group + i)) avoided.bits |= UINT64_C(1) << i;
    if (may_be_abandoned(t, given)) given = 0;
    if (given && (given <= t->group_count || is_of_class(t, given, wish))) return given;
    *founds = is_empty(t, given);
    if (*founds) return given;
    uint32_t best = emptiest_of_class(t, wish, is_not_avoided, &avoided, &count);
    bool full = !best || (t->group_queues[best] >= CLASS_QUEUES && class_may_grow(t, count));
    uint32_t another = full ? free_group(t, is_not_avoided, &avoided) : 0;
    *founds = another != 0;
    if (another) return another;
    return best ? best : topology_emptiest_group(t, NULL, NULL); /* its group grows for it */
}

/* --- partitions --- */

/* Returns the node that is meant to lead the group, or 0 if the group has not been placed yet. */
static uint8_t planned_leader(const struct topology *t, uint32_t group)
{
    const struct placed *placed = topology_placed(t, group);
    if (topology_order(t, group)->leader) return topology_order(t, group)->leader;
    return placed->count ? placed->nodes[0] : 0;
}

enum { HAS_SIBLING = 1 << 30 }; /* in the crowding of a group, so that all groups without a sibling come first */

/* Counts the siblings that have the group's leader and, with less weight, those in the group itself. */
static uint32_t crowding(const struct topology *t, uint32_t group, const struct partition_siblings *siblings)
{
    uint32_t on_node = 0, in_group = 0;
    uint8_t leader = planned_leader(t, group);
    for (uint32_t i = 0; i < siblings->count; i++) {
        in_group += siblings->groups[i] == group;
        on_node += siblings->groups[i] == group || (leader && planned_leader(t, siblings->groups[i]) == leader);
    }
    bool is_last = in_group && topology_level(t) >= LEVEL_OF_VERSION_1_2;
    return (is_last ? HAS_SIBLING : 0) + on_node * (siblings->count + 1) + in_group;
}

uint32_t topology_group_for_partition(const struct topology *t, const struct queue_record *queue,
                                      const struct replica_wish *wish, uint64_t avoided_spares)
{
    struct avoided_spares avoided = {t->group_count + 1, avoided_spares};
    struct partition_siblings siblings = {0};
    uint32_t best = 0, least = UINT32_MAX, count = 0;
    if (wish->logs && topology_level(t) >= LEVEL_OF_VERSION_1) partition_siblings_find(t, queue, &siblings);
    for (uint32_t g = avoided.first_group; siblings.count && g <= topology_last_group(t); g++) {
        if (!is_of_class(t, g, wish)) continue;
        count++;
        if (!is_not_avoided(&avoided, g) || may_be_abandoned(t, g)) continue;
        uint32_t crowd = crowding(t, g, &siblings);
        if (crowd > least || (crowd == least && t->group_queues[g] >= t->group_queues[best])) continue;
        best = g;
        least = crowd;
    }
    if (!best) return 0;
    bool lacks_leaders = least && count < topology_placed(t, 0)->count; /* The meta group is on all servers. */
    bool class_grows = class_may_grow(t, count) && (lacks_leaders || t->group_queues[best] >= CLASS_QUEUES);
    if (!class_grows && !(least & HAS_SIBLING && count_empty_groups(t) > SPARE_GROUPS_KEPT)) return best;
    uint32_t another = free_group(t, is_not_avoided, &avoided);
    return another ? another : best;
}

/* --- groups without a leader --- */

static bool all_usual_groups_fit(const struct topology *t, bool (*fits)(void *arg, uint32_t group), void *arg)
{
    for (uint32_t g = 1; g <= t->group_count; g++)
        if (!fits(arg, g)) return false;
    return true;
}

uint32_t topology_group_instead(const struct topology *t, const struct queue_record *queue,
                                bool (*fits)(void *arg, uint32_t group), void *arg)
{
    struct replica_wish wish;
    uint32_t count;
    bool founds;
    replica_wish_of_queue(t, queue, &wish);
    uint32_t usual = topology_group_for(t, &wish, 0, topology_avoided_spares(t, fits, arg), &founds);
    if (!usual || is_unborn(t, usual)) return 0;
    /* The topology chooses again when it applies the declare. By then, another group may be the emptiest. */
    if (fits(arg, usual)) return usual <= t->group_count && !all_usual_groups_fit(t, fits, arg) ? usual : 0;
    if (usual <= t->group_count) return topology_emptiest_group(t, fits, arg);
    uint32_t best = emptiest_of_class(t, &wish, fits, arg, &count);
    if (!best) best = free_group(t, fits, arg);
    return best ? best : topology_emptiest_group(t, fits, arg); /* it grows */
}
