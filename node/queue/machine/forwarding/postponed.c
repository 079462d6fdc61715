/* Scheduled messages: those of delayed exchanges, and pending messages that wait for another attempt. */
#include "base/heap.h"
#include "node/queue/machine/core/largest.h"
#include "node/queue/machine/forwarding/awaited.h"
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/transaction_command.h"

/* Turning to another run may read a page, so it uses as much of a step as this many messages. */
enum { RUN_CHANGE_COST = 8 };

void postponed_insert(struct queue_machine *m, struct pending_message *d)
{
    struct forwarding_state *state = m->forwarding;
    CHECK(!d->number);
    CHECK(!d->lanes);
    pending_charge(m, d);
    if (d->kind == PENDING_DELAYED && !pending_is_occurrence(d) && machine_has(m, SINCE_DELAYED_RUNS)) {
        delayed_insert(m, d);
        return;
    }
    delayed_count_outside(m, d, true);
    state->scheduled =
        heap_push(&scheduled_order, state->scheduled, &state->scheduled_count, &state->scheduled_capacity, &d);
}

void delayed_upgrade(struct queue_machine *m)
{
    struct pending_message **all = m->forwarding->scheduled;
    size_t count = m->forwarding->scheduled_count;
    m->forwarding->scheduled = NULL;
    m->forwarding->scheduled_count = m->forwarding->scheduled_capacity = 0;
    for (size_t i = 0; i < count; i++) postponed_insert(m, all[i]);
    mem_free(all);
}

void postponed_each(const struct queue_machine *m, scheduled_cb *each, void *arg)
{
    for (size_t i = 0; i < m->forwarding->scheduled_count; i++) each(arg, m->forwarding->scheduled[i]);
    delayed_each_loose(m, each, arg);
}

void forwarding_delay(struct queue_machine *m, const struct enqueue_marks *marks, const struct enqueue_store *store,
                      const struct stored *content, uint8_t enqueue_flags)
{
    CHECK(store->kind == ENQUEUE_STORE_DELAY);
    CHECK(content->blob);
    if (marks->schedule.action) delayed_act(m, marks, schedule_key_routing_key(marks->schedule.key));
    struct pending_message *d = pending_create(PENDING_DELAYED);
    ledger_accept(m, NULL, 1);
    d->owner = store->owner;
    d->was_queued = enqueue_flags & ENQUEUE_JUDGED;
    d->with_acks = (enqueue_flags & ENQUEUE_WITH_ACKS) && (enqueue_flags & ENQUEUE_DELAYED_WITH_ACKS);
    d->due_ms = timer_end_ms(m, store->value);
    d->serial = ++m->forwarding->last_serial;
    d->kept.content = *content;
    blob_ref(content->blob);
    largest_note(m, content->size);
    m->unsaved_weight += content->size + MESSAGE_OVERHEAD;
    pending_set_destination(d, marks->vhost, store->exchange);
    pending_set_key(d, marks->schedule.key);
    if (!store->exchange.size && !marks->schedule.rule.size) awaited_note(m, marks->vhost, content, d->due_ms);
    if (marks->schedule.rule.size) {
        machine_upgrade(m, (enum machine_version)SINCE_SCHEDULE_KEYS);
        CHECK(recurring_attach(d, marks->schedule.rule));
    }
    postponed_insert(m, d);
}

/* Delayed messages become due in any order, so their queues cannot judge a producer's sequence. The exchange does. */
bool postponed_is_duplicate(struct queue_machine *m, const struct enqueue_marks *marks,
                            const struct enqueue_store *store, struct slice routing_key)
{
    CHECK(store->kind == ENQUEUE_STORE_DELAY);
    if (!marks->producer.data || !machine_has(m, SINCE_FORWARDED_KEYS)) return false;
    struct buf key = {0};
    buf_put_varint(&key, store->exchange_id ? store->exchange_id : store->owner);
    buf_put_counted(&key, marks->vhost);
    buf_put_counted(&key, store->exchange);
    buf_put_counted(&key, routing_key);
    buf_put_slice(&key, marks->producer);
    struct producers *producers = &m->forwarding->delay_producers;
    owners_charge_vhost(m, marks->vhost);
    bool duplicate = producers_know(producers, buf_slice(&key), marks->sequence);
    if (!duplicate)
        producers_note_stored(producers, buf_slice(&key), marks->sequence, machine_has(m, SINCE_EXACT_SEQUENCES));
    buf_close(&key);
    return duplicate;
}

void postponed_forget(struct queue_machine *m, const struct command_forget *c)
{
    size_t kept = 0;
    if (!delayed_forget(m, c)) return;
    for (size_t i = 0; i < m->forwarding->scheduled_count; i++) {
        struct pending_message *d = m->forwarding->scheduled[i];
        bool named =
            d->kind == PENDING_DELAYED && slice_equal(d->vhost, c->vhost) && slice_equal(d->destination, c->exchange);
        if (named && delayed_owner_is_deleted(d->owner, c)) pending_remove(m, d, REMOVED_EXCHANGE_DELETED);
        else m->forwarding->scheduled[kept++] = d;
    }
    CHECK(kept < m->forwarding->scheduled_count);
    m->forwarding->scheduled_count = kept;
    heap_build(&scheduled_order, m->forwarding->scheduled, kept);
}

uint64_t postponed_discard_from(struct queue_machine *m, struct pending_message **heap, size_t *count,
                                const struct content_range *range)
{
    size_t before = *count;
    *count = 0;
    for (size_t i = 0; i < before; i++) {
        if (content_range_has(range, heap[i]->serial)) pending_remove(m, heap[i], REMOVED_DAMAGED);
        else heap[(*count)++] = heap[i];
    }
    heap_build(&scheduled_order, heap, *count);
    return before - *count;
}

uint64_t postponed_discard(struct queue_machine *m, const struct content_range *range)
{
    uint64_t retries = postponed_discard_from(m, m->forwarding->scheduled, &m->forwarding->scheduled_count, range);
    spill_lower_floors(m);
    retries += spill_discard(m, range);
    return retries + delayed_discard(m, range);
}

void pending_retry_later(struct queue_machine *m, struct pending_message *d, uint64_t after_ms)
{
    CHECK(pending_may_retry(d) || d->kind == PENDING_DELAYED);
    delayed_count_outside(m, d, false);
    d->number = 0;
    d->due_ms = timer_end_ms(m, after_ms);
    d->serial = ++m->forwarding->last_serial;
    postponed_insert(m, d);
}

static struct due_key next_loose_retry(const struct forwarding_state *state)
{
    if (!state->scheduled_count) return (struct due_key){UINT64_MAX, UINT64_MAX};
    return (struct due_key){state->scheduled[0]->due_ms, state->scheduled[0]->serial};
}

/* The retries in memory pause with the spilled ones, to keep their order. */
static struct due_key next_retry(const struct queue_machine *m)
{
    struct due_key loose = next_loose_retry(m->forwarding), spilled = spill_next_retry(m);
    if (m->forwarding->spill.retries && m->forwarding->unrouted_count >= spill_scaled(m, SPILL_UNROUTED_MAX))
        return (struct due_key){UINT64_MAX, UINT64_MAX};
    return due_key_before(spilled, loose) ? spilled : loose;
}

static uint64_t next_due_ms(const struct queue_machine *m)
{
    uint64_t retry_ms = next_retry(m).due_ms, delayed_ms = delayed_next(m).due_ms;
    return retry_ms < delayed_ms ? retry_ms : delayed_ms;
}

uint64_t postponed_time(const struct queue_machine *m)
{
    if (spill_is_due(m)) return m->now_ms;
    if (!queue_machine_postponed(m)) return UINT64_MAX;
    return delayed_must_seal(m) ? m->now_ms : next_due_ms(m);
}

/* What is left over has its time in the past, and goes in the next turn. */
void postponed_due(struct queue_machine *m, struct effects *effects)
{
    struct forwarding_state *state = m->forwarding;
    uint64_t run = 0, due_ms;
    size_t work = 0, work_max = bound_or(m->bounds.due_per_entry, POSTPONED_DUE_MAX);
    while (work < work_max && (due_ms = next_due_ms(m)) <= m->now_ms && due_ms != UINT64_MAX) {
        struct pending_message *d;
        uint64_t previous_run = run;
        if (due_key_before(delayed_next(m), next_retry(m))) {
            d = delayed_release(m, &run);
        } else if (due_key_before(spill_next_retry(m), next_loose_retry(state))) {
            d = spill_release_retry(m, &run);
        } else {
            d = state->scheduled[0];
            heap_remove(&scheduled_order, state->scheduled, &state->scheduled_count, 0);
            delayed_count_outside(m, d, false);
        }
        pending_append_unrouted(m, d, effects);
        delayed_count_outside(m, d, true);
        work += run && run != previous_run ? RUN_CHANGE_COST : 1;
    }
    delayed_seal(m);
    spill_lower_floors(m);
    spill_if_due(m);
}

void postponed_clear(struct queue_machine *m)
{
    while (m->forwarding->scheduled_count)
        pending_destroy(m, m->forwarding->scheduled[--m->forwarding->scheduled_count]);
    delayed_close(m);
    spill_close(m);
    producers_close(&m->forwarding->delay_producers);
    mem_free(m->forwarding->scheduled);
}

uint64_t queue_machine_postponed(const struct queue_machine *m)
{
    return m->forwarding->scheduled_count + m->forwarding->delayed.loose + m->forwarding->delayed.in_runs +
           m->forwarding->spill.retries;
}
