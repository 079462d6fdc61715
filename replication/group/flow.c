/* A leader's entries on their way to the members.
 *
 * The core asks for entries to be sent as if that took no time: it asks again for what a member has not acknowledged within
 * a heartbeat, and its heartbeats name the last entry that was sent. On a link that is still busy with a large entry, both
 * would do harm. So what was handed to a link is handed to it once; more follows when the link has room; and a heartbeat,
 * which passes entries on the link, names nothing that may still be on its way.
 *
 * A member holds in memory what it has not written yet. So one whose disk is slower than its link gets more when it has synced.
 *
 * A member that did not take what it was sent (it was being opened, or installing a checkpoint) says so when it is asked
 * for the last entry. Then, and when its link broke, the core's next wish is carried out afresh. */
#include "replication/group/group_internal.h"
#include "replication/group/space.h"

enum {
    FLOW_BYTES_MAX = 8 << 20,        /* of a group's entries that wait on a link; one message may always go */
    FLOW_LINK_BYTES_MAX = 256 << 20, /* of everything that waits there, from whomever; large entries wait above it */
    FLOW_UNSYNCED_MAX = 32 << 20,    /* of a group's entries that a member has not synced, and two messages */
    FLOW_LARGE_MIN = 64 << 10,       /* of such an entry */
    FLOW_ENTRIES_MAX = 256,          /* of one message */
};

static struct group_io const *io(const struct group *g)
{
    return g->params.io;
}

/* NULL: nothing of this term was sent there. */
static struct flow *flow_of(struct group *g, uint8_t node)
{
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++)
        if (g->flows[i].node == node && g->flows[i].term == core_term(g->core)) return &g->flows[i];
    return NULL;
}

static bool is_behind(const struct flow *f)
{
    return f->sent < f->wanted;
}

static uint64_t waiting(const struct group *g, const struct flow *f, uint64_t position)
{
    return io(g)->waiting(io(g)->self, g->params.id, f->node, position);
}

/* A heartbeat would pass entries that the core has sent. */
static bool is_busy(const struct group *g, const struct flow *f)
{
    return is_behind(f) || waiting(g, f, f->position) > 0;
}

static bool is_far_beyond_mark(const struct group *g, const struct flow *f)
{
    return f->beyond_mark >= (g->params.unsynced_bytes ? g->params.unsynced_bytes : FLOW_UNSYNCED_MAX) / 2;
}

/* Half of the bound lies before the mark and half behind it, so the member has enough to write while its answer is on its way. */
static bool waits_for_sync(const struct group *g, const struct flow *f)
{
    return is_far_beyond_mark(g, f) && core_match_index(g->core, f->node) < f->mark;
}

void flow_forget(struct group *g, uint8_t node)
{
    struct flow *f = flow_of(g, node);
    if (f) *f = (struct flow){0};
}

/* Starts behind the entry that the core names. */
static struct flow *flow_begin(struct group *g, const struct core_message *m)
{
    struct flow *f = flow_of(g, m->peer);
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX && !f; i++)
        if (g->flows[i].term != core_term(g->core)) f = &g->flows[i];
    if (!f) f = &g->flows[0]; /* members come and go: a member's flow that is taken begins again */
    *f = (struct flow){.node = m->peer,
                       .version = m->version,
                       .term = m->term,
                       .sent = m->prev_index,
                       .sent_term = m->prev_term,
                       .wanted = m->prev_index,
                       .beat_ms = g->now_ms};
    return f;
}

/* One message of whole entries, up to `last`; false: they cannot be loaded. */
static bool send_some(struct group *g, struct flow *f, uint64_t last)
{
    struct entry *entries[FLOW_ENTRIES_MAX];
    struct err err;
    uint32_t count = 0;
    uint64_t bytes = 0, left = last - f->sent;
    if (!log_entry_size(g->params.log, g->params.id, f->sent + 1)) return false; /* trimmed meanwhile */
    while (count < left && count < FLOW_ENTRIES_MAX && (!count || bytes < GROUP_MESSAGE_BYTES_MAX)) {
        struct entry *e = witness_lacks_state(g, f->node)
                              ? witness_entry(g, f->sent + 1 + count, &err)
                              : log_entry(g->params.log, g->params.id, f->sent + 1 + count, &err);
        if (!e) {
            damage_in_log(g, f->sent + 1 + count, &err);
            break;
        }
        bytes += e->size;
        entries[count++] = e;
    }
    if (!count) return false;
    struct core_message m = {.type = CORE_APPEND_ENTRIES,
                             .version = f->version,
                             .peer = f->node,
                             .term = f->term,
                             .prev_index = f->sent,
                             .prev_term = f->sent_term,
                             .commit = f->commit > g->commit ? f->commit : g->commit,
                             .degraded = g->degraded.is_reported,
                             .entry_count = count,
                             .entries = entries};
    space_mark(g, &m);
    send_entries(g, &m);
    if (is_far_beyond_mark(g, f)) f->mark = f->sent, f->beyond_mark = 0;
    f->beyond_mark += bytes;
    f->position = io(g)->position(io(g)->self, g->params.id, f->node);
    f->sent += count;
    f->sent_term = entries[count - 1]->term;
    f->probed = 0;
    for (uint32_t i = 0; i < count; i++) entry_unref(entries[i]);
    return true;
}

static bool has_room(const struct group *g, const struct flow *f)
{
    if (waits_for_sync(g, f) || waiting(g, f, UINT64_MAX) >= FLOW_BYTES_MAX || space_pauses_peer(g, f->node)) return false;
    return log_entry_size(g->params.log, g->params.id, f->sent + 1) < FLOW_LARGE_MIN ||
           io(g)->congestion(io(g)->self, f->node) < FLOW_LINK_BYTES_MAX;
}

/* False: nothing has gone. */
static bool pump(struct group *g, struct flow *f, bool may_wait)
{
    bool sent = false, to_witness = witness_is(g, f->node);
    uint64_t last = to_witness ? witness_send_limit(g, f) : f->wanted;
    f->waits = may_wait && !to_witness && is_behind(f) && later_is_enough(g, f);
    while (!f->waits && f->sent < last && has_room(g, f)) {
        if (to_witness) f->behind_ms = g->now_ms; /* The next batch begins. */
        if (!send_some(g, f, last)) {
            flow_forget(g, f->node); /* the core finds out what is missing, and may send a checkpoint */
            break;
        }
        sent = true;
    }
    return sent;
}

static void name_acknowledged_entry(const struct group *g, struct core_message *m)
{
    uint64_t match = core_match_index(g->core, m->peer);
    m->prev_term = match ? log_entry_term(g->params.log, g->params.id, match) : 0;
    m->prev_index = m->prev_term ? match : 0;
    if (m->commit > m->prev_index) m->commit = m->prev_index;
}

void flow_announce(struct group *g)
{
    for (uint32_t i = 0; i < g->member_count; i++) {
        struct core_message m = {.type = CORE_APPEND_ENTRIES, .peer = g->members[i].node, .term = core_term(g->core)};
        if (m.peer == g->params.node || !send_reaches(g, m.peer)) continue;
        name_acknowledged_entry(g, &m);
        send_plain(g, &m);
    }
}

/* The applied entry is sent again with its commit, because an empty message could overtake it on the link. */
void flow_send_last_commit(struct group *g)
{
    uint64_t previous = g->applied - 1, previous_term = log_entry_term(g->params.log, g->params.id, previous);
    for (struct flow *f = g->flows; f < g->flows + GROUP_MEMBERS_MAX; f++) {
        if (f->term != core_term(g->core) || witness_is(g, f->node) || !send_reaches(g, f->node)) continue;
        if (f->sent > previous && previous_term) {
            f->sent = previous;
            f->sent_term = previous_term;
        }
        f->wanted = g->commit;
        pump(g, f, false);
    }
}

/* An empty message that says "I lead", and what it can say of entries without harm. */
static void beat(struct group *g, struct core_message m, struct flow *f)
{
    bool stalled = f && waits_for_sync(g, f) && !waiting(g, f, f->position); /* for ever, if it did not take them */
    if (f && is_busy(g, f) && !stalled) {
        name_acknowledged_entry(g, &m);
    } else if (stalled || (f && f->sent > m.prev_index)) { /* all that was sent has left: is it there? */
        m.prev_index = f->probed = f->sent;
        m.prev_term = f->sent_term;
        if (m.commit > m.prev_index) m.commit = m.prev_index;
    }
    m.entry_count = 0;
    m.entries = NULL;
    if (f) f->beat_ms = g->now_ms;
    send_plain(g, &m);
}

static bool needs_feeding(const struct group *g, uint8_t node)
{
    return g->leading && !g->params.commits_ride && stall_peer_is_suspect(g, node);
}

/* A follower that was stalled before this term has acknowledged nothing in it, so the core sends it only heartbeats. They
 * name the core's guess of where its log ends, which is where feed_stalled_followers() begins. */
void flow_heartbeat(struct group *g, const struct core_message *m)
{
    struct flow *f = flow_of(g, m->peer);
    if (!f && m->prev_term && needs_feeding(g, m->peer) && !core_match_index(g->core, m->peer)) f = flow_begin(g, m);
    beat(g, *m, f);
}

void flow_send(struct group *g, const struct core_message *m)
{
    struct flow *f = flow_of(g, m->peer);
    uint64_t last = m->prev_index + m->entry_count;
    if (!f || m->again) f = flow_begin(g, m);
    if (m->prev_index > f->sent && !is_behind(f)) { /* the member has what lies between */
        f->sent = m->prev_index;
        f->sent_term = m->prev_term;
    }
    if (!is_behind(f)) f->behind_ms = g->now_ms;
    if (last > f->wanted) f->wanted = last;
    f->commit = m->commit;
    if (!pump(g, f, true) && !f->waits && g->now_ms >= f->beat_ms + g->params.heartbeat_ms)
        beat(g, *m, flow_of(g, m->peer));
}

void flow_refused(struct group *g, uint8_t node, uint64_t index)
{
    struct flow *f = flow_of(g, node);
    if (f && f->probed == index) flow_forget(g, node);
}

bool flow_is_long(struct group *g, uint8_t node)
{
    struct flow *f = flow_of(g, node);
    return f && (is_behind(f) || waiting(g, f, f->position) > GROUP_MESSAGE_BYTES_MAX);
}

bool flow_has_delivered(struct group *g, uint8_t node, uint64_t index)
{
    const struct flow *f = flow_of(g, node);
    return f && f->sent >= index && !waiting(g, f, f->position);
}

/* The core stops sending to a follower that acknowledges nothing. But clients wait for every node to apply the meta
 * group's entries, which a follower with a stalled disk can still do from memory. FLOW_UNSYNCED_MAX bounds that memory. */
static void feed_stalled_followers(struct group *g)
{
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t node = g->members[i].node;
        if (!needs_feeding(g, node)) continue;
        struct flow *f = flow_of(g, node);
        if (!f) { /* Its link was lost. Continue after what it is known to have. */
            struct core_message m = {
                .peer = node, .term = core_term(g->core), .prev_index = core_match_index(g->core, node)};
            m.prev_term = log_entry_term(g->params.log, g->params.id, m.prev_index);
            if (!m.prev_term) continue;
            f = flow_begin(g, &m);
        }
        f->wanted = core_last_index(g->core);
    }
}

void flow_turn(struct group *g)
{
    feed_stalled_followers(g);
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++) {
        struct flow *f = &g->flows[i];
        if (!f->term) continue;
        if (f->term != core_term(g->core) || core_state(g->core) != CORE_LEADER || !send_reaches(g, f->node)) {
            *f = (struct flow){0};
            continue;
        }
        pump(g, f, true);
        if (!f->term || f->waits || g->now_ms < f->beat_ms + g->params.heartbeat_ms || !is_busy(g, f)) continue;
        struct core_message m = {
            .type = CORE_APPEND_ENTRIES, .version = f->version, .peer = f->node, .term = f->term, .commit = g->commit};
        beat(g, m, f);
    }
}

void group_send_along(struct group *g, uint64_t nodes)
{
    for (struct flow *f = g->flows; f < g->flows + GROUP_MEMBERS_MAX && g->leading && !g->dropped; f++)
        if (f->waits && f->term == core_term(g->core) && nodes >> (f->node & 63) & 1 && later_may_ride(g, f))
            pump(g, f, false);
}

uint64_t flow_deadline_ms(const struct group *g)
{
    uint64_t at = UINT64_MAX;
    for (unsigned i = 0; i < GROUP_MEMBERS_MAX; i++) {
        const struct flow *f = &g->flows[i];
        if (!f->term || !is_busy(g, f)) continue;
        uint64_t own_at = f->waits ? later_deadline_ms(g, f) : f->beat_ms + g->params.heartbeat_ms;
        if (own_at < at) at = own_at;
    }
    return at;
}
