/* Names the stored messages of a queue machine, so that a replica can ask its peers for those that are damaged
 * (replication/machine.h has the two operations).
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_CONTENTS_H
#define WARREN_NODE_QUEUE_CONTENTS_H

#include "replication/machine.h"
#include "replication/store/patch.h"

/* The kinds of struct content_name. They are sent between nodes. */
enum content_kind {
    CONTENT_QUEUED = CONTENT_STREAM_BATCH + 1, /* `owner` is the queue, and `number` the priority and the position. */
    CONTENT_FORWARDED,                         /* a dead letter, or another message on its way to a queue */
    CONTENT_POSTPONED,                         /* a delayed message, or a forwarded one that waits for its retry */
    CONTENT_HALF,
    CONTENT_HISTORY,  /* `owner` is a hash of the exchange's name, and `number` the position in its history. */
    CONTENT_RETAINED, /* an MQTT topic's retained message; from feature level 12 on */
    CONTENT_WILL,     /* the will of an MQTT session, which is in the manifest itself */
    CONTENT_KINDS
};
enum { CONTENT_PRIORITY_SHIFT = 56 };

/* Returns the word for a kind in logs and in the HTTP API. */
const char *content_kind_name(uint8_t kind);
/* Returns the number of a name without the priority of a queued message. */
uint64_t content_position(uint8_t kind, uint64_t number);

enum machine_listing machine_list_contents(void *self, uint32_t segment, struct content_name *cursor,
                                           struct buf *items);
void machine_find_contents(void *self, struct content_item *items, size_t count);

/* Where a message that is not in a queue was published. A slice's data is NULL if the machine does not know it. */
struct content_origin {
    struct content_name name;
    struct slice vhost, exchange; /* borrowed until the next apply */
};
struct queue_machine;
/* Looks the names up, and fills in the rest. Leaves those that it does not find unchanged. */
void machine_find_origins(const struct queue_machine *m, struct content_origin *origins, size_t count);

#endif
