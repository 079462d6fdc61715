/* Finds the clients that hold a queue's unacknowledged messages. Nothing is tracked for this purpose: every delivery has
 * its time for the consumer timeout, and a call passes over all unacknowledged deliveries of the Raft group.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_HOLDERS_H
#define WARREN_NODE_QUEUE_HOLDERS_H

#include "node/queue/machine/port_client.h"

/* One consumer, or all gets of one port. The slices are borrowed until the next entry is applied. */
struct holder {
    uint64_t queue, port;
    uint32_t consumer; /* 0 for gets */
    bool is_attached;  /* false for gets, and for a consumer that has been cancelled */
    struct slice tag;  /* empty unless it is attached */
    struct port_client client;
    uint32_t prefetch;
    uint64_t messages;
    uint64_t oldest_ms; /* the elapsed time of the oldest delivery; just after an outage, it can lie in the future */
    uint64_t settled_ms; /* when an attached consumer last settled a delivery; 0 if this replica has not seen that */
};

/* It starts zeroed. The caller frees `items`. */
struct holder_list {
    struct holder *items;
    size_t count, capacity;
};

/* Fills `list` with the holders of the queue's messages, beginning with the one that has the oldest delivery. */
void queue_machine_holders(const struct queue_machine *m, uint64_t queue, struct holder_list *list);
/* The same for all queues, but only for the ports whose oldest delivery is from before `before_ms`. */
void queue_machine_old_holders(const struct queue_machine *m, uint64_t before_ms, struct holder_list *list);
/* Returns the number of ports that have reached the group's limit for unacknowledged messages (window.h). If there is one,
 * it sets the port, the client and the messages of `largest`. It passes over all ports. */
uint64_t queue_machine_limited_holders(const struct queue_machine *m, struct holder *largest);
/* Returns the number of ports with unacknowledged messages. It passes over all ports. */
uint64_t queue_machine_holder_count(const struct queue_machine *m);

#endif
