/* How far the consumers of a group have fallen behind its publishers, and whether those should wait a moment.
 *
 * At full load both sides send a window and wait for a commit. A consumer whose acks miss an entry has lost a round, and with
 * an equal window it never makes that up: the backlog grows though nobody is slow, and has to be written twice. So publishers
 * skip a round then. They do not wait for consumers that are slow, since that is what a queue is for.
 *
 * Thread: the group's shard. Lifetime: a plain value that begins as zeros. */
#ifndef WARREN_NODE_LEADER_LAG_H
#define WARREN_NODE_LEADER_LAG_H

#include <stdbool.h>
#include <stdint.h>

enum {
    LAG_MESSAGES_MAX = 2048,  /* that consumers may be behind: two usual windows */
    LAG_SPAN_MS = 100,        /* speeds are compared over so long ... */
    LAG_WAIT_MAX_MS = 40,     /* ... and publishers wait for so much of it at most */
    LAG_DELIVERED_MIN = 2048, /* in a span, by consumers that are worth waiting for ... */
    LAG_PERCENT_MIN = 70,     /* ... who also took so much of what came */
};

/* Messages that came to queues with consumers, and deliveries; both only rise. Here and in the constants above, a large
 * message counts as several (queue_machine_traffic()). */
struct lag_counts {
    uint64_t came, delivered;
};

struct lag {
    struct lag_counts last, at_span; /* at the last call, and when this span began */
    uint64_t last_ms, span_ms;
    uint64_t behind;       /* messages */
    uint64_t wait_left_ms; /* in this span */
    bool caught_up;        /* at some moment of it */
};

/* The leader calls it after each entry, and in each turn while somebody waits. */
void lag_note(struct lag *l, struct lag_counts counts, uint64_t now_ms);
/* Batches of publishers should wait. */
bool lag_holds(const struct lag *l);

#endif
