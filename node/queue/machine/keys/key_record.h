/* A record of a segment that holds keys as an immutable hash table (docs/internals/formats/segment.md#key-records). Each
 * bucket has a Bloom filter, so looking for a new key usually reads only 128 bytes, or nothing.
 *
 * A single flipped bit is corrected. A group's only replica treats a bucket with worse damage as empty.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KEYS_KEY_RECORD_H
#define WARREN_NODE_QUEUE_KEYS_KEY_RECORD_H

#include "base/hash.h"
#include "node/queue/machine/keys/number_set.h"
#include "node/queue/machine/paged_keys.h"
#include "replication/store/store.h"

struct key_record {
    struct location where;
    uint32_t count; /* of its keys, including removed ones */
};

/* What the records of one set share. */
struct key_scope {
    struct store *store;
    const struct number_set *live;
    uint64_t seed;
    struct map_u64 cached; /* struct blob: the filters of some records, by location */
};

/* Encoded keys in memory. */
struct key_list {
    struct buf bytes;
    size_t count;
};

enum key_search { KEY_ABSENT, KEY_FOUND, KEY_UNREADABLE };

static inline uint64_t key_hash(const struct key_scope *scope, struct slice key)
{
    return hash_bytes(key.data, key.size, scope->seed);
}

void key_list_add(struct key_list *list, struct paged_key key);
/* Reads the next key of such a list, which borrows its bytes. Returns false at the end. */
bool key_list_next(struct reader *r, struct paged_key *key);

/* Adds a record with these keys to the checkpoint. The caller gets the reference to its location. */
struct key_record key_record_write(const struct key_scope *scope, const struct key_list *keys, struct checkpoint *c);
/* Returns whether the size and the count of a record from a manifest fit together. */
bool key_record_is_plausible(struct key_record record);
/* Looks for a live key that equals `key->key`, and fills in the rest of `key`. Fills `err` for KEY_UNREADABLE. */
enum key_search key_record_find(struct key_scope *scope, struct key_record record, struct paged_key *key,
                                struct err *err);
/* Appends the live keys to `keys`. Returns false, possibly after appending some, if the record is unreadable. */
bool key_record_read(const struct key_scope *scope, struct key_record record, struct key_list *keys, struct fiber *f);
/* These free the cached filters of one record, if there are any, or of all. */
void key_record_uncache(struct key_scope *scope, struct location where);
void key_record_uncache_all(struct key_scope *scope);

#endif
