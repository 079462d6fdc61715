/* Charges the copies that forwarding makes to their vhost's storage quota, before they are sent.
 *
 * A message that leaves its last lane only moves, and is never held back. Copies wait in their lanes while the vhost has
 * no room. A queue without any messages still gets a small batch, so that its consumers can always free the storage.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_FORWARD_QUOTA_H
#define WARREN_NODE_LEADER_FORWARD_QUOTA_H

#include "base/buf.h"

struct effect;
struct host;

/* The copies in one batch. It is valid until the topology changes. */
struct forward_copies {
    struct slice vhost;
    uint64_t target;
    uint64_t room;       /* that is left for the copies of all lanes; UINT64_MAX: there is no quota */
    uint64_t bytes;      /* of the copies for one lane */
    bool is_beyond_room; /* The batch is allowed only because its target is empty, so no other lane may share it. */
    bool is_held_back;   /* A message was not admitted. */
};

/* What is reserved for a batch in flight. Zeroed: nothing. */
struct forward_reservation {
    struct buf vhost;
    uint64_t bytes;
};

/* Returns true if a queue in this state (target_state.h) may get copies beyond the room. */
bool forward_target_is_empty(uint64_t state);

/* Begins a batch for a lane. `state` is what its target has just reported, or 0. */
struct forward_copies forward_copies_begin(const struct host *h, uint64_t target, uint64_t state);

/* Counts the lane's message `record`. Returns false if it has to wait. */
bool forward_copies_admit(struct forward_copies *c, const struct host *h, const struct effect *record);

/* Reserves the copies of a batch that is sent to `lanes` queues. `r` must be empty. */
void forward_copies_reserve(struct forward_reservation *r, struct host *h, const struct forward_copies *c,
                            size_t lanes);

/* Empties the reservation when its batch is no longer in flight. */
void forward_copies_settle(struct forward_reservation *r, struct host *h);

#endif
