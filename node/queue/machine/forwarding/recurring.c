#include "node/queue/machine/forwarding/recurring.h"

#include "base/u64.h"
#include "node/queue/machine/forwarding/schedule.h"

static bool is_earlier(const void *a, const void *b)
{
    const struct pending_message *x = *(struct pending_message *const *)a, *y = *(struct pending_message *const *)b;
    return due_key_before((struct due_key){x->recurring->time_ms, x->serial}, (struct due_key){y->recurring->time_ms, y->serial});
}

static void placed(void *item, size_t index)
{
    (*(struct pending_message **)item)->recurring->heap_index = index;
}

static const struct heap_order time_order = {sizeof(struct pending_message *), is_earlier, placed};

static struct recurrence rule_of(const struct pending_message *d)
{
    struct recurrence rule;
    CHECK(recurrence_decode(d->recurring->rule, &rule));
    return rule;
}

bool recurring_attach(struct pending_message *d, struct slice rule)
{
    struct recurrence decoded;
    CHECK(!d->recurring);
    if (!recurrence_decode(rule, &decoded)) return false;
    d->recurring = mem_zalloc(sizeof *d->recurring + rule.size);
    d->recurring->rule = slice_of(memcpy(d->recurring->bytes, rule.data, rule.size), rule.size);
    d->recurring->time_ms = decoded.first_ms;
    d->due_ms = UINT64_MAX;
    return true;
}

void recurring_link(struct queue_machine *m, struct schedule *s, struct pending_message *d)
{
    struct recurring_state *state = &m->forwarding->delayed.recurring;
    if (!d->recurring) return;
    CHECK(!d->recurring->schedule);
    CHECK(d->due_ms == UINT64_MAX);
    d->recurring->schedule = s;
    s->recurring++;
    state->heap = heap_push(&time_order, state->heap, &state->count, &state->capacity, &d);
    map_u64_set(&state->by_serial, d->serial, d);
    state->changes++;
}

void recurring_unlink(struct queue_machine *m, struct pending_message *d)
{
    if (!d->recurring || !d->recurring->schedule) return; /* A half message can outlast the forwarding state. */
    struct recurring_state *state = &m->forwarding->delayed.recurring;
    CHECK(state->heap[d->recurring->heap_index] == d);
    d->recurring->schedule->recurring--;
    d->recurring->schedule = NULL;
    heap_remove(&time_order, state->heap, &state->count, d->recurring->heap_index);
    map_u64_remove(&state->by_serial, d->serial);
    if (state->count) return;
    mem_free(state->heap);
    map_u64_close(&state->by_serial);
    *state = (struct recurring_state){.changes = state->changes};
}

struct pending_message *recurring_find(const struct queue_machine *m, uint64_t serial)
{
    return map_u64_get(&m->forwarding->delayed.recurring.by_serial, serial);
}

bool recurring_has_space(struct queue_machine *m, const struct enqueue_marks *marks, uint64_t earlier)
{
    struct reader stores = reader_of(marks->stores);
    struct enqueue_store store;
    if (!marks->schedule.rule.size) return true;
    CHECK(enqueue_store_next(&stores, &store));
    const struct schedule *s = schedule_find(m, marks->vhost, store.exchange, store.owner);
    const struct pending_message *replaced = s && marks->schedule.key.size ? map_str_get(&s->loose_keys, marks->schedule.key) : NULL;
    return (replaced && replaced->recurring) || (s ? s->recurring : 0) + earlier < RECURRING_PER_EXCHANGE_MAX;
}

bool recurring_awaits_queue(const struct queue_machine *m, struct slice vhost, struct slice queue)
{
    const struct recurring_state *state = &m->forwarding->delayed.recurring;
    for (size_t i = 0; i < state->count; i++) {
        const struct pending_message *d = state->heap[i];
        if (d->destination.size || d->recurring->time_ms == RECURRENCE_NEVER || !slice_equal(d->vhost, vhost)) continue;
        if (slice_equal(rule_of(d).routing_key, queue)) return true;
    }
    return false;
}

/* --- occurrences --- */

static struct pending_message *create_occurrence(struct queue_machine *m, const struct pending_message *d)
{
    struct pending_message *copy = pending_create(PENDING_DELAYED);
    ledger_accept(m, NULL, 1);
    copy->owner = d->owner;
    copy->kept.content = stored_copy(m, &d->kept.content);
    m->unsaved_weight += MESSAGE_OVERHEAD;
    pending_set_destination(copy, d->vhost, d->destination);
    return copy;
}

void recurring_send(struct queue_machine *m, const struct pending_message *d)
{
    struct pending_message *copy = create_occurrence(m, d);
    copy->details.occurrence_ms = machine_clock_wall_ms(&m->clock, m->now_ms);
    copy->due_ms = m->now_ms;
    copy->serial = ++m->forwarding->last_serial;
    postponed_insert(m, copy);
}

static void remove_message(struct queue_machine *m, struct pending_message *d, enum removal_reason reason)
{
    struct schedule *s = d->recurring->schedule;
    CHECK(schedule_take_loose(m, s, d->heap_index) == d);
    schedule_update(m, s);
    pending_remove(m, d, reason);
}

/* The message of a definition stays after its last occurrence, or the leader would store it again. */
static void advance(struct queue_machine *m, struct pending_message *d, const struct command_recur *c, struct effects *effects)
{
    struct recurring_state *state = &m->forwarding->delayed.recurring;
    struct recurring *r = d->recurring;
    CHECK(c->next_ms > r->time_ms);
    if (c->op == RECUR_PUBLISH) {
        struct pending_message *copy = create_occurrence(m, d);
        copy->details.occurrence_ms = r->time_ms;
        pending_submit(m, copy, effects);
        delayed_count_outside(m, copy, true);
        r->published++;
    }
    r->time_ms = c->next_ms;
    heap_update(&time_order, state->heap, state->count, r->heap_index);
    state->changes++;
    if (r->time_ms == RECURRENCE_NEVER && !rule_of(d).name.size) remove_message(m, d, REMOVED_FORWARDED);
}

/* A client's key begins with the size of a routing key that follows, so no client can name this one. */
static void define(struct queue_machine *m, const struct command_recur *c, struct part chunk)
{
    struct recurrence rule;
    struct content parsed;
    uint8_t key[1 + UINT8_MAX] = {UINT8_MAX};
    if (!recurrence_decode(c->rule, &rule) || !rule.name.size || !content_decode(c->content, &parsed)) return;
    if (parsed.exchange.size > UINT8_MAX) return;
    memcpy(key + 1, rule.name.data, rule.name.size);
    struct enqueue_marks marks = {.vhost = c->vhost, .schedule = {.key = slice_of(key, 1 + rule.name.size), .rule = c->rule}};
    struct enqueue_store store = {.kind = ENQUEUE_STORE_DELAY, .exchange = parsed.exchange, .owner = c->vhost_id};
    const struct schedule *s = schedule_find(m, c->vhost, store.exchange, store.owner);
    struct pending_message *old = s ? map_str_get(&s->loose_keys, marks.schedule.key) : NULL;
    if (old && (!old->recurring || rule_of(old).version == rule.version)) return;
    if (old) remove_message(m, old, REMOVED_REPLACED);
    struct stored content = {chunk.blob, (uint32_t)(c->content.data - chunk.blob->data), (uint32_t)c->content.size,
                             (uint32_t)parsed.body.size};
    forwarding_delay(m, &marks, &store, &content, 0);
}

void recurring_apply(struct queue_machine *m, const struct command *command, struct part chunk, struct effects *effects)
{
    struct command_recur c;
    if (!command_recur_decode(command->payload, &c)) return;
    machine_upgrade(m, (enum machine_version)SINCE_SCHEDULE_KEYS);
    struct pending_message *d = recurring_find(m, c.serial);
    if (c.op == RECUR_DEFINE) define(m, &c, chunk);
    else if (d && c.op == RECUR_REMOVE) remove_message(m, d, REMOVED_CANCELLED);
    else if (d && d->recurring->time_ms == c.time_ms) advance(m, d, &c, effects);
}

/* --- queries --- */

static uint64_t visit_from(const struct recurring_state *state, size_t index, uint64_t until_ms, recurring_message_cb *each, void *arg)
{
    if (index >= state->count) return RECURRENCE_NEVER;
    const struct pending_message *d = state->heap[index];
    const struct recurring *r = d->recurring;
    if (r->time_ms > until_ms) return r->time_ms;
    each(arg, &(struct recurring_message){d->serial, d->owner, d->vhost, d->destination, rule_of(d), r->time_ms, r->published});
    uint64_t left_ms = visit_from(state, (2 * index) + 1, until_ms, each, arg);
    return u64_min(left_ms, visit_from(state, (2 * index) + 2, until_ms, each, arg));
}

uint64_t queue_machine_visit_recurring(const struct queue_machine *m, uint64_t until_ms, recurring_message_cb *each, void *arg)
{
    return visit_from(&m->forwarding->delayed.recurring, 0, until_ms, each, arg);
}

uint64_t queue_machine_recurring_changes(const struct queue_machine *m)
{
    return m->forwarding->delayed.recurring.changes;
}
