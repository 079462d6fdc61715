/* Changes the absolute expiry time of a message, as ActiveMQ does for a dead letter or a scheduled message. Pure; any thread. */
#ifndef WARREN_NODE_AMQP10_EXPIRY_H
#define WARREN_NODE_AMQP10_EXPIRY_H

#include "node/formats/amqp10/content.h"

/* The application property that keeps the time, in milliseconds since 1970. */
#define AMQP10_ORIGINAL_EXPIRATION "originalExpiration"

/* Moves the expiry time to AMQP10_ORIGINAL_EXPIRATION, unless that property has an earlier value. The properties and the
 * envelope of `content` then borrow from `space`, which must be empty. Returns false, and changes nothing, if the message
 * has no expiry time, or has a footer, which may hold a signature. */
bool amqp10_expiry_clear(struct amqp10_content *content, struct buf *space);

/* Appends the properties `section` of a message, with its expiry time, if it has one, so much later. With UINT64_MAX, it
 * has none any more. */
void amqp10_expiry_put_later(struct buf *out, struct slice section, uint64_t delay_ms);

#endif
