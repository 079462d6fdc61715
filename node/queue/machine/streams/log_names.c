/* What a log keeps by name: how far each producer has got (dedup.h), and where its readers want to go on. */
#include "node/queue/machine/dedup.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/streams/private.h"

/* A store has no reply, so a new name is refused when its consumer asks where to start. The reserve is for the consumers
 * that had asked before the stream reached its bound. */
enum { LOG_OFFSETS_MAX = DEDUP_PRODUCERS_MAX, LOG_OFFSETS_WITH_RESERVE = 4 * LOG_OFFSETS_MAX };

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
    return !r.failed && !reader_left(&r) && c->memory >= LOG_PRODUCER && c->memory <= LOG_DELETE_OFFSET;
}

bool log_refuses_name(const struct queue_machine *m, const struct recall *names, struct slice name)
{
    return machine_has(m, SINCE_KEPT_NAMES) && recall_count(names) >= LOG_OFFSETS_MAX && !recall_find(names, name);
}

bool log_note_offset(const struct queue_machine *m, struct queue_stream *l, struct slice name, uint64_t offset)
{
    struct recall_entry *e = recall_find(&l->offsets, name);
    if (e) {
        e->value = offset;
        recall_touch(&l->offsets, e);
        return true;
    }
    if (!machine_has(m, SINCE_KEPT_NAMES) && recall_count(&l->offsets) >= LOG_OFFSETS_MAX)
        recall_remove(&l->offsets, recall_oldest(&l->offsets));
    if (recall_count(&l->offsets) >= LOG_OFFSETS_WITH_RESERVE) return false;
    recall_add(&l->offsets, name, offset);
    return true;
}

static void delete_name(struct queue *q, const struct command_log_name *c)
{
    if (c->memory == LOG_DELETE_OFFSET) {
        struct recall_entry *e = recall_find(&stream_of(q)->offsets, c->name);
        if (e) recall_remove(&stream_of(q)->offsets, e);
    } else if (queue_dedup_of(q)) {
        producers_delete(dedup_references(queue_dedup_of(q)), c->name);
        producers_delete(&queue_dedup_of(q)->producers, c->name); /* Listings show both kinds as one. */
    }
}

void log_store_offset(struct queue_machine *m, const struct command *command)
{
    struct command_log_name c;
    struct queue *q = command_log_name_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    if (!q || !stream_of(q)) return;
    if (c.memory <= LOG_OFFSET_OF) log_note_offset(m, stream_of(q), c.name, c.offset);
    else if (machine_has(m, SINCE_KEPT_NAMES)) delete_name(q, &c);
}

void log_recall(struct queue_machine *m, struct machine_port *port, const struct command *command,
                struct effects *effects)
{
    struct command_log_name c;
    struct queue *q = command_log_name_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    bool found = q && stream_of(q) && c.memory <= LOG_OFFSET_OF;
    const struct recall *names = !found                      ? NULL
                                 : c.memory == LOG_OFFSET_OF ? &stream_of(q)->offsets
                                 : queue_dedup_of(q)         ? &dedup_references(queue_dedup_of(q))->highest
                                                             : NULL;
    const struct recall_entry *e = names ? recall_find(names, c.name) : NULL;
    uint8_t code = e ? REPLY_OK : REPLY_EMPTY;
    if (names && log_refuses_name(m, names, c.name)) code = REPLY_IN_USE;
    port_table_reply(port_base_of(port), command->number, found ? code : REPLY_NOT_FOUND,
                     REPLY_RESULT(.stored = {e ? e->value : 0}), (struct slice){0}, effects);
}
