/* The history of a swarm run: what clients asked for and what they saw, with times. It is the model's only input.
 *
 * A client cannot know the moment at which a request takes effect. An event therefore has a period in which it MAY be in
 * force: from the moment it was requested until the cluster has settled after its end. The cluster has settled once
 * it has been healthy for a while (health.c); that is the only fact here that clients could not observe themselves. */
#ifndef WARREN_TESTS_SIM_SWARM_HISTORY_H
#define WARREN_TESTS_SIM_SWARM_HISTORY_H

#include <stddef.h>

#include "tests/sim/swarm/plan.h"

#define NEVER UINT64_MAX

enum event_kind {
    EVENT_POLICY, /* the queue has this policy, which may be empty */
    EVENT_PURGE,
    EVENT_DELETE, /* the queue is deleted with its messages: by request, x-expires or auto-delete */
    EVENT_DELETE_IF_EMPTY,
    EVENT_GROUP_LOSS,    /* the queue's Raft group is recreated, without the messages that it held or was forwarding */
    EVENT_RECREATION,    /* any Raft group is recreated; the subject is 0 */
    EVENT_QUEUE_MISSING, /* the queue, or one of its bindings, may not exist */
    EVENT_EXCHANGE_MISSING, /* likewise for an exchange */
    EVENT_VHOST_DELETE,
    EVENT_PAUSE,
    EVENT_MOVE,
    EVENT_REPLAY,
    EVENT_SUBSCRIPTION, /* a client consumes from the queue, or polls it */
    EVENT_BLOCKED,      /* such a client has also published, and its connection, which is the object, is blocked */
    EVENT_FAULT,
    EVENT_BACKPRESSURE, /* commands wait at a leader, so they can take longer than a healthy cluster usually needs */
    EVENT_READ_BACKLOG, /* many reads wait for a disk, so deliveries can reach their consumers late */
};

struct event {
    enum event_kind kind;
    unsigned subject; /* the queue; for a missing exchange or a deleted vhost, the vhost; for a fault, enum fault */
    unsigned object;  /* the target queue of a move or replay; the missing exchange; a connection without acks */
    uint64_t from_ms;
    uint64_t ended_ms;   /* when the client stopped asking for it; NEVER while it lasts */
    uint64_t until_ms;   /* when it certainly was over; NEVER while that is not known */
    uint64_t leaving_ms; /* when a subscriber began to leave, or NEVER */
    bool cancelled;      /* the broker replied that it did nothing */
    bool completed;      /* a move or replay ran to its end */
    bool odd_only;       /* a move or replay takes only messages with odd IDs */
    uint32_t only_id;    /* a move or purge takes only this message; 0: any */
    unsigned selector;   /* of a subscription (selectors.h) */
    struct settings policy;
    struct event *next;
};

enum outcome { HELD, ACKED, REJECTED, REQUEUED, READ /* from a stream or a replay log */, READ_AT_END };

struct delivery {
    struct message *message;
    unsigned queue, key;
    unsigned died_in; /* one bit for each queue in x-death since the last rejection */
    bool has_died, redelivered, without_ack;
    unsigned returns;  /* x-delivery-count */
    bool is_annotated; /* It has the annotation of an earlier consumer. */
    bool is_modified;  /* Its consumer annotated it. */
    bool is_uncounted; /* Its consumer may have given it back without raising the delivery count. */
    unsigned connection;
    const struct event *subscription;
    uint64_t sequence; /* counts the deliveries of the run */
    uint64_t at_ms, settled_ms;
    uint64_t committed_ms; /* When the commit of its outcome succeeded, or NEVER. 0: there was no transaction. */
    enum outcome outcome;
    struct message *relayed;         /* the copy that the consumer published before it settled; or NULL */
    bool in_doubt;                   /* A fork may have undone it, or its settlement (../pair/model.c). */
    bool explained;                  /* used by the model */
    bool is_ack_proven;              /* By a commit, or with prefetch 1 by the next delivery. */
    bool follows_status_check;       /* Its subscription has received one, and those are not recorded. */
    struct delivery *previous;       /* to the same subscription, or NULL */
    struct delivery *next;
};

enum half_intent { NOT_HALF, WILL_COMMIT, WILL_ROLL_BACK, WILL_STAY_SILENT };

enum { PARKED_BY_EXCHANGE = 1 << PLAN_QUEUES_MAX };
enum { DEFAULT_CHECKS = 15 }; /* of a half message; its publisher then sets none */

struct message {
    uint32_t id;
    enum exchange_kind exchange;
    unsigned key; /* the routing key is the name of this queue */
    unsigned priority, group, tenant, body_bytes;
    int64_t ttl_ms, delay_ms;
    uint32_t dedup_key; /* 0: none */
    int64_t producer;   /* with the ID as its sequence */
    bool mandatory;
    bool is_relayed; /* It is the copy that a consumer has made of another message. */
    bool is_rolled_back;
    bool is_damaged;                /* on every replica */
    const struct message *replaces; /* Its transaction acks this message, which has the same deduplication key. */

    unsigned attempts, connection;  /* of the last attempt */
    uint64_t sent_ms, confirmed_ms; /* first attempt; NEVER without a confirm */
    bool returned, nacked;
    unsigned parked_in; /* at the end: one bit for each queue in whose parking queue it was, and PARKED_BY_EXCHANGE */

    struct {
        enum half_intent intent;
        uint32_t check_after_ms, checks;
        int64_t check_queue, dead_letter_exchange;
        unsigned attempts; /* to commit or roll back */
        uint64_t sent_ms, acked_ms;
        bool nacked;
    } half;

    struct delivery *deliveries; /* newest first */
    uint64_t flagged_from_ms;    /* Another cluster had delivered it from its first queue by this time; or NEVER. */
};

/* Returns whether a move or a purge can take the message. */
static inline bool event_selects(const struct event *e, const struct message *m)
{
    return e->only_id ? e->only_id == m->id : !e->odd_only || m->id % 2;
}

struct healthy_period {
    uint64_t from_ms, until_ms;
};

struct history {
    const struct plan *plan;
    uint64_t now_ms;
    struct message **messages; /* by ID - 1 */
    size_t message_count, message_capacity;
    uint64_t delivery_count;
    struct event *events, **last_event; /* about vhosts, exchanges and the cluster; oldest first */
    struct event *queue_events[PLAN_QUEUES_MAX], **last_queue_event[PLAN_QUEUES_MAX];
    struct healthy_period *periods;
    size_t period_count, period_capacity;
    bool healthy;
    uint64_t unparked_from_ms;  /* when an operator first sent parked messages on, or NEVER */
    uint64_t discards_until_ms; /* the last time before an upgrade brought parking, or 0 */
    bool read_at_end[PLAN_QUEUES_MAX]; /* the stream or replay log was read from its first message after the run */
};

void history_init(struct history *h, const struct plan *plan);
void history_close(struct history *h);

/* --- recording; the history owns what these functions return --- */

struct message *history_add_message(struct history *h);
struct delivery *history_add_delivery(struct history *h, struct message *message);
struct event *history_begin(struct history *h, enum event_kind kind, unsigned subject);
/* The event stays in force until the cluster has settled. */
void history_end(struct history *h, struct event *event);
/* Ends the open events of a kind and subject that began at or before `before_ms`, except `keep`. */
void history_end_all(struct history *h, enum event_kind kind, unsigned subject, uint64_t before_ms,
                     const struct event *keep);
void history_note_health(struct history *h, bool healthy);

/* --- queries --- */

struct message *history_message(const struct history *h, uint64_t id); /* NULL: no client published it */

/* Returns the next event after `after` (NULL: the first) that may have been in force between the two times, or NULL. */
const struct event *history_next(const struct history *h, const struct event *after, enum event_kind kind,
                                 unsigned subject, uint64_t from_ms, uint64_t until_ms);
#define FOR_EVENTS(e, h, kind, subject, from_ms, until_ms) \
    for (const struct event *e = NULL; (e = history_next(h, e, kind, subject, from_ms, until_ms));)
bool history_has(const struct history *h, enum event_kind kind, unsigned subject, uint64_t from_ms, uint64_t until_ms);
unsigned history_count_faults(const struct history *h, uint64_t from_ms, uint64_t until_ms);

/* The time by which everything that was under way at `at_ms` had taken effect on all nodes; NEVER if it has not come. */
uint64_t history_settled_ms(const struct history *h, uint64_t at_ms);
/* Whether the cluster had settled before `from_ms` and stayed healthy until it had settled after `until_ms`. */
bool history_was_calm(const struct history *h, uint64_t from_ms, uint64_t until_ms);
/* The earliest time at which the broker can have sent what a client received at `at_ms`. */
uint64_t history_sent_after_ms(const struct history *h, uint64_t at_ms);

/* The queue's arguments combined with a policy, by the rules of the manual. */
struct settings history_effective(const struct history *h, const struct event *policy);

/* Whether the queue's delivery limit under that policy is one that nobody has set. */
bool history_has_default_limit(const struct history *h, const struct event *policy);

void history_print_message(const struct message *message, FILE *out);
/* Prints the message's publishes and deliveries, and the events that may concern it. `message` may be NULL. */
void history_print(const struct history *h, const struct message *message, FILE *out);

#endif
