/* A group's leader removes a running voter only when a majority of the others has stored a new entry. A node that has just
 * failed can still count as connected, and a configuration that depends on it could be neither committed nor undone. */
#include "node/cluster/control/control_internal.h"

enum { REPLICA_REMOVAL_MS = 5000 /* An older proof begins again. */ };

/* The witness is kept behind on purpose, so group_change() decides whether its vote counts. */
static bool others_are_a_majority(struct broker *b, struct group *group, uint64_t voters,
                                  struct replica_removal *removal)
{
    uint64_t others = voters & ~(UINT64_C(1) << removal->node);
    uint64_t stored = group_prove_quorum(group, &removal->proof, b->now_ms);
    return stored && __builtin_popcountll((stored | b->witnesses) & others) > __builtin_popcountll(others) / 2;
}

void replica_removal_order(struct broker *b, struct group *group, uint8_t node, struct replica_removal *removal)
{
    struct group_status status;
    if (node >= MEMBERS_MAX) return;
    group_status(group, &status);
    if (removal->node != node || removal->configuration != status.configuration_index || b->now_ms >= removal->until_ms)
        *removal = (struct replica_removal){
            .node = node, .configuration = status.configuration_index, .until_ms = b->now_ms + REPLICA_REMOVAL_MS};
    bool is_of_use = group_has_voter(group, node) && b->io->connected(b->io->self, node);
    if (is_of_use && !others_are_a_majority(b, group, group_status_nodes(&status, true), removal)) return;
    group_change(group, GROUP_CHANGE_REMOVE, node, b->now_ms);
    *removal = (struct replica_removal){0};
}
