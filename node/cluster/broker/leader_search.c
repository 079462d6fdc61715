/* Finds out whether a Raft group without a known leader has one that only other nodes can reach.
 *
 * The answer decides whether this node is ready for clients. If another node reaches a leader, as in a partial network
 * partition, clients should go there. If no node does, they would gain nothing by going elsewhere. A node that does not
 * reply counts as reaching no leader, so a node that hangs cannot make the others unready. */
#include "node/cluster/broker/broker_internal.h"
#include "router/members.h"

enum {
    /* A planned leader transfer is over before the first query. */
    QUERY_AFTER_MS = 500,
    /* Nodes notice a silent leader up to a second apart, so earlier replies may name a leader that has failed. */
    REPLY_VALID_AFTER_MS = 1500,
    /* Queries are repeated once a second, so one late reply changes nothing. */
    REPLY_VALID_FOR_MS = 3000,
};

static bool is_leaderless_for(const struct broker *b, uint32_t group, uint64_t duration_ms)
{
    const struct leader *l = &b->leaders[group];
    return !l->node && (!l->lost_ms || b->now_ms >= l->lost_ms + duration_ms);
}

static struct mail *search_mail(const struct broker *b, uint8_t type, uint32_t group)
{
    struct mail *m = mail_create(type);
    m->group = group;
    m->term = b->leaders[group].term;
    m->leader.node = b->leaders[group].node;
    return m;
}

void broker_search_leaders(struct broker *b)
{
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        if (shard_of_group(b, group) != b->params.shard || !is_leaderless_for(b, group, QUERY_AFTER_MS)) continue;
        if (!topology_group_is_there(b->params.topology, group)) continue;
        for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
            if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
                broker_send_mail(b, (uint8_t)node, search_mail(b, MAIL_LEADER_QUERY, group));
    }
}

static bool is_for_this_shard(const struct broker *b, const struct mail *m)
{
    return m->group < b->params.group_count && shard_of_group(b, m->group) == b->params.shard;
}

void leader_search_query(struct broker *b, const struct mail *m)
{
    if (!is_for_this_shard(b, m)) return;
    const struct leader *known = &b->leaders[m->group];
    if (known->node == m->node) {
        /* A leader that loses its majority has no successor to announce, so this is how the others learn of it. */
        if (m->term >= known->term) leaders_set(b, m->group, 0, known->term);
    } else if (m->group && known->node && b->leaders[0].node) {
        broker_send_mail(b, m->node, search_mail(b, MAIL_LEADER_REPLY, m->group));
    }
}

void leader_search_reply(struct broker *b, const struct mail *m, bool from_sibling)
{
    if (!from_sibling) {
        if (!is_for_this_shard(b, m) || !is_leaderless_for(b, m->group, REPLY_VALID_AFTER_MS)) return;
        for (uint16_t shard = 0; shard < b->params.shard_count; shard++)
            if (shard != b->params.shard) b->io->post(b->io->self, shard, search_mail(b, MAIL_LEADER_REPLY, m->group));
    }
    b->leaders[m->group].elsewhere_until_ms = b->now_ms + REPLY_VALID_FOR_MS;
}

bool broker_group_is_led_nowhere(const struct broker *b, uint32_t group)
{
    const struct leader *l = &b->leaders[group];
    if (!group || broker_group_is_led(b, group) || b->now_ms < l->elsewhere_until_ms) return false;
    return l->lost_ms || (b->meta_first_led_ms && b->now_ms >= b->meta_first_led_ms + BROKER_FIRST_ELECTION_MS);
}

bool broker_misses_leader(const struct broker *b, uint32_t *group)
{
    for (*group = 0; *group < b->params.group_count; ++*group)
        if (topology_group_is_usual(b->params.topology, *group) && !broker_group_is_led(b, *group) &&
            !broker_group_is_led_nowhere(b, *group))
            return true;
    return false;
}
