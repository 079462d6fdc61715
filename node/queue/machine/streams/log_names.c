/* What a log keeps by name: how far each producer has got (dedup.h), and where its readers want to go on. */
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/streams/private.h"

enum { LOG_OFFSETS_MAX = DEDUP_PRODUCERS_MAX /* of one log */ };

void command_log_name_encode(struct chunk_writer *w, uint8_t type, const struct command_log_name *c)
{
    chunk_writer_begin_command(w, 0, type, 8 + 1 + 8 + 1 + c->name.size);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_u8(&w->bytes, c->memory);
    buf_put_le64(&w->bytes, c->offset);
    buf_put_short(&w->bytes, c->name);
}

bool command_log_name_decode(struct slice payload, struct command_log_name *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->memory = reader_u8(&r);
    c->offset = reader_le64(&r);
    c->name = reader_bytes(&r, reader_u8(&r));
    return !r.failed && !reader_left(&r) && (c->memory == LOG_PRODUCER || c->memory == LOG_OFFSET_OF);
}

void log_note_offset(struct queue_stream *l, struct slice name, uint64_t offset)
{
    struct recall_entry *e = recall_find(&l->offsets, name);
    if (e) {
        e->value = offset;
        recall_touch(&l->offsets, e);
        return;
    }
    if (recall_count(&l->offsets) >= LOG_OFFSETS_MAX) recall_remove(&l->offsets, recall_oldest(&l->offsets));
    recall_add(&l->offsets, name, offset);
}

void log_store_offset(struct queue_machine *m, const struct command *command)
{
    struct command_log_name c;
    struct queue *q = command_log_name_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    if (q && stream_of(q)) log_note_offset(stream_of(q), c.name, c.offset);
}

void log_recall(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects)
{
    struct command_log_name c;
    struct queue *q = command_log_name_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    bool found = q && stream_of(q);
    const struct recall *names = !found                      ? NULL
                                 : c.memory == LOG_OFFSET_OF ? &stream_of(q)->offsets
                                 : queue_dedup_of(q)         ? &dedup_references(queue_dedup_of(q))->highest
                                                             : NULL;
    const struct recall_entry *e = names ? recall_find(names, c.name) : NULL;
    port_table_reply(port_base_of(port), command->number,
                     !found ? REPLY_NOT_FOUND
                     : e    ? REPLY_OK
                            : REPLY_EMPTY,
                     REPLY_RESULT(.stored = {e ? e->value : 0}), (struct slice){0}, effects);
}
