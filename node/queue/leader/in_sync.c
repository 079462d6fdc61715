#include "node/queue/leader/in_sync.h"

#include "replication/group/group.h"
#include "router/members.h"

static bool keeps_up(const struct in_sync *set, const struct group_status *status, uint32_t member, bool was_in_sync)
{
    uint64_t match = status->match_index[member];
    if (status->members[member].role != GROUP_VOTER || status->witness[member]) return false;
    if (status->members[member].node == status->leader) return true;
    if (!status->online[member] || status->stalled[member] || !match) return false;
    if (was_in_sync) return match >= set->older_commit;
    return match >= set->newer_commit && match + GROUP_ENTRIES_IN_FLIGHT_MAX >= status->commit_index;
}

void in_sync_update(struct in_sync *set, const struct group_status *status, uint64_t now_ms)
{
    uint64_t nodes = 0;
    if (set->term != status->term) *set = (struct in_sync){.term = status->term};
    for (uint32_t i = 0; i < status->member_count; i++) {
        uint64_t bit = UINT64_C(1) << status->members[i].node % MEMBERS_MAX;
        if (keeps_up(set, status, i, set->nodes & bit)) nodes |= bit;
    }
    set->nodes = nodes;
    if (now_ms < set->next_sample_ms) return;
    set->older_commit = set->newer_commit;
    set->newer_commit = status->commit_index;
    set->next_sample_ms = now_ms + IN_SYNC_LAG_MS;
}
