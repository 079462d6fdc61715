/* Lets a request wait for callbacks that run on a shard's thread, without delaying the node's shutdown.
 *
 * A completion is the first member of a struct with the results. The request and each expected callback hold one
 * reference, so the results outlive a request that has stopped waiting. Any thread. */
#ifndef WARREN_NODE_HTTP_STATE_COMPLETION_H
#define WARREN_NODE_HTTP_STATE_COMPLETION_H

#include "node/http/request/service.h"

struct completion {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    unsigned pending; /* callbacks that have not run yet */
    bool released;
    void (*close)(void *results);
};

/* Returns `size` zeroed bytes that begin with a completion for so many callbacks. `close` may be NULL; it releases what
 * the results own. */
void *completion_create(size_t size, unsigned callbacks, void (*close)(void *results));

/* Ends one callback, which must not use the results afterwards. */
void completion_signal(struct completion *c);

/* Waits for all callbacks. Returns false if the HTTP service closes first; the results must not be read then. */
bool completion_wait(struct completion *c, const struct http *h);

/* Ends the request's use of the results. */
void completion_release(struct completion *c);

#endif
