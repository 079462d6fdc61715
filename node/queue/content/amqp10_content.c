#include "node/queue/content/amqp10_content.h"

#include "node/formats/amqp10/annotate.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/envelope.h"
#include "node/formats/amqp10/received.h"
#include "node/formats/message/table.h"

/* Converts the annotations to the items of an AMQP 1.0 map. */
static void put_items(struct buf *items, struct slice annotations)
{
    for (struct reader r = reader_of(annotations); reader_left(&r) && !r.failed;) {
        amqp10_put_symbol(items, reader_counted(&r));
        buf_put_slice(items, reader_counted(&r));
    }
}

bool content_annotate(struct content *content, struct slice annotations, struct buf *merged)
{
    struct amqp10_content c = {.properties = content->properties, .body = content->body, .envelope = content->envelope};
    struct buf items = {0};
    put_items(&items, annotations);
    bool is_changed = amqp10_annotate(&c, buf_slice(&items), CONTENT_ANNOTATED_BYTES_MAX, merged);
    buf_close(&items);
    content->properties = c.properties;
    content->envelope = c.envelope;
    return is_changed;
}

void content_keep_bare_message(struct content *content, const struct log_message *message, struct buf *envelope)
{
    struct amqp10_content c = {content->exchange, content->routing_key, content->properties, content->body};
    struct amqp10_message m;
    /* Only an entry that was converted from another protocol has its original properties beside it. */
    if (message->is_content || message->original.data || !amqp10_message_read(message->bytes, &m)) return;
    buf_clear(envelope);
    amqp10_content_put(envelope, &c);
    if (slice_equal(buf_slice(envelope), message->bytes)) return;
    buf_clear(envelope);
    amqp10_envelope_put(envelope, &m);
    content->envelope = buf_slice(envelope);
}

/* The body of a JMS text message can also be null. */
static bool read_text(struct slice body, struct slice headers, const char *which, struct slice *text)
{
    enum { JMS_TEXT_MESSAGE = 5 };
    struct reader r = reader_of(body);
    struct amqp10_value v;
    int64_t type;
    bool is_jms = amqp_table_find_integer(headers, "x-opt-jms-msg-type", &type) && type == JMS_TEXT_MESSAGE;
    if (strcmp(which, "all") != 0 && (!is_jms || strcmp(which, "jms") != 0)) return false;
    if (!amqp10_next(&r, &v) || reader_left(&r) || amqp10_section_of(&v) != AMQP10_ONE_VALUE) return false;
    *text = v.type == AMQP10_STRING ? v.bytes : slice_str("");
    return !v.described_twice && (v.type == AMQP10_STRING || (is_jms && v.type == AMQP10_NULL));
}

bool content_unwrap_text(struct content *content, const char *which, struct buf *properties)
{
    struct amqp_properties p;
    struct slice text;
    struct reader flags = reader_of(content->properties);
    if (!(reader_be16(&flags) & AMQP_HAS_TYPE) || amqp_properties_decode(content->properties, &p)) return false;
    if (!slice_is(p.type, ENCODED_BODY_TYPE) || !read_text(content->body, p.headers, which ? which : "jms", &text))
        return false;
    if (!p.content_type.size) p.content_type = slice_str("text/plain;charset=utf-8");
    p.flags = (p.flags & ~AMQP_HAS_TYPE) | AMQP_HAS_CONTENT_TYPE;
    buf_clear(properties);
    amqp_properties_encode(properties, &p);
    content->properties = buf_slice(properties);
    content->body = text;
    content->envelope = (struct slice){0};
    return true;
}

static bool has_same_user(const struct amqp_properties_brief *a, const struct amqp_properties_brief *b)
{
    if ((a->flags ^ b->flags) & AMQP_HAS_USER_ID) return false;
    return !(a->flags & AMQP_HAS_USER_ID) || slice_equal(a->user_id, b->user_id);
}

bool content_envelope_is_valid(const struct content *content)
{
    struct amqp10_envelope envelope;
    struct amqp_properties_brief brief;
    if (!amqp10_envelope_read(content->envelope, content->body.size, &envelope)) return false;
    if (!amqp10_is_valid(envelope.annotations) || amqp_properties_brief(content->properties, &brief)) return false;
    if (!envelope.pieces.size) return true;

    struct amqp10_received received = {0};
    struct buf message = {0};
    amqp10_put_descriptor(&message,
                          AMQP10_MESSAGE_ANNOTATIONS); /* The pieces must not have this section or an earlier one. */
    amqp10_close(&message, amqp10_open_map(&message), 0);
    amqp10_envelope_put_bare(&message, &envelope, content->body);
    bool is_valid = amqp10_receive(&received, buf_slice(&message)) == AMQP10_RECEIVED &&
                    slice_equal(received.body, content->body) && has_same_user(&brief, &received.brief);
    amqp10_received_close(&received);
    buf_close(&message);
    return is_valid;
}
