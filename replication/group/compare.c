#include "replication/group/compare.h"

#include "base/fiber.h"
#include "base/hash.h"
#include "base/version.h"
#include "replication/group/group_internal.h"

enum {
    MESSAGE_VERSION = 1,
    ROUND_MS = 10000,           /* An operator waits so long for the digests of the others. */
    ROUND_GAP_MS = 250,         /* A leader begins rounds no more often, whoever asks. */
    UNDECIDED_AGAIN_MS = 60000, /* until the next round, while this replica differs from another */
};

/* --- messages --- */

void compare_message_encode(const struct compare_message *m, struct buf *b)
{
    buf_put_u8(b, MESSAGE_VERSION);
    buf_put_u8(b, m->type);
    buf_put_le64(b, m->term);
    buf_put_le64(b, m->serial);
    buf_put_le64(b, m->index);
    buf_put_le64(b, m->build);
    buf_put_le64(b, m->digest);
}

bool compare_message_decode(struct slice bytes, struct compare_message *m)
{
    struct reader r = reader_of(bytes);
    uint8_t version = reader_u8(&r);
    m->type = reader_u8(&r);
    m->term = reader_le64(&r);
    m->serial = reader_le64(&r);
    m->index = reader_le64(&r);
    m->build = reader_le64(&r);
    m->digest = reader_le64(&r);
    return !r.failed && !reader_left(&r) && version == MESSAGE_VERSION && m->type >= COMPARE_ASK &&
           m->type <= COMPARE_DIGEST;
}

uint64_t compare_build(void)
{
    return hash_bytes(warren_commit, strlen(warren_commit), hash_slice(slice_str(warren_version)));
}

static void send_to(struct group *g, uint8_t node, const struct compare_message *m)
{
    struct buf b = {0};
    compare_message_encode(m, &b);
    g->params.io->send(g->params.io->self, g->params.id, node, GROUP_MESSAGE_COMPARE, buf_slice(&b), NULL, 0);
    buf_close(&b);
}

static void send_to_others(struct group *g, uint8_t type)
{
    const struct group_compare *c = &g->compare;
    struct compare_message m = {.type = type, .term = c->term, .serial = c->serial, .index = c->index};
    if (type == COMPARE_DIGEST) {
        m.build = compare_build();
        m.digest = c->digests[g->params.node];
    }
    for (uint32_t i = 0; i < g->member_count; i++)
        if (g->members[i].node != g->params.node && !witness_lacks_state(g, g->members[i].node))
            send_to(g, g->members[i].node, &m);
}

/* --- the verdict --- */

static uint64_t bit(uint8_t node)
{
    CHECK(node < 64);
    return UINT64_C(1) << node;
}

static bool is_majority(const struct group *g, uint64_t digest)
{
    uint32_t voters = 0, agreeing = 0;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (g->members[i].role != GROUP_VOTER || witness_lacks_state(g, node)) continue;
        voters++;
        agreeing += g->compare.known & bit(node) && g->compare.digests[node] == digest;
    }
    return agreeing > voters / 2;
}

static void report(struct group *g, uint8_t node)
{
    struct group_compare *c = &g->compare;
    if (c->reported & bit(node)) return;
    if (!c->reported && g->params.compare_counts) g->params.compare_counts->mismatches++;
    c->reported |= bit(node);
    note(g, 0,
         "state_differs index=%llu digest=%016llx node=%u its_digest=%016llx "
         "action=\"a replica that differs from a majority is rebuilt; see docs/operate/damage.md\"",
         (unsigned long long)c->index, (unsigned long long)c->digests[g->params.node], node,
         (unsigned long long)c->digests[node]);
}

static void judge(struct group *g)
{
    struct group_compare *c = &g->compare;
    if (!(c->known & bit(g->params.node))) return;
    uint64_t own = c->digests[g->params.node];
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (node == g->params.node || !(c->known & bit(node))) continue;
        if (!c->counted && g->params.compare_counts) g->params.compare_counts->rounds++;
        c->counted = true;
        if (c->digests[node] == own) continue;
        report(g, node);
        c->is_outvoted |= is_majority(g, c->digests[node]);
    }
    if (is_majority(g, own)) c->differs = c->is_outvoted = false;
    else if (c->reported) c->differs = true;
    /* The meta group cannot be rebuilt while its node runs. Its replica only avoids leading. */
    if (c->is_outvoted && g->params.id) group_request_repair(g, "its state differs from that of a majority");
}

/* --- this replica's digest --- */

static void compute(struct fiber *f, void *arg)
{
    struct group *g = arg;
    const struct machine *m = &g->params.machine;
    g->compare.computed = m->ops->digest_slowly ? m->ops->digest_slowly(m->self, f) : m->ops->digest(m->self);
}

static void work(struct group *g, uint64_t amount)
{
    struct group_compare *c = &g->compare;
    uint64_t left = fiber_resume(c->fiber, amount);
    if (g->params.work_left && amount != FIBER_ALL) *g->params.work_left = left;
    if (!fiber_ended(c->fiber)) return;
    fiber_destroy(c->fiber);
    c->fiber = NULL;
}

/* Returns whether `task` needs another turn. */
static bool continue_task(struct group *g, void (*task)(struct fiber *f, void *arg), void *arg)
{
    uint64_t amount = g->params.work_left ? *g->params.work_left : GROUP_WORK_PER_TURN;
    if (!g->compare.fiber) g->compare.fiber = fiber_create(task, arg);
    if (amount) work(g, amount);
    return g->compare.fiber != NULL;
}

bool compare_holds_machine(struct group *g)
{
    struct group_compare *c = &g->compare;
    if (c->reader && continue_task(g, c->reader, c->reader_arg)) return true;
    c->reader = NULL;
    if (!c->fiber && (!c->wanted || g->applied < c->index)) return false;
    if (!c->fiber && g->applied > c->index) return c->wanted = false; /* This replica takes no part in the round. */
    if (continue_task(g, compute, g)) return true;
    if (!c->wanted || g->applied != c->index) return false; /* Another round has begun meanwhile. */
    c->wanted = false;
    c->digests[g->params.node] = c->computed;
    c->known |= bit(g->params.node);
    c->answered |= bit(g->params.node);
    send_to_others(g, COMPARE_DIGEST);
    judge(g);
    return false;
}

void compare_release_machine(struct group *g)
{
    if (g->compare.fiber) work(g, FIBER_ALL);
    g->compare.wanted = false;
    g->compare.reader = NULL;
}

/* --- rounds --- */

static void join_round(struct group *g, uint64_t term, uint64_t serial, uint64_t index)
{
    struct group_compare *c = &g->compare;
    c->term = term;
    c->serial = serial;
    c->index = index;
    c->began_ms = g->now_ms;
    c->known = c->answered = c->reported = 0;
    c->counted = c->asking = false;
    c->wanted = true;
    group_wake(g);
}

/* No replica has applied more than the leader's last entry, and each gets this message before any later entry. */
static void begin_round(struct group *g)
{
    const struct group_compare *c = &g->compare;
    if (!g->leading || c->fiber || (c->term && g->now_ms < c->began_ms + ROUND_GAP_MS)) return;
    join_round(g, g->lead_term, c->serial + 1, core_last_index(g->core));
    send_to_others(g, COMPARE_BEGIN);
}

static void ask_for_round(struct group *g)
{
    uint8_t leader = core_leader(g->core);
    if (leader == g->params.node) begin_round(g);
    else if (leader) send_to(g, leader, &(struct compare_message){.type = COMPARE_ASK});
}

static bool may_compare(struct group *g, uint64_t now_ms)
{
    if (now_ms > g->now_ms) g->now_ms = now_ms;
    if (g->member_count == 1) g->compare.differs = g->compare.is_outvoted = false;
    return !g->dropped && g->member_count > 1 && !witness_lacks_state(g, g->params.node);
}

void group_compare(struct group *g, uint64_t now_ms)
{
    if (!may_compare(g, now_ms)) return;
    g->compare.asking = true;
    g->compare.awaited_until_ms = g->now_ms + ROUND_MS;
    ask_for_round(g);
}

void group_compare_when_due(struct group *g, uint64_t now_ms)
{
    struct group_compare *c = &g->compare;
    uint64_t interval_ms = g->params.compare_interval_ms;
    if (!may_compare(g, now_ms)) return;
    /* The first round comes at a random time, so that the groups of a node do not all pause at once. */
    if (!c->first_at_ms && interval_ms) c->first_at_ms = g->now_ms + 1 + hash_u64(g->params.seed) % interval_ms;
    bool is_due = interval_ms && g->leading && g->now_ms >= (c->term ? c->began_ms + interval_ms : c->first_at_ms);
    bool is_undecided = c->differs && g->now_ms >= c->began_ms + UNDECIDED_AGAIN_MS;
    if (is_due || is_undecided || (c->asking && g->now_ms < c->awaited_until_ms)) ask_for_round(g);
}

void compare_receive(struct group *g, uint8_t from, struct slice bytes)
{
    struct group_compare *c = &g->compare;
    struct compare_message m;
    if (g->params.rebuilds) return; /* It stands in for a replica, and has no state. */
    if (from >= 64 || from == g->params.node || !compare_message_decode(bytes, &m)) {
        note(g, 1, "message_unreadable node=%u size=%zu", from, bytes.size);
        return;
    }
    if (m.type == COMPARE_ASK) {
        begin_round(g);
        return;
    }
    /* A replica that has not yet accepted the round's leader may be of another history. It must be set aside, not rebuilt. */
    if (history_is_named(g) && (m.term != core_term(g->core) || !core_leader(g->core))) return;
    /* Another follower's digest can arrive before the leader's message. */
    if (m.term > c->term || (m.term == c->term && m.serial > c->serial)) join_round(g, m.term, m.serial, m.index);
    if (m.type != COMPARE_DIGEST || m.term != c->term || m.serial != c->serial || m.index != c->index) return;
    c->answered |= bit(from);
    if (m.build != compare_build()) return;
    c->digests[from] = m.digest;
    c->known |= bit(from);
    judge(g);
}

bool group_is_comparing(const struct group *g, uint64_t now_ms)
{
    const struct group_compare *c = &g->compare;
    if (g->dropped || now_ms >= c->awaited_until_ms) return false;
    if (c->asking || c->wanted) return true;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        bool may_answer = node != g->params.node && g->params.io->connected(g->params.io->self, node);
        if (may_answer && !witness_lacks_state(g, node) && !(c->answered & bit(node))) return true;
    }
    return false;
}

bool group_state_differs(const struct group *g)
{
    return g->compare.differs;
}
