/* An upgrade can change which policy a queue or stream gets, but must not delete its messages. Such a policy is therefore
 * withheld from those of that time until it is set again.
 *
 * Pure. Thread: the topology's owner. Only the kind, vhost and name of `policy` are used. */
#ifndef WARREN_ROUTER_WITHHELD_POLICY_H
#define WARREN_ROUTER_WITHHELD_POLICY_H

#include "router/registry.h"

enum withheld_from {
    WITHHELD_FROM_STREAMS, /* In version 1.0, a stream had no limit if a policy for queues outranked its own. */
    WITHHELD_FROM_QUEUES,  /* Until version 1.2, a queue never passed over a policy for another queue type. */
};

/* Keeps the policy from replacing another for any of them that exists now. */
void withheld_policy_add(struct topology *t, const struct registry_item *policy, enum withheld_from from);

/* Ends that for both. Returns true if the policy was withheld. */
bool withheld_policy_release(struct topology *t, const struct registry_item *policy);

/* Returns the highest ID of a queue from which the policy is withheld, or 0. */
uint64_t withheld_policy_last_queue(const struct topology *t, const struct registry_item *policy, enum withheld_from from);

#endif
