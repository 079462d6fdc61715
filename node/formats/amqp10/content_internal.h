/* Names that both ways share. Inside node/formats/amqp10 only. */
#ifndef WARREN_NODE_AMQP10_CONTENT_INTERNAL_H
#define WARREN_NODE_AMQP10_CONTENT_INTERNAL_H

#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/amqp10/table.h"
#include "node/formats/message/properties.h"

#define ANNOTATION_CC "x-cc"
#define ANNOTATION_STREAM_OFFSET "x-stream-offset"
#define ANNOTATION_DELIVERY_COUNT "x-delivery-count"
#define ANNOTATION_EXCHANGE "x-exchange"
#define ANNOTATION_ROUTING_KEY "x-routing-key"
#define ANNOTATION_TYPE "x-basic-type"
#define HEADER_MESSAGE_ID "x-message-id" /* for ids that do not fit into the property */
#define HEADER_CORRELATION_ID "x-correlation-id"
#define HEADER_CREATION_TIME "x-creation-time" /* for a time before 1970 */
#define QUEUE_ADDRESS "/queues/"
#define EXCHANGE_ADDRESS "/exchanges/"
#define ENCODED_BODY_TYPE "amqp-1.0" /* the body is a sequence or a value of AMQP 1.0, encoded */
#define UUID_PREFIX "urn:uuid:"

/* --- content_read.c --- */

/* Like amqp10_content_read(), for a message that is about to be routed: x-cc becomes the header CC, and application
 * properties named CC or BCC are left out. */
void amqp10_content_convert(const struct amqp10_message *m, struct buf *scratch, struct amqp10_content *c);

/* --- content_put.c --- */

/* Returns false unless the message has an expiration that can be the ttl of a header. */
bool amqp10_ttl_read(const struct amqp_properties *p, uint32_t *ttl);

/* Returns true if the body consists of encoded sections, so that its type is not the publisher's. */
bool amqp10_body_is_encoded(const struct amqp_properties *p, struct slice body);

/* Appends the bare message for an AMQP 1.0 consumer of a message from another protocol. */
void amqp10_bare_put(struct buf *b, const struct amqp_properties *p, struct slice exchange, struct slice body);

/* Appends the value of a header. Integers keep their types. Tables become maps, arrays lists, and values without a
 * counterpart null. */
struct amqp_value;
void amqp10_header_value_put(struct buf *b, const struct amqp_value *value);

/* Returns true if a header of this name becomes an annotation. */
bool amqp10_header_is_annotation(struct slice key);

/* --- expiry.c --- */

/* Takes the next section off `sections` if it is the wanted one. */
bool amqp10_take_section(struct slice *sections, unsigned wanted, struct amqp10_value *section);

/* Returns true if the message with this envelope and body has a footer. */
bool amqp10_envelope_has_footer(const struct amqp10_envelope *envelope, struct slice body);

/* --- outgoing.c --- */

/* Returns true for an annotation whose value the broker derives from the properties of a message, which it may have
 * changed since the publish. */
bool amqp10_annotation_is_derived(struct slice key);

/* Returns true if the items of a map have the symbol `key` as a key. */
bool amqp10_annotations_have(struct slice items, struct slice key);

#endif
