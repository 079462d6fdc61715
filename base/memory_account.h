/* Decides who may take more of a node's memory (docs/internals/decisions/0063-memory-account.md).
 *
 * The account measures what is free, so it also sees fragmentation and whatever nobody has charged. An owner may grow while
 * it holds less than the allowance, which falls as the memory fills. The account measures nothing while owners hold little.
 *
 * Thread: each thread has its own struct memory_account. Only struct memory_totals is shared. No function fails. */
#ifndef WARREN_BASE_MEMORY_ACCOUNT_H
#define WARREN_BASE_MEMORY_ACCOUNT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

#define MEMORY_UNLIMITED UINT64_MAX

enum {
    MEMORY_ALLOWANCE_FACTOR = 4, /* A lone owner gets four fifths of the free memory. */
    MEMORY_MEASURE_MS = 10,      /* between two measurements of an account, at least */
    MEMORY_TIMEOUT_MS = 10000,   /* for which a stuck owner may keep others waiting */
};

enum memory_use {
    /* These are claimed before they are used (base/memory_claim.h). */
    USE_INPUT,   /* messages from their first byte until flow control bounds them */
    USE_UPLOADS, /* those that arrive slowly */
    USE_OUTPUT,  /* large reads and deliveries */
    /* HTTP requests can wait for the uses before theirs while they hold claims. */
    USE_LOADS,    /* stored messages that requests or queue moves are loading */
    USE_LISTINGS, /* large listings and exports, until they have been sent */
    USE_OPERATOR, /* the same on the local socket, which must not wait for other clients */
    /* Channels and connections own these. */
    USE_UNREAD, /* the large bodies that clients have not read */
    USE_TRANSACTIONS,
    USE_UNACKED, /* with delayed retries */
    USE_REPLIES, /* Replies and returned messages that clients have not read. */
    USE_STATE,     /* the replicated state of all vhosts (node/queue/port/vhost_state.h) */
    USE_PRODUCERS, /* the part of it that idempotent Kafka producers take */
    /* The resident memory does not show these. */
    USE_SOCKETS,  /* the kernel's buffers */
    USE_RESERVED, /* what claims have been granted, and do not use yet */
    USE_WANTED,   /* what waiting claims ask for; it does not lower what is free */
    USE_PAUSED,   /* the part of USE_UPLOADS that waiting claims hold; the same */
    MEMORY_USES
};
enum { CLAIMED_USES = USE_OPERATOR + 1 };

/* The sums of all shards. It starts zeroed. */
struct memory_totals {
    atomic_ullong held_bytes[MEMORY_USES];
    atomic_uint accounts;
    atomic_uint waiters[CLAIMED_USES];
    atomic_bool has_overdraft[CLAIMED_USES];
};

/* A zeroed account limits nothing. */
struct memory_account {
    uint64_t (*resident_bytes)(void); /* It must be set while there is a watermark. */
    /* memory_account_set_watermark() derives these three. Simulations set them directly. */
    uint64_t usable_bytes;    /* the watermark without the reserve; 0: there is no limit */
    uint64_t assured_bytes;   /* Each use may take this much, whatever else fills the memory. */
    uint64_t owner_min_bytes; /* the lowest allowance */

    struct memory_totals *totals; /* NULL: it has not joined other shards. */
    uint64_t held_bytes[MEMORY_USES];
    uint64_t measured_bytes, measure_at_ms;

    /* The rest belongs to base/memory_claim.h. */
    uint64_t simulated_room_bytes; /* If a simulation sets it, the claims of each use get this much and no free memory. */
    struct list waiting;           /* smallest first; it is valid only while `waiter_count` is not 0 */
    unsigned waiters[CLAIMED_USES], waiter_count;
    uint64_t uncommitted_bytes; /* Publishes that count as USE_INPUT until they are committed or in files. */
    uint64_t unmeasured_bytes; /* that have stopped being reserved since the measurement, and may be resident */
    uint64_t serve_at_ms, overdraft_at_ms;
    bool has_had_overdraft;
    struct memory_totals own_totals; /* until it joins */
};

/* Returns the part of a watermark that owners leave to Raft, to checkpoints, and to what arrives before a limit applies. */
uint64_t memory_reserve_bytes(uint64_t watermark);
/* A watermark of 0 ends all limits. Any other must exceed its reserve. */
void memory_account_set_watermark(struct memory_account *a, uint64_t watermark);
/* Shares the sums with other shards. `totals` must outlive the account's last charge. Further calls do nothing.
 * Call it before the account gets a watermark. */
void memory_account_join(struct memory_account *a, struct memory_totals *totals);

/* Notes what the shard's owners now hold for a use. */
void memory_account_charge(struct memory_account *a, enum memory_use use, uint64_t held_bytes);
/* The same for a change. */
void memory_account_add(struct memory_account *a, enum memory_use use, int64_t bytes);
/* Returns what the owners on all shards hold for a use. */
uint64_t memory_account_total(const struct memory_account *a, enum memory_use use);

/* Returns the memory that is free, or MEMORY_UNLIMITED. */
uint64_t memory_account_free_bytes(struct memory_account *a, uint64_t now_ms);
/* Returns true if some memory would be free after so many reserved bytes have been returned. */
bool memory_account_fits(struct memory_account *a, uint64_t returned_bytes, uint64_t now_ms);
/* Returns true if the resident memory has reached the reserve. */
bool memory_account_is_short(struct memory_account *a, uint64_t now_ms);
/* Returns the bytes below which a channel or a connection may grow, or MEMORY_UNLIMITED. */
uint64_t memory_account_allowance(struct memory_account *a, enum memory_use use, uint64_t now_ms);
/* Returns the bytes that the replicated state of all vhosts may take on the node, or MEMORY_UNLIMITED. That is less than a
 * client's allowance, because such state outlives its clients. */
uint64_t memory_account_state_allowance(struct memory_account *a, uint64_t now_ms);
/* Returns what one vhost may hold beyond that. It falls to `least_bytes` as half of the reserve fills. */
uint64_t memory_account_vhost_allowance(struct memory_account *a, uint64_t least_bytes, uint64_t now_ms);

/* The estimated memory of a node's clients and definitions, when somebody wants another one. */
struct memory_objects {
    uint64_t all_bytes;
    uint64_t kind_bytes;  /* of the clients, or of the definitions, whichever is to grow */
    bool is_small_client; /* It has created little itself, so it may use a quarter of the reserve. */
};
/* Returns the bytes of that kind below which a user may have another object, or MEMORY_UNLIMITED unless memory is short.
 * Only objects lower this allowance, because consumers must be able to connect when messages fill the memory. */
uint64_t memory_account_object_allowance(struct memory_account *a, struct memory_objects objects, uint64_t now_ms);
/* Returns the memory of all objects at which the first can be refused at present, or 0 if there is no limit. */
uint64_t memory_account_object_limit(struct memory_account *a, uint64_t all_bytes, uint64_t now_ms);

#endif
