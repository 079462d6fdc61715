/* In version 1.0, a stream had no limit if a policy for queues outranked its own. An upgrade must not delete its messages,
 * so such a policy is withheld from the streams of that time until it is set again.
 *
 * Pure. Thread: the topology's owner. Only the kind, vhost and name of `policy` are used. */
#ifndef WARREN_ROUTER_WITHHELD_POLICY_H
#define WARREN_ROUTER_WITHHELD_POLICY_H

#include "router/registry.h"

/* Keeps the policy from being the fallback of any stream that exists now. */
void withheld_policy_add(struct topology *t, const struct registry_item *policy);

/* Ends that. Returns true if the policy was withheld. */
bool withheld_policy_release(struct topology *t, const struct registry_item *policy);

/* Returns the highest ID of a queue from which the policy is withheld, or 0. */
uint64_t withheld_policy_last_queue(const struct topology *t, const struct registry_item *policy);

#endif
