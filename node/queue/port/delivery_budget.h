/* Bounds the memory of the deliveries that a shard's clients have not read yet.
 *
 * A port with consumers reserves its delivery window (node/queue/machine/window.h) before its Raft group can use it, so
 * messages for a client that does not read stay on disk. A window grows while its client reads all of it, and shrinks
 * while it is idle and memory is short. Every port keeps a small window for small messages.
 *
 * A part of the budget is only for clients that have shown that they read. A message that exceeds its window claims memory
 * (base/memory_claim.h), and a large body counts once, in the shard's pool (node/queue/client/output_pool.h).
 *
 * A queue that is about to lose messages delivers them beyond the window. If the budget has no room, the port declines
 * them: they stay unacknowledged in their queue, and the port later asks for them with a HELLO, as if they had been lost.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_PORT_DELIVERY_BUDGET_H
#define WARREN_NODE_QUEUE_PORT_DELIVERY_BUDGET_H

#include <stdbool.h>
#include <stdint.h>

struct broker;
struct effect;
struct port;
struct question;

void delivery_budget_open(struct broker *b);
void delivery_budget_close(struct broker *b);
/* Derives the budget from the node's memory watermark in bytes. 0 means that there is none. */
void delivery_budget_set_watermark(struct broker *b, uint64_t watermark);
/* For simulations, whose messages are small: sets the budget itself. */
void delivery_budget_set_bytes(struct broker *b, uint64_t bytes);
/* Shrinks the windows that are idle, or whose memory others wait for. */
void delivery_budget_tick(struct broker *b);

/* Reserves the port's window. Call it before each consumer is attached. */
void delivery_window_open(struct port *p);
/* Releases it, if the port has one. */
void delivery_window_close(struct port *p);
/* The next four need a port with a window. Call this one when it has taken a delivery, its client has read some, or its
 * commands have been applied. */
void delivery_window_update(struct port *p);
/* The next message needs a window of this size. */
void delivery_window_request(struct port *p, uint32_t bytes);
/* So many bytes of the delivery in hand go to the pool. */
void delivery_window_note_pooled(struct port *p, uint64_t bytes);
/* Returns false if the port must ignore this delivery, which it does not have yet. */
bool delivery_window_accepts(struct port *p, const struct effect *delivery);
/* Returns true until the port has got all deliveries that it has declined. No reply may pass them; the leader repeats it. */
bool delivery_window_has_declined(const struct port *p);

/* Returns the size of an unread message for which the port holds a claim, or 0. */
uint64_t delivery_window_claimed_bytes(const struct port *p);

/* Returns true if basic.get needs a reservation for a large message. */
bool delivery_get_must_reserve(const struct broker *b);
/* Repeats the request when a message of this size has room. */
void delivery_get_reserve(struct question *q, uint32_t bytes);
/* Returns true until then, and for any request whose reply is behind declined deliveries. */
bool delivery_get_waits(const struct question *q);
/* Releases the request's reservation, if it has one. */
void delivery_get_release(struct question *q);

#endif
