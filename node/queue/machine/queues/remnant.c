/* Hidden queues that keep owed dead letters on disk until their targets have room (owed.h). */
#include "base/u64.h"
#include "node/queue/machine/queues/fair_lanes.h"
#include "node/queue/machine/queues/owed.h"
#include "node/queue/machine/queues/pacing.h"

/* --- the remnants of one source --- */

static struct list *remnants_of(const struct queue_machine *m, uint64_t source)
{
    return m->queueing->remnants.count ? map_u64_get(&m->queueing->remnants, source) : NULL;
}

void remnant_link(struct queue_machine *m, struct owed *o)
{
    struct list *all = remnants_of(m, o->source);
    if (!all) {
        all = mem_alloc(sizeof *all);
        list_init(all);
        map_u64_set(&m->queueing->remnants, o->source, all);
    }
    list_append(all, &o->link);
}

void remnant_unlink(struct queue_machine *m, struct owed *o)
{
    const struct list *all = remnants_of(m, o->source);
    CHECK(all);
    list_remove(&o->link);
    if (list_empty(all)) mem_free(map_u64_remove(&m->queueing->remnants, o->source));
}

struct queue *remnant_oldest(const struct queue_machine *m, uint64_t source)
{
    const struct list *all = remnants_of(m, source);
    return all ? LIST_ITEM(all->next, struct owed, link)->queue : NULL;
}

/* The source learns of a remnant's removals only when the remnant ends. */
uint64_t queue_remnant_messages(const struct queue_machine *m, uint64_t source)
{
    const struct list *all = remnants_of(m, source);
    uint64_t count = 0;
    if (!all) return 0;
    LIST_FOR(all, link) {
        const struct queue *remnant = LIST_ITEM(link, struct owed, link)->queue;
        count += queue_messages(remnant) + ledger_removed_from(remnant);
    }
    return count;
}

void queue_continue_remnants(struct queue_machine *m, uint64_t source)
{
    struct queue *remnant = remnant_oldest(m, source);
    if (remnant) queue_continue_removals(m, remnant);
}

/* --- lifecycle --- */

/* Takes over `o`. Of `limits`, the remnant needs only what selects the excess. */
static struct queue *create(struct queue_machine *m, struct owed *o, const struct queue_settings *limits)
{
    while (queue_find(m, REMNANT_FIRST_ID + m->queueing->remnants_created)) m->queueing->remnants_created++;
    struct queue *remnant = queue_make(m, REMNANT_FIRST_ID + m->queueing->remnants_created++);
    queue_set(m, remnant,
              &(struct queue_settings){.overflow = OVERFLOW_DROP_HEAD,
                                       .max_length = limits->max_length,
                                       .max_length_bytes = limits->max_length_bytes,
                                       .fair_key = limits->fair_key,
                                       .message_ttl_ms = QUEUE_NO_LIMIT,
                                       .expires_ms = QUEUE_NO_LIMIT,
                                       .disconnected_timeout_ms = QUEUE_NO_LIMIT});
    remnant->owed = o;
    o->queue = remnant;
    remnant_link(m, o);
    queue_trim_at(m, remnant, m->now_ms);
    return remnant;
}

void remnant_finish(struct queue_machine *m, struct queue *remnant)
{
    CHECK(queue_is_remnant(remnant));
    uint64_t id = remnant->owed->source;
    struct queue *source = queue_find(m, id);
    if (source && remnant->owed->cause == REMOVED_PURGED) remnant->parts.trace = source->parts.trace;
    queue_discard_ready(m, remnant, remnant->owed->cause);
    remnant->parts.trace = NULL;
    struct ledger_counts counts = ledger_of_queue(remnant);
    if (source) ledger_add_removals(source, &counts);
    queue_drop(m, remnant, NULL);
    former_route_release(m, id);
    queue_continue_remnants(m, id);
    if (source) queue_continue_removals(m, source);
}

/* --- purges and deletions --- */

/* The messages that have moved take their annotations along, and release their deduplication keys. */
static void move_attachments(struct queue *q, struct queue *remnant, uint8_t level, const struct page *p)
{
    if (q->dedup && p->paged_out) dedup_range_gone(q->dedup, dedup_place(level, p->number * PAGE_SLOTS));
    if (p->paged_out || (!q->dedup && !q->annotated)) return;
    for (uint64_t number = p->number * PAGE_SLOTS; number < (p->number + 1) * PAGE_SLOTS; number++) {
        if (page_slot_state(p, number) == SLOT_GONE) continue;
        annotations_move(q, remnant, dedup_place(level, number));
        queue_forget(q, level, number);
    }
}

static void move_level(struct queue *q, struct queue *remnant, uint8_t level)
{
    struct level *to = queue_level(remnant, level);
    level_move_ready(q->levels[level], to);
    for (uint64_t page = to->first_page; page < to->first_page + to->page_count; page++) {
        const struct page *p = level_page(to, page * PAGE_SLOTS);
        if (!p) continue;
        remnant->expiring += p->expiring;
        move_attachments(q, remnant, level, p);
    }
}

/* With fair keys, the excess comes from the longest lanes. */
static void move_lanes(struct queue *q, struct queue *remnant)
{
    struct buf lanes = {0};
    fair_encode(q, &lanes, NULL);
    struct reader r = reader_of(buf_slice(&lanes));
    fair_restore(remnant, &r);
    remnant->fair->is_damaged |= r.failed;
    buf_close(&lanes);
    LIST_FOR_SAFE(&remnant->fair->lanes, link) {
        struct fair_lane *lane = LIST_ITEM(link, struct fair_lane, link);
        lane->unacked = lane->away = 0;
        fair_lane_update(remnant->fair, lane);
    }
}

static uint64_t ready_bytes_of(const struct page *p)
{
    if (p->paged_out) return p->bytes;
    uint64_t bytes = 0;
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++)
        if (slots[i].state == SLOT_READY) bytes += slots[i].content.body;
    return bytes;
}

/* Forwarding waits on a full disk, so a purge must free space without it. The pages are in the order of drop_heads(). */
static void discard_unowed_pages(struct queue_machine *m, struct queue *q)
{
    struct owed left = *q->owed;
    for (unsigned level = q->level_count; level-- > 0;) {
        const struct level *l = q->levels[level];
        if (!l || !l->ready) continue;
        for (uint64_t first = l->first_page * PAGE_SLOTS; first < l->next; first += PAGE_SLOTS) {
            struct page *p = level_page(l, first);
            if (!p) continue;
            if (owed_has_excess(&left)) {
                left.excess_messages -= u64_min(left.excess_messages, p->ready);
                left.excess_bytes -= u64_min(left.excess_bytes, ready_bytes_of(p));
            } else if (p->earliest_ms > left.expired_ms) {
                queue_discard_page(m, q, (uint8_t)level, p, left.cause);
            }
        }
    }
}

static int64_t lower_limit(int64_t limit, uint64_t by)
{
    return limit < 0 ? limit : limit - (int64_t)u64_min((uint64_t)limit, by);
}

/* Discards the pages that hold nothing owed. Returns the limits that select the same excess from the others. */
static struct queue_settings reduce_to_owed(struct queue_machine *m, struct queue *q)
{
    if (q->fair && owed_has_excess(q->owed)) return q->settings; /* Any page may hold a part of the excess. */
    uint64_t messages = q->ready;
    uint64_t bytes = q->ready_bytes;
    discard_unowed_pages(m, q);
    return (struct queue_settings){.max_length = lower_limit(q->settings.max_length, messages - q->ready),
                                   .max_length_bytes =
                                       lower_limit(q->settings.max_length_bytes, bytes - q->ready_bytes)};
}

uint64_t remnant_split_off(struct queue_machine *m, struct queue *q, enum removal_reason cause)
{
    owed_note(m, q);
    if (!q->owed || queue_is_remnant(q)) return 0;
    q->owed->cause = (uint8_t)cause;
    struct queue_settings limits = reduce_to_owed(m, q);
    struct queue *remnant = create(m, q->owed, &limits);
    q->owed = NULL;
    for (unsigned level = 0; level < q->level_count; level++)
        if (q->levels[level] && q->levels[level]->next) move_level(q, remnant, (uint8_t)level);
    remnant->parts.ledger.accepted = remnant->ready = q->ready;
    remnant->ready_bytes = q->ready_bytes;
    q->ready = q->ready_bytes = 0;
    CHECK(q->expiring >= remnant->expiring);
    q->expiring -= remnant->expiring;
    if (limits.fair_key.size) move_lanes(q, remnant);
    if (q->fair) fair_note_purge(q);
    queue_update_timer(m, q);
    queue_update_timer(m, remnant);
    uint64_t within_limit = u64_min(remnant->ready, (uint64_t)limits.max_length);
    return u64_min(remnant->owed->excess_messages, remnant->ready - within_limit);
}

/* --- reject-publish-dlx --- */

static struct queue *remnant_for_refused(struct queue_machine *m, struct queue *q)
{
    const struct list *all = remnants_of(m, q->id);
    struct owed *o = all ? LIST_ITEM(all->previous, struct owed, link) : NULL;
    if (o && o->cause == REMOVED_LENGTH_LIMIT) return o->queue;
    if (!q->settings.origin.queue.data || (!o && !pacing_is_backed_up(m, q))) return NULL;
    o = mem_alloc(sizeof *o);
    *o = (struct owed){.source = q->id, .cause = REMOVED_LENGTH_LIMIT};
    former_route_hold(m, q);
    return create(m, o, &(struct queue_settings){.max_length = 0, .max_length_bytes = QUEUE_NO_LIMIT});
}

bool remnant_take_refused(struct queue_machine *m, struct queue *q, struct stored content)
{
    CHECK(content.blob);
    struct queue *remnant = remnant_for_refused(m, q);
    if (!remnant) return false;
    struct level *l = queue_level(remnant, 0);
    struct slot *slot = level_append(l, &(uint64_t){0});
    slot->content = content;
    slot->is_shared = m->fans_out;
    level_memory_add(l, slot);
    remnant->ready++;
    remnant->ready_bytes += content.body;
    remnant->parts.ledger.accepted++;
    remnant->owed->excess_messages++;
    m->unsaved_weight += content.size + MESSAGE_OVERHEAD;
    m->unsaved_count++;
    return true;
}
