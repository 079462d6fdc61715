/* The members, as the shard's links and leaderships follow them. The topology is each shard's own copy. */
#include "node/shard/shard_internal.h"
#include "router/lives.h"
#include "router/members.h"

enum { JOIN_AGAIN_MS = 5000 /* a change that was asked for and shows no effect is asked for again */ };

enum { REMOVAL_GRACE_MS = 5000 };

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
    const struct member *m = member_of(s, node);
    if (m->state == MEMBER_GONE) {
        char why[160];
        snprintf(why, sizeof why, "node %u was removed from the cluster; its node ID cannot be reused", node);
        if (link_has_peer(s->links, node) && !may_still_learn_of_removal(s, node)) {
            link_remove_peer(s->links, node, why);
            lines_remove_peer(s, node, why);
        }
        return;
    }
    if (m->state == MEMBER_UNKNOWN) return;
    if (!link_has_peer(s->links, node) && *m->address) link_add_peer(s->links, node, m->address);
    link_expect(s->links, node, m->data_id);
}

/* Who proved the secret and asked to join becomes a member; refused, it is cut off. */
static void take_in(struct shard *s, uint8_t node)
{
    const uint8_t *data_id = link_peer_data_id(s->links, node);
    bool strange = member_of(s, node)->state == MEMBER_UNKNOWN && link_up(s->links, node) && data_id;
    if (!strange || shard_now_ms(s) < s->join_again_ms[node]) return;
    s->join_again_ms[node] = shard_now_ms(s) + JOIN_AGAIN_MS;
    struct topology_command c =
        member_tell_command(node, slice_str(shard_node_name(s, node)), slice_str(link_peer_address(s->links, node)),
                            (struct slice){0}, slice_of(data_id, MEMBER_DATA_ID_SIZE));
    c.group = link_peer_level(s->links, node);
    logger_printf(s->settings->logger, LOG_INFO, s->id, "member asks_to_join node=%u address=%s", node,
                  link_peer_address(s->links, node));
    broker_change(shard_broker(s), &c, NULL, NULL);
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

void membership_second(struct shard *s)
{
    struct group *meta = engine_group(s->engine, 0);
    if (s->id == 0 && meta && group_has_voter(meta, s->settings->node)) node_serve(s);
    if (s->id == 0 && member_of(s, s->settings->node)->state == MEMBER_GONE) node_removed(s);
    if (!s->links || s->links_closed) return;
    member_ids_update(s);
    link_set_open(s->links, !knows_members(s));
    link_demand_level(s->links, topology_level(engine_topology(s->engine)));
    topology_lives(engine_topology(s->engine), expect_epoch, s);
    for (uint8_t node = 1; node < MEMBERS_MAX; node++) {
        if (node == s->settings->node) continue;
        if (s->id == 0 && knows_members(s)) take_in(s, node);
        follow_member(s, node);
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
