/* Removes the messages that had left their queues as dead letters behind a gap.
 *
 * The commands that rejected them are not applied, and limits are lifted, but the targets keep the dead letters. */
#include "base/mem.h"
#include "node/queue/machine/take.h"
#include "node/queue/port/port.h"
#include "node/runtime/recovery/salvage_evidence.h"

struct removal {
    struct evidence *evidence;
    struct salvaged_state state;
    const struct queue_record *queue;
    struct command_take take;
    struct chunk_writer writer;
};

static void flush(struct removal *r)
{
    if (r->take.count) command_take_encode(&r->writer, &r->take);
    r->take.count = 0;
}

static int take_if_dead(void *arg, const struct walked_message *message, struct err *err)
{
    struct removal *r = arg;
    if (!r->evidence->dead_letters.count) return (int)err_set(err, ERR_NOT_FOUND, "no dead letter is left");
    uint64_t fingerprint = fingerprint_queued(salvaged_state_read(&r->state, message->resident, message->where));
    if (!fingerprint || map_u64_get(&r->evidence->pending, fingerprint)) return 0;
    uint64_t key = fingerprint_key(fingerprint_key(fingerprint, r->queue->name), r->queue->vhost);
    if (!evidence_use(&r->evidence->dead_letters, key)) return 0;
    r->take.messages[r->take.count++] =
        (struct taken_message){move_place(message->priority, message->sequence), TAKE_DEAD_LETTERED};
    if (r->take.count == TAKE_MESSAGES_MAX) flush(r);
    return 0;
}

static bool may_have_dead_letters(const struct salvage *s, const struct queue_record *queue)
{
    struct queue_settings settings;
    return map_u64_get(&s->evidence->queues, queue->id) &&
           queue_record_dead_letter_settings(s->topology, queue, &settings);
}

void salvage_encode_dead_letter_removal(struct salvage *s, uint32_t group, struct log *log, struct buf *chunks)
{
    struct err err;
    if (!s->evidence->dead_letters.count || !salvage_is_at_version_1_1(s)) return;
    struct removal *r = mem_zalloc(sizeof *r);
    r->evidence = s->evidence;
    r->take.request = s->recovery_id;
    chunk_writer_begin(&r->writer, 0, 0, 0);
    bool is_open = salvaged_state_open(&r->state, s, group, log);
    for (uint64_t cursor = 0; is_open && (r->queue = topology_next_queue(s->topology, &cursor));) {
        if (!may_have_dead_letters(s, r->queue)) continue;
        r->take.queue = r->queue->id;
        queue_machine_walk_queue(r->state.queues, r->queue->id, take_if_dead, r, &err);
        flush(r);
    }
    salvaged_state_close(&r->state);
    salvage_finish_chunk(&r->writer, chunks);
    mem_free(r);
}
