/* Declaring, binding, finding and deleting queues and exchanges: names, permissions, arguments, equivalence, limits and
 * placement.
 *
 *     declare_queue() or another rule -> declare_submit() -> session_reply() -> declare_read_reply()
 *
 * A rule changes nothing; it returns a plan. Thread: the session's. All arguments are borrowed. */
#ifndef WARREN_NODE_RULES_DECLARE_H
#define WARREN_NODE_RULES_DECLARE_H

#include "node/protocols/rules/access.h"

enum declare_action {
    DECLARE_NOTHING, /* The topology is already as requested. */
    DECLARE_CHANGE,  /* `command` has to be committed. */
    DECLARE_COUNT,   /* An equivalent queue exists. Submitting the plan fetches its message and consumer counts. */
};

/* What has to be done for a request. A rule initialises the plan whatever it returns, and the caller always closes it.
 * `command` borrows from the plan, the request and the principal. Do not copy a plan. */
struct declare_plan {
    uint8_t action; /* enum declare_action */
    struct topology_command command;
    uint8_t delete_flags;
    const struct queue_record *queue; /* The existing queue, or NULL. Valid until the topology changes. */
    uint8_t name[TOPOLOGY_NAME_MAX], source[TOPOLOGY_NAME_MAX];
    struct buf arguments;
};

/* --- Plans and names (declare.c) --- */

/* Frees what the plan owns. */
void declare_plan_close(struct declare_plan *plan);

/* Hands a plan whose action is not DECLARE_NOTHING to the broker. One session_reply() follows on `channel`, possibly
 * during the call. For a declared queue, the reply's `a` and `b` count its messages and consumers; for a deleted queue,
 * `a` counts the deleted messages. */
void declare_submit(const struct principal *p, struct backend_channel *channel, const struct declare_plan *plan);

/* Interprets the broker's reply to a plan, or to any other request about the queue `name`. With `deleting`, a queue that
 * is already gone counts as success. Never waits. */
enum rule_result declare_read_reply(const struct principal *p, struct slice name, bool deleting,
                                    const struct backend_reply *reply, struct refusal *refusal);

/* Refuses with REFUSED_NOT_FOUND for an object that the topology does not have, or waits for a refresh first. */
enum rule_result declare_refuse_missing(struct principal *p, enum resource_kind kind, struct slice name,
                                        struct refusal *refusal);

/* Copies a name of at most TOPOLOGY_NAME_MAX bytes to `space` without CR and LF, as RabbitMQ does. Returns the copy. */
struct slice declare_strip_name(struct slice name, uint8_t space[TOPOLOGY_NAME_MAX]);

/* Writes `prefix` and 22 random characters to `space`, and returns them. */
struct slice declare_generate_name(const struct principal *p, const char *prefix, uint8_t space[TOPOLOGY_NAME_MAX]);

/* Returns true for names that only the broker may give: those that begin with "amq.". */
bool declare_name_is_reserved(struct slice name);

/* --- Queues (declare_queue.c) --- */

struct queue_request {
    struct slice name;      /* Empty: the broker generates one. */
    struct slice arguments; /* A valid field table. */
    bool durable, exclusive, auto_delete;
    bool keep_line_breaks; /* For a protocol whose other commands do not strip CR and LF from the name. */
    const char *generated_prefix; /* Of a generated name; NULL: "amq.gen-". */
    const char *defaults;         /* Of a new quorum queue, from queue_defaults_names; NULL: the cluster's. */
};

/* Plans a new queue, or checks that the existing one is equivalent. */
enum rule_result declare_queue(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                               struct refusal *refusal);

/* Plans to replace the arguments of an existing queue with those of the request, whose flags are ignored (router/queue_update.h).
 * The plan's action is DECLARE_NOTHING if they mean the same. */
enum rule_result declare_queue_arguments(struct principal *p, const struct queue_request *request, struct declare_plan *plan,
                                         struct refusal *refusal);

/* Plans the hidden queue behind a consumer of direct reply-to. It needs no permission, and goes with its consumer. */
void declare_reply_queue(const struct principal *p, struct declare_plan *plan);

/* Plans the deletion of a queue. `flags` are DELETE_IF_UNUSED and DELETE_IF_EMPTY. A missing queue is no error. */
enum rule_result declare_delete_queue(struct principal *p, struct slice name, uint8_t flags, struct declare_plan *plan,
                                      struct refusal *refusal);

enum queue_use {
    QUEUE_USE_INSPECT, /* A passive declare, which needs no permission, as in RabbitMQ. */
    QUEUE_USE_CONSUME, /* This and the following need the read permission. */
    QUEUE_USE_GET,     /* This and the following are refused for streams. */
    QUEUE_USE_PURGE,
};

/* Finds a queue that the principal may use in this way and that is not exclusive to another connection. On RULE_DONE,
 * *queue is valid until the topology changes. */
enum rule_result declare_find_queue(struct principal *p, struct slice name, enum queue_use use,
                                    const struct queue_record **queue, struct refusal *refusal);

/* Finds a stream on which the principal has `permission`. A queue of another type counts as missing. */
enum rule_result declare_find_stream(struct principal *p, struct slice name, enum auth_permission permission,
                                     const struct queue_record **stream, struct refusal *refusal);

/* --- Exchanges and bindings (declare_exchange.c) --- */

/* Plans a new exchange, or checks that the existing one is equivalent. `request->vhost` is ignored. */
enum rule_result declare_exchange(struct principal *p, const struct exchange *request, struct declare_plan *plan,
                                  struct refusal *refusal);

/* Checks that an exchange exists, for a passive declare. It needs no permission, as in RabbitMQ. */
enum rule_result declare_find_exchange(struct principal *p, struct slice name, struct refusal *refusal);

/* Plans the deletion of an exchange. A missing exchange is no error. */
enum rule_result declare_delete_exchange(struct principal *p, struct slice name, bool if_unused,
                                         struct declare_plan *plan, struct refusal *refusal);

/* Plans a binding or, with `unbind`, its removal. `request->vhost` is ignored. */
enum rule_result declare_binding(struct principal *p, const struct binding *request, bool unbind,
                                 struct declare_plan *plan, struct refusal *refusal);

/* Checks the permissions for a binding between stripped names, whether or not its ends exist. */
enum rule_result declare_check_binding(struct principal *p, const struct binding *binding, struct refusal *refusal);

/* Completes the declare of a new queue, so that the queue gets a Raft group that has a leader. */
void declare_place_queue(const struct principal *p, struct topology_command *command);

#endif
