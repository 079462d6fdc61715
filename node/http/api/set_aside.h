/* /api/cluster/set-aside: lists the catalogues of all nodes (node/runtime/recovery/aside_catalogue.h), and deletes this node's entries.
 *
 * The cluster has received all messages of a replica if its history has the log entry with which that replica got its last
 * message. The leader of the replica's group knows that.
 *
 * Thread: any but a shard's. The functions block. */
#ifndef WARREN_NODE_HTTP_API_SET_ASIDE_H
#define WARREN_NODE_HTTP_API_SET_ASIDE_H

#include "node/http/request/request.h"

/* What nodes ask each other (docs/internals/formats/mail.md). */
#define SET_ASIDE_QUESTION "set aside"
#define SET_ASIDE_HISTORY_QUESTION "history has"

request_handler api_set_aside_list, api_set_aside_delete;

/* Asks the leaders about the replicas of `entries`, and calls aside_judge() for each entry. */
void set_aside_judge(struct http *h, json_t *entries);

/* Replies to a JSON list of positions with a new list. An item is true or false if this node leads that group and can tell
 * whether its history has the position, and null otherwise. */
json_t *set_aside_history_here(struct http *h, struct slice positions);

#endif
