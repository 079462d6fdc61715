/* What a shard knows about the alarms of all nodes. node/queue/port/alarms.h reads and changes it. */
#ifndef WARREN_NODE_QUEUE_MAIL_ALARM_STATE_H
#define WARREN_NODE_QUEUE_MAIL_ALARM_STATE_H

#include <stdbool.h>
#include <stdint.h>

enum { ALARM_NODES = 64 };

/* The bits of a node's report. */
enum alarm {
    ALARM_DISK = 1,
    ALARM_MEMORY = 2,
    ALARM_ANY = ALARM_DISK | ALARM_MEMORY,
    /* These are no alarms, but the node cannot stand in for one that has an alarm. */
    ALARM_NEARLY_FULL = 4,
    ALARM_STALLED = 8,
    /* It accompanies ALARM_DISK if the node's own data has filled the disk. Such a node never steps aside, because it would fall
     * behind without the space to catch up. */
    ALARM_BACKLOG = 16,
};

/* All zeros mean that no node has reported anything. Sets of nodes have one bit for each node ID. */
struct alarm_state {
    uint8_t reports[ALARM_NODES];
    uint64_t since_ms[ALARM_NODES]; /* when the node's alarm began */
    uint64_t reporting;             /* the nodes whose report has an alarm */
    bool forbids_degraded;          /* the opposite of cluster.allow_degraded */

    /* The rest is the result of alarms_update(). */
    uint64_t alarmed, low_disks; /* servers with any alarm, and with a disk alarm */
    uint64_t healthy, roomy;     /* servers; the second set leaves out those that are nearly full */
    bool has_witness;            /* A witness votes in the groups with several replicas. */
    bool witness_helps;
    uint64_t blocking;       /* the nodes whose alarms block a queue group */
    uint64_t spared;         /* the nodes with an alarm that a queue group does without */
    uint32_t blocked_groups; /* a count */
    uint8_t blocking_alarms; /* of any queue group */
    bool blocks_all;
    uint64_t version; /* changes with the verdict for any group */
    bool has_news;    /* A connection has published to a blocked group. */
};

#endif
