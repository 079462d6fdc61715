/* Estimates what the primary's entries add to a standby's disks besides their own bytes, when they are applied. */
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/usage.h"
#include "node/sites/standby/standby_internal.h"

/* A queue that staged entries have yet to create counts as a stream if the message has been prepared for one. */
static uint64_t cost_of_targets(const struct queue_machine *m, struct slice ids, uint64_t bytes, bool is_for_streams)
{
    uint64_t cost = 0;
    for (struct reader r = reader_of(ids); reader_left(&r) > sizeof(uint64_t);) {
        const struct queue_settings *settings = queue_machine_settings(m, reader_le64(&r));
        bool has_own_copy = settings ? settings->is_log || settings->keeps : is_for_streams;
        cost += QUEUED_INDEX_BYTES + (has_own_copy ? bytes : 0);
    }
    return cost;
}

static uint64_t cost_of_chunk(const struct queue_machine *m, struct slice bytes)
{
    struct chunk chunk;
    struct chunk_cursor cursor;
    struct command command;
    uint64_t cost = 0;
    if (!chunk_decode(bytes, &chunk)) return 0;
    for (chunk_cursor_init(&cursor, &chunk); chunk_cursor_next(&cursor, &command);) {
        struct command_enqueue enqueue = {0};
        struct command_forward forward;
        if (command.type == COMMAND_FORWARD && command_forward_decode(command.payload, &forward))
            cost += cost_of_targets(m, forward.targets, forward.batch.size, false);
        if (command.type != COMMAND_ENQUEUE) continue;
        command_enqueue_decode(command.payload, &enqueue); /* It fails for a fragment, but only after the targets. */
        cost += cost_of_targets(m, enqueue.queue_ids, command.payload.size - enqueue.marks.entry.size,
                                enqueue.marks.entry.size);
    }
    return cost;
}

uint64_t stage_entry_cost(const struct queue_machine *m, const struct entry *e)
{
    struct entry_cursor cursor;
    struct entry_piece piece;
    struct part bytes;
    uint64_t cost = 0;
    if (site_entry_read(e, &bytes)) return 0;
    if (!entry_piece_read(e, &piece)) {
        if (entry_cursor_init(&cursor, e)) return 0;
        while (entry_cursor_next(&cursor, &bytes)) cost += cost_of_chunk(m, part_slice(bytes));
    } else if (piece.first && piece.bytes.blob &&
               piece.bytes.size <= piece.chunk_size) { /* Zeros stand for the other fragments. */
        uint8_t *whole = memcpy(mem_zalloc(piece.chunk_size), part_slice(piece.bytes).data, piece.bytes.size);
        cost = cost_of_chunk(m, slice_of(whole, piece.chunk_size));
        mem_free(whole);
    }
    return cost;
}
