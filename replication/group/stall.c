/* What a replica does while its node's disk hangs, and what a leader does for such a follower
 * (docs/internals/decisions/0023-stalled-disks.md). A node that steps aside for an alarm hands over in the same way. */
#include "replication/group/group_internal.h"
#include "replication/group/space.h"

enum {
    STALL_REPORT_VERSION = 1,
    REPORT_STALLED = 1, /* Flags in an optional second byte. A version that ignores them assumes a stall. */
    REPORT_DAMAGED = 2,
    REPORT_CLOSED = 4,           /* The replica is being rebuilt, and answers no Raft messages. */
    REPORT_RECOVERED = 8,        /* With REPORT_STALLED: the disk responds again, but is still suspect. */
    REPORT_DECLINED = 16,        /* The replica had no space for entries (space.h). */
    REPORT_NEEDED = 32,          /* With REPORT_DECLINED: they were marked as needed. */
    REPORT_VALID_HEARTBEATS = 3, /* A follower repeats its report after each heartbeat, also after those when idle. */
};

bool stall_is_stalled(const struct group *g)
{
    return g->params.disk && g->params.disk->stalled;
}

bool stall_is_aside(const struct group *g, uint8_t node)
{
    const struct group_io *io = g->params.io;
    return io->aside_nodes && io->aside_nodes(io->self, g->params.id) >> (node & 63) & 1;
}

/* --- the follower's report --- */

static void send_report(struct group *g, uint8_t leader, uint8_t flags)
{
    const uint8_t report[] = {STALL_REPORT_VERSION, flags};
    g->params.io->send(g->params.io->self, g->params.id, leader, GROUP_MESSAGE_STALLED, slice_of(report, sizeof report),
                       NULL, 0);
}

/* Raft's own replies cannot carry this: they are held back until the follower's term is durable. */
void stall_report(struct group *g, uint8_t leader)
{
    const struct group_disk *disk = g->params.disk;
    if (!disk) return;
    uint8_t flags = (disk->suspect ? REPORT_STALLED : 0) | (damage_is_here(g) ? REPORT_DAMAGED : 0);
    if (disk->suspect && !disk->stalled) flags |= REPORT_RECOVERED;
    if (g->params.rebuilds) flags = REPORT_DAMAGED | REPORT_CLOSED;
    if (!flags || (g->now_ms < g->stall.report_again_ms && g->stall.report_term == core_term(g->core))) return;
    g->stall.report_term = core_term(g->core);
    g->stall.report_again_ms = g->now_ms + g->params.heartbeat_ms / 2;
    send_report(g, leader, flags);
}

void stall_report_declined(struct group *g, uint8_t leader, bool was_needed)
{
    send_report(g, leader, REPORT_DECLINED | (was_needed ? REPORT_NEEDED : 0));
}

void stall_receive(struct group *g, uint8_t from, struct slice bytes)
{
    if (!bytes.size || bytes.data[0] != STALL_REPORT_VERSION) {
        note(g, 1, "message_unreadable node=%u size=%zu", from, bytes.size);
        return;
    }
    uint8_t flags = bytes.size > 1 ? bytes.data[1] : REPORT_STALLED;
    uint64_t until_ms = g->now_ms + GROUP_IDLE_MS + (uint64_t)g->params.heartbeat_ms * REPORT_VALID_HEARTBEATS;
    if (flags & REPORT_STALLED) g->stall.suspect_until_ms[from & 63] = until_ms;
    if (flags & REPORT_STALLED && !(flags & REPORT_RECOVERED)) g->stall.stalled_until_ms[from & 63] = until_ms;
    if (flags & REPORT_DAMAGED) g->damage.reported_until_ms[from & 63] = until_ms;
    if (flags & REPORT_CLOSED) rebuild_note_closed(g, from);
    if (flags & REPORT_DECLINED) space_note_declined(g, from, flags & REPORT_NEEDED, until_ms);
}

bool stall_peer_is_suspect(const struct group *g, uint8_t node)
{
    return g->now_ms < g->stall.suspect_until_ms[node & 63] || stall_is_aside(g, node);
}

/* --- the leader's handover --- */

/* A disk that has recovered counts although it is still suspect. Otherwise a short stall on one node would keep clients
 * waiting for a stalled leader on another. */
static bool has_working_disk(const struct group *g, const struct group_member *member)
{
    return member->node != g->params.node && member->role == GROUP_VOTER && !witness_is(g, member->node) &&
           g->now_ms >= g->stall.stalled_until_ms[member->node & 63] &&
           g->params.io->connected(g->params.io->self, member->node) &&
           core_match_index(g->core, member->node) >= g->stall.proof_index;
}

/* The others must be able to elect a leader and to commit without this replica. */
static bool others_have_majority(const struct group *g)
{
    uint32_t voters = 0, working = 0;
    for (uint32_t i = 0; i < g->member_count; i++) {
        voters += g->members[i].role == GROUP_VOTER;
        working += has_working_disk(g, &g->members[i]) ||
                   (witness_can_help(g, &g->members[i]) && !g->params.witness->forbids_degraded);
    }
    return working > voters / 2;
}

/* The first choice differs from group to group, and after a handover that failed. */
static bool transfer_to_next(struct group *g, bool may_be_suspect)
{
    for (uint32_t tries = 0; tries < g->member_count; tries++) {
        const struct group_member *member = election_line(g, g->stall.next_place++ % g->member_count);
        if (!has_working_disk(g, member) || (!may_be_suspect && stall_peer_is_suspect(g, member->node))) continue;
        if (!stall_is_stalled(g) && stall_is_aside(g, member->node)) continue;
        if (group_transfer_even_if_suspect(g, member->node) == 0) return true;
    }
    return false;
}

/* The leader appends an empty entry and hands over only to a follower that has synced it while the leader's own disk
 * is still stalled. If all disks are equally slow, no follower does, and the leader stays. */
void stall_hand_over(struct group *g)
{
    struct group_stall *s = &g->stall;
    if (core_state(g->core) != CORE_LEADER || !(stall_is_stalled(g) || stall_is_aside(g, g->params.node))) {
        s->proof_is_current = false;
        return;
    }
    if (s->proof_term != core_term(g->core)) {
        s->proof_term = core_term(g->core);
        s->proof_index = 0;
        s->proof_is_current = false;
    }
    /* This also comes before a new proof: on a disk that is always slow, its write would cause the next stall. */
    if (core_transferring(g->core) || !others_have_majority(g)) return;
    if (!s->proof_is_current) {
        s->proof_is_current = core_submit(g->core, ENTRY_BARRIER, g->now_ms) == 0;
        s->proof_index = core_last_index(g->core);
        return;
    }
    if (!transfer_to_next(g, false)) transfer_to_next(g, true);
}
