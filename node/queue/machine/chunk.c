/* Contents of messages as bytes; chunks: runs of commands with consecutive numbers. */
#include "base/mem.h"
#include "node/queue/machine/chunk_tail.h"
#include "node/queue/machine/command.h"

/* --- contents --- */

bool content_decode(struct slice bytes, struct content *c)
{
    size_t key_at = bytes.size ? 1U + bytes.data[0] : 0;
    size_t properties_at = key_at < bytes.size ? key_at + 1 + bytes.data[key_at] : bytes.size;
    if (properties_at >= bytes.size) {
        *c = (struct content){0};
        return false;
    }
    c->exchange = slice_of(bytes.data + 1, key_at - 1);
    c->routing_key = slice_of(bytes.data + key_at + 1, properties_at - key_at - 1);
    struct reader r = {.at = bytes.data + properties_at, .end = bytes.data + bytes.size};
    uint64_t properties = reader_varint(&r);
    c->properties = reader_bytes(&r, properties & ~(CONTENT_HAS_BCC | CONTENT_HAS_ENVELOPE | CONTENT_HAS_MQTT));
    c->bcc = c->envelope = c->mqtt = (struct slice){0};
    if (properties >= CONTENT_HAS_BCC) {
        if (properties & CONTENT_HAS_BCC) c->bcc = reader_counted(&r);
        if (properties & CONTENT_HAS_ENVELOPE) c->envelope = reader_counted(&r);
        if (properties & CONTENT_HAS_MQTT) c->mqtt = reader_counted(&r);
    }
    c->body = reader_bytes(&r, reader_left(&r));
    return !r.failed;
}

void content_encode(struct buf *b, const struct content *c)
{
    content_head_encode(b, c);
    buf_put_slice(b, c->body);
}

static uint64_t flagged_length(const struct content *c)
{
    return c->properties.size | (c->bcc.size ? CONTENT_HAS_BCC : 0) | (c->envelope.size ? CONTENT_HAS_ENVELOPE : 0) |
           (c->mqtt.size ? CONTENT_HAS_MQTT : 0);
}

static size_t optional_size(struct slice part)
{
    return part.size ? buf_varint_size(part.size) + part.size : 0;
}

void content_head_encode(struct buf *b, const struct content *c)
{
    buf_put_short(b, c->exchange);
    buf_put_short(b, c->routing_key);
    buf_put_varint(b, flagged_length(c));
    buf_put_slice(b, c->properties);
    if (c->bcc.size) buf_put_counted(b, c->bcc);
    if (c->envelope.size) buf_put_counted(b, c->envelope);
    if (c->mqtt.size) buf_put_counted(b, c->mqtt);
}

size_t content_size(const struct content *c)
{
    return 2 + c->exchange.size + c->routing_key.size + buf_varint_size(flagged_length(c)) + c->properties.size +
           optional_size(c->bcc) + optional_size(c->envelope) + optional_size(c->mqtt) + c->body.size;
}

/* --- chunks --- */

bool chunk_decode(struct slice bytes, struct chunk *chunk)
{
    struct reader r = reader_of(bytes);
    chunk->size = reader_le32(&r);
    uint8_t version = reader_u8(&r);
    chunk->flags = reader_u8(&r);
    reader_le16(&r);
    chunk->count = reader_le32(&r);
    chunk->port = reader_le64(&r);
    chunk->previous = reader_le64(&r);
    chunk->received = reader_le64(&r);
    chunk->commands = slice_of(r.at, reader_left(&r));
    return !r.failed && chunk->size == bytes.size && version == CHUNK_VERSION;
}

bool chunk_known(struct slice bytes)
{
    enum { VERSION_AT = 4, FLAGS_AT };
    if (bytes.size <= FLAGS_AT) return true; /* damaged: the same for every program */
    return bytes.data[VERSION_AT] == CHUNK_VERSION && !(bytes.data[FLAGS_AT] & ~CHUNK_FLAGS);
}

bool command_known(uint8_t type)
{
    return (type >= COMMAND_ENQUEUE && type <= COMMAND_RECUR) || type == COMMAND_TOPOLOGY ||
           type == COMMAND_NOTHING;
}

void chunk_cursor_init(struct chunk_cursor *c, const struct chunk *chunk)
{
    *c = (struct chunk_cursor){.reader = reader_of(chunk->commands), .chunk = chunk};
}

bool chunk_cursor_next(struct chunk_cursor *c, struct command *command)
{
    if (c->read == c->chunk->count) {
        c->failed |= reader_left(&c->reader) > 0;
        return false;
    }
    c->read++;
    command->number = c->chunk->flags & CHUNK_SPARSE ? reader_le64(&c->reader) : c->chunk->previous + c->read;
    command->type = reader_u8(&c->reader);
    command->payload = reader_counted(&c->reader);
    c->failed = c->reader.failed;
    return !c->failed;
}

void chunk_writer_begin(struct chunk_writer *w, uint64_t port, uint64_t previous, uint8_t flags)
{
    buf_clear(&w->bytes);
    w->count = 0;
    w->flags = flags;
    buf_put_le32(&w->bytes, 0);
    buf_put_u8(&w->bytes, CHUNK_VERSION);
    buf_put_u8(&w->bytes, flags);
    buf_put_le16(&w->bytes, 0);
    buf_put_le32(&w->bytes, 0);
    buf_put_le64(&w->bytes, port);
    buf_put_le64(&w->bytes, previous);
    buf_put_le64(&w->bytes, 0);
}

bool chunk_writer_empty(const struct chunk_writer *w)
{
    return w->count == 0;
}

static void finish_header(struct chunk_writer *w, uint32_t size, uint64_t received)
{
    buf_set_le32(&w->bytes, 0, size);
    buf_set_le32(&w->bytes, 8, w->count);
    buf_set_le64(&w->bytes, 28, received);
}

/* Leaves the buffer's content undefined. The memory of a large buffer returns to the system while it is being copied,
 * because a publisher has claimed memory only for its input and for one copy. */
static struct blob *move_to_blob(struct buf *bytes)
{
    struct blob *blob = blob_create(bytes->size);
    size_t at = 0;
    for (; bytes->size - at > MEM_MAPPED_FROM; at += MEM_MAPPED_FROM) {
        memcpy(blob->data + at, bytes->data + at, MEM_MAPPED_FROM);
        mem_discard(bytes->data + at, MEM_MAPPED_FROM);
    }
    memcpy(blob->data + at, bytes->data + at, bytes->size - at);
    return blob;
}

struct blob *chunk_writer_finish(struct chunk_writer *w, uint64_t received)
{
    CHECK(w->bytes.size >= CHUNK_HEADER_SIZE && w->bytes.size <= UINT32_MAX);
    finish_header(w, (uint32_t)w->bytes.size, received);
    struct blob *blob = move_to_blob(&w->bytes);
    enum { KEPT_BYTES_MAX = 2 << 20 }; /* A large message for many groups passes through the writer of each. */
    if (w->bytes.size > KEPT_BYTES_MAX) buf_close(&w->bytes);
    buf_clear(&w->bytes);
    w->count = 0;
    return blob;
}

struct blob *chunk_writer_finish_with(struct chunk_writer *w, uint64_t received, struct slice tail)
{
    struct blob *blob = blob_create(w->bytes.size + tail.size);
    finish_header(w, blob->size, received);
    memcpy(blob->data, w->bytes.data, w->bytes.size);
    memcpy(blob->data + w->bytes.size, tail.data, tail.size);
    buf_clear(&w->bytes);
    w->count = 0;
    return blob;
}

/* A command that says nothing new fills what is left before the message's own. */
bool chunk_writer_enqueue_in_place(struct chunk_writer *w, uint64_t received, struct slice head, struct blob *space)
{
    enum { FILLER_HEAD = 3 /* type, and a size in two bytes */, FILLER_MIN = 1 << 7, FILLER_MAX = (1 << 14) - 1 };
    size_t used = w->bytes.size + FILLER_HEAD + head.size;
    if (used + FILLER_MIN > CHUNK_SPACE || w->flags & CHUNK_SPARSE) return false;
    size_t filler = CHUNK_SPACE - used;
    _Static_assert((int)CHUNK_SPACE <= (int)FILLER_MAX, "two bytes are enough");
    chunk_writer_begin_command(w, 0, COMMAND_RECEIPT, filler);
    memset(buf_reserve(&w->bytes, filler), 0, filler);
    w->bytes.size += filler;
    buf_put_slice(&w->bytes, head);
    w->count++;
    CHECK(w->bytes.size == CHUNK_SPACE);
    finish_header(w, space->size, received);
    memcpy(space->data, w->bytes.data, CHUNK_SPACE);
    buf_clear(&w->bytes);
    w->count = 0;
    return true;
}

void chunk_writer_close(struct chunk_writer *w)
{
    buf_close(&w->bytes);
    w->count = 0;
}

void chunk_writer_begin_command(struct chunk_writer *w, uint64_t number, uint8_t type, size_t size)
{
    w->count++;
    if (w->flags & CHUNK_SPARSE) buf_put_le64(&w->bytes, number);
    buf_put_u8(&w->bytes, type);
    buf_put_varint(&w->bytes, size);
}
