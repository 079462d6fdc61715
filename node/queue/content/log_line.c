#include "node/queue/content/log_line.h"

#include "base/mem.h"
#include "node/formats/amqp10/content.h"
#include "node/queue/content/kafka_convert.h"

struct log_line_records {
    struct kafka_records rest;
    struct kafka_record last;
    struct buf message;
    uint64_t first, end; /* The line's offsets. */
};

static void open_records(struct log_line_reader *l, const struct run_line *line)
{
    struct kafka_batch batch;
    l->records = mem_alloc(sizeof *l->records);
    *l->records = (struct log_line_records){.first = line->first, .end = line->first + line->messages};
    if (kafka_batch_next(&l->entries, &batch)) kafka_records_open(&l->records->rest, &batch, &l->plain);
}

/* Batches are checked before they are stored. If one is unreadable anyway, it leaves a gap like such a sub-batch. */
static bool next_record(struct log_line_reader *l, struct log_message *m)
{
    struct log_line_records *r = l->records;
    while (l->offset < r->end && r->first + r->rest.next_delta <= l->offset)
        if (!kafka_records_next(&r->rest, &r->last)) l->offset = r->end;
    if (l->offset >= r->end) return false;
    l->offset = r->first + r->rest.next_delta - 1;
    buf_clear(&r->message);
    kafka_record_put_message(&r->message, &r->last);
    *m = (struct log_message){.offset = l->offset++, .bytes = buf_slice(&r->message), .record = &r->last};
    return true;
}

void log_line_seek_record(struct log_line_reader *l, uint64_t offset)
{
    if (!l->records || offset < l->records->first) return;
    l->offset = offset;
}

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
    if (line->flags & RUN_KAFKA) open_records(l, line);
}

void log_line_close(struct log_line_reader *l)
{
    if (l->records) buf_close(&l->records->message);
    mem_free(l->records);
    buf_close(&l->plain);
    *l = (struct log_line_reader){0};
}

/* Nobody has checked what a compressed sub-batch contains. */
static bool decompress(struct log_line_reader *l, const struct run_entry *e)
{
    if (kafka_decompress(e->compression, e->bytes, KAFKA_BATCH_PLAIN_MAX, &l->plain) != KAFKA_DECOMPRESSED)
        return false;
    struct reader r = reader_of(buf_slice(&l->plain));
    for (uint32_t i = 0; i < e->messages; i++) reader_bytes(&r, reader_be32(&r));
    return !r.failed && !reader_left(&r);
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
    if (l->records) return next_record(l, m);
    while (true) {
        if (reader_left(&l->packed) && next_packed(l, m)) return true;
        if (!run_entry_next(&l->entries, &e)) return false;
        uint32_t place = l->place++;
        if (e.packed && !e.compression) {
            l->packed = reader_of(e.bytes);
        } else if (e.packed && decompress(l, &e)) {
            l->packed = reader_of(buf_slice(&l->plain));
        } else if (e.packed) {
            l->offset += e.messages;
            l->has_skipped = true;
        }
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
