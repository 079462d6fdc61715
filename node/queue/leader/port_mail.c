/* Effects that came by call, ring or link, to the ports of this shard; those for siblings go on by ring. */
#include "node/queue/leader/leader_internal.h"

static struct port *port_of_effect(struct broker *b, uint64_t id, uint32_t group)
{
    if (port_id_node(id) != PORT_NODE_GROUP) return broker_port(b, id);
    uint32_t source = port_id_counter(id);
    struct host *h = source < b->params.group_count ? b->hosts[source] : NULL;
    return h ? h->dead_letter_ports[group] : NULL;
}

static uint16_t shard_of_port(struct broker *b, uint64_t id)
{
    return port_id_node(id) == PORT_NODE_GROUP ? shard_of_group(b, port_id_counter(id)) : port_shard(id);
}

/* A port that is not synchronised may have missed refusals, and the leader can hold an APPLIED back until the connection
 * works again. That would confirm the refused commands. A WELCOME repeats the refusals first, so only it counts then. */
static bool may_skip_refusals(const struct port *p, const struct effect *e, const struct mail *m)
{
    return e->type == EFFECT_APPLIED && m->type != MAIL_WELCOME && !port_is_synced(p);
}

static void take_effect(struct broker *b, const struct effect *e, const struct mail *m)
{
    if (e->type == EFFECT_FORWARDED) {
        uint32_t source = port_id_counter(e->port);
        if (source < b->params.group_count && b->hosts[source]) forward_effect(b->hosts[source], e);
        return;
    }
    struct port *p = port_of_effect(b, e->port, m->group);
    if (p && !may_skip_refusals(p, e, m)) port_effect(p, e);
}

/* What is left of the mail for another shard; made when the first thing for it is found. */
static struct mail *part_for(struct mail *others[BROKER_SHARDS_MAX], uint16_t shard, const struct mail *m)
{
    if (others[shard]) return others[shard];
    struct mail *part = mail_create(m->type);
    part->group = m->group;
    part->term = m->term;
    part->port = m->port;
    return others[shard] = part;
}

static void port_welcome(struct broker *b, const struct mail *m, struct mail *others[BROKER_SHARDS_MAX])
{
    uint16_t shard = shard_of_port(b, m->port);
    if (shard == b->params.shard) {
        struct port *p = port_of_effect(b, m->port, m->group);
        if (p) port_welcomed(p);
    } else if (shard < b->params.shard_count) {
        part_for(others, shard, m);
    }
}

void broker_port_mail(struct broker *b, struct mail *m)
{
    struct mail *others[BROKER_SHARDS_MAX] = {0};
    bool stale = m->group >= b->params.group_count || m->term != b->leaders[m->group].term;
    for (size_t i = 0; i < m->effects.count && !stale; i++) {
        struct effect *e = &m->effects.items[i];
        uint16_t shard = shard_of_port(b, e->port);
        if (shard == b->params.shard) {
            take_effect(b, e, m);
        } else if (shard < b->params.shard_count) {
            mail_add_effect(part_for(others, shard, m), e);
        }
    }
    if (m->type == MAIL_WELCOME && !stale) port_welcome(b, m, others);
    for (uint16_t shard = 0; shard < b->params.shard_count; shard++)
        if (others[shard]) b->io->post(b->io->self, shard, others[shard]);
    mail_destroy(m);
}
