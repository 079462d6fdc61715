/* Fences keep a client's older connection from publishing after a newer one (docs/internals/decisions/0038-mqtt.md).
 * Each Raft group remembers the highest generation that it has seen of each client.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_MQTT_FENCE_H
#define WARREN_NODE_QUEUE_MQTT_FENCE_H

#include "node/formats/mqtt/details.h"
#include "node/queue/machine/core/core.h"

/* These are replicated behaviour. A fence only has to last until an unreachable node is declared failed, which closes
 * that node's ports. */
enum { MQTT_FENCE_KEPT_MS = 3600000, MQTT_FENCES_MAX = 1 << 17 };

struct mqtt_fences {
    uint64_t last_generation; /* that this group has given out */
    struct map_u64 by_client;
    struct list order; /* by the time at which they last rose */
};

/* Frees the fences. */
void mqtt_fences_close(struct mqtt_fences *fences);

/* Lowers all fences after a fork, and gives the group's generations a new tag. */
void mqtt_fences_fork(struct queue_machine *m);

/* Returns whether `generation` is known to be older than `other`. Those of different forks have no order. */
bool mqtt_generation_precedes(uint64_t generation, uint64_t other);

/* Raises the client's fence to the stamp. Returns false if it is already higher. An empty stamp always passes. */
bool mqtt_fence_pass(struct queue_machine *m, struct mqtt_stamp stamp);

/* --- For the group of the client's session. `client` is mqtt_client_key(). --- */

/* Returns a generation above all that the group has given out since its last fork. */
uint64_t mqtt_generation_next(struct queue_machine *m);
/* Fences all connections that the client has had, and marks it as undrained: the group of the retained messages may have
 * messages of it, or may still get some. Returns the stamp for a will. */
struct mqtt_stamp mqtt_fence_departed(struct queue_machine *m, uint64_t client);
/* These remove and read that mark. */
void mqtt_fence_set_drained(struct queue_machine *m, uint64_t client);
bool mqtt_fence_is_undrained(const struct queue_machine *m, uint64_t client);

/* --- These implement struct state_block. --- */

bool mqtt_fences_exist(const struct queue_machine *m);
void mqtt_fences_encode(const struct queue_machine *m, struct buf *out, struct fiber *f);
void mqtt_fences_restore(struct queue_machine *m, struct reader *r);

#endif
