/* A dead letter may have crossed the link before, so the destination may remember its deduplication key. It gets a new key
 * that follows from the old one: the same if this transfer is repeated, and another for each further transfer.
 *
 * Pure; any thread. All arguments are borrowed. */
#ifndef WARREN_NODE_LINKS_BRIDGE_RETRY_KEY_H
#define WARREN_NODE_LINKS_BRIDGE_RETRY_KEY_H

#include "node/formats/message/table.h"

#define DEDUPLICATION_KEY "x-deduplication-header"

/* Writes the text of the key that follows `key` into the empty buffer `out`. */
void retry_key_put(struct buf *out, const struct amqp_value *key);

/* If the AMQP 0-9-1 `properties` are a dead letter's and have a key, appends them with the next key and returns true. */
bool retry_key_renew(struct buf *out, struct slice properties);

#endif
