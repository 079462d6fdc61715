/* A request on the management link, shared by the files that handle requests. A handler is called again after each
 * wait, like that of a frame, and begins at the step AMQP10_CALL_BEGINS. */
#ifndef WARREN_NODE_AMQP10_SESSION_MANAGEMENT_H
#define WARREN_NODE_AMQP10_SESSION_MANAGEMENT_H

#include "node/protocols/amqp10/session/internal.h"
#include "node/protocols/amqp10/session/sections.h"

enum { AMQP10_CALL_BEGINS = 1, AMQP10_CALL_ASKED };

enum amqp10_status {
    STATUS_OK = 200,
    STATUS_CREATED = 201,
    STATUS_NO_CONTENT = 204,
    STATUS_BAD_REQUEST = 400,
    STATUS_FORBIDDEN = 403,
    STATUS_NOT_FOUND = 404,
    STATUS_CONFLICT = 409,
};

struct amqp10_call {
    struct amqp10_connection *connection;
    struct amqp10_link *link, *responses;
    struct amqp10_sections request;
    struct slice argument;   /* The variable part of the path, or the query, as the client wrote it. */
    struct amqp10_name name; /* The same decoded, if the path names a queue or an exchange. */
    struct buf arguments;    /* The field table that amqp10_call_read_body() has made. */
    struct buf body;         /* Of the response: one encoded value, or empty for null. */
};

/* A key that the body may have. One of the pointers is set. */
struct amqp10_call_key {
    const char *name;
    bool *flag;
    struct slice *text;
};

/* Each of these three sends the response or closes something, and returns AMQP10_DONE. */
enum amqp10_progress amqp10_call_respond(struct amqp10_call *call, enum amqp10_status status);
enum amqp10_progress amqp10_call_fail(struct amqp10_call *call, enum amqp10_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
enum amqp10_progress amqp10_call_refuse(struct amqp10_call *call, const struct refusal *refusal);
/* Goes to the next step after RULE_DONE, and otherwise waits or refuses. */
enum amqp10_progress amqp10_call_follow(struct amqp10_call *call, enum rule_result result,
                                        const struct refusal *refusal);
/* Reads a body that is a map with `keys`, which end with a NULL name, and "arguments". Responds and returns false if it
 * is anything else. */
bool amqp10_call_read_body(struct amqp10_call *call, const struct amqp10_call_key *keys);
/* Appends the key of a map's entry to the response's body, and returns the body. */
struct buf *amqp10_call_put_key(struct amqp10_call *call, const char *key);

typedef enum amqp10_progress amqp10_call_handler(struct amqp10_call *call);
amqp10_call_handler amqp10_get_queue, amqp10_put_queue, amqp10_delete_queue,
    amqp10_purge_queue; /* management_queue.c */
amqp10_call_handler amqp10_put_exchange, amqp10_delete_exchange, amqp10_post_binding, amqp10_get_bindings,
    amqp10_delete_binding; /* management_exchange.c */

#endif
