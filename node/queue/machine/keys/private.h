/* The state of the keys part. */
#ifndef WARREN_NODE_QUEUE_KEYS_PRIVATE_H
#define WARREN_NODE_QUEUE_KEYS_PRIVATE_H

#include "node/queue/machine/keys/key_table.h"
#include "node/queue/machine/keys/keys.h"

/* These are replicated behaviour. */
enum {
    OWN_RESIDENT_KEYS = 32,       /* Every set may keep so many keys in memory. */
    SHARED_RESIDENT_KEYS = 16384, /* The sets of a group may together keep so many more. */
};

struct paged_keys {
    struct list link;
    struct number_set numbers;
    uint64_t next_number;
    uint64_t checksum; /* of all keys that were ever added, so that the digest need not read them */
    struct key_table table;
};

struct keys_state {
    struct queue_machine *machine;
    uint64_t shared_resident; /* It is derived from the replicated state. */
    /* The rest is local to the replica. */
    struct list sets;
    uint64_t saving_bytes, saved_bytes; /* `paged_key_bytes` when the last checkpoint began, and the last durable one */
};

static inline uint32_t keys_shared_max(const struct queue_machine *m)
{
    return bound_or(m->bounds.resident_keys, SHARED_RESIDENT_KEYS);
}

/* Returns how many of a set's resident keys count as shared. */
static inline size_t keys_shared_part(const struct queue_machine *m, size_t resident)
{
    size_t own = m->bounds.resident_keys ? 1 : OWN_RESIDENT_KEYS;
    return resident > own ? resident - own : 0;
}

/* Returns an empty set, which the caller must fill or clear. */
struct paged_keys *paged_keys_create(struct keys_state *state, uint64_t seed);

#endif
