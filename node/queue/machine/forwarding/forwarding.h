/* What the other parts may use of the forwarding part, which keeps messages until their targets have accepted them
 * (docs/internals/forwarding.md).
 *
 *     scheduled ---> unrouted ---> routed, in the lane of each target ---> removed
 *         ^-- retry --'  ^----------- all targets were deleted
 *
 * Thread: the machine's. In all functions, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_FORWARDING_H
#define WARREN_NODE_QUEUE_FORWARDING_FORWARDING_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/pending_kind.h"
#include "node/queue/machine/recurring.h"
#include "node/queue/machine/usage.h"

/* What only one kind of pending message has. */
union pending_details {
    uint64_t history_queue; /* PENDING_HISTORY: the newly bound queue, or 0 if an exchange was bound */
    uint64_t status_check;  /* PENDING_STATUS_CHECK: half_question() */
    uint64_t outcome;       /* PENDING_OUTCOME: enum half_outcome */
    uint64_t publisher;     /* an MQTT publish or will: mqtt_client_hash() */
    uint64_t retained_copy; /* PENDING_MQTT_COPY: mqtt_copy_value() */
    uint64_t occurrence_ms; /* PENDING_DELAYED, unless it is scheduled: the time of a recurring message's occurrence, or 0 */
    uint64_t encoded;       /* any of them, in manifests and effects */
};

struct schedule;

/* The part of a pending message that makes it recur. It is freed with the message. */
struct recurring {
    uint64_t time_ms, published;
    struct schedule *schedule; /* NULL while the message is in none */
    size_t heap_index;
    struct slice rule; /* encoded, and valid */
    uint8_t bytes[];
};

struct pending_message {
    struct kept_message kept;

    /* The sender sets these. */
    uint8_t kind;    /* see pending_kind.h */
    bool was_queued; /* It came with ENQUEUE_JUDGED. */
    bool with_acks;  /* It came with ENQUEUE_WITH_ACKS. */
    bool is_traced;
    uint64_t source;                 /* the queue that it has left, or 0 */
    uint64_t trace_position;         /* in that queue */
    uint64_t owner;                  /* the ID of the exchange or vhost with which it is deleted */
    struct slice vhost, destination; /* See pending_set_destination(). */
    struct slice targets;            /* See pending_set_targets(). */
    struct slice key;                /* See pending_set_key(). */
    struct blob *annotations;        /* a reference, or NULL */
    struct recurring *recurring;     /* owned; NULL unless it recurs (recurring.h) */
    union pending_details details;

    /* The forwarding part sets these. */
    uint64_t number;         /* 0 while it is scheduled */
    uint64_t due_ms, serial; /* while it is scheduled */
    uint32_t heap_index;     /* while it is scheduled */
    uint32_t lanes;          /* that still hold it */
    uint32_t exchange_lanes; /* those of them that lead to exchanges */
    bool taken;              /* At least one target has accepted it. */
    bool is_overtaken;       /* Its kind keeps an order, but it has been set aside as damaged. */
    uint32_t charged_bytes;  /* its part of spill_state.charged_bytes */
    uint32_t class_index;    /* only while spill.c sorts the messages */
    struct list link;        /* while it is unrouted or routed */
    const struct spill_class *spilled; /* NULL unless it only describes a message of a spilled run */
};

/* Returns the wall time at which a scheduled message, or its next occurrence, is due. It is 0 if no occurrence is left. */
static inline uint64_t pending_due_wall_ms(const struct queue_machine *m, const struct pending_message *d)
{
    if (!d->recurring) return machine_clock_wall_ms(&m->clock, d->due_ms);
    return d->recurring->time_ms == RECURRENCE_NEVER ? 0 : d->recurring->time_ms;
}

/* Returns whether the exchange in `marks` can take the command's message, after `earlier` ones of the same transaction. */
bool recurring_has_space(struct queue_machine *m, const struct enqueue_marks *marks, uint64_t earlier);

/* Returns whether the message can be scheduled for another attempt, and can have fixed targets. */
static inline bool pending_may_retry(const struct pending_message *d)
{
    return d->is_overtaken || pending_kind_has(d->kind, PENDING_MAY_RETRY);
}

/* Returns a message without content. The caller owns it until it is submitted. */
struct pending_message *pending_create(uint8_t kind);
/* Frees a message without counting it. */
void pending_destroy(struct queue_machine *m, struct pending_message *d);
/* Copies the names of the vhost and of the exchange, or of the queue for a status check. A dead letter has none. */
void pending_set_destination(struct pending_message *d, struct slice vhost, struct slice destination);
/* Copies the le64 IDs of the only queues that may get the message. Without any, its exchange decides. */
void pending_set_targets(struct pending_message *d, struct slice targets);
/* Copies the key of a delayed message that is not in a schedule. An empty one removes it. */
void pending_set_key(struct pending_message *d, struct slice key);
/* Takes over the message, numbers it, and asks the leader to route it. */
void pending_submit(struct queue_machine *m, struct pending_message *d, struct effects *effects);
/* Takes over a message that is in no list, and has it routed again after `after_ms`. */
void pending_retry_later(struct queue_machine *m, struct pending_message *d, uint64_t after_ms);
/* These count and free a message that is in no list: for `reason`, or because its targets have it. */
void pending_remove(struct queue_machine *m, struct pending_message *d, enum removal_reason reason);
void pending_complete(struct queue_machine *m, struct pending_message *d, struct effects *effects);
/* Returns whether browsing shows the message as MESSAGE_ARRIVING at `queue`. */
bool pending_is_arriving(const struct queue_machine *m, const struct pending_message *d, uint64_t queue);
/* Returns whether browsing shows a pending message as MESSAGE_UNROUTED. If so, sets its vhost, exchange and owner. */
bool pending_describe_unrouted(const struct queue_machine *m, struct visited_message *message);
/* Returns the le64 targets that are decided and still lack the message. The result borrows from `targets`. */
struct slice pending_list_targets(const struct queue_machine *m, const struct pending_message *d, struct buf *targets);

enum { FORWARD_LONG_LANE = 16384 /* messages; replicated behaviour */ };
/* Returns whether at least so many routed messages wait for the target. */
bool forwarding_lane_is_long(const struct queue_machine *m, uint64_t target);
/* Returns the number of routed messages that wait for space in the parking queue of `source`. It walks all lanes. */
uint64_t forwarding_parking_backlog(const struct queue_machine *m, uint64_t source);
/* Returns the number of pending messages that have left a queue of this group. */
uint64_t forwarding_from_queues(const struct queue_machine *m);
/* Returns how many of the queue's messages have recently been forwarded beside a backlog (progress.h). */
uint32_t forwarding_progress_of(const struct queue_machine *m, uint64_t queue);
/* Returns the pending messages at which a queue has to wait, or UINT32_MAX without a limit (strict_limit.h). */
uint32_t forwarding_source_limit(const struct queue_machine *m, uint64_t source);
/* Returns whether ended half messages have reached that number, so that the vhost's new ones must be refused. */
bool forwarding_limits_halves(const struct queue_machine *m, struct slice vhost);
/* Pauses and resumes delayed exchanges. Call it when those limits have changed. */
void delayed_follow_limits(struct queue_machine *m);
/* These estimate the memory of the pending messages that could not be spilled, and its part that is mainly annotations. */
uint64_t forwarding_unspilled_bytes(const struct queue_machine *m);
uint64_t forwarding_annotation_bytes(const struct queue_machine *m);
/* These find the owners of both from samples. */
void forwarding_list_unspilled(const struct queue_machine *m, usage_cb *each, void *arg);
void forwarding_list_annotations(const struct queue_machine *m, usage_cb *each, void *arg);
/* Returns the number of unrouted messages. They are the only ones that cannot be spilled to disk. */
uint64_t forwarding_unrouted_count(const struct queue_machine *m);
/* Takes a message out of the unrouted ones. */
void forwarding_take_unrouted(struct queue_machine *m, struct pending_message *d);
/* Returns the last number that was given to a message. */
uint64_t forwarding_last_number(const struct queue_machine *m);
/* Returns the oldest unrouted message whose number is at least `number`, or NULL. */
struct pending_message *forwarding_find_unrouted(struct queue_machine *m, uint64_t number);
/* Counts the messages from the queue `source`, or from none if that is 0. `kinds` has a bit for each kind to count. */
uint64_t forwarding_count(const struct queue_machine *m, uint64_t source, uint32_t kinds);

struct command_transaction;
/* Appends a copy of the command to the control lane of `group`. That group applies the lane's commands in order, and
 * at least once. */
void forwarding_send_control(struct queue_machine *m, uint32_t group, const struct command_transaction *command,
                             struct effects *effects);
/* Returns the number of commands in that lane. */
uint64_t forwarding_control_backlog(const struct queue_machine *m, uint32_t group);

/* Schedules a message at an exchange, and takes a reference to its content. */
void forwarding_delay(struct queue_machine *m, const struct enqueue_marks *marks, const struct enqueue_store *store,
                      const struct stored *content, uint8_t enqueue_flags);
/* Carries out the action in `marks->schedule` on the waiting message, which has this routing key. Returns false if there is none,
 * or if it is locked and would be sent. */
bool delayed_act(struct queue_machine *m, const struct enqueue_marks *marks, struct slice routing_key);
/* Returns whether that message waits, and no transaction has locked it. */
bool delayed_is_available(struct queue_machine *m, const struct enqueue_marks *marks);
/* Keeps that message, if there is one, from being sent until the prepared transaction that cancels it unlocks all its messages. */
void delayed_lock(struct queue_machine *m, const struct enqueue_marks *marks, uint64_t transaction);
void delayed_unlock(struct queue_machine *m, uint64_t transaction);
bool delayed_has_locks(const struct queue_machine *m);
/* Returns true if the producer has published this sequence to the exchange before. Otherwise remembers it. */
bool postponed_is_duplicate(struct queue_machine *m, const struct enqueue_marks *marks,
                            const struct enqueue_store *store, struct slice routing_key);

/* Most delayed messages, and most that wait for stuck targets, are in sorted runs on disk, which
 * machine_part.visit_messages leaves out. A cursor begins zeroed, and is valid until the next entry is applied. */
struct run_cursor {
    const struct delayed_run *run;
    uint64_t number;                    /* It rises from run to run, and is local to this replica. */
    uint64_t first_serial, last_serial; /* The numbers in the names of all its messages are within these. */
    uint8_t kind;                       /* of those names */
    uint64_t messages, bytes;
};
/* Moves to the next run, oldest first. Returns false at the end. */
bool delayed_next_run(const struct queue_machine *m, struct run_cursor *at);
/* Visits the remaining messages, which may read the whole index. Their `pending` is valid only during the call. Returns
 * the number of messages on unreadable pages, and fills `err` if there are any. */
uint32_t delayed_run_visit(const struct queue_machine *m, const struct delayed_run *run, message_visitor *visit,
                           void *arg, struct err *err);
/* Visits one message without a content, which stands for all messages of the run. It reads nothing. */
void delayed_run_visit_sample(const struct delayed_run *run, message_visitor *visit, void *arg);
/* Returns false if it is certain that the run has nothing in the segment. */
bool delayed_run_may_use(const struct delayed_run *run, uint32_t segment);
/* Returns the number of messages in all runs. */
uint64_t delayed_count_in_runs(const struct queue_machine *m);
/* Moves the delayed messages to their schedules when the group reaches SINCE_DELAYED_RUNS. */
void delayed_upgrade(struct queue_machine *m);

/* Keeps the queue's dead-letter settings for its pending messages. Call it before the queue loses those settings. */
void former_route_keep(struct queue_machine *m, const struct queue *q);
/* Keeps them until the release even if nothing is pending, because more dead letters will follow. */
void former_route_hold(struct queue_machine *m, const struct queue *q);
void former_route_release(struct queue_machine *m, uint64_t queue);
/* Repeats a hold after a restore. Returns false if the manifest lacks the route. */
bool former_route_restore_hold(struct queue_machine *m, uint64_t queue);
/* Returns the number of pending messages from a queue whose route is held. */
uint64_t former_route_pending(const struct queue_machine *m, uint64_t queue);

/* The last message that a target has accepted from each source group. A zeroed inbox is empty. */
struct inbox {
    struct inbox_source *sources;
    size_t count;
};
void inbox_close(struct inbox *inbox);
/* Write and read an inbox in a manifest. Damaged bytes fail `r`. */
void inbox_encode(const struct inbox *inbox, struct buf *b);
void inbox_decode(struct inbox *inbox, struct reader *r);

/* Notes that a queue is deleted. Takes over `inbox`, which is NULL if the group has not created the queue yet. */
void tombstone_create(struct queue_machine *m, uint64_t queue, struct inbox *inbox);
/* The topology no longer has the queue. Does nothing if there is no open tombstone for it. */
void tombstone_confirm(struct queue_machine *m, uint64_t queue);
/* Remove the queue's tombstone if it has one, or all tombstones. */
void tombstone_remove(struct queue_machine *m, uint64_t queue);
void tombstones_forget_all(struct queue_machine *m);
/* A tombstone is open until it is confirmed. */
bool tombstone_exists(const struct queue_machine *m, uint64_t queue);
bool tombstone_is_open(const struct queue_machine *m, uint64_t queue);

#endif
