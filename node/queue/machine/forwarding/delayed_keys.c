/* Finds waiting messages by their keys, and cancels, replaces or sends them (docs/internals/decisions/0074-schedule-keys.md). */
#include <endian.h>

#include "node/queue/machine/forwarding/awaited.h"
#include "node/queue/machine/forwarding/schedule.h"
#include "node/queue/machine/keys/keys.h"
#include "replication/store/table_records.h"

/* Where a message waits. It is valid until its schedule changes. */
struct waiting {
    struct schedule *schedule;
    uint64_t serial;
    bool is_loose;
    size_t index;      /* in the heap of loose messages, or of runs */
    uint32_t position; /* in that run */
};

/* --- finding --- */

static bool find_in_runs(struct queue_machine *m, struct waiting *w, uint32_t first_position, uint32_t end_position)
{
    for (w->index = 0; w->index < w->schedule->run_count; w->index++) {
        struct delayed_run *run = w->schedule->runs[w->index];
        if (w->serial < run->first_serial || w->serial > run->last_serial) continue;
        for (w->position = first_position; w->position < end_position && w->position < run->count; w->position++)
            if (delayed_run_serial_at(m, run, w->position) == w->serial) return true;
    }
    return false;
}

/* This reads a whole run, so it is only for operators. */
static bool find_by_serial(struct queue_machine *m, struct waiting *w)
{
    for (w->index = 0; w->index < w->schedule->loose_count; w->index++)
        if (w->schedule->loose[w->index]->serial == w->serial) return w->is_loose = true;
    return find_in_runs(m, w, 0, DELAYED_RUN_MAX);
}

static bool find_by_key(struct queue_machine *m, struct waiting *w, struct slice key)
{
    const struct pending_message *d = map_str_get(&w->schedule->loose_keys, key);
    struct paged_key paged;
    if (d) *w = (struct waiting){w->schedule, d->serial, true, d->heap_index};
    if (d || !paged_keys_find(w->schedule->run_keys, key, &paged)) return d;
    w->serial = paged.number;
    if (find_in_runs(m, w, (uint32_t)paged.value, (uint32_t)paged.value + 1)) return true;
    paged_keys_remove(&w->schedule->run_keys, paged.number); /* Its message was discarded as damaged. */
    return false;
}

static bool find(struct queue_machine *m, const struct enqueue_marks *marks, struct waiting *w)
{
    struct reader stores = reader_of(marks->stores);
    struct enqueue_store store;
    CHECK(enqueue_store_next(&stores, &store));
    CHECK(store.kind == ENQUEUE_STORE_DELAY);
    machine_upgrade(m, (enum machine_version)SINCE_SCHEDULE_KEYS);
    *w = (struct waiting){schedule_find(m, marks->vhost, store.exchange, store.owner), marks->schedule.serial};
    const struct pending_message *d = recurring_find(m, w->serial); /* That of a definition belongs to the vhost. */
    if (d && slice_equal(d->vhost, marks->vhost) && slice_equal(d->destination, store.exchange)) w->schedule = d->recurring->schedule;
    if (!w->schedule) return false;
    owners_charge_like(m, w->schedule);
    return marks->schedule.key.size ? find_by_key(m, w, marks->schedule.key) : find_by_serial(m, w);
}

/* A message that is to be sent is scheduled again, so that it is paced like the others. It needs a new serial number, because the
 * number of a paged key is never used again. */
bool delayed_act(struct queue_machine *m, const struct enqueue_marks *marks, struct slice routing_key)
{
    uint8_t action = marks->schedule.action;
    struct waiting w;
    if (!find(m, marks, &w) || (action == SCHEDULE_SEND && delayed_is_locked(m, w.serial))) return false;
    if (action == SCHEDULE_SEND && recurring_find(m, w.serial)) {
        recurring_send(m, recurring_find(m, w.serial));
        return true;
    }
    struct pending_message *d =
        w.is_loose ? schedule_take_loose(m, w.schedule, w.index) : schedule_take_from_run(m, w.schedule, w.index, w.position);
    CHECK(d->serial == w.serial);
    schedule_update(m, w.schedule);
    if (action == SCHEDULE_SEND) {
        if (!w.is_loose) pending_set_key(d, marks->schedule.key);
        if (!d->key.size) awaited_drop(m, d, routing_key); /* Its release can only do that with a key. */
        if (d->due_ms > m->now_ms) d->due_ms = m->now_ms;
        d->serial = ++m->forwarding->last_serial;
        postponed_insert(m, d);
    } else {
        if (!d->recurring) awaited_drop(m, d, routing_key);
        pending_remove(m, d, action == SCHEDULE_CANCEL ? REMOVED_CANCELLED : REMOVED_REPLACED);
    }
    return true;
}

/* --- transactions --- */

bool delayed_has_locks(const struct queue_machine *m)
{
    return recall_count(&m->forwarding->delayed.locks);
}

bool delayed_is_locked(const struct queue_machine *m, uint64_t serial)
{
    uint64_t key = htole64(serial);
    return delayed_has_locks(m) && recall_find(&m->forwarding->delayed.locks, slice_of(&key, sizeof key));
}

bool delayed_is_available(struct queue_machine *m, const struct enqueue_marks *marks)
{
    struct waiting w;
    return find(m, marks, &w) && !delayed_is_locked(m, w.serial);
}

void delayed_lock(struct queue_machine *m, const struct enqueue_marks *marks, uint64_t transaction)
{
    struct waiting w;
    if (!find(m, marks, &w) || delayed_is_locked(m, w.serial)) return;
    uint64_t key = htole64(w.serial);
    recall_add(&m->forwarding->delayed.locks, slice_of(&key, sizeof key), transaction);
    schedule_update(m, w.schedule);
}

static void update_schedules(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->forwarding->delayed.schedules, link) schedule_update(m, LIST_ITEM(link, struct schedule, link));
}

void delayed_unlock(struct queue_machine *m, uint64_t transaction)
{
    struct delayed_state *state = &m->forwarding->delayed;
    size_t before = recall_count(&state->locks);
    LIST_FOR_SAFE(&state->locks.order, link) {
        struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        if (e->value == transaction) recall_remove(&state->locks, e);
    }
    if (recall_count(&state->locks) < before && state->by_load[DELAYED_PAUSED].count) update_schedules(m);
}

/* --- manifests and digests --- */

bool delayed_keys_exist(const struct queue_machine *m)
{
    LIST_FOR(&m->forwarding->delayed.schedules, link)
        if (LIST_ITEM(link, struct schedule, link)->run_keys) return true;
    return delayed_has_locks(m);
}

static struct schedule *schedule_of(const struct queue_machine *m, const struct delayed_run *run)
{
    return run->spilled ? NULL : schedule_find(m, run->vhost, run->exchange, run->owner);
}

/* The order of the schedules differs between replicas, but that of the runs does not. So keys go with their schedule's next run. */
static void encode(const struct queue_machine *m, struct checkpoint *c, struct buf *b, struct fiber *f)
{
    recall_encode(&m->forwarding->delayed.locks, b, f);
    for (struct run_cursor at = {0}; delayed_next_run(m, &at);) {
        const struct schedule *s = schedule_of(m, at.run);
        if (s) paged_keys_encode(s->runs[0] == at.run ? s->run_keys : NULL, m, c, b, f);
    }
}

void delayed_keys_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    encode(m, NULL, b, f);
}

void delayed_keys_encode(struct queue_machine *m, struct checkpoint *c)
{
    checkpoint_new_cached_segment(c);
    encode(m, c, checkpoint_manifest(c), checkpoint_fiber(c));
    checkpoint_use_common_segment(c);
}

void delayed_keys_restore(struct queue_machine *m, struct reader *r)
{
    if (!machine_has(m, SINCE_SCHEDULE_KEYS)) reader_fail(r);
    owners_charge_objects(m);
    recall_decode(&m->forwarding->delayed.locks, r);
    for (struct run_cursor at = {0}; !r->failed && delayed_next_run(m, &at);) {
        struct schedule *s = schedule_of(m, at.run);
        if (!s) continue;
        owners_charge_like(m, s);
        if (!s->run_keys) s->run_keys = paged_keys_restore(m, r);
        else if (reader_u8(r)) reader_fail(r);
    }
    update_schedules(m);
}
