#include "replication/group/quorum_proof.h"

#include "replication/group/group_internal.h"

uint64_t group_status_nodes(const struct group_status *status, bool only_voters)
{
    uint64_t nodes = 0;
    for (uint32_t i = 0; i < status->member_count; i++)
        if (!only_voters || status->members[i].role == GROUP_VOTER)
            nodes |= UINT64_C(1) << (status->members[i].node & 63);
    return nodes;
}

uint64_t group_prove_quorum(struct group *g, struct quorum_proof *proof, uint64_t now_ms)
{
    struct group_status status;
    group_status(g, &status);
    if (!status.leads || status.dropped || core_state(g->core) != CORE_LEADER) return 0;
    if (proof->term != status.term) *proof = (struct quorum_proof){status.term, status.last_index + 1};
    if (status.last_index < proof->index && !core_transferring(g->core)) {
        if (now_ms > g->now_ms) g->now_ms = now_ms;
        group_wake(g);
        checkpoint_barrier(g);
    }
    if (status.applied_index < proof->index || status.changing) return 0;
    uint64_t stored = 0;
    for (uint32_t i = 0; i < status.member_count; i++) {
        uint8_t node = status.members[i].node;
        uint64_t index = node == g->params.node ? status.durable_index : status.match_index[i];
        if (index >= proof->index) stored |= UINT64_C(1) << (node & 63);
    }
    return stored & group_status_nodes(&status, true);
}
