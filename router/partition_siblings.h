/* Recognises a new stream as a partition of a super stream, and finds where the other partitions are. Partitions are
 * declared before they are bound, so this goes by their names: "orders-3" or "orders-eu" for the super stream "orders".
 *
 * Pure. The result decides a stream's Raft group, so it can change only with a feature level. */
#ifndef WARREN_ROUTER_PARTITION_SIBLINGS_H
#define WARREN_ROUTER_PARTITION_SIBLINGS_H

#include "router/topology.h"

/* A declaration looks at so many partitions on either side, however many there are. */
enum { PARTITION_NEIGHBOURS = 24 };

struct partition_siblings {
    uint32_t count;
    uint32_t groups[2 * PARTITION_NEIGHBOURS];
};

/* Lists the Raft groups of the partitions with the nearest numbers, or else of those that were declared last. The list is
 * empty if the stream is not a partition. Uses only the stream's vhost, name and arguments. */
void partition_siblings_find(const struct topology *t, const struct queue_record *stream,
                             struct partition_siblings *siblings);

#endif
