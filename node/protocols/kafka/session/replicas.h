/* The replicas of a partition, as a client is told about them.
 *
 * Thread: the session's. */
#ifndef WARREN_NODE_KAFKA_SESSION_REPLICAS_H
#define WARREN_NODE_KAFKA_SESSION_REPLICAS_H

#include "node/protocols/kafka/session/brokers.h"

/* Returns one bit for the ID of each node that holds a replica of the Raft group, or is meant to. */
uint64_t kafka_replica_nodes(const struct kafka_session *s, uint32_t group);

/* Returns the number of a partition's replicas, or that of a new one if `stream` is NULL. */
int16_t kafka_replica_count(const struct kafka_session *s, const struct queue_record *stream);

/* Returns NULL if a write to the Raft group can be expected on `copies` servers, or else a static reason. */
const char *kafka_replicas_shortage(const struct kafka_session *s, uint32_t group, int64_t copies);

/* Sets the partition's leader and its three lists of replicas, which are allocated in `arena`. `in_sync_nodes` is the
 * word of the group's leader. If that is 0, the replicas that this node reaches count as in sync. */
void kafka_replicas_describe(const struct kafka_session *s, const struct kafka_brokers *brokers, uint32_t group,
                             uint64_t in_sync_nodes, struct kafka_arena *arena,
                             struct kafka_metadata_partition *partition);

#endif
