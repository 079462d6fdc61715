/* The alternate exchanges that policies set. They are computed when a route needs one, because one entry of the meta
 * group can change thousands of policies.
 *
 * Pure. Thread: the topology's owner. */
#ifndef WARREN_ROUTER_POLICY_ALTERNATES_H
#define WARREN_ROUTER_POLICY_ALTERNATES_H

struct topology;

/* Updates `alternate` in all exchanges if a policy has changed. Call it before reading that field. */
void policy_update_alternates(struct topology *t);

#endif
