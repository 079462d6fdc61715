/* Translates the swarm's queues, policies and messages to AMQP and JSON, and back. */
#ifndef WARREN_TESTS_SIM_SWARM_WIRE_H
#define WARREN_TESTS_SIM_SWARM_WIRE_H

#include "base/buf.h"
#include "tests/sim/swarm/history.h"

/* These append frames to `out`. */
void wire_put_queue_declare(struct buf *out, uint16_t channel, const struct plan *plan, unsigned queue);
void wire_put_exchange_declare(struct buf *out, uint16_t channel, enum exchange_kind exchange);
void wire_put_bind(struct buf *out, uint16_t channel, enum exchange_kind exchange, unsigned queue,
                   const char *selector);
void wire_put_message(struct buf *out, uint16_t channel, const struct message *message, uint32_t frame_max);
void wire_put_content(struct buf *out, uint16_t channel, struct slice body);
void wire_put_expiring(struct buf *out, uint16_t channel, struct slice body, const char *expiration);
void wire_put_decision(struct buf *out, uint16_t channel, const struct message *half_message);

/* Appends the JSON value of the queue's policy. Returns false, and appends nothing, if the policy sets nothing. */
bool wire_put_policy(struct buf *out, unsigned queue, const struct settings *policy, enum tracing tracing, bool combines);
/* Appends the arguments of the queue, with `settings` in place of those of its plan. */
void wire_put_queue_arguments(struct buf *table, const struct queue_plan *q, const struct settings *settings);

struct slice wire_client_properties(struct buf *storage);

/* Returns the message with exactly this body, or NULL. */
struct message *wire_read_body(const struct history *h, struct slice body);
/* Fills in what the headers say of deaths and requeues. Returns true for the status check of a half message. */
bool wire_read_properties(struct slice properties, struct delivery *delivery);
unsigned wire_queue_of(struct slice name);

#endif
