/* From a route to commands: one ENQUEUE per group, with the queues, the exchanges that keep the message there, and what
 * it brings along. Pure. */
#ifndef WARREN_NODE_PORT_PUBLISH_H
#define WARREN_NODE_PORT_PUBLISH_H

#include "node/queue/client/backend.h"

/* What one group gets; borrowed for the call. */
struct publish_share {
    uint32_t group;
    const uint64_t *queues;
    uint32_t queue_count;
    const struct enqueue_marks *marks; /* NULL: none */
    bool of_log; /* nothing but one log, and no marks: many such messages can be one command (port_append()) */
    bool only;   /* no other group gets the message */
};
typedef void (*publish_share_cb)(void *arg, const struct publish *m, const struct publish_share *share);

/* Groups with queues first, in their order, then those that only keep it. Returns how many shares there were. `batches`:
 * shares may be of_log. */
unsigned publish_shares(const struct route *route, const struct publish *m, bool batches, publish_share_cb each,
                        void *arg);

/* The message's flags, for this share. */
uint8_t publish_flags(const struct publish *m, const struct publish_share *share);

#endif
