/* Messages of the core on their way out: entries are loaded for them, votes are waited for. */
#include "replication/group/group_internal.h"

enum { SEND_PARTS_MAX = 1024 };

static struct group_io const *io(const struct group *g)
{
    return g->params.io;
}

/* A voter must not store its demotion before the leader has. After a crash, it would neither stand for election nor vote
 * for the former leader, whose log is shorter. */
static bool is_being_demoted(const struct group *g, uint8_t node)
{
    return core_changing(g->core) && core_state(g->core) == CORE_LEADER &&
           core_voters(g->core) == UINT64_C(1) << g->params.node && group_has_voter(g, node);
}

bool send_reaches(const struct group *g, uint8_t node)
{
    return io(g)->connected(io(g)->self, node) && !witness_is_excluded(g, node) && !is_being_demoted(g, node);
}

static void send_head(struct group *g, uint8_t to, struct slice head)
{
    io(g)->send(io(g)->self, g->params.id, to, GROUP_MESSAGE_RAFT, head, NULL, 0);
}

static void encode(struct group *g, struct core_message m, struct buf *head)
{
    history_mark(g, &m);
    message_encode(&m, head);
}

/* Nothing of a step may be seen by others before its vote is durable. */
static void hold(struct group *g, const struct core_message *m)
{
    g->held = mem_grow(g->held, &g->held_capacity, g->held_count + 1, sizeof *g->held);
    struct held_message *h = &g->held[g->held_count++];
    *h = (struct held_message){.lsn = g->hold_lsn, .to = m->peer};
    encode(g, *m, &h->head);
}

void send_held(struct group *g)
{
    size_t sent = 0;
    while (sent < g->held_count && g->held[sent].lsn <= log_durable(g->params.log)) {
        send_head(g, g->held[sent].to, buf_slice(&g->held[sent].head));
        buf_close(&g->held[sent++].head);
    }
    if (!sent) return;
    g->held_count -= sent;
    memmove(g->held, g->held + sent, g->held_count * sizeof *g->held);
}

static void expect_reply(struct group *g, uint8_t node)
{
    if (!g->reply_due_ms[node & 63]) g->reply_due_ms[node & 63] = g->now_ms + g->params.election_timeout_ms;
}

static void count_append(struct group *g, const struct core_message *m)
{
    unsigned at = m->peer & 63;
    expect_reply(g, m->peer);
    g->sent_at_ms[at] = g->now_ms;
    g->idle_members &= ~(UINT64_C(1) << at);
    if (m->commit > g->commit_told[at]) g->commit_told[at] = m->commit;
}

void send_plain(struct group *g, const struct core_message *m)
{
    struct buf head = {0};
    struct core_message marked = *m;
    marked.idle = timer_says_idle(g, m);
    witness_mark_vote(g, &marked);
    if (m->type == CORE_APPEND_ENTRIES) marked.degraded = g->degraded.is_reported;
    if (m->type == CORE_APPEND_ENTRIES) count_append(g, m);
    if (m->type == CORE_TIMEOUT_NOW) expect_reply(g, m->peer);
    encode(g, marked, &head);
    send_head(g, m->peer, buf_slice(&head));
    buf_close(&head);
}

void send_entries(struct group *g, const struct core_message *m)
{
    struct part parts[SEND_PARTS_MAX];
    uint32_t part_count = 0, wanted = 0;
    struct buf head = {0}, joined = {0};
    for (uint32_t i = 0; i < m->entry_count; i++) wanted += m->entries[i]->part_count;
    bool many = wanted > SEND_PARTS_MAX;
    count_append(g, m);
    encode(g, *m, &head);
    for (uint32_t i = 0; i < m->entry_count; i++)
        for (uint32_t p = 0; p < m->entries[i]->part_count; p++) {
            if (many) buf_put_slice(&joined, part_slice(m->entries[i]->parts[p]));
            else parts[part_count++] = m->entries[i]->parts[p];
        }
    struct blob *blob = NULL;
    if (many) {
        blob = blob_copy(joined.data, joined.size);
        parts[part_count++] = (struct part){blob, 0, blob->size};
    }
    io(g)->send(io(g)->self, g->params.id, m->peer, GROUP_MESSAGE_RAFT, buf_slice(&head), parts, part_count);
    blob_unref(blob);
    buf_close(&head);
    buf_close(&joined);
}

/* A refusal promises nothing, and is what makes a leader offer its checkpoint. That may be the only way to the room that the
 * vote waits for: the files of an old checkpoint go with it. A refusal also tells the leader which entries a
 * follower with a stalled disk lacks. */
static bool waits_for_vote(const struct group *g, const struct core_message *m)
{
    if (!g->held_count && g->hold_lsn <= log_durable(g->params.log)) return false;
    bool log_stands = log_waits_for_room(g->params.log) || stall_is_stalled(g);
    return !(m->type == CORE_APPEND_ENTRIES_RESULT && m->rejected && log_stands);
}

void send_core_message(struct group *g, const struct core_message *m)
{
    if (!g->core) return; /* A sole voter leads before core_open() has returned. It sends heartbeats again later. */
    if (!send_reaches(g, m->peer)) return; /* the next heartbeat repairs it */
    if (m->type == CORE_REQUEST_VOTE && change_below_floor(g)) return;
    if (m->type == CORE_INSTALL_SNAPSHOT) {
        snapshot_offer(g, m->peer);
        return;
    }
    bool append = m->type == CORE_APPEND_ENTRIES;
    if (append && !m->entry_count && g->now_ms - g->sent_at_ms[m->peer & 63] < g->params.heartbeat_ms / 2 && g->leading)
        return;
    if (waits_for_vote(g, m)) {
        /* These replies would pile up for as long as the disk hangs. The next heartbeat asks for another one. */
        if (m->type == CORE_APPEND_ENTRIES_RESULT && stall_is_stalled(g)) return;
        struct core_message bare = *m; /* a leader has entries to send only when its vote was durable long since */
        bare.entry_count = 0;
        bare.entries = NULL;
        witness_mark_vote(g, &bare);
        if (append) count_append(g, m);
        hold(g, &bare);
        return;
    }
    if (append && m->entry_count) flow_send(g, m);
    else if (append) flow_heartbeat(g, m);
    else send_plain(g, m);
}

/* Where nobody waits for followers, a commit is given some time to go with the next entry. The first one of a term is not:
 * after a restart followers have their queues only then. */
static bool commit_rides(struct group *g)
{
    if (!g->params.commits_ride) return false;
    if (g->commit_rides != g->commit) {
        struct machine m = g->params.machine;
        bool is_read = m.ops->stream_count && m.ops->stream_count(m.self);
        g->commit_rides_to_ms = g->commit_rides ? g->now_ms + (is_read ? GROUP_COMMIT_READ_MS : GROUP_COMMIT_RIDES_MS) : 0;
        g->commit_rides = g->commit;
    }
    return g->now_ms < g->commit_rides_to_ms;
}

/* Followers learn of a commit with the next entry or heartbeat. When nothing follows, an empty AppendEntries that names what
 * they are known to have tells them: declare-ok waits for it, and listings on other nodes are fresh. */
void push_commit(struct group *g)
{
    if (!g->leading || core_last_index(g->core) != g->commit || commit_rides(g)) return;
    for (uint32_t i = 0; i < g->member_count; i++) {
        uint8_t peer = g->members[i].node;
        uint64_t match = peer == g->params.node ? 0 : core_match_index(g->core, peer);
        if (match < g->commit && stall_peer_is_suspect(g, peer) && flow_has_delivered(g, peer, g->commit)) match = g->commit;
        if (match < g->commit || g->commit_told[peer & 63] >= g->commit || !send_reaches(g, peer)) continue;
        uint64_t term = log_entry_term(g->params.log, g->params.id, match);
        if (!term) continue;
        struct core_message m = {.type = CORE_APPEND_ENTRIES,
                                 .peer = peer,
                                 .term = core_term(g->core),
                                 .prev_index = match,
                                 .prev_term = term,
                                 .commit = g->commit};
        send_plain(g, &m);
    }
}
