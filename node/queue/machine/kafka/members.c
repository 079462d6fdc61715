/* The operations by which members join a group, get their assignments, stay in it and leave it. */
#include "node/queue/machine/kafka/ownership.h"

static struct kafka_member *find_in(const struct sorted_set *set, struct slice id)
{
    return (struct kafka_member *)sorted_set_find(set, id);
}

struct kafka_member *kafka_member_find_static(const struct kafka_group *g, struct slice instance)
{
    struct slice *key = sorted_set_find(&g->instances, instance);
    return key ? LIST_ITEM(key, struct kafka_member, instance) : NULL;
}

enum consumer_group_error kafka_member_identify(const struct kafka_group *g, struct slice id, struct slice instance,
                                                struct kafka_member **member)
{
    if (!g) return CONSUMER_GROUP_UNKNOWN_MEMBER;
    *member = instance.size ? kafka_member_find_static(g, instance) : find_in(&g->members, id);
    if (!*member) return CONSUMER_GROUP_UNKNOWN_MEMBER;
    return slice_equal((*member)->id, id) ? CONSUMER_GROUP_OK : CONSUMER_GROUP_FENCED;
}

enum consumer_group_error kafka_member_authenticate(const struct kafka_call *call, struct kafka_member **member)
{
    const struct command_kafka_group *c = call->command;
    enum consumer_group_error error = kafka_member_identify(call->group, c->member, c->instance, member);
    if (error) return error;
    if (call->group->is_incremental && kafka_group_op_commits(c->op)) {
        bool is_plain = c->op == KAFKA_GROUP_OP_COMMIT;
        if (kafka_member_may_commit(call, *member, is_plain ? c->data : call->step.items)) return CONSUMER_GROUP_OK;
        return is_plain && (*member)->request.size ? CONSUMER_GROUP_STALE_EPOCH : CONSUMER_GROUP_STALE_GENERATION;
    }
    int32_t generation = (*member)->epoch ? (*member)->epoch : call->group->generation;
    if ((*member)->request.size) return CONSUMER_GROUP_UNKNOWN_MEMBER;
    if (c->generation != generation) return CONSUMER_GROUP_STALE_GENERATION;
    kafka_member_heard(call, *member);
    return CONSUMER_GROUP_OK;
}

/* --- Joining --- */

/* Finds the member or the invitation that a JOIN replaces. `former` stays NULL for a newcomer. */
static enum consumer_group_error find_former(const struct kafka_call *call, struct kafka_member **former)
{
    const struct command_kafka_group *c = call->command;
    const struct kafka_group *g = call->group;
    struct kafka_member *invited = find_in(&g->invited, c->member);
    if (c->flags & KAFKA_JOIN_IS_NEW) {
        *former = kafka_member_find_static(g, c->instance);
        return invited || find_in(&g->members, c->member) ? CONSUMER_GROUP_UNKNOWN_MEMBER : CONSUMER_GROUP_OK;
    }
    *former = invited;
    return invited && !c->instance.size ? CONSUMER_GROUP_OK : kafka_member_identify(g, c->member, c->instance, former);
}

static bool has_common_protocol(const struct kafka_call *call, const struct kafka_member *former)
{
    const struct command_kafka_group *c = call->command;
    if (call->group->member_count && !slice_equal(c->protocol_type, call->group->protocol_type)) return false;
    if (former && !former->request.size && slice_equal(former->protocols, c->data)) return true;
    return kafka_group_supports_any(call->group, c->data, former);
}

bool kafka_group_has_room(const struct kafka_group *g, const struct kafka_member *former, struct kafka_group_member fields,
                          int64_t growth)
{
    growth += kafka_member_bytes(fields);
    if (former) growth -= kafka_member_bytes(kafka_member_fields(former)) - (int64_t)former->assignment.size;
    bool is_member = former && former->protocols.size;
    return (is_member || g->member_count < KAFKA_GROUP_MEMBERS_MAX) && kafka_group_fits(g, KAFKA_OF_MEMBERS, growth);
}

static void start_session(const struct kafka_call *call, struct kafka_member *member)
{
    member->session_timeout_ms = call->command->session_timeout_ms;
    member->rebalance_timeout_ms = call->command->rebalance_timeout_ms;
    member->knows_id = !(call->command->flags & KAFKA_JOIN_IS_NEW);
    kafka_member_heard(call, member);
}

static void await_generation(const struct kafka_call *call, struct kafka_member *member)
{
    kafka_rebalance_begin(call);
    kafka_member_wait(call, member);
    kafka_rebalance_advance(call);
}

/* Instances of an application tend to start together, and the delay saves a rebalance for each of them. */
static void add_member(const struct kafka_call *call, const struct kafka_group_member *fields)
{
    struct kafka_group *g = call->group;
    struct kafka_member *member = kafka_member_create(g, fields);
    start_session(call, member);
    kafka_text_set(&g->protocol_type, call->command->protocol_type);
    g->is_incremental = false;
    if (!g->leader) g->leader = member;
    if (g->state == KAFKA_STATE_EMPTY || g->delayed_ms) {
        g->delayed_ms = call->machine->now_ms + call->command->initial_delay_ms;
        kafka_group_wake(call->machine, g, g->delayed_ms);
    }
    await_generation(call, member);
}

static void update_member(const struct kafka_call *call, struct kafka_member *member)
{
    const struct command_kafka_group *c = call->command;
    kafka_member_rename(call->group, member, &(struct kafka_group_member){c->member, .client_id = c->client_id, c->host});
    kafka_member_set(call->group, &member->protocols, c->data);
    start_session(call, member);
}

/* An unchanged JOIN may be the retry of one whose reply was lost. The leader of a stable group, though, joins again when
 * it has noticed new partitions. */
static void rejoin(const struct kafka_call *call, struct kafka_member *member)
{
    const struct kafka_group *g = call->group;
    bool is_retry = slice_equal(member->protocols, call->command->data) &&
                    (g->state == KAFKA_STATE_COMPLETING || (g->state == KAFKA_STATE_STABLE && member != g->leader));
    update_member(call, member);
    if (!is_retry) {
        await_generation(call, member);
        return;
    }
    kafka_member_wait(call, member);
    kafka_member_welcome(call, member, g->leader->id);
}

/* A restarted static member inherits the assignment. If it leads, it must not compute an assignment, which a stable
 * group would ignore, but it has to watch the members' topics for new partitions (KIP-814). A client that cannot do only
 * the second is told its former ID as the leader's. */
static void replace_static(const struct kafka_call *call, struct kafka_member *member)
{
    struct kafka_group *g = call->group;
    struct buf leader = {0};
    CHECK(member);
    bool skips = member == g->leader && (call->command->flags & KAFKA_JOIN_CAN_SKIP);
    if (g->leader && !skips) buf_set(&leader, g->leader->id);
    kafka_member_release(call, member, CONSUMER_GROUP_FENCED, (struct slice){0});
    update_member(call, member);
    if (g->state == KAFKA_STATE_STABLE && slice_equal(kafka_group_vote(g), g->protocol)) {
        kafka_member_wait(call, member);
        kafka_member_welcome(call, member, buf_slice(&leader));
    } else {
        await_generation(call, member);
    }
    buf_close(&leader);
}

/* The broker assigns the partitions, so the member need not wait for the others. */
static int join_incremental(struct kafka_call *call, struct kafka_member *member, const struct kafka_group_member *fields,
                            struct buf *text)
{
    if (!member) member = kafka_member_create(call->group, fields);
    update_member(call, member);
    if (kafka_classic_join(call, member, text)) return CONSUMER_GROUP_OK;
    await_generation(call, member);
    return KAFKA_REPLIES_ITSELF;
}

int kafka_op_join(struct kafka_call *call, struct buf *text)
{
    const struct command_kafka_group *c = call->command;
    struct kafka_group_member fields = {c->member, c->instance, c->client_id, c->host, c->data, {0}};
    struct kafka_member *former = NULL;
    bool is_new = c->flags & KAFKA_JOIN_IS_NEW;
    if (!c->protocol_type.size || !c->data.size) return CONSUMER_GROUP_INCONSISTENT_PROTOCOL;
    if (!call->group && is_new) call->group = kafka_group_create(call->machine, c->vhost, c->vhost_id, c->name);
    if (!call->group) return is_new ? CONSUMER_GROUP_FULL : CONSUMER_GROUP_UNKNOWN_MEMBER;
    enum consumer_group_error error = find_former(call, &former);
    if (error) return (int)error;
    if (!has_common_protocol(call, former)) return CONSUMER_GROUP_INCONSISTENT_PROTOCOL;
    if (!kafka_group_has_room(call->group, former, fields, 0)) return CONSUMER_GROUP_FULL;
    if (is_new && !c->instance.size && (c->flags & KAFKA_JOIN_CONFIRMS_ID)) {
        start_session(call, kafka_member_create(call->group, &(struct kafka_group_member){.id = c->member}));
        buf_put_counted(text, c->member);
        return CONSUMER_GROUP_MEMBER_ID_REQUIRED;
    }
    if (former && !former->protocols.size) {
        kafka_member_destroy(call->group, former);
        former = NULL;
    }
    if (call->group->is_incremental && call->group->member_count) return join_incremental(call, former, &fields, text);
    if (!former) add_member(call, &fields);
    else if (is_new) replace_static(call, former);
    else rejoin(call, former);
    return KAFKA_REPLIES_ITSELF;
}

/* --- The other operations --- */

static void assign(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    struct slice id, assignment;
    for (struct reader r = reader_of(call->command->data); kafka_group_pair_next(&r, &id, &assignment);) {
        struct kafka_member *member = find_in(&g->members, id);
        if (member) kafka_member_set(g, &member->assignment, assignment);
    }
    g->state = KAFKA_STATE_STABLE;
    g->deadline_ms = 0;
    KAFKA_FOR(kafka_member, member, &g->members)
        kafka_member_release(call, member, CONSUMER_GROUP_OK, member->assignment);
}

int kafka_op_sync(struct kafka_call *call, struct buf *text)
{
    const struct kafka_group *g = call->group;
    struct kafka_member *member;
    enum consumer_group_error error = kafka_member_authenticate(call, &member);
    if (error) return (int)error;
    if (g->state == KAFKA_STATE_PREPARING) return CONSUMER_GROUP_REBALANCING;
    if (g->is_incremental) kafka_classic_sync(call, member);
    if (g->is_incremental || g->state == KAFKA_STATE_STABLE) {
        buf_put_slice(text, member->assignment);
        return CONSUMER_GROUP_OK;
    }
    if (member == g->leader && !kafka_group_fits(g, KAFKA_OF_MEMBERS, (int64_t)call->command->data.size))
        return CONSUMER_GROUP_FULL;
    kafka_member_wait(call, member);
    if (member == g->leader) assign(call);
    return KAFKA_REPLIES_ITSELF;
}

int kafka_op_heartbeat(struct kafka_call *call, struct buf *text)
{
    struct kafka_member *member;
    if (call->command->data.size) return kafka_op_consumer_heartbeat(call, text);
    enum consumer_group_error error = kafka_member_authenticate(call, &member);
    if (error) return (int)error;
    const struct kafka_group *g = call->group;
    bool must_join = g->is_incremental ? kafka_member_watch(call, member) : g->state == KAFKA_STATE_PREPARING;
    return must_join ? CONSUMER_GROUP_REBALANCING : CONSUMER_GROUP_OK;
}

/* An administrator names a static member by its instance ID alone. */
static enum consumer_group_error remove_member(const struct kafka_call *call, struct slice id, struct slice instance)
{
    struct kafka_member *member = call->group ? find_in(&call->group->invited, id) : NULL;
    enum consumer_group_error error = member ? CONSUMER_GROUP_OK : kafka_member_identify(call->group, id, instance, &member);
    if (error && (error != CONSUMER_GROUP_FENCED || id.size)) return error;
    bool was_member = member->protocols.size;
    kafka_member_release(call, member, CONSUMER_GROUP_UNKNOWN_MEMBER, (struct slice){0});
    kafka_member_destroy(call->group, member);
    if (was_member && !call->group->is_incremental) kafka_rebalance_begin(call);
    return CONSUMER_GROUP_OK;
}

int kafka_op_leave(struct kafka_call *call, struct buf *text)
{
    const struct kafka_group *g = call->group;
    uint32_t count = g ? g->member_count : 0;
    struct slice id, instance;
    for (struct reader r = reader_of(call->command->data); kafka_group_pair_next(&r, &id, &instance);)
        buf_put_u8(text, (uint8_t)remove_member(call, id, instance));
    if (g && g->is_incremental && g->member_count < count) kafka_rebalance_begin(call); /* The assignor runs only once. */
    if (g) kafka_rebalance_advance(call);
    return CONSUMER_GROUP_OK;
}
