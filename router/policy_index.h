/* The decoded policies, indexed by vhost and by how the names that they can match begin (pattern_prefixes.h).
 *
 * The registry adds and removes each policy with its item, so no change decodes another policy. A lookup yields only the
 * policies that the name's beginning allows. A pattern that is not anchored allows every name of its vhost.
 *
 * Pure. Thread: the topology's. Everything is borrowed until the next topology_apply(). */
#ifndef WARREN_ROUTER_POLICY_INDEX_H
#define WARREN_ROUTER_POLICY_INDEX_H

#include <jansson.h>

#include "router/registry.h"

struct pattern;
struct policy_index;

enum policy_target { CLASSIC_QUEUES = 1, QUORUM_QUEUES = 2, STREAMS = 4, EXCHANGES = 8 };

/* What some users' policies of a vhost say. Operator policies are not counted. */
enum policy_trait { POLICY_NAMES_DEAD_LETTER_EXCHANGE, POLICY_NAMES_DEAD_LETTER_QUEUE, POLICY_FEDERATES, POLICY_TRAITS };

struct policy {
    const struct registry_item *item;
    json_t *value; /* It is owned, and the rest borrows from it. */
    const json_t *definition;
    struct slice expression;
    int64_t priority;
    unsigned targets;        /* bits of enum policy_target */
    unsigned unsuited;       /* the queue types that lack one of its keys in RabbitMQ */
    unsigned traits;         /* a bit for each enum policy_trait */
    bool combines;           /* POLICY_COMBINE_KEY */
    bool is_compiled;        /* Many policies never meet a name on this shard. */
    struct pattern *pattern; /* Read it with policy_pattern(). */
};

/* An array that ends with NULL, ordered by priority (highest first) and name. */
typedef struct policy *const *ranked_policies;

struct policy_index *policy_index_create(void);
/* The index must be empty. */
void policy_index_destroy(struct policy_index *index);

/* Adds a policy or an operator policy. The item is borrowed, and must not change until it is removed. */
void policy_index_add(struct policy_index *index, const struct registry_item *item);
void policy_index_remove(struct policy_index *index, const struct registry_item *item);

/* Returns the decoded form of a policy in the registry. */
struct policy *policy_index_get(const struct topology *t, const struct registry_item *item);
/* Returns the policies of this kind and vhost that may match `name`. The array is valid until the next call for that kind. */
ranked_policies policy_index_candidates(const struct topology *t, enum registry_kind kind, struct slice vhost, struct slice name);
/* Calls `visit` with all policies of this kind, one vhost at a time. It must not change policies. */
void policy_index_visit_vhosts(struct topology *t, enum registry_kind kind, void (*visit)(struct topology *t, ranked_policies list));

/* These return whether a policy of the vhost, or of any vhost, has the trait. */
bool policy_index_vhost_has(const struct topology *t, struct slice vhost, enum policy_trait trait);
bool policy_index_has(const struct topology *t, enum policy_trait trait);

/* Returns whether the text of a value has one of the two dead-letter traits. Replicated state depends on the result. */
bool policy_text_has(struct slice value, enum policy_trait trait);

/* Returns the compiled pattern, or NULL if it does not compile on this node. The policy then matches nothing. */
const struct pattern *policy_pattern(struct policy *p);

/* Calls `visit` with prefixes such that each name that the policy matches begins with one of them. */
void policy_visit_prefixes(const struct policy *p, void (*visit)(void *arg, struct slice prefix), void *arg);

#endif
