/* Policies: definitions that the registry lays over queues and exchanges by name. Of the policies that fit, the one of
 * the highest priority counts (by name among equals), and so of the operator policies; where both have a number the
 * smaller counts, where both have a word the operator's. Against an argument of the queue's declare, too, the smaller
 * number counts, but the argument's word. A combining policy does not compete: its keys go before those of the policy that counts.
 *
 * Policies are decoded once per change and kept by the topology. Thread: the topology's. Everything is borrowed until
 * the next topology_apply(). */
#ifndef WARREN_ROUTER_POLICY_H
#define WARREN_ROUTER_POLICY_H

#include <jansson.h>

#include "router/queue_arguments.h"
#include "router/registry.h"
#include "router/setting_table.h"

/* A member of a policy's value: the user who set it, if that is no administrator and the policy says where dead letters go.
 * It does not say so for the exclusive queues of other users, whose messages its owner could otherwise read. */
#define POLICY_OWNER_KEY "owner"

/* A member of a policy's value, from LEVEL_OF_VERSION_1_3 on: true if it is a combining policy. */
#define POLICY_COMBINE_KEY "combine"

struct policy;

struct policy_match {
    const struct registry_item *policy, *operator_policy; /* NULL: none fits */
    const json_t *definition, *operator_definition;       /* NULL: none */
    /* A stream takes its limits from the policy that compacts it, or else from the next if the above is for queues. */
    struct policy_fallback {
        const struct registry_item *item; /* NULL: none */
        const json_t *definition;         /* NULL: none, or it is withheld (withheld_policy.h) */
    } fallback, operator_fallback;
    struct slice pattern; /* of the policy that has `definition` */
    /* A queue takes the replay keys or the dead-letter keys from these if `definition` lacks them; NULL: from none. */
    const json_t *replay_definition, *dead_letter_definition;
    bool is_private; /* The queue ignores where `definition` sends dead letters (POLICY_OWNER_KEY). */
    bool is_combined; /* One of the following is set. */
    const struct policy *combined[SETTINGS_MAX]; /* for each row of setting_table: the combining policy that gives its key, or NULL */
};
void policy_of_queue(const struct topology *t, const struct queue_record *queue, struct policy_match *m);
void policy_of_exchange(const struct topology *t, const struct exchange *exchange, struct policy_match *m);
/* A key's value of the two; NULL: neither has it. */
const json_t *policy_key_value(const struct policy_match *m, const char *key);
/* Returns the policy or operator policy from which policy_in_force() has this `value` of the row's key, or NULL. */
const struct registry_item *policy_source(const struct topology *t, const struct queue_record *queue, const struct setting_row *row,
                                          const json_t *value);
/* Returns a new array with the names of the combining policies that give a key, or NULL if there are none. */
json_t *policy_combined_names(const struct policy_match *m);
/* Returns the definition that says whether the object is federated, or NULL. */
const json_t *policy_federation(const struct policy_match *m);
/* For listings: the keys of `m` that apply to `queue`, as one object; the caller drops the reference. Sets `policy` or
 * `operator_policy` in `m` to a stream's fallback, or to NULL if it has none and ignores all of that policy. */
json_t *policy_in_force(const struct queue_record *queue, struct policy_match *m);
/* The two definitions as one object; the caller drops the reference. Empty when nothing fits. */
json_t *policy_effective_definition(const struct policy_match *m);

/* What a queue's arguments and its policies mean together. False: its arguments do not parse. */
bool policy_queue_arguments(const struct topology *t, const struct queue_record *queue, struct queue_settings *out);
/* Returns true if the policy's `value` of the row's key is the one in `settings`. The row must have a field. */
bool policy_value_is_in_force(const struct setting_row *row, const json_t *value, const struct queue_settings *settings);
/* Returns true if the queue exists, and those settings compact it. */
bool policy_compacts(const struct topology *t, uint64_t queue_id);
/* Grows when what policies say may have changed; never 0. */
uint64_t policy_version(const struct topology *t);

/* Returns true if the definition says where dead letters go. */
bool policy_directs_dead_letters(const json_t *definition);
/* Returns true if the command changes a policy, an operator policy, the configuration of a Kafka topic or a queue's arguments. */
bool policy_is_changed_by(const struct topology_command *c);
/* Withholds each policy that one for queues outranks from the streams that exist now (withheld_policy.h). */
void policy_withhold_outranked(struct topology *t);
/* Likewise withholds, from the queues that exist now, each policy that would replace one for another queue type. */
void policy_withhold_twins(struct topology *t);

/* Of a policy that is to be set; false: `r` (may be NULL) has 400 and RabbitMQ's words. */
bool policy_check_definition(const json_t *definition, bool of_operator, struct topology_result *r);
/* Checks the bounds that older versions did not have. Stored policies can exceed them, so this is called before a policy
 * is proposed and never when it is applied. Fails like the check above. */
bool policy_check_bounds(const json_t *definition, struct topology_result *r);
/* Returns false, and fills `r`, if the policy `item` has a key that is too new for the cluster's feature level. */
bool policy_check_level(const struct topology *t, const struct registry_item *item, struct topology_result *r);

#endif
