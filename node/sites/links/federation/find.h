/* Which exchanges and queues are federated, by the policies of a topology.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_NODE_LINKS_FEDERATION_FIND_H
#define WARREN_NODE_LINKS_FEDERATION_FIND_H

#include "router/topology.h"

struct federation_link {
    bool is_queue;
    struct slice vhost, name;
    const char *upstream;
    /* A set can name one upstream several times. This tells its links apart, by the exchange or queue and the addresses
     * that the set's entry overrides; "" if it overrides none of these. It has no passwords. */
    const char *entry;
    const char *text; /* federated_read() */
    uint32_t group;   /* of the queue */
};

/* Calls `found` for each link that there should be. Costs nothing while no policy speaks of federation. */
void federation_find(const struct topology *t, const char *cluster_name,
                     void (*found)(void *arg, const struct federation_link *link), void *arg);

/* Says whether a link's exchange or upstream has been deleted. Any other end of a link may be a mistake in a policy or
 * a set, which the operator will correct. */
bool federation_is_deleted(const struct topology *t, struct slice vhost, struct slice exchange, const char *upstream);

#endif
