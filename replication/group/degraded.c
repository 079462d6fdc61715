/* Degraded mode: when a leader may count the witness towards a commit (docs/internals/decisions/0034-witness.md).
 *
 *     healthy  --- the servers are no majority --->  degraded  --- they keep up again --->  recovering
 *        ^                                                                                      |
 *        +--------------- the servers have everything that the witness was sent ----------------+
 *
 * Only a degraded leader sends the witness entries that are not committed yet. A recovering group is still reported as
 * degraded. Followers take the report from the leader's messages. */
#include "base/check.h"
#include "replication/group/forced_term.h"
#include "replication/group/group_internal.h"
#include "replication/group/space.h"

enum {
    STUCK_TIMEOUTS = 4, /* Connected servers have so many election timeouts to commit the next entry. */
    META_POLL_MS = 10,  /* The meta group may run on another shard, which does not wake this one. */
};

struct servers {
    uint32_t majority; /* of all voters */
    uint32_t count;    /* of the voters that are servers */
    uint32_t running, connected, answering;
    bool reaches_witness;
    uint64_t stored[GROUP_MEMBERS_MAX]; /* the last entry on each server's disk, highest first */
};

/* Uses the newest configuration, committed or not, as the library does for its majorities. */
static struct servers count_servers(const struct group *g)
{
    uint64_t voters = core_voters(g->core);
    struct servers s = {.majority = (uint32_t)__builtin_popcountll(voters) / 2 + 1};
    for (; voters; voters &= voters - 1) {
        uint8_t node = (uint8_t)__builtin_ctzll(voters);
        bool is_self = node == g->params.node;
        bool is_connected =
            is_self || (g->params.io->connected(g->params.io->self, node) && !(g->damage.closed_peers >> node & 1));
        if (witness_is(g, node)) {
            s.reaches_witness |= is_connected;
            continue;
        }
        if (!space_peer_is_absent(g, node)) {
            s.running += is_connected || !(g->params.witness->exited >> node & 1);
            s.connected += is_connected;
            s.answering += is_self || (is_connected && g->answered >> node & 1);
        }
        uint64_t stored = is_self ? core_last_stored(g->core) : core_match_index(g->core, node);
        CHECK(s.count < GROUP_MEMBERS_MAX);
        uint32_t at = s.count++;
        for (; at && s.stored[at - 1] < stored; at--) s.stored[at] = s.stored[at - 1];
        s.stored[at] = stored;
    }
    return s;
}

/* Returns the last entry that the servers could commit by themselves. */
static uint64_t fully_stored(const struct servers *s)
{
    return s->stored[s->majority - 1];
}

/* Returns the last entry that lacks only the witness for its commit. The witness must not get an entry sooner: after a
 * power failure it would be ahead of the servers, and would refuse them all. */
static uint64_t nearly_stored(const struct group *g, const struct servers *s)
{
    uint64_t own = core_last_stored(g->core);
    return s->majority > 1 && s->stored[s->majority - 2] < own ? s->stored[s->majority - 2] : own;
}

bool degraded_is_forbidden(const struct group *g, uint64_t voters)
{
    const struct group_witness *known = g->params.witness;
    return known && known->forbids_degraded && __builtin_popcountll(voters & ~known->nodes) > 1;
}

/* A forced recovery removes the witness from the voters, so only the topology still says that the cluster has one. */
bool degraded_is_unknown(const struct group *g)
{
    if (!g->params.id || !g->params.witness || !g->params.witness->is_outdated) return false;
    return forced_term_is(core_term(g->core)) && core_voters(g->core) == UINT64_C(1) << g->params.node;
}

uint64_t degraded_witness_limit(const struct group *g)
{
    const struct group_degraded *d = &g->degraded;
    if (d->term != core_term(g->core) || d->released_index <= g->commit) return g->commit;
    CHECK(d->is_reported);
    return d->released_index;
}

static void report(struct group *g, bool degraded)
{
    if (g->degraded.is_reported == degraded) return;
    g->degraded.is_reported = degraded;
    g->params.io->degraded(g->params.io->self, g->params.id, degraded);
    if (core_state(g->core) == CORE_LEADER) flow_announce(g);
}

/* Returns for how long `condition` has held without a break. */
static uint64_t duration_ms(const struct group *g, uint64_t *since_ms, bool condition)
{
    if (!condition) *since_ms = 0;
    else if (!*since_ms) *since_ms = g->now_ms;
    return condition ? g->now_ms - *since_ms : 0;
}

static bool needs_witness(struct group *g, const struct servers *s)
{
    struct group_degraded *d = &g->degraded;
    uint64_t timeout_ms = g->params.election_timeout_ms;
    if (d->stuck_index != g->commit) d->stuck_since_ms = d->handover_ms = 0;
    d->stuck_index = g->commit;
    uint64_t handover_ms = duration_ms(g, &d->handover_since_ms, core_transferee(g->core));
    if (handover_ms) d->handover_ms = handover_ms;
    uint64_t stuck_ms = d->handover_ms + duration_ms(g, &d->stuck_since_ms, nearly_stored(g, s) > g->commit);
    uint64_t absent_ms = duration_ms(g, &d->absent_since_ms, s->answering < s->majority);
    return s->running < s->majority || absent_ms >= timeout_ms || stuck_ms >= STUCK_TIMEOUTS * timeout_ms;
}

/* If only the connection between the servers is cut, both reach the witness. Each could continue with the groups that it
 * leads, and then neither could serve all queues. So a queue group needs a sign of the meta group's leader from after the
 * failure. */
static bool may_use_witness(const struct group *g, const struct servers *s)
{
    if (degraded_is_forbidden(g, core_voters(g->core))) return false;
    if (!s->reaches_witness || s->connected + 1 < s->majority) return false;
    return !g->params.id || g->params.io->meta_contact_ms(g->params.io->self) > g->degraded.needed_since_ms;
}

static void set_mark(struct group *g)
{
    g->degraded.mark_index = core_last_index(g->core);
    g->degraded.mark_ms = g->now_ms;
}

/* The lag is measured in time, because it becomes the clients' pause when commits wait for the servers again. */
static bool servers_keep_up(struct group *g, const struct servers *s)
{
    if (s->answering < s->majority || fully_stored(s) < g->degraded.mark_index) return false;
    bool was_quick = g->now_ms <= g->degraded.mark_ms + g->params.election_timeout_ms;
    set_mark(g);
    return was_quick || fully_stored(s) >= g->degraded.mark_index;
}

void degraded_turn(struct group *g)
{
    struct group_degraded *d = &g->degraded;
    if (!d->is_reported && !(g->params.witness && g->params.witness->nodes)) return;
    uint64_t term = core_state(g->core) == CORE_LEADER ? core_term(g->core) : 0;
    if (d->term != term) *d = (struct group_degraded){.term = term, .is_reported = d->is_reported};
    if (!term) return;
    CHECK(!witness_is(g, g->params.node));

    struct servers s = count_servers(g);
    bool is_needed = needs_witness(g, &s);
    duration_ms(g, &d->needed_since_ms, is_needed);
    if (d->uses_witness) {
        d->uses_witness = !servers_keep_up(g, &s);
    } else if (is_needed && may_use_witness(g, &s)) {
        d->uses_witness = true;
        set_mark(g);
        report(g, true);
    }
    if (d->uses_witness) {
        if (nearly_stored(g, &s) > d->released_index) d->released_index = nearly_stored(g, &s);
    } else if (g->params.io->lacks_copies(g->params.io->self, g->params.id, s.count)) {
        report(g, true);
    } else if (!is_needed && g->leading && g->commit >= d->released_index && fully_stored(&s) >= g->commit) {
        report(g, false);
    }
}

uint64_t degraded_deadline_ms(const struct group *g)
{
    const struct group_degraded *d = &g->degraded;
    bool awaits_meta_group = (d->needed_since_ms && !d->uses_witness) || degraded_is_unknown(g);
    return awaits_meta_group ? g->now_ms + META_POLL_MS : UINT64_MAX;
}

void degraded_hear(struct group *g, const struct core_message *m)
{
    if (!g->params.witness || core_state(g->core) == CORE_LEADER) return;
    if (m->type == CORE_APPEND_ENTRIES && m->term >= core_term(g->core)) {
        g->degraded.was_refused = false;
        report(g, m->degraded);
    }
    if (m->type != CORE_REQUEST_VOTE_RESULT || !m->degraded || g->degraded.was_refused) return;
    g->degraded.was_refused = true;
    note(g, 1,
         "refused_by_witness node=%u action=\"this server has missed committed entries and cannot lead; start the "
         "server that ran last, or see docs/operate/witness.md\"",
         m->peer);
}
