/* Rebuilds a replica from a peer's checkpoint, because its state is lost or the checkpoint fits only in place of its files
 * (docs/internals/decisions/0029-repair-from-peers.md).
 *
 * The replica stops, and its owner opens a stand-in for it on a staged store (group_params.rebuilds). The stand-in takes
 * no part in Raft and only fetches a checkpoint. The owner then opens the replica again, with its log and its vote, as
 * after a restart. */
#include "replication/group/rebuild.h"

#include "base/check.h"
#include "replication/group/forced_term.h"
#include "replication/group/repair_internal.h"

enum {
    ASK_AGAIN_MS = 500,
    HAND_OVER_MS = 500,                   /* A broken leader tries so long to transfer its leadership. */
    SOURCE_SILENT_MS = 10000,             /* Then another peer is asked. */
    NO_SOURCE_MS = 30000,                 /* Then the owner tries the replica's own files again. */
    HOLD_MS = 35000,                      /* longer than the pause between two of a peer's attempts to repair itself */
    PERMIT_PAUSE_MS = 3000,               /* By then, a follower with a permit has reported that it is closed. */
    LEADER_WAIT_MS = GROUP_IDLE_MS + 200, /* A stand-in asks other peers only if it hears no leader so long. */
};

/* --- stopping --- */

static void stop(struct group *g)
{
    CHECK(!g->leading);
    g->dropped = true;
    g->params.io->reopen(g->params.io->self, g->params.id);
}

void rebuild_break(struct group *g, const struct err *err)
{
    if (g->damage.is_broken) return;
    g->damage.is_broken = true;
    g->damage.stop_at_ms = g->now_ms + HAND_OVER_MS;
    group_wake(g);
    g->params.io->broken(g->params.io->self, g->params.id, err);
}

/* An intact copy is given up only while two other servers have the data. The leader's majority may include a witness. */
static bool has_two_other_copies(const struct group *g, uint64_t servers)
{
    int count = 0;
    for (; servers; servers &= servers - 1) count += g->params.io->connected(g->params.io->self, (uint8_t)__builtin_ctzll(servers));
    return count >= 2;
}

/* It needs no permit: the leader has offered a checkpoint that the others have committed without this replica. */
void rebuild_replace(struct group *g)
{
    uint64_t servers = 0;
    CHECK(!g->params.rebuilds);
    if (g->dropped || g->leading || core_state(g->core) != CORE_FOLLOWER || g->damage.is_broken || g->damage.held_until_ms) return;
    for (const struct group_member *m = g->members; m < g->members + g->member_count; m++)
        if (m->role == GROUP_VOTER && m->node != g->params.node && !witness_is(g, m->node)) servers |= UINT64_C(1) << (m->node & 63);
    if (!has_two_other_copies(g, servers)) return;
    g->damage.other_copies = servers;
    stop(g);
}

uint64_t group_other_copies(const struct group *g)
{
    return g->damage.other_copies;
}

void group_rely_on_copies(struct group *g, uint64_t servers)
{
    CHECK(g->params.rebuilds);
    CHECK(servers);
    g->damage.other_copies = servers;
    g->heard_ms = g->now_ms;
}

void group_request_repair(struct group *g, const char *reason)
{
    if (g->damage.has_diverged || g->params.rebuilds) return;
    note(g, 0, "rebuild_wanted reason=\"%s\"", reason);
    g->damage.has_diverged = true;
    group_wake(g);
}

bool rebuild_is_wanted(const struct group *g)
{
    const struct group_damage *d = &g->damage;
    return g->params.id && (d->has_diverged || d->has_unreadable_file || d->held_until_ms);
}

/* The peers may be unfit as sources because they need messages that only this replica has intact. It would break again
 * on the next entries, so it stays at its checkpoint for a while, where it can serve those messages. */
void rebuild_hold(struct group *g)
{
    g->damage.held_until_ms = g->now_ms + HOLD_MS;
}

static void send_empty(struct group *g, uint8_t node, enum transfer_type type)
{
    struct buf b = transfer_head((uint8_t)type, 0);
    transfer_send(g, node, &b, NULL);
}

/* A replica that can still apply entries stops only with its leader's permit. */
void rebuild_turn(struct group *g)
{
    struct group_damage *d = &g->damage;
    bool leads = core_state(g->core) == CORE_LEADER;
    if (g->now_ms >= d->held_until_ms) d->held_until_ms = 0;
    if (d->is_broken && leads && g->now_ms < d->stop_at_ms) {
        if (!core_transferring(g->core)) group_transfer(g, 0, g->now_ms);
    } else if (d->is_broken) {
        stop(g);
    } else if (rebuild_is_wanted(g) && !leads && core_leader(g->core) && g->now_ms >= d->ask_at_ms) {
        d->ask_at_ms = g->now_ms + ASK_AGAIN_MS;
        send_empty(g, core_leader(g->core), TRANSFER_MAY_I_REBUILD);
    }
}

void rebuild_receive_permit(struct group *g, uint8_t from)
{
    if (!g->params.rebuilds && rebuild_is_wanted(g) && !g->leading && from == core_leader(g->core)) stop(g);
}

/* --- the peer's side --- */

static bool others_have_majority(const struct group *g, uint8_t node)
{
    uint32_t voters = 0, working = 1;
    for (uint32_t i = 0; i < g->member_count; i++) {
        const struct group_member *member = &g->members[i];
        voters += member->role == GROUP_VOTER;
        /* If degraded mode is forbidden, the group pauses for the rebuild, which could otherwise never happen. */
        working += member->node != node && witness_can_help(g, member);
        working += member->node != node && group_may_succeed(g, member) &&
                   core_match_index(g->core, member->node) + GROUP_ENTRIES_IN_FLIGHT_MAX >= core_last_index(g->core);
    }
    return working > voters / 2;
}

void rebuild_note_closed(struct group *g, uint8_t node)
{
    g->damage.closed_peers |= UINT64_C(1) << (node & 63);
    g->answered &= ~(UINT64_C(1) << (node & 63));
}

void rebuild_consider_permit(struct group *g, uint8_t from)
{
    bool another_rebuilds = g->now_ms < g->damage.permit_ms;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        another_rebuilds |=
            g->damage.closed_peers >> (node & 63) & 1 && g->params.io->connected(g->params.io->self, node);
    }
    if (!g->leading || damage_is_here(g) || core_changing(g->core) || core_transferring(g->core)) return;
    if (another_rebuilds || snapshot_wanted_from(g) != UINT64_MAX || !others_have_majority(g, from)) return;
    g->damage.permit_ms = g->now_ms + PERMIT_PAUSE_MS;
    send_empty(g, from, TRANSFER_REBUILD_PERMIT);
}

static bool is_member(const struct group *g, uint8_t node)
{
    for (uint32_t i = 0; i < g->member_count; i++)
        if (g->members[i].node == node) return true;
    return false;
}

/* A restarted replica knows no commit beyond its checkpoint, and there is no leader to tell it while a majority is closed.
 * If its log has the entry that the closed replica knows to be committed, the logs match up to there. With an older term
 * than the sender's, it could still accept a deposed leader that overwrites the entry. */
static void learn_commit(struct group *g, uint64_t sender_term, uint64_t index, uint64_t term)
{
    if (core_state(g->core) == CORE_LEADER || core_installing(g->core) || core_term(g->core) < sender_term) return;
    if (!term || index > core_last_stored(g->core) || log_entry_term(g->params.log, g->params.id, index) != term)
        return;
    core_learn_commit(g->core, index);
}

/* No checkpoint is possible between two pieces of a chunk, and without a leader the remaining pieces never come. The
 * replica therefore starts again from its own checkpoint, and applies its log only as far as the closed replica's. */
static bool must_replay(const struct group *g, uint64_t checkpoint_index)
{
    return checkpoint_index && checkpoint_index < g->applied && pieces_open(g) && !core_leader(g->core) && !g->leading;
}

bool group_wants_replay(const struct group *g)
{
    return g->damage.wants_replay;
}

/* Any intact replica can be the source, so that a group without a leader recovers too. */
void rebuild_serve(struct group *g, uint8_t from, struct reader *r)
{
    uint64_t least_index = reader_varint(r);
    uint64_t sender_term = reader_varint(r);
    uint64_t committed_index = reader_varint(r);
    uint64_t committed_term = reader_varint(r);
    uint64_t checkpoint_index = reader_varint(r);
    uint64_t checkpoint_term = reader_varint(r);
    if (r->failed || g->params.rebuilds || !is_member(g, from)) return;
    uint64_t term = core_term(g->core);
    if (forced_term_replaces(sender_term, term) || forced_term_replaces(term, sender_term)) return;
    if (damage_is_here(g) || witness_is(g, g->params.node)) return;
    learn_commit(g, sender_term, committed_index, committed_term);
    if (pieces_open(g)) learn_commit(g, sender_term, checkpoint_index, checkpoint_term);
    if (g->snapshot_index >= least_index) {
        outgoing_offer_at_least(g, from, least_index);
    } else if (must_replay(g, checkpoint_index)) {
        CHECK(g->applied > g->snapshot_index);
        g->damage.wants_replay = true;
        stop(g);
    } else if (g->applied >= least_index && g->now_ms >= g->checkpoint_again_ms) {
        group_checkpoint(g);
    }
}

/* --- the stand-in --- */

/* The replica's log must continue the checkpoint, or the replica would forget entries that it has acknowledged. */
static uint64_t least_index(const struct group *g)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    return state.first_index > 1 ? state.first_index - 1 : 1;
}

bool rebuild_accepts_offer(const struct group *g, uint64_t index)
{
    return index >= least_index(g) && !(g->installs && g->installs->receiving);
}

static bool leader_is_silent(const struct group *g)
{
    return g->now_ms >= g->heard_ms + 2 * (uint64_t)GROUP_IDLE_MS;
}

bool rebuild_hears_leader(const struct group *g)
{
    return g->hint_leader && !leader_is_silent(g);
}

/* The leader is asked more often than the others: it keeps the entries that follow its checkpoint, so no second transfer
 * is needed. The members are not known without a manifest, so every node takes its turn. */
static uint8_t next_source(struct group *g)
{
    struct group_damage *d = &g->damage;
    if (rebuild_hears_leader(g) && ++d->requests % 4) return g->hint_leader;
    for (unsigned step = 0; step < 64; step++) {
        d->source = (d->source + 1) & 63;
        if (witness_is(g, d->source)) continue;
        if (d->source && d->source != g->params.node && g->params.io->connected(g->params.io->self, d->source))
            return d->source;
    }
    return 0;
}

/* Everything up to the replica's last checkpoint is committed. The request names the oldest such entry whose term is still
 * known, because a peer that lags is most likely to have that one. */
static void send_request(struct group *g, uint8_t source)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    bool trails = state.first_index < state.snapshot_index;
    struct buf b = transfer_head(TRANSFER_REBUILD, 0);
    buf_put_varint(&b, least_index(g));
    buf_put_varint(&b, state.term > state.snapshot_term ? state.term : state.snapshot_term);
    buf_put_varint(&b, trails ? state.first_index : state.snapshot_index);
    buf_put_varint(&b, trails ? log_entry_term(g->params.log, g->params.id, state.first_index) : state.snapshot_term);
    buf_put_varint(&b, state.snapshot_index);
    buf_put_varint(&b, state.snapshot_term);
    transfer_send(g, source, &b, NULL);
}

void rebuild_open(struct group *g)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    g->heard_term = log_entry_term(g->params.log, g->params.id, state.last_index);
    if (!g->heard_term) g->heard_term = state.snapshot_term;
    g->damage.stop_at_ms = g->now_ms + NO_SOURCE_MS;
    g->damage.ask_at_ms = g->now_ms + LEADER_WAIT_MS;
}

void rebuild_hear(struct group *g, const struct core_message *m)
{
    if (m->type != CORE_APPEND_ENTRIES || m->term < g->heard_term) return;
    if (!g->hint_leader) g->damage.ask_at_ms = g->now_ms;
    g->heard_ms = g->now_ms;
    g->heard_term = m->term;
    g->hint_leader = m->peer;
    stall_report(g, m->peer);
}

void rebuild_end(struct group *g)
{
    CHECK(g->params.rebuilds);
    if (!g->dropped) stop(g);
}

/* Only a leader proves that the others are still a majority. */
static bool must_keep_old_copy(const struct group *g)
{
    if (!g->damage.other_copies || snapshot_installing(g)) return false;
    return leader_is_silent(g) || !has_two_other_copies(g, g->damage.other_copies) || group_lacks_space(g);
}

void rebuild_fetch_turn(struct group *g)
{
    struct group_damage *d = &g->damage;
    const struct incoming *in = &installs(g)->in;
    snapshot_turn(g);
    if (g->dropped) return;
    if (must_keep_old_copy(g)) {
        d->wants_replay = true;
        stop(g);
    } else if (installs(g)->receiving) {
        bool is_gone = !g->params.io->connected(g->params.io->self, in->node);
        d->stop_at_ms = g->now_ms + NO_SOURCE_MS;
        if (!snapshot_installing(g) && (is_gone || g->now_ms > in->data_ms + SOURCE_SILENT_MS)) incoming_close(g);
    } else if (g->now_ms >= d->stop_at_ms) {
        stop(g);
    } else if (g->now_ms >= d->ask_at_ms) {
        uint8_t source = next_source(g);
        if (!source) return;
        send_request(g, source);
        d->ask_at_ms = g->now_ms + ASK_AGAIN_MS;
    }
}
