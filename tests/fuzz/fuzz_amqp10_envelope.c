// room: node_protocols_common
/* The stored form of AMQP 1.0 messages. The input is used as a message, whose bare message must come back unchanged, as
 * the annotations of an outcome, as an imported envelope, and as the properties of another protocol. */
#include "node/formats/amqp10/content.h"
#include "node/formats/amqp10/delay.h"
#include "node/formats/amqp10/expiry.h"
#include "node/formats/amqp10/received.h"
#include "node/protocols/common/amqp10_delivery.h"
#include "node/queue/content/amqp10_content.h"

/* Tables may be nested one level deeper than the reader of AMQP 1.0 follows, so only `bare` is required to parse. */
static void check_delivery(const struct content *content, const struct slice *bare)
{
    struct buf out = {0};
    amqp10_delivery_put(&out, &(struct session_delivery){.content = *content});
    CHECK(!bare ||
          (out.size >= bare->size && slice_equal(slice_of(out.data + out.size - bare->size, bare->size), *bare)));
    buf_close(&out);
}

static void check_annotated(struct content content, struct slice items, const struct slice *bare)
{
    struct buf annotations = {0}, merged = {0};
    struct amqp_properties p;
    if (!amqp10_delivery_convert_annotations(&annotations, items)) {
        content_annotate(&content, buf_slice(&annotations), &merged);
        CHECK(amqp_properties_decode(content.properties, &p) == 0);
        check_delivery(&content, bare);
    }
    buf_close(&annotations);
    buf_close(&merged);
}

static void check_expiry(struct content content)
{
    struct buf space = {0}, unused = {0};
    struct amqp10_content parts = {.properties = content.properties, .body = content.body, .envelope = content.envelope};
    if (amqp10_expiry_clear(&parts, &space)) {
        content.properties = parts.properties;
        content.envelope = parts.envelope;
        check_delivery(&content, NULL);
        CHECK(!amqp10_expiry_clear(&parts, &unused));
    }
    buf_close(&space);
}

static void check_due(struct content content)
{
    struct buf envelope = {0};
    struct amqp10_content parts = {.body = content.body, .envelope = content.envelope};
    amqp10_delay_put_envelope(&envelope, &parts, slice_str("job:1"), slice_str("job"));
    content.envelope = buf_slice(&envelope);
    check_delivery(&content, NULL);
    buf_close(&envelope);
}

static void check_replay(struct slice entry, const struct slice *bare)
{
    struct buf scratch = {0}, envelope = {0}, out = {0};
    struct log_message message = {.bytes = entry};
    struct content content;
    amqp10_delivery_put_from_stream(&out, &message, slice_str("stream"));
    log_message_read(&message, slice_str("stream"), &scratch, &content);
    content_keep_bare_message(&content, &message, &envelope);
    check_delivery(&content, bare);
    buf_close(&scratch);
    buf_close(&envelope);
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct slice bytes = slice_of(data, size), name = slice_str("name");
    struct content plain = {name, name, slice_of("\0\0", 2), slice_str("body")};
    struct amqp10_received r = {0};
    bool is_message = amqp10_receive(&r, bytes) == AMQP10_RECEIVED;
    if (is_message) {
        struct content content = {name, name, r.properties, r.body, .envelope = r.envelope};
        CHECK(size > AMQP10_PROPERTIES_BYTES_MAX / 2 || content_envelope_is_valid(&content));
        check_delivery(&content, &r.message.bare);
        check_annotated(content, r.message.message_annotations, &r.message.bare);
        check_expiry(content);
        check_due(content);
    }
    check_replay(bytes, is_message ? &r.message.bare : NULL);
    amqp10_received_close(&r);

    check_annotated(plain, bytes, NULL);
    check_delivery(&(struct content){name, name, bytes, plain.body}, NULL);
    plain.envelope = bytes;
    content_envelope_is_valid(&plain);
    check_delivery(&plain, NULL);
    check_expiry(plain);
    check_due(plain);
    amqp10_delay_due_ms(bytes);
    return 0;
}
