/* The assignors `uniform` and `range`, which choose each partition's target. Their results are replicated behaviour. */
#include "node/queue/machine/kafka/ownership.h"

enum { BALANCING_PASSES_MAX = 16 }; /* Only a long chain of different subscriptions needs more than two. */

struct subscribers {
    struct kafka_member **items;
    uint32_t count;
    uint32_t next, lowest_load; /* for least_loaded() */
};

static struct subscribers subscribers_of(const struct kafka_assigned_topic *topic)
{
    return (struct subscribers){(struct kafka_member **)topic->subscribers.data,
                                (uint32_t)(topic->subscribers.size / sizeof(struct kafka_member *))};
}

static void subscribe(const struct kafka_group *g, struct kafka_member *member)
{
    struct kafka_subscription s = kafka_subscription_open(kafka_member_preference(member).metadata);
    while (kafka_subscription_next(&s)) {
        struct kafka_assigned_topic *topic = kafka_topic_of(g, s.topic);
        struct subscribers known = topic ? subscribers_of(topic) : (struct subscribers){0};
        if (topic && (!known.count || known.items[known.count - 1] != member))
            buf_put(&topic->subscribers, (const void *)&member, sizeof(struct kafka_member *));
    }
}

/* Static members are ordered by their instance IDs, so that a restart does not change their ranges. */
static void collect_subscribers(const struct kafka_group *g)
{
    struct sorted_cursor at = {0};
    for (struct slice *key; (key = sorted_set_next(&g->instances, &at));)
        subscribe(g, LIST_ITEM(key, struct kafka_member, instance));
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (!member->instance.size) subscribe(g, member);
    }
}

/* --- range --- */

/* Topics with the same subscribers and the same number of partitions are divided in the same way. */
static void assign_ranges(struct kafka_assigned_topic *topic)
{
    struct subscribers s = subscribers_of(topic);
    uint32_t next = 0;
    for (uint32_t i = 0; i < s.count; i++)
        for (uint32_t n = (topic->present / s.count) + (i < topic->present % s.count); n; n--)
            topic->partitions[next++].target = s.items[i];
    while (next < topic->count) topic->partitions[next++].target = NULL;
}

/* --- uniform --- */

/* Keeps the targets that are still possible, and counts them. Returns the number of partitions that need a target. */
static uint32_t keep_targets(const struct kafka_group *g)
{
    uint32_t total = 0;
    KAFKA_FOR(kafka_member, member, &g->members) member->load = 0;
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) {
        struct subscribers s = subscribers_of(topic);
        for (uint32_t i = 0; i < s.count; i++) s.items[i]->is_subscriber = true;
        for (uint32_t i = 0; i < topic->count; i++) {
            struct kafka_partition *p = &topic->partitions[i];
            if (p->target && p->target->is_subscriber && i < topic->present) p->target->load++;
            else p->target = NULL;
        }
        for (uint32_t i = 0; i < s.count; i++) s.items[i]->is_subscriber = false;
        if (s.count) total += topic->present;
    }
    return total;
}

/* The search continues where the last one ended. That is right while no load falls below the lowest. */
static struct kafka_member *least_loaded(struct subscribers *s)
{
    for (uint32_t tried = 0; tried < s->count; tried++, s->next = (s->next + 1) % s->count)
        if (s->items[s->next]->load == s->lowest_load) return s->items[s->next];
    for (uint32_t i = 0; i < s->count; i++)
        if (s->items[i]->load < s->items[s->next]->load) s->next = i;
    s->lowest_load = s->items[s->next]->load;
    return s->items[s->next];
}

/* Gives the least loaded subscriber each partition that has no target, or whose target has more than `spared` partitions
 * and two more than that subscriber. Returns whether it has changed anything. */
static bool balance(const struct kafka_group *g, uint32_t spared)
{
    bool has_moved = false;
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) {
        struct subscribers s = subscribers_of(topic);
        for (uint32_t i = 0; i < topic->present && s.count; i++) {
            struct kafka_member **target = &topic->partitions[i].target, *least = least_loaded(&s);
            if (*target && ((*target)->load <= spared || (*target)->load <= least->load + 1)) continue;
            if (*target) (*target)->load--;
            *target = least;
            least->load++;
            has_moved = true;
        }
    }
    return has_moved;
}

/* Those above the average give first, or else a member would lose a partition only to get another. */
static void assign_uniformly(const struct kafka_group *g)
{
    uint32_t total = keep_targets(g);
    balance(g, UINT32_MAX);
    balance(g, (total + g->member_count - 1) / g->member_count);
    for (unsigned pass = 0; pass < BALANCING_PASSES_MAX && balance(g, 0); pass++) continue;
}

/* --- Both --- */

static bool prefers_ranges(const struct kafka_group *g)
{
    int lead = 0;
    KAFKA_FOR(kafka_member, member, &g->members) {
        struct slice name = kafka_member_preference(member).name;
        if (member->request.size) lead += slice_is(name, KAFKA_ASSIGNOR_RANGE) - slice_is(name, KAFKA_ASSIGNOR_UNIFORM);
    }
    return lead > 0;
}

void kafka_group_assign(struct kafka_group *g)
{
    bool uses_ranges = prefers_ranges(g);
    CHECK(g->member_count);
    kafka_text_set(&g->protocol, slice_str(uses_ranges ? KAFKA_ASSIGNOR_RANGE : KAFKA_ASSIGNOR_UNIFORM));
    collect_subscribers(g);
    if (!uses_ranges) assign_uniformly(g);
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) {
        if (uses_ranges) assign_ranges(topic);
        bool is_needed = topic->subscribers.size && topic->present;
        buf_close(&topic->subscribers);
        for (uint32_t i = 0; i < topic->count; i++) is_needed |= topic->partitions[i].owner != NULL;
        if (!is_needed) topic_at = kafka_topic_destroy(g, topic);
    }
    kafka_group_derive(g);
}
