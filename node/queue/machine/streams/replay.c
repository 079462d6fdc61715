#include "node/queue/machine/replay.h"
#include "node/queue/machine/streams/private.h"

void command_replay_encode(struct chunk_writer *w, const struct command_replay *c)
{
    CHECK(c->name.size && c->name.size <= UINT8_MAX && c->first < c->next);
    chunk_writer_begin_command(w, 0, COMMAND_REPLAY, 32 + 1 + c->name.size + c->contents.size);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le64(&w->bytes, c->target);
    buf_put_le64(&w->bytes, c->first);
    buf_put_le64(&w->bytes, c->next);
    buf_put_short(&w->bytes, c->name);
    buf_put_slice(&w->bytes, c->contents);
}

bool command_replay_decode(struct slice payload, struct command_replay *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->target = reader_le64(&r);
    c->first = reader_le64(&r);
    c->next = reader_le64(&r);
    c->name = reader_bytes(&r, reader_u8(&r));
    c->contents = reader_bytes(&r, reader_left(&r));
    return !r.failed && c->name.size && c->first < c->next;
}

/* It belongs to no queue: if the target is gone, so is the copy. */
static void send_copy(struct queue_machine *m, uint64_t target, struct slice bytes, struct blob *chunk,
                      struct effects *effects)
{
    struct content parsed;
    uint8_t id[8];
    if (!content_decode(bytes, &parsed)) return;
    for (unsigned i = 0; i < sizeof id; i++) id[i] = (uint8_t)(target >> 8 * i);
    struct pending_message *d = pending_create(PENDING_MOVED);
    d->kept.content = (struct stored){.blob = blob_ref(chunk),
                                      .offset = (uint32_t)(bytes.data - chunk->data),
                                      .size = (uint32_t)bytes.size,
                                      .body = (uint32_t)parsed.body.size};
    pending_set_destination(d, (struct slice){0}, (struct slice){0});
    pending_set_targets(d, slice_of(id, sizeof id));
    ledger_accept(m, NULL, 1);
    pending_submit(m, d, effects);
}

void replay_messages(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects)
{
    struct command_replay c;
    struct queue *q = command_replay_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    if (!q || !log_is_kept(q) || c.first < queue_machine_replayed(m, c.queue, c.name)) return;
    /* Without its mark, a repeated command would send the copies twice. */
    if (!log_note_offset(m, stream_of(q), c.name, c.next - 1)) return;
    struct reader r = reader_of(c.contents);
    while (reader_left(&r)) {
        struct slice bytes = reader_counted(&r);
        if (r.failed) break;
        send_copy(m, c.target, bytes, chunk.blob, effects);
    }
}

uint64_t queue_machine_counted_copies(const struct queue_machine *m)
{
    uint64_t count = 0;
    for (size_t i = 0; i < m->queue_count; i++) count += queue_stream_counted_copies(m, m->order[i]);
    return count;
}

uint64_t queue_machine_replayed(const struct queue_machine *m, uint64_t queue, struct slice name)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    const struct recall_entry *e = q && stream_of(q) ? recall_find(&stream_of(q)->offsets, name) : NULL;
    return e ? e->value + 1 : 0;
}

uint64_t queue_machine_replays(const struct queue_machine *m)
{
    return forwarding_count(m, 0, UINT32_MAX);
}
