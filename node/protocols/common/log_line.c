#include "node/protocols/common/log_line.h"

#include "node/protocols/amqp10/codec/content.h"

static void next_original(struct log_line_reader *l)
{
    uint64_t place = reader_left(&l->originals) ? reader_varint(&l->originals) : UINT32_MAX;
    l->original = place < UINT32_MAX ? (uint32_t)place : UINT32_MAX;
}

void log_line_open(struct log_line_reader *l, const struct run_piece *piece, const struct run_line *line)
{
    *l = (struct log_line_reader){.entries = reader_of(run_piece_entries(piece, line)),
                                  .originals = reader_of(run_piece_extra(piece, line)),
                                  .contents = line->flags & RUN_CONTENTS,
                                  .offset = line->first};
    next_original(l);
}

static bool next_packed(struct log_line_reader *l, struct log_message *m)
{
    *m = (struct log_message){.bytes = reader_bytes(&l->packed, reader_be32(&l->packed)), .offset = l->offset};
    if (l->packed.failed) return false;
    l->offset++;
    return true;
}

bool log_line_next(struct log_line_reader *l, struct log_message *m)
{
    struct run_entry e;
    while (true) {
        if (reader_left(&l->packed) && next_packed(l, m)) return true;
        if (!run_entry_next(&l->entries, &e)) return false;
        uint32_t place = l->place++;
        if (e.packed && !e.compression) l->packed = reader_of(e.bytes);
        else if (e.packed) l->offset += e.messages;
        if (e.packed) continue;
        *m = (struct log_message){.offset = l->offset++, .bytes = e.bytes, .is_content = l->contents};
        if (place == l->original) {
            m->original = reader_counted(&l->originals);
            next_original(l);
        }
        return true;
    }
}

void log_message_read(const struct log_message *m, struct slice log, struct buf *scratch, struct content *c)
{
    struct amqp10_content read;
    *c = (struct content){0};
    if (m->is_content) {
        content_decode(m->bytes, c); /* as it was taken into the queue */
        return;
    }
    amqp10_content_read(m->bytes, (struct slice){0}, scratch, &read);
    *c = (struct content){read.exchange, read.routing_key, m->original.data ? m->original : read.properties, read.body,
                          .bcc = {0}};
    if (!c->routing_key.data) c->routing_key = log;
}
