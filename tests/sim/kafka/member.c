/* A member of a consumer group. Under load, it also leaves, crashes, falls silent, and commits under old identities. */
#include <inttypes.h>

#include "node/formats/kafka/assignment.h"
#include "tests/sim/kafka/member.h"
#include "tests/sim/kafka/reads.h"

enum { COMMIT_GAP_MS = 100, OLD_COMMIT_GAP_MS = 500, FETCH_GAP_MS = 10 };

static void copy_id(char *to, struct slice id)
{
    CHECK(id.size < MEMBER_ID_BYTES);
    snprintf(to, MEMBER_ID_BYTES, "%.*s", (int)id.size, (const char *)id.data);
}

void member_rejoin(struct sim_member *m)
{
    m->step = JOINING;
    m->assigned = m->revoked = 0;
    m->epoch = 0;
    m->membership++;
}

/* An application may come back with the other protocol. */
static void forget_id(struct sim_member *m)
{
    m->id[0] = 0;
    member_rejoin(m);
    if (m->group->mixes_protocols) m->uses_consumer_protocol = random_percent(m->c.s->random, 60);
}

static bool demands_rejoin(int error)
{
    return error == KAFKA_REBALANCE_IN_PROGRESS || error == KAFKA_ILLEGAL_GENERATION ||
           error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID || error == KAFKA_FENCED_MEMBER_EPOCH;
}

static bool accept_result(struct sim_member *m, int error)
{
    if (!demands_rejoin(error)) return kafka_client_accept(&m->c, error);
    KAFKA_TRACE(&m->c, "rejoins after error %d", error);
    member_rejoin(m);
    if (error == KAFKA_UNKNOWN_MEMBER_ID || error == KAFKA_FENCED_INSTANCE_ID) forget_id(m);
    return false;
}

/* --- Rebalancing --- */

static void join(struct sim_member *m)
{
    static const char subscription[] = "\0\0\0\0\0\1\0\6" SIM_TOPIC "\0\0\0\0";
    struct kafka_join_group_protocol protocol = {slice_str("swarm"), slice_of(subscription, sizeof subscription - 1)};
    struct kafka_join_group_request request = {.group_id = slice_str(m->group->name),
                                               .session_timeout_ms = SIM_SESSION_TIMEOUT_MS,
                                               .rebalance_timeout_ms = REBALANCE_TIMEOUT_MS,
                                               .member_id = slice_str(m->id),
                                               .instance_id = member_nullable(m->instance_id),
                                               .protocol_type = slice_str("consumer"),
                                               .protocols = {&protocol, 1}};
    kafka_client_send(&m->c, KAFKA_API_JOIN_GROUP, m->instance_id ? 5 : 0, &request);
}

static void on_joined(struct sim_member *m, uint64_t sent_ms, const struct kafka_join_group_response *response)
{
    if (response->error != KAFKA_MEMBER_ID_REQUIRED && !accept_result(m, response->error)) return;
    copy_id(m->id, response->member_id);
    if (response->error) return;
    KAFKA_TRACE(&m->c, "joins generation %d of %s as %s, and leads %u members", response->generation, m->group->name,
                m->id, response->members.count);
    m->identity = group_model_note_join(m->group, response->member_id, m->instance_id, response->generation, sent_ms);
    m->peer_count = response->members.count < SIM_PARTITIONS_MAX ? response->members.count : SIM_PARTITIONS_MAX;
    if (response->skips_assignment) {
        kafka_client_expect(&m->c,
                            m->instance_id && m->peer_count && slice_equal(response->leader, response->member_id),
                            "the order to skip an assignment, although it is no static leader");
        m->peer_count = 0;
        m->c.k->counters[COUNT_SKIPPED_ASSIGNMENTS]++;
    }
    for (unsigned i = 0; i < m->peer_count; i++) copy_id(m->peers[i], response->members.items[i].member_id);
    m->step = SYNCING;
    m->c.k->counters[COUNT_JOINS]++;
}

/* The generation follows each assignment. */
static void sync_group(struct sim_member *m)
{
    struct kafka_consumer_writer shares[SIM_PARTITIONS_MAX] = {0};
    uint32_t generation = (uint32_t)m->identity->generation;
    struct kafka_sync_group_assignment assignments[SIM_PARTITIONS_MAX];
    for (unsigned i = 0; i < m->peer_count; i++) {
        for (unsigned p = (i + generation) % m->peer_count; p < m->c.k->partition_count; p += m->peer_count)
            kafka_consumer_writer_add_partition(&shares[i], slice_str(SIM_TOPIC), p);
        kafka_consumer_writer_finish(&shares[i]);
        buf_put_le32(&shares[i].bytes, generation);
        assignments[i] = (struct kafka_sync_group_assignment){slice_str(m->peers[i]), buf_slice(&shares[i].bytes)};
    }
    struct kafka_sync_group_request request = {slice_str(m->group->name),
                                               m->identity->generation,
                                               slice_str(m->id),
                                               member_nullable(m->instance_id),
                                               {assignments, m->peer_count}};
    kafka_client_send(&m->c, KAFKA_API_SYNC_GROUP, m->instance_id ? 3 : 0, &request);
    for (unsigned i = 0; i < m->peer_count; i++) buf_close(&shares[i].bytes);
}

static void on_synced(struct sim_member *m, const struct kafka_sync_group_response *response)
{
    if (!accept_result(m, response->error)) return;
    unsigned partitions = 0;
    m->step = READING_OFFSETS;
    if (!response->assignment.size) return;
    struct kafka_assignment a = kafka_assignment_open(response->assignment);
    while (kafka_assignment_next(&a)) partitions |= 1u << a.partition;
    reader_be32(&a.rest);
    if (m->group->mixes_protocols && !reader_left(&a.rest)) m->c.k->counters[COUNT_MIXED_SYNCS]++;
    else kafka_client_expect(&m->c, (int32_t)reader_le32(&a.rest) == m->identity->generation, "another generation's assignment");
    member_take(m, partitions);
}

static void heartbeat(struct sim_member *m)
{
    struct kafka_heartbeat_request request = {slice_str(m->group->name), m->identity->generation, slice_str(m->id),
                                              member_nullable(m->instance_id)};
    kafka_client_send(&m->c, KAFKA_API_HEARTBEAT, m->instance_id ? 3 : 0, &request);
    m->heartbeat_ms = swarm_soon_ms(m->c.s, HEARTBEAT_GAP_MS);
}

static void on_heartbeat(struct sim_member *m, const struct sent_request *request, int error)
{
    if (!error || error == KAFKA_REBALANCE_IN_PROGRESS) member_confirm(m, request);
    accept_result(m, error);
}

static void leave(struct sim_member *m)
{
    if (m->uses_consumer_protocol) {
        member_send_leave(m);
        if (m->instance_id || random_percent(m->c.s->random, 50)) forget_id(m);
        return;
    }
    struct kafka_leave_group_member self = {slice_str(m->id), member_nullable(m->instance_id)};
    struct kafka_leave_group_request request = {slice_str(m->group->name), self.member_id, {&self, 1}};
    kafka_client_send(&m->c, KAFKA_API_LEAVE_GROUP, m->instance_id ? 3 : 0, &request);
    forget_id(m);
}

static void on_left(struct sim_member *m, const struct kafka_leave_group_response *response)
{
    int error = !response->error && response->members.count ? response->members.items->error : response->error;
    if (accept_result(m, error)) group_model_note_leave(m->group, buf_slice(&m->identity->member_id));
}

static void suffer_mishap(struct sim_member *m)
{
    struct swarm *s = m->c.s;
    m->mishap_ms = swarm_soon_ms(s, m->mishap_gap_ms);
    if (random_percent(s->random, 30)) leave(m);
    else if (random_percent(s->random, 40)) forget_id(m);
    else if (random_percent(s->random, 40)) member_rejoin(m);
    else m->c.resume_ms = swarm_soon_ms(s, SIM_SESSION_TIMEOUT_MS);
}

/* --- Committing --- */

static void commit(struct sim_member *m, const struct member_identity *identity, unsigned partition, int64_t offset)
{
    char number[sizeof "4294967295"];
    m->commit = group_model_add_commit(m->group, identity, partition, offset);
    m->is_own_commit = identity == m->identity && m->step == CONSUMING;
    snprintf(number, sizeof number, "%u", m->commit->number);
    struct kafka_offset_commit_partition item = {(int32_t)partition, offset, NONE, NONE, slice_str(number)};
    struct kafka_offset_commit_topic topic = {slice_str(SIM_TOPIC), {&item, 1}};
    struct kafka_offset_commit_request request = {.group_id = slice_str(m->group->name),
                                                  .generation = identity->generation,
                                                  .member_id = buf_slice(&identity->member_id),
                                                  .instance_id = member_nullable(identity->instance_id),
                                                  .retention_ms = NONE,
                                                  .topics = {&topic, 1}};
    KAFKA_TRACE(&m->c, "makes commit %s of %s in generation %d: offset %" PRId64 " of partition %u", number,
                m->group->name, identity->generation, offset, partition);
    kafka_client_send(&m->c, KAFKA_API_OFFSET_COMMIT, identity->instance_id ? 7 : 2, &request);
}

/* Acts for a process that has not noticed the latest rebalances. */
static void commit_as_old_member(struct sim_member *m)
{
    struct swarm *s = m->c.s;
    const struct member_identity *identity = m->group->identities;
    while (identity->previous && random_percent(s->random, 75)) identity = identity->previous;
    unsigned partition = (unsigned)random_below(s->random, m->c.k->partition_count);
    commit(m, identity, partition, log_model_end(&m->c.k->log, partition));
    m->old_commit_ms = swarm_soon_ms(s, OLD_COMMIT_GAP_MS);
}

static void commit_position(struct sim_member *m)
{
    for (unsigned i = 0; i < m->c.k->partition_count; i++) {
        if (!(m->assigned >> i & 1) || m->positions[i] == NONE || m->positions[i] == m->committed[i]) continue;
        commit(m, m->identity, i, m->positions[i]);
        return;
    }
    m->commit_ms = swarm_soon_ms(m->c.s, COMMIT_GAP_MS);
}

static void on_committed(struct sim_member *m, const struct kafka_offset_commit_response *response)
{
    CHECK(response->topics.count == 1);
    CHECK(response->topics.items->partitions.count == 1);
    int error = response->topics.items->partitions.items->error;
    KAFKA_TRACE(&m->c, "has error %d for commit %u", error, m->commit->number);
    /* Such a plan gives the nodes almost no memory, so a group may be unable to store its first offset. */
    if ((error == KAFKA_INVALID_COMMIT_OFFSET_SIZE && plan_has_small_steps(&m->c.s->plan)) || error == KAFKA_STALE_MEMBER_EPOCH) {
        group_model_note_outcome(m->group, m->commit, false);
        return;
    }
    if (!demands_rejoin(error) && !kafka_client_accept(&m->c, error)) return;
    group_model_note_outcome(m->group, m->commit, !error);
    m->c.k->counters[COUNT_COMMITS] += !error;
    m->c.k->counters[COUNT_STALE_COMMITS] += m->commit->is_stale;
    if (m->is_own_commit && accept_result(m, error)) m->committed[m->commit->partition] = m->commit->offset;
}

/* --- The role --- */

static void act(struct kafka_client *c)
{
    struct sim_member *m = (struct sim_member *)c;
    uint64_t now_ms = swarm_now_ms(c->s);
    bool has_load = c->s->phase == PHASE_LOAD;
    if (!c->k->has_topic) return;
    CHECK(m->identity || m->step == JOINING);
    if (has_load && m->identity && now_ms >= m->old_commit_ms) commit_as_old_member(m);
    else if (m->step == JOINING) (m->uses_consumer_protocol ? member_send_heartbeat : join)(m);
    else if (has_load && now_ms >= m->mishap_ms) suffer_mishap(m);
    else if (m->step == SYNCING) sync_group(m);
    else if (m->step == READING_OFFSETS) reads_fetch_offsets(c, m->group);
    else if (now_ms >= m->heartbeat_ms) (m->uses_consumer_protocol ? member_send_heartbeat : heartbeat)(m);
    else if (now_ms >= m->commit_ms) commit_position(m);
    else if (m->assigned) reads_fetch(c, m->assigned, m->positions);
}

static void receive(struct kafka_client *c, const struct sent_request *request, const union kafka_response_body *body)
{
    struct sim_member *m = (struct sim_member *)c;
    int key = request->header.key;
    if (key == KAFKA_API_FETCH) c->resume_ms = swarm_soon_ms(c->s, FETCH_GAP_MS);
    if (key == KAFKA_API_JOIN_GROUP) on_joined(m, request->sent_ms, &body->join_group);
    else if (key == KAFKA_API_SYNC_GROUP) on_synced(m, &body->sync_group);
    else if (key == KAFKA_API_HEARTBEAT) on_heartbeat(m, request, body->heartbeat.error);
    else if (key == KAFKA_API_CONSUMER_GROUP_HEARTBEAT) member_on_heartbeat(m, request, &body->consumer_heartbeat);
    else if (key == KAFKA_API_LEAVE_GROUP) on_left(m, &body->leave_group);
    else if (key == KAFKA_API_OFFSET_COMMIT) on_committed(m, &body->offset_commit);
    else if (key == KAFKA_API_FETCH) reads_on_fetched(c, request, &body->fetch, m->positions);
    else if (key == KAFKA_API_LIST_OFFSETS) reads_on_listed(c, request, &body->list_offsets, m->positions);
    else if (reads_on_offsets(c, request, &body->offset_fetch, m->group, m->committed)) {
        memcpy(m->positions, m->committed, sizeof m->positions);
        m->step = CONSUMING;
    }
}

/* Its positions may lie beyond the cut, so it continues from the committed offsets. */
static void note_fork(struct kafka_client *c)
{
    member_rejoin((struct sim_member *)c);
}

static const char *unfinished(const struct kafka_client *c)
{
    const struct sim_member *m = (const struct sim_member *)c;
    unsigned assigned = 0;
    for (unsigned i = 0; i < c->k->client_count; i++) {
        if (c->k->clients[i]->role != c->role) continue;
        const struct sim_member *peer = (const struct sim_member *)c->k->clients[i];
        if (peer->group != m->group) continue;
        if (peer->step != CONSUMING || assigned & peer->assigned) return "a Kafka group does not become stable";
        assigned |= peer->assigned;
    }
    for (unsigned i = 0; i < c->k->partition_count; i++) {
        if (!(assigned >> i & 1)) return "a Kafka partition is assigned to no member";
        if (m->assigned >> i & 1 && m->committed[i] != log_model_end(&c->k->log, i))
            return "a Kafka group does not reach the end of a partition";
    }
    return NULL;
}

void workload_add_member(struct workload *k, struct group_model *group)
{
    static const struct client_role role = {act, receive, note_fork, unfinished};
    struct sim_member *m = kafka_client_add(k, &role, sizeof *m);
    m->group = group;
    snprintf(m->name, sizeof m->name, "static-%u", m->c.number);
    if (random_percent(k->s->random, 40)) m->instance_id = m->name;
    m->mishap_gap_ms = (unsigned)DRAW(k->s->random, 1500, 6000, 20000);
    m->mishap_ms = swarm_soon_ms(k->s, m->mishap_gap_ms);
    m->c.timeout_ms += REBALANCE_TIMEOUT_MS;
    m->prefers_ranges = group->mixes_protocols && random_percent(k->s->random, 30);
    forget_id(m);
}
