/* The phases of a rebalance, the replies that wait for them, and a group's timeouts. */
#include "node/queue/machine/kafka/private.h"

/* --- Replies --- */

/* A port keeps only its last reply, for a new leader to repeat. If it has sent another request, it has given this one up. */
static void reply_to(const struct kafka_call *call, struct kafka_caller caller, enum consumer_group_error error,
                     struct slice text)
{
    struct port_base *port = port_table_find(&call->machine->ports, caller.port);
    uint64_t generation = (uint64_t)(call->epoch || !call->group ? call->epoch : call->group->generation);
    if (port && port->reply_number < caller.number)
        port_table_reply(port, caller.number, REPLY_OK, REPLY_RESULT(.kafka_group = {error, generation}), text,
                         call->effects);
}

void kafka_reply(const struct kafka_call *call, enum consumer_group_error error, struct slice text)
{
    reply_to(call, call->caller, error, text);
}

void kafka_member_heard(const struct kafka_call *call, struct kafka_member *member)
{
    member->expires_ms = call->machine->now_ms + member->session_timeout_ms;
    if (member->revoke_by_ms && member->revoke_by_ms < member->expires_ms) member->expires_ms = member->revoke_by_ms;
    kafka_group_wake(call->machine, call->group, member->expires_ms);
}

void kafka_member_wait(const struct kafka_call *call, struct kafka_member *member)
{
    CHECK(call->caller.port);
    kafka_member_release(call, member, CONSUMER_GROUP_REBALANCING, (struct slice){0});
    member->waiting = call->caller;
    call->group->waiting_count++;
}

void kafka_member_release(const struct kafka_call *call, struct kafka_member *member, enum consumer_group_error error,
                          struct slice text)
{
    if (!member->waiting.port) return;
    reply_to(call, member->waiting, error, text);
    member->waiting = (struct kafka_caller){0};
    call->group->waiting_count--;
    kafka_member_heard(call, member);
}

void kafka_member_welcome(const struct kafka_call *call, struct kafka_member *member, struct slice leader)
{
    const struct kafka_group *g = call->group;
    struct buf text = {0};
    buf_put_counted(&text, member->id);
    kafka_group_pair_put(&text, g->protocol, leader);
    if (!leader.size || slice_equal(member->id, leader)) {
        KAFKA_FOR(kafka_member, other, &g->members) {
            struct kafka_group_member item = {.id = other->id, .instance = other->instance};
            CHECK(kafka_member_supports(other, g->protocol, &item.metadata));
            kafka_group_member_put(&text, &item);
        }
    }
    member->knows_id = true;
    kafka_member_release(call, member, CONSUMER_GROUP_OK, buf_slice(&text));
    buf_close(&text);
}

/* --- Protocols --- */

bool kafka_group_supports(const struct kafka_group *g, struct slice protocol, const struct kafka_member *except)
{
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (member != except && !member->request.size && !kafka_member_supports(member, protocol, NULL)) return false;
    }
    return true;
}

bool kafka_group_supports_any(const struct kafka_group *g, struct slice protocols, const struct kafka_member *except)
{
    struct slice name, metadata;
    for (struct reader r = reader_of(protocols); kafka_group_pair_next(&r, &name, &metadata);)
        if (kafka_group_supports(g, name, except)) return true;
    return false;
}

static size_t first_choice(const struct kafka_member *member, const struct slice *candidates, size_t count)
{
    struct reader r = reader_of(member->protocols);
    for (struct slice name, metadata;;) {
        CHECK(kafka_group_pair_next(&r, &name, &metadata));
        for (size_t i = 0; i < count; i++)
            if (slice_equal(name, candidates[i])) return i;
    }
}

struct slice kafka_group_vote(const struct kafka_group *g)
{
    struct slice candidates[KAFKA_GROUP_PROTOCOLS_MAX], name, metadata;
    uint32_t votes[KAFKA_GROUP_PROTOCOLS_MAX] = {0};
    size_t count = 0, best = 0;
    for (struct reader r = reader_of(g->leader->protocols); kafka_group_pair_next(&r, &name, &metadata);)
        if (count < KAFKA_GROUP_PROTOCOLS_MAX && kafka_group_supports(g, name, NULL)) candidates[count++] = name;
    CHECK(count);
    KAFKA_FOR(kafka_member, member, &g->members) votes[first_choice(member, candidates, count)]++;
    for (size_t i = 1; i < count; i++)
        if (votes[i] > votes[best]) best = i;
    return candidates[best];
}

/* --- Phases --- */

void kafka_rebalance_restart_deadline(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    uint32_t timeout_ms = 0;
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (member->rebalance_timeout_ms > timeout_ms) timeout_ms = member->rebalance_timeout_ms;
    }
    g->deadline_ms = call->machine->now_ms + timeout_ms;
    if (timeout_ms) kafka_group_wake(call->machine, g, g->deadline_ms);
}

void kafka_rebalance_begin(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    if (g->state == KAFKA_STATE_PREPARING || (g->is_incremental && kafka_group_reassign(call))) return;
    KAFKA_FOR(kafka_member, member, &g->members) {
        kafka_member_release(call, member, CONSUMER_GROUP_REBALANCING, (struct slice){0});
        kafka_member_set(g, &member->assignment, (struct slice){0});
    }
    g->state = KAFKA_STATE_PREPARING;
    kafka_text_set(&g->protocol, (struct slice){0});
    kafka_rebalance_restart_deadline(call);
}

/* A client that lost its connection before it learnt its ID returns as another member. A static member keeps its
 * partitions until its session expires. */
static void remove_absent_members(const struct kafka_call *call)
{
    KAFKA_FOR(kafka_member, member, &call->group->members) {
        uint64_t port = member->waiting.port;
        bool is_present = port && (member->knows_id || port_table_find(&call->machine->ports, port));
        if (!is_present && !member->instance.size) member_at = kafka_member_destroy(call->group, member);
    }
}

static void start_generation(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    g->generation = kafka_next_generation(g);
    g->state = g->member_count ? KAFKA_STATE_COMPLETING : KAFKA_STATE_EMPTY;
    g->deadline_ms = 0;
    if (!g->member_count) {
        g->used_ms = call->machine->now_ms;
        kafka_group_wake(call->machine, g, kafka_group_expires_ms(g));
        return;
    }
    KAFKA_FOR(kafka_member, member, &g->members) {
        if (!g->leader || !g->leader->waiting.port) g->leader = member;
        member->epoch = member->first_epoch = 0;
    }
    CHECK(g->leader->waiting.port);
    kafka_text_set(&g->protocol, kafka_group_vote(g));
    kafka_rebalance_restart_deadline(call);
    KAFKA_FOR(kafka_member, member, &g->members) kafka_member_welcome(call, member, g->leader->id);
    CHECK(!g->waiting_count);
}

void kafka_rebalance_advance(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    uint64_t now_ms = call->machine->now_ms;
    if (g->state != KAFKA_STATE_PREPARING) return;
    if (now_ms >= g->delayed_ms) g->delayed_ms = 0;
    if (g->member_count && now_ms < g->deadline_ms && (g->delayed_ms || g->waiting_count < g->member_count)) return;
    g->delayed_ms = 0;
    remove_absent_members(call);
    if (g->member_count && !g->waiting_count) kafka_rebalance_restart_deadline(call); /* Nobody could lead. */
    else start_generation(call);
}

/* --- Timeouts --- */

static void remove_expired(struct kafka_group *g, struct sorted_set *set, uint64_t until_ms)
{
    KAFKA_FOR(kafka_member, member, set) {
        if (!member->waiting.port && member->expires_ms <= until_ms) member_at = kafka_member_destroy(g, member);
    }
}

static uint64_t first_expiry_ms(const struct sorted_set *set, uint64_t first_ms)
{
    KAFKA_FOR(kafka_member, member, set) {
        if (!member->waiting.port && member->expires_ms < first_ms) first_ms = member->expires_ms;
    }
    return first_ms;
}

uint64_t kafka_group_next_deadline_ms(const struct kafka_group *g)
{
    uint64_t first_ms = g->deadline_ms ? g->deadline_ms : kafka_group_expires_ms(g);
    if (g->delayed_ms && g->delayed_ms < first_ms) first_ms = g->delayed_ms;
    return first_expiry_ms(&g->members, first_expiry_ms(&g->invited, first_ms));
}

void kafka_group_run_timer(const struct kafka_call *call)
{
    struct kafka_group *g = call->group;
    uint64_t now_ms = call->machine->now_ms;
    uint32_t count = g->member_count;
    /* A leader that only sends heartbeats must not keep the others waiting for their assignments. */
    bool lacks_assignment = g->state == KAFKA_STATE_COMPLETING && g->deadline_ms <= now_ms;
    remove_expired(g, &g->invited, now_ms);
    remove_expired(g, &g->members, lacks_assignment ? UINT64_MAX : now_ms);
    if (lacks_assignment || g->member_count < count) kafka_rebalance_begin(call);
    kafka_rebalance_advance(call);
    if (kafka_group_expires_ms(g) <= now_ms) kafka_group_destroy(call->machine, g);
    else kafka_group_set_timer(call->machine, g, kafka_group_next_deadline_ms(g));
}
