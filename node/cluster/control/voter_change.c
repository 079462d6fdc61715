/* A group's leader changes its voters only if the new ones have a majority that will last
 * (docs/internals/decisions/0040-committed-facts.md). A node that has just failed can still count as connected, and one that
 * is forgotten can still be running. A configuration that depends on either could not be undone. */
#include "node/cluster/control/control_internal.h"
#include "router/custody.h"

enum { VOTER_CHANGE_MS = 5000 /* An older attempt begins again. */ };

/* The witness is kept behind on purpose, so group_change() decides whether its vote counts. The same goes for a standby. */
static bool has_lasting_majority(struct broker *b, struct group *group, uint64_t voters, struct voter_change *change)
{
    uint64_t changed = UINT64_C(1) << change->node;
    uint64_t new_voters = voters ^ changed;
    uint64_t stored = group_prove_quorum(group, &change->proof, b->now_ms);
    uint64_t present = (stored | b->witnesses | changed) & new_voters & ~change->checked_nodes;
    int count = 0;
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        count += present >> node & 1 && member_is_current(topology_member(b->params.topology, node));
    return stored && count > __builtin_popcountll(new_voters) / 2;
}

/* Returns true once the topology has the announcement. By then, the removal of a node that was checked before this attempt
 * has either been applied or will be refused. */
static bool announce(struct broker *b, uint32_t group, struct voter_change *change)
{
    const struct topology *t = b->params.topology;
    if (!custody_is_recorded(t)) return true;
    if (change->is_sent) return custody_of(t, group).voter_change == change->proof.index;
    struct topology_command command = custody_voter_change_command(t, group, change->proof.index);
    change->is_sent = true;
    change->until_ms = b->now_ms + VOTER_CHANGE_MS;
    question_housekeeping(b, &command);
    return false;
}

void voter_change_order(struct broker *b, uint32_t group, enum group_change what, uint8_t node,
                        struct voter_change *change)
{
    struct group *replica = host_group(b->hosts[group]);
    struct group_status status;
    if (node >= MEMBERS_MAX) return;
    group_status(replica, &status);
    if (change->node != node || change->configuration != status.configuration_index ||
        change->proof.term != status.term || b->now_ms >= change->until_ms)
        *change = (struct voter_change){
            .node = node, .configuration = status.configuration_index, .until_ms = b->now_ms + VOTER_CHANGE_MS};
    uint64_t voters = group_status_nodes(&status, true);
    bool loses_vote = voters >> node & 1 && topology_member(b->params.topology, node)->state != MEMBER_GONE;
    /* A majority of an even number of voters remains a majority with one voter more or less. */
    bool can_break_majority = __builtin_popcountll(voters) % 2 && (loses_vote || what == GROUP_CHANGE_PROMOTE);
    bool needs_proof = can_break_majority || (loses_vote && b->io->connected(b->io->self, node));
    if (needs_proof && !has_lasting_majority(b, replica, voters, change)) return;
    if (can_break_majority && !announce(b, group, change)) return;
    group_change(replica, what, node, b->now_ms);
}
