/* The keys with the largest backlogs in a queue with `fair-key`, for the HTTP API. Thread: the machine's. */
#ifndef WARREN_NODE_HTTP_STATE_FAIR_KEYS_H
#define WARREN_NODE_HTTP_STATE_FAIR_KEYS_H

#include <jansson.h>

#include "node/queue/machine/fair_keys.h"

/* The member of a queue's object. Keys come from messages, so only a caller who may read the queue gets it. */
#define FAIR_KEYS_MEMBER "fair_keys"

/* Returns a new object, or NULL if the queue has no `fair-key`. */
json_t *fair_keys_json(const struct queue_machine *m, uint64_t queue);

#endif
