/* A group replica's life and its turn. */
#include "replication/group/group_internal.h"
#include "replication/group/space.h"
#include "replication/store/loans.h"
#include "replication/store/transfer.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/log_format.h"

void note(const struct group *g, int level, const char *format, ...)
{
    char line[400];
    int used = snprintf(line, sizeof line, "group=%u ", g->params.id);
    va_list arguments;
    va_start(arguments, format);
    log_vformat(line + used, sizeof line - (size_t)used, format, arguments);
    va_end(arguments);
    g->params.io->note(g->params.io->self, level, line);
}

/* --- what the core wants done --- */

static void on_vote(void *arg, uint64_t term, uint64_t voted_for)
{
    struct group *g = arg;
    struct log_group_state logged;
    log_group_state(g->params.log, g->params.id, &logged);
    if (term == logged.term && logged.voted_for) CHECK(voted_for == logged.voted_for);
    g->hold_lsn = log_append_vote(g->params.log, g->params.id, term, voted_for);
}

static struct entry *own_entry(struct group *g, const struct core_append *a)
{
    CHECK(a->index > g->applied);
    if (a->type == ENTRY_COMMAND && g->submitted) {
        struct entry *e = entry_create(a->type, a->index, a->term, g->submitted, g->submitted_count);
        g->submitted = NULL;
        g->in_flight_bytes += e->size;
        return e;
    }
    struct slice data = a->type == ENTRY_BARRIER ? history_barrier(g, a->term, a->data) : a->data;
    struct blob *blob = blob_copy(data.data, data.size);
    struct entry *e = entry_from_blob(a->type, a->index, a->term, blob, 0, blob->size);
    blob_unref(blob);
    return e;
}

static void on_append(void *arg, const struct core_append *a)
{
    struct group *g = arg;
    CHECK(!a->received || (a->received->index == a->index && a->received->term == a->term));
    struct entry *e = a->received ? entry_ref(a->received) : own_entry(g, a);
    uint64_t lsn = log_append_entry(g->params.log, g->params.id, e);
    if (a->index == g->commit + 1) g->commit_moved_ms = g->now_ms;
    clock_entry(g, e);
    history_append(g, e);
    entry_unref(e);
    writes_push(g, a->index, a->index, lsn);
}

static void on_snapshot(void *arg, uint64_t index, uint64_t term)
{
    struct group *g = arg;
    writes_clear(g);
    uint64_t lsn = log_append_snapshot(g->params.log, g->params.id, index, term);
    snapshot_logged(g, lsn);
}

static void on_message(void *arg, const struct core_message *m)
{
    send_core_message(arg, m);
}

static void on_commit(void *arg, uint64_t index)
{
    struct group *g = arg;
    if (index <= g->commit) return;
    g->commit = index;
    later_commit_moved(g);
}

static void on_settle(void *arg)
{
    apply_committed(arg);
}

static uint64_t on_configuration(void *arg, struct buf *conf, bool *committed)
{
    struct group *g = arg;
    struct entry *e = change_newest(g, g->conf_index);
    uint64_t index = e ? e->index : g->conf_index;
    buf_put_slice(conf, e ? part_slice(e->parts[0]) : buf_slice(&g->conf));
    *committed = !e;
    entry_unref(e);
    return index;
}

const struct core_out group_core_out = {.vote = on_vote,
                                        .append = on_append,
                                        .snapshot = on_snapshot,
                                        .message = on_message,
                                        .commit = on_commit,
                                        .settle = on_settle,
                                        .configuration = on_configuration};

/* --- the end --- */

bool group_idle(const struct group *g)
{
    return !g->checkpoint_running && snapshot_idle(g) && !store_checkpoint_running(g->params.store);
}

void group_close(struct group *g)
{
    CHECK(group_idle(g));
    compare_release_machine(g);
    damage_close(g);
    store_close_counts(g->params.store);
    batch_drop(g);
    pieces_forget(g);
    snapshot_close(g);
    group_survey_cancel(g);
    history_unload(g);
    core_close(g->core);
    for (size_t i = 0; i < g->held_count; i++) buf_close(&g->held[i].head);
    mem_free(g->held);
    mem_free(g->writes);
    buf_close(&g->conf);
    mem_free(g);
}

/* --- leadership --- */

static void leadership_turn(struct group *g)
{
    bool leader = core_state(g->core) == CORE_LEADER;
    bool new_term = leader && g->lead_term != core_term(g->core);
    if (g->leading && (!leader || new_term || g->damage.is_broken)) {
        g->leading = false;
        g->heard_ms = g->now_ms; /* the last leader was this one */
        batch_drop(g);
        g->params.io->leading(g->params.io->self, g->params.id, g->lead_term, false);
    }
    if (new_term) { /* everything before it is committed with this barrier */
        g->lead_term = core_term(g->core);
        g->elected_ms = g->now_ms;
        memset(g->commit_told, 0, sizeof g->commit_told);
        g->commit_rides = 0;
        g->lost_data = 0;
        g->answered = g->idle_members = g->damage.closed_peers = 0;
        g->barrier_index = 0;
        g->in_flight_bytes = 0;
        transfer_bound_streams(g->params.store, false);
        if (core_submit(g->core, ENTRY_BARRIER, g->now_ms) == 0) g->barrier_index = core_last_index(g->core);
    }
    if (leader && !g->leading && g->barrier_index && g->applied >= g->barrier_index && !g->damage.is_broken &&
        !degraded_is_unknown(g)) {
        g->leading = true;
        figures_leading(g);
        g->params.io->leading(g->params.io->self, g->params.id, g->lead_term, true);
    }
}

/* --- the turn --- */

void group_turn(struct group *g, uint64_t now_ms, uint64_t clock_ms)
{
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    g->turn_ms = g->now_ms;
    clock_turn(g, clock_ms);
    checkpoint_turn(g);
    g->applied_bytes = 0;
    if (g->dropped) return;
    if (g->params.rebuilds) {
        rebuild_fetch_turn(g);
        return;
    }
    if (g->apply_waits) checkpoint_policy(g); /* the next entry may wait for just that */
    timer_turn(g);
    election_turn(g);
    witness_turn(g);
    leadership_turn(g);
    batch_seal(g);
    apply_committed(g);
    if (!g->damage.is_broken) runs_turn(g->params.store, g->now_ms);
    if (g->dropped) return;
    leadership_turn(g);
    stall_hand_over(g);
    damage_turn(g);
    if (g->dropped) return;
    history_turn(g);
    degraded_turn(g);
    flow_turn(g);
    push_commit(g);
    group_survey_turn(g);
    checkpoint_policy(g);
    snapshot_turn(g);
    rest_begin(g);
}

void group_durable(struct group *g, uint64_t now_ms)
{
    store_note_durable(g->params.store);
    if (!g->write_count && !g->held_count) return;
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    group_wake(g);
    if (g->dropped) return;
    writes_durable(g);
    send_held(g);
}

void group_receive(struct group *g, uint8_t from, uint8_t kind, struct blob *blob, uint32_t offset, uint32_t size,
                   uint64_t now_ms)
{
    group_wake(g);
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    if (g->dropped) return;
    if (kind == GROUP_MESSAGE_TRANSFER) {
        snapshot_receive(g, from, slice_of(blob->data + offset, size));
        return;
    }
    if (kind == GROUP_MESSAGE_MEMBERSHIP) {
        change_receive(g, from, slice_of(blob->data + offset, size));
        return;
    }
    if (kind == GROUP_MESSAGE_STALLED) {
        stall_receive(g, from, slice_of(blob->data + offset, size));
        return;
    }
    if (kind == GROUP_MESSAGE_COMPARE) {
        compare_receive(g, from, slice_of(blob->data + offset, size));
        return;
    }
    struct core_message m;
    if (!message_decode(blob, offset, size, &m)) {
        note(g, 1, "message_unreadable node=%u size=%u", from, size);
        return;
    }
    m.peer = from;
    if (change_intercepts(g, &m) || history_intercepts(g, &m)) {
        message_close(&m);
        return;
    }
    if (g->params.rebuilds) rebuild_hear(g, &m);
    bool below_floor = m.type == CORE_REQUEST_VOTE && g->params.floor.index &&
                       change_is_below(m.last_log_term, m.last_log_index, g->params.floor);
    if (g->params.rebuilds || below_floor || witness_intercepts(g, &m) ||
        (m.type == CORE_TIMEOUT_NOW && (stall_is_stalled(g) || g->damage.held_until_ms || snapshot_installing(g)))) {
        message_close(&m);
        return;
    }
    if (m.type == CORE_APPEND_ENTRIES_RESULT && m.term == g->lead_term) {
        if (!(g->answered >> (from & 63) & 1)) clock_member_answers(g);
        g->answered |= UINT64_C(1) << (from & 63);
        g->reply_due_ms[from & 63] = 0;
        g->damage.closed_peers &= ~(UINT64_C(1) << (from & 63));
    }
    if (m.type == CORE_APPEND_ENTRIES_RESULT && m.rejected) flow_refused(g, from, m.rejected);
    if (m.type == CORE_REQUEST_VOTE) history_judge_candidate(g, &m);
    if (m.type == CORE_REQUEST_VOTE && change_below_floor(g)) core_forget_silent_leader(g->core, g->now_ms);
    timer_hears(g, &m);
    if (!(m.type == CORE_APPEND_ENTRIES && (core_installing(g->core) || snapshot_installing(g)))) {
        struct core_message admitted = space_admit(g, m);
        core_receive(g->core, &admitted, g->now_ms);
    }
    if (m.type == CORE_APPEND_ENTRIES && m.term >= core_term(g->core)) {
        g->heard_ms = g->now_ms;
        g->heard_term = m.term;
        stall_report(g, from);
    }
    degraded_hear(g, &m);
    message_close(&m);
    uint8_t lost = core_take_lost_data(g->core);
    if (!lost) return;
    if (lost != g->lost_data)
        note(g, 0,
             "member_lost_its_data node=%u action=\"leadership is transferred so that the new leader sends that node "
             "all data again; check that node's disk\"",
             lost);
    g->lost_data = lost;
    group_transfer(g, 0, g->now_ms);
}

bool group_message_is_urgent(uint8_t kind, struct slice head, uint32_t part_count)
{
    if (kind == GROUP_MESSAGE_MEMBERSHIP || kind == GROUP_MESSAGE_STALLED || kind == GROUP_MESSAGE_COMPARE) return true;
    return kind == GROUP_MESSAGE_RAFT && !part_count && message_type(head) != CORE_TIMEOUT_NOW; /* it follows entries */
}

void group_link_lost(struct group *g, uint8_t node)
{
    group_wake(g);
    if (!g->dropped) flow_forget(g, node);
}

/* A heartbeat that the leader would have sent: the core waits on, and the answer tells the leader that somebody is here.
 * Not for ever: a leader says so itself, too, and who leads no more still sends what was on its way. */
void group_coming(struct group *g, uint8_t from, uint64_t now_ms)
{
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    if (g->dropped || core_state(g->core) != CORE_FOLLOWER || core_leader(g->core) != from || core_installing(g->core) ||
        snapshot_installing(g))
        return;
    if (g->now_ms < g->coming_ms + g->params.heartbeat_ms || g->now_ms > g->heard_ms + GROUP_COMING_MS) return;
    g->coming_ms = g->now_ms;
    group_wake(g);
    struct core_message m = {.type = CORE_APPEND_ENTRIES, .peer = from, .term = core_term(g->core)};
    core_receive(g->core, &m, g->now_ms);
}

uint64_t group_deadline_ms(const struct group *g)
{
    if (g->fiber || (g->apply_waits && !g->dropped)) return g->now_ms + 1;
    if (g->dropped) return UINT64_MAX;
    if (g->params.rebuilds || g->damage.is_broken) return g->now_ms + GROUP_IN_TIME_MS;
    uint64_t at = timer_is_held(g) ? g->now_ms + g->params.heartbeat_ms : timer_deadline_ms(g);
    uint64_t machine_at = batch_deadline_ms(g), snapshot_at = snapshot_deadline_ms(g), flow_at = flow_deadline_ms(g);
    if (witness_is(g, g->params.node)) at = witness_deadline_ms(g);
    if (degraded_deadline_ms(g) < at) at = degraded_deadline_ms(g);
    if (g->takeover.wanted && g->takeover.at_ms < at) at = g->takeover.at_ms;
    if (g->resume_at_ms && g->resume_at_ms < at) at = g->resume_at_ms;
    if (history_deadline_ms(g) < at) at = history_deadline_ms(g);
    if (machine_at < at) at = machine_at;
    if (g->survey.running && g->survey.next_ms < at) at = g->survey.next_ms;
    if (snapshot_at < at) at = snapshot_at;
    if (flow_at < at) at = flow_at;
    if (repair_deadline_ms(g) < at) at = repair_deadline_ms(g);
    if (pieces_deadline_ms(g) < at) at = pieces_deadline_ms(g);
    if (g->leading && g->commit_rides_to_ms > g->now_ms && g->commit_rides_to_ms < at) at = g->commit_rides_to_ms;
    if (at <= g->now_ms) at = g->now_ms + 1;
    return at;
}

/* A frozen follower stays connected for seconds, and in a quiet group it also stays up to date. */
static bool is_unresponsive(const struct group *g, uint8_t node)
{
    return g->reply_due_ms[node & 63] && g->now_ms >= g->reply_due_ms[node & 63];
}

/* A node that has just started ignores the handover of a leader that it does not know yet, and nobody leads until that is
 * given up. */
bool group_may_succeed(const struct group *g, const struct group_member *member)
{
    uint8_t peer = member->node;
    return peer != g->params.node && peer != g->lost_data && member->role == GROUP_VOTER && !witness_is(g, peer) &&
           g->params.io->connected(g->params.io->self, peer) && g->answered >> (peer & 63) & 1 &&
           !is_unresponsive(g, peer) && !stall_peer_is_suspect(g, peer) && core_match_index(g->core, peer) > 0;
}

static bool is_near(const struct group *g, uint8_t node)
{
    return core_match_index(g->core, node) + GROUP_ENTRIES_IN_FLIGHT_MAX >= core_last_index(g->core);
}

bool group_peer_avoids_leading(const struct group *g, uint8_t node)
{
    const struct group_io *io = g->params.io;
    return group_peer_is_damaged(g, node) || (io->drains && io->drains(io->self, node));
}

uint8_t group_best_successor(const struct group *g)
{
    uint8_t best[2] = {0}; /* of those that would keep the leadership, and of the others */
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t peer = g->members[i].node, *rival = &best[group_peer_avoids_leading(g, peer)];
        if (!group_may_succeed(g, &g->members[i]) || !is_near(g, peer)) continue;
        if (!*rival || core_match_index(g->core, peer) > core_match_index(g->core, *rival)) *rival = peer;
    }
    return best[0] ? best[0] : best[1];
}

int group_transfer_even_if_suspect(struct group *g, uint8_t node)
{
    if (!node || witness_is(g, node) || !is_near(g, node) || is_unresponsive(g, node)) return ERR_BUSY;
    if (flow_is_long(g, node)) return ERR_BUSY; /* nothing is accepted until the other one has it all */
    return core_transfer(g->core, node, g->now_ms);
}

int group_transfer_to(struct group *g, uint8_t node)
{
    return stall_peer_is_suspect(g, node) ? ERR_BUSY : group_transfer_even_if_suspect(g, node);
}

int group_transfer(struct group *g, uint8_t node, uint64_t now_ms)
{
    group_wake(g);
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    if (core_state(g->core) != CORE_LEADER) return ERR_NOT_LEADER;
    if (node && !group_peer_is_damaged(g, node)) return group_transfer_to(g, node);
    uint8_t best = group_best_successor(g);
    return node && group_peer_avoids_leading(g, best) ? ERR_BUSY : group_transfer_to(g, best);
}

void group_status(const struct group *g, struct group_status *s)
{
    /* A message can raise the term before the next turn ends the leadership. */
    *s = (struct group_status){.leads = g->leading && g->lead_term == core_term(g->core),
                               .leader = core_leader(g->core),
                               .term = core_term(g->core),
                               .commit_index = g->commit,
                               .applied_index = g->applied,
                               .last_index = core_last_index(g->core),
                               .durable_index = core_last_stored(g->core),
                               .snapshot_index = g->snapshot_index,
                               .member_count = g->member_count,
                               .configuration_index = g->conf_index,
                               .changing = core_changing(g->core),
                               .degraded = g->degraded.is_reported,
                               .dropped = g->dropped};
    for (uint32_t i = 0; i < g->member_count; i++) {
        s->members[i] = g->members[i];
        bool is_closed = g->damage.closed_peers >> (g->members[i].node & 63) & 1;
        s->match_index[i] = is_closed ? 0 : witness_reported_match(g, g->members[i].node);
        s->stalled[i] = g->now_ms < g->stall.stalled_until_ms[g->members[i].node & 63];
        s->witness[i] = witness_is(g, g->members[i].node);
        s->online[i] =
            g->members[i].node == g->params.node || g->params.io->connected(g->params.io->self, g->members[i].node);
    }
}

uint32_t group_id(const struct group *g)
{
    return g->params.id;
}

uint64_t group_digest(const struct group *g)
{
    return g->params.machine.ops->digest(g->params.machine.self);
}
