/* Subscriptions that are added or ended together. A batch takes one commit for each change of the session's record, and
 * its bindings are requested without waiting for each other, so that they share their commits too.
 *
 * Thread: the session's. The request owns its batch. */
#ifndef WARREN_NODE_MQTT_SESSION_BATCH_H
#define WARREN_NODE_MQTT_SESSION_BATCH_H

#include "node/protocols/mqtt/session/session_internal.h"

struct mqtt_batch {
    struct buf list;     /* The subscriptions, with MQTT_OPTION_COPYING if they want retained messages. */
    struct buf existed;  /* A byte for each: it replaces one. */
    size_t cursor, done; /* The offset and the index of the one in hand. */
    size_t new_bytes, new_shares;
    size_t first_result;      /* In `request.kept`. */
    struct map_str recorded;  /* The session's subscriptions before the batch. It borrows from them. */
    struct map_u64 kept_keys; /* Hashes of the binding keys that other subscriptions still need. */
    uint64_t bound_queue;     /* The session's queue when the end of the subscriptions began, or 0, ... */
    uint32_t binds;           /* ... and its count of BIND commands. */
};

/* --- batch.c --- */

/* Gives the request an empty batch. */
void mqtt_batch_begin(struct mqtt_session *s);
/* Frees the request's batch, if it has one. */
void mqtt_batch_end(struct mqtt_session *s);
/* Appends a copy of the subscription. */
void mqtt_batch_add(struct mqtt_session *s, const struct mqtt_subscription *sub, bool existed);
bool mqtt_batch_is_full(const struct mqtt_session *s);
/* Reads the subscription in hand. Returns its size, or 0 after the last one. */
size_t mqtt_batch_peek(const struct mqtt_batch *b, struct mqtt_subscription *sub);
/* Adds the subscriptions to the record, or removes them from it. The reply will be in `request.reply`. */
enum mqtt_progress mqtt_batch_record(struct mqtt_session *s, bool adds);
/* Does the same with the connection's own list. */
void mqtt_batch_apply(struct mqtt_session *s, bool adds);

/* --- unsubscribe.c --- */

/* Adds the filter's subscription to the batch. Returns the reason code for UNSUBACK. */
uint8_t mqtt_batch_add_ending(struct mqtt_session *s, struct slice filter);
/* A step that ends the subscriptions of the batch. */
enum mqtt_progress mqtt_batch_unsubscribe(struct mqtt_session *s);

#endif
