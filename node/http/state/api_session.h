/* The HTTP API's session with the broker. It applies node/protocols/rules as every protocol does, but has no socket or codec.
 *
 * The request's thread starts one operation at a time and waits for it. The operation's functions run on shard 0.
 * operations.h and message_operations.h have the operations.
 *
 * Lifetime: api_session_open() .. api_session_close(), within the request. */
#ifndef WARREN_NODE_HTTP_STATE_API_SESSION_H
#define WARREN_NODE_HTTP_STATE_API_SESSION_H

#include "node/http/request/request.h"
#include "node/protocols/rules/publish.h"

struct api_session;

/* What an operation works with, on the shard. */
struct api_client {
    struct shard *shard;
    struct principal principal;
    struct publisher publisher; /* Has the backend channel, once the vhost has been entered. */
    struct session_stats stats;
    /* `start` sets this before it asks the broker something. The operation then ends with the broker's reply, last
     * confirm or piece; otherwise it ends when `start` returns. */
    bool submitted;
    bool is_dry_run; /* A change or a purge ends when the rules have allowed it. */
};

/* Exempts the session's publishes from rules. `exemptions` has bits of enum publish_exemption. On the shard. */
void api_client_exempt(struct api_client *c, unsigned exemptions);

/* Ends a submitted operation whose result has arrived through a callback of its own. On the shard. */
void api_client_finish(struct api_client *c);

/* `arg` is that of api_session_start(). All functions but `start` may be NULL. */
struct api_operation {
    /* Applies the rules. It is called again after RULE_WAIT. */
    enum rule_result (*start)(struct api_client *c, void *arg, struct refusal *refusal);
    enum rule_result (*reply)(struct api_client *c, void *arg, const struct backend_reply *reply,
                              struct refusal *refusal);
    void (*confirm)(void *arg, const struct confirm *confirm);
    void (*deliver)(struct api_client *c, void *arg, const struct session_delivery *delivery);
    void (*piece)(struct api_client *c, void *arg, struct part piece, uint64_t next);
    uint64_t timeout_ms; /* 0: a little longer than publish_timeout_ms, after which the broker itself gives up. */
};

/* Returns a session of the request's caller. Its first operation checks access to `vhost`, which is copied. */
struct api_session *api_session_open(struct request *r, struct slice vhost);

/* Closes the session, which returns unacknowledged messages to their queues. No operation may be running. */
void api_session_close(struct api_session *s);

/* Starts an operation. `operation` and `arg` must stay valid until api_session_wait() returns. */
void api_session_start(struct api_session *s, const struct api_operation *operation, void *arg);

/* Waits for the operation. Returns false and fills `refusal` if it was refused or timed out. After a timeout, all further
 * operations of the session are refused. */
bool api_session_wait(struct api_session *s, struct refusal *refusal);

/* Starts an operation and waits for it. */
bool api_session_run(struct api_session *s, const struct api_operation *operation, void *arg, struct refusal *refusal);

/* Runs one operation in a session of its own. */
bool api_session_once(struct request *r, struct slice vhost, const struct api_operation *operation, void *arg,
                      struct refusal *refusal);

/* Tries the authentication backends. On success it fills `identity`, which the caller closes, and `tags`, as bits of
 * enum auth_tag. The attempt is not counted. */
bool api_session_authenticate(struct request *r, const struct credentials *credentials, bool loopback,
                              struct access_identity *identity, unsigned *tags);

/* Answers with the status and reason that RabbitMQ gives for a refusal. */
void answer_refusal(struct answer *a, const struct refusal *refusal);

/* Starts `operation` in each session, with the argument of the same index, in one turn of their shard. The topology changes
 * that they submit share one entry of the meta group if they fit into a chunk. `count` is not 0. */
void api_session_start_together(struct api_session *const *sessions, const struct api_operation *operation,
                                void *const *args, size_t count);

#endif
