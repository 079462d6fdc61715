/* Members of the classic protocol in a group that the broker assigns, and a group's change between the protocols. */
#include "node/queue/machine/kafka/ownership.h"
#include "router/kafka_topic.h"

void kafka_classic_list_topics(const struct kafka_group *g, struct buf *names)
{
    struct map_str seen = {0};
    if (!slice_is(g->protocol_type, KAFKA_CONSUMER_TYPE)) return;
    map_str_guard(&seen);
    KAFKA_FOR(kafka_member, member, &g->members) {
        struct kafka_subscription s = kafka_subscription_open(kafka_member_preference(member).metadata);
        while (!member->request.size && kafka_subscription_next(&s))
            if (kafka_topic_name_is_valid(s.topic) && !map_str_set(&seen, s.topic, member)) buf_put_counted(names, s.topic);
    }
    map_str_close(&seen);
}

/* --- Changing the protocol --- */

/* During a rebalance, nothing says who still reads a partition. An assignor that passes data to the members, such as that
 * of Kafka Streams, cannot be replaced. librdkafka's sticky assignor only returns each member's own data. */
enum consumer_group_error kafka_classic_check_upgrade(const struct kafka_group *g)
{
    if (!g->member_count) return CONSUMER_GROUP_OK;
    if (!slice_is(g->protocol_type, KAFKA_CONSUMER_TYPE)) return CONSUMER_GROUP_INCONSISTENT_PROTOCOL;
    if (g->state != KAFKA_STATE_STABLE) return CONSUMER_GROUP_REBALANCING;
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (kafka_assignment_has_user_data(member->assignment) && !slice_is(g->protocol, "cooperative-sticky"))
            return CONSUMER_GROUP_INCONSISTENT_PROTOCOL;
    }
    return CONSUMER_GROUP_OK;
}

static void claim(const struct kafka_group *g, struct kafka_member *member, struct kafka_assignment a, bool is_revoked)
{
    while (kafka_assignment_next(&a)) {
        struct kafka_partition *p = kafka_partition_of(g, a.topic, a.partition);
        if (p && !p->owner) *p = (struct kafka_partition){member, is_revoked ? NULL : member, member->epoch, is_revoked};
    }
}

/* A cooperative member may still be reading what it had before the last rebalance, and joins again when it has stopped. */
void kafka_classic_upgrade(struct kafka_group *g)
{
    g->is_incremental = true;
    g->leader = NULL;
    kafka_text_set(&g->protocol_type, slice_str(KAFKA_CONSUMER_TYPE));
    KAFKA_FOR(kafka_member, member, &g->members) {
        member->epoch = member->first_epoch = g->generation;
        claim(g, member, kafka_assignment_open(member->assignment), false);
    }
    KAFKA_FOR(kafka_member, member, &g->members)
        claim(g, member, kafka_subscription_owned(kafka_member_preference(member).metadata), true);
}

/* The classic members keep their epochs until the next generation, so they can still commit what they have processed. */
bool kafka_group_reassign(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (!member->request.size) continue;
        kafka_group_assign(g);
        return true;
    }
    kafka_group_forget_topics(g);
    KAFKA_FOR(kafka_member, member, &g->members) {
        kafka_member_set(g, &member->target, (struct slice){0});
        member->revoke_by_ms = 0;
        member->awaits_sync = false;
    }
    g->is_incremental = !g->member_count;
    return false;
}

/* --- The operations --- */

/* Only the heartbeats of the other members bring topics, so those have to look this member's up. */
bool kafka_classic_join(struct kafka_call *call, struct kafka_member *member, struct buf *text)
{
    struct kafka_group *g = call->group;
    kafka_member_set(g, &member->request, (struct slice){0});
    member->is_away = false;
    member->topology_index = 0; /* The manifest of a classic group omits it. */
    kafka_member_advance(g, member);
    member->first_epoch = member->epoch;
    kafka_rebalance_begin(call);
    if (!g->is_incremental) return false;
    KAFKA_FOR(kafka_member, other, &g->members) other->topology_index = 0;
    member->knows_id = member->awaits_sync = true;
    call->epoch = member->epoch;
    buf_put_counted(text, member->id);
    kafka_group_pair_put(text, kafka_member_preference(member).name, slice_str("broker"));
    return true;
}

/* The partitions that the JOIN has left out are freed only now, because a JOIN may be a delayed one. */
void kafka_classic_sync(const struct kafka_call *call, struct kafka_member *member)
{
    bool has_gained = false;
    if (!member->awaits_sync) return;
    member->awaits_sync = false;
    member->revoke_by_ms = 0;
    kafka_member_give_up(call->group, member, kafka_subscription_owned(kafka_member_preference(member).metadata), true);
    kafka_member_reconcile(call->group, member, member->epoch, &has_gained);
    kafka_group_derive(call->group);
    kafka_member_watch(call, member);
}
