#include "node/cluster/control/removal_check.h"

#include "base/check.h"
#include "node/cluster/control/control_internal.h"
#include "replication/group/quorum_proof.h"

/* The latest reply of a group's leader. The sets have one bit for each node, and are empty until there is a reply. */
struct evidence {
    struct quorum_proof proof;
    uint64_t members, voters;
    uint64_t stored;    /* the voters that have the proof's entry */
    uint64_t connected; /* the nodes that the leader reaches */
};

struct removal_check {
    uint8_t node;
    uint64_t id, began_ms;
    struct removal_guard guard;
    struct evidence groups[];
};

/* --- a group's leader --- */

void removal_check_answer(struct broker *b, const struct mail *request)
{
    struct host *host = b->hosts[request->group];
    struct quorum_proof proof = {request->quorum.term, request->quorum.index};
    struct group_status status;
    struct buf sets = {0};
    if (!host || !host_leads(host)) return;
    control_voter_change(b, request->group)->checked_nodes |= UINT64_C(1) << (request->quorum.check % MEMBERS_MAX);
    uint64_t stored = group_prove_quorum(host_group(host), &proof, b->now_ms);
    group_status(host_group(host), &status);
    buf_put_le64(&sets, group_status_nodes(&status, false));
    buf_put_le64(&sets, group_status_nodes(&status, true));
    buf_put_le64(&sets, stored);
    buf_put_le64(&sets, control_connected_nodes(b));
    struct mail *reply = mail_create(MAIL_QUORUM_REPLY);
    reply->group = request->group;
    reply->quorum.check = request->quorum.check;
    reply->quorum.term = proof.term;
    reply->quorum.index = proof.index;
    mail_take_part(reply, &sets);
    control_send(b, request->node, reply);
}

/* --- the node that checks --- */

void removal_check_take_reply(struct broker *b, const struct mail *reply)
{
    struct removal_check *check = control_removal_checks(b)->of[reply->quorum.check % MEMBERS_MAX];
    if (!check || check->id != reply->quorum.check || !reply->part.blob) return;
    struct reader sets = reader_of(part_slice(reply->part));
    struct evidence evidence = {.proof = {reply->quorum.term, reply->quorum.index}};
    evidence.members = reader_le64(&sets);
    evidence.voters = reader_le64(&sets);
    evidence.stored = reader_le64(&sets);
    evidence.connected = reader_le64(&sets);
    struct evidence *known = &check->groups[reply->group];
    /* Requests that were sent before the first reply have each begun a proof. Only one of these is followed. */
    bool continues = evidence.proof.term == known->proof.term && evidence.proof.index == known->proof.index;
    if (!sets.failed && (continues || evidence.proof.term > known->proof.term)) *known = evidence;
}

static bool has_majority_without(const struct topology *t, uint64_t voters, uint64_t present, uint8_t node)
{
    int count = 0;
    for (unsigned voter = 1; voter < MEMBERS_MAX; voter++)
        count += (voters & present) >> voter & 1 && voter != node && member_is_current(topology_member(t, voter));
    return count > __builtin_popcountll(voters) / 2;
}

static uint64_t possible_voters(const struct broker *b, uint32_t group)
{
    const struct topology *t = b->params.topology;
    uint64_t nodes = custody_nodes(t, group);
    bool has_witness = topology_witness(t) && (!group || __builtin_popcountll(nodes) > 1);
    return has_witness ? nodes | UINT64_C(1) << topology_witness(t) : nodes;
}

static bool is_proven(const struct broker *b, const struct removal_check *check, uint32_t group)
{
    const struct topology *t = b->params.topology;
    const struct evidence *evidence = &check->groups[group];
    uint8_t leader = b->leaders[group].node;
    uint64_t possible = possible_voters(b, group);
    bool is_involved = !group || (possible | evidence->members) >> check->node & 1;
    if (!custody_holds_messages(t, group)) return true;
    if (evidence->members)
        return !is_involved || has_majority_without(t, evidence->voters, evidence->stored, check->node);
    /* An older version does not record the nodes that a replica is still moving from. */
    return !leader && !is_involved && custody_knows_all_nodes(t, group);
}

/* A group that has lost its majority needs an operator before it can take queues again, even if it is empty. A group of two
 * is exempt: an operator gives it up by deleting its queues. So is a group that was lost before. */
static bool may_strand_replica(const struct broker *b, const struct removal_check *check, uint32_t group)
{
    const struct topology *t = b->params.topology;
    const struct evidence *evidence = &check->groups[group];
    uint64_t possible = possible_voters(b, group);
    uint8_t leader = b->leaders[group].node;
    if (custody_holds_messages(t, group) || !(possible >> check->node & 1) || topology_placed(t, group)->count <= 2)
        return false;
    if (evidence->members) return !has_majority_without(t, evidence->voters, evidence->stored, check->node);
    if (leader) return true;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (possible >> node & 1 && !member_is_current(topology_member(t, node))) return false;
    return !has_majority_without(t, possible, control_connected_nodes(b), check->node);
}

static void ask_leaders(struct broker *b, const struct removal_check *check)
{
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        const struct evidence *evidence = &check->groups[group];
        bool is_done = is_proven(b, check, group) && !may_strand_replica(b, check, group) &&
                       !(evidence->connected >> check->node & 1);
        if (is_done || !b->leaders[group].node) continue;
        struct mail *request = mail_create(MAIL_QUORUM_REQUEST);
        request->group = group;
        request->quorum.check = check->id;
        request->quorum.term = evidence->proof.term;
        request->quorum.index = evidence->proof.index;
        control_send(b, b->leaders[group].node, request);
    }
}

static bool is_outdated(const struct broker *b, const struct removal_check *check)
{
    struct removal_guard guard = removal_guard_of(b->params.topology, check->node);
    return b->now_ms >= check->began_ms + REMOVAL_CHECK_MS ||
           memcmp(guard.bytes, check->guard.bytes, sizeof guard.bytes) != 0;
}

void removal_check_reset(struct broker *b, uint8_t node)
{
    struct removal_checks *checks = control_removal_checks(b);
    CHECK(node < MEMBERS_MAX);
    mem_free(checks->of[node]);
    checks->of[node] = NULL;
}

static const struct removal_check *current_check(struct broker *b, uint8_t node)
{
    struct removal_checks *checks = control_removal_checks(b);
    if (checks->of[node] && !is_outdated(b, checks->of[node])) return checks->of[node];
    removal_check_reset(b, node);
    struct removal_check *check = mem_zalloc(sizeof *check + (b->params.group_count * sizeof *check->groups));
    check->node = node;
    check->id = (((uint64_t)b->epoch << 32 | ++checks->begun) * MEMBERS_MAX) + node;
    check->began_ms = b->now_ms;
    check->guard = removal_guard_of(b->params.topology, node);
    checks->of[node] = check;
    return check;
}

struct removal_verdict removal_check_poll(struct broker *b, uint8_t node)
{
    CHECK(b->params.shard == 0);
    CHECK(node < MEMBERS_MAX);
    const struct removal_check *check = current_check(b, node);
    struct removal_verdict verdict = {.is_safe = true, .guard = check->guard};
    uint64_t connected = control_connected_nodes(b);
    ask_leaders(b, check);
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        connected |= check->groups[group].connected;
        bool keeps_messages = is_proven(b, check, group);
        if (keeps_messages && !may_strand_replica(b, check, group)) continue;
        verdict.is_safe &= keeps_messages;
        if (!verdict.unproven_groups) verdict.first_unproven = group;
        verdict.unproven_groups++;
    }
    verdict.is_running = connected >> node & 1;
    verdict.is_safe &= !verdict.is_running;
    verdict.may_forget = verdict.is_safe && !verdict.unproven_groups;
    return verdict;
}

void removal_checks_tick(struct broker *b)
{
    const struct removal_checks *checks = control_removal_checks(b);
    for (unsigned node = 1; checks->begun && node < MEMBERS_MAX; node++) {
        if (!checks->of[node]) continue;
        if (is_outdated(b, checks->of[node])) removal_check_reset(b, node);
        else ask_leaders(b, checks->of[node]);
    }
}
