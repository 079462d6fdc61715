/* Before a follower fetches the files of a checkpoint, it finds out which of their records it has already
 * (docs/internals/decisions/0046-delta-transfers.md). */
#include "base/check.h"
#include "replication/group/snapshot_internal.h"
#include "replication/group/term_leap.h"

enum { OWN_LOG_TIMEOUT_MS = 5000 }; /* After so long, what is only in this replica's log is fetched again. */

enum { OFFER_ENTRIES_MAX = 16 };     /* An offer names the last committed entries of so many histories. */

/* --- the replica's own log --- */

void transfer_plan_put_committed(const struct group *g, struct buf *offer)
{
    uint64_t index = g->applied;
    for (unsigned i = 0; i < OFFER_ENTRIES_MAX; i++) {
        struct history_record h = ancestry_at(&g->history.ancestry, index);
        if (!h.term) return;
        buf_put_varint(offer, index);
        buf_put_varint(offer, h.term);
        index = h.first_index - 1;
    }
}

/* Histories without names can part only at a leap. An entry from before any leap that this replica has missed is in its history, and so is
 * everything that was committed before that entry. */
bool transfer_plan_shares_history(const struct group *g, uint64_t checkpoint_term, struct reader offer)
{
    struct group_floor applied = {.term = ancestry_at(&g->history.ancestry, g->applied).term, .index = g->applied};
    uint64_t last_term = log_entry_term(g->params.log, g->params.id, core_last_index(g->core));
    if (last_term < applied.term) last_term = applied.term;
    bool has_messages = g->params.id && applied.index && !g->params.rebuilds && !witness_is(g, g->params.node);
    if (!has_messages || !term_has_leapt(checkpoint_term, last_term)) return true;
    for (unsigned i = 0; i < OFFER_ENTRIES_MAX && reader_left(&offer); i++) {
        uint64_t index = reader_varint(&offer);
        uint64_t term = reader_varint(&offer);
        bool is_later = term == applied.term ? index >= applied.index : term > applied.term;
        if (!offer.failed && is_later && !term_has_leapt(term, last_term)) return true;
    }
    return false;
}

/* A term has one leader, so its entries before a committed one are committed too. Returns the last that is here, or 0. */
static uint64_t last_committed_here(const struct group *g, uint64_t index, uint64_t term)
{
    uint64_t low = g->commit, high = index < core_last_stored(g->core) ? index : core_last_stored(g->core);
    while (low < high) {
        uint64_t middle = high - (high - low) / 2;
        if (log_entry_term(g->params.log, g->params.id, middle) <= term) low = middle;
        else high = middle - 1;
    }
    return low > g->commit && log_entry_term(g->params.log, g->params.id, low) == term ? low : 0;
}

/* The core gets the heartbeat that the leader would have sent if its log still reached back so far. */
void transfer_plan_commit_own_log(struct group *g, struct reader *offer)
{
    const struct incoming *in = &installs(g)->in;
    if (g->params.rebuilds || !g->params.machine.ops->relocate || witness_is(g, g->params.node)) return;
    uint64_t commit = last_committed_here(g, in->index, in->term);
    for (unsigned i = 0; i < OFFER_ENTRIES_MAX && reader_left(offer); i++) {
        uint64_t index = reader_varint(offer), term = reader_varint(offer);
        uint64_t here = offer->failed ? 0 : last_committed_here(g, index, term);
        if (here > commit) commit = here;
    }
    if (!commit) return;
    struct core_message heartbeat = {.type = CORE_APPEND_ENTRIES,
                                     .peer = in->node,
                                     .term = core_term(g->core),
                                     .prev_index = commit,
                                     .prev_term = log_entry_term(g->params.log, g->params.id, commit),
                                     .commit = commit};
    core_receive(g->core, &heartbeat, g->now_ms);
}

/* Only messages in segments can be reused, so the replica first takes a checkpoint of its own. */
bool transfer_plan_awaits_own_log(struct group *g)
{
    if (g->params.rebuilds || !g->params.machine.ops->relocate || witness_is(g, g->params.node)) return false;
    if (g->now_ms > installs(g)->in.data_ms + OWN_LOG_TIMEOUT_MS) return false;
    if (g->applied < g->commit || !runs_idle(g->params.store)) return true;
    if (g->now_ms >= g->checkpoint_again_ms) group_checkpoint(g);
    return g->checkpoint_running;
}

/* --- the delta --- */

static void wake(void *arg)
{
    struct group *g = arg;
    installs(g)->in.data_ms = g->now_ms;
    group_wake(g);
}

bool transfer_plan_open(struct group *g)
{
    const struct machine *m = &g->params.machine;
    struct incoming *in = &installs(g)->in;
    CHECK(!in->delta);
    if (g->params.rebuilds || !m->ops->relocate || in->is_unproven) return false;
    in->delta = delta_open(g->params.store, buf_slice(&in->manifest), wake, g);
    if (in->delta) in->relocation = m->ops->relocate(m->self, delta_remote_state(in->delta), in->delta);
    if (!in->relocation) transfer_plan_close(in);
    return in->delta;
}

static void end_relocation(struct incoming *in)
{
    if (in->relocation) in->relocation->destroy(in->relocation);
    in->relocation = NULL;
    in->has_work = false;
}

void transfer_plan_close(struct incoming *in)
{
    end_relocation(in);
    if (in->delta) delta_close(in->delta);
    in->delta = NULL;
}

bool transfer_plan_continue(struct group *g, struct buf *manifest)
{
    struct incoming *in = &installs(g)->in;
    if (in->relocation) {
        enum relocation_result result = stall_is_stalled(g) ? RELOCATION_WAITS : in->relocation->step(in->relocation);
        in->has_work = result == RELOCATION_CONTINUES;
        if (result != RELOCATION_ENDS) return false;
        end_relocation(in);
    }
    return delta_finish(in->delta, manifest);
}
