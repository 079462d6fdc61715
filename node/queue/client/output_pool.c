#include "node/queue/client/output_pool.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/u64.h"
#include "node/queue/client/output_spill.h"

enum {
    SAMPLE_BYTES = 512, /* at each end of a body */
    WASTE_PART = 4,     /* A blob is kept only if it exceeds its body by at most this part. */
    PIECES_BYTES = 4 << 20,
    PIECE_BYTES_MIN = 16 << 10,
    PIECE_BYTES_MAX = 256 << 10,
    RETRY_TICKS = 4, /* after a failed write */
    CALM_TICKS = 4,  /* after which spilling counts as over */
};

struct pooled_body {
    struct output_pool *pool;
    struct blob *blob; /* NULL: The bytes are a mapped file. */
    struct slice bytes;
    uint64_t key; /* 0: It is not in the map. */
    size_t holds;
    enum output_source source;
    uint64_t tick; /* of its creation */
    struct list link;
};

struct output_pool *output_pool_create(void)
{
    struct output_pool *pool = mem_zalloc(sizeof *pool);
    pool->references = 1;
    for (int i = 0; i < OUTPUT_SOURCES; i++) list_init(&pool->resident[i].bodies);
    return pool;
}

void output_pool_destroy(struct output_pool *pool)
{
    if (--pool->references) return;
    CHECK(!pool->senders);
    map_u64_close(&pool->by_hash);
    mem_free(pool);
}

static void evict(const struct pooled_body *body)
{
    if (!body->blob) body->pool->spill->evict(body->bytes);
}

/* Reading a whole file from the disk would stop the shard for too long. */
static bool matches(const struct pooled_body *body, enum output_source source, struct slice bytes)
{
    if (body->source != source || body->bytes.size != bytes.size) return false;
    if (body->bytes.data == bytes.data) return true;
    bool is_equal = (body->blob || body->pool->spill->is_cached(body->bytes)) && slice_equal(body->bytes, bytes);
    evict(body);
    return is_equal;
}

/* Most bodies differ at their ends, so only the others are hashed as a whole. Sets `key` to a free one, or to 0. */
static struct pooled_body *find(struct output_pool *pool, enum output_source source, struct slice bytes, uint64_t *key)
{
    size_t sample = u64_min(bytes.size, SAMPLE_BYTES);
    uint64_t start = hash_bytes(bytes.data, sample, bytes.size * OUTPUT_SOURCES + source);
    *key = hash_bytes(bytes.data + bytes.size - sample, sample, start) | 1;
    struct pooled_body *body = map_u64_get(&pool->by_hash, *key);
    if (!body || matches(body, source, bytes)) return body;
    *key = hash_bytes(bytes.data, bytes.size, *key) | 1;
    body = map_u64_get(&pool->by_hash, *key);
    if (!body || matches(body, source, bytes)) return body;
    *key = 0;
    return NULL;
}

static bool is_worth_keeping(const struct blob *blob, struct slice bytes)
{
    return blob && blob->size >= bytes.size && blob->size - bytes.size <= bytes.size / WASTE_PART &&
           (uintptr_t)bytes.data - (uintptr_t)blob->data <= blob->size - bytes.size;
}

struct output_hold output_hold_create(struct output_account *account, enum output_source source, struct slice bytes,
                                      struct blob *blob)
{
    struct output_pool *pool = account->pool;
    uint64_t key = 0;
    CHECK(bytes.size);
    struct pooled_body *body = pool ? find(pool, source, bytes, &key) : NULL;
    if (!body) {
        if (is_worth_keeping(blob, bytes)) {
            blob_ref(blob);
        } else {
            blob = blob_copy(bytes.data, bytes.size);
            bytes.data = blob->data;
        }
        body = mem_alloc(sizeof *body);
        *body = (struct pooled_body){pool, blob, bytes, key, .source = source};
        if (pool) {
            pool->references++;
            pool->bytes[source] += blob->size;
            body->tick = pool->resident[source].tick;
            list_append(&pool->resident[source].bodies, &body->link);
            if (key) map_u64_set(&pool->by_hash, key, body);
        }
    }
    body->holds++;
    if (source != OUTPUT_QUEUE) {
        if (!account->bytes[source]) account->progress_ms = 0;
        account->read_bytes += bytes.size;
    }
    account->bytes[source] += bytes.size;
    if (pool) pool->held_bytes += bytes.size;
    return (struct output_hold){body, account, 0, bytes.size, false};
}

struct output_hold output_hold_split(struct output_hold *hold, size_t size)
{
    CHECK(size <= hold->size);
    struct output_hold first = {hold->body, hold->account, hold->offset, size, false};
    hold->offset += size;
    hold->size -= size;
    hold->body->holds++;
    return first;
}

static void free_blob(struct pooled_body *body)
{
    if (body->pool) {
        body->pool->bytes[body->source] -= body->blob->size;
        list_remove(&body->link);
    }
    blob_unref(body->blob);
    body->blob = NULL;
}

static void release_body(struct pooled_body *body)
{
    struct output_pool *pool = body->pool;
    if (--body->holds) return;
    CHECK(body->blob || pool);
    if (body->blob) free_blob(body);
    else pool->spill->remove(pool->spill, body->bytes);
    if (pool) {
        if (body->key) map_u64_remove(&pool->by_hash, body->key);
        output_pool_destroy(pool);
    }
    mem_free(body);
}

void output_hold_release(struct output_hold *hold)
{
    struct pooled_body *body = hold->body;
    if (!body) return;
    struct output_pool *pool = body->pool;
    CHECK(hold->account->bytes[body->source] >= hold->size);
    hold->account->bytes[body->source] -= hold->size;
    if (pool) {
        pool->senders -= hold->is_sending;
        pool->held_bytes -= hold->size;
        evict(body);
    }
    *hold = (struct output_hold){0};
    release_body(body);
}

struct slice output_hold_bytes(const struct output_hold *hold)
{
    return hold->body ? slice_of(hold->body->bytes.data + hold->offset, hold->size) : slice_str("");
}

void output_hold_evict(const struct output_hold *hold)
{
    if (hold->body) evict(hold->body);
}

struct blob *output_hold_blob(const struct output_hold *hold)
{
    return hold->body ? hold->body->blob : NULL;
}

size_t output_hold_piece_bytes(struct output_hold *hold)
{
    struct output_pool *pool = hold->body ? hold->body->pool : NULL;
    size_t bytes = PIECE_BYTES_MAX;
    if (!pool) return bytes;
    pool->senders += !hold->is_sending;
    hold->is_sending = true;
    while (bytes > PIECE_BYTES_MIN && bytes * pool->senders > PIECES_BYTES) bytes /= 2;
    return bytes;
}

/* --- output_spill.h --- */

/* The sources take turns. */
static void write_next(struct output_pool *pool, unsigned first_source)
{
    for (unsigned i = 0; i < OUTPUT_SOURCES && pool->spill && !pool->writing; i++) {
        unsigned source = (first_source + i) % OUTPUT_SOURCES;
        const struct resident_bodies *r = &pool->resident[source];
        if (pool->bytes[source] <= r->keep_bytes || r->tick < r->retry_tick) continue;
        struct pooled_body *oldest = LIST_ITEM(r->bodies.next, struct pooled_body, link);
        if (r->tick <= oldest->tick + 1) continue;
        oldest->holds++;
        pool->writing = oldest;
        pool->spill->write(pool->spill, pool, oldest->bytes);
    }
}

void output_pool_spill(struct output_pool *pool, enum output_source source, uint64_t keep_bytes)
{
    pool->resident[source].tick++;
    pool->resident[source].keep_bytes = keep_bytes;
    write_next(pool, source);
}

void output_pool_spilled(struct output_pool *pool, const uint8_t *mapped)
{
    struct pooled_body *body = pool->writing;
    struct resident_bodies *r = &pool->resident[body->source];
    pool->writing = NULL;
    pool->has_spill_failed = !mapped;
    if (mapped) {
        free_blob(body);
        body->bytes.data = mapped;
        r->calm_tick = r->tick + CALM_TICKS;
        write_next(pool, body->source + 1);
    } else {
        r->retry_tick = r->tick + RETRY_TICKS;
    }
    release_body(body);
}

bool output_pool_can_spill(const struct output_pool *pool)
{
    return pool->spill && !pool->has_spill_failed;
}

bool output_pool_is_spilling(const struct output_pool *pool, enum output_source source)
{
    return pool->resident[source].tick < pool->resident[source].calm_tick;
}
