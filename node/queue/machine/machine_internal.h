/* Inside the queue machine: what its files share. */
#ifndef WARREN_NODE_QUEUE_MACHINE_INTERNAL_H
#define WARREN_NODE_QUEUE_MACHINE_INTERNAL_H

#include "base/check.h"
#include "base/heap.h"
#include "base/mem.h"
#include "base/pile.h"
#include "node/queue/machine/clock.h"
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/discard.h"
#include "node/queue/machine/groups.h"
#include "node/queue/machine/half.h"
#include "node/queue/machine/link_port.h"
#include "node/queue/machine/log.h"
#include "node/queue/machine/mqtt.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/page_span.h"
#include "node/queue/machine/port_client.h"
#include "node/queue/machine/port_table.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/queue_machine.h"
#include "node/queue/machine/take.h"
#include "node/queue/machine/tombstone.h"
#include "node/queue/machine/topology_sync.h"
#include "node/queue/machine/trace.h"

struct machine_port;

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
    uint64_t timeout_ms; /* of an ack, if no queue's setting goes before it; 0: none */
    uint64_t oldest_ms;  /* nothing it holds went out before */
    struct slice tag;    /* owned */
    struct credit credit;
    struct group_owner groups;
    struct list queue_link; /* queue.consumers: by priority, then round robin */
    struct list port_link;  /* machine_port.consumers */
};

/* A message that waits in its slot for its next try. */
struct delayed {
    uint64_t at_ms;
    uint64_t number;
    uint8_t level;
};

struct queue {
    uint64_t id;
    struct queue_settings settings; /* slices owned */
    struct level **levels;          /* level_count of them, by priority, NULL until used */
    unsigned level_count;
    uint64_t ready, unacked, ready_bytes, unacked_bytes, dead_pending;
    struct queue_counts counts;
    uint64_t free_ms, blocked_ms, counted_ms; /* capacity.c */
    struct list consumers;
    uint32_t consumer_count;
    struct consumer *active; /* single active consumer */
    struct consumer *exclusive;
    bool blocked; /* no consumer can take more: set by a vain search, cleared when one can again */
    bool stirred; /* in queue_machine.stirred */
    bool active_changed; /* Consumers with credit may have to be told; not part of the state. */
    bool had_consumers, unused_told;
    bool has_groups_or_trace; /* One test for both keeps the trace from costing other queues anything. */
    bool claimed; /* declared since its last consumer came; without consumers: it waits for that client to consume */
    uint64_t expiring;       /* messages with a TTL */
    struct delayed *delayed; /* heap, the next one that is due on top */
    size_t delayed_count, delayed_capacity;
    uint64_t delayed_bytes;
    struct dedup *dedup;    /* NULL: nothing to remember */
    struct groups *groups;  /* NULL: it has no message groups */
    struct annotated *annotated; /* NULL unless consumers have annotated some of its messages */
    struct queue_log *log;  /* NULL: neither a log queue nor one that ever kept what came */
    struct trace *trace;    /* NULL unless it is being traced */
    struct mqtt_record *mqtt_record; /* NULL unless an MQTT session keeps it */
    struct mqtt_share *mqtt_share;   /* NULL unless the members of a shared subscription keep it */
    uint64_t used_ms;       /* x-expires counts from here */
    uint64_t timeout_at_ms; /* no consumer has held a message for too long before; UINT64_MAX: none will */
    uint64_t timer_ms;      /* earliest time in the heap for this queue; 0: none */
    struct ledger_counts ledger;
    struct inbox inbox;
    uint64_t topology_index; /* that the settings come from */
    uint64_t fork_offset;    /* the next offset of its stream at the last fork (promotion.h) */
    bool upgraded;           /* It existed when the group reached feature level 6. */
    bool suspended;          /* the settings may be outdated (topology_sync.h) */
};

/* Unacked deliveries of a port by dseq, in chunks, so that one old delivery keeps its chunk and no more. Every port
 * with a delivery under way has a chunk, so they are small. */
enum { UNACKED_CHUNK = 64 };
struct unacked_item {
    uint64_t queue;
    uint64_t number;
    uint64_t delivered_ms;
    uint32_t consumer; /* 0: a get */
    uint8_t level;
    bool live;
};
struct unacked_chunk {
    uint32_t live;
    struct unacked_item items[UNACKED_CHUNK];
};

/* A consumer that the group cancelled. Kept, because the effect that says so may be lost with a leader. */
enum { PORT_CANCELLED_KEPT = 64 /* the newest of a port */ };
struct cancelled {
    uint32_t consumer;
    uint64_t timeout_ms; /* 0: its queue went */
};

struct machine_port {
    struct port_base base;
    uint64_t next_dseq; /* of the next delivery; the first is 1 */
    uint32_t limit;
    uint64_t unacked;
    uint64_t held;         /* of them by consumers: what the limit counts; a get's message is not */
    struct map_u64 chunks; /* dseq / UNACKED_CHUNK -> struct unacked_chunk */
    uint64_t oldest_chunk; /* no lower one exists */
    struct list consumers;
    struct list members;    /* of teams (team.h) */
    uint32_t *window_sizes; /* ring by dseq: content sizes of what is not received */
    size_t window_capacity;
    uint64_t window_from; /* dseq up to which sizes were taken off */
    uint64_t window_bytes;
    struct cancelled *cancelled; /* oldest first */
    uint32_t cancelled_count;
    struct link_port link;
    struct mqtt_record *mqtt; /* the MQTT session that it is connected to; NULL: none */
    struct buf client; /* port_client.h; empty if unknown */
    bool lost;         /* its consumers go because their client or node was lost; set within one command only */
};

/* A message that is to be published by the leader's shell; also, before, one that an exchange keeps back. */
struct dead_letter_record {
    uint64_t number; /* 0 while it is kept back */
    uint64_t queue;  /* that it left; 0: none */
    uint64_t due_ms; /* kept back: until then; in the order of serials */
    uint64_t serial;
    uint64_t target;              /* from DEAD_HISTORY on: what effect.a says */
    struct slice vhost, exchange; /* from DEAD_DUE on: where it goes on; owned, one block */
    struct slice targets;         /* le64 ids of the queues that have refused it; owned; empty: by its route */
    uint64_t owner; /* DEAD_DUE: the ID of its exchange or vhost. Of a half message: the ID of its vhost */
    uint32_t lanes; /* that still hold it (outbox.h) */
    bool taken;     /* at least one target has it */
    bool judged;    /* DEAD_DUE: it came with ENQUEUE_JUDGED */
    bool is_traced;
    uint8_t reason;
    bool gone;               /* only a running checkpoint still holds it */
    uint64_t trace_position; /* in the queue that it left */
    struct blob *annotations; /* annotations.h; a reference, or NULL */
    struct stored content;
    uint32_t pending;
    struct list link; /* queue_machine.dead, rising numbers */
};

/* Status checks and outcomes of half messages are the broker's own, so the ledger leaves them out. */
static inline bool record_is_message(const struct dead_letter_record *d)
{
    return d->reason != DEAD_QUESTION && d->reason != DEAD_OUTCOME;
}

static inline bool record_is_copy(const struct dead_letter_record *d) /* made by a replay */
{
    return d->reason == DEAD_MOVED && !d->queue;
}

/* The last dead-letter settings of a queue that has lost them while messages were pending (former_route.c). */
struct former_route {
    uint64_t queue;
    uint64_t pending;
    struct queue_settings settings; /* owned */
};

/* In manifests: a dead letter with targets; one among what is kept back that is tried again. */
enum { DEAD_AIMED = 0x80 };
#define POSTPONED_AGAIN (UINT64_C(1) << 63)

struct history {
    struct slice vhost, exchange; /* owned, one block */
    struct list messages;         /* struct dead_letter_record, as they came */
    size_t count;
    uint64_t owner;   /* the ID of the exchange */
    struct list link; /* queue_machine.histories, as they were first used */
};

struct timer {
    uint64_t at_ms;
    uint64_t queue;
};

enum { MESSAGE_OVERHEAD = 128 /* bytes of memory beside a content: its slot, and what a checkpoint notes of it */ };

/* A port's window has about the same weight whether small or large messages fill it. */
static inline uint32_t traffic_weight(const struct stored *content)
{
    return 1 + content->size / (PORT_WINDOW_BYTES / PORT_WINDOW_MESSAGES);
}

/* A content that the running checkpoint stores. Its owner gets the place `after` once the checkpoint is durable. */
struct pending_content {
    struct page *page; /* NULL: a dead letter */
    uint16_t offset;   /* of the slot within the page's numbers */
    struct dead_letter_record *dead;
    struct location after;
};

/* promotion.c */
struct fork {
    struct fork_marks marks;
    uint64_t id, previous_id;     /* See fork_point.h. */
    uint64_t forwarding_until_ms; /* Forwarded messages count as redelivered until then. 0: there was no fork. */
};

struct queue_machine {
    uint32_t group;
    struct store *store;
    struct port_table ports;
    struct map_u64 queues;
    struct queue **order; /* by id */
    size_t queue_count, order_capacity;
    struct queue *last; /* found last */
    uint64_t now_ms;    /* elapsed time */
    struct machine_clock clock;
    uint64_t dead_number;
    struct list dead;
    struct dead_letter_record **postponed; /* heap, the next one that is due on top */
    size_t postponed_count, postponed_capacity;
    uint64_t postponed_serial;
    struct map_str keepers; /* struct keeper: how many messages each exchange keeps back */
    struct list histories;
    struct halves halves;
    uint64_t *stirred; /* ids of queues that something came back to, or whose consumers changed, in this command */
    size_t stirred_count, stirred_capacity;
    struct timer *timers; /* heap */
    size_t timer_count, timer_capacity;
    uint64_t *due; /* ids of queues whose time is up, in this run of timers */
    size_t due_count, due_capacity;
    size_t log_count;                       /* of its queues that have one */
    uint64_t run_number;                    /* given last to a run of a log */
    uint64_t deliveries;                    /* since it was made, replayed ones too */
    uint64_t saving_weight, unsaved_weight; /* memory of what the running checkpoint stores, and of what came since */
    uint64_t awaited, delivered_weight;     /* See queue_machine_traffic(). */
    uint64_t small_bytes;                   /* of small messages that came, counted as deliveries are */
    uint64_t consumed_bytes;                /* See machine_ops.consumed_bytes. */
    struct pile pending;                    /* struct pending_content */
    struct page **indexed;                  /* pages whose index the running checkpoint writes */
    size_t indexed_count, indexed_capacity;
    struct queue_machine_figures figures; /* what is counted; the rest is looked up */
    struct queue_bounds bounds;
    bool writes_spans;         /* not part of the state */
    uint64_t lowest_new_queue; /* for queue_machine_take_lowest_new(); not part of the state */
    struct ledger_counts ledger;
    /* For discard.c. None of these is in the manifest, and none influences a later entry. */
    uint64_t entry_index;        /* of the entry that is being applied */
    uint64_t history_dropped_at; /* the index of the last entry that removed a message from a history */
    uint64_t discard_request, discarded;
    /* From feature level 5 on (accounting_state.c) */
    bool accounting;
    bool links;              /* The group has reached feature level 6, which implies `accounting`. */
    bool at_repair_level;    /* It has reached feature level 7, which implies `links`. */
    uint64_t term;           /* of the last entry */
    uint64_t topology_index; /* the newest that the group has acted on */
    uint64_t legacy_number;  /* dead_number when the group reached level 5 */
    struct outbox outbox;
    struct inbox exchange_inbox; /* of messages that other groups forward to exchanges that store them here */
    struct tombstones tombstones;
    struct map_u64 former_routes;  /* by queue */
    struct recall delay_producers; /* the highest sequence of each producer of delayed messages */
    struct fork fork;
    struct traces traces;
    struct mqtt_state mqtt;
    uint64_t deliver_at_ms; /* Of the COMMAND_MODIFY that is being applied; otherwise 0. */
    struct take_outcome take_outcomes[TAKE_OUTCOMES_KEPT]; /* not part of the state */
    size_t take_count;
};

/* promotion.c */
/* Call it before a forwarded message joins a priority of `q`. The old primary may have forwarded and delivered it too. */
void fork_note_forwarded(struct queue_machine *m, struct queue *q, uint8_t level);
void fork_encode(const struct queue_machine *m, struct buf *b);
void fork_restore(struct queue_machine *m, struct reader *r);
void fork_encode_ids(const struct queue_machine *m, struct buf *b);
void fork_restore_ids(struct queue_machine *m, struct reader *r);

/* ledger.c */
/* Counts messages that are confirmed to their sender but never stored. */
void ledger_discard_arrival(struct queue_machine *m, struct queue *q, enum removal_reason reason, uint64_t count);
/* Releases the content of a message that has left its slot, and counts the removal. */
void message_remove(struct queue_machine *m, struct queue *q, struct stored content, enum removal_reason reason);
/* Takes a message out of its slot, removes it, and records that in the queue's trace. */
void queue_discard(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                   enum removal_reason reason);
uint64_t queue_stream_messages(const struct queue *q); /* 0 unless it is a stream */
uint64_t queue_messages(const struct queue *q);        /* all but those that are being forwarded */
void ledger_derive_accepted(struct queue_machine *m);  /* after a restore: manifests hold only the removals */
void ledger_reset(struct queue_machine *m);
bool ledger_check(const struct queue_machine *m, struct err *err);
void ledger_encode(const struct ledger_counts *ledger, struct buf *b);
void ledger_decode(struct ledger_counts *ledger, struct reader *r);

/* discard.c, and its parts in the files that keep each kind of message. They return how many they have removed. */
void discard_apply(struct queue_machine *m, const struct command *command, struct effects *effects);
uint64_t outbox_discard(struct queue_machine *m, const struct content_range *range, struct effects *effects);
uint64_t postponed_discard(struct queue_machine *m, const struct content_range *range);
uint64_t halves_discard(struct queue_machine *m, const struct content_range *range);
uint64_t history_discard(struct queue_machine *m, const struct content_range *range);
uint64_t log_discard(struct queue_machine *m, const struct content_range *range);

/* former_route.c */
void former_route_keep(struct queue_machine *m, const struct queue *q); /* before it loses its dead-letter exchange */
void forwarding_begins(struct queue_machine *m, struct queue *q);       /* for one message of the queue */
void forwarding_ends(struct queue_machine *m, uint64_t queue);
bool former_route_restore(struct queue_machine *m, uint64_t queue, const struct queue_settings *settings);
void former_routes_count(struct queue_machine *m); /* once all messages are restored */
void former_routes_clear(struct queue_machine *m);

/* accounting_state.c */
void accounting_encode(struct queue_machine *m, struct checkpoint *c);
void accounting_restore(struct queue_machine *m, struct reader *r);
void accounting_digest(const struct queue_machine *m, struct buf *b, struct fiber *f);

/* The time from which a duration that starts now is counted; see machine_clock_start_ms(). */
static inline uint64_t timer_start_ms(struct queue_machine *m, uint64_t duration_ms)
{
    return m->clock.after_outage ? machine_clock_start_ms(&m->clock, m->now_ms, duration_ms) : m->now_ms;
}

static inline uint64_t timer_end_ms(struct queue_machine *m, uint64_t duration_ms)
{
    return timer_start_ms(m, duration_ms) + duration_ms;
}

/* queue.c */
struct queue *queue_find(struct queue_machine *m, uint64_t id);
struct queue *queue_make(struct queue_machine *m, uint64_t id);
void queue_set(struct queue_machine *m, struct queue *q, const struct queue_settings *s);
void queue_drop(struct queue_machine *m, struct queue *q, struct effects *effects); /* cancels, releases, frees */
struct level *queue_level(struct queue *q, uint8_t level); /* made when it is used for the first time */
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

/* It has a log, and what comes goes there. */
static inline bool log_is_kept(const struct queue *q)
{
    return q->log && (q->settings.is_log || q->settings.keeps);
}

/* annotations.c */
void annotations_add(struct queue *q, uint64_t place, struct slice annotations);
struct slice annotations_at(const struct queue *q, uint64_t place); /* Empty if the message has none. */
struct blob *annotations_take(struct queue *q, uint64_t place);     /* The caller gets the reference; may be NULL. */
void annotations_close(struct queue *q);
bool annotations_exist(const struct queue_machine *m);
void annotations_encode(const struct queue_machine *m, struct buf *b, struct fiber *f);
void annotations_restore(struct queue_machine *m, struct reader *r);
struct blob *annotations_read(struct reader *r); /* Fails `r` and returns NULL unless they are valid. */

/* credit.c */
void credit_apply(struct queue_machine *m, struct machine_port *port, const struct command *command,
                  struct effects *effects);
/* Ends the consumer's drain, unless ready messages still wait for room in its port's window. Call it after pump(). */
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

/* capacity.c: how much of the time consumers could take messages. Not part of the state. */
void capacity_block(struct queue_machine *m, struct queue *q, bool blocked); /* sets q->blocked */
double capacity_of(const struct queue_machine *m, const struct queue *q);

/* enqueue.c */
void enqueue(struct queue_machine *m, struct machine_port *port, const struct command *command, struct part chunk,
             struct effects *effects);
/* Takes one message of a COMMAND_FORWARD into `q`, or into the exchanges that it names if `q` is NULL. Returns false if
 * the source has to keep it and try again. */
bool enqueue_forwarded(struct queue_machine *m, struct queue *q, const struct command *command, struct part chunk,
                       struct effects *effects);

/* Brings a queue that drops its head down to its maximum length: what would be delivered next goes first. */
void drop_heads(struct queue_machine *m, struct queue *q, struct effects *effects);

/* deliver.c */
bool port_has_room(const struct machine_port *p); /* in its window */
bool consumer_can_take(const struct consumer *c);
struct consumer *next_consumer(const struct queue *q); /* whose turn it is; NULL: nobody can take more */
void pump(struct queue_machine *m, struct queue *q, struct effects *effects);
void port_may_take_more(struct queue_machine *m, struct machine_port *port, struct effects *effects);
/* A queue of other ports' consumers, too, may have to be looked at: noted now, pumped at the end of the command. */
void stir(struct queue_machine *m, struct queue *q);
void trim_stirred(struct queue_machine *m, struct effects *effects); /* what came back may be too much */
void pump_stirred(struct queue_machine *m, struct effects *effects);
void emit_delivery(struct queue_machine *m, struct machine_port *port, uint64_t dseq, const struct unacked_item *item,
                   struct effects *effects);
uint64_t hand_out(struct queue_machine *m, struct queue *q, struct machine_port *port, struct consumer *consumer,
                  uint8_t level, uint64_t number, struct slot *slot);

/* consumer.c */
void attach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);
void detach(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);
void consumer_remove(struct queue_machine *m, struct consumer *c, struct effects *effects);
void consumer_free(struct consumer *c); /* out of its lists, nothing else */
void consumer_tell_cancelled(struct consumer *c, uint64_t timeout_ms, struct effects *effects);
void consumer_keep_cancelled(struct machine_port *port, struct cancelled what);
struct consumer *consumer_find(struct machine_port *port, uint32_t id);
void consumer_insert(struct queue *q, struct consumer *c);
void choose_active(struct queue *q); /* the first of the highest priority */

/* settle.c */
void settle(struct queue_machine *m, struct machine_port *port, const struct command *command, struct effects *effects);
void settle_modified(struct queue_machine *m, struct machine_port *port, const struct command *command,
                     struct effects *effects);
void settle_and_deliver(struct queue_machine *m, struct machine_port *port, struct command_settle s,
                        struct effects *effects);
void settle_range(struct queue_machine *m, struct machine_port *port, uint64_t first, uint64_t last, uint8_t outcome,
                  struct effects *effects);
struct unacked_item *unacked_add(struct machine_port *port, uint64_t dseq);
struct unacked_item *unacked_next(struct machine_port *port, uint64_t *dseq); /* the next above *dseq, or NULL */
struct unacked_item *unacked_at(struct machine_port *port, uint64_t dseq);
void window_add(struct machine_port *port, uint64_t dseq, uint32_t size);
void window_received(struct machine_port *port);

/* history.c */
struct history *history_make(struct queue_machine *m, struct slice vhost, struct slice exchange);
void history_append(struct history *h, struct dead_letter_record *d);
void history_keep(struct queue_machine *m, struct slice vhost, const struct enqueue_store *store,
                  const struct stored *content);
bool history_bind(struct queue_machine *m, const struct command_history *c, struct effects *effects);
void history_forget(struct queue_machine *m, const struct command_history *c);
void history_forget_older(struct queue_machine *m, const struct command_forget *c);
void histories_clear(struct queue_machine *m);
uint64_t history_name_hash(const struct history *h); /* the `owner` of its messages' names (contents.h) */

/* retry.c */
void retry_push(struct queue *q, struct delayed item);
uint64_t retry_time(const struct queue *q); /* UINT64_MAX: nothing waits */
/* How long a message that just came back waits; 0: it is ready at once. `failed`: the client could not cope with it or
 * went away; else it gave it back. */
uint64_t retry_delay(const struct queue *q, const struct slot *slot, bool failed);
void retry_later(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot,
                 uint64_t delay_ms);
void retry_due(struct queue_machine *m, struct queue *q); /* stirs the queue if anything got ready */
void retry_all(struct queue_machine *m, struct queue *q); /* due or not */
/* The same for the messages of one priority from `first` up to, but not including, `end`. */
void retry_between(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t first, uint64_t end);

/* timeout.c */
uint64_t consumer_timeout_start_ms(struct queue_machine *m,
                                   const struct consumer *c);    /* of a delivery that goes out now */
void consumer_took(struct queue_machine *m, struct consumer *c); /* a delivery, counted already */
void consumers_watch(struct queue_machine *m, struct queue *q);  /* the timeouts may have changed */
void consumers_time_out(struct queue_machine *m, struct queue *q, struct effects *effects);

/* The consumer is cancelled; what it held goes back with this outcome, as if the client had settled it. */
void consumer_give_up(struct queue_machine *m, struct consumer *c, uint64_t timeout_ms, uint8_t outcome,
                      struct effects *effects);

/* disconnected.c */
void node_silent(struct queue_machine *m, const struct command_node_silent *s, struct effects *effects);

/* expire.c */
enum { EXPIRE_PAGES_MAX = 64 /* pages that one run of the timers looks through */ };
void timer_restore(struct queue_machine *m, struct queue *q, uint64_t at_ms);
void timers_run(struct queue_machine *m, struct effects *effects);
void timer_set(struct queue_machine *m, struct queue *q);
uint64_t timer_next(const struct queue *q); /* when something of the queue is due; UINT64_MAX: never */

/* dead_letter.c */
/* Takes a message out of its queue: to the dead letters if the queue has an exchange for them, else away. It is ready,
 * or was unacked and is in no count any more. */
void bury(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot, uint8_t reason,
          struct effects *effects);
void bury_content(struct queue_machine *m, struct queue *q, struct stored content, uint8_t reason,
                  struct effects *effects);
struct stored queue_take(struct queue *q, uint8_t level, uint64_t number, struct slot *slot);
uint64_t dead_letters_from(const struct queue_machine *m, uint64_t queue); /* how many wait for their targets' word */
bool has_moves_pending(const struct queue_machine *m, const struct queue *q); /* moved out of it, and not yet taken */
void dead_lettered(struct queue_machine *m, const struct command *command, struct effects *effects);
void dead_letter_again(struct queue_machine *m, const struct command *command);
void dead_letter_aim(struct dead_letter_record *d, struct slice targets); /* copies */
void dead_letter_append(struct queue_machine *m, struct dead_letter_record *d,
                        struct effects *effects);                                               /* numbers it */
void dead_letter_name(struct dead_letter_record *d, struct slice vhost, struct slice exchange); /* copies */
void dead_letter_free(struct queue_machine *m, struct dead_letter_record *d);                   /* counts nothing */
void dead_letter_emit(const struct dead_letter_record *d, struct effects *effects);
/* Remove a record that is in no list any more, and count it: for `reason`, or because its targets have it. */
void record_remove(struct queue_machine *m, struct dead_letter_record *d, enum removal_reason reason);
void record_delivered(struct queue_machine *m, struct dead_letter_record *d, struct effects *effects);
struct stored dead_letter_copy(struct queue_machine *m, const struct stored *s); /* a second reference to a content */
/* What refuses it is tried again. */
static inline bool dead_letter_returns(uint8_t reason)
{
    return reason < DEAD_DUE || reason == DEAD_COMMITTED || reason == DEAD_GIVEN_UP || reason == DEAD_MOVED ||
           reason == DEAD_MQTT_COPY;
}

/* move.c, replay.c */
void move_message(struct queue_machine *m, struct queue *q, uint64_t place, struct slot *slot, uint64_t target,
                  struct effects *effects);
void move_messages(struct queue_machine *m, const struct command *command, struct effects *effects);
void replay_messages(struct queue_machine *m, const struct command *command, struct part chunk,
                     struct effects *effects);

/* postponed.c */
enum { POSTPONED_DUE_MAX = 4096 /* that one run of the timers sends on */ };
void postpone(struct queue_machine *m, struct slice vhost, const struct enqueue_store *store,
              const struct stored *content, bool judged);
/* Returns true if the producer has published this sequence to the exchange before. Otherwise remembers it. */
bool postponed_is_duplicate(struct queue_machine *m, const struct enqueue_marks *marks,
                            const struct enqueue_store *store, struct slice routing_key);
void postponed_forget(struct queue_machine *m, const struct command_forget *c);
void postpone_again(struct queue_machine *m, struct dead_letter_record *d, uint64_t after_ms);
void postponed_restore(struct queue_machine *m, struct dead_letter_record *d);
void postponed_due(struct queue_machine *m, struct effects *effects);
void postponed_clear(struct queue_machine *m);
uint64_t postponed_time(const struct queue_machine *m); /* UINT64_MAX: nothing waits */

/* checkpoint.c, restore.c */
struct location restore_location(struct queue_machine *m, struct reader *r);
/* Appends the location of a record's content to the manifest; the checkpoint stores the content first if it has to. The
 * record must keep that content until dead_letter_free(). */
void checkpoint_encode_content(struct queue_machine *m, struct checkpoint *c, struct dead_letter_record *d);
/* Write and read a list of records with rising numbers. */
void checkpoint_encode_records(struct queue_machine *m, struct checkpoint *c, struct list *records);
void restore_records(struct queue_machine *m, struct reader *r, struct list *records);
void machine_checkpoint(void *self, struct checkpoint *c);
void machine_checkpoint_done(void *self, bool durable, struct fiber *f);
int machine_restore(void *self, struct slice manifest, struct err *err);

/* digest.c, check.c */
uint64_t machine_digest(void *self);
uint64_t machine_digest_slowly(void *self, struct fiber *f);
bool machine_check(void *self, struct err *err);

/* commands.c */
void machine_command(void *machine, struct port_base *base, const struct command *command, struct part chunk,
                     struct effects *effects);

/* queue_machine.c */
struct port_base *machine_port_create(void *machine);
void machine_clear(struct queue_machine *m, bool release);

#endif
