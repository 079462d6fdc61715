/* The state of the queues part. */
#ifndef WARREN_NODE_QUEUE_QUEUES_PRIVATE_H
#define WARREN_NODE_QUEUE_QUEUES_PRIVATE_H

#include "base/heap.h"
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/link_port.h"
#include "node/queue/machine/queues/fair.h"
#include "node/queue/machine/queues/gate.h"
#include "node/queue/machine/queues/groups.h"
#include "node/queue/machine/queues/page_span.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/take.h"
#include "node/queue/machine/window.h"

/* credit.c. All zero unless the consumer has ATTACH_CREDIT. */
struct credit {
    uint64_t delivered, limit; /* `delivered` never exceeds `limit`. */
    uint32_t answered;         /* The last request that is complete. */
    uint32_t draining;         /* The request whose drain waits for room in the port's window; 0: none. */
    bool told_active;          /* What the port was told last; not part of the state. */
};

struct consumer {
    struct machine_port *port;
    struct queue *queue;
    uint32_t id;
    uint8_t flags;
    uint32_t prefetch;
    int32_t priority;
    uint32_t unacked;
    uint32_t prepared;   /* Of those, so many no longer count against `prefetch` (transaction.h). */
    uint64_t timeout_ms; /* of an ack, if no queue's setting goes before it; 0: none */
    uint64_t oldest_ms;  /* nothing it holds went out before */
    uint64_t settled_ms; /* See holders.h; not part of the state. */
    struct slice tag;    /* owned */
    struct credit credit;
    struct group_owner groups;
    struct selection *selection; /* NULL: it has no selector */
    struct list queue_link;      /* queue.consumers: by consumer_rank(), then round robin */
    struct list port_link;       /* machine_port.consumers */
};

/* A message that waits in its slot for its next try. */
struct delayed {
    uint64_t at_ms;
    uint64_t number;
    uint8_t level;
};

/* With RULE_TWO_PRIORITIES: which priority is delivered next. Otherwise it is all zero. */
struct priority_turns {
    uint64_t older_high_end; /* High messages below this number arrived before all ready normal messages. */
    uint8_t position;        /* in the cycle of three deliveries */
};

/* See hold.h. */
struct queue_hold {
    uint64_t since_ms;
    uint64_t downtime_ms; /* that has been added to the elapsed time since then */
    uint64_t until_ms;    /* 0: The queue is not held. */
};

struct queue {
    struct queue_parts parts;
    uint64_t id;
    struct queue_settings settings; /* slices owned */
    struct level **levels;          /* level_count of them, by priority, NULL until used */
    unsigned level_count;
    uint32_t consumer_count;
    struct priority_turns turns;
    uint64_t ready, unacked, ready_bytes, unacked_bytes;
    struct queue_counts counts;
    uint64_t last_wait_ms;                    /* ages.h */
    struct timeline stream_timeline;          /* by offset */
    uint64_t free_ms, blocked_ms, counted_ms; /* capacity.c */
    struct list consumers;
    /* The search for a consumer continues behind this link. Neither field is part of the state. */
    const struct list *last_full;
    uint64_t search_series; /* the `publish_series` in which it was last used, or 0 */
    struct consumer *active; /* single active consumer */
    struct consumer *exclusive;
    bool blocked;        /* no consumer can take more: set by a vain search, cleared when one can again */
    bool is_changed;     /* It is in the list `changed`. */
    bool has_told_ports; /* The ports of all its consumers have `may_have_backlog`; not part of the state. */
    bool active_changed; /* Consumers with credit may have to be told; not part of the state. */
    bool had_consumers, unused_told;
    bool has_extras; /* One test for all rare features keeps them from costing other queues anything. */
    bool is_gated;   /* It is paused, or has a gate. */
    bool claimed;    /* declared since its last consumer came; without consumers: it waits for that client to consume */
    uint64_t expiring;       /* messages with a TTL */
    struct delayed *delayed; /* heap, the next one that is due on top */
    size_t delayed_count, delayed_capacity;
    uint64_t delayed_bytes;
    uint64_t ordered_until_ms;        /* With DELAYED_RETRY_IN_ORDER, when its last retry is due, or 0. */
    struct dedup *dedup;              /* NULL: nothing to remember */
    struct delivery_reports *reports; /* NULL: none is requested */
    struct groups *groups;            /* NULL: it has no message groups */
    struct fair *fair;                /* NULL: it has no fair-key */
    struct selections *selections;    /* NULL: no consumer has a selector */
    struct gate *gate;                /* NULL: it has neither a delivery rate nor max-unacked */
    struct annotated *annotated;      /* NULL unless consumers have annotated some of its messages */
    uint64_t used_ms;                 /* x-expires counts from here */
    uint64_t timeout_at_ms;           /* no consumer has held a message for too long before; UINT64_MAX: none will */
    uint64_t timer_ms;                /* earliest time in the heap for this queue; 0: none */
    uint64_t topology_index;          /* that the settings come from */
    uint64_t fork_offset;             /* the next offset of its stream at the last fork (promotion.h) */
    bool upgraded;                    /* It existed when the group reached feature level 6. */
    bool is_frozen;                   /* It is departing, and stays suspended (handover.h). */
    bool suspended;                   /* the settings may be outdated (topology_sync.h) */
    uint8_t postponed;                /* See pacing.h. */
    bool ignores_small_windows;       /* only within window_deliver_urgent() */
    bool sheds_backlog;               /* The same, for a delivery that no new message accounts for. */
    bool is_blocked_by_clients;       /* It is `blocked`, and larger windows would not help; not part of the state. */
    bool is_polled;                   /* The last get has found nothing; not part of the state. */
    uint32_t arrivals;                /* See window_note_arrival(). It is valid only in the entry ... */
    uint64_t arrivals_entry;          /* ... with this `entry_number`. */
    struct queue_hold hold;
    uint64_t orphaned;                /* unacknowledged messages of transactions without a client (transaction.h) */
    struct owed *owed;                /* NULL unless it owes dead letters without having an exchange (owed.h) */
    uint64_t sparse_page_bytes;       /* its part of the sum in struct queues_state */
};

/* An unacknowledged delivery (unacked_chunks.h). */
struct unacked_item {
    uint64_t queue;
    uint64_t number;
    uint64_t delivered_ms;
    uint32_t consumer; /* 0: a get */
    uint8_t level;
    bool live;
    bool is_prepared; /* Only the outcome of its port's transaction can settle it. */
};

/* A consumer that the group cancelled. Kept, because the effect that says so may be lost with a leader. */
enum { PORT_CANCELLED_KEPT = 64 /* the newest of a port */ };
struct cancelled {
    uint32_t consumer;
    uint64_t timeout_ms; /* 0: its queue went */
};

struct machine_port {
    struct port_base base;
    const struct queues_state *queueing;
    uint64_t next_dseq; /* of the next delivery; the first is 1 */
    uint32_t limit;
    uint64_t unacked;
    uint64_t held;         /* of them by consumers: what the limit counts; a get's message is not */
    struct map_u64 chunks; /* dseq / UNACKED_CHUNK -> struct unacked_chunk */
    uint64_t oldest_chunk; /* no lower one exists */
    struct list consumers;
    struct map_u64 further_consumers; /* ID + 1 -> struct consumer. It may lack the first, so most ports need none. */
    struct port_parts parts;
    uint32_t *window_sizes; /* ring by dseq: content sizes of what is not received */
    size_t window_capacity;
    uint64_t window_from; /* dseq up to which sizes were taken off */
    uint64_t window_bytes;
    struct command_window window; /* Its size is 0 until the port has set one. */
    uint32_t requested_limit;     /* See command_state_limit_encode(); 0: none. */
    struct buf limited_owners;    /* of that request */
    uint32_t window_needed;       /* the size that the port has been asked for, or 0 */
    struct cancelled *cancelled; /* oldest first */
    uint32_t cancelled_count;
    uint64_t dseq_after_timeout; /* of the first delivery after the last notice of a timeout (notices.h) */
    struct link_port link;
    struct buf client; /* port_client.h; empty if unknown */
    bool lost;         /* its consumers go because their client or node was lost; set within one command only */
    bool may_have_backlog; /* If false, consumer_has_backlog() is false for all its consumers; not part of the state. */
    bool is_orphan;    /* It has no client, and stands in for a closed port until `transaction` ends. */
    struct port_transaction *transaction; /* NULL unless it is committing one (transaction.h) */
    uint64_t vetoed;                      /* the ID of a transaction that it may no longer commit, 0, or VETOED_ALL */
};

struct timer {
    uint64_t at_ms;
    uint64_t queue;
};

/* A slot whose content the running checkpoint stores. It gets the location `after` once the checkpoint is durable. */
struct pinned_slot {
    struct page *page;
    uint16_t offset; /* within the page's numbers */
    struct location after;
};

/* Only `remnants_created` is in the manifest. */
struct queues_state {
    uint64_t *changed; /* the IDs of the queues that need a delivery attempt before the command ends */
    size_t changed_count, changed_capacity;
    struct timer *timers; /* a heap */
    size_t timer_count, timer_capacity;
    uint64_t *due; /* the IDs of the queues whose timers are being run */
    size_t due_count, due_capacity;
    bool is_committing;     /* The held commands of a transaction are being applied. */
    uint64_t deliver_at_ms; /* of the COMMAND_MODIFY that is being applied; otherwise 0 */
    struct pile pinned;     /* struct pinned_slot */
    struct page **indexed;  /* pages whose index the running checkpoint writes */
    size_t indexed_count, indexed_capacity;
    size_t unprepared; /* After a restore, queues_prepare() has yet to visit so many of the first queues. */
    struct take_outcome take_outcomes[TAKE_OUTCOMES_KEPT];
    size_t take_count;
    struct list scans; /* struct selection: those that wait for the leader */
    uint64_t scans_applied;
    struct map_u64 remnants; /* by source: a list of struct owed */
    uint64_t remnants_created;
    struct map_u64 prepared; /* by the ID of their prepared transaction: struct machine_port */
    uint64_t held_disk_bytes;
    uint64_t orphan_check_ms; /* the earliest `check_at_ms` of its transactions, or 0 */
    struct pile held_pins; /* transaction_held.c: what the running checkpoint stores */
    struct buf held_head;  /* its scratch space */
    uint64_t unacked;       /* of all ports */
    uint64_t retries;       /* the sum of all queues' `delayed_count` */
    uint64_t listed_messages;   /* the ready ones that the last checkpoint could not page out */
    uint64_t sparse_page_bytes; /* the sum of packing_sparse_bytes() at the last checkpoint */
    uint64_t annotation_bytes; /* with their copies in manifests */
    uint32_t unacked_limit; /* the lowest that a port requests, or 0 */
    uint32_t limit_flags;   /* of all those requests (strict_limit.h) */
    uint32_t limited_kinds; /* a bit for each enum state_kind that they limit for any owner */
    struct map_u64 limited_owners; /* the set of their keys */
    struct handover *handovers;    /* by rising queue ID */
    size_t handover_count;
    bool has_had_windows;   /* If not, there is no need to look for small ones. */
};

/* A port's window has about the same weight whether small or large messages fill it. */
static inline uint32_t traffic_weight(const struct stored *content)
{
    return 1 + content->size / (PORT_WINDOW_BYTES / PORT_WINDOW_MESSAGES);
}

/* --- queue.c --- */
struct queue *queue_make(struct queue_machine *m, uint64_t id);
void queue_set(struct queue_machine *m, struct queue *q, const struct queue_settings *s);
void queue_drop(struct queue_machine *m, struct queue *q, struct effects *effects); /* cancels, releases, frees */
/* The same, but the ledger gets this reason. */
void queue_drop_as(struct queue_machine *m, struct queue *q, enum removal_reason reason, struct effects *effects);
struct level *queue_level(struct queue *q, uint8_t level); /* made when it is used for the first time */
/* Returns NULL if the queue has no such message. Pages it in. */
struct slot *queue_slot(struct queue_machine *m, struct queue *q, unsigned level, uint64_t number);
/* The next ready message: highest level first. */
bool queue_front(struct queue_machine *m, struct queue *q, uint8_t *level, uint64_t *number, struct slot **slot);
/* Returns true if all messages of the page can be removed in one step. `p` may be NULL. */
bool queue_may_drop_page(const struct queue *q, const struct page *p);
/* Removes them, with the same result as on a replica that has the page in memory. */
void queue_drop_page(struct queue_machine *m, struct queue *q, uint8_t level, struct page *p,
                     enum removal_reason reason);
void queue_used(struct queue_machine *m, struct queue *q);

/* Lets the queue's x-expires period start at `at_ms`, unless it starts later already. */
static inline void lease_start(struct queue *q, uint64_t at_ms)
{
    if (at_ms > q->used_ms) q->used_ms = at_ms;
}

/* --- annotations.c --- */
struct command_modify;
void annotations_add(struct queue_machine *m, struct queue *q, uint64_t place, const struct command_modify *c);
uint64_t annotations_size_of(const struct queue *q); /* as encoded */
/* Returns by how many bytes annotations_add() would make the annotations of the message grow. */
uint64_t annotations_growth(const struct queue *q, uint64_t place, struct slice added);
void annotations_move(struct queue *from, struct queue *to, uint64_t place); /* No limit applies. */
struct slice annotations_at(const struct queue *q, uint64_t place); /* Empty if the message has none. */
struct blob *annotations_take(struct queue *q, uint64_t place);     /* The caller gets the reference; may be NULL. */
void annotations_close(struct queue *q);
uint64_t annotations_bytes_of(const struct queue *q);
bool annotations_exist(const struct queue_machine *m);
void annotations_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void annotations_restore(struct queue_machine *m, struct reader *r);

/* --- credit.c --- */
void credit_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects);
/* Ends the consumer's drain, unless ready messages still wait for room in its port's window. Call it after queue_deliver(). */
void credit_continue_drain(struct consumer *c, struct effects *effects);
void credit_tell(struct consumer *c, struct effects *effects);
void credit_tell_active(struct queue *q, struct effects *effects); /* To those for whom it has changed. */
void credit_encode(const struct credit *credit, struct buf *b);
void credit_decode(struct credit *credit, struct reader *r);

/* A message leaves its slot. */
static inline void queue_forget(struct queue *q, uint8_t level, uint64_t number)
{
    if (q->dedup) dedup_gone(q->dedup, dedup_place(level, number));
    if (q->annotated) blob_unref(annotations_take(q, dedup_place(level, number)));
}

/* --- capacity.c: how much of the time consumers could take messages. Not part of the state. --- */
void capacity_block(struct queue_machine *m, struct queue *q, bool blocked); /* sets q->blocked */
double capacity_of(const struct queue_machine *m, const struct queue *q);

/* --- enqueue.c --- */

/* Brings a queue that drops its head down to its maximum length: what would be delivered next goes first. */
void drop_heads(struct queue_machine *m, struct queue *q, struct effects *effects);
bool queue_is_too_long(const struct queue *q);
bool queue_lacks_room(const struct queue *q, uint32_t body); /* for one more message */
/* Returns whether the queue, which is the command's target number `at`, would drop the message as a duplicate. */
bool enqueue_is_duplicate(const struct queue_machine *m, struct queue *q, const struct command_enqueue *c, uint32_t at);
/* Returns whether enqueue_committed() needs the content in memory. */
bool enqueue_needs_bytes(struct queue_machine *m, const struct command_enqueue *c);
/* Stores the message of a committed transaction, whatever the length limits say. `content` replaces that of `c`, and
 * `entry` holds its stream entry. Both are borrowed. A target that needs their bytes in vain counts a damaged message. */
void enqueue_committed(struct queue_machine *m, struct machine_port *port, const struct command_enqueue *c,
                       const struct stored *content, struct blob *entry, struct effects *effects);
/* Notes that the message of an aborted transaction was not stored, so that its producer can send it again. */
void enqueue_aborted(struct queue_machine *m, const struct command_enqueue *c);

/* --- deliver.c --- */
bool port_has_room(const struct machine_port *p, const struct queue *q); /* in its window */
bool consumer_can_take(const struct consumer *c);
/* Returns true if only `q->active` gets messages, because of the queue's settings or of ATTACH_SINGLE_ACTIVE. Consumers with
 * that flag come first in the list. */
static inline bool queue_has_single_active(const struct queue *q)
{
    if (q->settings.single_active_consumer) return true;
    return !list_empty(&q->consumers) && (LIST_ITEM(q->consumers.next, struct consumer, queue_link)->flags & ATTACH_SINGLE_ACTIVE);
}
/* Orders consumers: ATTACH_SINGLE_ACTIVE goes before any priority. */
static inline int64_t consumer_rank(const struct consumer *c)
{
    return c->priority + (c->flags & ATTACH_SINGLE_ACTIVE ? INT64_C(1) << 32 : 0);
}
struct consumer *next_consumer(const struct queue *q); /* whose turn it is; NULL: nobody can take more */
void queue_deliver(struct queue_machine *m, struct queue *q, struct effects *effects);
/* The same for a message that has just been added. */
void queue_deliver_arrival(struct queue_machine *m, struct queue *q, struct effects *effects);
/* Lets the next delivery consider the consumers again that earlier ones have found full. */
void queue_restart_search(struct queue *q);
/* Makes one delivery, or removes what is in its way. Returns false if nothing more can be delivered. Call
 * queue_restart_search() before the first of a series. */
bool queue_deliver_next(struct queue_machine *m, struct queue *q, struct effects *effects);
/* Returns whether machine_port_deliver() has anything to do for this consumer. */
static inline bool consumer_has_backlog(const struct consumer *c)
{
    return c->queue->ready || c->queue->blocked || c->credit.draining;
}
/* Call it when a queue becomes blocked, or has ready messages that no further delivery attempt will follow. */
void queue_tell_ports_of_backlog(struct queue *q);
void machine_port_deliver(struct queue_machine *m, struct machine_port *port, struct effects *effects);
/* Schedules a delivery attempt, which queues_deliver_changed() makes at the end of the command. */
void queue_mark_changed(struct queue_machine *m, struct queue *q);
void queues_trim_changed(struct queue_machine *m, struct effects *effects); /* to their length limits */
void emit_delivery(struct queue_machine *m, struct machine_port *port, uint64_t dseq, const struct unacked_item *item,
                   struct effects *effects);
/* Frees the deduplication key of a message that is being delivered with automatic acknowledgement. */
void queue_note_auto_ack(const struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number);
uint64_t start_delivery(struct queue_machine *m, struct queue *q, struct machine_port *port, struct consumer *consumer,
                        uint8_t level, uint64_t number, struct slot *slot);

/* --- consumer.c --- */
void attach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);
void detach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);
void consumer_remove(struct queue_machine *m, struct consumer *c, struct effects *effects);
/* An auto-delete queue lingers for this long at most. Only stored settings and log entries have RULE_LINGERS. */
enum { QUEUE_LINGER_MS = 30 * 60 * 1000 };
/* Returns true if the queue is to linger (RULE_LINGERS) when its deletion is due. */
bool queue_should_linger(const struct queue *q);
/* Returns true if it has lost its last consumer, and waits to be released. */
bool queue_is_lingering(const struct queue *q);
/* Call it when a lingering queue has got new settings. `old_rules` are those of its previous ones. */
void consumers_note_release(struct queue *q, uint8_t old_rules, struct effects *effects);
/* New settings can clear a queue's auto-delete flag to keep it. Once it is set again, a postponed deletion takes place. */
void consumers_note_auto_delete(struct queue_machine *m, struct queue *q, struct effects *effects);
void consumer_free(struct consumer *c); /* out of its lists, nothing else */
void consumer_tell_cancelled(struct consumer *c, uint64_t timeout_ms, struct effects *effects);
void consumer_keep_cancelled(struct machine_port *port, struct cancelled what);
struct consumer *consumer_find(struct machine_port *port, uint32_t id);
/* Appends the consumer, whose ID must be set, to the port's consumers. */
void consumer_join_port(struct machine_port *port, struct consumer *c);
void consumer_leave_port(struct consumer *c);
void consumer_insert(struct queue *q, struct consumer *c);
void choose_active(struct queue *q); /* the first of the highest priority */

/* --- unacked_chunks.c --- */
struct unacked_item *unacked_add(struct machine_port *port, uint64_t dseq);
struct unacked_item *unacked_next(struct machine_port *port, uint64_t *dseq); /* the next above *dseq, or NULL */
struct unacked_item *unacked_at(struct machine_port *port, uint64_t dseq);

/* --- settle.c --- */
void settle_modified(struct queue_machine *m, struct machine_port *port, const struct command *command,
                     struct effects *effects);
void settle_range(struct queue_machine *m, struct machine_port *port, uint64_t first, uint64_t last, uint8_t outcome,
                  struct effects *effects);
/* Makes a delivered message ready again. The port keeps the delivery without a queue. Its consumer must be gone. */
void settle_disown(struct queue_machine *m, struct machine_port *port, struct unacked_item *item);
/* Applies COMMAND_CLOSE, which frees the port. */
void machine_port_close(struct queue_machine *m, struct machine_port *port, const struct command *command,
                        struct effects *effects);
void window_add(struct machine_port *port, uint64_t dseq, uint32_t size);
void window_received(struct machine_port *port);

/* --- retry.c --- */
void retry_push(struct queue_machine *m, struct queue *q, struct delayed item);
uint64_t retry_time(const struct queue *q); /* UINT64_MAX: nothing waits */
/* How long a message that just came back waits; 0: it is ready at once. `failed`: the client could not cope with it or
 * went away; else it gave it back. */
uint64_t retry_delay(const struct queue *q, uint64_t place, const struct slot *slot, bool failed);
/* `is_scheduled` says that the delay is that of retry_delay(). */
void retry_later(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                 uint64_t delay_ms, bool is_scheduled);
/* Makes up to `count_max` due messages ready, marks the queue as changed, and returns their number. */
size_t retry_due(struct queue_machine *m, struct queue *q, size_t count_max);
/* Returns true if deliveries must wait for a retry, which they would overtake. */
bool retry_holds_queue(const struct queue *q);
/* Answers the drains that have waited for such a retry, if it is over. Call it after the deliveries. */
void retry_review_hold(struct queue *q, struct effects *effects);
/* Write and read what the queue needs to keep its order. Its waiting messages are not included. */
void retry_encode(const struct queue *q, struct buf *b);
void retry_restore(struct queue *q, struct reader *r);
void retry_all(struct queue_machine *m, struct queue *q); /* due or not */
/* The same for the messages of one priority from `first` up to, but not including, `end`. */
void retry_between(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first, uint64_t end);

/* --- priority.c --- */
/* Returns the level at which the queue stores this message. */
uint8_t priority_level(const struct queue *q, const struct command_enqueue *c);
/* Call this before a message is appended to `level`, which must exist. */
void priority_note_arrival(struct queue *q, uint8_t level);
/* Finds the message to deliver next, and leaves `next->consumer` as it is. Returns false if none is ready. */
bool priority_next(struct queue_machine *m, struct queue *q, struct group_choice *next);
/* Call this when a message is delivered. */
void priority_note_delivery(struct queue *q, const struct slot *slot);
/* Write and read `q->turns` for manifests and digests. The queue's settings decide whether there are any bytes. */
void priority_encode(const struct queue *q, struct buf *b);
void priority_restore(struct queue *q, struct reader *r);

/* --- timeout.c --- */
uint64_t consumer_timeout_start_ms(struct queue_machine *m,
                                   const struct consumer *c);    /* of a delivery that goes out now */
void consumer_took(struct queue_machine *m, struct consumer *c); /* a delivery, counted already */
void consumers_watch(struct queue_machine *m, struct queue *q);  /* the timeouts may have changed */
void consumers_time_out(struct queue_machine *m, struct queue *q, struct effects *effects);

/* The consumer is cancelled; what it held goes back with this outcome, as if the client had settled it. */
void consumer_force_cancel(struct queue_machine *m, struct consumer *c, uint64_t timeout_ms, uint8_t outcome,
                           struct effects *effects);

/* --- disconnected.c --- */
void node_silent(struct queue_machine *m, const struct command_node_silent *s, struct effects *effects);

/* --- expire.c --- */
void timer_restore(struct queue_machine *m, struct queue *q, uint64_t at_ms);
/* Has the queue trimmed to its length limit at `at_ms` or earlier. */
void queue_trim_at(struct queue_machine *m, struct queue *q, uint64_t at_ms);
void timers_run(struct queue_machine *m, struct effects *effects);
uint64_t timer_next(const struct queue *q); /* when something of the queue is due; UINT64_MAX: never */

/* --- remove.c --- */
/* Takes a message out of its queue: to the dead letters if the queue has an exchange for them, else away. It is ready,
 * or was unacked and is in no count any more. */
void dead_letter(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                 uint8_t reason, struct effects *effects);
void dead_letter_content(struct queue_machine *m, struct queue *q, struct stored content, uint8_t reason,
                         struct effects *effects);
/* Takes a message out of its slot and its queue's counts. The caller gets the reference. */
struct stored queue_take(struct queue *q, uint8_t level, uint64_t number, struct slot *slot);
/* Releases the content of a message that has left its slot, and counts the removal. */
void message_remove(struct queue_machine *m, struct queue *q, struct stored content, enum removal_reason reason);
/* Takes a message out of its slot, removes it, and records that in the queue's trace. */
void queue_discard(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                   enum removal_reason reason);

/* --- commands.c --- */
/* Discards all messages that are ready or wait for a retry. */
void queue_discard_ready(struct queue_machine *m, struct queue *q, enum removal_reason reason);
/* Discards the ready messages of a page, if possible without reading it. `p` may be NULL, and may be freed. */
void queue_discard_page(struct queue_machine *m, struct queue *q, uint8_t level, struct page *p,
                        enum removal_reason reason);

/* --- unacked_limit.c --- */
/* Sets the limit that a port requests, or withdraws it with 0. Call queues_deliver_changed() afterwards. */
void unacked_limit_request(struct queue_machine *m, struct machine_port *port, uint32_t limit, struct slice owners);
/* Computes the group's limit from those of the ports. */
void unacked_limit_derive(struct queue_machine *m);
/* Returns whether the group's limit, which must exist, makes the consumer wait. */
bool unacked_limit_holds(const struct consumer *c);
/* Returns whether the port holds so many messages that it may not get another one. */
bool unacked_limit_stops_get(const struct machine_port *p);
/* Returns whether the group has a limit, and the queue has so many delayed retries that it only redelivers. */
bool unacked_limit_stops_new(const struct queue_machine *m, const struct queue *q);

/* --- state_limit.c --- */
/* Collects the owners that the ports have limited. `limit_flags` must be current. */
void state_limit_derive(struct queue_machine *m);
bool state_limits_exist(const struct queue_machine *m);
void state_limits_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void state_limits_restore(struct queue_machine *m, struct reader *r);

/* --- move.c --- */
/* The target gets a copy of `replacement` in place of the message's content, unless that is NULL. */
void move_message(struct queue_machine *m, struct queue *q, uint64_t place, struct slot *slot, uint64_t target,
                  const struct stored *replacement, struct effects *effects);
void move_messages(struct queue_machine *m, const struct command *command, struct effects *effects);

/* --- fork.c --- */
/* Call it before a forwarded message joins a priority of `q`. The old primary may have forwarded and delivered it too. */
void fork_note_forwarded(struct queue_machine *m, struct queue *q, uint8_t level);

/* --- upgrade.c --- */
void queue_encode_upgrade(const struct queue *q, struct buf *b);
void queue_restore_upgrade(struct queue *q, struct reader *r);

/* --- port.c --- */
extern const struct port_table_ops machine_port_ops;
struct port_base *machine_port_create(void *machine);

/* --- These implement core/part.h. --- */
bool queues_apply(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
                  struct effects *effects);
void queues_encode(struct queue_machine *m, struct checkpoint *c);
void queues_checkpoint_done(struct queue_machine *m, bool durable, struct fiber *f);
/* Encodes one priority of a queue whose contents are all in segments. */
void queues_encode_stored_level(struct queue_machine *m, const struct level *l, struct buf *b);
void queues_restore(struct queue_machine *m, struct reader *r);
void queues_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);
bool queues_check(struct queue_machine *m, struct err *err);
uint64_t queues_discard(struct queue_machine *m, const struct command_discard *c, struct effects *effects);
void queues_promote(struct queue_machine *m, const struct promotion *p);
void queues_restart_leases(struct queue_machine *m);
void fork_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void fork_restore(struct queue_machine *m, struct reader *r);
bool port_clients_exist(const struct queue_machine *m);
void port_clients_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void port_clients_restore(struct queue_machine *m, struct reader *r);

/* delivery_reports.c. A request names the message at `place`, which must have a TTL, by its source group and its number
 * there. Call delivery_reports_expire() before each request; with UINT64_MAX, it frees them all. */
void delivery_report_request(struct queue *q, uint64_t place, uint32_t source, uint64_t number, uint64_t until_ms);
void delivery_report_send(struct queue *q, uint64_t place, struct effects *effects); /* if one is requested */
void delivery_report_cancel(struct queue *q, uint64_t place);
void delivery_reports_expire(struct queue *q, uint64_t now_ms);
/* Returns the position in `order` of the first queue whose ID is not below `id`. */
size_t queue_order_position(const struct queue_machine *m, uint64_t id);

/* --- window.c; the first two are only for a port that has set its window --- */

bool window_has_reserved_room(const struct machine_port *p); /* in the size that the port has set */
bool window_has_room(const struct machine_port *p, const struct queue *q);
/* Returns false, and asks the port for a larger window, if the message is too large for the current one. */
bool window_admit(const struct consumer *c, const struct slot *slot, struct effects *effects);
/* Delivers beyond small windows, up to the default size, while the queue would otherwise lose a message to its length limit
 * or to a TTL. `arriving` is the body size of a message that needs room, or NULL. */
void window_deliver_urgent(struct queue_machine *m, struct queue *q, const uint32_t *arriving, struct effects *effects);
/* Notes a new or requeued message, which allows one delivery beyond the windows in this entry. */
static inline void window_note_arrival(const struct queue_machine *m, struct queue *q)
{
    q->arrivals = q->arrivals_entry == m->entry_number ? q->arrivals + 1 : 1;
    q->arrivals_entry = m->entry_number;
}
void window_tell_needed(const struct machine_port *port, struct effects *effects);
void window_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects);
bool windows_exist(const struct queue_machine *m);
void windows_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void windows_restore(struct queue_machine *m, struct reader *r);

#endif
