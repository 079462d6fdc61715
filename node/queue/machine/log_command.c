#include "node/queue/machine/log_command.h"

void command_append_encode(struct chunk_writer *w, const struct command_append *c)
{
    size_t size = 8 + 1 + buf_varint_size(c->originals.size) + c->entries.size + c->originals.size;
    if (c->flags & APPEND_VALUED) size += sizeof c->filter;
    if (c->flags & APPEND_STAMPED) size += sizeof c->stamp_ms;
    if (c->flags & APPEND_KAFKA) size += sizeof c->record_ms;
    if (c->flags & APPEND_PLACED) size += sizeof c->offset;
    if (c->flags & APPEND_PRODUCER) size += 1 + c->producer.size + buf_varint_size(c->ids.size) + c->ids.size;
    chunk_writer_begin_command(w, 0, COMMAND_APPEND, size);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_u8(&w->bytes, c->flags);
    if (c->flags & APPEND_VALUED) buf_put(&w->bytes, c->filter, sizeof c->filter);
    if (c->flags & APPEND_STAMPED) buf_put_le64(&w->bytes, c->stamp_ms);
    if (c->flags & APPEND_KAFKA) buf_put_le64(&w->bytes, c->record_ms);
    if (c->flags & APPEND_PLACED) buf_put_le64(&w->bytes, c->offset);
    if (c->flags & APPEND_PRODUCER) {
        buf_put_short(&w->bytes, c->producer);
        buf_put_counted(&w->bytes, c->ids);
    }
    buf_put_varint(&w->bytes, c->originals.size);
    buf_put_slice(&w->bytes, c->entries);
    buf_put_slice(&w->bytes, c->originals);
}

bool command_append_decode(struct slice payload, struct command_append *c)
{
    struct reader r = reader_of(payload);
    *c = (struct command_append){0};
    if (!payload.data) return false;
    c->queue = reader_le64(&r);
    c->flags = reader_u8(&r);
    if (c->flags & APPEND_VALUED) {
        c->filter[0] = reader_le64(&r);
        c->filter[1] = reader_le64(&r);
    }
    if (c->flags & APPEND_STAMPED) c->stamp_ms = reader_le64(&r);
    if (c->flags & APPEND_KAFKA) c->record_ms = reader_le64(&r);
    if (c->flags & APPEND_PLACED) c->offset = reader_le64(&r);
    if (c->flags & APPEND_PRODUCER) {
        c->producer = reader_bytes(&r, reader_u8(&r));
        c->ids = reader_counted(&r);
    }
    uint64_t originals = reader_varint(&r);
    if (r.failed || (originals && originals >= reader_left(&r)) || c->flags & ~APPEND_FLAGS) return false;
    c->entries = reader_bytes(&r, reader_left(&r) - (size_t)originals);
    c->originals = reader_bytes(&r, (size_t)originals);
    if (!c->entries.size && !c->ids.size) return false;
    if (c->flags & APPEND_PLACED && c->flags & APPEND_PRODUCER) return false; /* A gap must end with a message. */
    return c->ids.size % 8 == 0 && !(originals && c->flags & APPEND_PRODUCER);
}

void command_seek_encode(struct chunk_writer *w, const struct command_seek *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_SEEK, 17 + (c->name.size ? 1 + c->name.size + c->refuses_new_name : 0));
    buf_put_le64(&w->bytes, c->queue);
    buf_put_u8(&w->bytes, c->from);
    buf_put_le64(&w->bytes, c->value);
    if (c->name.size) buf_put_short(&w->bytes, c->name);
    if (c->name.size && c->refuses_new_name) buf_put_u8(&w->bytes, 1);
}

bool command_seek_decode(struct slice payload, struct command_seek *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->from = reader_u8(&r);
    c->value = reader_le64(&r);
    c->name = (struct slice){0};
    if (reader_left(&r)) c->name = reader_bytes(&r, reader_u8(&r));
    c->refuses_new_name = reader_left(&r) > 0;
    if (c->refuses_new_name && reader_u8(&r) != 1) return false;
    return !r.failed && !reader_left(&r) && c->from >= LOG_FIRST && c->from <= LOG_AGE;
}
