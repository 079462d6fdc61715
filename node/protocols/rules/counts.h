/* A channel's counters for each exchange and each queue, for metrics. Objects beyond the limits below get no counters
 * of their own, but struct session_stats still includes their messages.
 *
 * Thread: the session's. Lifetime: a zeroed struct .. counts_close(). */
#ifndef WARREN_NODE_RULES_COUNTS_H
#define WARREN_NODE_RULES_COUNTS_H

#include "base/map.h"
#include "node/queue/client/session.h"
#include "node/queue/client/use_index.h"
#include "router/route.h"

enum {
    COUNTS_EXCHANGES_MAX = 1024, /* of a channel, and of all the closed ones of a connection */
    COUNTS_ROUTED_MAX = 4096,    /* queues of one of these exchanges */
    COUNTS_QUEUES_MAX = 1024,    /* that a channel takes messages from */
};

struct exchange_count {
    struct session_exchange_counts counts;
    struct session_routed *routed; /* one for each queue that got messages from it */
    size_t routed_count, routed_capacity, hint;
    struct map_u64 places; /* queue -> its struct session_routed's number + 1 */
    struct use use;        /* It lists the session under the exchange. */
    uint16_t number;       /* from 1 */
    uint8_t name_size;
    uint8_t name[];
};

struct counts {
    struct map_str exchanges; /* struct exchange_count by name */
    struct exchange_count **by_number;
    size_t by_number_capacity;
    struct exchange_count *last; /* that a message went to */
    struct session_queue_counts *queues;
    size_t queue_count, queue_capacity;
};

/* Frees the counters and leaves the struct zeroed. */
void counts_close(struct counts *c);

/* Counts a published message. Returns the exchange's number, from 1, or 0 if there are too many exchanges. */
uint16_t counts_published(struct counts *c, struct slice exchange, const struct route *route);

/* Returns the counters of the exchange with this number, or NULL for 0. */
struct session_exchange_counts *counts_exchange(struct counts *c, uint16_t number);

/* Returns the number of a queue, from 1, or 0 if there are too many queues. */
uint16_t counts_number(struct counts *c, uint64_t queue);

/* Returns the counters of the queue with this number, or NULL for 0. */
struct session_queue_counts *counts_queue(struct counts *c, uint16_t number);

/* Adds the exchange counters of a closing channel to `to`. */
void counts_keep(struct counts *to, const struct counts *from);

/* Walks the exchanges. Start with *cursor = 0. Returns false at the end. `info` borrows from `c`. */
bool counts_next_exchange(const struct counts *c, size_t *cursor, struct session_exchange_info *info);

#endif
