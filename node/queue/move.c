#include "node/queue/move.h"

#include "node/queue/machine_internal.h"

/* --- the command --- */

void command_move_encode(struct chunk_writer *w, const struct command_move *c)
{
    CHECK(c->count && c->count <= MOVE_PLACES_MAX);
    chunk_writer_begin_command(w, 0, COMMAND_MOVE, 16 + c->count * sizeof *c->places);
    buf_put_le64(&w->bytes, c->queue);
    buf_put_le64(&w->bytes, c->target);
    for (uint32_t i = 0; i < c->count; i++) buf_put_le64(&w->bytes, c->places[i]);
}

bool command_move_decode(struct slice payload, struct command_move *c)
{
    struct reader r = reader_of(payload);
    c->queue = reader_le64(&r);
    c->target = reader_le64(&r);
    c->count = 0;
    while (reader_left(&r) && c->count < MOVE_PLACES_MAX) c->places[c->count++] = reader_le64(&r);
    return !r.failed && !reader_left(&r) && c->queue && c->target && c->count;
}

/* --- places --- */

static uint64_t place_of(unsigned level, uint64_t number)
{
    return (uint64_t)(UINT8_MAX - level) << 56 | number;
}

static unsigned level_of(uint64_t place)
{
    return UINT8_MAX - (unsigned)(place >> 56);
}

static uint64_t number_of(uint64_t place)
{
    return place & ((UINT64_C(1) << 56) - 1);
}

static struct level *level_at(const struct queue *q, uint64_t place)
{
    return level_of(place) < q->level_count ? q->levels[level_of(place)] : NULL;
}

/* --- carried out --- */

void move_messages(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_move c;
    struct queue *q = command_move_decode(command->payload, &c) ? queue_find(m, c.queue) : NULL;
    uint8_t target[8];
    for (unsigned i = 0; i < sizeof target; i++) target[i] = (uint8_t)(c.target >> 8 * i);
    for (uint32_t i = 0; q && i < c.count; i++) {
        struct level *l = level_at(q, c.places[i]);
        struct slot *slot = l ? level_slot(l, number_of(c.places[i]), m->store) : NULL;
        if (!slot || slot->state != SLOT_READY) continue;
        struct dead_letter_record *d = mem_zalloc(sizeof *d);
        d->queue = q->id;
        d->reason = DEAD_MOVED;
        d->content = queue_take(q, (uint8_t)level_of(c.places[i]), number_of(c.places[i]), slot);
        dead_letter_name(d, (struct slice){0}, (struct slice){0});
        dead_letter_aim(d, slice_of(target, sizeof target));
        forwarding_begins(m, q);
        dead_letter_append(m, d, effects);
    }
}

/* --- looked at --- */

/* Those of one page, from `number` on; gives the number behind the last one, or `number` if the index is damaged. */
static uint64_t look_at_page(struct queue_machine *m, struct level *l, unsigned level, uint64_t number,
                             struct waiting_message *messages, size_t *count, size_t count_max)
{
    const struct page *p = level_page(l, number);
    uint64_t end = (number / PAGE_SLOTS + 1) * PAGE_SLOTS;
    struct location locations[PAGE_SLOTS];
    if (!p || !p->ready) return end;
    if (p->paged_out && !page_read_locations(p, m->store, locations)) return number;
    for (; number < end && number < l->next && *count < count_max; number++) {
        struct waiting_message w = {.place = place_of(level, number)};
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
    unsigned level = level_of(*place);
    uint64_t number = number_of(*place);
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
        *place = place_of(level, number);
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
    CHECK(l && number_of(place) < l->next);
    return place_of(level_of(place), l->next);
}

uint64_t move_place_after_priority(uint64_t place)
{
    return level_of(place) ? place_of(level_of(place) - 1, 0) : MOVE_PLACE_END;
}

bool queue_machine_is_waiting(const struct queue_machine *m, uint64_t queue, uint64_t place)
{
    const struct queue *q = map_u64_get(&m->queues, queue);
    struct level *l = q ? level_at(q, place) : NULL;
    const struct page *p = l ? level_page(l, number_of(place)) : NULL;
    if (!p || p->paged_out) return p != NULL;
    const struct slot *slot = level_slot(l, number_of(place), m->store);
    return slot && slot->state == SLOT_READY;
}
