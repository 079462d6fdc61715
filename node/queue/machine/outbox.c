#include "node/queue/machine/outbox.h"

#include "base/circular.h"
#include "base/fiber.h"
#include "node/queue/machine/machine_internal.h"

enum { LANE_CAPACITY_MIN = 4, COST_ITEM = 100 /* ns, for the fiber */ };

void outbox_init(struct outbox *o)
{
    *o = (struct outbox){0};
    list_init(&o->routed);
    list_init(&o->lane_order);
}

/* --- lanes --- */

static struct lane_item *item_at(const struct lane *lane, uint64_t position)
{
    CHECK(position >= lane->head);
    CHECK(position < lane->end);
    return &lane->items[position & (lane->capacity - 1)];
}

static uint64_t last_number(const struct lane *lane)
{
    return lane ? item_at(lane, lane->end - 1)->record->number : 0;
}

static void lane_append(struct outbox *o, const struct forward_destination *to, struct dead_letter_record *d)
{
    struct lane *lane = map_u64_get(&o->lanes, to->target);
    CHECK(last_number(lane) < d->number);
    if (!lane) {
        lane = mem_zalloc(sizeof *lane);
        lane->target = to->target;
        lane->group = to->group;
        map_u64_set(&o->lanes, to->target, lane);
        list_append(&o->lane_order, &lane->link);
    }
    if (lane->end - lane->head == lane->capacity)
        lane->items =
            circular_grow(lane->items, sizeof *lane->items, &lane->capacity, LANE_CAPACITY_MIN, lane->head, lane->end);
    struct slice details = to->details;
    details.data = details.size ? (const uint8_t *)mem_strndup((const char *)details.data, details.size) : NULL;
    lane->end++;
    *item_at(lane, lane->end - 1) = (struct lane_item){d, details};
    lane->copies += record_is_copy(d);
    d->lanes++;
}

static struct dead_letter_record *lane_pop(struct lane *lane)
{
    struct lane_item *item = item_at(lane, lane->head);
    CHECK(item->record->lanes > 0);
    mem_free((void *)item->details.data);
    lane->copies -= record_is_copy(item->record);
    item->record->lanes--;
    lane->head++;
    return item->record;
}

static void lane_destroy(struct outbox *o, struct lane *lane)
{
    CHECK(lane->head == lane->end);
    map_u64_remove(&o->lanes, lane->target);
    list_remove(&lane->link);
    mem_free(lane->items);
    mem_free(lane);
}

void outbox_clear(struct queue_machine *m)
{
    struct outbox *o = &m->outbox;
    LIST_FOR_SAFE(&o->lane_order, link) {
        struct lane *lane = LIST_ITEM(link, struct lane, link);
        while (lane->head < lane->end) lane_pop(lane);
        lane_destroy(o, lane);
    }
    LIST_FOR_SAFE(&o->routed, link) {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        d->pending = 0; /* No checkpoint comes back to a machine that is cleared. */
        dead_letter_free(m, d);
    }
    map_u64_close(&o->lanes);
    outbox_init(o);
}

/* --- commands --- */

static void announce(const struct lane *lane, struct effects *effects)
{
    struct effect *e = effects_add(effects, EFFECT_LANE, 0);
    e->queue = lane->target;
    e->a = lane->group;
}

static void send_to(struct queue_machine *m, struct dead_letter_record *d, struct slice destinations,
                    struct effects *effects)
{
    struct reader r = reader_of(destinations);
    struct forward_destination to;
    list_append(&m->outbox.routed, &d->link);
    while (forward_destination_next(&r, &to)) {
        lane_append(&m->outbox, &to, d);
        if (effects) announce(map_u64_get(&m->outbox.lanes, to.target), effects);
    }
    CHECK(d->lanes > 0);
}

/* Only the oldest unrouted message can be routed. That keeps the numbers in every lane rising, and it makes a repeated
 * command harmless. */
void outbox_route(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_route c;
    if (!command_route_decode(command->payload, &c) || list_empty(&m->dead)) return;
    struct dead_letter_record *d = LIST_ITEM(m->dead.next, struct dead_letter_record, link);
    if (d->number != c.number || (c.verdict == VERDICT_RETRY && !dead_letter_returns(d->reason))) return;
    CHECK(!d->lanes);
    if (c.topology_index > m->topology_index) m->topology_index = c.topology_index;
    list_remove(&d->link);
    if (c.verdict == VERDICT_SEND) send_to(m, d, c.destinations, effects);
    else if (c.verdict == VERDICT_RETRY) postpone_again(m, d, c.value);
    else record_remove(m, d, (enum removal_reason)c.value);
    if (effects && !list_empty(&m->dead)) effects_add(effects, EFFECT_UNROUTED, 0);
}

/* The message has left its last lane. If all its targets were deleted before they took it, it is routed again. */
static void finish(struct queue_machine *m, struct dead_letter_record *d, struct effects *effects)
{
    CHECK(!d->lanes);
    list_remove(&d->link);
    if (d->taken) record_delivered(m, d, effects);
    else dead_letter_append(m, d, effects);
}

void outbox_forwarded(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_forwarded c;
    struct lane *lane = command_forwarded_decode(command->payload, &c) ? map_u64_get(&m->outbox.lanes, c.target) : NULL;
    if (!lane) return;
    while (lane->head < lane->end) {
        bool taken = item_at(lane, lane->head)->record->number <= c.number;
        if (!taken && !c.deleted) return;
        struct dead_letter_record *d = lane_pop(lane);
        d->taken |= taken;
        if (!d->lanes) finish(m, d, effects);
    }
    lane_destroy(&m->outbox, lane);
}

/* A target that has taken a later message never asks for an earlier one, so a lane may lose any of its items. */
static void lane_discard(struct outbox *o, struct lane *lane, const struct content_range *range)
{
    uint64_t end = lane->head;
    for (uint64_t position = lane->head; position < lane->end; position++) {
        struct lane_item item = *item_at(lane, position);
        if (!content_range_has(range, item.record->number)) {
            *item_at(lane, end++) = item;
            continue;
        }
        CHECK(item.record->lanes > 0);
        mem_free((void *)item.details.data);
        lane->copies -= record_is_copy(item.record);
        item.record->lanes--;
    }
    lane->end = end;
    if (lane->head == lane->end) lane_destroy(o, lane);
}

static uint64_t discard_records(struct queue_machine *m, struct list *records, const struct content_range *range)
{
    uint64_t removed = 0;
    LIST_FOR_SAFE(records, link) {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        if (!content_range_has(range, d->number)) continue;
        list_remove(&d->link);
        record_remove(m, d, REMOVED_DAMAGED);
        removed++;
    }
    return removed;
}

uint64_t outbox_discard(struct queue_machine *m, const struct content_range *range, struct effects *effects)
{
    struct outbox *o = &m->outbox;
    LIST_FOR_SAFE(&o->lane_order, link) lane_discard(o, LIST_ITEM(link, struct lane, link), range);
    uint64_t removed = discard_records(m, &o->routed, range);
    removed += discard_records(m, &m->dead, range);
    if (effects && !list_empty(&m->dead)) effects_add(effects, EFFECT_UNROUTED, 0);
    return removed;
}

/* --- what the leader reads --- */

const struct dead_letter_record *lane_record(const struct lane *lane, uint64_t position)
{
    return item_at(lane, position)->record;
}

void queue_machine_lanes(const struct queue_machine *m, struct effects *effects)
{
    LIST_FOR(&m->outbox.lane_order, link) announce(LIST_ITEM(link, struct lane, link), effects);
}

static const struct lane_item *item_after(const struct queue_machine *m, uint64_t target, uint64_t after)
{
    const struct lane *lane = map_u64_get(&m->outbox.lanes, target);
    if (!lane || last_number(lane) <= after) return NULL;
    uint64_t low = lane->head, high = lane->end - 1;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (item_at(lane, middle)->record->number <= after) low = middle + 1;
        else high = middle;
    }
    return item_at(lane, low);
}

uint64_t queue_machine_lane_after(const struct queue_machine *m, uint64_t target, uint64_t after)
{
    const struct lane_item *item = item_after(m, target, after);
    return item ? item->record->number : 0;
}

bool queue_machine_lanes_agree(const struct queue_machine *m, uint64_t target, uint64_t other, uint64_t after,
                               uint64_t last)
{
    while (after < last) {
        const struct lane_item *a = item_after(m, target, after), *b = item_after(m, other, after);
        if (!a || !b || a->record != b->record || !slice_equal(a->details, b->details)) return false;
        after = a->record->number;
    }
    return true;
}

uint64_t queue_machine_backlog_to(const struct queue_machine *m, uint64_t target, bool copies, uint64_t enough)
{
    const struct lane *lane = map_u64_get(&m->outbox.lanes, target);
    uint64_t count = !lane ? 0 : copies ? lane->copies : lane->end - lane->head, looked = 0;
    LIST_FOR(&m->dead, link) {
        if (++looked >= enough) return enough; /* Routing has to catch up first. */
        count += !copies || record_is_copy(LIST_ITEM(link, struct dead_letter_record, link));
    }
    return count;
}

bool queue_machine_lane_next(const struct queue_machine *m, uint64_t target, uint64_t after, struct effects *effects,
                             struct slice *details)
{
    const struct lane_item *item = item_after(m, target, after);
    if (!item) return false;
    dead_letter_emit(item->record, effects);
    *details = item->details;
    return true;
}

/* --- manifest, digest, check --- */

static void encode_lanes(const struct outbox *o, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, o->lanes.count);
    LIST_FOR(&o->lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        buf_put_le64(b, lane->target);
        buf_put_le32(b, lane->group);
        buf_put_varint(b, lane->end - lane->head);
        for (uint64_t position = lane->head; position < lane->end; position++) {
            buf_put_le64(b, item_at(lane, position)->record->number);
            buf_put_counted(b, item_at(lane, position)->details);
            fiber_worked(f, COST_ITEM);
        }
    }
}

void outbox_encode(struct queue_machine *m, struct checkpoint *c)
{
    checkpoint_encode_records(m, c, &m->outbox.routed);
    encode_lanes(&m->outbox, checkpoint_manifest(c), checkpoint_fiber(c));
}

static void restore_lane(struct outbox *o, struct reader *r, const struct map_u64 *records)
{
    struct forward_destination to = {.target = reader_le64(r)};
    to.group = reader_le32(r);
    if (map_u64_get(&o->lanes, to.target)) reader_fail(r);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct dead_letter_record *d = map_u64_get(records, reader_le64(r));
        to.details = reader_counted(r);
        if (!d || d->number <= last_number(map_u64_get(&o->lanes, to.target))) reader_fail(r);
        else lane_append(o, &to, d);
    }
}

void outbox_restore(struct queue_machine *m, struct reader *r)
{
    struct map_u64 records = {0};
    restore_records(m, r, &m->outbox.routed);
    LIST_FOR(&m->outbox.routed, link) {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        map_u64_set(&records, d->number, d);
    }
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) restore_lane(&m->outbox, r, &records);
    map_u64_close(&records);
}

void outbox_digest(const struct outbox *o, struct buf *b, struct fiber *f)
{
    LIST_FOR(&o->routed, link) {
        const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        buf_put_le64(b, d->queue);
        buf_put_le32(b, d->content.size);
        buf_put_u8(b, d->reason);
        buf_put_u8(b, d->taken);
        fiber_worked(f, COST_ITEM);
    }
    encode_lanes(o, b, f);
}

bool outbox_check(const struct outbox *o, struct err *err)
{
    uint64_t items = 0, references = 0;
    bool in_a_lane = true;
    LIST_FOR(&o->lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        items += lane->end - lane->head;
    }
    LIST_FOR(&o->routed, link) {
        const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        references += d->lanes;
        in_a_lane &= d->lanes > 0;
    }
    if (in_a_lane && items == references) return true;
    err_set(err, ERR_INVALID, "the routed messages do not match the lanes that hold them");
    return false;
}
