/* The bytes of COMMAND_COMPACT (docs/internals/formats/command.md). */
#include "node/queue/machine/compaction.h"

void command_compact_encode(struct chunk_writer *w, const struct command_compact *c)
{
    CHECK((c->op == COMPACT_WRITE) == (c->batches.size != 0));
    bool finishes = c->op == COMPACT_FINISH;
    chunk_writer_begin_command(w, 0, COMMAND_COMPACT, 1 + (2 * sizeof(uint64_t)) + finishes + c->batches.size);
    buf_put_u8(&w->bytes, c->op);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le64(&w->bytes, c->step);
    if (finishes) buf_put_u8(&w->bytes, c->has_tombstones);
    buf_put_slice(&w->bytes, c->batches);
}

bool command_compact_decode(struct slice payload, struct command_compact *c)
{
    struct reader r = reader_of(payload);
    c->op = reader_u8(&r);
    c->queue = reader_le64(&r);
    c->step = reader_le64(&r);
    c->has_tombstones = c->op == COMPACT_FINISH && reader_u8(&r);
    c->batches = reader_bytes(&r, reader_left(&r));
    if (r.failed || c->op < COMPACT_START || c->op > COMPACT_CANCEL) return false;
    return (c->op == COMPACT_WRITE) == (c->batches.size != 0);
}
