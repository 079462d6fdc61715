/* Sums over all shards of this node. */
#ifndef WARREN_NODE_HTTP_STATS_TOTALS_H
#define WARREN_NODE_HTTP_STATS_TOTALS_H

#include "node/http/request/service.h"

/* Sums over one node; of queues, those of the groups that it leads: so nodes add up to the cluster. */
struct totals {
    uint64_t publishers[SHARD_COUNTED_PROTOCOLS]; /* channels that have published */
    uint64_t stream_publishers, stream_readers; /* by the stream protocol */
    uint64_t logins_failed, logins_succeeded; /* by AMQP */
    uint64_t stream_refusals[BACKEND_CODES];  /* by code of the stream protocol */
    uint64_t queues, exchanges, connections, channels, consumers, ready, unacked;
    uint64_t kafka_consumers; /* They are part of `consumers`. */
    uint64_t queues_led;
    struct queue_stat queue;    /* of all queues led together; id: how many */
    struct session_stats stats; /* of all connections since the node started */
    struct shard_traffic traffic;
    uint64_t connections_opened, connections_closed, log_bytes;
    uint64_t files[FS_COUNTS]; /* enum fs_count */
    uint64_t topology_changes; /* entries of the meta group */
    struct store_figures stores;
    uint64_t waits[SHARD_WAITS];           /* of clients, by cause */
    struct group_figures groups;           /* of all replicas */
    struct queue_machine_figures machines; /* of all replicas; timers, postponed and mqtt_* of those led */
    uint64_t groups_led;
    uint32_t alarm_blocked_groups;
    bool disk_alarm, memory_alarm, stepped_aside; /* of this node */
};
void totals_gather(struct http *h, struct totals *t);

#endif
