#include "node/queue/machine/forwarding/delayed_run.h"

#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/index_salvage.h"
#include "replication/store/damage.h"

enum { ENTRY_TAKEN = 1, ENTRY_WAS_QUEUED = 2, ENTRY_WITH_ACKS = 4 };
enum { CACHE_MS = 60000 }; /* A page stays in memory if its next message is due within this time. */

struct delayed_run *delayed_run_create(uint32_t count, uint32_t page_size)
{
    CHECK(count <= DELAYED_RUN_MAX);
    CHECK(page_size <= DELAYED_PAGE_MAX);
    struct delayed_run *run = mem_alloc(sizeof *run);
    *run = (struct delayed_run){.first_serial = UINT64_MAX, .count = count, .page_size = page_size};
    run->resident = mem_zalloc(count * sizeof *run->resident);
    return run;
}

static struct resident_message *resident_at(const struct delayed_run *run, uint32_t position)
{
    CHECK(position >= run->resident_from);
    CHECK(position < run->count);
    return &run->resident[position - run->resident_from];
}

/* Fingerprints are stored and compared between replicas, so this function must never change. */
static uint64_t mix(uint64_t sum, uint64_t value)
{
    sum = (sum ^ value) * UINT64_C(0x9e3779b97f4a7c15);
    return sum ^ sum >> 29;
}

void delayed_run_append(struct queue_machine *m, struct delayed_run *run, const struct pending_message *d)
{
    struct due_key key = {d->due_ms, d->serial};
    if (run_is_routed(run)) key = (struct due_key){d->kind == PENDING_DELAYED ? d->details.occurrence_ms : d->trace_position, d->number};
    uint8_t flags =
        (d->taken ? ENTRY_TAKEN : 0) | (d->was_queued ? ENTRY_WAS_QUEUED : 0) | (d->with_acks ? ENTRY_WITH_ACKS : 0);
    CHECK(d->kind == (run->spilled ? run->spilled->sample->kind : PENDING_DELAYED));
    if (!run->live) run->next = key;
    else if (run_is_routed(run)) CHECK(key.serial > run->last_serial);
    else CHECK(!due_key_before(key, resident_at(run, run->live - 1)->key));
    if (run->spilled) run->fingerprint = mix(run->fingerprint, flags); /* A message can be spilled again with others. */
    if (d->kept.is_pinned && !d->kept.content.where.segment) m->displaced += d->kept.content.size;
    *resident_at(run, run->live++) = (struct resident_message){key, stored_copy(m, &d->kept.content), flags};
    run->bytes += d->kept.content.size;
    run->fingerprint = mix(mix(mix(run->fingerprint, key.due_ms), key.serial), d->kept.content.size);
    if (key.serial < run->first_serial) run->first_serial = key.serial;
    if (key.serial > run->last_serial) run->last_serial = key.serial;
}

void delayed_run_drop_cache(struct delayed_run *run)
{
    mem_free(run->cache);
    run->cache = NULL;
}

void delayed_run_destroy(struct queue_machine *m, struct delayed_run *run)
{
    for (uint32_t at = run->head; run->resident && at < run->count; at++)
        stored_drop(&resident_at(run, at)->content, m->store);
    delayed_layout_release(&run->layout, m->store);
    delayed_run_drop_cache(run);
    mem_free(run->resident);
    mem_free(run->holes);
    spill_class_destroy(m, run->spilled);
    if (run->is_pinned) *run = (struct delayed_run){.is_pinned = true};
    else mem_free(run);
}

static struct resident_message message_of(const struct delayed_entry *e)
{
    return (struct resident_message){e->key, {.size = e->where.size, .where = e->where}, e->flags};
}

static void describe(const struct delayed_run *run, const struct resident_message *message, struct pending_message *d)
{
    d->kept.content = message->content;
    d->owner = run->owner;
    if (run_is_routed(run)) {
        /* A delayed message has left no queue, so it has no trace position. */
        if (run->spilled->sample->kind == PENDING_DELAYED) d->details.occurrence_ms = message->key.due_ms;
        else d->trace_position = message->key.due_ms;
        d->number = message->key.serial;
    } else {
        d->due_ms = message->key.due_ms;
        d->serial = message->key.serial;
    }
    d->taken = message->flags & ENTRY_TAKEN;
    d->was_queued = message->flags & ENTRY_WAS_QUEUED;
    d->with_acks = message->flags & ENTRY_WITH_ACKS;
}

/* --- removing messages --- */

static void salvage_page(struct store *store, struct delayed_run *run, uint32_t page, const struct err *err)
{
    uint8_t bytes[DELAYED_PAGE_MAX * DELAYED_ENTRY_BYTES] = {0};
    struct location where = *delayed_layout_page(&run->layout, page);
    if (!store_is_only_replica(store) || store_salvage_now(store, where, bytes) == SALVAGE_UNREADABLE)
        store_lose_state(store, err);
    delayed_page_decode(run, page, store, bytes, run->cache);
    for (uint32_t i = 0; i < delayed_page_length(run, page); i++)
        if (run->cache[i].is_lost) run->cache[i].where = store_unknown_location(store, where.segment, 1);
}

/* A lost entry has the key 0, so it leaves directly after its predecessor. */
static const struct delayed_entry *load_entry(struct store *store, struct delayed_run *run, uint32_t position)
{
    uint32_t page = position / run->page_size;
    CHECK(delayed_run_has(run, position));
    if (!run->cache || run->cached_page != page) {
        struct err err;
        if (!run->cache) run->cache = mem_alloc(run->page_size * sizeof *run->cache);
        run->cached_page = page;
        if (!delayed_page_read(run, page, store, run->cache, &err)) salvage_page(store, run, page, &err);
    }
    return &run->cache[position % run->page_size];
}

/* Cancellations come in any order, so a page is loaded only by those who begin at its start, or to judge its damage. */
static struct delayed_entry entry_at(struct store *store, struct delayed_run *run, uint32_t position)
{
    struct delayed_entry e;
    bool is_cached = run->cache && run->cached_page == position / run->page_size;
    bool is_single = !is_cached && position != run->head && position % run->page_size;
    return is_single && delayed_entry_read(run, position, store, &e) ? e : *load_entry(store, run, position);
}

static struct due_key key_at(struct store *store, struct delayed_run *run, uint32_t position)
{
    return run->resident ? resident_at(run, position)->key : entry_at(store, run, position).key;
}

/* The caller gets the reference to the content. That of a lost entry stays in the layout until the run ends. */
static struct resident_message take(struct store *store, struct delayed_run *run, uint32_t position)
{
    struct resident_message message;
    CHECK(run->live);
    if (run->resident) {
        message = *resident_at(run, position);
        resident_at(run, position)->content = (struct stored){0};
    } else {
        struct delayed_entry e = entry_at(store, run, position);
        if (e.is_lost || !delayed_layout_subtract(&run->layout, e.where)) store_retain(store, e.where);
        message = message_of(&e);
    }
    run->live--;
    run->bytes -= message.content.size;
    return message;
}

/* Messages are often cancelled in the order of their run, so the page stays in memory if one has left before its time. */
static void find_head(struct queue_machine *m, struct delayed_run *run)
{
    bool was_due = run->next.due_ms <= m->now_ms;
    if (!run->live) return;
    for (; !delayed_run_has(run, run->head); run->head++) CHECK(run->head < run->count);
    struct due_key key = key_at(m->store, run, run->head);
    if (key.serial) run->next = key;
    if (run->resident) return;
    struct delayed_layout *l = &run->layout;
    delayed_layout_trim(l, run->head / run->page_size, m->store);
    if (was_due && !run_is_routed(run) && run->next.due_ms > m->now_ms + CACHE_MS) delayed_run_drop_cache(run);
    else if (l->page_count > 1 && run->head % run->page_size == run->page_size / 2)
        store_read_hint(m->store, l->pages[1].segment, l->pages[1].offset, l->pages[1].size);
}

static struct pending_message *take_pending(struct queue_machine *m, struct delayed_run *run, uint32_t position)
{
    owners_charge_like(m, run);
    struct pending_message *d = run->spilled ? spill_class_instantiate(run->spilled) : pending_create(PENDING_DELAYED);
    struct resident_message message = take(m->store, run, position);
    describe(run, &message, d);
    if (!run->spilled) pending_set_destination(d, run->vhost, run->exchange);
    return d;
}

static void make_hole(struct delayed_run *run, uint32_t position)
{
    if (!run->holes) run->holes = mem_zalloc((run->count + 7) / 8);
    run->holes[position / 8] |= (uint8_t)(1U << position % 8);
}

struct pending_message *delayed_run_take(struct queue_machine *m, struct delayed_run *run, uint32_t position)
{
    CHECK(delayed_run_has(run, position));
    struct pending_message *d = take_pending(m, run, position);
    if (position == run->head) {
        run->head++;
        find_head(m, run);
    } else {
        make_hole(run, position);
    }
    return d;
}

uint64_t delayed_run_serial_at(struct queue_machine *m, struct delayed_run *run, uint32_t position)
{
    return delayed_run_has(run, position) ? key_at(m->store, run, position).serial : 0;
}

uint32_t delayed_run_discard(struct queue_machine *m, struct delayed_run *run, const struct content_range *range)
{
    uint32_t before = run->live;
    bool is_before = range->first && range->first + range->count <= run->first_serial; /* Lost entries have 0. */
    if (range->first > run->last_serial || is_before) return 0;
    for (uint32_t at = run->head; at < run->count; at++) {
        if (!delayed_run_has(run, at) || !content_range_has(range, key_at(m->store, run, at).serial)) continue;
        struct pending_message *d = take_pending(m, run, at);
        d->number = 0; /* Its delayed exchange does not count it. */
        if (run->spilled) pending_remove(m, d, REMOVED_DAMAGED);
        else pending_destroy(m, d);
        make_hole(run, at);
    }
    find_head(m, run);
    return before - run->live;
}

static bool has_damaged_page(const struct queue_machine *m, const struct delayed_run *run)
{
    struct delayed_entry entries[DELAYED_PAGE_MAX];
    for (uint32_t page = run->layout.first_page; !run->resident && page < delayed_run_end_page(run); page++)
        if (!delayed_page_read(run, page, m->store, entries, &(struct err){0})) return true;
    return false;
}

bool queue_machine_salvage_runs(struct queue_machine *m)
{
    bool has_salvaged = false;
    CHECK(store_is_only_replica(m->store));
    LIST_FOR(&m->forwarding->delayed.runs, link) {
        struct delayed_run *run = LIST_ITEM(link, struct delayed_run, link);
        if (!has_damaged_page(m, run)) continue;
        uint32_t from = run->layout.first_page * run->page_size;
        struct resident_message *messages = mem_zalloc((run->count - from) * sizeof *messages);
        run->bytes = 0;
        for (uint32_t at = run->head; at < run->count; at++) {
            if (!delayed_run_has(run, at)) continue;
            messages[at - from] = message_of(load_entry(m->store, run, at));
            store_retain(m->store, messages[at - from].content.where);
            run->bytes += messages[at - from].content.size;
        }
        delayed_layout_release(&run->layout, m->store);
        delayed_run_drop_cache(run);
        run->resident = messages;
        run->resident_from = from;
        has_salvaged = true;
    }
    return has_salvaged;
}

/* --- reading --- */

static struct pending_message sample_of(const struct delayed_run *run)
{
    if (run->spilled) return *run->spilled->sample;
    return (struct pending_message){
        .kind = PENDING_DELAYED, .owner = run->owner, .vhost = run->vhost, .destination = run->exchange};
}

void delayed_run_visit_sample(const struct delayed_run *run, message_visitor *visit, void *arg)
{
    struct pending_message d = sample_of(run);
    pending_visit(&d, visit, arg);
}

uint32_t delayed_run_visit(const struct queue_machine *m, const struct delayed_run *run, message_visitor *visit,
                           void *arg, struct err *err)
{
    struct delayed_entry entries[DELAYED_PAGE_MAX];
    struct pending_message d = sample_of(run);
    uint32_t visited = 0;
    for (uint32_t page = run->head / run->page_size; page < delayed_run_end_page(run); page++) {
        if (!run->resident && !delayed_page_read(run, page, m->store, entries, err)) continue;
        for (uint32_t i = 0, at = page * run->page_size; i < run->page_size; i++, at++) {
            if (!delayed_run_has(run, at)) continue;
            struct resident_message message = run->resident ? *resident_at(run, at) : message_of(&entries[i]);
            describe(run, &message, &d);
            pending_visit(&d, visit, arg);
            visited++;
        }
    }
    CHECK(visited <= run->live);
    return run->live - visited;
}

bool delayed_run_may_use(const struct delayed_run *run, uint32_t segment)
{
    for (uint32_t i = 0; i < run->layout.page_count; i++)
        if (run->layout.pages[i].segment == segment) return true;
    for (size_t i = 0; i < run->layout.share_count; i++)
        if (run->layout.shares[i].segment == segment) return true;
    return run->resident != NULL;
}

bool delayed_run_page_in(struct queue_machine *m, struct delayed_run *run)
{
    struct delayed_entry entries[DELAYED_PAGE_MAX];
    uint32_t from = run->layout.first_page * run->page_size, count = 0;
    CHECK(!run->resident);
    struct resident_message *messages = mem_alloc((run->count - from) * sizeof *messages);
    for (uint32_t page = run->layout.first_page; page < delayed_run_end_page(run); page++) {
        if (!delayed_page_read(run, page, m->store, entries, &(struct err){0})) {
            mem_free(messages);
            return false;
        }
        for (uint32_t i = 0; i < delayed_page_length(run, page); i++) messages[count++] = message_of(&entries[i]);
    }
    for (uint32_t i = 0; i < count; i++)
        if (delayed_run_has(run, from + i)) store_retain(m->store, messages[i].content.where);
    delayed_layout_release(&run->layout, m->store);
    delayed_run_drop_cache(run);
    run->resident = messages;
    run->resident_from = from;
    return true;
}
