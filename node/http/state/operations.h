/* How a request checks permissions and changes queues, exchanges and bindings, by the rules of node/protocols/rules.
 *
 * Thread: the request's, unless a function says otherwise. Calls block; those that return false fill `refusal`. */
#ifndef WARREN_NODE_HTTP_STATE_OPERATIONS_H
#define WARREN_NODE_HTTP_STATE_OPERATIONS_H

#include "node/http/state/api_session.h"
#include "node/protocols/rules/super_stream.h"

/* Checks that the vhost exists and that the caller has access to it. */
bool operation_check_vhost(struct request *r, struct slice vhost, struct refusal *refusal);

/* Checks access to the vhost, and the caller's permission on a queue or exchange, which need not exist. */
bool operation_check_permission(struct request *r, struct slice vhost, enum auth_permission permission,
                                enum resource_kind kind, struct slice name, struct refusal *refusal);

/* Checks access to the vhost, and that the caller's topic permission allows it to read every routing key. The exchange
 * need not exist. */
bool operation_check_all_topics(struct request *r, struct slice vhost, struct slice exchange, struct refusal *refusal);

/* Checks access to the vhost, and then calls forwarding_check_topics(). */
bool operation_check_forwarding(struct request *r, struct slice vhost, struct slice exchange, struct slice routing_key,
                                struct refusal *refusal);

/* Checks access to the vhost, and that the caller may publish messages with this user_id property. */
bool operation_check_user_id(struct request *r, struct slice vhost, struct slice user_id, struct refusal *refusal);

/* Refuses properties or arguments that an AMQP client could not have sent, because they do not fit into one frame.
 * Clients could not receive them either. Runs on the principal's thread. `what` names them in the refusal. */
enum rule_result operation_check_frame(const struct principal *p, const char *what, struct slice encoded,
                                       struct refusal *refusal);

enum change_kind {
    CHANGE_DECLARE_QUEUE,
    CHANGE_QUEUE_ARGUMENTS, /* Replaces the arguments of an existing queue. */
    CHANGE_DELETE_QUEUE,
    CHANGE_DECLARE_EXCHANGE,
    CHANGE_DELETE_EXCHANGE,
    CHANGE_BIND,
    CHANGE_UNBIND,
    CHANGE_BIND_VIRTUAL, /* Calls activemq_plan_virtual() for the source and the destination of `binding`. */
    CHANGE_CREATE_SUPER_STREAM,
    CHANGE_DELETE_SUPER_STREAM,
};

/* One change of the topology. All slices are borrowed. */
struct change {
    enum change_kind kind;
    union { /* A deletion needs only the name. */
        struct queue_request queue;
        struct exchange exchange;
        struct binding binding;
        struct super_stream super_stream;
    };
    uint8_t delete_flags; /* DELETE_IF_UNUSED, and for queues DELETE_IF_EMPTY. */
    size_t step;          /* Of a super stream. operation_change() counts the steps itself. */
    bool has_more_steps;  /* Set when a step has been planned. */
    uint8_t key_space[TOPOLOGY_NAME_MAX]; /* for the binding key of CHANGE_BIND_VIRTUAL */
};

/* Checks the caller's permissions on the objects that a declare or a bind names, which need not exist. */
bool operation_check_declare(struct request *r, struct slice vhost, struct change *change, struct refusal *refusal);

/* Plans the change, or its current step, on the principal's thread. The caller always closes `plan`. */
enum rule_result operation_plan(struct principal *p, struct change *change, struct declare_plan *plan,
                                struct refusal *refusal);

/* Starts a change of one step. Call api_session_wait() for its result; `change` must stay valid until then. */
void operation_start_change(struct api_session *s, struct change *change);

/* Carries out all steps of a change. After a refusal, `change->step` is the step that failed. */
bool operation_change(struct api_session *s, struct change *change, struct refusal *refusal);

/* Carries out a change in a session of its own. Answers the request if it returns false. */
bool operation_change_or_answer(struct request *r, struct slice vhost, struct change *change, struct answer *a);

/* Removes the ready messages of a queue. */
bool operation_purge(struct request *r, struct slice vhost, struct slice queue, struct refusal *refusal);

#endif
