/* Messages that leave their queue without an ack. With a dead-letter exchange they wait in the group's list until the
 * targets have them (at least once); the leader's shell publishes them (node/queue/leader/forward.h). */
#include "node/queue/machine/machine_internal.h"

enum { NUMBERS_PER_MS_BITS = 16 };
#define NUMBERED_MS_MAX (UINT64_C(1) << 46)

void dead_letter_emit(const struct dead_letter_record *d, struct effects *effects)
{
    struct effect *e = effects_add(effects, EFFECT_DEAD_LETTER, 0);
    e->number = d->number;
    e->queue = d->queue;
    e->code = d->reason;
    e->b = d->owner;
    e->redelivered = d->judged;
    e->content = stored_part(&d->content);
    e->location = d->content.where;
    if (e->content.blob) effects_hold(effects, e->content.blob);
    if (!d->targets.size && !d->exchange.data && !d->annotations) return;
    struct buf names = {0};
    if (d->exchange.data) {
        buf_put_counted(&names, d->vhost);
        buf_put_counted(&names, d->exchange);
        e->a = d->target;
    }
    buf_put_slice(&names, d->targets);
    if (d->annotations) {
        buf_put(&names, d->annotations->data, d->annotations->size);
        e->annotations = d->annotations->size;
    }
    e->text = effects_text(effects, buf_slice(&names)); /* adds no effect: `e` stays */
    buf_close(&names);
}

void dead_letter_append(struct queue_machine *m, struct dead_letter_record *d, struct effects *effects)
{
    /* A target skips the numbers that it has taken. Numbers follow the clock, so that a group which an operator has
     * recovered from an older replica does not use them again. That takes the wall time, because the elapsed time of
     * such a group continues from its last entry. */
    uint64_t wall_ms = machine_clock_wall_ms(&m->clock, m->now_ms), at_ms = wall_ms > m->now_ms ? wall_ms : m->now_ms;
    uint64_t floor = m->accounting && at_ms < NUMBERED_MS_MAX ? at_ms << NUMBERS_PER_MS_BITS : 0;
    if (m->dead_number < floor) m->dead_number = floor;
    d->number = ++m->dead_number;
    list_append(&m->dead, &d->link);
    if (effects) dead_letter_emit(d, effects);
}

void dead_letter_name(struct dead_letter_record *d, struct slice vhost, struct slice exchange)
{
    uint8_t *names = mem_alloc(vhost.size + exchange.size + 1);
    if (vhost.size) memcpy(names, vhost.data, vhost.size);
    if (exchange.size) memcpy(names + vhost.size, exchange.data, exchange.size);
    d->vhost = slice_of(names, vhost.size);
    d->exchange = slice_of(names + vhost.size, exchange.size);
}

void dead_letter_aim(struct dead_letter_record *d, struct slice targets)
{
    mem_free((void *)d->targets.data);
    d->targets = (struct slice){0};
    if (targets.size) d->targets = slice_of(mem_strndup((const char *)targets.data, targets.size), targets.size);
}

void dead_letter_free(struct queue_machine *m, struct dead_letter_record *d)
{
    if (d->reason == DEAD_QUESTION && m->halves.checks_pending) m->halves.checks_pending--; /* 0 in a failed restore */
    mqtt_count_pending(m, d, false);
    stored_drop(&d->content, m->store);
    blob_unref(d->annotations);
    d->annotations = NULL;
    mem_free((void *)d->vhost.data);
    dead_letter_aim(d, (struct slice){0});
    d->vhost = d->exchange = (struct slice){0};
    d->gone = true;
    if (!d->pending) mem_free(d); /* else a checkpoint is still at it, which frees it */
}

void record_remove(struct queue_machine *m, struct dead_letter_record *d, enum removal_reason reason)
{
    CHECK(!d->lanes);
    if (record_is_message(d)) ledger_remove(m, queue_find(m, d->queue), reason, 1);
    if (d->is_traced) trace_forwarded(m, d, reason);
    if (d->queue) forwarding_ends(m, d->queue);
    dead_letter_free(m, d);
}

void record_delivered(struct queue_machine *m, struct dead_letter_record *d, struct effects *effects)
{
    bool dead = d->reason < DEAD_LETTER_REASONS;
    m->figures.dead_confirmed += effects && dead;
    record_remove(m, d, dead ? REMOVED_DEAD_LETTERED : d->queue ? REMOVED_MOVED : REMOVED_FORWARDED);
}

static const enum removal_reason removals[DEAD_LETTER_REASONS] = {[DEAD_REJECTED] = REMOVED_REJECTED,
                                                                  [DEAD_EXPIRED] = REMOVED_EXPIRED,
                                                                  [DEAD_MAXLEN] = REMOVED_LENGTH_LIMIT,
                                                                  [DEAD_DELIVERY_LIMIT] = REMOVED_DELIVERY_LIMIT};

/* Takes over the reference to `annotations`, which may be NULL. */
static void bury_annotated(struct queue_machine *m, struct queue *q, struct stored content, struct blob *annotations,
                           uint8_t reason, struct effects *effects)
{
    bool kept = q->settings.has_dead_letter_exchange;
    CHECK(reason < DEAD_LETTER_REASONS);
    if (effects) m->figures.dead[kept][reason]++; /* once in the cluster: by the leader */
    if (!kept) {
        blob_unref(annotations);
        message_remove(m, q, content, removals[reason]);
        return;
    }
    struct dead_letter_record *d = mem_zalloc(sizeof *d);
    d->queue = q->id;
    d->reason = reason;
    d->content = content;
    d->annotations = annotations;
    forwarding_begins(m, q);
    dead_letter_append(m, d, effects);
}

void bury_content(struct queue_machine *m, struct queue *q, struct stored content, uint8_t reason,
                  struct effects *effects)
{
    bury_annotated(m, q, content, NULL, reason, effects);
}

/* Of its queue's counts and its slot. */
struct stored queue_take(struct queue *q, uint8_t level, uint64_t number, struct slot *slot)
{
    struct level *l = q->levels[level];
    if (slot->state == SLOT_READY) {
        q->ready--;
        q->ready_bytes -= slot->content.body;
    }
    q->expiring -= slot->expires_ms != 0;
    queue_forget(q, level, number);
    struct stored content = level_take(l, number, slot);
    level_trim(l);
    return content;
}

void bury(struct queue_machine *m, struct queue *q, uint8_t level, uint64_t number, struct slot *slot, uint8_t reason,
          struct effects *effects)
{
    struct blob *annotations = annotations_take(q, dedup_place(level, number));
    bury_annotated(m, q, queue_take(q, level, number, slot), annotations, reason, effects);
    if (!q->trace) return;
    uint64_t position = trace_position(level, number);
    if (q->settings.has_dead_letter_exchange) trace_departure(m, q, position);
    else trace_add(m, q->trace, (struct trace_record){TRACE_REMOVED, removals[reason], .position = position});
}

uint64_t dead_letters_from(const struct queue_machine *m, uint64_t queue)
{
    uint64_t count = 0;
    LIST_FOR(&m->dead, link) count += LIST_ITEM(link, struct dead_letter_record, link)->queue == queue;
    LIST_FOR(&m->outbox.routed, link) count += LIST_ITEM(link, struct dead_letter_record, link)->queue == queue;
    for (size_t i = 0; i < m->postponed_count; i++) count += m->postponed[i]->queue == queue;
    return count;
}

static bool has_move_from(const struct list *records, uint64_t queue)
{
    LIST_FOR(records, link) {
        const struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        if (d->queue == queue && d->reason == DEAD_MOVED) return true;
    }
    return false;
}

bool has_moves_pending(const struct queue_machine *m, const struct queue *q)
{
    if (!q->dead_pending) return false;
    for (size_t i = 0; i < m->postponed_count; i++)
        if (m->postponed[i]->queue == q->id && m->postponed[i]->reason == DEAD_MOVED) return true;
    return has_move_from(&m->dead, q->id) || has_move_from(&m->outbox.routed, q->id);
}

void dead_lettered(struct queue_machine *m, const struct command *command, struct effects *effects)
{
    struct command_dead_lettered c;
    if (!command_dead_lettered_decode(command->payload, &c)) return;
    LIST_FOR_SAFE(&m->dead, link)
    {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        if (d->number > c.last) return;
        if (d->number < c.first) continue;
        list_remove(&d->link);
        record_delivered(m, d, effects);
    }
}

/* It waits among what exchanges keep back, and gets a new number when its time has come: a target's port takes no number
 * twice. */
void dead_letter_again(struct queue_machine *m, const struct command *command)
{
    struct command_dead_letter_again c;
    if (!command_dead_letter_again_decode(command->payload, &c)) return;
    LIST_FOR(&m->dead, link)
    {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        if (d->number < c.number) continue;
        if (d->number > c.number || !dead_letter_returns(d->reason)) return;
        list_remove(&d->link);
        dead_letter_aim(d, c.targets);
        postpone_again(m, d, c.after_ms);
        return;
    }
}

void queue_machine_dead_letters(struct queue_machine *m, uint64_t after, size_t count_max, struct effects *effects)
{
    size_t count = 0;
    LIST_FOR(&m->dead, link)
    {
        struct dead_letter_record *d = LIST_ITEM(link, struct dead_letter_record, link);
        if (d->number <= after) continue;
        if (count++ == count_max) return;
        dead_letter_emit(d, effects);
    }
}

uint64_t queue_machine_first_unrouted(const struct queue_machine *m)
{
    return list_empty(&m->dead) ? UINT64_MAX : LIST_ITEM(m->dead.next, struct dead_letter_record, link)->number;
}

uint64_t queue_machine_legacy_number(const struct queue_machine *m)
{
    return m->accounting ? m->legacy_number : UINT64_MAX;
}
