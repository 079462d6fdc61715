/* Sorts routed messages and retries into classes, and turns the large classes into runs (spill.h). */
#include <stdlib.h>

#include "base/u64.h"
#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/strict_limit.h"

/* Classes form trees. A root stands for the messages' own fields, and each further node adds one lane. */
struct class_node {
    uint32_t parent, newest_child, older_sibling; /* 0: none */
    uint32_t members;
    struct forward_destination lane; /* The details are borrowed from an item. */
    struct buf encoded;
};

/* pending_message.class_index refers to `nodes`. The index 0 stands for the messages that stay in memory. */
struct classes {
    struct class_node *nodes;
    size_t count, capacity;
    struct map_str roots; /* the first message of each */
    struct buf key;
};

static uint32_t add_node(struct classes *c, struct class_node node)
{
    c->nodes = mem_grow(c->nodes, &c->capacity, c->count + 1, sizeof node);
    c->nodes[c->count] = node;
    return (uint32_t)c->count++;
}

static void classes_init(struct classes *c)
{
    *c = (struct classes){0};
    add_node(c, (struct class_node){0});
}

static void classes_close(struct classes *c)
{
    map_str_close(&c->roots);
    for (size_t i = 0; i < c->count; i++) buf_close(&c->nodes[i].encoded);
    buf_close(&c->key);
    mem_free(c->nodes);
}

static void move_to_class(struct classes *c, struct pending_message *d, uint32_t index)
{
    if (d->class_index) c->nodes[d->class_index].members--;
    if (index) c->nodes[index].members++;
    d->class_index = index;
}

static void classify_by_fields(struct classes *c, struct pending_message *d)
{
    d->class_index = 0;
    if (!spill_accepts(d)) return;
    buf_clear(&c->key);
    spill_class_encode(d, &c->key);
    const struct pending_message *first = map_str_get(&c->roots, buf_slice(&c->key));
    move_to_class(c, d, first ? first->class_index : add_node(c, (struct class_node){.encoded = c->key}));
    if (first) return;
    map_str_set(&c->roots, buf_slice(&c->key), d);
    c->key = (struct buf){0};
}

/* Lanes are classified one after the other, so the children for the current lane are the newest. */
static uint32_t child_for(struct classes *c, uint32_t parent, struct forward_destination lane)
{
    uint32_t newest = c->nodes[parent].newest_child;
    for (uint32_t at = newest; at && c->nodes[at].lane.target == lane.target; at = c->nodes[at].older_sibling)
        if (slice_equal(c->nodes[at].lane.details, lane.details)) return at;
    uint32_t child = add_node(c, (struct class_node){.parent = parent, .older_sibling = newest, .lane = lane});
    c->nodes[parent].newest_child = child;
    return child;
}

static bool is_spilled(const struct queue_machine *m, const struct classes *c, const struct pending_message *d)
{
    return c->nodes[d->class_index].members >= spill_scaled(m, SPILL_RUN_MIN);
}

uint64_t spill_share_of(const struct queue_machine *m, const struct lane *lane, uint64_t parts)
{
    uint64_t all = spill_scaled(m, SPILL_HEADS);
    uint64_t earned = u64_min(all, progress_get(&m->forwarding->spill.targets, lane->target));
    return earned > all / parts ? earned : all / parts;
}

/* Returns how many messages of the lane stay in memory. Many lanes that drain together load enough to cause the next
 * spill, which must not take those messages away again before they are sent. */
static uint64_t head_length(const struct queue_machine *m, const struct lane *lane)
{
    enum { LOADED_HEADS = 4 * SPILL_HEADS }; /* of all lanes; replicated behaviour */
    uint64_t parts = m->forwarding->outbox.lanes.count + 1;
    return spill_share_of(m, lane, parts) +
           u64_min(spill_scaled(m, SPILL_LOAD_MIN), 1 + (spill_scaled(m, LOADED_HEADS) / parts));
}

/* A class that is too small is not divided any further, which bounds the number of nodes. */
static void classify_by_lane(const struct queue_machine *m, struct classes *c, const struct lane *lane)
{
    uint64_t head_end = lane->head + head_length(m, lane);
    for (uint64_t at = lane->head; at < lane->end; at++) {
        struct pending_message *d = lane_item_at(lane, at)->record;
        if (at < head_end || !is_spilled(m, c, d)) move_to_class(c, d, 0);
    }
    for (uint64_t at = head_end; at < lane->end; at++) {
        const struct lane_item *item = lane_item_at(lane, at);
        struct forward_destination to = {lane->target, lane->group, item->details};
        if (item->record->class_index) move_to_class(c, item->record, child_for(c, item->record->class_index, to));
    }
}

static void encode_class(struct classes *c, uint32_t index)
{
    struct buf *encoded = &c->nodes[index].encoded;
    uint32_t root = index;
    if (encoded->size) return;
    while (c->nodes[root].parent) root = c->nodes[root].parent;
    buf_put_slice(encoded, buf_slice(&c->nodes[root].encoded));
    for (uint32_t at = index; at != root; at = c->nodes[at].parent)
        forward_destination_put(encoded, &c->nodes[at].lane);
}

/* --- making runs --- */

static int by_key(const void *left, const void *right)
{
    const struct pending_message *a = *(struct pending_message *const *)left;
    const struct pending_message *b = *(struct pending_message *const *)right;
    if (a->number) return (a->number > b->number) - (a->number < b->number);
    return scheduled_order.before(right, left) - scheduled_order.before(left, right);
}

static int by_class_and_key(const void *left, const void *right)
{
    uint32_t a = (*(struct pending_message *const *)left)->class_index;
    uint32_t b = (*(struct pending_message *const *)right)->class_index;
    return a == b ? by_key(left, right) : (a > b) - (a < b);
}

/* Takes over all members of some classes. They must be in no list, lane or heap. */
static void make_runs(struct queue_machine *m, struct classes *c, struct pending_message **messages, size_t count)
{
    if (count) qsort(messages, count, sizeof(struct pending_message *), by_class_and_key);
    for (size_t at = 0; at < count;) {
        struct class_node *node = &c->nodes[messages[at]->class_index];
        owners_charge_like(m, messages[at]);
        struct delayed_run *run =
            delayed_run_create((uint32_t)u64_min(node->members, DELAYED_RUN_MAX), delayed_page_size(m));
        CHECK(at + run->count <= count);
        CHECK(spill_class_decode(m, run, buf_slice(&node->encoded)));
        for (; run->live < run->count; at++) {
            delayed_run_append(m, run, messages[at]);
            pending_destroy(m, messages[at]);
        }
        node->members -= run->count;
        spill_add_run(m, run);
    }
    m->unsaved_weight += count * sizeof(struct resident_message);
}

static bool has_class(const void *arg, const struct pending_message *d)
{
    (void)arg;
    return d->class_index;
}

static void spill_routed(struct queue_machine *m)
{
    struct outbox *o = &m->forwarding->outbox;
    struct pending_message **chosen = mem_alloc(o->routed_count * sizeof(struct pending_message *));
    size_t count = 0;
    struct classes c;
    classes_init(&c);
    LIST_FOR(&o->routed, link) classify_by_fields(&c, LIST_ITEM(link, struct pending_message, link));
    LIST_FOR(&o->lane_order, link) classify_by_lane(m, &c, LIST_ITEM(link, struct lane, link));
    LIST_FOR_SAFE(&o->routed, link) {
        struct pending_message *d = LIST_ITEM(link, struct pending_message, link);
        if (!is_spilled(m, &c, d)) {
            move_to_class(&c, d, 0);
            continue;
        }
        encode_class(&c, d->class_index);
        outbox_unlink(m, d);
        chosen[count++] = d;
    }
    LIST_FOR(&o->lane_order, link) lane_remove_if(LIST_ITEM(link, struct lane, link), has_class, NULL);
    make_runs(m, &c, chosen, count);
    m->forwarding->spill.routed_floor = o->routed_count;
    classes_close(&c);
    mem_free(chosen);
}

/* A sorted array is still a heap, and is the same on every replica. */
static void spill_retries(struct queue_machine *m)
{
    struct forwarding_state *state = m->forwarding;
    struct pending_message **all = state->scheduled;
    size_t kept = 0;
    struct classes c;
    classes_init(&c);
    qsort(all, state->scheduled_count, sizeof(struct pending_message *), by_key);
    for (size_t i = 0; i < state->scheduled_count; i++) classify_by_fields(&c, all[i]);
    for (size_t i = 0; i < state->scheduled_count; i++) {
        struct pending_message *d = all[i];
        if (is_spilled(m, &c, d)) continue;
        all[i] = all[kept];
        all[kept++] = d;
    }
    make_runs(m, &c, all + kept, state->scheduled_count - kept);
    state->spill.retries_floor = state->scheduled_count = kept;
    classes_close(&c);
}

/* --- when to spill --- */

/* The messages that could not be spilled are examined again, so the interval grows with their number. */
static bool has_grown(const struct queue_machine *m, uint64_t count, uint64_t floor)
{
    return count >= floor + (floor / 4) + bound_or(m->bounds.due_per_entry, SPILL_STEP) &&
           machine_has(m, SINCE_DELAYED_RUNS);
}

bool spill_is_due(const struct queue_machine *m)
{
    const struct forwarding_state *state = m->forwarding;
    if (!state->outbox.routed_count && !state->scheduled_count) return false;
    return has_grown(m, state->outbox.routed_count, state->spill.routed_floor) ||
           has_grown(m, state->scheduled_count, state->spill.retries_floor);
}

void spill_if_due(struct queue_machine *m)
{
    const struct forwarding_state *state = m->forwarding;
    if (has_grown(m, state->outbox.routed_count, state->spill.routed_floor)) spill_routed(m);
    if (has_grown(m, state->scheduled_count, state->spill.retries_floor)) spill_retries(m);
    CHECK(!spill_is_due(m));
}

void spill_lower_floors(struct queue_machine *m)
{
    struct forwarding_state *state = m->forwarding;
    state->spill.routed_floor = u64_min(state->spill.routed_floor, state->outbox.routed_count);
    state->spill.retries_floor = u64_min(state->spill.retries_floor, state->scheduled_count);
}

/* --- progress --- */

void spill_note_taken(struct queue_machine *m, uint64_t target, const struct pending_message *d)
{
    struct spill_state *s = &m->forwarding->spill;
    uint32_t step = spill_scaled(m, SPILL_STEP);
    if ((s->routed || m->forwarding->from_queues > step) && machine_has(m, SINCE_DELAYED_RUNS)) {
        progress_note(&s->targets, target, step);
        if (d->source && !d->lanes) progress_note(&s->sources, d->source, step);
    } else if (s->targets.items || s->sources.items) {
        progress_close(&s->targets);
        progress_close(&s->sources);
    }
}

uint32_t forwarding_progress_of(const struct queue_machine *m, uint64_t queue)
{
    return progress_get(&m->forwarding->spill.sources, queue);
}

/* --- what stays in memory --- */

enum { MESSAGE_BYTES = 400, ITEM_BYTES = 64, SAMPLES = 256, LANE_SAMPLES = 16 };

void spill_charge(struct queue_machine *m, struct pending_message *d, size_t bytes)
{
    enum { COPIES = 3 }; /* The durable manifest and the next one are in memory too. */
    d->charged_bytes += (uint32_t)(COPIES * bytes);
    m->forwarding->spill.charged_bytes += (uint32_t)(COPIES * bytes);
}

uint64_t forwarding_unspilled_bytes(const struct queue_machine *m)
{
    const struct spill_state *s = &m->forwarding->spill;
    const struct outbox *o = &m->forwarding->outbox;
    uint64_t items = s->routed_floor ? o->item_count * s->routed_floor / o->routed_count : 0;
    return ((s->routed_floor + s->retries_floor) * MESSAGE_BYTES) + (items * ITEM_BYTES) + s->charged_bytes;
}

uint64_t forwarding_annotation_bytes(const struct queue_machine *m)
{
    return m->forwarding->spill.charged_bytes;
}

/* A dead letter can outlive its queue. */
static struct slice vhost_of_source(const struct queue_machine *m, uint64_t source)
{
    const struct queue_settings *settings = queue_machine_dead_letter_settings(m, source, &(bool){false});
    return settings ? settings->origin.vhost : (struct slice){0};
}

struct sampling {
    usage_cb *each;
    void *arg;
    uint64_t message_bytes, item_bytes;
};

/* Reports `d` in place of `count` messages. Each of its lanes stands for a part of it. */
static void sample(const struct queue_machine *m, const struct sampling *s, const struct pending_message *d, uint64_t count)
{
    uint64_t bytes = count * (s->message_bytes + d->charged_bytes + (d->lanes * s->item_bytes)) / u64_max(d->lanes, 1);
    s->each(s->arg, d->vhost.size ? d->vhost : vhost_of_source(m, d->source), d->source, bytes);
}

static void sample_all(const struct queue_machine *m, const struct sampling *s)
{
    const struct forwarding_state *state = m->forwarding;
    LIST_FOR(&state->outbox.lane_order, link) {
        const struct lane *lane = LIST_ITEM(link, struct lane, link);
        uint64_t step = ((lane->end - lane->head) / LANE_SAMPLES) + 1;
        for (uint64_t at = lane->head; at < lane->end; at += step)
            sample(m, s, lane_item_at(lane, at)->record, u64_min(step, lane->end - at));
    }
    uint64_t step = (state->scheduled_count / SAMPLES) + 1;
    for (uint64_t at = 0; at < state->scheduled_count; at += step) sample(m, s, state->scheduled[at], step);
    const struct list *link = state->unrouted.next;
    step = (state->unrouted_count / SAMPLES) + 1;
    for (uint64_t at = 0; at < state->unrouted_count; at += step, link = link->next)
        sample(m, s, LIST_ITEM(link, struct pending_message, link), step);
}

void forwarding_list_unspilled(const struct queue_machine *m, usage_cb *each, void *arg)
{
    sample_all(m, &(struct sampling){each, arg, MESSAGE_BYTES, ITEM_BYTES});
}

void forwarding_list_annotations(const struct queue_machine *m, usage_cb *each, void *arg)
{
    sample_all(m, &(struct sampling){each, arg});
}

uint32_t forwarding_source_limit(const struct queue_machine *m, uint64_t source)
{
    if (!queue_machine_limits_any(m, STATE_PENDING)) return UINT32_MAX;
    return queue_machine_limits_vhost(m, STATE_PENDING, vhost_of_source(m, source)) ? PENDING_ASSURED : UINT32_MAX;
}

bool forwarding_limits_halves(const struct queue_machine *m, struct slice vhost)
{
    return m->forwarding->outbox.half_count >= PENDING_ASSURED && queue_machine_limits_vhost(m, STATE_PENDING, vhost);
}

/* --- the manifest --- */

bool spill_floors_exist(const struct queue_machine *m)
{
    const struct spill_state *s = &m->forwarding->spill;
    return s->routed_floor || s->retries_floor || s->targets.count || s->sources.count;
}

void spill_floors_digest(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    (void)f;
    buf_put_varint(b, m->forwarding->spill.routed_floor);
    buf_put_varint(b, m->forwarding->spill.retries_floor);
    progress_encode(&m->forwarding->spill.targets, b);
    progress_encode(&m->forwarding->spill.sources, b);
}

void spill_floors_restore(struct queue_machine *m, struct reader *r)
{
    struct forwarding_state *state = m->forwarding;
    state->spill.routed_floor = reader_varint(r);
    state->spill.retries_floor = reader_varint(r);
    progress_decode(&state->spill.targets, r);
    progress_decode(&state->spill.sources, r);
    if (state->spill.routed_floor > state->outbox.routed_count || state->spill.retries_floor > state->scheduled_count)
        reader_fail(r);
}
