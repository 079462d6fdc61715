/* Runs the rounds of an applicant (node/cluster/control/applicant.h) over the network, on an event loop of its own.
 *
 * Thread: the caller's. All functions block. */
#ifndef WARREN_NODE_START_JOIN_ROUNDS_H
#define WARREN_NODE_START_JOIN_ROUNDS_H

#include "node/cluster/control/applicant.h"
#include "node/runtime/start/join.h"
#include "replication/link/inquiry.h"

struct waiting_node;

/* Create the applicant at this time. Its clock advances only while join_rounds_run() listens for peers. */
enum { JOIN_APPLICANT_START_MS = 1 };

/* Listens for peers and health checks, and waits until the applicant has made a decision other than to wait, or
 * `waiting` is chosen to resume. `cause` says why the node has no ID.
 *
 * Returns 0, ERR_CLOSED after SIGTERM or SIGINT, or the error of a listener. */
int join_rounds_run(const struct join_params *params, struct applicant *applicant, struct waiting_node *waiting,
                    const char *cause, enum applicant_decision *decision, struct err *err);

/* Sends one request, and waits for the reply. Fails as inquiry_send() does. */
int join_ask(const struct node_settings *s, const char *address, const struct admission_request *request,
             struct admission_reply *reply, struct err *err);

/* A monotonic clock that needs no event loop. */
uint64_t join_now_ms(void);

#endif
