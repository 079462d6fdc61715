/* Describes Kafka's consumer groups and their lag, for the API and the metrics.
 *
 * The leader of a group describes it, and takes the ends of the streams from its own node's replicas. The node that has
 * the request then completes the lag with the streams that the leader's node does not store.
 *
 * Thread: a request's. kafka_survey_here() also runs on the thread that answers peers. */
#ifndef WARREN_NODE_HTTP_API_KAFKA_SURVEY_H
#define WARREN_NODE_HTTP_API_KAFKA_SURVEY_H

#include "node/http/request/request.h"

/* Returns a new list with a `group` number and the consumer groups as `items` for each Raft group that this node leads.
 * The borrowed task can choose `vhosts` as its keys, one `name` and the readers of one `topic`. It can ask for
 * `details`: the members and offsets. */
json_t *kafka_survey_here(struct http *h, const json_t *task);

/* Gives a list of such items the form of the API. A lag is null if no replica of one of its streams has replied. */
void kafka_survey_complete(struct http *h, json_t *groups);

#endif
