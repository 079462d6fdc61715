/* Changes to the envelope of a stored message (node/formats/amqp10/envelope.h), for the parts of the broker that move messages.
 *
 * Pure; any thread. A changed content borrows from the buffer that it was given, which is cleared first. */
#ifndef WARREN_NODE_PROTOCOL_AMQP10_CONTENT_H
#define WARREN_NODE_PROTOCOL_AMQP10_CONTENT_H

#include "node/queue/content/log_line.h"

/* Properties and annotations of this size still leave room in an AMQP 0-9-1 frame for the dead-letter history. */
enum { CONTENT_ANNOTATED_BYTES_MAX = 124 << 10 };

/* Merges annotations that consumers have added (node/queue/machine/annotations.h) into the envelope and the headers. Those that
 * the broker sets itself, such as x-exchange and x-opt-deaths, are ignored. Returns false and changes nothing if the
 * result would exceed CONTENT_ANNOTATED_BYTES_MAX, or be nested too deeply for a field table. */
bool content_annotate(struct content *content, struct slice annotations, struct buf *merged);

/* Gives `content`, which log_message_read() has made of `message`, an envelope if it would lose anything without one. */
void content_keep_bare_message(struct content *content, const struct log_message *message, struct buf *envelope);

/* Unwraps a body that is one AMQP 1.0 string, for a consumer without AMQP's types. `which` is session_settings.text_bodies.
 * The content loses its envelope, and has a content type afterwards. Returns false if it has changed nothing. */
bool content_unwrap_text(struct content *content, const char *which, struct buf *properties);

/* Checks an envelope that comes from outside. With the body it must make a valid message, whose user-id is the one in
 * the properties. */
bool content_envelope_is_valid(const struct content *content);

#endif
