/* The lifecycle of a pending message. */
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/held/held.h"
#include "node/queue/machine/mqtt/mqtt.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/traces/traces.h"

enum { NUMBERS_PER_MS_BITS = 16 };
#define NUMBERED_MS_MAX (UINT64_C(1) << 46)

struct pending_message *pending_create(uint8_t kind)
{
    CHECK(kind < PENDING_KINDS);
    struct pending_message *d = mem_zalloc(sizeof *d);
    d->kind = kind;
    return d;
}

void pending_destroy(struct queue_machine *m, struct pending_message *d)
{
    CHECK(!d->lanes);
    if (d->charged_bytes) m->forwarding->spill.charged_bytes -= d->charged_bytes;
    recurring_unlink(m, d);
    mem_free(d->recurring);
    blob_unref(d->annotations);
    mem_free((void *)d->vhost.data);
    mem_free((void *)d->targets.data);
    mem_free((void *)d->key.data);
    kept_message_release(m, &d->kept);
}

void pending_set_destination(struct pending_message *d, struct slice vhost, struct slice destination)
{
    CHECK(!d->vhost.data);
    CHECK(vhost.size <= UINT8_MAX);
    CHECK(destination.size <= UINT8_MAX);
    uint8_t *names = mem_alloc(vhost.size + destination.size + 1);
    if (vhost.size) memcpy(names, vhost.data, vhost.size);
    if (destination.size) memcpy(names + vhost.size, destination.data, destination.size);
    d->vhost = slice_of(names, vhost.size);
    d->destination = slice_of(names + vhost.size, destination.size);
}

void pending_set_targets(struct pending_message *d, struct slice targets)
{
    CHECK(pending_may_retry(d));
    CHECK(targets.size % sizeof(uint64_t) == 0);
    mem_free((void *)d->targets.data);
    d->targets = (struct slice){0};
    if (targets.size) d->targets = slice_of(mem_strndup((const char *)targets.data, targets.size), targets.size);
}

void pending_set_key(struct pending_message *d, struct slice key)
{
    mem_free((void *)d->key.data);
    d->key = slice_of(key.size ? mem_strndup((const char *)key.data, key.size) : NULL, key.size);
}

void pending_emit(const struct pending_message *d, struct effects *effects)
{
    CHECK(!d->kept.is_released);
    CHECK(d->destination.data || pending_kind_is_dead_letter(d->kind));
    struct effect *e = effects_add(effects, EFFECT_DEAD_LETTER, 0);
    e->number = d->number;
    e->queue = d->source;
    e->code = d->kind;
    e->pending.owner = d->owner;
    e->redelivered = d->was_queued;
    e->with_acks = d->with_acks;
    e->content = stored_part(&d->kept.content);
    e->location = d->kept.content.where;
    if (e->content.blob) effects_hold(effects, e->content.blob);
    if (!d->targets.size && !d->destination.data && !d->annotations) return;
    struct buf names = {0};
    if (d->destination.data) {
        buf_put_counted(&names, d->vhost);
        buf_put_counted(&names, d->destination);
        e->pending.details = d->details.encoded;
    }
    buf_put_slice(&names, d->targets);
    if (d->annotations) {
        buf_put(&names, d->annotations->data, d->annotations->size);
        e->annotations = d->annotations->size;
    }
    e->text = effects_text(effects, buf_slice(&names)); /* adds no effect: `e` stays */
    buf_close(&names);
}

void pending_append_unrouted(struct queue_machine *m, struct pending_message *d, struct effects *effects)
{
    CHECK(!d->lanes);
    /* A target skips the numbers that it has taken. Numbers follow the clock, so that a group which an operator has
     * recovered from an older replica does not use them again. That takes the wall time, because the elapsed time of
     * such a group continues from its last entry. */
    uint64_t wall_ms = machine_clock_wall_ms(&m->clock, m->now_ms), at_ms = wall_ms > m->now_ms ? wall_ms : m->now_ms;
    uint64_t floor = machine_has(m, SINCE_WALL_CLOCK) && at_ms < NUMBERED_MS_MAX ? at_ms << NUMBERS_PER_MS_BITS : 0;
    if (m->forwarding->last_number < floor) m->forwarding->last_number = floor;
    d->number = ++m->forwarding->last_number;
    list_append(&m->forwarding->unrouted, &d->link);
    m->forwarding->unrouted_count++;
    if (effects) pending_emit(d, effects);
}

void forwarding_take_unrouted(struct queue_machine *m, struct pending_message *d)
{
    CHECK(m->forwarding->unrouted_count);
    m->forwarding->unrouted_count--;
    list_remove(&d->link);
}

uint64_t forwarding_unrouted_count(const struct queue_machine *m)
{
    return m->forwarding->unrouted_count;
}

void pending_charge(struct queue_machine *m, const struct pending_message *d)
{
    struct reader targets = reader_of(d->targets);
    if (d->vhost.size) owners_charge_vhost(m, d->vhost);
    else if (d->kind == PENDING_CONTROL) owners_charge_objects(m); /* It belongs to a client's transaction. */
    else if (d->kind == PENDING_MOVED && d->targets.size) owners_charge_queue_id(m, reader_le64(&targets));
    else owners_charge_queue_id(m, d->source);
    mem_owner_adopt(d);
    mem_owner_adopt(d->vhost.data);
    mem_owner_adopt(d->targets.data);
    mem_owner_adopt(d->key.data);
    mem_owner_adopt(d->recurring);
    mem_owner_adopt(d->annotations);
}

void pending_count(struct queue_machine *m, struct pending_message *d)
{
    CHECK(!d->lanes);
    pending_charge(m, d);
    if (d->annotations) spill_charge(m, d, d->annotations->size);
    if (d->source) forwarding_begins(m, d->source, d->kind, 1);
    delayed_count_outside(m, d, true);
    held_count_pending(m, d, true);
    mqtt_count_pending(m, d, true);
}

void pending_submit(struct queue_machine *m, struct pending_message *d, struct effects *effects)
{
    CHECK(!d->number);
    CHECK(pending_kind_is_dead_letter(d->kind) == !d->destination.data);
    CHECK(!d->source || pending_kind_has(d->kind, PENDING_WAS_QUEUED));
    if (d->source && !d->kept.content.where.segment && m->displaced < m->saving_weight)
        m->displaced += d->kept.content.size;
    pending_count(m, d);
    pending_append_unrouted(m, d, effects);
}

void pending_remove(struct queue_machine *m, struct pending_message *d, enum removal_reason reason)
{
    CHECK(!d->lanes);
    if (!pending_kind_has(d->kind, PENDING_IS_INTERNAL)) ledger_remove(m, queue_find(m, d->source), reason, 1);
    if (d->is_traced) trace_forwarded(m, d, reason);
    if (d->source) forwarding_ends(m, d->source, d->kind);
    delayed_count_outside(m, d, false);
    held_count_pending(m, d, false);
    mqtt_count_pending(m, d, false);
    pending_destroy(m, d);
}

void pending_complete(struct queue_machine *m, struct pending_message *d, struct effects *effects)
{
    CHECK(!d->lanes);
    bool dead = pending_kind_is_dead_letter(d->kind);
    m->figures.dead_confirmed += effects && dead;
    pending_remove(m, d, dead ? REMOVED_DEAD_LETTERED : d->source ? REMOVED_MOVED : REMOVED_FORWARDED);
}

/* --- queries --- */

void pending_visit(const struct pending_message *d, message_visitor *visit, void *arg)
{
    struct content_name name = {d->number ? CONTENT_FORWARDED : CONTENT_POSTPONED, 0,
                                d->number ? d->number : d->serial};
    struct visited_message message = {name, d->kept.content, .owner = d->owner,
                                      .is_internal = pending_kind_has(d->kind, PENDING_IS_INTERNAL), .pending = d};
    CHECK(!d->kept.is_released);
    if (d->kind == PENDING_CONTROL) return; /* It has no content. */
    if (d->vhost.size) message.vhost = d->vhost;
    if (d->kind == PENDING_DELAYED || d->kind == PENDING_COMMITTED || d->kind == PENDING_ABANDONED)
        message.exchange = d->destination;
    visit(arg, &message);
}

struct visitor {
    message_visitor *visit;
    void *arg;
};

static void visit_scheduled(void *arg, struct pending_message *d)
{
    const struct visitor *v = arg;
    CHECK(!d->number);
    pending_visit(d, v->visit, v->arg);
}

void forwarding_visit_messages(const struct queue_machine *m, message_visitor *visit, void *arg)
{
    const struct forwarding_state *state = m->forwarding;
    const struct list *lists[] = {&state->unrouted, &state->outbox.routed};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        LIST_FOR(lists[i], link) pending_visit(LIST_ITEM(link, struct pending_message, link), visit, arg);
    }
    postponed_each(m, visit_scheduled, &(struct visitor){visit, arg});
}

static bool matches(const struct pending_message *d, uint64_t source, uint32_t kinds)
{
    return d->source == source && kinds >> d->kind & 1;
}

/* Every new queue asks, so this does without the cost of a visitor. */
uint64_t forwarding_count(const struct queue_machine *m, uint64_t source, uint32_t kinds)
{
    const struct forwarding_state *state = m->forwarding;
    uint64_t count = 0;
    CHECK(kinds);
    LIST_FOR(&state->unrouted, link) count += matches(LIST_ITEM(link, struct pending_message, link), source, kinds);
    LIST_FOR(&state->outbox.routed, link)
        count += matches(LIST_ITEM(link, struct pending_message, link), source, kinds);
    for (size_t i = 0; i < state->scheduled_count; i++) count += matches(state->scheduled[i], source, kinds);
    if (!source && kinds >> PENDING_DELAYED & 1) count += state->delayed.loose + state->delayed.in_runs;
    if (!state->spill.routed && !state->spill.retries) return count;
    LIST_FOR(&state->delayed.runs, link) {
        const struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (run->spilled && matches(run->spilled->sample, source, kinds)) count += run->live;
    }
    return count;
}

uint64_t forwarding_last_number(const struct queue_machine *m)
{
    return m->forwarding->last_number;
}

struct pending_message *forwarding_find_unrouted(struct queue_machine *m, uint64_t number)
{
    LIST_FOR(&m->forwarding->unrouted, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        CHECK(!d->lanes);
        if (d->number >= number) return d;
    }
    return NULL;
}

void queue_machine_dead_letters(struct queue_machine *m, uint64_t after, size_t count_max, struct effects *effects)
{
    size_t count = 0;
    LIST_FOR(&m->forwarding->unrouted, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        CHECK(!d->lanes);
        if (d->number <= after) continue;
        if (count++ == count_max) return;
        pending_emit(d, effects);
    }
}

uint64_t queue_machine_first_unrouted(const struct queue_machine *m)
{
    return list_empty(&m->forwarding->unrouted)
               ? UINT64_MAX
               : LIST_ITEM(m->forwarding->unrouted.next, struct pending_message, link)->number;
}
