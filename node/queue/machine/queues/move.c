#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/traces/traces.h"

/* --- the command --- */

void command_move_encode(struct chunk_writer *w, const struct command_move *c)
{
    CHECK(c->count && c->count <= MOVE_PLACES_MAX);
    size_t names = c->target ? 0 : 10 + c->vhost.size + c->name.size;
    chunk_writer_begin_command(w, 0, COMMAND_MOVE, 16 + names + c->count * sizeof *c->places);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le64(&w->bytes, c->target);
    if (!c->target) {
        buf_put_short(&w->bytes, c->vhost);
        buf_put_short(&w->bytes, c->name);
        buf_put_le64(&w->bytes, c->vhost_id);
    }
    for (uint32_t i = 0; i < c->count; i++) buf_put_le64(&w->bytes, c->places[i]);
}

static bool command_move_decode(struct slice payload, struct command_move *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->target = reader_le64(&r);
    c->count = 0;
    c->vhost = c->name = (struct slice){0};
    c->vhost_id = 0;
    if (!c->target) {
        c->vhost = reader_bytes(&r, reader_u8(&r));
        c->name = reader_bytes(&r, reader_u8(&r));
        c->vhost_id = reader_le64(&r);
    }
    while (reader_left(&r) && c->count < MOVE_PLACES_MAX) c->places[c->count++] = reader_le64(&r);
    return !r.failed && !reader_left(&r) && c->queue && (c->target || c->name.size) && c->count;
}

/* --- places --- */

static struct level *level_at(const struct queue *q, uint64_t place)
{
    return move_place_priority(place) < q->level_count ? q->levels[move_place_priority(place)] : NULL;
}

/* --- carried out --- */

static void take_and_submit(struct queue_machine *m, struct queue *q, uint64_t place, struct slot *slot,
                            struct pending_message *d, const struct stored *replacement, struct effects *effects)
{
    uint8_t level = move_place_priority(place);
    d->source = q->id;
    d->annotations = annotations_take(q, dedup_place(level, move_place_number(place)));
    d->kept.content = queue_take(q, level, move_place_number(place), slot);
    if (replacement) {
        stored_drop(&d->kept.content, m->store);
        d->kept.content = stored_copy(m, replacement);
        largest_note(m, replacement->size);
        m->unsaved_weight += replacement->size + MESSAGE_OVERHEAD;
    }
    pending_submit(m, d, effects);
    if (q->parts.trace) trace_departure(m, q, d, trace_position(level, move_place_number(place)));
}

void move_message(struct queue_machine *m, struct queue *q, uint64_t place, struct slot *slot, uint64_t target,
                  const struct stored *replacement, struct effects *effects)
{
    uint8_t targets[8];
    for (unsigned i = 0; i < sizeof targets; i++) targets[i] = (uint8_t)(target >> 8 * i);
    struct pending_message *d = pending_create(PENDING_MOVED);
    pending_set_destination(d, (struct slice){0}, (struct slice){0});
    pending_set_targets(d, slice_of(targets, sizeof targets));
    take_and_submit(m, q, place, slot, d, replacement, effects);
}

static void resume_message(struct queue_machine *m, struct queue *q, uint64_t place, struct slot *slot,
                           const struct command_move *c, struct effects *effects)
{
    struct pending_message *d = pending_create(PENDING_RESUMED);
    d->owner = c->vhost_id;
    pending_set_destination(d, c->vhost, c->name);
    take_and_submit(m, q, place, slot, d, NULL, effects);
}

void move_messages(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_move c;
    struct queue *q = command_move_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    for (uint32_t i = 0; q && !q->is_frozen && i < c.count; i++) {
        struct level *l = level_at(q, c.places[i]);
        struct slot *slot = l ? level_slot(l, move_place_number(c.places[i]), m->store) : NULL;
        if (!slot || slot->state != SLOT_READY) continue;
        if (c.target) move_message(m, q, c.places[i], slot, c.target, NULL, effects);
        else resume_message(m, q, c.places[i], slot, &c, effects);
    }
    if (q && lookahead_is_limited(q)) queue_deliver(m, q, effects);
}

/* --- looked at --- */

/* Those of one page, from `number` on; gives the number behind the last one, or `number` if the index is damaged. */
static uint64_t look_at_page(struct queue_machine *m, struct level *l, unsigned level, uint64_t number,
                             struct waiting_message *messages, size_t *count, size_t count_max)
{
    CHECK(number < l->next);
    CHECK(*count < count_max);
    const struct page *p = level_page(l, number);
    uint64_t end = (number / PAGE_SLOTS + 1) * PAGE_SLOTS;
    struct location locations[PAGE_SLOTS];
    if (!p || !p->ready) return end;
    if (p->paged_out && !page_read_locations(p, m->store, locations)) return number;
    for (; number < end && number < l->next && *count < count_max; number++) {
        struct waiting_message w = {.place = move_place(level, number)};
        if (page_is_hole(p, number)) continue;
        if (p->paged_out) {
            w.location = locations[number % PAGE_SLOTS];
        } else {
            const struct slot *slot = level_slot(l, number, m->store);
            if (!slot || slot->state != SLOT_READY) continue;
            w.content = stored_part(&slot->content);
            w.location = slot->content.where;
        }
        messages[(*count)++] = w;
    }
    return number;
}

size_t queue_machine_waiting(struct queue_machine *m, uint64_t queue, uint64_t *place, struct waiting_message *messages,
                             size_t count_max)
{
    const struct queue *q = queue_find(m, queue);
    size_t count = 0;
    unsigned level = move_place_priority(*place);
    uint64_t number = move_place_number(*place);
    if (q && level >= q->level_count) level = q->level_count ? q->level_count - 1 : 0, number = 0;
    for (; q && q->level_count; level--, number = 0) {
        struct level *l = q->levels[level];
        if (l && number < l->first_page * PAGE_SLOTS) number = l->first_page * PAGE_SLOTS;
        bool is_damaged = false;
        while (l && l->ready && number < l->next && count < count_max && !is_damaged) {
            uint64_t after = look_at_page(m, l, level, number, messages, &count, count_max);
            is_damaged = after == number;
            number = after;
        }
        *place = move_place(level, number);
        if (count == count_max || is_damaged) return count;
        if (!level) break;
    }
    *place = MOVE_PLACE_END;
    return count;
}

uint64_t queue_machine_tail_place(const struct queue_machine *m, uint64_t queue, uint64_t place)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    const struct level *l = q ? level_at(q, place) : NULL;
    CHECK(l && move_place_number(place) < l->next);
    return move_place(move_place_priority(place), l->next);
}

uint64_t move_place_after_priority(uint64_t place)
{
    return move_place_priority(place) ? move_place(move_place_priority(place) - 1, 0) : MOVE_PLACE_END;
}

bool queue_machine_is_waiting(const struct queue_machine *m, uint64_t queue, uint64_t place)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    struct level *l = q ? level_at(q, place) : NULL;
    const struct page *p = l ? level_page(l, move_place_number(place)) : NULL;
    if (!p || p->paged_out) return p && !page_is_hole(p, place);
    const struct slot *slot = level_slot(l, move_place_number(place), m->store);
    return slot && slot->state == SLOT_READY;
}
