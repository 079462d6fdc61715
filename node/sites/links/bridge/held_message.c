#include "node/sites/links/bridge/held_message.h"

#include "base/hash.h"
#include "base/mem.h"
#include "node/formats/amqp10/message.h"
#include "node/sites/links/bridge/headers.h"

enum { SMALL_BODY_MAX = 256, SIZE_CLASS_BITS = 3 };

/* Sizes in one class differ by an eighth at most, and each power of two ends a class. */
static uint64_t size_class(size_t size)
{
    if (size <= SMALL_BODY_MAX) return 0;
    unsigned shift = 63 - (unsigned)__builtin_clzll(size - 1) - SIZE_CLASS_BITS;
    return (size - 1) >> shift << shift;
}

static void inspect(struct held_message *m)
{
    struct amqp_properties_brief brief;
    m->shape = hash_bytes(m->exchange.data, m->exchange.size, size_class(m->body.size));
    if (amqp_properties_brief(m->properties, &brief)) return;
    if (brief.user_id.size) m->shape = hash_bytes(brief.user_id.data, brief.user_id.size, m->shape);
}

struct held_message *held_message_create(const struct amqp_basic_publish *publish, struct slice properties,
                                         struct slice body)
{
    size_t content = publish->exchange.size + publish->routing_key.size + properties.size + body.size;
    struct held_message *m = mem_alloc(sizeof *m + content);
    *m = (struct held_message){.size = sizeof *m + content, .mandatory = publish->mandatory};
    uint8_t *at = m->bytes;
    m->exchange = slice_copy_to(&at, publish->exchange);
    m->routing_key = slice_copy_to(&at, publish->routing_key);
    m->properties = slice_copy_to(&at, properties);
    m->body = m->start = slice_copy_to(&at, body);
    inspect(m);
    return m;
}

void held_message_add_blocks(struct held_message *m, struct block_queue *blocks)
{
    CHECK(!m->blocks.size);
    CHECK(!blocks->is_unreadable);
    m->blocks = *blocks;
    *blocks = (struct block_queue){0};
    m->body = (struct slice){NULL, m->start.size + m->blocks.size};
    m->size += m->blocks.size;
    inspect(m);
}

void held_message_destroy(struct held_message *m)
{
    if (m && m->blocks.size) block_queue_close(&m->blocks);
    mem_free(m);
}

/* `at` points into the message, and `bytes` is no longer than what it replaces. */
static void overwrite(struct held_message *m, const uint8_t *at, struct slice bytes)
{
    memcpy(m->bytes + (at - m->bytes), bytes.data, bytes.size);
}

static const char shown[] = "x-producer-sequence", hidden[] = "x-original-sequence";
_Static_assert(sizeof shown == sizeof hidden, "the header is renamed in place");

static void hide_sequence_in_map(uint8_t *body, struct slice items)
{
    struct amqp10_value key, value;
    for (struct reader r = reader_of(items); amqp10_next(&r, &key) && amqp10_next(&r, &value);)
        if (key.type >= AMQP10_BINARY && key.type <= AMQP10_SYMBOL && slice_is(key.bytes, shown))
            memcpy(body + (key.bytes.data - body), hidden, key.bytes.size);
}

/* The start of a large AMQP 1.0 message ends with its last section before the body, or inside the data section. */
static void hide_sequence_in_body(struct held_message *m)
{
    uint8_t *body = m->bytes + (m->start.data - m->bytes);
    struct amqp10_message sections;
    if (m->properties.size || (!amqp10_message_read(m->start, &sections) && !m->blocks.size)) return;
    hide_sequence_in_map(body, sections.message_annotations);
    hide_sequence_in_map(body, sections.application_properties);
}

uint64_t held_message_publish(const struct held_message *m, struct client *dest, uint16_t channel)
{
    struct amqp_method publish = amqp_method_of(AMQP_BASIC_PUBLISH);
    publish.basic_publish =
        (struct amqp_basic_publish){.exchange = m->exchange, .routing_key = m->routing_key, .mandatory = m->mandatory};
    return client_publish_blocks(dest, channel, &publish, m->properties, m->start, &m->blocks);
}

void held_message_hide_sequence(struct held_message *m)
{
    hide_sequence_in_body(m);
    struct amqp_properties_brief brief;
    struct slice key;
    struct amqp_value value;
    if (amqp_properties_brief(m->properties, &brief)) return;
    for (struct reader r = reader_of(brief.headers); amqp_table_next(&r, &key, &value);)
        if (slice_is(key, shown)) overwrite(m, key.data, slice_str(hidden));
}

static bool is_informative(struct slice key)
{
    return slice_is(key, "x-delivery-count") || slice_is(key, "x-stream-offset") || slice_is(key, "x-shovelled") ||
           slice_is(key, "x-shovelled-timestamp");
}

bool held_message_make_fit(struct held_message *m, size_t properties_max)
{
    struct amqp_properties_brief brief;
    struct buf headers = {0}, properties = {0};
    struct slice key;
    struct amqp_value value;
    if (m->properties.size <= properties_max) return true;
    if (amqp_properties_brief(m->properties, &brief)) return false;
    for (struct reader r = reader_of(brief.headers); amqp_table_next(&r, &key, &value);)
        if (!is_informative(key)) amqp_table_put_value(&headers, key, &value);
    amqp_properties_replace_headers(&properties, m->properties, buf_slice(&headers), 0);
    bool fits = properties.size <= properties_max;
    if (fits) {
        overwrite(m, m->properties.data, buf_slice(&properties));
        m->properties.size = properties.size;
    }
    buf_close(&headers);
    buf_close(&properties);
    return fits;
}
