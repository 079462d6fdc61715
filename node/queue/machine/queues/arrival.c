/* The target's side of a handover: creates a queue from the state that departure.c has written. Its messages keep their
 * numbers, and its times are converted to this group's clock. Any value that does not fit the others fails the reader. */
#include "node/queue/machine/annotations.h"
#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/queues/ages.h"
#include "node/queue/machine/queues/fair_lanes.h"
#include "node/queue/machine/queues/handover.h"
#include "node/queue/machine/queues/selection.h"

#define NUMBER_END (UINT64_C(1) << 55)
#define TIME_END_MS (UINT64_C(1) << 62)

struct arrival {
    struct queue_machine *m;
    struct queue *q;
    struct reader r;
    struct part chunk;
    int64_t shift_ms; /* from the source's elapsed time to this group's */
};

static uint64_t convert_time(const struct arrival *a, uint64_t at_ms)
{
    if (!at_ms || at_ms >= TIME_END_MS) return at_ms;
    return (int64_t)at_ms + a->shift_ms > 0 ? (uint64_t)((int64_t)at_ms + a->shift_ms) : 1;
}

/* --- Messages --- */

static bool skip_to(struct arrival *a, struct level *l, uint64_t number)
{
    bool is_far = l->page_count && (number / PAGE_SLOTS) - l->first_page >= LEVEL_PAGES_MAX;
    if (number < l->next || number >= NUMBER_END || is_far) reader_fail(&a->r);
    if (!a->r.failed && number != l->next) level_restore_end(l, number);
    return !a->r.failed;
}

static struct slot *append(struct arrival *a, uint8_t level, struct slice content, const struct content *parsed)
{
    struct queue_machine *m = a->m;
    struct queue *q = a->q;
    uint64_t number;
    struct slot *slot = level_append(q->levels[level], &number);
    slot->content = (struct stored){blob_ref(a->chunk.blob), (uint32_t)(content.data - a->chunk.blob->data),
                                    (uint32_t)content.size, (uint32_t)parsed->body.size};
    level_memory_add(q->levels[level], slot);
    uint64_t key = q->settings.message_group.data ? group_key_in(m, q, parsed) : 0;
    if (key) level_set_key(q->levels[level], number, key);
    if (q->fair) fair_note_arrival(q, level, number, slot);
    q->ready++;
    q->ready_bytes += slot->content.body;
    ledger_accept(m, q, 1);
    largest_note(m, slot->content.size);
    m->unsaved_weight += content.size + MESSAGE_OVERHEAD;
    m->unsaved_count++;
    return slot;
}

static void end_readiness(struct queue *q, uint8_t level, uint64_t number, struct slot *slot)
{
    level_set_unacked(q->levels[level], number, slot);
    if (q->fair) fair_note(q, FAIR_DELIVERED, level, number, slot);
    q->ready--;
    q->ready_bytes -= slot->content.body;
}

static void read_message(struct arrival *a, uint8_t level, uint64_t number)
{
    struct queue *q = a->q;
    struct content parsed;
    uint8_t flags = reader_u8(&a->r);
    uint64_t retry_ms = flags & DEPARTED_IS_DELAYED ? convert_time(a, reader_varint(&a->r)) : 0;
    uint32_t delivery_count = (uint32_t)reader_varint(&a->r);
    uint64_t expires_ms = convert_time(a, reader_varint(&a->r));
    struct command_modify annotated = {.annotations = reader_counted(&a->r)};
    struct slice content = reader_counted(&a->r);
    if (!content_decode(content, &parsed) || !annotations_are_valid(annotated.annotations)) reader_fail(&a->r);
    if (!skip_to(a, q->levels[level], number)) return;
    struct slot *slot = append(a, level, content, &parsed);
    slot->redelivered = flags & DEPARTED_IS_REDELIVERED;
    slot->delivery_count = delivery_count;
    ages_note_delivery_count(q->levels[level], number, delivery_count);
    level_page(q->levels[level], number)->touched |= slot->redelivered || delivery_count;
    level_set_expiry(q->levels[level], number, slot, expires_ms);
    q->expiring += expires_ms != 0;
    if (annotated.annotations.size) annotations_add(a->m, q, dedup_place(level, number), &annotated);
    if (!retry_ms) return;
    end_readiness(q, level, number, slot);
    if (q->fair) fair_note(q, FAIR_SETTLED, level, number, slot);
    level_set_delayed(q->levels[level], number, slot);
    q->delayed_bytes += slot->content.body;
    retry_push(a->m, q, (struct delayed){retry_ms, number, level});
}

/* The manifest has a place for the marks of a fork only in a group that has had one. */
static void read_level(struct arrival *a, uint8_t level)
{
    struct level *l = queue_level(a->q, level);
    for (uint64_t next; (next = reader_varint(&a->r)) && !a->r.failed;) read_message(a, level, next - 1);
    if (!skip_to(a, l, reader_varint(&a->r))) return;
    if (a->q->fair && l->next) fair_level(a->q->fair, level); /* A used priority has turns, even without messages. */
    uint64_t fork_next = reader_varint(&a->r), redelivered_below = reader_varint(&a->r);
    if (a->m->fork.forwarding_until_ms && redelivered_below) {
        l->fork_next = fork_next;
        l->redelivered_below = redelivered_below;
        return;
    }
    struct slot *slot;
    for (uint64_t number = l->front; level_seek(l, a->m->store, &number, &slot) && number < redelivered_below; number++)
        slot->redelivered = level_page(l, number)->touched = true;
}

static void read_keys(struct arrival *a)
{
    struct queue *q = a->q;
    if (!reader_u8(&a->r) || !(q->dedup = dedup_decode(a->m->keys, &a->r))) return;
    dedup_shift_times(q->dedup, a->shift_ms);
    LIST_FOR(&q->dedup->held.resident.order, link)
        if (!queue_has_message(a->m, q, LIST_ITEM(link, struct recall_entry, link)->value)) reader_fail(&a->r);
}

/* --- Clients --- */

static struct machine_port *read_port(struct arrival *a)
{
    CHECK(a->r.at);
    uint64_t id = reader_le64(&a->r), link = reader_varint(&a->r);
    struct machine_port *port = a->r.failed ? NULL : stand_in_open(a->m, id);
    if (port) port->link.id = link;
    else reader_fail(&a->r);
    return port;
}

static void read_consumer(struct arrival *a)
{
    struct queue *q = a->q;
    struct consumer read = {.port = read_port(a), .queue = q, .oldest_ms = a->m->now_ms};
    read.id = reader_le32(&a->r);
    read.flags = reader_u8(&a->r);
    bool is_active = reader_u8(&a->r);
    read.prefetch = reader_le32(&a->r);
    read.priority = (int32_t)reader_le32(&a->r);
    read.timeout_ms = reader_varint(&a->r);
    struct slice tag = reader_counted(&a->r), selector = reader_counted(&a->r);
    credit_decode(&read.credit, &a->r);
    if (!(read.flags & ATTACH_CREDIT)) read.credit = (struct credit){0};
    if (a->r.failed || !read.id || read.timeout_ms > COMMAND_TIME_MS_MAX || consumer_find(read.port, read.id)) {
        reader_fail(&a->r);
        return;
    }
    struct selection *selection = selector.size ? selection_open(q, selector) : NULL;
    if (selector.size && !selection) reader_fail(&a->r);
    struct consumer *c = mem_alloc(sizeof *c);
    *c = read;
    c->tag = slice_of(mem_strndup((const char *)tag.data, tag.size), tag.size);
    group_owner_init(&c->groups, c);
    if (selection) selection_start(a->m, selection, c);
    consumer_join_port(c->port, c);
    consumer_insert(q, c);
    q->consumer_count++;
    if (c->flags & ATTACH_EXCLUSIVE) q->exclusive = c;
    if (is_active || !q->active) q->active = c;
}

static void read_delivery(struct arrival *a)
{
    struct queue *q = a->q;
    struct machine_port *port = read_port(a);
    uint64_t place = reader_le64(&a->r);
    struct unacked_item item = {.queue = q->id, .level = dedup_place_level(place), .live = true};
    item.number = place ^ dedup_place(item.level, 0);
    item.consumer = reader_le32(&a->r);
    item.delivered_ms = convert_time(a, reader_varint(&a->r));
    if (a->r.failed || item.delivered_ms >= TIME_END_MS) reader_fail(&a->r);
    struct slot *slot = a->r.failed ? NULL : queue_slot(a->m, q, item.level, item.number);
    if (!slot || slot->state != SLOT_READY) return; /* An operator has discarded it as damaged. */
    end_readiness(q, item.level, item.number, slot);
    q->unacked++;
    q->unacked_bytes += slot->content.body;
    stand_in_add_delivery(a->m, port, item);
}

static void read_clients(struct arrival *a)
{
    CHECK(a->r.at); /* The settings have been read. */
    uint8_t flags = reader_u8(&a->r);
    for (uint64_t count = reader_varint(&a->r); count && !a->r.failed; count--) read_consumer(a);
    for (uint64_t count = reader_varint(&a->r); count && !a->r.failed; count--) read_delivery(a);
    a->q->had_consumers = flags & DEPARTED_HAD_CONSUMERS;
    a->q->claimed = flags & DEPARTED_IS_CLAIMED;
}

/* --- The queue --- */

static void read_state(struct arrival *a)
{
    uint64_t levels = reader_varint(&a->r);
    if (levels > UINT8_MAX + 1U) reader_fail(&a->r);
    for (uint64_t level = 0; level < levels && !a->r.failed; level++)
        if (reader_u8(&a->r)) read_level(a, (uint8_t)level);
    priority_restore(a->q, &a->r);
    retry_restore(a->q, &a->r);
    a->q->ordered_until_ms = convert_time(a, a->q->ordered_until_ms);
    queue_restore_upgrade(a->q, &a->r);
    inbox_decode(&a->q->parts.inbox, &a->r);
    read_keys(a);
    read_clients(a);
    if (reader_left(&a->r)) ages_decode_queue(a->q, &a->r, a->shift_ms);
}

/* The queue is suspended until the leader has compared its settings with the current policies. Its bucket of delivery
 * tokens begins empty, so that a move allows no extra burst. */
bool arrival_create_queue(struct queue_machine *m, const struct command_handover *c, struct part chunk,
                          struct effects *effects)
{
    struct arrival a = {.m = m, .r = reader_of(c->data), .chunk = chunk};
    struct queue_settings settings;
    uint64_t source_ms = reader_varint(&a.r);
    if (!queue_settings_decode(&a.r, &settings) || source_ms >= TIME_END_MS) return false;
    if (settings.is_log || settings.keeps || settings.trace.key.size) return false;
    a.shift_ms = (int64_t)m->now_ms - (int64_t)source_ms;
    tombstone_remove(m, c->queue);
    struct queue *q = a.q = queue_make(m, c->queue);
    q->parts.pending = forwarding_count(m, q->id, UINT32_MAX);
    q->parts.moving = q->parts.pending ? forwarding_count(m, q->id, 1U << PENDING_MOVED) : 0;
    q->parts.ledger.accepted = q->parts.pending + queue_remnant_messages(m, q->id);
    q->suspended = true;
    queue_set(m, q, &settings);
    fair_configure(m, q);
    read_state(&a);
    if (a.r.failed || reader_left(&a.r)) {
        queue_drop(m, q, NULL);
        stand_ins_abandon(m, c->queue, effects);
        return false;
    }
    groups_rescan(m, q);
    gate_drain(m, q);
    consumers_watch(m, q);
    queue_update_timer(m, q);
    queue_deliver(m, q, effects);
    return true;
}
