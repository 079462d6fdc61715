#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/traces/traces.h"

void command_take_encode(struct chunk_writer *w, const struct command_take *c)
{
    CHECK(c->request);
    CHECK(c->count <= TAKE_MESSAGES_MAX);
    CHECK(!c->replacement.size || (c->count == 1 && c->messages[0].target));
    size_t replacement_size = c->replacement.size ? sizeof(uint64_t) + c->replacement.size : 0;
    chunk_writer_begin_command(w, 0, COMMAND_TAKE, 2 * sizeof(uint64_t) * (1 + c->count) + replacement_size);
    buf_put_le64(&w->bytes, c->request);
    buf_put_le64(&w->bytes, c->queue);
    for (uint32_t i = 0; i < c->count; i++) {
        buf_put_le64(&w->bytes, c->messages[i].place);
        buf_put_le64(&w->bytes, c->messages[i].target);
    }
    if (!c->replacement.size) return;
    buf_put_le64(&w->bytes, MOVE_PLACE_END);
    buf_put_slice(&w->bytes, c->replacement);
}

static bool decode(struct slice payload, struct command_take *c, struct content *replacement)
{
    struct reader r = reader_of(payload);
    c->request = reader_le64(&r);
    c->queue = reader_le64(&r);
    for (c->count = 0; reader_left(&r) && c->count < TAKE_MESSAGES_MAX; c->count++) {
        c->messages[c->count].place = reader_le64(&r);
        if (c->count == 1 && c->messages[1].place == MOVE_PLACE_END) {
            c->replacement = reader_bytes(&r, reader_left(&r));
            return content_decode(c->replacement, replacement);
        }
        c->messages[c->count].target = reader_le64(&r);
    }
    return !r.failed && !reader_left(&r);
}

static enum take_result take(struct queue_machine *m, struct queue *q, struct taken_message wanted,
                             const struct stored *replacement, struct effects *effects)
{
    uint8_t level = move_place_priority(wanted.place);
    uint64_t number = move_place_number(wanted.place);
    struct level *l = q && level < q->level_count ? q->levels[level] : NULL;
    struct slot *slot = l ? level_slot(l, number, m->store) : NULL;
    if (!slot || q->is_frozen) return TAKE_GONE;
    if (slot->state == SLOT_UNACKED) return TAKE_UNACKED;
    if (slot->state == SLOT_DELAYED) retry_between(m, q, level, number, number + 1);
    CHECK(slot->state == SLOT_READY);
    if (wanted.target == TAKE_DEAD_LETTERED) {
        message_remove(m, q, queue_take(q, level, number, slot), REMOVED_DEAD_LETTERED);
        struct trace_record record = {TRACE_REMOVED, REMOVED_DEAD_LETTERED, .position = trace_position(level, number)};
        if (q->parts.trace) trace_add(m, q->parts.trace, record);
    } else if (wanted.target) {
        move_message(m, q, wanted.place, slot, wanted.target, replacement, effects);
    } else {
        message_remove(m, q, queue_take(q, level, number, slot), REMOVED_PURGED);
        if (q->parts.trace)
            trace_add(m, q->parts.trace,
                      (struct trace_record){TRACE_DELETED, .position = trace_position(level, number)});
    }
    queue_mark_changed(m, q); /* Its message group may have waited for it. */
    return TAKE_DONE;
}

void take_apply(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects)
{
    struct command_take c = {0};
    struct content parsed;
    struct stored replacement = {0};
    if (!decode(command->payload, &c, &parsed)) return;
    if (c.replacement.size)
        replacement = (struct stored){chunk.blob, (uint32_t)(c.replacement.data - chunk.blob->data), (uint32_t)c.replacement.size,
                                      (uint32_t)parsed.body.size};
    struct take_outcome *outcome = &m->queueing->take_outcomes[m->queueing->take_count++ % TAKE_OUTCOMES_KEPT];
    outcome->request = c.request;
    for (uint32_t i = 0; i < c.count; i++)
        outcome->results[i] = (uint8_t)take(m, queue_find(m, c.queue), c.messages[i], replacement.blob ? &replacement : NULL, effects);
    queues_deliver_changed(m, effects);
}

const struct take_outcome *queue_machine_take_outcome(const struct queue_machine *m, uint64_t request)
{
    for (size_t i = 0; i < TAKE_OUTCOMES_KEPT; i++)
        if (m->queueing->take_outcomes[i].request == request) return &m->queueing->take_outcomes[i];
    return NULL;
}
