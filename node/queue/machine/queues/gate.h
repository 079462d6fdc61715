/* The gate that every delivery from a queue passes. A pause, `delivery-rate` and `max-unacked` can close it.
 *
 * A queue has a `struct gate` only while it has a rate or `max-unacked`. Used on the thread of the state machine. */
#ifndef WARREN_NODE_QUEUE_QUEUES_GATE_H
#define WARREN_NODE_QUEUE_QUEUES_GATE_H

#include "node/queue/machine/queues/queues.h"

/* Follows a change of the queue's settings. A changed rate keeps the tokens that the old rate has earned. */
void gate_configure(const struct queue_machine *m, struct queue *q);

/* Returns true if the queue may deliver a message now. */
bool gate_is_open(const struct queue *q);

/* Return true if that one limit forbids a delivery now. */
bool gate_lacks_tokens(const struct queue *q);
bool gate_has_max_unacked(const struct queue *q);

/* Takes a token from a queue that has a gate. Call it while the message still counts as ready. */
void gate_note_delivery(struct queue_machine *m, struct queue *q);

/* Call it when a queue with a gate has ready messages but no consumer for them. It sets the timer if one is needed. */
void gate_wait(struct queue_machine *m, struct queue *q);

/* Returns the time at which waiting messages get tokens, or UINT64_MAX if the queue needs no timer for that. */
uint64_t gate_deadline_ms(const struct queue *q);

/* Takes all tokens, because a lost primary cluster may have used them. */
void gate_drain(struct queue_machine *m, struct queue *q);

/* Write and read the token bucket for manifests and digests. There are bytes only if the queue has a rate. */
void gate_encode(const struct queue *q, struct buf *b);
void gate_restore(struct queue *q, struct reader *r);

/* Returns false and fills `err` if an invariant of the gate is broken. */
bool gate_check(const struct queue *q, struct err *err);

#endif
