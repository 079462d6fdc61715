#include "replication/group/space.h"

#include "base/u64.h"
#include "replication/group/snapshot_internal.h"
#include "replication/log/room.h"
#include "replication/store/transfer.h"

enum {
    /* A current follower can lack so much, because it gets small entries a moment late. It must not decline them: their
     * acknowledgements are what frees its disk. */
    CURRENT_LAG_BYTES = LATER_ENTRIES_MAX * LATER_BYTES_MAX,
    WRITES_PER_ENTRY = 2, /* to the log, and to a segment */
    NOTE_AGAIN_MS = 60000,
};

static bool is_behind(const struct group *g, const struct core_message *m);
static bool has_declined(const struct group *g, uint8_t node);
static bool can_commit(const struct group *g, uint8_t voter);
static uint32_t entries_that_fit(const struct group *g, const struct core_message *m, bool is_needed);
static void note_shortage(struct group *g, bool overdraws);

bool space_needs_peer(const struct group *g, uint8_t node)
{
    uint64_t voters = core_voters(g->core), progress_ms = u64_max(g->commit_moved_ms, g->elected_ms);
    if (core_state(g->core) != CORE_LEADER) return true;
    if (!(voters >> (node & 63) & 1)) return false;
    /* The others may be connected, and yet be frozen. A node that has stepped aside waits until they count as unhealthy, or one
     * slow write there would fill its disk. */
    bool is_aside = stall_is_aside(g, node);
    if (!is_aside && g->commit < core_last_index(g->core) && g->now_ms >= progress_ms + g->params.election_timeout_ms) return true;
    int others = 0;
    for (uint64_t rest = voters; rest; rest &= rest - 1) {
        uint8_t voter = (uint8_t)__builtin_ctzll(rest);
        /* A group that relies on a witness keeps a single copy of its messages. */
        if (voter != node && (is_aside || !witness_is(g, voter))) others += can_commit(g, voter);
    }
    return others <= __builtin_popcountll(voters) / 2;
}

void space_mark(const struct group *g, struct core_message *m)
{
    if (!g->params.marks_unreserved || !*g->params.marks_unreserved || witness_is(g, m->peer)) return;
    const struct group_io *io = g->params.io;
    m->is_unreserved = stall_is_aside(g, m->peer) || (io->is_silent && io->is_silent(io->self, m->peer)) || is_behind(g, m);
    m->is_needed = m->is_unreserved && space_needs_peer(g, m->peer);
}

/* A replica that has become needed may use more space than when it declined. */
bool space_pauses_peer(const struct group *g, uint8_t node)
{
    return has_declined(g, node) && (g->stall.declined_as_needed >> (node & 63) & 1 || !space_needs_peer(g, node));
}

bool space_peer_is_absent(const struct group *g, uint8_t node)
{
    return has_declined(g, node) && stall_is_aside(g, node);
}

bool space_peer_is_stuck(const struct group *g, uint8_t node)
{
    return has_declined(g, node) || g->now_ms < g->stall.stalled_until_ms[node & 63];
}

/* Entries alone might never fit, even those of queues that are empty by now. */
void space_note_declined(struct group *g, uint8_t node, bool was_needed, uint64_t until_ms)
{
    uint64_t bit = UINT64_C(1) << (node & 63);
    if (core_state(g->core) != CORE_LEADER || !group_has_member(g, node)) return;
    g->stall.declined_until_ms[node & 63] = until_ms;
    g->stall.declined_as_needed = was_needed ? g->stall.declined_as_needed | bit : g->stall.declined_as_needed & ~bit;
    flow_forget(g, node);
    if (!space_pauses_peer(g, node) || (!g->leading && !was_needed)) return;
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
    if (m.type != CORE_APPEND_ENTRIES || !g->params.io->catch_up_space || m.term < core_term(g->core)) return m;
    if (m.prev_index > core_last_index(g->core)) return m; /* The core rejects entries that do not continue the log. */
    bool may_need_snapshot = m.is_unreserved && !m.is_needed && m.prev_index + m.entry_count < m.commit;
    if (m.entry_count) transfer_bound_streams(g->params.store, may_need_snapshot);
    if (!m.is_unreserved) return m;
    uint32_t usual = entries_that_fit(g, &m, false);
    uint32_t count = usual < m.entry_count && m.is_needed ? entries_that_fit(g, &m, true) : usual;
    if (count > usual) note_shortage(g, true);
    if (count == m.entry_count) {
        bool has_new = m.prev_index + count > core_last_index(g->core);
        if (g->installs && has_new) g->installs->pause_ms = 0; /* It no longer waits for the space of a snapshot. */
        return m;
    }
    note_shortage(g, false);
    transfer_bound_streams(g->params.store, !m.is_needed);
    if (m.is_needed) transfer_note_shortage(g->params.store);
    stall_report_declined(g, m.peer, m.is_needed);
    if (!count) m.entries = NULL;
    m.entry_count = count;
    m.commit = u64_min(m.commit, m.prev_index + count);
    return m;
}

/* The lags of all groups together must fit into half of the space that catching up leaves free. A new leader allows more, because
 * its followers lack what was in flight. */
static uint64_t allowed_lag_bytes(const struct group *g)
{
    uint64_t shared = transfer_kept_bytes(transfer_free_limit(g->params.store)) / 2 / WRITES_PER_ENTRY;
    return shared && g->leading ? u64_min(CURRENT_LAG_BYTES, shared / log_group_count(g->params.log)) : CURRENT_LAG_BYTES;
}

/* Committed entries that are still on their way count too, because nothing reserves their space any more. A new leader knows
 * neither what its followers have, nor how many of the entries before its barrier are committed. */
static bool is_behind(const struct group *g, const struct core_message *m)
{
    uint64_t last = u64_max(g->commit, g->barrier_index ? g->barrier_index - 1 : 0);
    if (!group_has_voter(g, m->peer)) return m->prev_index < last;
    uint64_t match = core_match_index(g->core, m->peer), received = match ? u64_min(match, m->prev_index) : m->prev_index;
    if (received >= last) return false;
    struct log_group_state log;
    log_group_state(g->params.log, g->params.id, &log);
    if (received + 1 < log.first_index) return true;
    uint64_t bytes = 0, allowed = allowed_lag_bytes(g);
    for (uint64_t index = received + 1; index <= last && bytes <= allowed; index++)
        bytes += log_entry_size(g->params.log, g->params.id, index);
    return bytes > allowed;
}

static bool has_declined(const struct group *g, uint8_t node)
{
    return g->now_ms < g->stall.declined_until_ms[node & 63];
}

/* A new leader does not know yet where the logs of the others end. */
static bool can_commit(const struct group *g, uint8_t voter)
{
    struct log_group_state log;
    if (voter == g->params.node) return true;
    if (!g->params.io->connected(g->params.io->self, voter) || has_declined(g, voter)) return false;
    log_group_state(g->params.log, g->params.id, &log);
    return !g->leading || witness_is(g, voter) || core_match_index(g->core, voter) + 1 >= log.first_index;
}

/* Any message may have a copy in each of the group's streams, and so may those that are not applied yet. If that estimate is too
 * high, the leader's checkpoint follows, whose size is exact. No checkpoint has the entries that wait for this replica's vote, so
 * those pass one at a time. */
static uint32_t entries_that_fit(const struct group *g, const struct core_message *m, bool is_needed)
{
    const struct machine *machine = &g->params.machine;
    uint64_t streams = machine->ops->stream_count ? machine->ops->stream_count(machine->self) : 0;
    uint64_t further_copies = streams ? streams - 1 : 0, cost = 0;
    uint64_t space = g->params.io->catch_up_space(g->params.io->self, is_needed);
    for (uint64_t index = g->applied + 1; further_copies && index <= g->commit; index++)
        cost += further_copies * log_entry_size(g->params.log, g->params.id, index);
    for (uint32_t i = 0; i < m->entry_count; i++) {
        const struct entry *e = m->entries[i];
        if (e->index <= g->commit || log_entry_term(g->params.log, g->params.id, e->index) == e->term) continue;
        bool passes_alone = is_needed && e->index > m->commit && !cost && WRITES_PER_ENTRY * (uint64_t)e->size <= space;
        cost += (WRITES_PER_ENTRY + further_copies) * e->size;
        if (cost > space && !passes_alone) return i;
    }
    return m->entry_count;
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
