/* How much a Raft group stores, for the quotas of vhosts, and why a queue's messages wait.
 *
 * Thread: the machine's. These functions change nothing and read no file. */
#ifndef WARREN_NODE_QUEUE_USAGE_H
#define WARREN_NODE_QUEUE_USAGE_H

#include "node/queue/machine/queue_machine.h"

/* Returns the bytes of a queue's messages and of its copies for replay, or the size of a stream. Bodies are counted
 * exactly, and properties are estimated from a sample. Adds the number of sampled messages to `*work`. */
uint64_t queue_machine_queue_usage(const struct queue_machine *m, uint64_t queue, uint64_t *work);

/* Calls back each trace, and each message that is in no queue. If `vhost` is empty, it is the vhost of `queue`. */
typedef void usage_cb(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes);
void queue_machine_other_usage(const struct queue_machine *m, usage_cb *each, void *arg);

/* Returns the number of lanes that hold the first message above `after` in the target's lane, or 0 if there is none.
 * However many they are, the message is reported once. */
uint32_t queue_machine_lanes_holding(const struct queue_machine *m, uint64_t target, uint64_t after);

/* Returns "max-unacked", "delivery-rate", "memory" or "selectors" if that holds back the queue's ready messages, or NULL. */
const char *queue_machine_waiting_reason(const struct queue_machine *m, uint64_t queue);

/* Returns true if a message of the queue will expire. */
bool queue_machine_has_expiring(const struct queue_machine *m, uint64_t queue);

/* Returns true if a consumer with a selector could take a message, and has found none in the queue. */
bool queue_machine_has_idle_selector(const struct queue_machine *m, uint64_t queue);

/* The most that a queued message takes in a page index or a manifest. */
enum { QUEUED_INDEX_BYTES = 48 };
/* Returns the bytes of index entries that the running checkpoint and the next one add, at most. */
uint64_t queue_machine_unsaved_index_bytes(const struct queue_machine *m);
/* Estimates the bytes of the messages that have left a queue for forwarding, or joined a run, while a checkpoint stored them.
 * They do not learn that location, so the next checkpoint writes them again, when the log no longer counts them. */
uint64_t queue_machine_displaced_bytes(const struct queue_machine *m);
/* Returns the disk space that the messages of unfinished commits will take. Their reservations have ended already. */
uint64_t queue_machine_held_disk_bytes(const struct queue_machine *m);
/* Returns an upper bound for the size of a message that the group may have to forward, or 0 if all are small. */
uint64_t queue_machine_largest_message(const struct queue_machine *m);

#endif
