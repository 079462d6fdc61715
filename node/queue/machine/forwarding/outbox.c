#include "base/bisect.h"
#include "base/circular.h"
#include "base/fiber.h"
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/machine/usage.h"

enum { LANE_CAPACITY_MIN = 4, COST_ITEM = 100 /* ns, for the fiber */ };
enum { FAN_OUT_SEARCH_MAX = 1024 }; /* of the newest items of a lane */

void outbox_init(struct outbox *o)
{
    *o = (struct outbox){0};
    list_init(&o->routed);
    list_init(&o->lane_order);
}

static void count_routed(struct queue_machine *m, const struct pending_message *d, bool is_added)
{
    struct outbox *o = &m->forwarding->outbox;
    uint64_t change = is_added ? 1 : UINT64_MAX;
    o->routed_count += change;
    if (d->kind == PENDING_COMMITTED || d->kind == PENDING_ABANDONED) o->half_count += change;
    if (d->kind == PENDING_DELAYED) delayed_count_routed(m, d, is_added);
}

void outbox_link(struct queue_machine *m, struct pending_message *d)
{
    list_append(&m->forwarding->outbox.routed, &d->link);
    count_routed(m, d, true);
}

void outbox_unlink(struct queue_machine *m, struct pending_message *d)
{
    CHECK(m->forwarding->outbox.routed_count);
    list_remove(&d->link);
    count_routed(m, d, false);
    spill_lower_floors(m);
}

/* A routed message does not count against the pace of its delayed exchange. */
static void begin_routed(struct queue_machine *m, struct pending_message *d)
{
    delayed_count_outside(m, d, false);
    outbox_link(m, d);
}

static void end_routed(struct queue_machine *m, struct pending_message *d)
{
    CHECK(!d->lanes);
    outbox_unlink(m, d);
    delayed_count_outside(m, d, true);
}

/* --- lanes --- */

struct lane_item *lane_item_at(const struct lane *lane, uint64_t position)
{
    CHECK(position >= lane->head);
    CHECK(position < lane->end);
    return &lane->items[position & (lane->capacity - 1)];
}

static uint64_t last_number(const struct lane *lane)
{
    return lane ? lane_item_at(lane, lane->end - 1)->record->number : 0;
}

static void lane_append(struct outbox *o, const struct forward_destination *to, struct pending_message *d)
{
    struct lane *lane = map_u64_get(&o->lanes, to->target);
    CHECK(last_number(lane) < d->number);
    struct mem_owner *previous = mem_owner_switch_like(d);
    if (!lane) {
        lane = mem_zalloc(sizeof *lane);
        lane->outbox = o;
        lane->target = to->target;
        lane->group = to->group;
        lane->first_spilled = UINT64_MAX;
        map_u64_set(&o->lanes, to->target, lane);
        list_append(&o->lane_order, &lane->link);
    }
    mem_owner_switch(previous);
    lane_push(lane, d, to->details);
}

void lane_push(struct lane *lane, struct pending_message *d, struct slice details)
{
    struct mem_owner *previous = mem_owner_switch_like(d);
    if (lane->end - lane->head == lane->capacity)
        lane->items =
            circular_grow(lane->items, sizeof *lane->items, &lane->capacity, LANE_CAPACITY_MIN, lane->head, lane->end);
    details.data = details.size ? (const uint8_t *)mem_strndup((const char *)details.data, details.size) : NULL;
    mem_owner_switch(previous);
    lane->end++;
    *lane_item_at(lane, lane->end - 1) = (struct lane_item){d, details};
    lane->copies += pending_is_replayed(d);
    lane->outbox->item_count++;
    d->lanes++;
    d->exchange_lanes += lane->target >= FORWARD_TO_EXCHANGES;
}

void lane_merge(struct lane *lane)
{
    if (!lane->unmerged) return;
    struct lane_item *added = mem_alloc(lane->unmerged * sizeof *added);
    uint64_t end = lane->end - lane->unmerged;
    for (uint64_t i = 0; i < lane->unmerged; i++) added[i] = *lane_item_at(lane, end + i);
    while (lane->unmerged) {
        struct lane_item *to = lane_item_at(lane, end + lane->unmerged - 1);
        uint64_t number = added[lane->unmerged - 1].record->number;
        if (end > lane->head && lane_item_at(lane, end - 1)->record->number > number) *to = *lane_item_at(lane, --end);
        else *to = added[--lane->unmerged];
    }
    mem_free(added);
}

static void release_item(struct lane *lane, const struct lane_item *item)
{
    CHECK(item->record->lanes > 0);
    mem_free((void *)item->details.data);
    lane->copies -= pending_is_replayed(item->record);
    lane->outbox->item_count--;
    item->record->lanes--;
    item->record->exchange_lanes -= lane->target >= FORWARD_TO_EXCHANGES;
    CHECK(item->record->exchange_lanes <= item->record->lanes);
}

static struct pending_message *lane_pop(struct lane *lane)
{
    struct lane_item *item = lane_item_at(lane, lane->head);
    release_item(lane, item);
    lane->head++;
    return item->record;
}

static void lane_destroy(struct outbox *o, struct lane *lane)
{
    CHECK(lane->head == lane->end);
    map_u64_remove(&o->lanes, lane->target);
    list_remove(&lane->link);
    mem_free(lane->items);
    mem_free(lane->runs);
    mem_free(lane);
}

void outbox_clear(struct queue_machine *m)
{
    struct outbox *o = &m->forwarding->outbox;
    LIST_FOR_SAFE(&o->lane_order, link) {
        struct lane *lane = LIST_ITEM(link, struct lane, link);
        while (lane->head < lane->end) lane_pop(lane);
        lane_destroy(o, lane);
    }
    LIST_FOR_SAFE(&o->routed, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        pending_destroy(m, d);
    }
    map_u64_close(&o->lanes);
}

bool forwarding_lane_is_long(const struct queue_machine *m, uint64_t target)
{
    const struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, target);
    return lane && lane->end - lane->head + lane->spilled >= FORWARD_LONG_LANE;
}

uint64_t forwarding_parking_backlog(const struct queue_machine *m, uint64_t source)
{
    LIST_FOR(&m->forwarding->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        const struct lane_item *head = lane_item_at(lane, lane->head);
        bool is_refused = head->details.size == 1 && (head->details.data[0] & FORWARD_DETAIL_REFUSED);
        if (is_refused && head->record->source == source) return lane->end - lane->head + lane->spilled;
    }
    return 0;
}

/* --- commands --- */

static void announce(const struct lane *lane, struct effects *effects)
{
    struct effect *e = effects_add(effects, EFFECT_LANE, 0);
    e->queue = lane->target;
    e->lane.group = lane->group;
}

static bool has_head(const struct lane *lane)
{
    return lane->head < lane->end && lane_item_at(lane, lane->head)->record->number < lane->first_spilled;
}

/* Call it when a lane has lost items. Loads its next messages if they are spilled. Frees the lane and returns false if
 * it has none. */
static bool advance(struct queue_machine *m, struct lane *lane, struct effects *effects)
{
    if (has_head(lane)) return true;
    while (lane->spilled && !has_head(lane)) spill_load(m, lane, effects);
    if (!has_head(lane)) {
        lane_destroy(&m->forwarding->outbox, lane);
        return false;
    }
    if (effects) announce(lane, effects);
    return true;
}

static void send_to(struct queue_machine *m, struct pending_message *d, struct slice destinations,
                    struct effects *effects)
{
    struct reader r = reader_of(destinations);
    struct forward_destination to;
    bool skips = pending_kind_has(d->kind, PENDING_SKIPS_LONG);
    while (forward_destination_next(&r, &to)) {
        if (skips && forwarding_lane_is_long(m, to.target)) continue;
        lane_append(&m->forwarding->outbox, &to, d);
        struct lane *lane = effects ? map_u64_get(&m->forwarding->outbox.lanes, to.target) : NULL;
        if (!lane || lane->announced_entry == m->entry_number) continue; /* The leader looks after the whole entry. */
        lane->announced_entry = m->entry_number;
        announce(lane, effects);
    }
    CHECK(d->lanes || skips);
    if (d->lanes) begin_routed(m, d);
    else pending_remove(m, d, REMOVED_LENGTH_LIMIT);
}

void forwarding_send_control(struct queue_machine *m, uint32_t group, const struct command_transaction *command,
                             struct effects *effects)
{
    struct buf details = {0};
    struct buf destination = {0};
    struct pending_message *d = pending_create(PENDING_CONTROL);
    CHECK(machine_has(m, SINCE_TRANSACTIONS));
    pending_set_destination(d, slice_str(""), slice_str(""));
    pending_submit(m, d, NULL);
    forwarding_take_unrouted(m, d); /* Its lane has no other kind, so it need not wait for older unrouted messages. */
    command_transaction_put(&details, command);
    forward_destination_put(&destination,
                            &(struct forward_destination){FORWARD_TO_CONTROL | group, group, buf_slice(&details)});
    send_to(m, d, buf_slice(&destination), effects);
    buf_close(&details);
    buf_close(&destination);
}

uint64_t forwarding_control_backlog(const struct queue_machine *m, uint32_t group)
{
    const struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, FORWARD_TO_CONTROL | group);
    return lane ? lane->end - lane->head : 0;
}

void lane_remove_if(struct lane *lane, bool (*matches)(const void *arg, const struct pending_message *d),
                    const void *arg)
{
    uint64_t end = lane->head;
    for (uint64_t position = lane->head; position < lane->end; position++) {
        struct lane_item item = *lane_item_at(lane, position);
        if (!matches(arg, item.record)) {
            *lane_item_at(lane, end++) = item;
            continue;
        }
        release_item(lane, &item);
    }
    lane->end = end;
}

/* A control message has no content that could be damaged, and must never lose its place. */
static bool is_in_range(const void *range, const struct pending_message *d)
{
    return d->kind != PENDING_CONTROL && content_range_has(range, d->number);
}

/* A target that has taken a later message never asks for an earlier one, so a lane may lose any of its items. */
static void remove_from_lanes(struct queue_machine *m, const struct content_range *range, struct effects *effects)
{
    LIST_FOR_SAFE(&m->forwarding->outbox.lane_order, link) {
        struct lane *lane = LIST_ITEM(link, struct lane, link);
        lane_remove_if(lane, is_in_range, range);
        advance(m, lane, effects);
    }
}

static bool may_wait(const struct queue_machine *m, const struct pending_message *d)
{
    return pending_may_retry(d) || (d->kind == PENDING_DELAYED && machine_has(m, SINCE_REPEATED_DELAYS));
}

/* Returns the routed message with this number, or the oldest unrouted one if it has the number, or NULL. */
static struct pending_message *find_to_set_aside(struct queue_machine *m, uint64_t number)
{
    bool takes_all = machine_has(m, SINCE_ALL_SET_ASIDE);
    if (takes_all && queue_machine_first_unrouted(m) == number) return forwarding_find_unrouted(m, number);
    LIST_FOR(&m->forwarding->outbox.routed, at) {
        struct pending_message *d = LIST_ITEM(at, struct pending_message, link);
        if (d->number == number && d->kind != PENDING_CONTROL && (takes_all || may_wait(m, d))) return d;
    }
    return NULL;
}

/* If it can, the message remembers the targets that lack it, so that the others do not receive it twice. */
static void leave_lanes(struct queue_machine *m, struct pending_message *d, struct effects *effects)
{
    struct buf targets = {0};
    bool names_target = d->kind == PENDING_HISTORY && d->details.history_queue;
    CHECK(d->lanes);
    if (pending_may_retry(d) && !d->exchange_lanes && !names_target)
        pending_set_targets(d, pending_list_targets(m, d, &targets));
    buf_close(&targets);
    remove_from_lanes(m, &(struct content_range){CONTENT_FORWARDED, 0, d->number, 1}, effects);
    end_routed(m, d);
}

/* The message gets a new number when it is tried again. A status check is dropped, because its half message repeats it. */
static void set_aside(struct queue_machine *m, const struct command_route *c, struct effects *effects)
{
    struct pending_message *d = find_to_set_aside(m, c->number);
    if (!d) return;
    CHECK(d->number == c->number);
    bool keeps_order = !may_wait(m, d) || pending_kind_of(d->kind)->origin == PENDING_FROM_MQTT;
    if (keeps_order && machine_has(m, SINCE_ALL_SET_ASIDE)) {
        mqtt_count_pending(m, d, false);
        d->is_overtaken = true;
    }
    if (d->lanes) leave_lanes(m, d, effects);
    else forwarding_take_unrouted(m, d);
    if (d->kind == PENDING_STATUS_CHECK) pending_remove(m, d, REMOVED_DAMAGED);
    else pending_retry_later(m, d, c->value);
    if (effects && !list_empty(&m->forwarding->unrouted)) effects_add(effects, EFFECT_UNROUTED, 0);
}

/* Only the oldest unrouted message can be routed. That keeps the numbers in every lane rising, and it makes a repeated
 * command harmless. */
void outbox_route(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_route c;
    if (!command_route_decode(command->payload, &c)) return;
    if (c.verdict == VERDICT_SET_ASIDE) set_aside(m, &c, effects);
    if (c.verdict == VERDICT_SET_ASIDE || list_empty(&m->forwarding->unrouted)) return;
    struct pending_message *d = LIST_ITEM(m->forwarding->unrouted.next, struct pending_message, link);
    if (d->number != c.number || (c.verdict == VERDICT_RETRY && !may_wait(m, d))) return;
    CHECK(!d->lanes);
    if (c.topology_index > m->topology_index) m->topology_index = c.topology_index;
    forwarding_take_unrouted(m, d);
    if (c.verdict == VERDICT_SEND) send_to(m, d, c.destinations, effects);
    else if (c.verdict == VERDICT_RETRY) pending_retry_later(m, d, c.value);
    else pending_remove(m, d, (enum removal_reason)c.value);
    if (effects && !list_empty(&m->forwarding->unrouted)) effects_add(effects, EFFECT_UNROUTED, 0);
}

/* A newer subscriber would get an MQTT message after its publisher's later ones. */
static bool ends_with_its_targets(const struct queue_machine *m, const struct pending_message *d)
{
    return pending_kind_of(d->kind)->origin == PENDING_FROM_MQTT && machine_has(m, SINCE_MQTT_ORDER);
}

/* The message has left its last lane. If all its targets were deleted before they took it, it is routed again. */
static void finish(struct queue_machine *m, struct pending_message *d, struct effects *effects)
{
    end_routed(m, d);
    if (d->taken) pending_complete(m, d, effects);
    else if (ends_with_its_targets(m, d)) pending_remove(m, d, REMOVED_QUEUE_DELETED);
    else pending_append_unrouted(m, d, effects);
}

/* Only a full parking queue makes its source wait. A lane can also lack disk space, which the source's consumers free. */
static void note_refusal(const struct lane_item *item)
{
    uint8_t *detail = (uint8_t *)item->details.data;
    if (item->details.size == 1 && *detail >= FORWARD_DETAIL_PARKED) *detail |= FORWARD_DETAIL_REFUSED;
}

void outbox_forwarded(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_forwarded c;
    struct lane *lane =
        command_forwarded_decode(command->payload, &c) ? map_u64_get(&m->forwarding->outbox.lanes, c.target) : NULL;
    if (!lane || (c.deleted && forward_target_is_control(c.target))) return;
    do {
        bool taken = lane_item_at(lane, lane->head)->record->number <= c.number;
        if (!taken && c.refused) note_refusal(lane_item_at(lane, lane->head));
        if (!taken && !c.deleted) return;
        struct pending_message *d = lane_pop(lane);
        d->taken |= taken;
        if (taken) spill_note_taken(m, c.target, d);
        if (!d->lanes) finish(m, d, effects);
        if (!has_head(lane)) c.deleted = false; /* The leader repeats the command for each load of spilled messages. */
    } while (advance(m, lane, effects));
}

static uint64_t discard_records(struct queue_machine *m, struct list *records, const struct content_range *range)
{
    uint64_t removed = 0;
    LIST_FOR_SAFE(records, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        if (!is_in_range(range, d)) continue;
        if (records == &m->forwarding->unrouted) forwarding_take_unrouted(m, d);
        else end_routed(m, d);
        pending_remove(m, d, REMOVED_DAMAGED);
        removed++;
    }
    return removed;
}

uint64_t outbox_discard(struct queue_machine *m, const struct content_range *range, struct effects *effects)
{
    struct outbox *o = &m->forwarding->outbox;
    uint64_t removed = spill_discard(m, range);
    remove_from_lanes(m, range, effects);
    removed += discard_records(m, &o->routed, range);
    removed += discard_records(m, &m->forwarding->unrouted, range);
    if (effects && !list_empty(&m->forwarding->unrouted)) effects_add(effects, EFFECT_UNROUTED, 0);
    return removed;
}

/* --- what the leader reads --- */

void queue_machine_lanes(const struct queue_machine *m, struct effects *effects)
{
    LIST_FOR(&m->forwarding->outbox.lane_order, link) announce(LIST_ITEM(link, struct lane, link), effects);
}

static const struct lane_item *search(const struct lane *lane, uint64_t after)
{
    if (!lane || last_number(lane) <= after) return NULL;
    return lane_item_at(lane, BISECT(i, lane->head, lane->end - 1, lane_item_at(lane, i)->record->number <= after));
}

/* A batch has no gaps, so the leader sees nothing beyond the first spilled message. */
static const struct lane_item *item_after(const struct queue_machine *m, uint64_t target, uint64_t after)
{
    const struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, target);
    const struct lane_item *item = search(lane, after);
    return item && item->record->number < lane->first_spilled ? item : NULL;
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

uint64_t queue_machine_unrouted_count(const struct queue_machine *m)
{
    return m->forwarding->unrouted_count;
}

uint64_t queue_machine_backlog_to(const struct queue_machine *m, uint64_t target, bool copies, uint64_t enough)
{
    const struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, target);
    uint64_t count = !lane ? 0 : copies ? lane->copies : lane->end - lane->head + lane->spilled, looked = 0;
    LIST_FOR(&m->forwarding->unrouted, link) {
        if (++looked >= enough) return enough; /* Routing has to catch up first. */
        count += !copies || pending_is_replayed(LIST_ITEM(link, struct pending_message, link));
    }
    return count;
}

uint64_t queue_machine_awaited_by(const struct queue_machine *m, uint64_t target, uint64_t last)
{
    const struct list *unrouted = &m->forwarding->unrouted;
    uint64_t first = queue_machine_lane_after(m, target, 0);
    if (!last) last = m->forwarding->last_number;
    if (first && first <= last) return last;
    return !list_empty(unrouted) && LIST_ITEM(unrouted->next, struct pending_message, link)->number <= last ? last : 0;
}

bool queue_machine_lane_next(const struct queue_machine *m, uint64_t target, uint64_t after, struct effects *effects,
                             struct slice *details)
{
    const struct lane_item *item = item_after(m, target, after);
    if (!item) return false;
    pending_emit(item->record, effects);
    *details = item->details;
    return true;
}

uint32_t queue_machine_lanes_holding(const struct queue_machine *m, uint64_t target, uint64_t after)
{
    const struct lane_item *item = item_after(m, target, after);
    return item ? item->record->lanes : 0;
}

bool queue_machine_lane_fans_out(const struct queue_machine *m, uint64_t target, uint64_t after)
{
    const struct lane_item *item = item_after(m, target, after);
    if (!item || item->record->lanes == 1) return false;
    const struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, target);
    for (uint64_t end = lane->end; lane_item_at(lane, end - 1) != item && lane->end - end < FAN_OUT_SEARCH_MAX; end--)
        if (lane_item_at(lane, end - 1)->record->lanes == 1) return false;
    for (size_t i = 0; i < lane->run_count; i++)
        if (lane->runs[i]->spilled->sample->lanes == 1) return false;
    return true;
}

bool pending_is_in_lane(const struct queue_machine *m, const struct pending_message *d, uint64_t target)
{
    CHECK(d->number || !d->lanes);
    if (!d->lanes) return false;
    if (d->spilled) {
        for (struct reader r = reader_of(buf_slice(&d->spilled->target_ids)); reader_left(&r);)
            if (reader_le64(&r) == target) return true;
        return false;
    }
    const struct lane_item *item = search(map_u64_get(&m->forwarding->outbox.lanes, target), d->number - 1);
    return item && item->record == d;
}

struct slice pending_list_targets(const struct queue_machine *m, const struct pending_message *d, struct buf *targets)
{
    if (d->spilled) return d->lanes ? buf_slice(&d->spilled->target_ids) : d->targets;
    buf_clear(targets);
    if (d->lanes) {
        LIST_FOR(&m->forwarding->outbox.lane_order, link) {
            const struct lane *lane = LIST_ITEM(link, struct lane, link);
            if (pending_is_in_lane(m, d, lane->target)) buf_put_le64(targets, lane->target);
        }
        CHECK(targets->size == d->lanes * sizeof(uint64_t));
    } else if (d->kind == PENDING_HISTORY && d->details.history_queue) {
        buf_put_le64(targets, d->details.history_queue);
    } else {
        buf_put_slice(targets, d->targets);
    }
    return buf_slice(targets);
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
            buf_put_le64(b, lane_item_at(lane, position)->record->number);
            buf_put_counted(b, lane_item_at(lane, position)->details);
            fiber_worked(f, COST_ITEM);
        }
    }
}

void outbox_encode(struct queue_machine *m, struct checkpoint *c)
{
    pending_list_encode(m, c, &m->forwarding->outbox.routed);
    encode_lanes(&m->forwarding->outbox, checkpoint_manifest(c), checkpoint_fiber(c));
}

static void restore_lane(struct outbox *o, struct reader *r, const struct map_u64 *records)
{
    struct forward_destination to = {.target = reader_le64(r)};
    to.group = reader_le32(r);
    if (map_u64_get(&o->lanes, to.target)) reader_fail(r);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        struct pending_message *d = map_u64_get(records, reader_le64(r));
        to.details = reader_counted(r);
        bool fits = d && (d->kind == PENDING_CONTROL) == forward_target_is_control(to.target);
        if (!fits || d->number <= last_number(map_u64_get(&o->lanes, to.target))) reader_fail(r);
        else lane_append(o, &to, d);
    }
}

void outbox_restore(struct queue_machine *m, struct reader *r)
{
    struct map_u64 records = {0};
    pending_list_restore(m, r, &m->forwarding->outbox.routed);
    LIST_FOR(&m->forwarding->outbox.routed, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        if (map_u64_set(&records, d->number, d)) reader_fail(r);
        count_routed(m, d, true);
        delayed_count_outside(m, d, false);
    }
    for (uint64_t count = reader_varint(r); count && !r->failed; count--)
        restore_lane(&m->forwarding->outbox, r, &records);
    map_u64_close(&records);
}

void outbox_digest(const struct outbox *o, struct buf *b, struct fiber *f)
{
    LIST_FOR(&o->routed, link) {
        const struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        buf_put_le64(b, d->source);
        buf_put_le32(b, d->kept.content.size);
        buf_put_u8(b, d->kind);
        buf_put_u8(b, d->taken);
        fiber_worked(f, COST_ITEM);
    }
    encode_lanes(o, b, f);
}

bool outbox_check(const struct outbox *o, struct err *err)
{
    uint64_t items = 0, references = 0, records = 0;
    bool in_a_lane = true;
    LIST_FOR(&o->lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        items += lane->end - lane->head;
        in_a_lane &= has_head(lane);
    }
    LIST_FOR(&o->routed, link) {
        const struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        references += d->lanes;
        records++;
        in_a_lane &= d->lanes > 0;
    }
    if (in_a_lane && items == references && items == o->item_count && records == o->routed_count) return true;
    err_set(err, ERR_INVALID, "the routed messages do not match the lanes that hold them");
    return false;
}
