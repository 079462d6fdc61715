/* Spilled runs: their classes, and the ways in which their messages return to memory (spill.h). */
#include "base/u64.h"
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/queues/queues.h"

/* --- classes --- */

/* The senders of all other kinds bound their pending messages. */
static bool accepts_kind(uint8_t kind)
{
    return pending_kind_is_dead_letter(kind) || kind == PENDING_DELAYED || kind == PENDING_COMMITTED ||
           kind == PENDING_ABANDONED;
}

/* The entry of a retry has no space for a trace position, or for the time of an occurrence. */
bool spill_accepts(const struct pending_message *d)
{
    return accepts_kind(d->kind) && (d->number || (!d->is_traced && !pending_is_occurrence(d)));
}

void spill_class_encode(const struct pending_message *d, struct buf *b)
{
    buf_put_u8(b, d->kind);
    buf_put_u8(b, d->is_traced);
    buf_put_varint(b, d->source);
    buf_put_varint(b, d->owner);
    buf_put_counted(b, d->vhost);
    buf_put_counted(b, d->destination);
    buf_put_counted(b, d->targets);
    buf_put_u8(b, d->annotations != NULL);
    if (d->annotations) buf_put_counted(b, slice_of(d->annotations->data, d->annotations->size));
}

static bool decode_sample(struct reader *r, struct pending_message *d)
{
    uint8_t kind = reader_u8(r);
    if (kind >= PENDING_KINDS || !accepts_kind(kind)) return false;
    d->kind = kind;
    d->is_traced = reader_u8(r);
    d->source = reader_varint(r);
    d->owner = reader_varint(r);
    struct slice vhost = manifest_read_name(r);
    struct slice exchange = manifest_read_name(r);
    struct slice targets = reader_counted(r);
    if (reader_u8(r)) d->annotations = annotations_read(r);
    if (r->failed || targets.size % sizeof(uint64_t) || (targets.size && kind == PENDING_DELAYED)) return false;
    if (!pending_kind_is_dead_letter(kind)) pending_set_destination(d, vhost, exchange);
    if (targets.size) pending_set_targets(d, targets);
    return true;
}

static struct lane *next_lane(const struct queue_machine *m, struct reader *r, struct forward_destination *to)
{
    if (!forward_destination_next(r, to)) return NULL;
    struct lane *lane = map_u64_get(&m->forwarding->outbox.lanes, to->target);
    if (!lane) reader_fail(r);
    return lane;
}

bool spill_class_decode(const struct queue_machine *m, struct delayed_run *run, struct slice encoded)
{
    struct spill_class *c = run->spilled = mem_zalloc(sizeof *c);
    struct pending_message *d = c->sample = pending_create(DEAD_REJECTED);
    buf_put_slice(&c->encoded, encoded);
    struct reader r = reader_of(buf_slice(&c->encoded));
    if (!decode_sample(&r, d)) return false;
    c->destinations = slice_of(r.at, reader_left(&r));
    for (struct forward_destination to; next_lane(m, &r, &to); d->lanes++) {
        buf_put_le64(&c->target_ids, to.target);
        d->exchange_lanes += to.target >= FORWARD_TO_EXCHANGES;
    }
    d->number = d->lanes > 0;
    d->spilled = c;
    run->vhost = d->vhost;
    run->exchange = d->destination;
    run->owner = d->owner;
    return !r.failed && (d->lanes || d->kind != PENDING_DELAYED);
}

void spill_class_charge(struct queue_machine *m, const struct spill_class *c)
{
    pending_charge(m, c->sample);
    mem_owner_adopt(c);
    mem_owner_adopt(c->encoded.data);
    mem_owner_adopt(c->target_ids.data);
}

void spill_class_destroy(struct queue_machine *m, struct spill_class *c)
{
    if (!c) return;
    c->sample->lanes = 0;
    pending_destroy(m, c->sample);
    buf_close(&c->encoded);
    buf_close(&c->target_ids);
    mem_free(c);
}

struct pending_message *spill_class_instantiate(const struct spill_class *c)
{
    const struct pending_message *sample = c->sample;
    struct pending_message *d = pending_create(sample->kind);
    d->is_traced = sample->is_traced;
    d->source = sample->source;
    if (sample->destination.data) pending_set_destination(d, sample->vhost, sample->destination);
    if (sample->targets.size) pending_set_targets(d, sample->targets);
    if (sample->annotations) d->annotations = blob_ref(sample->annotations);
    return d;
}

/* --- adding and removing runs --- */

static bool run_before(const void *left, const void *right)
{
    const struct delayed_run *a = *(struct delayed_run *const *)left;
    const struct delayed_run *b = *(struct delayed_run *const *)right;
    return run_is_routed(a) ? a->next.serial < b->next.serial : due_key_before(a->next, b->next);
}

static const struct heap_order run_order = {sizeof(struct delayed_run *), run_before, NULL};

void spill_add_run(struct queue_machine *m, struct delayed_run *run)
{
    struct spill_state *s = &m->forwarding->spill;
    CHECK(run->live);
    spill_charge(m, run->spilled->sample, sizeof *run + sizeof *run->spilled + run->spilled->encoded.size);
    run->number = ++m->forwarding->delayed.last_run_number;
    list_append(&m->forwarding->delayed.runs, &run->link);
    if (!run_is_routed(run)) {
        s->retries += run->live;
        s->retry_runs = heap_push(&run_order, s->retry_runs, &s->retry_run_count, &s->retry_run_capacity, &run);
        return;
    }
    s->routed += run->live;
    struct reader r = reader_of(run->spilled->destinations);
    struct forward_destination to;
    for (struct lane *lane; (lane = next_lane(m, &r, &to));) {
        lane->runs = mem_grow(lane->runs, &lane->run_capacity, lane->run_count + 1, sizeof(struct delayed_run *));
        lane->runs[lane->run_count++] = run;
        lane->spilled += run->live;
        lane->first_spilled = u64_min(lane->first_spilled, run->next.serial);
    }
    CHECK(!r.failed);
}

static size_t omit_empty(struct delayed_run **runs, size_t count)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if (runs[i]->live) runs[kept++] = runs[i];
    return kept;
}

/* Call it when the lane's runs have lost messages, before the empty ones are freed. */
static void recount(struct lane *lane)
{
    lane->run_count = omit_empty(lane->runs, lane->run_count);
    lane->spilled = 0;
    lane->first_spilled = UINT64_MAX;
    for (size_t i = 0; i < lane->run_count; i++) {
        lane->spilled += lane->runs[i]->live;
        lane->first_spilled = u64_min(lane->first_spilled, lane->runs[i]->next.serial);
    }
}

static void drop_run(struct queue_machine *m, struct delayed_run *run)
{
    list_remove(&run->link);
    delayed_run_destroy(m, run);
}

uint64_t spill_discard(struct queue_machine *m, const struct content_range *range)
{
    struct forwarding_state *state = m->forwarding;
    struct spill_state *s = &state->spill;
    bool is_routed = range->kind == CONTENT_FORWARDED;
    uint64_t removed = 0;
    LIST_FOR(&state->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (run->spilled && run_is_routed(run) == is_routed) removed += delayed_run_discard(m, run, range);
    }
    *(is_routed ? &s->routed : &s->retries) -= removed;
    LIST_FOR(&state->outbox.lane_order, link) recount(LIST_ITEM(link, struct lane, link));
    s->retry_run_count = omit_empty(s->retry_runs, s->retry_run_count);
    heap_build(&run_order, s->retry_runs, s->retry_run_count);
    LIST_FOR_SAFE(&state->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (!run->live) drop_run(m, run);
    }
    return removed;
}

void spill_close(struct queue_machine *m)
{
    LIST_FOR_SAFE(&m->forwarding->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (run->spilled) drop_run(m, run);
    }
    mem_free(m->forwarding->spill.retry_runs);
    progress_close(&m->forwarding->spill.targets);
    progress_close(&m->forwarding->spill.sources);
}

/* Removes the first message from a heap of runs. A run that becomes empty leaves the heap, but is not freed. */
static struct pending_message *pop_first(struct queue_machine *m, struct delayed_run **runs, size_t *count)
{
    CHECK(*count);
    struct pending_message *d = delayed_run_take(m, runs[0], runs[0]->head);
    if (runs[0]->live) heap_update(&run_order, runs, *count, 0);
    else heap_remove(&run_order, runs, count, 0);
    return d;
}

/* --- retries --- */

struct due_key spill_next_retry(const struct queue_machine *m)
{
    const struct spill_state *s = &m->forwarding->spill;
    return s->retry_run_count ? s->retry_runs[0]->next : (struct due_key){UINT64_MAX, UINT64_MAX};
}

struct pending_message *spill_release_retry(struct queue_machine *m, uint64_t *run)
{
    struct spill_state *s = &m->forwarding->spill;
    CHECK(s->retries);
    struct delayed_run *first = s->retry_runs[0];
    struct pending_message *d = pop_first(m, s->retry_runs, &s->retry_run_count);
    *run = first->number;
    s->retries--;
    if (!first->live) drop_run(m, first);
    return d;
}

/* --- routed messages --- */

/* A message whose entry is damaged has lost its number. It is routed again, and then found to be unreadable. */
static void return_to_lanes(struct queue_machine *m, const struct spill_class *c, struct pending_message *d,
                            struct map_u64 *changed_lanes, struct effects *effects)
{
    struct reader r = reader_of(c->destinations);
    struct forward_destination to;
    for (struct lane *lane; (lane = next_lane(m, &r, &to));) {
        if (!lane->unmerged) map_u64_set(changed_lanes, lane->target, lane);
        if (!d->number) continue;
        lane_push(lane, d, to.details);
        lane->unmerged++;
    }
    CHECK(!r.failed);
    if (d->number) {
        outbox_link(m, d);
        return;
    }
    pending_append_unrouted(m, d, effects);
    delayed_count_outside(m, d, true);
}

void spill_load(struct queue_machine *m, struct lane *lane, struct effects *effects)
{
    struct map_u64 changed_lanes = {0};
    struct map_u64 changed_runs = {0};
    uint64_t share = spill_share_of(m, lane, m->forwarding->outbox.lanes.count);
    CHECK(lane->run_count);
    heap_build(&run_order, lane->runs, lane->run_count);
    for (uint64_t left = share + spill_scaled(m, SPILL_LOAD_MIN); left && lane->run_count; left--) {
        struct delayed_run *run = lane->runs[0];
        map_u64_set(&changed_runs, run->number, run);
        return_to_lanes(m, run->spilled, pop_first(m, lane->runs, &lane->run_count), &changed_lanes, effects);
        m->forwarding->spill.routed--;
    }
    size_t at = 0;
    for (struct lane *changed; (changed = map_u64_next(&changed_lanes, &at, NULL));) {
        lane_merge(changed);
        recount(changed);
    }
    at = 0;
    for (struct delayed_run *run; (run = map_u64_next(&changed_runs, &at, NULL));) {
        if (run->live) delayed_run_drop_cache(run);
        else drop_run(m, run);
    }
    map_u64_close(&changed_lanes);
    map_u64_close(&changed_runs);
}
