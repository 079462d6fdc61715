/* Whether the replicas on other nodes are up to date, so that this node can be stopped. A node that is connected may still
 * be receiving a checkpoint, and cannot confirm anything until it has caught up.
 *
 * Thread: a request's; quorum_replicas_here() also the thread that answers other nodes. */
#ifndef WARREN_NODE_HTTP_STATE_QUORUM_H
#define WARREN_NODE_HTTP_STATE_QUORUM_H

#include "node/http/request/request.h"

enum quorum_need {
    QUORUM_MAJORITY, /* the other replicas are a majority by themselves */
    QUORUM_ONE_COPY, /* there is one other replica */
};

/* Counts the Raft groups in which this node votes and too few other voters are up to date. A voter is up to date if it has
 * written everything that was committed when the call began. Groups with one voter are not counted.
 * A witness is never a copy. It is a vote if the other servers reach it and allow degraded mode.
 *
 * Asks the other nodes, and gives them a second to catch up, so the call blocks. A node that does not reply counts as behind. */
uint32_t quorum_groups_behind(struct http *h, enum quorum_need need);

/* The reply to the question "replicas": a new array with the progress of each replica on this node. */
json_t *quorum_replicas_here(struct http *h);

#endif
