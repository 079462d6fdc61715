/* A witness's replica, and what the servers exchange with it (docs/internals/decisions/0034-witness.md).
 *
 * To Raft, the witness is a slow voter that never stands for election. In a queue group, its log has a barrier in place of
 * each command, and its checkpoints are empty. degraded.c decides how much of the log it may have. */
#include "base/check.h"
#include "base/moments.h"
#include "replication/group/group_internal.h"
#include "replication/store/transfer.h"

enum {
    /* Committed entries go to the witness in batches, so that it rarely syncs. The batch is half of what the Raft library
     * sends without an acknowledgement. */
    BATCH_ENTRIES = 2 * GROUP_ENTRIES_IN_FLIGHT_MAX,
    BATCH_MS = 1000,
};

/* No queue machine can restore this: its first byte is not a version of their format. */
static const char empty_state[] = "witness";

bool witness_is(const struct group *g, uint8_t node)
{
    return g->params.witness && g->params.witness->nodes >> (node & 63) & 1;
}

bool witness_lacks_state(const struct group *g, uint8_t node)
{
    return g->params.id && witness_is(g, node);
}

/* --- what a server sends --- */

bool witness_is_excluded(const struct group *g, uint8_t node)
{
    if (!witness_is(g, node)) return false;
    if (degraded_is_forbidden(g, core_voters(g->core)))
        return core_state(g->core) != CORE_LEADER || g->degraded.needed_since_ms;
    if (!g->params.id) return false;
    /* The witness belongs to the side of a network partition that has the meta group's leader. */
    uint64_t contact_ms = g->params.io->meta_contact_ms(g->params.io->self);
    return contact_ms < g->now_ms && g->now_ms - contact_ms > GROUP_IDLE_MS + g->params.election_timeout_ms;
}

bool witness_can_help(const struct group *g, const struct group_member *member)
{
    uint8_t node = member->node;
    return witness_is(g, node) && member->role == GROUP_VOTER && g->params.io->connected(g->params.io->self, node) &&
           g->answered >> (node & 63) & 1 && !stall_peer_is_suspect(g, node);
}

static bool takes_batches(const struct group *g, uint8_t node)
{
    uint64_t match = core_match_index(g->core, node);
    return witness_lacks_state(g, node) && !g->degraded.uses_witness && group_has_voter(g, node) &&
           match >= g->conf_index && match >= g->barrier_index;
}

uint64_t witness_send_limit(const struct group *g, const struct flow *f)
{
    uint64_t limit = degraded_witness_limit(g);
    if (limit > f->wanted) limit = f->wanted;
    bool is_due = g->commit >= f->sent + BATCH_ENTRIES || g->now_ms >= moment_after(f->behind_ms, BATCH_MS);
    return is_due || !takes_batches(g, f->node) ? limit : f->sent;
}

uint64_t witness_reported_match(const struct group *g, uint8_t node)
{
    uint64_t match = core_match_index(g->core, node);
    bool keeps_up = match && takes_batches(g, node) && match + 2 * (uint64_t)BATCH_ENTRIES >= g->commit &&
                    g->params.io->connected(g->params.io->self, node);
    return keeps_up && match < g->commit ? g->commit : match;
}

struct entry *witness_entry(const struct group *g, uint64_t index, struct err *err)
{
    static const uint64_t zero = 0;
    CHECK(g->params.id);
    if (log_entry_type(g->params.log, g->params.id, index) != ENTRY_COMMAND)
        return log_entry(g->params.log, g->params.id, index, err);
    uint64_t term = log_entry_term(g->params.log, g->params.id, index);
    CHECK(term);
    struct blob *blob = blob_copy(&zero, sizeof zero);
    struct entry *e = entry_from_blob(ENTRY_BARRIER, index, term, blob, 0, blob->size);
    blob_unref(blob);
    return e;
}

struct transfer_source *witness_checkpoint(const struct group *g)
{
    return transfer_source_open_empty(g->params.store, slice_str(empty_state));
}

void witness_mark_vote(const struct group *g, struct core_message *m)
{
    /* Only the leader's own handover may depose a leader that the witness still hears. A refused connection can also be
     * the work of a firewall. */
    if (m->type == CORE_REQUEST_VOTE && witness_is(g, m->peer) && m->term != g->votes.handover_term + 1)
        m->disrupt_leader = false;
    if (m->type == CORE_REQUEST_VOTE_RESULT) m->degraded = g->votes.candidate_is_behind;
}

/* --- how the witness votes --- */

/* Returns the time until which the leader counts as alive, or 0. */
static uint64_t leader_alive_until_ms(const struct group *g)
{
    uint8_t leader = core_leader(g->core);
    if (!leader || leader == g->votes.request.peer || !g->params.io->connected(g->params.io->self, leader)) return 0;
    return g->heard_ms + g->params.election_timeout_ms + (g->idle_term == core_term(g->core) ? GROUP_IDLE_MS : 0);
}

static bool is_behind_this_log(const struct group *g, const struct core_message *request)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    uint64_t last = core_last_index(g->core);
    uint64_t term =
        last == state.snapshot_index ? state.snapshot_term : log_entry_term(g->params.log, g->params.id, last);
    return change_is_below(request->last_log_term, request->last_log_index, (struct group_floor){term, last});
}

/* The library refuses votes while it remembers a leader, and forgets a leader only by standing for election. So this
 * function judges the leader instead. The request waits, because the candidate may notice the failure a moment sooner. */
void witness_turn(struct group *g)
{
    struct group_votes *v = &g->votes;
    if (g->now_ms >= v->request_until_ms) return;
    if (!v->request.disrupt_leader && g->now_ms < leader_alive_until_ms(g)) return;
    CHECK(core_state(g->core) == CORE_FOLLOWER);
    v->request_until_ms = 0;
    v->request.disrupt_leader = true;
    history_judge_candidate(g, &v->request);
    v->candidate_is_behind = is_behind_this_log(g, &v->request);
    core_receive(g->core, &v->request, g->now_ms);
}

uint64_t witness_deadline_ms(const struct group *g)
{
    return g->now_ms < g->votes.request_until_ms ? leader_alive_until_ms(g) : moment_after(g->now_ms, GROUP_IDLE_MS);
}

bool witness_intercepts(struct group *g, const struct core_message *m)
{
    if (!witness_is(g, g->params.node)) {
        if (m->type == CORE_TIMEOUT_NOW) g->votes.handover_term = m->term;
        /* Entries from a witness would replace commands with barriers. */
        return witness_is(g, m->peer) && m->type != CORE_APPEND_ENTRIES_RESULT && m->type != CORE_REQUEST_VOTE_RESULT;
    }
    if (m->type != CORE_REQUEST_VOTE) return m->type == CORE_TIMEOUT_NOW;
    g->votes.request = *m;
    g->votes.request_until_ms = g->now_ms + g->params.election_timeout_ms;
    witness_turn(g);
    return true;
}

/* --- the state machine of a queue group on the witness --- */

static void apply(void *self, const struct entry *entry, struct effects *effects)
{
    (void)self, (void)entry;
    CHECK(!effects); /* Only a leader has effects. */
}

static void checkpoint(void *self, struct checkpoint *c)
{
    (void)self;
    buf_put_slice(checkpoint_manifest(c), slice_str(empty_state));
}

static void checkpoint_done(void *self, bool durable, struct fiber *f)
{
    (void)self, (void)durable, (void)f;
}

static int restore(void *self, struct slice state, struct err *err)
{
    (void)self;
    return slice_is(state, empty_state) ? 0 : (int)err_set(err, ERR_REFUSED, "the checkpoint is not that of a witness");
}

static uint64_t digest(void *self)
{
    (void)self;
    return 0;
}

static bool check(void *self, struct err *err)
{
    (void)self, (void)err;
    return true;
}

static uint64_t deadline_ms(void *self)
{
    (void)self;
    return UINT64_MAX;
}

struct machine group_witness_machine(void)
{
    static const struct machine_ops ops = {.apply = apply,
                                           .checkpoint = checkpoint,
                                           .checkpoint_done = checkpoint_done,
                                           .restore = restore,
                                           .digest = digest,
                                           .check = check,
                                           .deadline_ms = deadline_ms};
    return (struct machine){.ops = &ops};
}
