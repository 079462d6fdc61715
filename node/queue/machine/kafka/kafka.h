/* What the other parts may do with Kafka's consumer groups.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_KAFKA_KAFKA_H
#define WARREN_NODE_QUEUE_KAFKA_KAFKA_H

#include <stdint.h>

struct queue_machine;

/* Postpones the expiry of idle groups, because their clients could not use them during the downtime. */
void kafka_groups_skip_downtime(struct queue_machine *m, uint64_t downtime_ms);

#endif
