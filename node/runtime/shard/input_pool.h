/* Memory for large messages that clients are still sending. The shards of a node share a pool.
 *
 * One claim at a time may exceed the pool: the overdraft. It goes to the claim that has waited longest, and can grow
 * freely. So a message of any size gets its turn, and claims that grow cannot deadlock. Half of the pool is only
 * for clients that have finished a message before, so that a crowd of stuck clients does not hold them up.
 *
 * Any thread. A claim must be used by only one. */
#ifndef WARREN_NODE_SHARD_INPUT_POOL_H
#define WARREN_NODE_SHARD_INPUT_POOL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

/* Set the first two members, and zero the rest. */
struct input_claim {
    void *wake_arg;
    bool is_proven;
    atomic_bool waits;
    uint64_t wanted_bytes; /* They are granted unless it waits. */
    uint64_t pooled_bytes;
    struct list link;
};

struct input_pool {
    pthread_mutex_t lock;
    void (*wake)(void *arg);
    uint64_t limit_bytes, used_bytes;
    struct input_claim *overdraft;
    struct list waiters;
    atomic_uint waiter_count;
};

/* `wake` is called on any thread, with the pool locked, when a waiting claim is granted. The limit starts at 0. */
void input_pool_init(struct input_pool *pool, void (*wake)(void *arg));
/* Requires that all claims are released. */
void input_pool_close(struct input_pool *pool);
/* Changes the pool's size. Claims keep what they were granted. */
void input_pool_set_limit(struct input_pool *pool, uint64_t bytes);
/* Raises a claim that is not waiting to `bytes`. Returns false if it has to wait. */
bool input_pool_claim(struct input_pool *pool, struct input_claim *claim, uint64_t bytes);
/* Grants `bytes` to an empty claim if they fit and nobody waits. Otherwise, returns false and changes nothing. */
bool input_pool_try_claim(struct input_pool *pool, struct input_claim *claim, uint64_t bytes);
/* Gives back what the claim holds, and ends its wait. */
void input_pool_release(struct input_pool *pool, struct input_claim *claim);

#endif
