/* x-federation-upstream: the exchange that a downstream cluster sets up here to collect what it federates.
 *
 * A fanout that keeps back what has travelled far enough (x-max-hops) or has been at that downstream already: every
 * link on the way puts where it took the message from in front of the header x-received-from. Pure; any thread. */
#ifndef WARREN_ROUTER_FEDERATION_H
#define WARREN_ROUTER_FEDERATION_H

#include "router/topology.h"

/* False: `r` says what is wrong with the arguments of such an exchange. */
bool federation_check_exchange(struct slice arguments, struct topology_result *r);
/* `arguments`: the exchange's; `headers`: the message's. */
bool federation_forwards(struct slice arguments, struct slice headers);

/* A vhost of a cluster, as marks name it. A part that is not known is empty. */
struct federation_site {
    struct slice cluster_name, cluster_id, vhost;
};
/* Says whether a table of x-received-from or x-bound-from names this site. Clusters are compared by ID if both IDs are
 * known, because two clusters can have the same name. */
bool federation_mark_is_of(struct slice mark, const struct federation_site *site);
/* Returns the number of tables in x-received-from. */
size_t federation_hops(struct slice headers);
/* The rule alone. */
bool federation_may_travel(struct slice headers, int64_t hops_max, const struct federation_site *downstream);
/* Returns whether messages that queue federation brings to this queue get their original exchange and routing key back.
 * That holds for the queues of MQTT subscriptions. */
bool federation_restores_origin(struct slice queue);

#endif
