#include "node/queue/machine/keys/key_table.h"

#include "base/mem.h"
#include "node/queue/machine/core/stored.h"
#include "replication/store/damage.h"

enum { SLOTS_MIN = 16, COST_KEY = 100, COST_TABLE = 500 /* ns, for the fiber */ };

/* --- layouts --- */

void key_layout_add_partition(struct key_layout *l, uint32_t first_hash)
{
    CHECK(l->partition_count ? first_hash > l->partitions[l->partition_count - 1].first_hash : !first_hash);
    l->partitions = mem_grow(l->partitions, &l->partition_capacity, l->partition_count + 1, sizeof *l->partitions);
    l->partitions[l->partition_count++] = (struct key_partition){first_hash, l->record_count, l->record_count};
}

void key_layout_add_record(struct key_layout *l, struct key_record record)
{
    CHECK(l->partition_count);
    l->records = mem_grow(l->records, &l->record_capacity, l->record_count + 1, sizeof *l->records);
    l->records[l->record_count++] = record;
    l->partitions[l->partition_count - 1].end_record++;
}

size_t key_layout_find(const struct key_layout *l, uint64_t hash)
{
    size_t low = 0;
    CHECK(l->partition_count);
    for (size_t high = l->partition_count; high - low > 1;) {
        size_t middle = low + (high - low) / 2;
        if (l->partitions[middle].first_hash <= hash >> 32) low = middle;
        else high = middle;
    }
    return low;
}

static void close_layout(struct key_layout *l)
{
    mem_free(l->partitions);
    mem_free(l->records);
}

/* --- unsaved keys --- */

/* Returns the slot that has the key, and fills `stored`, or the free slot for it. */
static size_t *find_slot(const struct key_table *t, struct slice key, struct paged_key *stored)
{
    for (uint64_t at = key_hash(&t->scope, key);; at++) {
        size_t *slot = &t->slots[at & (t->slot_count - 1)];
        if (!*slot) return slot;
        struct reader r = reader_of(buf_slice(&t->unsaved.bytes));
        reader_bytes(&r, *slot - 1);
        CHECK(key_list_next(&r, stored));
        if (slice_equal(stored->key, key)) return slot;
    }
}

static void append(struct key_table *t, struct paged_key key)
{
    CHECK(t->unsaved.count < t->slot_count / 2);
    *find_slot(t, key.key, &(struct paged_key){0}) = t->unsaved.bytes.size + 1;
    key_list_add(&t->unsaved, key);
}

static void grow_slots(struct key_table *t)
{
    struct reader r = reader_of(buf_slice(&t->unsaved.bytes));
    struct paged_key key;
    mem_free(t->slots);
    t->slot_count = t->slot_count ? 2 * t->slot_count : SLOTS_MIN;
    t->slots = mem_zalloc(t->slot_count * sizeof *t->slots);
    for (size_t offset = 0; key_list_next(&r, &key); offset = t->unsaved.bytes.size - reader_left(&r))
        *find_slot(t, key.key, &(struct paged_key){0}) = offset + 1;
}

void key_table_add(struct key_table *t, struct paged_key key)
{
    if (t->unsaved.count == t->slot_count / 2) grow_slots(t);
    append(t, key);
    buf_clear(&t->absent);
}

static void drop_saved(struct key_table *t, size_t saved_bytes)
{
    struct buf all = t->unsaved.bytes;
    struct reader r = reader_of(buf_slice(&all));
    CHECK(saved_bytes <= all.size);
    reader_bytes(&r, saved_bytes);
    mem_free(t->slots);
    t->slots = NULL;
    t->slot_count = 0;
    t->unsaved = (struct key_list){0};
    for (struct paged_key key; key_list_next(&r, &key);) key_table_add(t, key);
    buf_close(&all);
}

/* --- the table --- */

void key_table_init(struct key_table *t, struct key_scope scope)
{
    *t = (struct key_table){.scope = scope};
    key_layout_add_partition(&t->layout, 0);
}

static void release_all(struct key_scope *scope, const struct buf *locations)
{
    for (struct reader r = reader_of(buf_slice(locations)); reader_left(&r);) {
        struct location where = location_decode(&r);
        key_record_uncache(scope, where);
        store_release(scope->store, where);
    }
}

void key_table_close(struct key_table *t)
{
    if (t->plan) release_all(&t->scope, &t->plan->added);
    key_table_checkpoint_done(t, false, NULL);
    for (size_t i = 0; i < t->layout.record_count; i++) store_release(t->scope.store, t->layout.records[i].where);
    key_record_uncache_all(&t->scope);
    close_layout(&t->layout);
    buf_close(&t->unsaved.bytes);
    buf_close(&t->absent);
    mem_free(t->slots);
}

bool key_table_find(struct key_table *t, struct slice key, struct paged_key *found)
{
    struct err err;
    enum key_search result = KEY_ABSENT;
    if (key.size && slice_equal(key, buf_slice(&t->absent))) return false;
    t->is_searched = true;
    bool is_unsaved = t->slots && *find_slot(t, key, found);
    found->key = key;
    if (is_unsaved) return number_set_has(t->scope.live, found->number); /* Its older copies have been removed. */
    const struct key_partition *p = &t->layout.partitions[key_layout_find(&t->layout, key_hash(&t->scope, key))];
    for (size_t i = p->end_record; i > p->first_record && result == KEY_ABSENT; i--)
        result = key_record_find(&t->scope, t->layout.records[i - 1], found, &err);
    if (result == KEY_FOUND) return true;
    if (result == KEY_UNREADABLE) store_lose_state(t->scope.store, &err);
    buf_clear(&t->absent);
    buf_put_slice(&t->absent, key);
    return false;
}

/* After a failure, the store has dropped the added records. */
void key_table_checkpoint_done(struct key_table *t, bool durable, struct fiber *f)
{
    struct key_plan *plan = t->plan;
    if (!plan) return;
    if (!t->is_searched) key_record_uncache_all(&t->scope);
    t->is_searched = false;
    close_layout(durable ? &t->layout : &plan->layout);
    if (durable) {
        t->layout = plan->layout;
        release_all(&t->scope, &plan->replaced);
        drop_saved(t, plan->saved_bytes);
    }
    buf_close(&plan->added);
    buf_close(&plan->replaced);
    mem_free(plan);
    t->plan = NULL;
    fiber_worked(f, COST_TABLE + t->unsaved.count * COST_KEY);
}
