/* A member's side of the consumer protocol (KIP-848). Like real clients, it sends only what has changed, except after an
 * error or a lost reply, and it takes some time to give a partition up. */
#include "tests/sim/kafka/member.h"

enum { EPOCH_LEAVES = -1, EPOCH_STEPS_AWAY = -2, PATTERN_PERCENT = 30, BACKOFF_MS = 100 };

static struct kafka_consumer_heartbeat_request request_of(const struct sim_member *m, int32_t epoch)
{
    return (struct kafka_consumer_heartbeat_request){.group_id = slice_str(m->group->name),
                                                     .member_id = slice_str(m->id),
                                                     .epoch = epoch,
                                                     .instance_id = member_nullable(m->instance_id),
                                                     .rebalance_timeout_ms = NONE,
                                                     .topics.is_null = true,
                                                     .owned.is_null = true};
}

static void give_up_revoked(struct sim_member *m)
{
    if (!m->revoked || swarm_now_ms(m->c.s) < m->revoke_ms) return;
    KAFKA_TRACE(&m->c, "gives up the partitions %#x", m->revoked);
    m->c.k->counters[COUNT_REVOCATIONS] += (unsigned)__builtin_popcount(m->revoked);
    m->assigned &= ~m->revoked;
    m->revoked = 0;
    m->must_report = true;
}

void member_send_heartbeat(struct sim_member *m)
{
    struct slice topic = slice_str(SIM_TOPIC);
    int32_t indexes[SIM_PARTITIONS_MAX];
    struct kafka_assigned_partitions owned = {m->topic_id, .partitions = {indexes}};
    if (!*m->id) snprintf(m->id, sizeof m->id, "member-%u-%u", m->c.number, m->membership);
    struct kafka_consumer_heartbeat_request request = request_of(m, m->epoch);
    give_up_revoked(m);
    for (int32_t i = 0; i < SIM_PARTITIONS_MAX; i++)
        if (m->assigned >> i & 1) indexes[owned.partitions.count++] = i;
    if (m->sends_all || !m->epoch) {
        bool uses_pattern = random_percent(m->c.s->random, PATTERN_PERCENT);
        request.rebalance_timeout_ms = REBALANCE_TIMEOUT_MS;
        request.topics = (kafka_slices){&topic, !uses_pattern};
        request.pattern = slice_str(uses_pattern ? "eve.ts" : "");
        if (m->prefers_ranges) request.assignor = slice_str("range");
    }
    if (m->sends_all || m->must_report || !m->epoch) request.owned = (kafka_assigned_topics){&owned, m->assigned != 0};
    kafka_client_send(&m->c, KAFKA_API_CONSUMER_GROUP_HEARTBEAT, 1, &request);
    m->heartbeat_ms = swarm_soon_ms(m->c.s, HEARTBEAT_GAP_MS);
    m->sends_all = true;
    m->is_leaving = m->must_report = false;
}

void member_send_leave(struct sim_member *m)
{
    bool steps_away = m->instance_id && random_percent(m->c.s->random, 70);
    struct kafka_consumer_heartbeat_request request = request_of(m, steps_away ? EPOCH_STEPS_AWAY : EPOCH_LEAVES);
    kafka_client_send(&m->c, KAFKA_API_CONSUMER_GROUP_HEARTBEAT, 0, &request);
    m->is_leaving = true;
    member_rejoin(m);
}

static bool accept_error(struct sim_member *m, int error)
{
    if (error == KAFKA_UNSUPPORTED_VERSION) { /* The cluster has not been upgraded yet. */
        m->uses_consumer_protocol = false;
        m->id[0] = 0;
    } else if (error == KAFKA_UNRELEASED_INSTANCE_ID) {
        m->c.resume_ms = swarm_soon_ms(m->c.s, BACKOFF_MS);
    } else if (error != KAFKA_UNKNOWN_MEMBER_ID && error != KAFKA_FENCED_MEMBER_EPOCH && error != KAFKA_FENCED_INSTANCE_ID) {
        return kafka_client_accept(&m->c, error);
    }
    KAFKA_TRACE(&m->c, "rejoins after error %d", error);
    member_rejoin(m);
    return false;
}

static void take_assignment(struct sim_member *m, const kafka_assigned_topics *assignment)
{
    unsigned partitions = 0;
    for (uint32_t i = 0; assignment->count && i < assignment->items->partitions.count; i++)
        partitions |= 1u << assignment->items->partitions.items[i];
    if (assignment->count) m->topic_id = assignment->items->id;
    unsigned gained = partitions & ~m->assigned;
    KAFKA_TRACE(&m->c, "has epoch %d and the partitions %#x of %s as %s", m->epoch, partitions, m->group->name, m->id);
    if (!m->revoked) m->revoke_ms = swarm_soon_ms(m->c.s, (uint64_t)DRAW(m->c.s->random, 0, 300, 600, 1500));
    if (m->c.s->phase != PHASE_LOAD) m->revoke_ms = 0;
    m->revoked = m->assigned & ~partitions;
    if (!gained && m->step != JOINING) return;
    m->c.k->counters[COUNT_GRANTS] += (unsigned)__builtin_popcount(gained);
    member_take(m, gained);
    m->must_report = true;
    m->step = READING_OFFSETS;
}

void member_on_heartbeat(struct sim_member *m, const struct sent_request *request,
                         const struct kafka_consumer_heartbeat_response *response)
{
    if (!accept_error(m, response->error)) return;
    if (m->is_leaving) {
        group_model_note_leave(m->group, response->member_id);
        return;
    }
    kafka_client_expect(&m->c, response->epoch > 0 && response->epoch >= m->epoch, "an older epoch");
    if (m->epoch) member_confirm(m, request);
    if (response->epoch != m->epoch)
        m->identity = group_model_note_join(m->group, response->member_id, m->instance_id, response->epoch, request->sent_ms);
    m->epoch = response->epoch;
    m->sends_all = false;
    take_assignment(m, &response->assignment);
}
