#include "node/sites/links/bridge/amqp10_outline.h"

#include "node/sites/links/client/block_reader.h"

enum { SECTION_START_MAX = 1024 }; /* A descriptor, a constructor and a size fit. */

/* Constructors (OASIS AMQP 1.0, part 1.6). The upper four bits say how wide a value is. */
enum { DESCRIBED = 0x00, NULL_VALUE = 0x40, LIST_0 = 0x45, SMALL_ULONG = 0x53, BINARY_8 = 0xa0, BINARY_32 = 0xb0 };

struct section {
    unsigned kind; /* enum amqp10_section; 0: The bytes are no section. */
    size_t start_size;
    uint64_t content_size;
};

/* Reads the size that follows a constructor, if there is one. */
static uint64_t read_content_size(struct reader *r, uint8_t code)
{
    unsigned width = code >> 4;
    if (code < NULL_VALUE) reader_fail(r);
    if (width <= NULL_VALUE >> 4) return 0;
    if (code < BINARY_8) return UINT64_C(1) << (width - (SMALL_ULONG >> 4));
    return width % 2 ? reader_be32(r) : reader_u8(r);
}

static struct section peek_section(struct block_reader *blocks)
{
    struct slice start = block_reader_peek(blocks, SECTION_START_MAX);
    struct reader r = reader_of(start);
    struct amqp10_value name;
    if (reader_u8(&r) != DESCRIBED || !amqp10_next(&r, &name)) return (struct section){0};
    struct amqp10_value described = {.described = name.type == AMQP10_ULONG || name.type == AMQP10_SYMBOL};
    if (name.type == AMQP10_ULONG) described.descriptor = name.number;
    else described.symbol = name.bytes;
    struct section s = {.kind = amqp10_section_of(&described)};
    uint8_t code = reader_u8(&r);
    for (unsigned depth = 1; s.kind == AMQP10_ONE_VALUE && code == DESCRIBED && depth < AMQP10_DEPTH_MAX; depth++)
        code = amqp10_next(&r, &name) ? reader_u8(&r) : DESCRIBED;
    s.content_size = read_content_size(&r, code);
    s.start_size = start.size - reader_left(&r);
    if (r.failed || s.start_size + s.content_size > block_reader_left(blocks)) return (struct section){0};
    return s.kind != AMQP10_DATA || code == BINARY_8 || code == BINARY_32 ? s : (struct section){0};
}

static void skip(struct block_reader *r, uint64_t size)
{
    block_reader_pass(r, size, NULL, NULL, NULL);
}

static const char *read_sections(struct amqp10_outline *o, struct block_reader *r, uint64_t head_max)
{
    for (unsigned last = 0, count = 0; block_reader_left(r); count++) {
        struct section s = peek_section(r);
        uint64_t size = s.start_size + s.content_size;
        bool is_body = s.kind >= AMQP10_DATA && s.kind <= AMQP10_ONE_VALUE;
        bool repeats = s.kind == last && (last == AMQP10_DATA || last == AMQP10_SEQUENCE);
        if (!repeats && (s.kind <= last || (is_body && o->body_section))) return AMQP10_INVALID_REASON;
        if (count > AMQP10_CHECKED_VALUES_MAX) return AMQP10_INVALID_REASON;
        last = s.kind;
        if (is_body) {
            o->body_section = (uint8_t)s.kind;
            o->body_size += size;
        }
        if (s.kind >= AMQP10_DATA) {
            skip(r, size);
            continue;
        }
        if (o->message.size + size > head_max) return "its annotations and properties exceed the memory of the links";
        for (struct slice part; (part = block_reader_next(r, size)).size; size -= part.size)
            buf_put_slice(&o->message, part);
    }
    return NULL;
}

const char *amqp10_outline_read(struct amqp10_outline *outline, struct block_queue *blocks)
{
    struct block_reader r;
    block_reader_open(&r, blocks);
    const char *obstacle = read_sections(outline, &r, block_store_headers_max(block_queue_store(blocks)));
    block_reader_close(&r);
    outline->head_size = outline->message.size;
    buf_put_slice(&outline->message, amqp10_outline_empty_body(outline->body_section));
    return obstacle;
}

/* Keeps `size` bytes behind the head. The old blocks are freed as the new ones are made. */
static void keep(const struct amqp10_outline *outline, struct block_queue *blocks, uint64_t size, bool unwraps_data)
{
    struct block_store *store = block_queue_store(blocks);
    struct block_reader r;
    struct buf tail = {0};
    block_reader_open(&r, blocks);
    while (blocks->size) block_queue_pass(blocks, NULL);
    skip(&r, outline->head_size);
    if (!unwraps_data) block_reader_pass(&r, size, store, blocks, &tail);
    for (struct section s; unwraps_data && (s = peek_section(&r)).kind == AMQP10_DATA;) {
        skip(&r, s.start_size);
        block_reader_pass(&r, s.content_size, store, blocks, &tail);
    }
    block_queue_put(blocks, store, buf_slice(&tail));
    buf_close(&tail);
    block_reader_close(&r);
}

void amqp10_outline_remove_head(const struct amqp10_outline *outline, struct block_queue *blocks)
{
    keep(outline, blocks, blocks->size - outline->head_size, false);
}

void amqp10_outline_keep_content(const struct amqp10_outline *outline, struct block_queue *blocks)
{
    keep(outline, blocks, outline->body_size, outline->body_section == AMQP10_DATA);
}

struct slice amqp10_outline_empty_body(uint8_t body_section)
{
    static const uint8_t data[] = {DESCRIBED, SMALL_ULONG, AMQP10_DATA, BINARY_8, 0};
    static const uint8_t sequence[] = {DESCRIBED, SMALL_ULONG, AMQP10_SEQUENCE, LIST_0};
    static const uint8_t value[] = {DESCRIBED, SMALL_ULONG, AMQP10_ONE_VALUE, NULL_VALUE};
    if (body_section == AMQP10_DATA) return slice_of(data, sizeof data);
    if (body_section == AMQP10_SEQUENCE) return slice_of(sequence, sizeof sequence);
    return slice_of(value, body_section ? sizeof value : 0);
}

void amqp10_outline_put_data_start(struct buf *b, uint32_t size)
{
    amqp10_put_descriptor(b, AMQP10_DATA);
    buf_put_u8(b, BINARY_32);
    buf_put_be32(b, size);
}
