/* How a request publishes and fetches messages, by the rules of node/protocols/rules.
 *
 * Thread: the request's. Calls block; those that return false fill `refusal`. */
#ifndef WARREN_NODE_HTTP_STATE_MESSAGE_OPERATIONS_H
#define WARREN_NODE_HTTP_STATE_MESSAGE_OPERATIONS_H

#include "node/http/state/api_session.h"

enum routing_outcome {
    ROUTED_TO_ALL,      /* Every target has the message. */
    ROUTED_TO_NONE,     /* It has no target. */
    ROUTED_AND_REFUSED, /* Its only target rejected it. */
    ROUTED_NOT_TO_ALL,  /* At least one of several targets rejected it. The others may have it. */
};

/* Publishes a message and waits for its confirm. Exchange and routing key are at most 255 bytes long. A timeout is a
 * refusal. */
bool operation_publish(struct api_session *s, const struct content *message, enum routing_outcome *outcome,
                       struct refusal *refusal);

/* Cancels or sends the delayed message with this serial number, whose exchange and routing key the caller has read. It needs
 * the permission to publish such a message. `*is_done` is false if the message no longer waits. */
bool operation_act_on_delayed(struct api_session *s, struct slice exchange, struct slice routing_key, enum schedule_action action,
                              uint64_t serial, bool *is_done, struct refusal *refusal);

/* Checks that the caller may publish to an exchange with a routing key, even if that exchange is declared later. */
bool operation_check_publish(struct request *r, struct slice vhost, struct slice exchange, struct slice routing_key,
                             struct refusal *refusal);

struct fetched_message {
    struct content content;
    bool redelivered;
    uint64_t delivery_count;
    uint64_t remaining; /* Ready messages that were left in the queue. */
    uint64_t body_size; /* Before `truncate`. */
    uint64_t offset;    /* In a stream. */
};

/* A fetch ends with the message that reaches one of these totals, because its caller keeps them all in memory. */
enum { FETCH_PROPERTIES_BYTES_MAX = 8 << 20, FETCH_BODY_BYTES_MAX = 256 << 20 };

/* While all fetches of a node hold the first amount, only those with a small `truncate` continue, up to the second. */
enum { FETCH_NODE_BYTES_MAX = 512 << 20, FETCH_SMALL_BYTES = 1 << 20 };

/* One request's share of the memory for fetched messages. Its owner subtracts `own_bytes` when it frees them. */
struct fetch_budget {
    atomic_ullong *node_bytes;
    uint64_t node_bytes_max;
    uint64_t own_bytes;
    struct http *http;
};

/* Adds to the share, even beyond the limit. */
void fetch_budget_charge(struct fetch_budget *budget, uint64_t bytes);

struct fetch_request {
    struct slice queue;
    uint64_t count; /* At most so many messages. */
    /* Called on the request's thread for each message, which is borrowed. Discard them if the operation fails. */
    void (*each)(void *arg, const struct fetched_message *message);
    void *arg;
    uint64_t truncate; /* The caller gets at most so many bytes of each body. */
    /* May be NULL. If it is used up, the fetch ends early, or is refused if it has no message yet. */
    struct fetch_budget *budget;
};

/* Takes messages from a queue, and then settles them all with `outcome` (enum settle_outcome). If it returns false, none
 * has been settled, and closing the session returns them to the queue. */
bool operation_get(struct api_session *s, const struct fetch_request *request, uint8_t outcome,
                   struct refusal *refusal);

/* Reads messages from a stream. `arguments` is a field table with x-stream-offset. Close the session afterwards. */
bool operation_read_stream(struct api_session *s, const struct fetch_request *request, struct slice arguments,
                           struct refusal *refusal);

#endif
