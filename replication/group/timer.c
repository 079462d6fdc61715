/* When the core's timer ends: a leader's next heartbeat, a follower's election.
 *
 * An idle node spends nearly all of its time on heartbeats. So a leader whose shard is idle marks them as such. A follower that is
 * idle too marks its answer, and waits GROUP_IDLE_MS longer for the next one. When all have done so, that one comes at the next
 * multiple of GROUP_IDLE_MS. A program that does not know the mark never answers with it, and gets heartbeats as usual. */
#include "base/moments.h"
#include "replication/group/group_internal.h"
#include "replication/group/silence.h"

static bool shard_is_idle(const struct group *g)
{
    return g->params.idle && *g->params.idle;
}

static bool is_idle_follower(const struct group *g)
{
    return g->idle_term && g->idle_term == core_term(g->core) && core_state(g->core) == CORE_FOLLOWER;
}

static bool is_idle_leader(const struct group *g)
{
    if (!g->leading || !shard_is_idle(g) || core_transferring(g->core) || core_changing(g->core)) return false;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (node != g->params.node && core_match_index(g->core, node) < core_last_index(g->core)) return false;
    }
    return true;
}

static bool all_wait_longer(const struct group *g)
{
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (node != g->params.node && !(g->idle_members >> (node & 63) & 1)) return false;
    }
    return true;
}

/* Leaders' heartbeats are rounded up to common moments: a quiet node wakes up once for all its groups, and tells each peer
 * of all of them in one write. Moments are so far apart that the next one is the same for all, though some were a little
 * late. After one that was very late the next comes halfway between two, so that followers do not wait for too long, and
 * from there a node that is in time again goes back to the common ones. */
uint64_t timer_deadline_ms(const struct group *g)
{
    uint64_t at = core_deadline_ms(g->core), half = g->params.heartbeat_ms * 3 / 4;
    if (is_idle_follower(g)) return at + GROUP_IDLE_MS;
    if (!g->leading || !half) return at;
    if (g->member_count == 1 && !core_changing(g->core)) return moment_from(at, GROUP_ALONE_MS); /* nobody hears it */
    if (g->idle_members && all_wait_longer(g) && is_idle_leader(g)) return moment_from(at, GROUP_IDLE_MS);
    uint64_t common = moment_from(at, 2 * half);
    return common - at <= half || g->in_time ? common : moment_from(at, half);
}

/* A replica whose disk is stalled cannot store its vote, so its election would only disturb those of the others. One
 * that is installing a checkpoint must stay a follower, although voters on older copies of their disks would elect it. */
bool timer_is_held(const struct group *g)
{
    return change_below_floor(g) || g->damage.held_until_ms || witness_is(g, g->params.node) || snapshot_installing(g) ||
           (stall_is_stalled(g) && core_state(g->core) != CORE_LEADER);
}

/* A turn that comes sooner for something else leaves the heartbeat for its moment, or the group would be on its own from
 * then on. */
void timer_turn(struct group *g)
{
    uint64_t at = timer_deadline_ms(g);
    if (timer_is_held(g) || g->now_ms < at) return;
    g->in_time = g->now_ms < at + GROUP_IN_TIME_MS;
    core_timeout(g->core, g->now_ms);
}

bool timer_says_idle(const struct group *g, const struct core_message *m)
{
    if (m->type == CORE_APPEND_ENTRIES) return is_idle_leader(g);
    return m->type == CORE_APPEND_ENTRIES_RESULT && !m->rejected && is_idle_follower(g);
}

void timer_hears(struct group *g, const struct core_message *m)
{
    if (m->term < core_term(g->core)) return;
    if (m->type == CORE_APPEND_ENTRIES) g->idle_term = m->idle && shard_is_idle(g) ? m->term : 0;
    if (m->type == CORE_APPEND_ENTRIES_RESULT && m->idle) g->idle_members |= UINT64_C(1) << (m->peer & 63);
}

static uint64_t longest_interval_ms(const struct group *g)
{
    return g->params.heartbeat_ms > GROUP_IDLE_MS ? g->params.heartbeat_ms : GROUP_IDLE_MS;
}

/* The member may still hear the previous leader, or be that leader. A leader steps down at its second check for a
 * majority, and each check waits for a heartbeat, which may be rounded up. */
uint64_t group_silence_noticed_ms(const struct group *g, uint64_t cut_ms)
{
    uint64_t check_ms = g->params.election_timeout_ms + 2 * (uint64_t)g->params.heartbeat_ms;
    uint64_t stepped_down_ms = (g->elected_ms < cut_ms ? g->elected_ms : cut_ms) + GROUP_IDLE_MS + 2 * check_ms;
    return (stepped_down_ms > cut_ms ? stepped_down_ms : cut_ms) + longest_interval_ms(g);
}

uint64_t group_heartbeat_due_ms(const struct group *g)
{
    if (!g->heard_term || core_state(g->core) == CORE_LEADER) return 0;
    return g->heard_ms + longest_interval_ms(g);
}

uint64_t group_leader_contact_ms(const struct group *g)
{
    return g->leading ? UINT64_MAX : g->heard_term ? g->heard_ms : 0;
}
