/* Super streams. A super stream is a direct exchange with the argument x-super-stream, bound to one stream for each
 * partition. The binding argument x-stream-partition-order gives their order.
 *
 * Creating or deleting one takes a series of steps, each a plan of declare.h. The first step checks the permissions on
 * the exchange and on every partition, so a user who lacks one of them changes nothing.
 *
 * Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_RULES_SUPER_STREAM_H
#define WARREN_NODE_RULES_SUPER_STREAM_H

#include "node/protocols/rules/declare.h"

enum { SUPER_STREAM_PARTITIONS_MAX = 1000 };

struct partition {
    struct slice stream, binding_key;
    int64_t order; /* Set by super_stream_partitions(). */
};

struct super_stream {
    struct slice name;
    struct slice arguments; /* Of each partition; see arguments_put_stream(). */
    const struct partition *partitions;
    size_t count;
};

/* Lists the streams that are bound to the exchange `name`, in partition order, and returns their number. The caller frees
 * *partitions with mem_free(); the names are valid until the topology changes. Checks no permission. */
size_t super_stream_partitions(const struct principal *p, struct slice name, struct partition **partitions);

/* Checks the permissions for creating and binding one partition. */
enum rule_result super_stream_check_partition(struct principal *p, const struct binding *b, struct refusal *refusal);

/* Plans the exchange, with the entries of the field table `more` among its arguments. The caller always closes `plan`. */
enum rule_result super_stream_plan_exchange(struct principal *p, struct slice name, struct slice more,
                                            struct declare_plan *plan, struct refusal *refusal);

/* Plans the binding that makes a stream the partition `order`. The caller always closes `plan`. */
enum rule_result super_stream_plan_binding(struct principal *p, struct binding b, size_t order,
                                           struct declare_plan *plan, struct refusal *refusal);

/* Returns the number of steps that create a super stream. */
static inline size_t super_stream_create_steps(const struct super_stream *request)
{
    return 1 + 2 * request->count;
}

/* Plans one step of the creation, counted from 0. Step 0 refuses with REFUSED_EXISTS if the exchange or a partition
 * exists. The caller always closes `plan`. */
enum rule_result super_stream_create(struct principal *p, const struct super_stream *request, size_t step,
                                     struct declare_plan *plan, struct refusal *refusal);

/* Plans one step of the deletion, counted from 0: a partition or, in the last step, the exchange. Bound queues that are
 * not streams are left alone. Step 0 refuses with REFUSED_NOT_FOUND if there is no such super stream. The caller always
 * closes `plan`. */
enum rule_result super_stream_delete(struct principal *p, struct slice name, size_t step, struct declare_plan *plan,
                                     struct refusal *refusal);

/* Returns true if `plan`, from super_stream_delete(), is the last step. */
static inline bool super_stream_delete_ends(const struct declare_plan *plan)
{
    return plan->command.type == TOPOLOGY_EXCHANGE_DELETE;
}

#endif
