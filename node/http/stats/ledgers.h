/* The ledgers of this node's replicas (node/queue/machine/ledger.h), copied out for the API and the metrics.
 *
 * Thread: the request's. */
#ifndef WARREN_NODE_HTTP_STATS_LEDGERS_H
#define WARREN_NODE_HTTP_STATS_LEDGERS_H

#include "node/http/request/service.h"
#include "node/queue/machine/ledger.h"

struct group_ledger {
    uint32_t group;
    bool leads; /* This node leads the group and has applied everything that earlier leaders committed. */
    uint64_t applied_index;
    struct ledger_counts counts;
};

struct group_ledgers {
    struct group_ledger *items; /* owned */
    size_t count;
};

/* Copies the ledger of each queue group that has a replica on this node. */
void group_ledgers_open(struct group_ledgers *ledgers, struct http *h);
void group_ledgers_close(struct group_ledgers *ledgers);

#endif
