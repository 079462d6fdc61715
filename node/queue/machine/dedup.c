#include "node/queue/machine/dedup.h"

#include "base/mem.h"

/* Marks the end time of a key that was stored after an outage, and that ends before the downtime is added. */
static const uint64_t ENDS_BEFORE_DOWNTIME = UINT64_C(1) << 63;

struct dedup *dedup_create(void)
{
    struct dedup *d = mem_zalloc(sizeof *d);
    list_init(&d->exchanges);
    producers_init(&d->producers);
    producers_init(&d->references);
    recall_init(&d->late_keys);
    recall_init(&d->held);
    return d;
}

static void drop_exchange(struct dedup *d, struct dedup_exchange *x)
{
    list_remove(&x->link);
    d->exchange_count--;
    recall_close(&x->window);
    mem_free((void *)x->name.data);
    mem_free(x);
}

void dedup_destroy(struct dedup *d)
{
    if (!d) return;
    while (!list_empty(&d->exchanges)) drop_exchange(d, LIST_ITEM(d->exchanges.next, struct dedup_exchange, link));
    producers_close(&d->producers);
    producers_close(&d->references);
    recall_close(&d->late_keys);
    recall_close(&d->held);
    map_u64_close(&d->places);
    mem_free(d);
}

static struct dedup_exchange *find_exchange(const struct dedup *d, struct slice name)
{
    for (struct list *link = d->exchanges.previous; link != &d->exchanges; link = link->previous) {
        struct dedup_exchange *x = LIST_ITEM(link, struct dedup_exchange, link);
        if (slice_equal(x->name, name)) return x;
    }
    return NULL;
}

static struct dedup_exchange *add_exchange(struct dedup *d, struct slice name)
{
    if (d->exchange_count == DEDUP_EXCHANGES_MAX)
        drop_exchange(d, LIST_ITEM(d->exchanges.next, struct dedup_exchange, link));
    struct dedup_exchange *x = mem_zalloc(sizeof *x);
    x->name = slice_of(mem_strndup((const char *)name.data, name.size), name.size);
    recall_init(&x->window);
    list_append(&d->exchanges, &x->link);
    d->exchange_count++;
    return x;
}

/* --- looking --- */

static uint64_t end_of(const struct recall_entry *e)
{
    return e->value & ~ENDS_BEFORE_DOWNTIME;
}

static bool in_window(const struct dedup *d, struct slice name, struct slice key, uint64_t now_ms, uint64_t pending_ms)
{
    const struct dedup_exchange *x = find_exchange(d, name);
    const struct recall_entry *e = x ? recall_find(&x->window, key) : NULL;
    return e && end_of(e) > now_ms + (e->value & ENDS_BEFORE_DOWNTIME ? 0 : pending_ms);
}

static bool has_own_window(const struct queue_settings *s)
{
    return s->deduplicates && (s->window_size > 0 || s->window_ttl_ms > 0);
}

bool dedup_knows(const struct dedup *d, const struct queue_settings *s, const struct enqueue_marks *m, bool windowed,
                 uint64_t now_ms, uint64_t pending_ms)
{
    if (m->producer.data && producers_know(&d->producers, m->producer, m->sequence)) return true;
    if (!m->key.data) return false;
    if (windowed && in_window(d, m->window, m->key, now_ms, pending_ms)) return true;
    if (s->deduplicates && recall_find(&d->held, m->key)) return true;
    return has_own_window(s) && in_window(d, slice_str(""), m->key, now_ms, pending_ms);
}

/* --- remembering --- */

/* What is too old goes from the front, then what is too much. */
static void make_room(struct recall *w, uint64_t size, uint64_t now_ms)
{
    struct recall_entry *e;
    while ((e = recall_oldest(w)) && (end_of(e) <= now_ms || recall_count(w) >= size)) recall_remove(w, e);
}

static uint64_t key_end(uint64_t ttl_ms, struct dedup_time time)
{
    if (!ttl_ms) return UINT64_MAX;
    uint64_t end_ms = machine_clock_start_ms(time.clock, time.now_ms, ttl_ms) + ttl_ms;
    bool marked = time.counts_pending && time.clock->after_outage && end_ms < time.clock->confirm_at_ms;
    return marked ? end_ms | ENDS_BEFORE_DOWNTIME : end_ms;
}

static void remember_key(struct dedup *d, struct slice name, struct slice key, uint64_t size, uint64_t ttl_ms,
                         struct dedup_time time)
{
    struct dedup_exchange *x = find_exchange(d, name);
    if (!x) x = add_exchange(d, name);
    list_remove(&x->link);
    list_append(&d->exchanges, &x->link);
    struct recall_entry *e = recall_find(&x->window, key);
    if (e) recall_remove(&x->window, e); /* its time was over */
    make_room(&x->window, size && size < DEDUP_WINDOW_MAX ? size : DEDUP_WINDOW_MAX, time.now_ms);
    recall_add(&x->window, key, key_end(ttl_ms, time));
}

static uint64_t limit(int64_t setting)
{
    return setting > 0 ? (uint64_t)setting : 0;
}

void dedup_note(struct dedup *d, const struct queue_settings *s, const struct enqueue_marks *m, bool windowed,
                uint64_t place, struct dedup_time time)
{
    if (!m->key.data) return;
    if (windowed)
        remember_key(d, m->window, m->key, m->window_size, m->key_ttl_ms ? m->key_ttl_ms : m->window_ttl_ms, time);
    if (has_own_window(s))
        remember_key(d, slice_str(""), m->key, limit(s->window_size),
                     m->key_ttl_ms ? m->key_ttl_ms : limit(s->window_ttl_ms), time);
    if (s->deduplicates) map_u64_set(&d->places, place, recall_add(&d->held, m->key, place));
}

void dedup_hold(struct dedup *d, struct slice key, uint64_t place)
{
    if (!recall_find(&d->held, key)) map_u64_set(&d->places, place, recall_add(&d->held, key, place));
}

void dedup_gone(struct dedup *d, uint64_t place)
{
    struct recall_entry *e = d->places.count ? map_u64_remove(&d->places, place) : NULL;
    if (!e) return;
    struct recall_entry *late = recall_find(&d->late_keys, slice_of(e->key, e->size));
    if (late) recall_remove(&d->late_keys, late);
    recall_remove(&d->held, e);
}

void dedup_note_late(struct dedup *d, uint64_t place, uint64_t pending_ms)
{
    const struct recall_entry *e = map_u64_get(&d->places, place);
    if (e && !recall_find(&d->late_keys, slice_of(e->key, e->size)))
        recall_add(&d->late_keys, slice_of(e->key, e->size), pending_ms);
}

uint64_t dedup_downtime_of(const struct dedup *d, struct slice key, uint64_t pending_ms)
{
    const struct recall_entry *late = recall_find(&d->late_keys, key);
    if (!late) return pending_ms;
    return pending_ms > late->value ? pending_ms - late->value : 0;
}

struct producers *dedup_references(struct dedup *d)
{
    return d->has_references ? &d->references : &d->producers;
}

void dedup_separate_references(struct dedup *d)
{
    static const char id_types[] = "ShitDdFA"; /* A producer ID begins with its type (node/formats/message/marks.c). */
    if (d->has_references) return;
    d->has_references = true;
    LIST_FOR_SAFE(&d->producers.highest.order, link) {
        struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        recall_add(&d->references.highest, slice_of(e->key, e->size), e->value);
        if (!e->size || !memchr(id_types, e->key[0], sizeof id_types - 1)) recall_remove(&d->producers.highest, e);
    }
}

/* --- manifest --- */

/* These flags are added to the number of windows. They are set only from MACHINE_VERSION_1_0 on. */
enum { HAS_REFUSALS = 128, HAS_REFERENCES = 256, HAS_LATE_KEYS = 512, HAS_GAPS = 1024 };
_Static_assert(DEDUP_EXCHANGES_MAX < (int)HAS_REFUSALS, "the flags lie above the number of windows");

void dedup_encode(const struct dedup *d, struct buf *b, struct fiber *f)
{
    unsigned flags = (d->producers.refusals.range_count ? HAS_REFUSALS : 0) | (d->has_references ? HAS_REFERENCES : 0) |
                     (recall_count(&d->late_keys) ? HAS_LATE_KEYS : 0) | (d->producers.gaps.range_count ? HAS_GAPS : 0);
    buf_put_varint(b, d->exchange_count | flags);
    LIST_FOR(&d->exchanges, link)
    {
        const struct dedup_exchange *x = LIST_ITEM(link, struct dedup_exchange, link);
        buf_put_counted(b, x->name);
        recall_encode(&x->window, b, f);
    }
    recall_encode(&d->producers.highest, b, f);
    recall_encode(&d->held, b, f);
    if (flags & HAS_REFUSALS) range_table_encode(&d->producers.refusals, b, f);
    if (flags & HAS_REFERENCES) {
        recall_encode(&d->references.highest, b, f);
        range_table_encode(&d->references.refusals, b, f);
    }
    if (flags & HAS_LATE_KEYS) recall_encode(&d->late_keys, b, f);
    if (flags & HAS_GAPS) range_table_encode(&d->producers.gaps, b, f);
}

static void decode_exchanges(struct dedup *d, uint64_t count, struct reader *r)
{
    for (uint64_t n = count; n && !r->failed; n--) {
        struct slice name = reader_counted(r);
        if (!name.data) name = slice_str("");
        if (r->failed || d->exchange_count == DEDUP_EXCHANGES_MAX || find_exchange(d, name)) {
            reader_fail(r);
            return;
        }
        recall_decode(&add_exchange(d, name)->window, r);
    }
}

struct dedup *dedup_decode(struct reader *r)
{
    struct dedup *d = dedup_create();
    uint64_t head = reader_varint(r);
    decode_exchanges(d, head & ~(uint64_t)(HAS_REFUSALS | HAS_REFERENCES | HAS_LATE_KEYS | HAS_GAPS), r);
    recall_decode(&d->producers.highest, r);
    recall_decode(&d->held, r);
    if (head & HAS_REFUSALS) range_table_decode(&d->producers.refusals, r);
    d->has_references = head & HAS_REFERENCES;
    if (d->has_references) {
        recall_decode(&d->references.highest, r);
        range_table_decode(&d->references.refusals, r);
    }
    if (head & HAS_LATE_KEYS) recall_decode(&d->late_keys, r);
    if (head & HAS_GAPS) producers_decode_gaps(&d->producers, r);
    LIST_FOR(&d->held.order, link)
    {
        struct recall_entry *e = LIST_ITEM(link, struct recall_entry, link);
        if (map_u64_set(&d->places, e->value, e)) reader_fail(r); /* two keys of one message */
    }
    if (!r->failed) return d;
    dedup_destroy(d);
    return NULL;
}
