/* Finds the sessions that use an object, so that a request about it need not visit all connections.
 *
 * The key of an exchange stands for its publishers, and a queue's ID for its browsers. Keys may collide, so whoever searches
 * must check the sessions. Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_CLIENT_USE_INDEX_H
#define WARREN_NODE_QUEUE_CLIENT_USE_INDEX_H

#include "base/list.h"
#include "base/map.h"

struct session;

/* It starts zeroed. */
struct use_index {
    struct map_u64 lists;
};

/* A session keeps one for each use. It starts zeroed, and must not move while it is listed. */
struct use {
    struct list link;
    const struct session *session; /* NULL: It is not listed. */
};

/* Returns false to end the search. */
typedef bool session_found(void *arg, const struct session *session);

uint64_t use_key_of_exchange(struct slice vhost, struct slice exchange);

/* These two do nothing if `use` is listed already. */
void use_begin(struct use *use, struct use_index *index, uint64_t key, const struct session *session);
/* Lists `use` wherever `original` is listed. */
void use_copy(struct use *use, struct use *original);
/* Does nothing if it is not listed. */
void use_end(struct use *use);

/* Calls `found` for each use with this key. Returns false if `found` has. */
bool use_index_search(const struct use_index *index, uint64_t key, session_found *found, void *arg);
/* Ends all uses. */
void use_index_close(struct use_index *index);

#endif
