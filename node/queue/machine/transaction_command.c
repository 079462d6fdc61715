#include "node/queue/machine/transaction_command.h"

void command_conditional_settle_encode(struct chunk_writer *w, const struct command_conditional_settle *c)
{
    const struct command_settle *s = &c->settle;
    size_t settle_size = 1 + buf_varint_size(s->first) + buf_varint_size(s->last - s->first);
    chunk_writer_begin_command(w, 0, COMMAND_SETTLE, 1 + buf_varint_size(c->confirmed) + settle_size);
    buf_put_u8(&w->bytes, SETTLE_IF_STORED);
    buf_put_varint(&w->bytes, c->confirmed);
    buf_put_u8(&w->bytes, s->outcome);
    buf_put_varint(&w->bytes, s->first);
    buf_put_varint(&w->bytes, s->last - s->first);
}

bool command_conditional_settle_decode(struct slice payload, struct command_conditional_settle *c)
{
    struct reader r = reader_of(payload);
    if (reader_u8(&r) != SETTLE_IF_STORED) return false;
    c->confirmed = reader_varint(&r);
    return !r.failed && command_settle_decode(reader_bytes(&r, reader_left(&r)), &c->settle);
}
