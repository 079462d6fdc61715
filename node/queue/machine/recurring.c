/* The bytes of COMMAND_RECUR (docs/internals/formats/command.md). */
#include "node/queue/machine/recurring.h"

void command_recur_encode(struct chunk_writer *w, const struct command_recur *c)
{
    struct buf head = {0};
    buf_put_u8(&head, c->op);
    if (c->op == RECUR_DEFINE) {
        buf_put_varint(&head, c->vhost_id);
        buf_put_counted(&head, c->vhost);
        buf_put_counted(&head, c->rule);
    } else {
        buf_put_varint(&head, c->serial);
        buf_put_le64(&head, c->time_ms);
        buf_put_le64(&head, c->next_ms);
    }
    chunk_writer_begin_command(w, 0, COMMAND_RECUR, head.size + c->content.size);
    buf_put_slice(&w->bytes, buf_slice(&head));
    buf_put_slice(&w->bytes, c->content);
    buf_close(&head);
}

bool command_recur_decode(struct slice payload, struct command_recur *c)
{
    struct reader r = reader_of(payload);
    uint8_t op = reader_u8(&r);
    *c = (struct command_recur){.op = op};
    if (!op) return false;
    if (c->op == RECUR_DEFINE) {
        c->vhost_id = reader_varint(&r);
        c->vhost = reader_counted(&r);
        c->rule = reader_counted(&r);
        c->content = reader_bytes(&r, reader_left(&r));
        return !r.failed && c->vhost.size <= UINT8_MAX;
    }
    c->serial = reader_varint(&r);
    c->time_ms = reader_le64(&r);
    c->next_ms = reader_le64(&r);
    return !r.failed && (c->op == RECUR_REMOVE || (c->op < RECUR_REMOVE && c->next_ms > c->time_ms));
}
