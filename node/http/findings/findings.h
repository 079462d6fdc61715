/* What is wrong with the cluster and its applications: one list for GET /api/findings and the metric warren_findings.
 *
 * Each node applies the rules (round.h) to what it knows itself, every few seconds on a thread of its own, so it knows how
 * long each condition has lasted. A request merges the lists of the nodes that answer.
 *
 * Thread: any but a shard's. Lifetime: findings_open() .. findings_close(), as `findings` of the service. */
#ifndef WARREN_NODE_HTTP_FINDINGS_FINDINGS_H
#define WARREN_NODE_HTTP_FINDINGS_FINDINGS_H

#include "node/http/findings/kinds.h"
#include "node/http/request/request.h"

#define FINDINGS_QUESTION "findings"

/* Returns a new watch, which borrows `h`, and starts its thread. */
struct findings *findings_open(struct http *h);
/* Ends the thread and frees the watch. */
void findings_close(struct findings *f);

/* Returns a new object with this node's `findings`, pending ones included, and the number of `unlisted` ones. They are at most
 * a second old. */
json_t *findings_here(struct findings *f);
/* Copies the counts of the last round. It never waits for a round. */
void findings_count(struct findings *f, uint64_t counts[FINDING_KINDS]);

/* GET /api/findings */
request_handler api_findings_list;

/* --- facts that are metrics too; on a shard's thread --- */

/* Adds the shard's Raft groups without a known leader to the uint64_t `count`. */
void findings_count_leaderless_groups(struct shard *s, void *count);
/* Returns whether a cut-over keeps its clients out of both brokers. */
bool findings_cutover_is_paused(struct shard *s);

#endif
