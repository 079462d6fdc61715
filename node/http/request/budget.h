/* The HTTP service's share of the memory budget (base/memory_budget.h).
 *
 * A request that turns out to be large needs a permit to go on, and keeps it until its handler returns. Permits are
 * granted in order of arrival, to a few requests at a time, and only while the unsent replies fit the share.
 * Any thread. */
#ifndef WARREN_NODE_HTTP_REQUEST_BUDGET_H
#define WARREN_NODE_HTTP_REQUEST_BUDGET_H

#include "node/http/request/request.h"

enum { HTTP_SMALL_BYTES_MAX = 512 << 10 /* A request needs no permit for this much. */ };

/* Returns a budget for a node with this memory watermark. It must outlive all requests and replies. */
struct http_budget *http_budget_create(uint64_t watermark);
void http_budget_destroy(struct http_budget *b);

/* Returns true if the request has a permit, or gets one without waiting. */
bool http_budget_try_acquire(struct request *r);

/* Waits for a permit. Returns false if that takes too long, or if too many requests are waiting. The handler should
 * then skip its work, because its answer will be replaced by a 503. Only GET requests wait. */
bool http_budget_acquire(struct request *r);

/* Gives back the request's permit, if it has one. */
void http_budget_release(struct request *r);

/* Counts the memory of a reply from now until http_budget_refund(). */
void http_budget_charge(struct http_budget *b, size_t bytes);
void http_budget_refund(struct http_budget *b, size_t bytes);

#endif
