/* The consuming side of a backend channel, for every protocol: it attaches consumers with their timeout, counts and
 * tracks deliveries, and batches their settlements.
 *
 * Thread: the session's. Lifetime: a zeroed struct with `publisher` set .. deliveries_close(). Call deliveries_flush() at
 * the end of each turn, before each request to the backend, and before the channel closes. Settle nothing after that.
 * An `outcome` is an enum settle_outcome. */
#ifndef WARREN_NODE_PROTOCOL_DELIVERIES_H
#define WARREN_NODE_PROTOCOL_DELIVERIES_H

#include "node/protocols/common/unacked.h"
#include "node/protocols/rules/arguments.h"
#include "node/protocols/rules/publish.h"

/* Unacknowledged deliveries from streams that a channel tracks although neither prefetch nor a timeout bounds them. */
enum { DELIVERIES_UNBOUNDED_MAX = 65536 };

struct deliveries {
    struct publisher *publisher; /* It has the channel and its counters. */
    struct unacked unacked;
    struct settlement_batch *batches;
    uint32_t open_batches;       /* A bit for each. */
    uint32_t batched;            /* Settlements since the last flush. */
    uint32_t limit;              /* The prefetch of the whole channel; 0: none. */
    uint32_t strictest_prefetch; /* Of the consumers that it has had; 0: none had one. */
    bool is_leaving;             /* deliveries_leave() has been called. */
};

/* Frees the memory that is not in use. */
void deliveries_trim(struct deliveries *d);
/* Frees everything, and settles nothing. */
void deliveries_close(struct deliveries *d);

/* Attaches a consumer with the priority and the timeout in `arguments`, or else with the node's consumer timeout. The
 * backend replies, and reports a timeout with session_consumer_cancelled(). */
void deliveries_attach(struct deliveries *d, uint32_t group, struct command_attach command,
                       const struct consumer_arguments *arguments);
/* Sets the prefetch of the whole channel; 0: none. */
void deliveries_set_limit(struct deliveries *d, uint32_t limit);
/* Says that the client has asked for the coming close of the channel, which then is no failed delivery. */
void deliveries_leave(struct deliveries *d, enum orderly_close kind);

/* Counts and traces a message from `queue` that goes to the client. `counts` is the queue's counts_number(). */
void deliveries_count(struct deliveries *d, const struct session_delivery *delivery, uint64_t queue, uint16_t counts,
                      bool no_ack);
/* Counts the client's acknowledgement of a delivery. */
void deliveries_count_ack(struct deliveries *d, const struct unacked_entry *e);

/* Adds a settlement to its group's batch. Does nothing for the group 0, which stands for a stream. */
void deliveries_settle(struct deliveries *d, uint32_t group, uint64_t dseq, uint8_t outcome);
/* Takes an entry out of `d->unacked`, counts it and settles it. */
void deliveries_finish(struct deliveries *d, struct unacked_entry *e, uint8_t outcome);
/* Hands the batches to the backend. */
void deliveries_flush(struct deliveries *d);

#endif
