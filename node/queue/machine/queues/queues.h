/* What the other parts may use of the queues part, which has the queues, their messages, the consumers and the ports.
 * Queues and ports are opaque to the other parts.
 *
 * Thread: the machine's. In all functions, `effects` is NULL on followers. */
#ifndef WARREN_NODE_QUEUE_QUEUES_QUEUES_H
#define WARREN_NODE_QUEUE_QUEUES_QUEUES_H

#include "node/queue/machine/core/core.h"
#include "node/queue/machine/forwarding/forwarding.h"

enum { EXPIRE_PAGES_MAX = 64 /* pages that one run of the timers searches for expired messages */ };

/* --- one queue --- */

/* The numbers of struct ledger_counts in less memory, because most queues lose messages only to acks. */
struct queue_ledger {
    uint64_t accepted, acked;
    uint64_t *removed; /* by reason, without the acks; NULL while all are 0 */
};

/* What the other parts attach to a queue. It is the queue's first member. */
struct queue_parts {
    struct state_owner *owner;
    struct queue_ledger ledger;
    struct inbox inbox;
    uint64_t pending;            /* messages that have left the queue, and that their targets have not accepted yet */
    uint64_t moving;             /* those of them that are being moved */
    struct queue_stream *stream; /* NULL unless it is a stream, or has ever retained messages for replay */
    struct trace *trace;         /* NULL unless it is being traced */
    struct mqtt_record *mqtt_record; /* NULL unless an MQTT session keeps it */
    struct mqtt_share *mqtt_share;   /* NULL unless the members of a shared subscription keep it */
};

static inline struct queue_parts *queue_parts_of(const struct queue *q)
{
    return (struct queue_parts *)q;
}

/* Returns NULL if the group does not have the queue. Otherwise the queue owns what is allocated next (core/owners.h). */
struct queue *queue_find(struct queue_machine *m, uint64_t id);
uint64_t queue_id_of(const struct queue *q);
/* The result is borrowed until the queue is configured again. */
const struct queue_settings *queue_current_settings(const struct queue *q);
/* Returns whether the settings may be outdated, so that they must not remove messages (topology_sync.h). */
bool queue_is_suspended(const struct queue *q);
/* Returns the number of its messages, without the pending ones. */
uint64_t queue_messages(const struct queue *q);
/* Returns whether it has a message at this dedup_place(). `q` may be NULL. */
bool queue_has_message(struct queue_machine *m, struct queue *q, uint64_t place);
/* Returns its deduplication state, which is NULL until it is opened. */
struct dedup *queue_dedup_of(const struct queue *q);
struct dedup *queue_open_dedup(const struct queue_machine *m, struct queue *q);
/* Counts messages that were appended to its stream, for the metrics. */
void queue_count_enqueued(struct queue *q, uint64_t count);
/* Notes the time at which its stream has got the messages from `offset` on (../ages.h). */
void queue_note_append(const struct queue_machine *m, struct queue *q, uint64_t offset);
/* Call it whenever one of the queue's deadlines may have moved earlier. */
void queue_update_timer(struct queue_machine *m, struct queue *q);
/* Call it when the queue may be able to dead-letter more messages. Continues the removals that have waited for that. */
void queue_continue_removals(struct queue_machine *m, struct queue *q);
/* The same for the remnants of a queue, which may be deleted (owed.h). */
void queue_continue_remnants(struct queue_machine *m, uint64_t source);
/* Returns the number of messages in those remnants. The source's ledger counts them as stored. */
uint64_t queue_remnant_messages(const struct queue_machine *m, uint64_t source);
/* Asks the leader to delete the queue as unused. */
void queue_request_deletion(struct queue *q, struct effects *effects);
/* Returns false while the queue is about to be deleted, or has a length limit that may have been lifted. */
bool queue_accepts_forwarded(const struct queue *q);
/* Returns the number that node/queue/machine/target_state.h describes. */
uint64_t queue_target_state(const struct queue *q);
/* Takes one message of a COMMAND_FORWARD into `q`, or into the exchanges that it names if `q` is NULL. Returns false if
 * the source has to keep it and try again. */
bool enqueue_forwarded(struct queue_machine *m, struct queue *q, uint32_t source, const struct command *command,
                       struct part chunk, struct effects *effects);

/* --- one port --- */

/* What the other parts attach to a port. */
struct port_parts {
    struct list members;      /* of single-active-consumer groups (team.h) */
    struct mqtt_record *mqtt; /* the MQTT session that it is connected to, or NULL */
};

struct delivered_message {
    bool is_unacked;
    uint64_t queue, place; /* as in dedup_place() */
};

#define ALL_QUEUES UINT64_MAX

static inline struct port_base *port_base_of(const struct machine_port *port)
{
    return (struct port_base *)port;
}

struct port_parts *port_parts_of(const struct machine_port *port);
/* Borrows the encoded client (port_client.h), which is empty if it is unknown. */
struct slice machine_port_client(const struct machine_port *port);
/* Nacks a publish. The port of a link then refuses all publishes until the link resumes. `port` may be NULL. */
void machine_port_refuse(struct machine_port *port, const struct command *command, struct effects *effects);
bool machine_port_is_refusing(const struct machine_port *port);
/* Looks up a delivery. The result is zeroed if the delivery has been settled. */
struct delivered_message machine_port_delivery(struct machine_port *port, uint64_t dseq);
/* Tells the port that a consumer is cancelled, and again after a change of leader. */
void machine_port_tell_cancelled(struct machine_port *port, uint32_t consumer, struct effects *effects);
/* Removes the port's consumers of one queue, or of ALL_QUEUES. */
void machine_port_remove_consumers(struct queue_machine *m, struct machine_port *port, uint64_t queue,
                                   struct effects *effects);
/* Requeues what the port holds of a queue without counting an attempt. Deliveries up to `last_sent` become redelivered. */
void machine_port_return_deliveries(struct queue_machine *m, struct machine_port *port, uint64_t queue,
                                    uint64_t last_sent, struct effects *effects);
/* Delivers from the queues that the two functions above have changed. Call it before the command ends. */
void queues_deliver_changed(struct queue_machine *m, struct effects *effects);
/* Settles deliveries, and makes those that become possible. */
void settle_and_deliver(struct queue_machine *m, struct machine_port *port, struct command_settle s,
                        struct effects *effects);
/* Reads a message's annotations from a manifest. Fails `r` and returns NULL unless they are valid. */
struct blob *annotations_read(struct reader *r);

/* Applies a message from the control lane of the group `source`. */
void transaction_apply_control(struct queue_machine *m, uint32_t source, struct slice payload, struct effects *effects);

/* --- for the core --- */

/* Adds a command to the port's open transaction, and takes a reference to `chunk`. Returns false if it is of a type that
 * always takes effect at once. */
bool transaction_hold(struct queue_machine *m, struct machine_port *port, const struct command *command,
                      struct part chunk);
/* These apply COMMAND_ENQUEUE and COMMAND_SETTLE, which bypass the loop over the parts. */
void queues_apply_enqueue(struct queue_machine *m, struct machine_port *port, const struct command *command,
                          struct part chunk, struct effects *effects);
void queues_apply_settle(struct queue_machine *m, struct machine_port *port, const struct command *command,
                         struct effects *effects);
/* Suspend and resume all queues, and forget from which topology their settings come (topology_sync.h). */
void queues_suspend(struct queue_machine *m);
void queues_resume(struct queue_machine *m, struct effects *effects);
void queues_rewind(struct queue_machine *m);
/* Closes the ports of all nodes for a promotion, and gives their clients time to return. */
void queues_close_node_ports(struct queue_machine *m);
/* Records the history that stops being the previous one. Call it before a fork changes anything. */
void queues_note_former_histories(struct queue_machine *m);
/* The share of the queues in machine_list_contents() and machine_find_contents(). */
enum machine_listing queues_list_contents(struct queue_machine *m, uint32_t segment, struct content_name *cursor,
                                          struct buf *items);
void queues_find_contents(struct queue_machine *m, struct content_item *items, size_t count);
/* Does the work of `prepare` in struct machine_ops. */
bool queues_prepare(struct queue_machine *m);
/* Returns false and fills `err` if a queue has missed a delivery. */
bool queues_check_progress(struct queue_machine *m, struct err *err);
/* Calls off the deletion of queues whose x-expires period has run out during the outage of an upgrade. */
void queues_revive_expired(struct queue_machine *m);
/* Notes which messages exist now, because they keep the deduplication keys with which links may have sent them. */
void queues_mark_upgrade(struct queue_machine *m);
/* Lets the messages whose arrival is unknown age from the upgrade on, or one of them would hide its queue from every alert. */
void queues_begin_ages(struct queue_machine *m);

/* Notes which messages are older than the pending downtime, or forgets that if the clock is trusted again. */
void queues_mark_outage(struct queue_machine *m);
/* Keeps downtime that has just been added to the elapsed time from counting for delivery rates. */
void queues_skip_downtime(struct queue_machine *m, uint64_t downtime_ms);

#endif
