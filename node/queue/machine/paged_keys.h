/* The older keys of a large deduplication window, of the keys that a queue's messages hold, of the outcomes of half
 * messages, or of delayed messages. They live in segments (docs/internals/decisions/0049-paged-keys.md).
 *
 * Each key has a number that is never used again: its position in the window, or the place of its message. A key counts
 * for as long as its number is in the set, so removing keys reads and writes nothing.
 *
 * An empty set is NULL. The functions that take the address of the pointer create and free the set.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_PAGED_KEYS_H
#define WARREN_NODE_QUEUE_PAGED_KEYS_H

#include "base/slice.h"
#include "node/queue/machine/recall.h"

struct keys_state; /* what the sets of a Raft group share */
struct paged_keys;
struct queue_machine;

enum { PAGED_KEYS_RANGE = 1024 /* consecutive numbers, which can be removed in one step */ };

struct paged_key {
    struct slice key;
    uint64_t number, value;
};

/* Every paged key is older than all resident ones. */
struct key_set {
    struct recall resident;
    struct paged_keys *paged;
};

/* A new key pages out more than one, so that the resident part of a large set shrinks. */
enum { PAGED_OUT_PER_KEY = 2 };

/* Returns whether the group's feature level allows paged keys. */
bool keys_can_be_paged(const struct keys_state *state);
/* Reports that the resident part of a set has changed from `before` keys to `after`. */
void keys_note_resident(struct keys_state *state, size_t before, size_t after);
/* Returns whether a set with so many resident keys has to page out the oldest of them. All replicas agree on it. */
bool keys_should_page_out(const struct keys_state *state, size_t resident, const struct paged_keys *paged);

/* Copies a key that the set does not have. From `end_ms` on, paged_keys_trim() may remove it. */
void paged_keys_add(struct paged_keys **set, struct keys_state *state, struct paged_key key, uint64_t end_ms);
/* Fills `found` and returns true if the set has the key. It may read segments. If they are damaged, it returns false, and
 * the replica stops (store_lose_state()) unless it is its group's only one. */
bool paged_keys_find(struct paged_keys *set, struct slice key, struct paged_key *found);
uint64_t paged_keys_count(const struct paged_keys *set);
/* Returns the number that follows the one that was added last. */
uint64_t paged_keys_next_number(const struct paged_keys *set);
/* Returns whether any key is in the same range as `number`. */
bool paged_keys_uses_range(const struct paged_keys *set, uint64_t number);
/* Returns whether `accepts` is true for the numbers. Of a large set, it sees only the first of each range. */
bool paged_keys_check(const struct paged_keys *set, bool (*accepts)(void *arg, uint64_t number), void *arg);

/* These remove the key with this number, or all keys in its range. There may be none. */
void paged_keys_remove(struct paged_keys **set, uint64_t number);
void paged_keys_remove_range(struct paged_keys **set, uint64_t number);
/* Removes the oldest keys until at most `count_max` remain, and the oldest ranges whose keys have all ended. */
void paged_keys_trim(struct paged_keys **set, uint64_t count_max, uint64_t now_ms);
void paged_keys_clear(struct paged_keys **set);

/* Returns the bytes that this replica's keys take in segments. */
uint64_t queue_machine_key_bytes(const struct queue_machine *m);

#endif
