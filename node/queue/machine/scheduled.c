#include "node/queue/machine/scheduled.h"

void command_scheduled_encode(struct chunk_writer *w, const struct command_scheduled *c)
{
    chunk_writer_begin_command(w, 0, COMMAND_SCHEDULED, 3 + c->vhost.size + c->exchange.size + c->queue.size);
    buf_put_short(&w->bytes, c->vhost);
    buf_put_short(&w->bytes, c->exchange);
    buf_put_short(&w->bytes, c->queue);
}

bool command_scheduled_decode(struct slice payload, struct command_scheduled *c)
{
    struct reader r = reader_of(payload);
    c->vhost = reader_bytes(&r, reader_u8(&r));
    c->exchange = reader_bytes(&r, reader_u8(&r));
    c->queue = reader_bytes(&r, reader_u8(&r));
    return !r.failed && !reader_left(&r);
}
