#include "node/queue/machine/keys/key_record.h"

#include <limits.h>

#include "base/mem.h"
#include "replication/store/damage.h"
#include "replication/store/table_records.h"
#include "replication/sys/flipped_bit.h"

enum { BUCKET_KEYS = 72, FILTER_BYTES = 112, FILTER_PROBES = 7, CHECKSUM_BYTES = 8 };
enum { COST_READ = 50000, COST_KEY = 60 }; /* ns, for the fiber */

/* A record begins with one of these for each bucket. */
struct bucket_head {
    uint8_t filter[FILTER_BYTES];
    uint32_t offset, size; /* of the bucket's keys and their checksum, within the record */
    uint8_t checksum[CHECKSUM_BYTES];
};
_Static_assert(sizeof(struct bucket_head) == 128, "it is stored as it is");

/* UINT64_MAX is the most common value, and takes one byte this way. */
void key_list_add(struct key_list *list, struct paged_key key)
{
    buf_put_counted(&list->bytes, key.key);
    buf_put_varint(&list->bytes, key.number);
    buf_put_varint(&list->bytes, key.value + 1);
    list->count++;
}

bool key_list_next(struct reader *r, struct paged_key *key)
{
    key->key = reader_counted(r);
    key->number = reader_varint(r);
    key->value = reader_varint(r) - 1;
    return !r->failed;
}

static uint32_t bucket_count(struct key_record record)
{
    return record.count / BUCKET_KEYS + 1;
}

/* The upper half of the hash has chosen the partition. */
static uint32_t bucket_of(struct key_record record, uint64_t hash)
{
    return (uint32_t)((hash & UINT32_MAX) * bucket_count(record) >> 32);
}

static uint32_t next_filter_bit(uint64_t *hash)
{
    *hash *= UINT64_C(0x9e3779b97f4a7c15);
    return (uint32_t)((*hash >> 32) * FILTER_BYTES * CHAR_BIT >> 32);
}

static void filter_add(struct bucket_head *head, uint64_t hash)
{
    for (unsigned i = 0; i < FILTER_PROBES; i++) {
        uint32_t bit = next_filter_bit(&hash);
        head->filter[bit / CHAR_BIT] |= (uint8_t)(1U << bit % CHAR_BIT);
    }
}

static bool filter_may_have(const struct bucket_head *head, uint64_t hash)
{
    for (unsigned i = 0; i < FILTER_PROBES; i++) {
        uint32_t bit = next_filter_bit(&hash);
        if (!(head->filter[bit / CHAR_BIT] >> bit % CHAR_BIT & 1)) return false;
    }
    return true;
}

/* The record's location is left out, because compactions and transfers change it. */
static uint64_t checksum_seed(const struct key_scope *scope, struct key_record record, uint32_t offset)
{
    return scope->seed + ((uint64_t)record.where.size << 32 | offset);
}

bool key_record_is_plausible(struct key_record record)
{
    return record.count && bucket_count(record) * sizeof(struct bucket_head) < record.where.size;
}

/* --- writing --- */

static void seal(const struct key_scope *scope, struct key_record record, uint8_t *data, uint32_t offset, uint32_t size)
{
    uint64_t checksum = hash_bytes(data + offset, size - CHECKSUM_BYTES, checksum_seed(scope, record, offset));
    memcpy(data + offset + size - CHECKSUM_BYTES, &checksum, sizeof checksum);
}

/* Without `data`, this only measures the buckets. */
static void fill_buckets(const struct key_scope *scope, struct key_record record, const struct key_list *keys,
                         struct bucket_head *heads, uint8_t *data, struct fiber *f)
{
    struct reader r = reader_of(buf_slice(&keys->bytes));
    struct paged_key key;
    for (const uint8_t *start = r.at; key_list_next(&r, &key); start = r.at) {
        uint64_t hash = key_hash(scope, key.key);
        struct bucket_head *head = &heads[bucket_of(record, hash)];
        if (data) memcpy(data + head->offset + head->size, start, (size_t)(r.at - start));
        if (data) filter_add(head, hash);
        head->size += (uint32_t)(r.at - start);
        fiber_worked(f, COST_KEY);
    }
}

struct key_record key_record_write(const struct key_scope *scope, const struct key_list *keys, struct checkpoint *c)
{
    CHECK(keys->count);
    CHECK(keys->bytes.size < INT32_MAX);
    struct key_record record = {.count = (uint32_t)keys->count};
    uint32_t buckets = bucket_count(record), head_size = sizeof(struct bucket_head);
    struct bucket_head *heads = mem_zalloc(buckets * sizeof *heads);
    fill_buckets(scope, record, keys, heads, NULL, checkpoint_fiber(c));
    record.where.size = buckets * head_size;
    for (uint32_t i = 0; i < buckets; i++) {
        heads[i].offset = record.where.size;
        record.where.size += heads[i].size + CHECKSUM_BYTES;
        heads[i].size = 0;
    }
    struct blob *blob = blob_create(record.where.size);
    fill_buckets(scope, record, keys, heads, blob->data, checkpoint_fiber(c));
    for (uint32_t i = 0; i < buckets; i++) {
        heads[i].size += CHECKSUM_BYTES;
        memcpy(blob->data + i * sizeof *heads, &heads[i], sizeof *heads);
        seal(scope, record, blob->data, i * head_size, head_size);
        seal(scope, record, blob->data, heads[i].offset, heads[i].size);
    }
    record.where = checkpoint_add(c, (struct part){blob, 0, record.where.size});
    blob_unref(blob);
    mem_free(heads);
    return record;
}

/* --- the cache --- */

static uint64_t cache_key(struct location where)
{
    return (uint64_t)where.segment << 32 | where.offset;
}

static void free_cached(const struct key_scope *scope, struct blob *heads)
{
    if (heads) store_release_cache(scope->store, heads->size);
    blob_unref(heads);
}

void key_record_uncache(struct key_scope *scope, struct location where)
{
    free_cached(scope, map_u64_remove(&scope->cached, cache_key(where)));
}

void key_record_uncache_all(struct key_scope *scope)
{
    struct blob *heads;
    for (size_t at = 0; (heads = map_u64_next(&scope->cached, &at, NULL));) free_cached(scope, heads);
    map_u64_close(&scope->cached);
}

/* Returns the unverified heads of all buckets, or nothing if the cache cannot take them. */
static struct slice cached_heads(struct key_scope *scope, struct key_record record, struct err *err)
{
    struct location range = record.where;
    range.size = (uint32_t)(bucket_count(record) * sizeof(struct bucket_head));
    struct blob *heads = map_u64_get(&scope->cached, cache_key(range));
    if (heads) return slice_of(heads->data, range.size);
    if (!store_reserve_cache(scope->store, range.size)) return (struct slice){0};
    heads = blob_create(range.size);
    map_u64_set(&scope->cached, cache_key(range), heads);
    if (store_read_range_now(scope->store, range, heads->data, err)) return slice_of(heads->data, range.size);
    key_record_uncache(scope, range);
    return (struct slice){0};
}

/* --- reading --- */

struct reading {
    const struct key_scope *scope;
    struct key_record record;
    struct slice loaded; /* the beginning of the record */
    struct buf bucket;
    struct err *err;
    bool has_failed;
};

static bool is_intact(void *seed, struct slice bytes)
{
    uint64_t checksum = hash_bytes(bytes.data, bytes.size - CHECKSUM_BYTES, *(const uint64_t *)seed);
    return !memcmp(bytes.data + bytes.size - CHECKSUM_BYTES, &checksum, sizeof checksum);
}

/* Returns false if the bytes cannot be used. Only damage that will not pass lets the only replica continue. */
static bool read_range(struct reading *r, uint32_t offset, uint32_t size, uint8_t *data)
{
    struct store *store = r->scope->store;
    struct location range = {r->record.where.segment, r->record.where.offset + offset, size};
    uint64_t seed = checksum_seed(r->scope, r->record, offset);
    CHECK(!r->has_failed);
    if (r->loaded.data && offset + size <= r->loaded.size) memcpy(data, r->loaded.data + offset, size);
    else r->has_failed = !store_read_range_now(store, range, data, r->err);
    if (r->has_failed) return false;
    if (is_intact(&seed, slice_of(data, size))) return true;
    bool is_corrected = flipped_bit_correct(data, size, is_intact, &seed);
    r->has_failed = !is_corrected && !store_is_only_replica(store);
    store_report_range(store, range, !r->has_failed, r->err);
    return is_corrected;
}

static bool read_head(struct reading *r, uint32_t bucket, struct bucket_head *head)
{
    if (!read_range(r, (uint32_t)(bucket * sizeof *head), sizeof *head, (uint8_t *)head)) return false;
    r->has_failed = head->size < CHECKSUM_BYTES || (uint64_t)head->offset + head->size > r->record.where.size;
    if (r->has_failed) store_report_range(r->scope->store, r->record.where, false, r->err);
    return !r->has_failed;
}

static struct reader read_bucket(struct reading *r, const struct bucket_head *head)
{
    uint8_t *data = buf_reserve(&r->bucket, head->size);
    return reader_of(slice_of(data, read_range(r, head->offset, head->size, data) ? head->size - CHECKSUM_BYTES : 0));
}

enum key_search key_record_find(struct key_scope *scope, struct key_record record, struct paged_key *key,
                                struct err *err)
{
    struct reading r = {scope, record, cached_heads(scope, record, err), .err = err};
    struct bucket_head head;
    uint64_t hash = key_hash(scope, key->key);
    bool is_found = false;
    if (read_head(&r, bucket_of(record, hash), &head) && filter_may_have(&head, hash)) {
        struct paged_key stored;
        for (struct reader bucket = read_bucket(&r, &head); !is_found && key_list_next(&bucket, &stored);)
            is_found = slice_equal(stored.key, key->key) && number_set_has(scope->live, stored.number);
        if (is_found) *key = (struct paged_key){key->key, stored.number, stored.value};
        buf_close(&r.bucket);
    }
    if (r.has_failed) return KEY_UNREADABLE;
    return is_found ? KEY_FOUND : KEY_ABSENT;
}

bool key_record_read(const struct key_scope *scope, struct key_record record, struct key_list *keys, struct fiber *f)
{
    struct err err;
    uint8_t *whole = mem_alloc(record.where.size);
    struct reading r = {scope, record, slice_of(whole, record.where.size), .err = &err};
    r.has_failed = !store_read_range_now(scope->store, record.where, whole, &err);
    fiber_worked(f, COST_READ + record.where.size);
    for (uint32_t i = 0; i < bucket_count(record) && !r.has_failed; i++) {
        struct bucket_head head;
        struct paged_key key;
        if (!read_head(&r, i, &head)) continue;
        for (struct reader bucket = read_bucket(&r, &head); key_list_next(&bucket, &key); fiber_worked(f, COST_KEY))
            if (number_set_has(scope->live, key.number)) key_list_add(keys, key);
    }
    buf_close(&r.bucket);
    mem_free(whole);
    return !r.has_failed;
}
