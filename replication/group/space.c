#include "replication/group/space.h"

#include "base/u64.h"
#include "replication/group/snapshot_internal.h"

enum {
    /* A current follower can lack so much, because it gets small entries a moment late. It must not decline them: their
     * acknowledgements are what frees its disk. */
    CURRENT_LAG_BYTES = LATER_ENTRIES_MAX * LATER_BYTES_MAX,
    WRITES_PER_ENTRY = 2, /* to the log, and to a segment */
    NOTE_AGAIN_MS = 60000,
};

static bool is_behind(const struct group *g, const struct core_message *m);
static bool is_needed(const struct group *g, uint8_t node);
static uint64_t new_bytes(const struct group *g, const struct core_message *m);
static void note_shortage(struct group *g, bool overdraws);

void space_mark(const struct group *g, struct core_message *m)
{
    if (!g->params.marks_unreserved || !*g->params.marks_unreserved || witness_is(g, m->peer)) return;
    m->is_unreserved = stall_is_aside(g, m->peer) || is_behind(g, m);
    m->is_needed = m->is_unreserved && is_needed(g, m->peer);
}

bool space_pauses_peer(const struct group *g, uint8_t node)
{
    return g->now_ms < g->stall.declined_until_ms[node & 63] && !is_needed(g, node);
}

bool space_peer_is_absent(const struct group *g, uint8_t node)
{
    return g->now_ms < g->stall.declined_until_ms[node & 63] && stall_is_aside(g, node);
}

/* Entries alone might never fit, even those of queues that are empty by now. */
void space_note_declined(struct group *g, uint8_t node, uint64_t until_ms)
{
    if (core_state(g->core) != CORE_LEADER || !group_has_member(g, node)) return;
    g->stall.declined_until_ms[node & 63] = until_ms;
    flow_forget(g, node);
    if (!g->leading || is_needed(g, node)) return;
    if (g->snapshot_index > core_match_index(g->core, node)) snapshot_offer(g, node);
    else if (g->applied > g->snapshot_index) g->checkpoint_missed = true;
}

void space_resume_peer(struct group *g, uint8_t node)
{
    if (!g->stall.declined_until_ms[node & 63]) return;
    g->stall.declined_until_ms[node & 63] = 0;
    flow_forget(g, node);
}

struct core_message space_admit(struct group *g, struct core_message m)
{
    const struct group_io *io = g->params.io;
    if (m.type != CORE_APPEND_ENTRIES || !m.is_unreserved || !io->catch_up_space || m.term < core_term(g->core)) return m;
    uint64_t bytes = new_bytes(g, &m);
    if (!bytes) return m;
    bool fits = WRITES_PER_ENTRY * bytes <= io->catch_up_space(io->self);
    if (!fits) note_shortage(g, m.is_needed);
    if (fits || m.is_needed) {
        if (g->installs) g->installs->pause_ms = 0; /* It no longer waits for the space of a snapshot. */
        return m;
    }
    stall_report_declined(g, m.peer);
    m.entries = NULL;
    m.entry_count = 0;
    m.commit = u64_min(m.commit, m.prev_index);
    return m;
}

/* A new leader does not know yet how many of the entries before its barrier are committed. */
static bool is_behind(const struct group *g, const struct core_message *m)
{
    uint64_t last = u64_max(g->commit, g->barrier_index ? g->barrier_index - 1 : 0);
    if (m->prev_index >= last) return false;
    if (!group_has_voter(g, m->peer)) return true;
    uint64_t bytes = 0;
    for (uint64_t index = m->prev_index + 1; index <= last && bytes <= CURRENT_LAG_BYTES; index++)
        bytes += log_entry_size(g->params.log, g->params.id, index);
    return bytes > CURRENT_LAG_BYTES;
}

/* Unless the node has stepped aside, a witness does not count, because a group that relies on it keeps a single copy of its messages. */
static bool is_needed(const struct group *g, uint8_t node)
{
    uint64_t voters = core_voters(g->core), progress_ms = u64_max(g->commit_moved_ms, g->elected_ms);
    if (!(voters >> (node & 63) & 1)) return false;
    /* The others may be connected, and yet be frozen, behind or out of space themselves. A node that has stepped aside waits
     * until they count as unhealthy, or one slow write there would fill its disk. */
    bool is_aside = stall_is_aside(g, node);
    if (!is_aside && g->commit < core_last_index(g->core) && g->now_ms >= progress_ms + g->params.election_timeout_ms) return true;
    int others = 0;
    for (uint64_t rest = voters; rest; rest &= rest - 1) {
        uint8_t voter = (uint8_t)__builtin_ctzll(rest);
        if (voter == node || (witness_is(g, voter) && !is_aside)) continue;
        others += voter == g->params.node || g->params.io->connected(g->params.io->self, voter);
    }
    return others <= __builtin_popcountll(voters) / 2;
}

/* Entries that do not continue the log cost nothing, because the core rejects them. */
static uint64_t new_bytes(const struct group *g, const struct core_message *m)
{
    uint64_t bytes = 0;
    if (m->prev_index > core_last_index(g->core)) return 0;
    for (uint32_t i = 0; i < m->entry_count; i++) {
        const struct entry *e = m->entries[i];
        if (e->index > g->commit && log_entry_term(g->params.log, g->params.id, e->index) != e->term) bytes += e->size;
    }
    return bytes;
}

static void note_shortage(struct group *g, bool overdraws)
{
    uint64_t *again_ms = overdraws ? &g->stall.note_overdraft_at_ms : &g->stall.note_declined_at_ms;
    if (g->now_ms < *again_ms) return;
    *again_ms = g->now_ms + NOTE_AGAIN_MS;
    if (overdraws)
        note(g, 1, "catch_up_overdraws action=\"the Raft group needs this replica, which catches up below disk_free_limit; "
                   "free disk space\"");
    else
        note(g, 1, "catch_up_waits action=\"this replica lacks the disk space for the messages that it has missed; "
                   "free disk space, or drain queues\"");
}
