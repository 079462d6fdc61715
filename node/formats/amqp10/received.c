#include "node/formats/amqp10/received.h"

#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/amqp10/types.h"

enum { BUFFER_KEPT_MAX = 1 << 20 }; /* bytes that a buffer keeps for the next message */

static enum amqp10_receive_result refuse(struct amqp10_received *received, enum amqp10_receive_result result,
                                         const char *error)
{
    amqp10_received_close(received);
    received->error = error;
    return result;
}

/* Returns false if the user-id would be missing from the converted properties, where the broker checks it. */
static bool read_properties(struct amqp10_received *received)
{
    struct reader r = reader_of(received->message.properties);
    struct amqp10_value v;
    received->to = received->subject = (struct slice){0};
    for (unsigned i = 0; i <= AMQP10_SUBJECT && amqp10_next(&r, &v); i++) {
        bool is_name = (v.type == AMQP10_BINARY || amqp10_is_text(&v)) && v.bytes.size <= UINT8_MAX;
        if (i == AMQP10_USER_ID && v.type != AMQP10_NULL && !is_name) return false;
        if (i == AMQP10_TO && amqp10_is_text(&v)) received->to = v.bytes;
        if (i == AMQP10_SUBJECT && amqp10_is_text(&v)) received->subject = v.bytes;
    }
    return true;
}

static bool are_routing_keys(const struct amqp10_value *list)
{
    struct amqp10_value key;
    if (list->type != AMQP10_LIST) return false;
    for (struct reader r = reader_of(list->bytes); amqp10_next(&r, &key);)
        if (key.type != AMQP10_STRING || key.bytes.size > UINT8_MAX) return false;
    return true;
}

static bool has_valid_cc(struct slice annotations)
{
    struct amqp10_value key, value;
    for (struct reader r = reader_of(annotations); amqp10_next(&r, &key) && amqp10_next(&r, &value);) {
        bool has_bytes = key.type == AMQP10_BINARY || amqp10_is_text(&key);
        if (!has_bytes) continue;
        if (slice_is(key.bytes, "CC") || slice_is(key.bytes, "BCC")) return false; /* These would route, too. */
        if (slice_is(key.bytes, ANNOTATION_CC) && !are_routing_keys(&value)) return false;
    }
    return true;
}

enum amqp10_receive_result amqp10_receive(struct amqp10_received *received, struct slice bytes)
{
    static const char too_large[] = "the annotations and properties of the message are larger than 112 KiB";
    const struct amqp10_message *m = &received->message;
    struct amqp10_content content;
    if (received->converted.capacity + received->encoded.capacity > BUFFER_KEPT_MAX) amqp10_received_close(received);
    if (!amqp10_message_read(bytes, &received->message))
        return refuse(received, AMQP10_RECEIVE_MALFORMED, "the sections of the message cannot be decoded");
    if (bytes.size - m->body.size > AMQP10_PROPERTIES_BYTES_MAX)
        return refuse(received, AMQP10_RECEIVE_TOO_LARGE, too_large);
    if (!read_properties(received))
        return refuse(received, AMQP10_RECEIVE_INVALID_FIELD, "user-id must be a binary of at most 255 bytes");
    if (!has_valid_cc(m->message_annotations))
        return refuse(received, AMQP10_RECEIVE_INVALID_FIELD,
                      "further routing keys must be given in the annotation 'x-cc', as a list of strings of at most "
                      "255 bytes");
    amqp10_content_convert(m, &received->converted, &content);
    if (content.properties.size > AMQP10_PROPERTIES_BYTES_MAX)
        return refuse(received, AMQP10_RECEIVE_TOO_LARGE, too_large);
    if (amqp_properties_brief(content.properties, &received->brief))
        return refuse(received, AMQP10_RECEIVE_INVALID_FIELD, "an annotation or a property is nested too deeply");
    buf_clear(&received->encoded);
    amqp10_envelope_put(&received->encoded, m);
    received->properties = content.properties;
    received->body = content.body.size ? content.body : slice_str("");
    received->envelope = buf_slice(&received->encoded);
    received->error = NULL;
    return AMQP10_RECEIVED;
}

void amqp10_received_close(struct amqp10_received *received)
{
    buf_close(&received->converted);
    buf_close(&received->encoded);
}
