/* Checks whether a stopped node can be removed without costing a Raft group its majority
 * (docs/internals/decisions/0040-committed-facts.md).
 *
 * Every group that has a replica on the node and may hold messages must commit a new entry without that node. Nothing that
 * was known before the check began counts as evidence. Any node can run a check.
 *
 * No I/O. Thread: shard 0's. */
#ifndef WARREN_NODE_CONTROL_REMOVAL_CHECK_H
#define WARREN_NODE_CONTROL_REMOVAL_CHECK_H

#include "router/custody.h"

struct broker;

enum { REMOVAL_CHECK_MS = 5000 /* After this time, a check discards its evidence. */ };

struct removal_verdict {
    bool is_safe;               /* No message is at risk. That suffices if the node has lost its data anyway. */
    bool may_forget;            /* In addition, the empty groups keep their majority. */
    bool is_running;            /* This node or a group's leader is connected to the node. */
    uint32_t unproven_groups;   /* They have not shown a majority without the node so far. */
    uint32_t first_unproven;    /* the lowest of these groups */
    struct removal_guard guard; /* Attach it to the command that removes the node. */
};

/* Discards the evidence about `node`. Call it when a new request arrives. */
void removal_check_reset(struct broker *b, uint8_t node);

/* Begins or continues the check of `node`, and returns its state. Call it until the removal is safe, or give up at any time. */
struct removal_verdict removal_check_poll(struct broker *b, uint8_t node);

#endif
