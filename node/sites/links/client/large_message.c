/* The blocks of large messages (block_queue.h) on their way into and out of a client. */
#include <inttypes.h>

#include "node/sites/links/client/client_internal.h"

void client_use_store(struct client *c, struct block_store *store)
{
    c->store = store;
}

bool client_is_receiving_blocks(const struct client *c)
{
    if (c->amqp10) return client10_is_receiving_blocks(c);
    for (size_t i = 0; i < c->channel_capacity; i++)
        if (c->channels[i] && c->channels[i]->body_start.size) return true;
    return false;
}

bool client_holds_files(const struct client *c)
{
    for (size_t i = 0; i < c->channel_capacity; i++)
        if (c->channels[i] && c->channels[i]->body_start.file_bytes) return true;
    return c->unsent.file_bytes || (c->amqp10 && client10_holds_files(c));
}

bool client_has_lost_blocks(const struct client *c)
{
    return c->has_lost_blocks;
}

uint64_t client_missing_space(const struct client *c)
{
    return c->missing_space;
}

/* --- Receiving --- */

bool client_admit_headers(struct client *c, uint64_t size)
{
    if (!c->store || size <= block_store_headers_max(c->store)) return true;
    c->missing_space = UINT64_MAX;
    client_fail(c, AMQP_CONTENT_TOO_LARGE,
                "the headers of a message have %" PRIu64 " bytes, and the memory of this node allows %" PRIu64
                "; remove the message from the source, and restart the link",
                size, block_store_headers_max(c->store));
    return false;
}

void client_keep_blocks(struct client *c, struct block_queue *blocks, struct buf *tail)
{
    if (!c->store) return;
    block_queue_absorb(blocks, c->store, tail);
    if (blocks->size - blocks->file_bytes <= c->store->message_max) return;
    c->missing_space = blocks->size;
    block_queue_close(blocks);
    client_fail(c, AMQP_CONTENT_TOO_LARGE,
                "a message of more than %" PRIu64 " bytes does not fit in the memory of this node, and no temporary "
                "file can be written; free disk space, or remove the message from the source and restart the link",
                c->store->message_max);
}

struct block_queue client_finish_blocks(struct client *c, struct block_queue *blocks, struct buf *tail)
{
    struct block_queue whole = *blocks;
    *blocks = (struct block_queue){0};
    if (!whole.size) return whole;
    block_queue_put(&whole, c->store, buf_slice(tail));
    buf_clear(tail);
    return whole;
}

/* --- Sending --- */

/* No protocol can withdraw half of a message, so nothing more is sent. */
void client_lose_blocks(struct client *c)
{
    c->has_lost_blocks = true;
    if (c->unsent.is_unreadable) buf_clear(&c->output); /* It would follow the message. */
    block_queue_close(&c->unsent);
    client_fail(c, 0, BLOCK_UNREADABLE_REASON);
}

/* A block's label is the channel whose body frames it becomes. Blocks without one are frames already. */
void client_put_blocks(struct client *c, uint16_t channel, const struct block_queue *body)
{
    block_queue_put(&c->unsent, NULL, buf_slice(&c->output));
    buf_clear(&c->output);
    block_queue_share(&c->unsent, body, channel);
}

static void take_unsent(struct client *c)
{
    struct buf payload = {0};
    uint16_t channel = block_queue_first_label(&c->unsent);
    if (!block_queue_take(&c->unsent, channel ? &payload : &c->sending)) client_lose_blocks(c);
    else if (channel) amqp_body_put(&c->sending, channel, buf_slice(&payload), c->frame_max);
    buf_close(&payload);
}

struct buf *client_output(struct client *c)
{
    if (c->amqp10 && !c->output.size) client10_continue(c);
    if (!c->sending.size && c->unsent.size) take_unsent(c);
    if (c->sending.size) return &c->sending;
    if (c->sending.capacity) buf_close(&c->sending);
    return &c->output;
}
