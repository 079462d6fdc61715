#include "node/queue/machine/close_command.h"

void command_orderly_close_encode(struct chunk_writer *w, const struct command_orderly_close *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_CLOSE, 2 + sizeof c->received);
    buf_put_u8(&w->bytes, 0); /* No flags. */
    buf_put_u8(&w->bytes, c->kind);
    buf_put_le64(&w->bytes, c->received);
}

bool command_orderly_close_decode(struct slice payload, struct command_orderly_close *c)
{
    struct reader r = reader_of(payload);
    uint8_t flags = reader_u8(&r);
    c->kind = reader_u8(&r);
    c->received = reader_le64(&r);
    return !r.failed && !flags && (c->kind == CLOSE_FAILS_NONE || c->kind == CLOSE_FAILS_OLDEST);
}
