/* Carries out many independent changes of the topology side by side, each in a session of its own, so that they share
 * commits.
 *
 * Thread: the request's. Lifetime: lanes_open() .. lanes_close(). */
#ifndef WARREN_NODE_HTTP_STATE_LANES_H
#define WARREN_NODE_HTTP_STATE_LANES_H

#include "node/http/state/operations.h"

enum { LANES_MAX = 32 };

struct lanes;

/* Gets the result of each change, in the order of submission. `refusal` is NULL on success. */
typedef void lanes_result(void *arg, const char *what, struct slice name, const struct refusal *refusal);

/* Returns lanes that act as the request's caller. */
struct lanes *lanes_open(struct request *r, lanes_result *result, void *arg);

/* Starts a change of one step, waiting for a free lane first. The lanes take over `arguments`, which `change` may borrow
 * from. Everything else must stay valid until the result has been reported. `what` and `name` are passed on to it. */
void lanes_submit(struct lanes *l, const char *what, struct slice name, struct slice vhost, const struct change *change,
                  struct buf arguments);

/* Waits until every result has been reported. */
void lanes_settle(struct lanes *l);

/* Settles and frees the lanes. */
void lanes_close(struct lanes *l);

#endif
