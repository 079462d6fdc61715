/* The queue machine: every queue of one group, with its messages, consumers and what is unacked. Deterministic.
 *
 * Thread:   the group's shard. Lifetime: queue_machine_create() .. destroy(). Source of semantics: RabbitMQ 3.13.
 *
 * A message keeps its number within its queue and priority level; pages of PAGE_SLOTS slots hold the numbers' states;
 * pages that are wholly ready, never delivered and stored in a segment are paged out to a descriptor (page.h). */
#ifndef WARREN_NODE_QUEUE_QUEUE_MACHINE_H
#define WARREN_NODE_QUEUE_QUEUE_MACHINE_H

#include "node/queue/machine/effect.h"
#include "node/queue/machine/ledger.h"
#include "replication/machine.h"

enum {
    PORT_WINDOW_MESSAGES = 2048,   /* deliveries sent to a port above what it has received */
    PORT_WINDOW_BYTES = 4 << 20,   /* and their bytes; one message may always go */
    UNSAVED_WEIGHT_MAX = 24 << 20, /* bytes of memory for messages that come while a backlog is written to segments */
};

struct queue_machine;
struct command_node_silent;

/* Bounds that the simulator scales down. They must be equal on all replicas; 0 stands for the default. */
struct queue_bounds {
    uint32_t forward_window;    /* messages in a forwarded batch, and unrouted messages that a leader works on */
    uint32_t forward_bytes;     /* their contents */
    uint32_t half_open;         /* HALF_OPEN_MAX */
    uint32_t half_outcomes;     /* HALF_SETTLED_MAX */
    uint32_t due_per_entry;     /* POSTPONED_DUE_MAX and HALF_DUE_MAX */
    uint32_t expire_pages;      /* at most EXPIRE_PAGES_MAX */
    uint32_t group_refusals;    /* PORT_REFUSED_KEPT_OF_GROUP; at least twice forward_window */
    uint32_t trace_block_bytes; /* TRACE_BLOCK_BYTES */
    uint32_t span_pages;        /* SPAN_PAGES */
    uint32_t packing_slots;     /* PACKING_SLOTS_MIN */
    uint32_t packing_backlogs;  /* PACKING_BACKLOGS_MIN */
    uint32_t resident_keys;     /* SHARED_RESIDENT_KEYS */
    uint32_t key_split_bytes;   /* SPLIT_BYTES */
    uint32_t selector_matches;  /* SELECTION_MATCHES_MAX */
    uint32_t removal_step;      /* REMOVAL_STEP */
};
static inline uint32_t bound_or(uint32_t bound, uint32_t usual)
{
    return bound ? bound : usual;
}

struct queue_machine *queue_machine_create(uint32_t group, struct store *store);
void queue_machine_destroy(struct queue_machine *m);
struct machine queue_machine_as_machine(struct queue_machine *m);
/* Returns whether the machine's part of a manifest was written at feature level 5 or higher (struct store_params). */
bool queue_manifest_is_from_level_5(struct slice manifest);
/* Call before the first entry or restore. */
void queue_machine_set_bounds(struct queue_machine *m, const struct queue_bounds *bounds);
/* Lets checkpoints write spans (page_span.h). Call it once every node can read them. */
void queue_machine_allow_spans(struct queue_machine *m);
const struct queue_bounds *queue_machine_bounds(const struct queue_machine *m);

/* True once the group has applied its first command of feature level 5. Replicated. */
bool machine_is_accounting(const struct queue_machine *m);
/* The newest topology index that the group has acted on (topology_sync.h). */
uint64_t queue_machine_topology_index(const struct queue_machine *m);
/* The same, or the index of any queue's settings if that is newer. Looks at all queues. */
uint64_t queue_machine_newest_index(const struct queue_machine *m);
/* The highest ID of any queue, or 0. */
uint64_t queue_machine_newest_queue(const struct queue_machine *m);
/* Copies the ledger of the whole group, which includes deleted queues, delayed messages and half messages. */
void queue_machine_ledger(const struct queue_machine *m, struct ledger_counts *ledger);

/* --- reads of the applied state, for the leader's shell and for listings --- */

/* Answers a port's HELLO into `effects`: GONE; or a WELCOME as REPLY/REFUSED/APPLIED effects for what the port may have
 * missed (last reply, refused numbers, applied number, cancelled consumers) followed by DELIVER for every unacked
 * dseq above `received`. `known`: the port says that commands of it had been applied before. */
void queue_machine_hello(struct queue_machine *m, uint64_t port, bool known, uint64_t received,
                         struct effects *effects);
/* EFFECT_DELIVER for one dseq, or nothing if it is settled. */
void queue_machine_deliver(struct queue_machine *m, uint64_t port, uint64_t dseq, struct effects *effects);
/* Repeats EFFECT_DEAD_LETTER for all dead letters that wait, oldest first (a new leader asks), starting after number
 * `after`. */
void queue_machine_dead_letters(struct queue_machine *m, uint64_t after, size_t count_max, struct effects *effects);

/* The number of the oldest unrouted message; UINT64_MAX if there is none. */
uint64_t queue_machine_first_unrouted(const struct queue_machine *m);
/* Messages up to this number are forwarded as before feature level 5; UINT64_MAX while the group is below it. */
uint64_t queue_machine_legacy_number(const struct queue_machine *m);
/* The settings that a queue's dead letters follow. Sets `former` if the queue or its dead-letter exchange has been
 * removed since. Returns NULL if the group has no settings of level 5 for them. Borrowed until the next apply. */
const struct queue_settings *queue_machine_dead_letter_settings(const struct queue_machine *m, uint64_t queue,
                                                                bool *former);
/* Calls back each queue that the group has deleted and that the topology may still have. */
void queue_machine_tombstones(const struct queue_machine *m, void (*each)(void *arg, uint64_t queue), void *arg);
/* Calls back each owner of delayed messages or (`delayed` false) of a history, with the exchange that stores them. */
typedef void queue_owner_cb(void *arg, struct slice vhost, struct slice exchange, uint64_t id, bool delayed);
void queue_machine_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg);

/* Returns true if an entry at `now_ms` would end the x-expires period of a queue last used before `began_ms`. */
bool queue_machine_expires_queue(const struct queue_machine *m, uint64_t now_ms, uint64_t began_ms);
/* Returns true if a half message has been due for a whole interval between its status checks at `now_ms`. */
bool queue_machine_half_is_overdue(const struct queue_machine *m, uint64_t now_ms);
/* Returns the time since which clients can answer status checks. `check_queue` has no data if none is set. */
typedef uint64_t half_answerable_cb(const void *arg, struct slice vhost, struct slice check_queue);
/* Returns true if an entry at `now_ms` would abandon a half message whose last check is from before that time. */
bool queue_machine_abandons_half(const struct queue_machine *m, uint64_t now_ms, half_answerable_cb *since,
                                 const void *arg);
/* Repeats EFFECT_QUEUE_UNUSED for the queues that are still there (a new leader asks: the old one may have died
 * with it). */
void queue_machine_unused(struct queue_machine *m, struct effects *effects);
/* Returns true if the queue exists and is not waiting to be deleted as unused. */
bool queue_machine_keeps_queue(const struct queue_machine *m, uint64_t queue);

/* COMMAND_NODE_SILENT would take something from the node. */
bool queue_machine_loses(struct queue_machine *m, const struct command_node_silent *silent);

/* Messages that exchanges keep back in this group until their delay is over. */
uint64_t queue_machine_postponed(const struct queue_machine *m);
uint64_t queue_machine_postponed_by(const struct queue_machine *m, struct slice vhost, struct slice exchange);

/* Half messages of transactions that are open; start with *cursor = 0; false at the end. Slices: until the next apply. */
struct half_stat {
    struct slice id, user, vhost, exchange, routing_key;
    struct slice check_queue;  /* data NULL: nobody is asked */
    uint64_t since_ms, due_ms; /* in the group's time */
    uint64_t bytes; /* of the body */
    uint64_t vhost_id;
    uint32_t asked, checks;
};
size_t queue_machine_halves(const struct queue_machine *m);
bool queue_machine_next_half(const struct queue_machine *m, size_t *cursor, struct half_stat *stat);

/* Walks the exchanges whose last messages are kept here; start with *cursor = 0; false at the end. */
bool queue_machine_next_history(const struct queue_machine *m, size_t *cursor, struct slice *vhost,
                                struct slice *exchange);

/* Since this replica started. */
struct queue_counts {
    uint64_t enqueued, redelivered, acked;
    uint64_t delivered, delivered_no_ack; /* `delivered` includes what consumers without acks and gets took */
    uint64_t got, got_no_ack, get_empty;  /* `got` includes those without acks */
    uint64_t read, written;               /* contents that deliveries read from segments, checkpoints wrote there */
    uint64_t first_deliveries, waited_ms; /* of messages whose age is known (ages.h), and the sum of their ages then */
};
struct queue_stat { /* nothing but uint64_t: they are added up as arrays */
    uint64_t id;
    uint64_t ready, unacked, ready_bytes, unacked_bytes, consumers, dead_letters_pending;
    uint64_t delayed, delayed_bytes; /* came back and wait for their next try; neither ready nor unacked */
    /* Of ready, unacked and delayed, those whose content is in memory; the others' is in segments only. */
    uint64_t memory, memory_ready, memory_bytes;
    uint64_t held_bytes;                          /* estimate: what the queue keeps in memory, all in all */
    uint64_t capacity_permille;                   /* of the last seconds, in how much consumers could take messages */
    uint64_t deliveries_paused, publishes_paused; /* 1: they are */
    /* Of a log queue, where they are ready, too, but for queue_machine_sum(); or what an ordinary one keeps for replays. */
    uint64_t log_messages, log_bytes, log_runs;
    struct queue_counts counts;
    struct ledger_counts ledger;
};
bool queue_machine_stat(const struct queue_machine *m, uint64_t queue, struct queue_stat *stat);
/* What it was configured with; NULL: no such queue. Borrowed until the next apply. */
const struct queue_settings *queue_machine_settings(const struct queue_machine *m, uint64_t queue);
/* Since it was made: messages that came to queues with consumers, and deliveries. A message counts once more for each
 * 2 KiB of its size. */
void queue_machine_traffic(const struct queue_machine *m, uint64_t *awaited, uint64_t *deliveries);
/* A checkpoint writes a backlog, and more than UNSAVED_WEIGHT_MAX has come behind it. */
bool queue_machine_outruns_checkpoint(const struct queue_machine *m);
/* Returns whether a queue has received a message since the last checkpoint began. */
bool queue_machine_has_unsaved(const struct queue_machine *m);
size_t queue_machine_count(const struct queue_machine *m); /* queues */
/* Adds up to `count_max` queues in order of their ids (`id`: how many); start with *cursor = 0; false at the end. */
bool queue_machine_sum(const struct queue_machine *m, uint64_t *cursor, size_t count_max, struct queue_stat *sum);

/* The offsets of a queue's log: the oldest message's, and the next one's. False: the queue is not here, or has none. */
bool queue_machine_log(const struct queue_machine *m, uint64_t queue, uint64_t *first, uint64_t *next);
bool queue_machine_log_ended(const struct queue_machine *m, uint64_t queue); /* it had one: an ordinary queue */
/* The same for listings, with times in ms since 1970; those are 0 while there is no message. */
struct queue_log_ends {
    uint64_t first, newest, next; /* `newest`: of the first message of the last batch */
    uint64_t first_ms, last_ms;
};
bool queue_machine_log_ends(const struct queue_machine *m, uint64_t queue, struct queue_log_ends *ends);
/* What a log keeps by name: the highest ids of its producers or (`offsets`) what readers stored; the one that was heard of
 * longest ago first. */
typedef void queue_log_name(void *arg, struct slice name, uint64_t value);
void queue_machine_log_names(const struct queue_machine *m, uint64_t queue, bool offsets, queue_log_name *told,
                             void *arg);
/* The run to read for what lies at this offset or, if that is gone, next to it. NULL: there is nothing yet. */
struct run *queue_machine_run(const struct queue_machine *m, uint64_t queue, uint64_t offset);

/* Messages that are ready, by priority; returns how many priorities there are: 1 without x-max-priority, 0: no
 * queue. */
enum { QUEUE_PRIORITIES_MAX = 256 };
unsigned queue_machine_priorities(const struct queue_machine *m, uint64_t queue, uint64_t ready[QUEUE_PRIORITIES_MAX]);

/* What the group counted while it was led here, since it was opened, but for what is said to be now. */
enum { DEAD_LETTER_REASONS = 4 /* the first of enum dead_reason */ };
struct queue_machine_figures {             /* nothing but uint64_t */
    uint64_t dead[2][DEAD_LETTER_REASONS]; /* messages that left so: [0] without an exchange for them, [1] with one */
    uint64_t dead_confirmed;               /* dead letters that their targets have */
    uint64_t repeats;                      /* messages that deduplication dropped */
    uint64_t first_deliveries, waited_ms;  /* as in struct queue_counts */
    uint64_t timers, postponed;            /* now: times that queues wait for; messages that exchanges keep back */
    uint64_t halves;                       /* now: half messages whose transactions are open */
    uint64_t overdue_halves;               /* now: those that are older than all their status checks should take */
    uint64_t prepared, prepared_orphans;   /* now: transactions that await their outcome; those without a client */
    uint64_t mqtt_sessions, mqtt_retained, mqtt_retained_bytes; /* now */
};
void queue_machine_figures(const struct queue_machine *m, struct queue_machine_figures *figures);

/* Walks the queues in order of id; start with *cursor = 0; false at the end. */
bool queue_machine_next(const struct queue_machine *m, uint64_t *cursor, struct queue_stat *stat);

struct consumer_stat {
    uint64_t port;
    uint32_t consumer;
    struct slice tag;
    uint32_t prefetch, unacked;
    uint32_t port_limit, port_held; /* the same for all consumers of its channel (basic.qos with global) */
    uint8_t flags;
    int32_t priority;
    bool active;
};
bool queue_machine_next_consumer(const struct queue_machine *m, uint64_t queue, uint64_t *cursor,
                                 struct consumer_stat *stat);
/* Calls back each (node, epoch) that has ports here: the leader looks for nodes that are gone. */
void queue_machine_nodes(const struct queue_machine *m,
                         void (*each)(void *arg, uint8_t node, uint32_t epoch_min, uint32_t epoch_max), void *arg);

/* Returns the lowest ID of the queues that were created since the last call, or 0 if there are none. */
uint64_t queue_machine_take_lowest_new(struct queue_machine *m);

#endif
