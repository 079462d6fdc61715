/* Who leads each group: a table per shard. The shard of a group decides (its own replica, announcements on its links,
 * links that break) and tells its siblings by ring, so that every shard sees the same changes in the same order as the
 * mail around them. */
#include "node/cluster/broker/broker_internal.h"
#include "node/cluster/broker/lease_renewal.h"
#include "replication/group/forced_term.h"

static void tell_siblings(struct broker *b, uint32_t group)
{
    for (uint16_t shard = 0; shard < b->params.shard_count; shard++) {
        if (shard == b->params.shard) continue;
        struct mail *m = mail_create(MAIL_LEADER);
        m->group = group;
        m->term = b->leaders[group].term;
        m->leader.node = b->leaders[group].node;
        b->io->post(b->io->self, shard, m);
    }
}

void leaders_set(struct broker *b, uint32_t group, uint8_t node, uint64_t term)
{
    const struct leader *before = &b->leaders[group];
    if (generation_of_term(term) < generation_of_term(before->term)) return;
    if (generation_of_term(term) > generation_of_term(before->term)) ports_group_recreated(b, group);
    uint64_t lost_ms = node ? 0 : before->node ? b->now_ms : before->lost_ms;
    bool outage_ends = node && !broker_group_is_led(b, group);
    uint64_t outage_ended_ms = outage_ends ? b->now_ms : before->outage_ended_ms;
    if (term != before->term) reach_led_anew(b, group); /* not when a link to the same leader is back */
    b->leaders[group] = (struct leader){.node = node,
                                        .term = term,
                                        .lost_ms = lost_ms,
                                        .outage_ended_ms = outage_ended_ms,
                                        .first_leader_due_ms = before->first_leader_due_ms};
    if (shard_of_group(b, group) == b->params.shard) tell_siblings(b, group);
    if (group == 0) {
        if (node && !b->meta_first_led_ms) b->meta_first_led_ms = b->now_ms;
        b->topology_told = 0; /* the new leader has heard nothing yet */
        ports_topology_left(b);
        if (node && b->params.shard == 0) topology_spread_again(b);
        if (node) lease_renewal_hurry(b);
    }
    ports_leader_changed(b, group, node != 0);
}

void broker_note_generation(struct broker *b, uint32_t group, uint32_t generation)
{
    uint64_t term = generation_base_term(generation);
    if (term > b->leaders[group].term) leaders_set(b, group, 0, term);
}

static void announce(struct broker *b, uint32_t group, uint8_t node)
{
    struct mail *m = mail_create(MAIL_LEADER);
    m->group = group;
    m->term = host_term(b->hosts[group]); /* of our own leadership: the table may know of a newer one already */
    m->leader.node = b->params.node;
    broker_send_mail(b, node, m);
    voters_announce(b, group, node);
}

void leaders_announce(struct broker *b, uint8_t node)
{
    for (uint32_t group = 0; group < b->params.group_count; group++)
        if (b->hosts[group] && host_leads(b->hosts[group]) && b->leaders[group].node == b->params.node)
            announce(b, group, node);
}

void broker_leading(struct broker *b, uint32_t group, uint64_t term, bool leads)
{
    host_leading(b->hosts[group], term, leads);
    if (leads && group == 0) {
        lives_begin_term(b); /* before anything that clients ask of this leader: what they declare is of its time */
        host_system_flush(b->hosts[group]);
    }
    if (leads) {
        leaders_set(b, group, b->params.node, term);
        for (unsigned node = 1; node < BROKER_NODES_MAX; node++)
            if (node != b->params.node && b->io->connected(b->io->self, (uint8_t)node))
                announce(b, group, (uint8_t)node);
    } else if (b->leaders[group].node == b->params.node) {
        leaders_set(b, group, 0, b->leaders[group].term);
    }
}

/* A forced replica may need a while to lead. Until then, clients must not be sent to a leader of the lost replicas. */
static bool is_of_replaced_history(const struct broker *b, const struct mail *m)
{
    struct group_status own;
    if (!b->hosts[m->group]) return false;
    group_status(host_group(b->hosts[m->group]), &own);
    return forced_term_replaces(own.term, m->term);
}

void leaders_heard(struct broker *b, struct mail *m)
{
    if (m->group >= b->params.group_count) return;
    bool from_sibling = m->node == b->params.node;
    const struct leader *known = &b->leaders[m->group];
    /* An old leader that does not know it yet announces a lower term; one that came back announces the same. */
    if (!from_sibling && (m->term < known->term || m->leader.node != m->node || is_of_replaced_history(b, m))) return;
    leaders_set(b, m->group, m->leader.node, m->term);
}
