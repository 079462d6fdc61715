#include "node/queue/machine/forwarding/delayed.h"

#include "base/u64.h"
#include "node/queue/machine/forwarding/awaited.h"
#include "node/queue/machine/forwarding/schedule.h"
#include "node/queue/machine/strict_limit.h"

enum { EXCHANGE_KEY_MAX = 2 * (UINT8_MAX + 1) };

struct delayed_exchange {
    struct list schedules; /* one for each owner that has had these names; seldom more than one */
    struct slice key, vhost, name;
    uint8_t bytes[]; /* u8 size, vhost, name */
};

static uint32_t loose_max(const struct queue_machine *m)
{
    return bound_or(m->bounds.due_per_entry, DELAYED_LOOSE_MAX);
}

static uint64_t released_max(const struct queue_machine *m)
{
    return (uint64_t)loose_max(m) * (DELAYED_RELEASED_MAX / DELAYED_LOOSE_MAX);
}

uint32_t delayed_page_size(const struct queue_machine *m)
{
    uint32_t scaled = loose_max(m) / 4 + 1;
    return scaled < DELAYED_PAGE_MAX ? scaled : DELAYED_PAGE_MAX;
}

/* --- heaps --- */

static struct due_key key_of(const struct pending_message *d)
{
    return (struct due_key){d->due_ms, d->serial};
}

static bool message_before(const void *a, const void *b)
{
    return due_key_before(key_of(*(struct pending_message *const *)a), key_of(*(struct pending_message *const *)b));
}

static bool run_before(const void *a, const void *b)
{
    return due_key_before((*(struct delayed_run *const *)a)->next, (*(struct delayed_run *const *)b)->next);
}

static bool schedule_before(const void *a, const void *b)
{
    return due_key_before((*(struct schedule *const *)a)->next, (*(struct schedule *const *)b)->next);
}

static void message_placed(void *item, size_t index)
{
    (*(struct pending_message **)item)->heap_index = (uint32_t)index;
}

static void schedule_placed(void *item, size_t index)
{
    (*(struct schedule **)item)->heap_index = index;
}

const struct heap_order scheduled_order = {sizeof(struct pending_message *), message_before, message_placed};
static const struct heap_order run_order = {sizeof(struct delayed_run *), run_before, NULL};
static const struct heap_order schedule_order = {sizeof(struct schedule *), schedule_before, schedule_placed};

/* --- schedules --- */

static struct slice exchange_key(uint8_t *space, struct slice vhost, struct slice name)
{
    space[0] = (uint8_t)vhost.size;
    if (vhost.size) memcpy(space + 1, vhost.data, vhost.size);
    if (name.size) memcpy(space + 1 + vhost.size, name.data, name.size);
    return slice_of(space, 1 + vhost.size + name.size);
}

static struct delayed_exchange *find_exchange(const struct queue_machine *m, struct slice vhost, struct slice name)
{
    uint8_t space[EXCHANGE_KEY_MAX];
    if (vhost.size > UINT8_MAX || name.size > UINT8_MAX) return NULL;
    return map_str_get(&m->forwarding->delayed.exchanges, exchange_key(space, vhost, name));
}

struct schedule *schedule_find(const struct queue_machine *m, struct slice vhost, struct slice exchange, uint64_t owner)
{
    const struct delayed_exchange *x = find_exchange(m, vhost, exchange);
    if (!x) return NULL;
    LIST_FOR(&x->schedules, at) {
        struct schedule *s = LIST_ITEM(at, struct schedule, exchange_link);
        if (s->owner == owner) return s;
    }
    return NULL;
}

static struct schedule *find_or_create(struct queue_machine *m, struct slice vhost, struct slice name, uint64_t owner)
{
    struct schedule *s = schedule_find(m, vhost, name, owner);
    owners_charge_vhost(m, vhost);
    if (s) return s;
    struct delayed_exchange *x = find_exchange(m, vhost, name);
    if (!x) {
        x = mem_alloc(sizeof *x + 1 + vhost.size + name.size);
        list_init(&x->schedules);
        x->key = exchange_key(x->bytes, vhost, name);
        x->vhost = slice_of(x->bytes + 1, vhost.size);
        x->name = slice_of(x->bytes + 1 + vhost.size, name.size);
        map_str_set(&m->forwarding->delayed.exchanges, x->key, x);
    }
    s = mem_alloc(sizeof *s);
    *s = (struct schedule){.exchange = x, .owner = owner};
    list_append(&x->schedules, &s->exchange_link);
    list_append(&m->forwarding->delayed.schedules, &s->link);
    return s;
}

static void destroy_schedule(struct delayed_state *state, struct schedule *s)
{
    CHECK(!s->in_runs);
    list_remove(&s->link);
    list_remove(&s->exchange_link);
    if (list_empty(&s->exchange->schedules)) {
        map_str_remove(&state->exchanges, s->exchange->key);
        mem_free(s->exchange);
    }
    mem_free(s->loose);
    mem_free(s->runs);
    mem_free(s);
}

static uint64_t count_waiting(const struct schedule *s)
{
    return s->loose_count + s->in_runs + s->among_retries;
}

static bool run_is_next(const struct schedule *s)
{
    return s->run_count && (!s->loose_count || due_key_before(s->runs[0]->next, key_of(s->loose[0])));
}

void schedule_update(struct queue_machine *m, struct schedule *s)
{
    struct delayed_state *state = &m->forwarding->delayed;
    state->sealable -= s->is_sealable;
    s->is_sealable = s->loose_count - s->recurring >= delayed_page_size(m);
    state->sealable += s->is_sealable;
    if (s->heap) heap_remove(&schedule_order, s->heap->items, &s->heap->count, s->heap_index);
    s->heap = NULL;
    if (!s->run_count) paged_keys_clear(&s->run_keys);
    if (!s->loose_count) map_str_close(&s->loose_keys);
    if (!s->loose_count && !s->run_count) {
        if (!s->released && !s->among_retries && !s->routed) destroy_schedule(state, s);
        return;
    }
    enum delayed_load load = s->released < delayed_page_size(m) ? DELAYED_LIGHT : DELAYED_HEAVY;
    bool is_limited = s->routed >= PENDING_ASSURED && queue_machine_limits_vhost(m, STATE_PENDING, s->exchange->vhost);
    s->next = run_is_next(s) ? s->runs[0]->next : key_of(s->loose[0]);
    if (s->released >= released_max(m) || is_limited || delayed_is_locked(m, s->next.serial)) load = DELAYED_PAUSED;
    s->heap = &state->by_load[load];
    s->heap->items = heap_push(&schedule_order, s->heap->items, &s->heap->count, &s->heap->capacity, &s);
}

void delayed_follow_limits(struct queue_machine *m)
{
    LIST_FOR(&m->forwarding->delayed.schedules, link) {
        struct schedule *s = LIST_ITEM(link, struct schedule, link);
        if (s->routed >= PENDING_ASSURED) schedule_update(m, s);
    }
}

void delayed_insert(struct queue_machine *m, struct pending_message *d)
{
    CHECK(d->kind == PENDING_DELAYED);
    CHECK(machine_has(m, SINCE_DELAYED_RUNS));
    struct schedule *s = find_or_create(m, d->vhost, d->destination, d->owner);
    s->loose = heap_push(&scheduled_order, s->loose, &s->loose_count, &s->loose_capacity, &d);
    if (d->key.size && map_str_get(&s->loose_keys, d->key)) pending_set_key(d, (struct slice){0}); /* a damaged manifest */
    if (d->key.size) map_str_set(&s->loose_keys, d->key, d);
    recurring_link(m, s, d);
    s->among_retries = 0; /* The upgrade moves all of them here. */
    m->forwarding->delayed.loose++;
    schedule_update(m, s);
}

struct pending_message *schedule_take_loose(struct queue_machine *m, struct schedule *s, size_t index)
{
    CHECK(index < s->loose_count);
    struct pending_message *d = s->loose[index];
    CHECK(d->heap_index == index);
    heap_remove(&scheduled_order, s->loose, &s->loose_count, index);
    recurring_unlink(m, d);
    if (d->key.size) map_str_remove(&s->loose_keys, d->key);
    m->forwarding->delayed.loose--;
    if (s->loose_count) return d;
    mem_free(s->loose);
    s->loose = NULL;
    s->loose_capacity = 0;
    return d;
}

/* --- runs --- */

static void add_run(struct queue_machine *m, struct schedule *s, struct delayed_run *run)
{
    struct delayed_state *state = &m->forwarding->delayed;
    CHECK(run->live);
    run->vhost = s->exchange->vhost;
    run->exchange = s->exchange->name;
    run->owner = s->owner;
    run->number = ++state->last_run_number;
    list_append(&state->runs, &run->link);
    s->runs = heap_push(&run_order, s->runs, &s->run_count, &s->run_capacity, &run);
    s->in_runs += run->live;
    state->in_runs += run->live;
    schedule_update(m, s);
}

void delayed_insert_run(struct queue_machine *m, struct delayed_run *run)
{
    add_run(m, find_or_create(m, run->vhost, run->exchange, run->owner), run);
}

static void uncount_in_runs(struct queue_machine *m, struct schedule *s, uint64_t messages)
{
    CHECK(s->in_runs >= messages);
    s->in_runs -= messages;
    m->forwarding->delayed.in_runs -= messages;
}

static void drop_run(struct queue_machine *m, struct schedule *s, struct delayed_run *run)
{
    uncount_in_runs(m, s, run->live);
    list_remove(&run->link);
    delayed_run_destroy(m, run);
}

bool delayed_must_seal(const struct queue_machine *m)
{
    const struct delayed_state *state = &m->forwarding->delayed;
    return state->sealable && state->loose - state->recurring.count >= loose_max(m);
}

/* The order of the list differs between replicas, so it must not break a tie. */
static struct schedule *find_most_loose(const struct delayed_state *state)
{
    struct schedule *most = NULL;
    LIST_FOR(&state->schedules, link) {
        struct schedule *s = LIST_ITEM(link, struct schedule, link);
        if (!s->is_sealable || (most && s->loose_count < most->loose_count)) continue;
        if (!most || s->loose_count > most->loose_count || due_key_before(s->next, most->next)) most = s;
    }
    CHECK(most);
    return most;
}

void delayed_seal(struct queue_machine *m)
{
    struct delayed_state *state = &m->forwarding->delayed;
    for (uint32_t sealed = 0; sealed < loose_max(m) && delayed_must_seal(m);) {
        struct schedule *s = find_most_loose(state);
        uint32_t count = (uint32_t)u64_min(s->loose_count - s->recurring, DELAYED_RUN_MAX);
        owners_charge_like(m, s);
        struct delayed_run *run = delayed_run_create(count, delayed_page_size(m));
        while (run->live < count) {
            struct pending_message *d = schedule_take_loose(m, s, 0);
            CHECK(!d->recurring);
            if (d->key.size) paged_keys_add(&s->run_keys, m->keys, (struct paged_key){d->key, d->serial, run->live}, 0);
            delayed_run_append(m, run, d);
            pending_destroy(m, d);
        }
        add_run(m, s, run);
        sealed += count;
    }
}

/* --- releasing --- */

static struct schedule *earlier_of(struct schedule *s, const struct schedule_heap *heap)
{
    return heap->count && (!s || due_key_before(heap->items[0]->next, s->next)) ? heap->items[0] : s;
}

static struct schedule *next_schedule(const struct queue_machine *m)
{
    const struct delayed_state *state = &m->forwarding->delayed;
    struct schedule *next = NULL;
    unsigned heaviest = state->released < 2 * released_max(m) ? DELAYED_HEAVY : DELAYED_LIGHT;
    for (unsigned load = 0; load <= heaviest; load++) next = earlier_of(next, &state->by_load[load]);
    return next;
}

struct due_key delayed_next(const struct queue_machine *m)
{
    const struct schedule *s = next_schedule(m);
    return s ? s->next : (struct due_key){UINT64_MAX, UINT64_MAX};
}

struct pending_message *schedule_take_from_run(struct queue_machine *m, struct schedule *s, size_t index, uint32_t position)
{
    CHECK(index < s->run_count);
    struct delayed_run *run = s->runs[index];
    struct pending_message *d = delayed_run_take(m, run, position);
    paged_keys_remove(&s->run_keys, d->serial);
    uncount_in_runs(m, s, 1);
    if (run->live) {
        heap_update(&run_order, s->runs, s->run_count, index);
    } else {
        heap_remove(&run_order, s->runs, &s->run_count, index);
        drop_run(m, s, run);
    }
    return d;
}

struct pending_message *delayed_release(struct queue_machine *m, uint64_t *run)
{
    struct schedule *s = next_schedule(m);
    CHECK(s);
    owners_charge_like(m, s);
    *run = run_is_next(s) ? s->runs[0]->number : 0;
    struct pending_message *d = *run ? schedule_take_from_run(m, s, 0, s->runs[0]->head) : schedule_take_loose(m, s, 0);
    if (d->key.size) awaited_drop(m, d, schedule_key_routing_key(d->key));
    pending_set_key(d, (struct slice){0});
    schedule_update(m, s);
    return d;
}

static bool is_released(const struct pending_message *d)
{
    return d->kind == PENDING_DELAYED && d->number && !d->lanes;
}

void delayed_count_outside(struct queue_machine *m, const struct pending_message *d, bool is_added)
{
    if (d->kind != PENDING_DELAYED || (!d->number && machine_has(m, SINCE_DELAYED_RUNS))) return;
    struct schedule *s = find_or_create(m, d->vhost, d->destination, d->owner);
    uint64_t *count = d->number ? &s->released : &s->among_retries, *total = &m->forwarding->delayed.released;
    CHECK(is_added || *count);
    *count = is_added ? *count + 1 : *count - 1;
    if (d->number) *total = is_added ? *total + 1 : *total - 1;
    schedule_update(m, s);
}

void delayed_count_routed(struct queue_machine *m, const struct pending_message *d, bool is_added)
{
    struct schedule *s = find_or_create(m, d->vhost, d->destination, d->owner);
    CHECK(is_added || s->routed);
    s->routed = is_added ? s->routed + 1 : s->routed - 1;
    if (s->routed <= PENDING_ASSURED) schedule_update(m, s);
}

/* --- removing --- */

static void drop_messages(struct queue_machine *m, struct schedule *s)
{
    m->forwarding->delayed.loose -= s->loose_count;
    while (s->loose_count) pending_destroy(m, s->loose[--s->loose_count]);
    while (s->run_count) drop_run(m, s, s->runs[--s->run_count]);
    schedule_update(m, s);
}

static struct schedule *find_forgotten(const struct queue_machine *m, const struct command_forget *c)
{
    const struct delayed_exchange *x = find_exchange(m, c->vhost, c->exchange);
    if (!x) return NULL;
    LIST_FOR(&x->schedules, at) {
        struct schedule *s = LIST_ITEM(at, struct schedule, exchange_link);
        if (count_waiting(s) && delayed_owner_is_deleted(s->owner, c)) return s;
    }
    return NULL;
}

bool delayed_forget(struct queue_machine *m, const struct command_forget *c)
{
    for (struct schedule *s; (s = find_forgotten(m, c));) {
        if (s->among_retries) return true;
        ledger_remove(m, NULL, REMOVED_EXCHANGE_DELETED, count_waiting(s));
        drop_messages(m, s);
    }
    return false;
}

static void discard_from_runs(struct queue_machine *m, struct schedule *s, const struct content_range *range)
{
    size_t kept = 0;
    for (size_t i = 0; i < s->run_count; i++) {
        uint32_t removed = delayed_run_discard(m, s->runs[i], range);
        ledger_remove(m, NULL, REMOVED_DAMAGED, removed);
        uncount_in_runs(m, s, removed);
        if (s->runs[i]->live) s->runs[kept++] = s->runs[i];
        else drop_run(m, s, s->runs[i]);
    }
    s->run_count = kept;
    heap_build(&run_order, s->runs, kept);
}

uint64_t delayed_discard(struct queue_machine *m, const struct content_range *range)
{
    struct delayed_state *state = &m->forwarding->delayed;
    uint64_t before = state->loose + state->in_runs;
    LIST_FOR_SAFE(&state->schedules, link) {
        struct schedule *s = LIST_ITEM(link, struct schedule, link);
        for (size_t i = 0; i < s->loose_count; i++)
            if (s->loose[i]->key.size && content_range_has(range, s->loose[i]->serial)) map_str_remove(&s->loose_keys, s->loose[i]->key);
        state->loose -= postponed_discard_from(m, s->loose, &s->loose_count, range);
        discard_from_runs(m, s, range);
        schedule_update(m, s);
    }
    return before - state->loose - state->in_runs;
}

void delayed_open(struct queue_machine *m)
{
    list_init(&m->forwarding->delayed.schedules);
    list_init(&m->forwarding->delayed.runs);
    recall_init(&m->forwarding->delayed.locks);
}

void delayed_close(struct queue_machine *m)
{
    struct delayed_state *state = &m->forwarding->delayed;
    delayed_checkpoint_done(m, false, NULL);
    LIST_FOR_SAFE(&state->schedules, link) {
        struct schedule *s = LIST_ITEM(link, struct schedule, link);
        s->released = s->among_retries = s->routed = 0;
        drop_messages(m, s);
    }
    CHECK(!state->exchanges.count);
    map_str_close(&state->exchanges);
    recall_close(&state->locks);
    for (unsigned load = 0; load < DELAYED_LOADS; load++) mem_free(state->by_load[load].items);
}

/* --- queries --- */

bool delayed_next_run(const struct queue_machine *m, struct run_cursor *at)
{
    const struct list *all = &m->forwarding->delayed.runs, *next = at->run ? at->run->link.next : all->next;
    if (next == all) return false;
    const struct delayed_run *run = LIST_ITEM(next, struct delayed_run, link);
    *at = (struct run_cursor){.run = run,
                              .number = run->number,
                              .first_serial = run->first_serial,
                              .last_serial = run->last_serial,
                              .kind = run_is_routed(run) ? CONTENT_FORWARDED : CONTENT_POSTPONED,
                              .messages = run->live,
                              .bytes = run->bytes};
    return true;
}

uint64_t delayed_count_in_runs(const struct queue_machine *m)
{
    return m->forwarding->delayed.in_runs + m->forwarding->spill.routed + m->forwarding->spill.retries;
}

void delayed_each_loose(const struct queue_machine *m, scheduled_cb *each, void *arg)
{
    LIST_FOR(&m->forwarding->delayed.schedules, link) {
        const struct schedule *s = LIST_ITEM(link, struct schedule, link);
        for (size_t i = 0; i < s->loose_count; i++) each(arg, s->loose[i]);
    }
}

uint64_t queue_machine_postponed_by(const struct queue_machine *m, struct slice vhost, struct slice exchange)
{
    const struct delayed_exchange *x = find_exchange(m, vhost, exchange);
    uint64_t count = 0;
    if (!x) return 0;
    LIST_FOR(&x->schedules, at) {
        const struct schedule *s = LIST_ITEM(at, struct schedule, exchange_link);
        count += count_waiting(s);
    }
    return count;
}

void delayed_list_owners(const struct queue_machine *m, queue_owner_cb *each, void *arg)
{
    LIST_FOR(&m->forwarding->delayed.schedules, link) {
        const struct schedule *s = LIST_ITEM(link, struct schedule, link);
        if (count_waiting(s)) each(arg, s->exchange->vhost, s->exchange->name, s->owner, true);
    }
}

static void count_released(void *count, const struct visited_message *message)
{
    *(uint64_t *)count += is_released(message->pending);
}

bool delayed_check(const struct queue_machine *m, struct err *err)
{
    const struct delayed_state *state = &m->forwarding->delayed;
    uint64_t loose = 0, in_runs = 0, released = 0;
    LIST_FOR(&state->schedules, link) loose += LIST_ITEM(link, struct schedule, link)->loose_count;
    LIST_FOR(&state->runs, link) in_runs += LIST_ITEM(link, struct delayed_run, link)->live;
    if (m->forwarding->last_serial || state->released) forwarding_visit_messages(m, count_released, &released);
    if (loose == state->loose && in_runs == delayed_count_in_runs(m) && released == state->released) return true;
    err_set(err, ERR_INVALID, "the delayed messages do not match their counts");
    return false;
}
