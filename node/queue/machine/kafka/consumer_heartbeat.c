/* The one operation by which a member of the consumer protocol joins, gets and gives up partitions, and leaves. */
#include "node/queue/machine/kafka/ownership.h"

/* --- Finding the member --- */

/* Finds the member whose place a joining one takes, which may be itself. `former` stays NULL for a newcomer. */
static enum consumer_group_error find_former(const struct kafka_call *call, struct kafka_member **former)
{
    const struct command_kafka_group *c = call->command;
    const struct kafka_group *g = call->group;
    if (!g) return CONSUMER_GROUP_OK;
    if (sorted_set_find(&g->invited, c->member)) return CONSUMER_GROUP_UNKNOWN_MEMBER;
    *former = (struct kafka_member *)sorted_set_find(&g->members, c->member);
    if (*former)
        return (*former)->request.size && slice_equal((*former)->instance, c->instance) ? CONSUMER_GROUP_OK
                                                                                        : CONSUMER_GROUP_FENCED;
    *former = kafka_member_find_static(g, c->instance);
    /* A static member of the classic protocol does not say when it stops. */
    return *former && (*former)->request.size && !(*former)->is_away ? CONSUMER_GROUP_UNRELEASED_INSTANCE : CONSUMER_GROUP_OK;
}

/* Replies may have been lost, so a member can come with any epoch that it has had. */
static enum consumer_group_error find_member(const struct kafka_call *call, struct kafka_member **member)
{
    const struct command_kafka_group *c = call->command;
    if (!c->generation) return find_former(call, member);
    enum consumer_group_error error = kafka_member_identify(call->group, c->member, c->instance, member);
    if (error) return error;
    if (!(*member)->request.size) return CONSUMER_GROUP_UNKNOWN_MEMBER;
    if (c->generation < 0) return CONSUMER_GROUP_OK;
    bool is_known = c->generation >= (*member)->first_epoch && c->generation <= (*member)->epoch;
    return is_known && !(*member)->is_away ? CONSUMER_GROUP_OK : CONSUMER_GROUP_FENCED_EPOCH;
}

static void leave(struct kafka_call *call, struct kafka_member *member)
{
    if (call->command->generation == KAFKA_EPOCH_STEPS_AWAY && member->instance.size) {
        member->is_away = true;
        member->revoke_by_ms = 0;
        kafka_member_heard(call, member);
        return;
    }
    kafka_member_destroy(call->group, member);
    kafka_rebalance_begin(call);
    kafka_rebalance_advance(call);
}

/* --- Subscriptions --- */

/* Returns whether the sender has to look the topics up first. The text then says which. */
static bool needs_topics(const struct kafka_call *call, const struct kafka_member *member,
                         const struct kafka_consumer_heartbeat *h, struct buf *text)
{
    bool is_joining = !call->command->generation, needs = true;
    struct buf classic_topics = {0};
    if (!h->request.size && !is_joining && h->topology_index && h->topology_index == member->topology_index) return false;
    if (call->group) kafka_classic_list_topics(call->group, &classic_topics);
    if (h->request.size && slice_equal(h->classic_topics, buf_slice(&classic_topics))) needs = false;
    else kafka_group_pair_put(text, is_joining ? (struct slice){0} : member->request, buf_slice(&classic_topics));
    buf_close(&classic_topics);
    return needs;
}

/* The subscription is kept in the form of the classic protocol, so that the rest needs to know only one. */
static void put_protocol(const struct kafka_consumer_heartbeat *h, struct buf *protocols)
{
    struct kafka_consumer_writer w = {0};
    struct kafka_resolved_topic topic;
    for (struct reader r = reader_of(h->topics); kafka_resolved_topic_next(&r, &topic);)
        if (topic.is_subscribed) kafka_consumer_writer_add_topic(&w, topic.name);
    kafka_group_pair_put(protocols, h->assignor, kafka_consumer_writer_finish(&w));
    buf_close(&w.bytes);
}

static bool has_room(const struct kafka_group *g, const struct kafka_member *former, struct kafka_group_member fields,
                     const struct kafka_consumer_heartbeat *h)
{
    struct kafka_resolved_topic topic;
    int64_t growth = (int64_t)h->request.size - (former ? (int64_t)former->request.size : 0);
    for (struct reader r = reader_of(h->topics); kafka_resolved_topic_next(&r, &topic);)
        growth += kafka_topic_growth(g, &topic);
    return kafka_group_has_room(g, former, fields, growth);
}

/* Commands can overtake each other. If this one undoes a later lookup, that has to be repeated. */
static bool update_topics(struct kafka_group *g, const struct kafka_consumer_heartbeat *h)
{
    struct kafka_resolved_topic topic;
    bool has_changed = false;
    for (struct reader r = reader_of(h->topics); kafka_resolved_topic_next(&r, &topic);)
        has_changed |= kafka_topic_update(g, &topic);
    if (!has_changed) return false;
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (member->topology_index > h->topology_index) member->topology_index = 0;
    }
    return true;
}

/* A pattern has matched other topics than before. If the members learnt of that one by one, each would cause a new
 * assignment, and the first would trade its old partitions for all the new ones. So its peers get the result in advance.
 * Their permissions may differ, but they have to look the topics up themselves before they get a partition. */
static void share_lookup(struct kafka_group *g, const struct kafka_member *member, const struct kafka_consumer_heartbeat *h,
                         struct slice protocols)
{
    KAFKA_FOR(kafka_member, peer, &g->members) {
        if (peer == member || peer->topology_index >= h->topology_index || !slice_equal(peer->request, h->request) ||
            !slice_equal(peer->protocols, member->protocols))
            continue;
        if (!kafka_group_fits(g, KAFKA_OF_MEMBERS, (int64_t)protocols.size - (int64_t)peer->protocols.size)) return;
        kafka_member_set(g, &peer->protocols, protocols);
        peer->topology_index = 0;
    }
}

/* A restarted static member inherits the partitions. */
static struct kafka_member *admit(const struct kafka_call *call, struct kafka_member *member,
                                  const struct kafka_group_member *fields)
{
    struct kafka_group *g = call->group;
    if (!member) member = kafka_member_create(g, fields);
    kafka_member_rename(g, member, fields);
    kafka_member_advance(g, member);
    member->first_epoch = member->epoch;
    member->is_away = member->awaits_sync = false;
    return member;
}

/* Stores the subscription, and creates the group and the member if necessary. */
static enum consumer_group_error subscribe(struct kafka_call *call, struct kafka_member **member,
                                           const struct kafka_consumer_heartbeat *h, struct slice protocols)
{
    const struct command_kafka_group *c = call->command;
    struct kafka_group_member fields = {c->member, *member ? (*member)->instance : c->instance, c->client_id, c->host, protocols};
    if (!call->group) call->group = kafka_group_create(call->machine, c->vhost, c->vhost_id, c->name);
    struct kafka_group *g = call->group;
    if (!g || !has_room(g, *member, fields, h)) return CONSUMER_GROUP_FULL;
    enum consumer_group_error error = g->is_incremental ? CONSUMER_GROUP_OK : kafka_classic_check_upgrade(g);
    if (error) return error;
    bool is_new = !*member || (*member)->is_away || !(*member)->request.size;
    bool has_changed = is_new || !slice_equal((*member)->protocols, protocols);
    if (has_changed && !is_new && slice_equal((*member)->request, h->request)) share_lookup(g, *member, h, protocols);
    has_changed |= update_topics(g, h);
    if (!g->is_incremental) kafka_classic_upgrade(g);
    if (is_new) *member = admit(call, *member, &fields);
    kafka_member_set(g, &(*member)->protocols, protocols);
    kafka_member_set(g, &(*member)->request, h->request);
    (*member)->topology_index = h->topology_index;
    if (has_changed) kafka_group_assign(g);
    if (is_new) call->epoch = (*member)->epoch; /* It has no earlier reply to catch up with. */
    return CONSUMER_GROUP_OK;
}

/* --- Partitions --- */

/* The epoch changes with what the member owns. So a request with the current epoch was sent after the member had learnt
 * of all its partitions, and a delayed request cannot give one up. */
static void reconcile(const struct kafka_call *call, struct kafka_member *member, struct slice owned)
{
    struct kafka_group *g = call->group;
    bool has_moved = owned.size && kafka_member_give_up(g, member, kafka_assignment_open(owned), false);
    if (has_moved) member->revoke_by_ms = 0;
    bool has_revoked = kafka_member_reconcile(g, member, kafka_next_generation(g), &has_moved);
    /* A member that has just joined reads nothing yet. */
    if (!call->command->generation) has_moved |= kafka_member_give_up(g, member, (struct kafka_assignment){0}, false);
    if (has_moved) kafka_member_advance(g, member);
    if (has_moved || has_revoked) kafka_group_derive(g);
}

int kafka_op_consumer_heartbeat(struct kafka_call *call, struct buf *text)
{
    const struct command_kafka_group *c = call->command;
    struct kafka_consumer_heartbeat h;
    struct kafka_member *member = NULL;
    struct buf protocols = {0};
    if (!kafka_consumer_heartbeat_decode(c->data, &h)) return CONSUMER_GROUP_INVALID;
    machine_upgrade(call->machine, (enum machine_version)SINCE_CONSUMER_PROTOCOL);
    enum consumer_group_error error = find_member(call, &member);
    if (!error && c->generation < 0) leave(call, member);
    if (error || c->generation < 0) return (int)error;
    if (c->generation) kafka_member_heard(call, member);
    if (needs_topics(call, member, &h, text)) return CONSUMER_GROUP_NEEDS_TOPICS;
    call->epoch = c->generation;
    if (h.request.size) {
        put_protocol(&h, &protocols);
        error = subscribe(call, &member, &h, buf_slice(&protocols));
        buf_close(&protocols);
    }
    if (error) return (int)error;
    CHECK(member);
    member->session_timeout_ms = c->session_timeout_ms;
    if (c->rebalance_timeout_ms) member->rebalance_timeout_ms = c->rebalance_timeout_ms;
    if (call->epoch == member->epoch && call->group->state != KAFKA_STATE_STABLE) reconcile(call, member, h.owned);
    kafka_member_watch(call, member);
    call->epoch = member->epoch;
    buf_put_slice(text, member->assignment);
    return CONSUMER_GROUP_OK;
}
