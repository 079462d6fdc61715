#include "replication/group/position.h"

#include "replication/group/forced_term.h"
#include "replication/group/group_internal.h"

bool group_position_supersedes(struct group_position a, struct group_position b)
{
    bool is_replaced = forced_term_replaces(b.term, a.term) || generation_of_term(b.term) > generation_of_term(a.term);
    return b.history && a.committed_history > b.history && !is_replaced;
}

bool group_position_is_ahead(struct group_position a, struct group_position b)
{
    if (group_position_supersedes(a, b)) return true;
    if (group_position_supersedes(b, a)) return false;
    return a.term != b.term ? a.term > b.term : a.index > b.index;
}

static uint64_t voters_of(struct slice configuration)
{
    struct group_member members[GROUP_MEMBERS_MAX];
    uint64_t voters = 0;
    for (uint32_t i = core_configuration_decode(configuration, members); i--;)
        if (members[i].role == GROUP_VOTER && members[i].node < 64) voters |= UINT64_C(1) << members[i].node;
    return voters;
}

struct group_position group_position_of(struct log *log, const struct store *store, uint32_t id)
{
    struct log_group_state state;
    struct store_manifest m = {0};
    log_group_state(log, id, &state);
    if (store) store_manifest(store, &m);
    struct ancestry ancestry = {0};
    ancestry_load(&ancestry, log, id, &m);
    struct group_position position = {
        .term = m.term,
        .index = m.index,
        .voters = m.index ? voters_of(m.configuration) : 0,
        .history = ancestry_id_at(&ancestry, UINT64_MAX),
        .committed_history = ancestry_id_at(&ancestry, state.commit_index > m.index ? state.commit_index : m.index)};
    ancestry_close(&ancestry);
    if (state.last_index < state.first_index || state.last_index <= m.index) return position;
    position.index = state.last_index;
    position.term = log_entry_term(log, id, state.last_index);
    for (uint64_t i = state.last_index; i >= state.first_index && i > m.index; i--) {
        if (log_entry_type(log, id, i) != ENTRY_CHANGE) continue;
        struct entry *e = log_entry(log, id, i, NULL);
        if (e && e->part_count) position.voters = voters_of(part_slice(e->parts[0]));
        entry_unref(e);
        break;
    }
    return position;
}
