/* Checks that no partition has two owners, in either protocol.
 *
 * Two members may read a partition at once if the broker has removed one that does not know it yet. So an overlap is a
 * finding only when the broker has afterwards accepted heartbeats of both. This needs no clock of a node. */
#include "tests/sim/kafka/member.h"

void member_take(struct sim_member *m, unsigned partitions)
{
    const struct workload *k = m->c.k;
    uint64_t now_ms = swarm_now_ms(m->c.s);
    m->assigned |= partitions;
    for (unsigned i = 0; i < k->client_count; i++) {
        struct sim_member *other = (struct sim_member *)k->clients[i];
        if (k->clients[i]->role != m->c.role || other == m || other->group != m->group) continue;
        unsigned shared = other->assigned & partitions;
        if (!shared) continue;
        m->overlaps[i] = (struct overlap){now_ms, m->membership, shared};
        other->overlaps[m->c.number] = (struct overlap){now_ms, other->membership, shared};
    }
}

void member_confirm(struct sim_member *m, const struct sent_request *request)
{
    for (unsigned i = 0; i < m->c.k->client_count; i++) {
        struct overlap *own = &m->overlaps[i];
        if (!own->seen_ms || own->membership != m->membership || request->sent_ms <= own->seen_ms) continue;
        own->is_confirmed = true;
        if (((struct sim_member *)m->c.k->clients[i])->overlaps[m->c.number].is_confirmed)
            world_fail(m->c.s->w, "partition %d of Kafka group %s has two owners, the clients %u and %u",
                       __builtin_ctz(own->partitions), m->group->name, m->c.number, i);
    }
}
