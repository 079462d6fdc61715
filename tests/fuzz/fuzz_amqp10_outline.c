// room: node_sites_links_bridge
/* The outline of an AMQP 1.0 message that lies in blocks. The first byte of the input is the size of the blocks. For a valid
 * message, the outline and the edited blocks must agree with the parser of whole messages. */
#include "base/check.h"
#include "base/u64.h"
#include "node/sites/links/bridge/amqp10_outline.h"

enum { LONG_DESCRIPTOR_BYTES = 1000 }; /* The outline refuses a section whose start is longer than about this. */

static void fill(struct block_queue *blocks, struct block_store *store, struct slice bytes, size_t block_size)
{
    for (size_t at = 0; at < bytes.size; at += block_size)
        block_queue_put(blocks, store, slice_of(bytes.data + at, u64_min(block_size, bytes.size - at)));
}

/* Empties the blocks. `expected` is NULL for an invalid message. */
static void check_blocks(struct block_queue *blocks, const struct slice *expected)
{
    struct buf bytes = {0};
    while (blocks->size) CHECK(block_queue_take(blocks, &bytes));
    CHECK(!expected || slice_equal(buf_slice(&bytes), *expected));
    buf_close(&bytes);
}

static struct slice content_of(const struct amqp10_message *m, struct buf *scratch)
{
    struct reader r = reader_of(m->body);
    if (m->body_section != AMQP10_DATA) return m->body;
    for (struct slice data; amqp10_data_next(&r, &data);) buf_put_slice(scratch, data);
    return buf_slice(scratch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 2) return 0;
    struct slice bytes = slice_of(data + 1, size - 1);
    struct block_store store = {.bytes_max = UINT64_MAX, .message_max = UINT64_MAX};
    struct block_queue blocks = {0};
    struct amqp10_outline outline = {0};
    struct amqp10_message whole;
    struct buf scratch = {0};
    bool is_valid = amqp10_message_read(bytes, &whole);
    fill(&blocks, &store, bytes, data[0] + 1U);
    if (amqp10_outline_read(&outline, &blocks)) {
        CHECK(!is_valid || size > LONG_DESCRIPTOR_BYTES);
    } else {
        struct slice rest = slice_of(bytes.data + outline.head_size, bytes.size - outline.head_size);
        struct slice content = is_valid ? content_of(&whole, &scratch) : rest;
        CHECK(!is_valid || outline.body_section == whole.body_section);
        amqp10_outline_remove_head(&outline, &blocks);
        check_blocks(&blocks, &rest);
        fill(&blocks, &store, bytes, data[0] + 1U);
        amqp10_outline_keep_content(&outline, &blocks);
        check_blocks(&blocks, is_valid ? &content : NULL);
    }
    block_queue_close(&blocks);
    CHECK(!store.bytes);
    buf_close(&outline.message);
    buf_close(&scratch);
    return 0;
}
