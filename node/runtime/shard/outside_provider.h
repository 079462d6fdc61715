/* The part of an auth backend that talks to another server. outside.c opens the providers that the configuration uses,
 * hands them the shards' questions, and brings the replies back to the shards' caches. */
#ifndef WARREN_NODE_SHARD_OUTSIDE_PROVIDER_H
#define WARREN_NODE_SHARD_OUTSIDE_PROVIDER_H

#include "node/runtime/shard/outside.h"

/* A question that waits for its reply. */
struct outside_request;

struct outside_result {
    enum auth_word word; /* AUTH_YES, AUTH_NO or AUTH_FAILED */
    struct slice data;   /* What access_cached_reply() returns with it, such as tags. */
    uint64_t keep_ms;    /* How long the shard caches it. Above 0, or the waiting request would ask again. */
    const char *warning; /* A line for the log, or NULL. */
};

/* Replies to the request and frees it. Call it exactly once, from any thread, also during ask(). Borrows `result`. */
void outside_reply(struct outside_request *request, const struct outside_result *result);

struct outside_provider {
    /* The first bytes of the questions that are this provider's. */
    const char *letters;

    /* Called before the node starts, and also when the configuration is only checked. It may add to `settings`.
     * `c` outlives the provider. */
    int (*open)(void **self, const struct config *c, struct node_settings *settings, struct err *err);

    /* Called when the shards have stopped. It replies to all outstanding requests. */
    void (*close)(void *self);

    /* Called on any shard's thread, and must not block. Borrows `question`. */
    void (*ask)(void *self, struct slice question, struct outside_request *request);
};

extern const struct outside_provider outside_ldap, outside_http;
extern const struct outside_provider outside_oauth2, outside_password;

#endif
