/* The delay headers (node/formats/message/delay.h) in the annotations and application properties of a message.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_DELAY_H
#define WARREN_NODE_AMQP10_DELAY_H

#include "node/formats/amqp10/content.h"

/* Returns the latest delay_header_due_ms() of an encoded message, or 0 if it is malformed. */
uint64_t amqp10_delay_due_ms(struct slice message);

/* Appends the envelope of a message that is due, without the spent headers. An occurrence gets `message_id` and `job_id`, unless
 * they are empty. The bare message stays as it is if a footer may sign it. Appends nothing if there is no envelope. */
void amqp10_delay_put_envelope(struct buf *out, const struct amqp10_content *content, struct slice message_id, struct slice job_id);

#endif
