/* Shared by the parts of a migration link. */
#ifndef WARREN_NODE_LINKS_MIGRATION_MIGRATION_INTERNAL_H
#define WARREN_NODE_LINKS_MIGRATION_MIGRATION_INTERNAL_H

#include "node/migration/link/control.h"
#include "node/migration/link/lane.h"
#include "node/migration/link/migration.h"

enum {
    MIGRATION_REVIEW_MS = 250,      /* between two passes over all queues and bindings, ... */
    MIGRATION_REVIEWS_PER_MS = 100, /* ... unless they have more than these on average */
    MIGRATION_EARLY_REVIEWS_PER_MS = 1000, /* the same while clients or messages may be waiting */
    MIGRATION_COUNT_MS = 1000,      /* between two counts of a queue with traffic, ... */
    MIGRATION_COUNTS_PER_S = 200,   /* ... unless a broker would get more requests than these */
    MIGRATION_FIRST_CONSUMER_MS = 10000, /* until a client that has declared an auto-delete queue consumes from it */
    MIGRATION_KEEP_MS = 30000,      /* An idle flow or an absent queue is forgotten after this time. */
};

/* The state of bridging.c, as of the last review. */
struct binding_progress {
    uint64_t rabbitmq_ms;   /* The bindings that RabbitMQ had before this time have their proxies in Warren. */
    uint64_t warren_index;  /* Those that Warren had at this index of its topology have theirs on RabbitMQ. */
    uint64_t listed_index;  /* of Warren's topology */
    uint64_t binding_index; /* Between this index and `listed_index`, Warren has got no binding. */
    uint64_t checked_index, busy_index; /* as in struct migration_progress */
};

/* Clients of Warren ask for a check of RabbitMQ, where they may have deleted their bindings. The indexes are Warren's. */
struct binding_check {
    uint64_t asked_ms, asked_index; /* of the last request */
    uint64_t begun_index;           /* when the last listing of RabbitMQ began */
    uint64_t listed_index;          /* the same for the last one that has succeeded */
};

enum { HISTORY_MARKS_MAX = 256 };

/* The state of history.c. */
struct history {
    struct own_object queue;
    char error[ERR_TEXT_SIZE]; /* why Warren has refused to declare the queue */
    struct lane lane;          /* from Warren to Warren */
    struct flow *flow;         /* NULL: none yet */
    uint64_t position;         /* the number of messages that the flow has passed on or discarded */
    struct history_mark {
        uint64_t position, at_ms; /* The messages before this position had been published by then. */
    } marks[HISTORY_MARKS_MAX];
    size_t mark_count;
    uint64_t flow_changes; /* The marks are valid while the flow has this number of changes. */
    bool is_counting;
    uint64_t count_ms, counted_position, counted_changes; /* when the next count is due, and the state at the last one */
};

struct migration {
    struct migration_definition definition;
    struct client_uri local;
    struct link_endpoint endpoints[MIGRATION_SIDES];
    struct control controls[MIGRATION_SIDES];
    struct lane lanes[MIGRATION_SIDES]; /* by the side of the source */
    struct catalog catalog;
    struct binding_progress progress;
    struct binding_check check;
    uint64_t listing_wanted_ms; /* A message waits for a listing of RabbitMQ that begins at this time or later. */
    struct history history;
    struct known_queue outbox; /* It is not in the catalog. Its proxy in Warren is the queue of outbox.c. */
    uint64_t binding_index; /* topology_binding_index() at Warren's last listing */
    uint64_t charged; /* to the host's budget, for the catalog */
    const char *hold;
    bool is_stopping;
    bool lacks_kept_list; /* by Warren's last listing */
    uint64_t now_ms, review_ms;
    uint64_t early_review_ms; /* Not even a new binding brings a review before this time. */
    /* How many queues the last pass and the present one have wanted to count. */
    size_t counted_queues[MIGRATION_SIDES], counting_queues[MIGRATION_SIDES];
    size_t watched_queues; /* in the last pass; see count_watch() */
    size_t proxy_count;
    uint64_t quorum_ms;  /* when the allowance for new quorum proxies will be full again */
    bool is_new;         /* No node has saved its homes. */
    json_t *saved_homes; /* NULL: none */
    char listing_error[ERR_TEXT_SIZE];
    uint64_t outage_listing; /* the number of Warren's last listing when that error began */
};

/* Returns true if the last attempt to list RabbitMQ has succeeded. */
static inline bool migration_has_listing(const struct migration *m)
{
    return m->catalog.listings[MIGRATION_RABBITMQ].number && !m->listing_error[0];
}

/* Returns true if the queue had consumers other than the link at that broker's last count. */
static inline bool queue_has_consumers(const struct known_queue *q, enum migration_side side)
{
    return q->direction.at[side].consumers > 0;
}

/* Brings the next review forward, because messages or clients may be waiting for it. */
static inline void migration_review_soon(struct migration *m)
{
    if (m->early_review_ms < m->review_ms) m->review_ms = m->early_review_ms;
}

/* Returns true while the link expects its first listing of RabbitMQ. */
static inline bool migration_awaits_first_listing(const struct migration *m)
{
    return m->definition.management_uri && !m->catalog.listings[MIGRATION_RABBITMQ].number && !m->listing_error[0];
}

/* --- bridging.c --- */

/* A review calls the first function, and then the second with each result of proxy_steer_binding(). */
void bridging_begin(struct migration *m);
void bridging_note(const struct binding_side *s, bool is_done);
/* After the first function, it also calls this one for each queue. */
void bridging_note_consumer(const struct known_queue *q);
/* Returns true if RabbitMQ has just lost the binding, and a client of Warren may have repeated it since. */
bool bridging_is_moving(const struct known_binding *b);

/* --- history.c --- */

/* Declares the history, and keeps its flow running. */
void history_steer(struct migration *m);
lane_address history_address;

/* --- outbox.c --- */

void migration_outbox_init(struct migration *m);
/* Declares the outbox, and keeps its flow running. */
void migration_outbox_steer(struct migration *m);
lane_address migration_outbox_address;

/* --- handover.c --- */

/* Runs the flow from RabbitMQ's copy of a queue for which queue_is_shared() holds, and requests its counts. */
void handover_steer(struct known_queue *q);
/* Returns true if RabbitMQ cannot delete the queue before its proxy is bound. */
bool handover_is_safe(const struct known_queue *q);
/* Returns true if the link has yet to see to that. */
bool handover_is_pending(const struct known_queue *q);
/* Returns true if the link has yet to see to it that RabbitMQ cannot delete a backlog of the queue. */
bool handover_awaits_hold(const struct known_queue *q);
/* The same, and also true for a copy that the link has only just found. Its last consumer may have left since the listing. */
bool handover_may_lose_queue(const struct known_queue *q);
/* Returns false if the next message of the flow from RabbitMQ's copy must wait, because that copy has other consumers and
 * Warren's has none, or has got its batch. A single message that fills the lane does not wait for a batch. */
bool handover_admits(const struct known_queue *q);

/* --- keeping.c --- */

/* Decides whether Warren's queue is to outlive its last consumer, or to be released. */
void keeping_steer(struct known_queue *q);
/* Runs the flow from Warren's copy of a queue for which queue_is_shared() holds. */
void keeping_steer_flow(struct known_queue *q);

/* --- exchanges.c --- */

/* Returns true if the broker has the exchange, as far as the link knows. */
bool exchange_is_present(const struct known_exchange *e, enum migration_side side);
/* Declares the exchange of a new binding of Warren on RabbitMQ if necessary. Returns false until that is done. */
bool exchange_require(const struct known_binding *b);

/* --- counts.c --- */

/* Asks the broker whether it has the queue, and for its messages and consumers, unless it has been asked, or
 * lists the queue as down. */
void count_queue(struct queue_side *s, bool is_urgent);
/* The same if the last request is older than `periods` times the usual interval. */
void count_queue_if_due(struct queue_side *s, unsigned periods);
/* Counts both copies of a short queue many times a second while its readers may be changing brokers. The copy that loses
 * its readers would otherwise reach its limit before the link empties it. */
void count_watch(struct known_queue *q);
/* Returns true while count_watch() does so. */
bool count_is_watched(const struct known_queue *q);
/* Records how many queues the link is watching. */
void count_set_watched_queues(struct migration *m, size_t queues);
/* Returns the time between two such counts. The links of a node that watch queues divide MIGRATION_COUNTS_PER_S equally. */
uint64_t count_watch_period_ms(const struct migration *m);
/* Returns true if the queue's counts are recent, and were taken after `after_ms`. */
bool count_is_fresh(const struct queue_side *s, uint64_t after_ms);
/* Records counts, which exclude the link's own consumer. */
void count_record(struct queue_side *s, uint64_t ready, uint32_t consumers, uint64_t at_ms);

/* --- expiry.c --- */

/* Notes whether applications use the queue, and renews the copies that must not expire yet. */
void expiry_steer(struct known_queue *q);
/* Returns true if this copy is to expire. The link must then neither count it on its own account nor consume from it. */
bool expiry_is_awaited(const struct queue_side *s);

/* --- pairs.c --- */

/* Starts and stops the flows between the two queues of a name, and requests the counts that this needs. */
void pair_steer(struct known_queue *q);
/* Destroys a flow that has been idle for a while, and clears the pointer. It may be NULL already. */
void pair_retire_flow(struct flow **f, uint64_t now_ms);

/* --- proxies.c --- */

/* Returns true if the proxy at `s` exists, and otherwise declares it. */
bool proxy_require(struct queue_side *s);
/* Empties the proxy at `s` into the other broker's queue, or deletes it once that queue is gone. */
void proxy_steer(struct queue_side *s);
/* Gives a proxy the binding if it needs it, or takes it away. Returns true if there is nothing left to do. */
bool proxy_steer_binding(struct binding_side *s);
/* Gives Warren's queue a binding that only RabbitMQ's has, if that is possible now. */
void proxy_inherit_binding(struct known_binding *b);
/* Returns true if the exchange of migration_exchange_name() has been bound since `after_ms`, and otherwise sees to that. */
bool proxy_require_exchange(struct known_queue *q, uint64_t after_ms);

/* --- proxy_pace.c --- */

/* Returns true if the next message of the proxy at `s` may go to its queue now. Otherwise ask again in each turn. */
bool proxy_admit(struct queue_side *s);

/* --- pipelining.c --- */

/* Decides whether a flow to RabbitMQ may publish without waiting for confirms, and makes the counts for that. */
void pipelining_steer(struct flow *f);
/* Call it before the outbox's flow gets a message for `queue`. */
void pipelining_note_outbox_message(struct flow *f, struct slice queue);

/* --- room.c --- */

/* Decides whether the flow may publish only into counted room. Call it before the flow gets a message. */
void room_prepare(struct flow *f);
/* Makes the counts for such flows, lets them publish, and calls pipelining_steer() for all flows to RabbitMQ. Call it
 * before and after the step of the lanes. */
void room_steer(struct migration *m);
/* Returns true if the flow waits because its queue is full. */
bool room_is_lacking(const struct flow *f);

/* --- replies.c --- */

/* Returns false if a request that leaves the queue `from` has to wait. Otherwise sets `replacement`, which may borrow
 * `storage`, if the reply needs another address. */
bool reply_prepare(const struct queue_side *from, struct slice reply_to, uint64_t arrived_ms,
                   struct migration_name *storage, struct slice *replacement);

/* --- messages.c --- */

lane_address migration_address;

/* --- homes.c --- */

/* Reads what migration_homes() has written. `text` may be NULL. */
void homes_load(struct migration *m, const char *text);
/* Sets the home of a queue that Warren lists for the first time. */
void homes_restore(struct migration *m, struct known_queue *q);
void homes_close(struct migration *m);

#endif
