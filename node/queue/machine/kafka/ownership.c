/* Who owns a partition, and how it passes to another member. */
#include "node/queue/machine/kafka/ownership.h"

/* --- Topics --- */

struct kafka_assigned_topic *kafka_topic_of(const struct kafka_group *g, struct slice name)
{
    return (struct kafka_assigned_topic *)sorted_set_find(&g->topics, name);
}

struct kafka_partition *kafka_partition_of(const struct kafka_group *g, struct slice topic, uint32_t partition)
{
    const struct kafka_assigned_topic *found = kafka_topic_of(g, topic);
    return found && partition < found->count ? &found->partitions[partition] : NULL;
}

int64_t kafka_topic_bytes(struct slice name, uint32_t partitions)
{
    return partitions ? (int64_t)(KAFKA_TOPIC_OVERHEAD + name.size + ((size_t)partitions * KAFKA_PARTITION_BYTES)) : 0;
}

int64_t kafka_topic_growth(const struct kafka_group *g, const struct kafka_resolved_topic *resolved)
{
    const struct kafka_assigned_topic *topic = kafka_topic_of(g, resolved->name);
    uint32_t count = topic ? topic->count : 0;
    if (resolved->partitions <= count) return 0;
    return kafka_topic_bytes(resolved->name, resolved->partitions) - kafka_topic_bytes(resolved->name, count);
}

/* Owners are never dropped here, because the command may come from a node with an older topology than the last one. */
bool kafka_topic_update(struct kafka_group *g, const struct kafka_resolved_topic *resolved)
{
    struct kafka_assigned_topic *topic = kafka_topic_of(g, resolved->name);
    if (topic && resolved->last_stream > topic->last_stream) topic->last_stream = resolved->last_stream;
    if (topic ? topic->present == resolved->partitions && topic->stream == resolved->stream : !resolved->partitions)
        return false;
    kafka_group_account(g, KAFKA_OF_MEMBERS, kafka_topic_growth(g, resolved));
    if (!topic) {
        topic = mem_zalloc(sizeof *topic);
        topic->last_stream = resolved->last_stream;
        kafka_text_set(&topic->name, resolved->name);
        sorted_set_add(&g->topics, &topic->name);
    }
    /* A position in the former topic of this name means nothing in the new one. */
    for (uint32_t i = 0; i < topic->count && topic->stream != resolved->stream; i++) {
        struct kafka_partition *p = &topic->partitions[i];
        if (p->owner) *p = (struct kafka_partition){p->owner, p->target, KAFKA_SINCE_FORMER_TOPIC, .is_revoked = true};
    }
    if (resolved->partitions > topic->count)
        topic->partitions = mem_realloc(topic->partitions, resolved->partitions * sizeof *topic->partitions);
    while (topic->count < resolved->partitions) topic->partitions[topic->count++] = (struct kafka_partition){0};
    topic->present = resolved->partitions;
    topic->stream = resolved->stream;
    return true;
}

bool kafka_offset_is_obsolete(const struct kafka_group *g, const struct kafka_group_offset *offset)
{
    const struct kafka_partition *p = kafka_partition_of(g, offset->topic, offset->partition);
    if (!p || !p->owner) return false;
    return p->since == KAFKA_SINCE_FORMER_TOPIC || offset->stream > kafka_topic_of(g, offset->topic)->last_stream;
}

struct sorted_cursor kafka_topic_destroy(struct kafka_group *g, struct kafka_assigned_topic *topic)
{
    struct sorted_cursor next = kafka_set_remove(&g->topics, topic->name);
    kafka_group_account(g, KAFKA_OF_MEMBERS, -kafka_topic_bytes(topic->name, topic->count));
    mem_free((void *)topic->name.data);
    mem_free(topic->partitions);
    mem_free(topic);
    return next;
}

void kafka_group_forget_topics(struct kafka_group *g)
{
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) topic_at = kafka_topic_destroy(g, topic);
}

/* --- Members --- */

static void free_partition(struct kafka_partition *p)
{
    *p = (struct kafka_partition){.target = p->target};
}

void kafka_member_disown(struct kafka_group *g, const struct kafka_member *member)
{
    KAFKA_FOR_PARTITIONS(topic, p, g) {
        if (p->owner == member) free_partition(p);
        if (p->target == member) p->target = NULL;
    }
}

void kafka_member_advance(struct kafka_group *g, struct kafka_member *member)
{
    member->epoch = g->generation = kafka_next_generation(g);
}

bool kafka_member_give_up(struct kafka_group *g, const struct kafka_member *member, struct kafka_assignment owned,
                          bool frees_any)
{
    bool has_freed = false;
    while (kafka_assignment_next(&owned)) {
        struct kafka_partition *p = kafka_partition_of(g, owned.topic, owned.partition);
        if (p && p->owner == member) p->is_reported = true;
    }
    KAFKA_FOR_PARTITIONS(topic, p, g) {
        bool is_freed = p->owner == member && !p->is_reported && (p->is_revoked || frees_any);
        p->is_reported = false;
        if (is_freed) free_partition(p);
        has_freed |= is_freed;
    }
    return has_freed;
}

/* A static member that has left reads nothing, so it need not be asked. */
static bool is_free_for(const struct kafka_partition *p, const struct kafka_member *member)
{
    return p->target == member && (!p->owner || p->owner->is_away);
}

bool kafka_member_reconcile(struct kafka_group *g, struct kafka_member *member, int32_t since, bool *has_gained)
{
    bool has_revoked = false;
    CHECK(!member->is_away);
    KAFKA_FOR_PARTITIONS(topic, p, g) {
        if (p->owner == member && p->target != member && !p->is_revoked) has_revoked = p->is_revoked = true;
        if (!is_free_for(p, member)) continue;
        *p = (struct kafka_partition){member, member, since};
        *has_gained = true;
    }
    return has_revoked;
}

bool kafka_member_watch(const struct kafka_call *call, struct kafka_member *member)
{
    bool owes = false, can_gain = false;
    if (call->group->state != KAFKA_STATE_STABLE) {
        KAFKA_FOR_PARTITIONS(topic, p, call->group) {
            owes |= p->owner == member && (p->is_revoked || p->target != member);
            can_gain |= is_free_for(p, member);
        }
    }
    if (!owes) member->revoke_by_ms = 0;
    else if (!member->revoke_by_ms) member->revoke_by_ms = call->machine->now_ms + member->rebalance_timeout_ms;
    kafka_member_heard(call, member);
    return owes || can_gain;
}

/* An older epoch is no fault in itself, because a heartbeat can bring a new one while the application is committing. A
 * transaction, though, must never commit what another member may be processing too. */
bool kafka_member_may_commit(const struct kafka_call *call, const struct kafka_member *member, struct slice offsets)
{
    const struct command_kafka_group *c = call->command;
    struct kafka_group_offset offset;
    bool is_current = c->generation == member->epoch;
    if (member->is_away || c->generation > member->epoch || c->generation < member->first_epoch) return false;
    if (is_current && c->op == KAFKA_GROUP_OP_COMMIT) return true;
    for (struct reader r = reader_of(offsets); kafka_group_offset_next(&r, &offset);) {
        const struct kafka_partition *p = kafka_partition_of(call->group, offset.topic, offset.partition);
        if (p ? p->owner != member || p->since > c->generation : !is_current) return false;
        if (kafka_offset_is_obsolete(call->group, &offset)) return false;
    }
    return true;
}

/* --- What follows from the partitions --- */

static void set_written(struct kafka_group *g, struct slice *field, struct kafka_consumer_writer *w)
{
    struct slice bytes = kafka_consumer_writer_finish(w);
    if (!slice_equal(*field, bytes)) kafka_member_set(g, field, bytes);
    buf_close(&w->bytes);
}

void kafka_group_derive(struct kafka_group *g)
{
    uint32_t rank = 0;
    CHECK(g->member_count);
    struct { struct kafka_consumer_writer assignment, target; } *lists = mem_zalloc(g->member_count * sizeof *lists);
    KAFKA_FOR(kafka_member, member, &g->members) member->rank = rank++;
    g->state = KAFKA_STATE_STABLE;
    KAFKA_FOR_PARTITIONS(topic, p, g) {
        uint32_t index = (uint32_t)(p - topic->partitions);
        if (p->owner != p->target || p->is_revoked) g->state = KAFKA_STATE_RECONCILING;
        if (p->owner && !p->is_revoked)
            kafka_consumer_writer_add_partition(&lists[p->owner->rank].assignment, topic->name, index);
        if (p->target) kafka_consumer_writer_add_partition(&lists[p->target->rank].target, topic->name, index);
    }
    KAFKA_FOR(kafka_member, member, &g->members) {
        set_written(g, &member->assignment, &lists[member->rank].assignment);
        set_written(g, &member->target, &lists[member->rank].target);
    }
    mem_free(lists);
}
