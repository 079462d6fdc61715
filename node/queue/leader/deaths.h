/* The x-death header: a list of tables, one for each queue and reason that a message died of, the latest first. Pure.
 *
 * A client that consumes a dead letter may publish it anew with its headers. Its counts go on from there, as in RabbitMQ
 * 3, but what the client sends anew is new: only deaths since then can be a cycle, as in RabbitMQ 4. Since a death moves
 * its entry to the front, those are the first so many: a number that travels with the message where no client sees it, as
 * the first item of its blind copies (docs/internals/formats/command.md). */
#ifndef WARREN_NODE_LEADER_DEATHS_H
#define WARREN_NODE_LEADER_DEATHS_H

#include "node/queue/machine/command.h"

struct death_event {
    struct slice queue;
    const char *reason;
    const struct content *message; /* as it was in that queue */
    struct slice headers;          /* its */
    struct slice expiration;       /* empty: none */
    uint64_t clock_ms;
};

/* Appends the header to a table, with this death counted in. `recent`: how many entries are since the client published
 * the message; returns how many are from here on. */
uint64_t deaths_put(struct buf *table, const struct death_event *e, uint64_t recent);

/* Returns the queue of the latest death, which borrows from `headers`. It is empty if there is none. */
struct slice deaths_latest_queue(struct slice headers);

/* What `copies` (struct content, bcc) say of it; 0: nothing. */
uint64_t deaths_recent(struct slice copies);
/* The copies of a dead letter: those of the original, if they still count, behind the number. */
void deaths_put_copies(struct buf *copies, uint64_t recent, struct slice original);
/* The copies without the number, for a message whose deaths so far no longer count towards a cycle. */
struct slice deaths_without_recent(struct slice copies);

/* It has been in this queue since a client published it, and nobody has rejected it on the way round: it would go round
 * for ever. */
bool deaths_are_cycle(struct slice headers, uint64_t recent, struct slice queue);

#endif
