/* Writes the unsaved keys of a table, merges and splits its partitions, and stores its layout in the manifest. */
#include "node/queue/machine/core/relocation.h"
#include "node/queue/machine/keys/key_table.h"
#include "replication/store/table_records.h"

enum {
    SPLIT_BYTES = 1 << 20, /* A partition with more is split when all its records are merged. */
    OVERDUE_RECORDS = 14,  /* Each record of a partition costs every lookup a read. */
    COST_KEY = 100,        /* ns, for the fiber */
    COST_RECORD = 100,
};
static const uint64_t HASH_END = UINT64_C(1) << 32;

struct planning {
    struct key_table *table;
    struct key_plan *plan;
    struct checkpoint *checkpoint;
    struct fiber *fiber;
    size_t split_bytes;
    bool is_mostly_removed;
};

static void add_new_record(struct planning *p, struct key_record record)
{
    key_layout_add_record(&p->plan->layout, record);
    location_encode(&p->plan->added, record.where);
}

/* Frees the list. */
static void write_keys(struct planning *p, struct key_list *keys)
{
    if (keys->count) add_new_record(p, key_record_write(&p->table->scope, keys, p->checkpoint));
    buf_close(&keys->bytes);
}

/* Returns a list of the live keys for each partition of `layout`. Their hashes are counted from `first_hash`. */
static struct key_list *distribute(struct planning *p, const struct key_list *keys, const struct key_layout *layout,
                                   uint64_t first_hash)
{
    const struct key_scope *scope = &p->table->scope;
    struct key_list *lists = mem_zalloc(layout->partition_count * sizeof *lists);
    struct reader r = reader_of(buf_slice(&keys->bytes));
    for (struct paged_key key; key_list_next(&r, &key); fiber_worked(p->fiber, COST_KEY))
        if (number_set_has(scope->live, key.number))
            key_list_add(&lists[key_layout_find(layout, key_hash(scope, key.key) - (first_hash << 32))], key);
    return lists;
}

/* Writes all keys of a partition as several partitions of equal width. Frees the list. */
static void split(struct planning *p, struct key_list *keys, uint32_t first_hash, uint64_t width)
{
    struct key_layout parts = {0};
    uint64_t count = keys->bytes.size / p->split_bytes + 1;
    if (count > width) count = width;
    for (uint64_t i = 0; i < count; i++) key_layout_add_partition(&parts, (uint32_t)(width * i / count));
    struct key_list *lists = distribute(p, keys, &parts, first_hash);
    buf_close(&keys->bytes);
    for (size_t i = 0; i < parts.partition_count; i++) {
        if (i) key_layout_add_partition(&p->plan->layout, first_hash + parts.partitions[i].first_hash);
        write_keys(p, &lists[i]);
    }
    mem_free(lists);
    mem_free(parts.partitions);
}

/* Adds the live keys of these records to the list. Returns false and changes nothing if one is unreadable. */
static bool take_records(struct planning *p, size_t first, size_t end, struct key_list *keys)
{
    const struct key_record *records = p->table->layout.records;
    size_t size = keys->bytes.size, count = keys->count;
    for (size_t i = first; i < end; i++) {
        if (key_record_read(&p->table->scope, records[i], keys, p->fiber)) continue;
        keys->bytes.size = size;
        keys->count = count;
        return false;
    }
    for (size_t i = first; i < end; i++) location_encode(&p->plan->replaced, records[i].where);
    return true;
}

/* A record in a damaged segment is written again from its keys, because the store would refuse to copy it. */
static void keep_record(struct planning *p, size_t index)
{
    struct key_record record = p->table->layout.records[index];
    const struct store *store = p->table->scope.store;
    struct key_list keys = {0};
    bool moves = store_evacuating(store, record.where.segment);
    if (moves && !store_segment_is_damaged(store, record.where.segment)) {
        location_encode(&p->plan->replaced, record.where);
        add_new_record(p, (struct key_record){checkpoint_move(p->checkpoint, record.where), record.count});
    } else if (!moves || !take_records(p, index, index + 1, &keys)) {
        key_layout_add_record(&p->plan->layout, record);
    }
    write_keys(p, &keys);
}

/* All partitions grow at the same rate. The factor varies from 1 to 3, so that they do not all merge at once. */
static bool is_outweighed(struct key_record record, uint64_t newer_keys, uint32_t first_hash)
{
    enum { ONE = 64, SPREAD = 2 * ONE };
    return newer_keys * ONE >= record.count * (ONE + hash_u64((uint64_t)first_hash << 32 | record.count) % SPREAD);
}

/* Returns the first record of the largest merge that is due and that the shard can afford, or the partition's end. */
static size_t choose_merge(struct planning *p, const struct key_partition *partition, uint64_t width, size_t new_keys)
{
    const struct key_record *records = p->table->layout.records;
    size_t first = partition->end_record;
    uint64_t keys = new_keys, bytes = 0;
    for (size_t i = partition->end_record; i-- > partition->first_record; keys += records[i].count) {
        bool is_wasteful = i == partition->first_record && p->is_mostly_removed &&
                           (keys + records[i].count) * (HASH_END / width) > 2 * p->table->scope.live->count;
        bytes += records[i].where.size;
        if (!is_wasteful && !is_outweighed(records[i], keys, partition->first_hash)) continue;
        if (!checkpoint_reserve_merge(p->checkpoint, bytes, first - partition->first_record >= OVERDUE_RECORDS)) break;
        first = i;
        bytes = 0;
    }
    return first;
}

/* Frees the list of the partition's new keys. */
static void plan_partition(struct planning *p, size_t index, struct key_list *keys)
{
    const struct key_layout *l = &p->table->layout;
    const struct key_partition *partition = &l->partitions[index];
    uint64_t width = (index + 1 < l->partition_count ? partition[1].first_hash : HASH_END) - partition->first_hash;
    size_t merged_from = choose_merge(p, partition, width, keys->count);
    if (!take_records(p, merged_from, partition->end_record, keys)) merged_from = partition->end_record;
    key_layout_add_partition(&p->plan->layout, partition->first_hash);
    for (size_t i = partition->first_record; i < merged_from; i++) keep_record(p, i);
    bool splits = merged_from == partition->first_record && keys->bytes.size > p->split_bytes;
    if (splits) split(p, keys, partition->first_hash, width);
    else write_keys(p, keys);
}

static bool is_mostly_removed(const struct key_table *t)
{
    uint64_t stored = 0;
    for (size_t i = 0; i < t->layout.record_count; i++) stored += t->layout.records[i].count;
    return stored > 2 * t->scope.live->count;
}

static void encode_layout(const struct key_layout *l, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, l->partition_count);
    for (const struct key_partition *p = l->partitions; p < l->partitions + l->partition_count; p++) {
        buf_put_le32(b, p->first_hash);
        buf_put_varint(b, p->end_record - p->first_record);
        for (size_t i = p->first_record; i < p->end_record; i++) {
            location_encode(b, l->records[i].where);
            buf_put_le32(b, l->records[i].count);
            fiber_worked(f, COST_RECORD);
        }
    }
}

void key_table_encode(struct key_table *t, const struct queue_machine *m, struct checkpoint *c)
{
    CHECK(!t->plan);
    t->plan = mem_zalloc(sizeof *t->plan);
    t->plan->saved_bytes = t->unsaved.bytes.size;
    struct planning p = {
        t, t->plan, c, checkpoint_fiber(c), bound_or(m->bounds.key_split_bytes, SPLIT_BYTES), is_mostly_removed(t)};
    struct key_list *lists = distribute(&p, &t->unsaved, &t->layout, 0);
    for (size_t i = 0; i < t->layout.partition_count; i++) plan_partition(&p, i, &lists[i]);
    mem_free(lists);
    CHECK(t->plan->saved_bytes == t->unsaved.bytes.size);
    encode_layout(&t->plan->layout, checkpoint_manifest(c), p.fiber);
}

/* No other replica has the same records, so a relocation fetches them like messages that it lacks. */
static void restore_record(struct key_table *t, struct queue_machine *m, struct reader *r)
{
    const uint8_t *start = r->at;
    struct key_record record = {.where = restore_location(m, r)};
    if (r->failed) return;
    relocation_note_piece(m, (struct located_piece){slice_of(start, (size_t)(r->at - start))});
    record.count = reader_le32(r);
    if (!key_record_is_plausible(record)) reader_fail(r);
    key_layout_add_record(&t->layout, record);
}

void key_table_restore(struct key_table *t, struct queue_machine *m, struct reader *r)
{
    CHECK(t->layout.partition_count == 1);
    uint64_t count = reader_varint(r);
    if (!count) reader_fail(r);
    for (uint64_t i = 0; i < count && !r->failed; i++) {
        uint32_t first_hash = reader_le32(r);
        if (i ? first_hash <= t->layout.partitions[i - 1].first_hash : first_hash != 0) reader_fail(r);
        else if (i) key_layout_add_partition(&t->layout, first_hash);
        for (uint64_t left = reader_varint(r); left && !r->failed; left--) restore_record(t, m, r);
    }
}
