/* The members, as the shard's links and leaderships follow them. The topology is each shard's own copy. */
#include <unistd.h>

#include "base/mem.h"
#include "node/cluster/control/admission.h"
#include "node/cluster/control/leader_inquiry.h"
#include "node/runtime/shard/copied_data.h"
#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/member_poll.h"
#include "node/runtime/shard/redundancy.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/link/encryption.h"
#include "replication/link/inquiry.h"
#include "router/lives.h"
#include "router/members.h"

enum { REMOVAL_GRACE_MS = 5000, REFUSAL_LOG_AGAIN_MS = 60000 };

_Static_assert((int)LINK_LEVEL_OF_ENCRYPTION == (int)LEVEL_OF_VERSION_1_3, "the handshake uses feature levels");
_Static_assert((int)MEMBER_DATA_ID_SIZE == (int)LINK_DATA_ID_SIZE, "the topology and the handshake use the same ID");
_Static_assert((int)MEMBERS_MAX <= (int)LINK_NODES_MAX, "every member has a place in struct link_data_ids");

static const struct member *member_of(const struct shard *s, uint8_t node)
{
    return topology_member(engine_topology(s->engine), node);
}

/* A node that leaves learns of its removal from the meta group's log, later than the leader. If its connections were
 * cut before that, it would never exit. */
static bool may_still_learn_of_removal(struct shard *s, uint8_t node)
{
    if (!s->cut_removed_at_ms[node]) s->cut_removed_at_ms[node] = shard_now_ms(s) + REMOVAL_GRACE_MS;
    return link_up(s->links, node) && shard_now_ms(s) < s->cut_removed_at_ms[node];
}

static void follow_member(struct shard *s, uint8_t node)
{
    const struct roster_entry *m = &s->roster.of[node];
    if (!m->known || link_peer_generation(s->links, node) > m->generation) return;
    if (m->removed) {
        char why[64];
        snprintf(why, sizeof why, "node %u was removed from the cluster", node);
        if (!may_still_learn_of_removal(s, node)) {
            link_remove_peer(s->links, node, why);
            lines_remove_peer(s, node, why);
        }
        return;
    }
    s->cut_removed_at_ms[node] = 0;
    if (!*link_peer_address(s->links, node) && (*m->address || m->has_moved)) link_add_peer(s->links, node, m->address);
    else if (*m->address) link_add_address(s->links, node, m->address); /* cluster.peers may be outdated. */
    link_expect(s->links, node, m->data_id);
}

static void tell_links(struct shard *s)
{
    struct link_data_ids ids = {.cluster = s->roster.cluster};
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        memcpy(ids.of[node], s->roster.of[node].data_id, LINK_DATA_ID_SIZE);
        ids.generation[node] = s->roster.of[node].generation;
    }
    link_know_data_ids(s->links, &ids);
    if (s->roster.level >= LINK_LEVEL_OF_ENCRYPTION) link_encryption_exclude_older(s->settings->link_encryption);
}

struct roster_write {
    struct job job;
    struct shard *shard;
    struct roster roster; /* a copy, because the shard's roster may change meanwhile */
    int code;
};

static void write_roster(struct job *job)
{
    struct roster_write *w = LIST_ITEM(job, struct roster_write, job);
    w->code = member_files_write_roster(w->shard->settings, &w->roster, NULL);
}

static void on_roster_written(struct job *job)
{
    struct roster_write *w = LIST_ITEM(job, struct roster_write, job);
    if (w->code) w->shard->roster_is_unsaved = true;
    w->shard->roster_write = NULL;
    mem_free(w);
}

/* An executor writes the file, so that a disk that hangs does not stop the shard. A failure is retried. */
static void save_roster(struct shard *s)
{
    struct roster_write *w = s->roster_write = mem_alloc(sizeof *w);
    *w =
        (struct roster_write){.job = {.run = write_roster, .done = on_roster_written}, .shard = s, .roster = s->roster};
    s->roster_is_unsaved = false;
    executor_submit(s->store_executor, &w->job);
}

static void update_roster(struct shard *s)
{
    bool is_current = broker_topology_is_caught_up(shard_broker(s));
    if (roster_update(&s->roster, engine_topology(s->engine), is_current)) {
        s->roster_is_unsaved = true;
        tell_links(s);
    }
    /* A founder that listens on all addresses has none in the topology. */
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        struct roster_entry *m = &s->roster.of[node];
        bool is_settled = m->has_moved ? !strcmp(m->address, link_peer_address(s->links, node)) : *m->address != '\0';
        if (!m->known || m->removed || is_settled || !link_up(s->links, node)) continue;
        roster_set_address(m, link_peer_address(s->links, node));
        s->roster_is_unsaved |= *m->address != '\0';
    }
    if (s->id == 0 && s->roster_is_unsaved && is_current && !s->roster_write) save_roster(s);
}

/* The numbers in cluster.peers are those of the founders. Where a founder has been replaced, only its address is of use. */
static bool is_still_founder(const struct shard *s, uint8_t node)
{
    const struct roster_entry *m = &s->roster.of[node];
    return node != s->settings->node && !m->removed && !m->generation && (m->known || !s->settings->generation);
}

int membership_find_peers(struct shard *s, struct err *err)
{
    const struct node_settings *settings = s->settings;
    if (s->id == 0) copied_data_record_location(settings, s->engine);
    int code = copied_data_read_roster(settings, &s->roster, err);
    if (code) return code;
    tell_links(s);
    if (s->id == 0) copied_data_note_members(s);
    copied_data_find_single_node(s);
    if (copied_data_is_single_node(s)) return 0; /* Empty nodes ask by themselves, and others have their own cluster. */
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        bool is_listed = settings->peers[node] && node != settings->listed_as;
        if (is_listed && is_still_founder(s, node)) link_add_peer(s->links, node, settings->peers[node]);
        if (node != settings->node) follow_member(s, node);
    }
    for (uint8_t node = 1; node < MEMBERS_MAX; node++)
        if (settings->peers[node] && node != settings->listed_as && !is_still_founder(s, node))
            link_join(s->links, settings->peers[node]);
    for (int i = 0; i < 2; i++)
        if (settings->join[i]) link_join(s->links, settings->join[i]);
    link_set_open(s->links, settings->join[0] != NULL); /* until the members are known */
    return 0;
}

static void on_asked(void *self, struct slice request, const char *address, struct buf *reply)
{
    struct shard *s = self;
    if (leader_inquiry_answer(shard_broker(s), s->roster.cluster, request, reply)) return;
    if (statement_board_answer(node_statement_board(s->node), s->settings->tokens, s->roster.cluster, request, reply))
        return;
    admission_answer(shard_broker(s), &s->roster, request, address, reply);
    turn_soon(s);
}

static void on_refused(void *self, const char *why)
{
    struct shard *s = self;
    if (s->inquiry_refused_ms && shard_now_ms(s) < s->inquiry_refused_ms + REFUSAL_LOG_AGAIN_MS) return;
    s->inquiry_refused_ms = shard_now_ms(s);
    logger_printf(s->settings->logger, LOG_WARN, s->id, "link refused node=0 why=\"%s\"", why);
}

void membership_take_inquiry(struct shard *s, int fd, struct slice hello)
{
    const struct node_settings *settings = s->settings;
    if (s->id || !settings->secret_size || s->phase >= SHARD_CLOSING) {
        close(fd);
        return;
    }
    struct inquiries_params params = node_inquiry_params(settings, &s->loop);
    params.self = s;
    params.asked = on_asked;
    params.refused = on_refused;
    if (!s->inquiries) s->inquiries = inquiries_open(&params);
    inquiry_accept(s->inquiries, fd, hello);
}

void membership_close_inquiries(struct shard *s)
{
    if (s->inquiries) inquiries_close(s->inquiries);
    s->inquiries = NULL;
}

static bool knows_members(const struct shard *s)
{
    return topology_members_seeded(engine_topology(s->engine));
}

static void expect_epoch(void *arg, uint8_t node, uint32_t epoch)
{
    struct shard *s = arg;
    if (node == s->settings->node) return;
    link_expect_epoch(s->links, node, epoch);
    lines_expect_epoch(s, node, epoch);
}

static bool lacks_an_address(const struct shard *s)
{
    for (unsigned node = 1; node < MEMBERS_MAX; node++)
        if (link_has_peer(s->links, node) && !*link_peer_address(s->links, node)) return true;
    return false;
}

void membership_second(struct shard *s)
{
    struct group *meta = engine_group(s->engine, 0);
    const struct member *own = member_of(s, s->settings->node);
    /* While the log is replayed, the ID can show an earlier holder. */
    if (s->id == 0 && own->history.generation == s->settings->generation) {
        bool votes = meta && group_has_voter(meta, s->settings->node);
        if (votes && !copied_data_is_single_node(s)) node_serve(s);
        if (s->was_leaving && member_counts(own)) member_files_cancel_reset(s->settings);
        s->was_leaving = own->state == MEMBER_LEAVING;
        if (own->state == MEMBER_GONE) node_removed(s, meta && group_has_member(meta, s->settings->node));
        else redundancy_second(s);
    }
    if (!s->links || s->links_closed) return;
    update_roster(s);
    if (s->id == 0) copied_data_note_members(s);
    link_set_seeking(s->links, !broker_leader(shard_broker(s), 0) || lacks_an_address(s));
    link_set_open(s->links, !knows_members(s));
    link_demand_level(s->links, topology_level(engine_topology(s->engine)));
    topology_lives(engine_topology(s->engine), expect_epoch, s);
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        if (node == s->settings->node) continue;
        follow_member(s, node);
        copied_data_ask_for_address(s, node);
    }
}

bool shard_drains(const struct shard *s)
{
    return engine_drains(s->engine);
}

uint32_t shard_members(const struct shard *s, uint8_t nodes[static 64])
{
    uint32_t count = 0;
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        uint8_t state = member_of(s, node)->state;
        if (state != MEMBER_UNKNOWN && state != MEMBER_GONE) nodes[count++] = node;
    }
    if (count) return count;
    const struct placement *p = &s->settings->placement;
    memcpy(nodes, p->nodes, p->node_count);
    if (!p->node_count) nodes[0] = s->settings->node;
    return p->node_count ? p->node_count : 1;
}
