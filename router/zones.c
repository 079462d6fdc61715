#include "router/zones.h"

struct slice zone_of_member(const struct member *m, const char *placement_tag)
{
    return *placement_tag ? member_tag(m, placement_tag) : slice_str(m->zone);
}

uint64_t zone_members(const struct topology *t, const char *placement_tag, struct slice zone)
{
    uint64_t nodes = 0;
    for (unsigned node = 1; zone.size && node < MEMBERS_MAX; node++) {
        const struct member *m = topology_member(t, node);
        if (member_is_current(m) && slice_equal(zone_of_member(m, placement_tag), zone)) nodes |= UINT64_C(1) << node;
    }
    return nodes;
}

bool zone_group_survives(uint64_t voters, uint64_t remaining, uint64_t witnesses, bool allow_degraded)
{
    uint64_t copies = voters & remaining & ~witnesses;
    uint64_t votes = allow_degraded ? voters & remaining : copies;
    return copies && __builtin_popcountll(votes) > __builtin_popcountll(voters) / 2;
}
