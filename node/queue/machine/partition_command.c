#include "node/queue/machine/partition_command.h"

enum { OP_HAS_TENANT = 0x80 };

void command_partition_encode(struct chunk_writer *w, const struct command_partition *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_PARTITION, 1 + (c->tenant ? 5 : 4) * sizeof(uint64_t) + c->batch.size);
    buf_put_u8(&w->bytes, c->tenant ? c->op | OP_HAS_TENANT : c->op);
    if (c->tenant) buf_put_le64(&w->bytes, c->tenant);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le64(&w->bytes, c->acknowledged);
    buf_put_le64(&w->bytes, c->value);
    buf_put_le64(&w->bytes, c->content_hash);
    buf_put_slice(&w->bytes, c->batch);
}

bool command_partition_decode(struct slice payload, struct command_partition *c)
{
    struct reader r = reader_of(payload);
    uint8_t op = reader_u8(&r);
    c->op = op & (uint8_t)~OP_HAS_TENANT;
    c->tenant = op & OP_HAS_TENANT ? reader_le64(&r) : 0;
    c->queue = reader_le64(&r);
    c->acknowledged = reader_le64(&r);
    c->value = reader_le64(&r);
    c->content_hash = reader_le64(&r);
    c->batch = reader_bytes(&r, reader_left(&r));
    if (r.failed) return false;
    return c->batch.size ? c->op == PARTITION_APPEND || c->op == PARTITION_RESUME : c->op == PARTITION_TRIM;
}
