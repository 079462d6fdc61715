#include "node/queue/client/output_pool.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/u64.h"

enum {
    SAMPLE_BYTES = 512, /* at each end of a body */
    WASTE_PART = 4,     /* A blob is kept only if it exceeds its body by at most this part. */
    PIECES_BYTES = 4 << 20,
    PIECE_BYTES_MIN = 16 << 10,
    PIECE_BYTES_MAX = 256 << 10,
};

struct pooled_body {
    struct output_pool *pool;
    struct blob *blob;
    struct slice bytes;
    uint64_t key; /* 0: It is not in the map. */
    size_t holds;
    enum output_source source;
};

struct output_pool *output_pool_create(void)
{
    struct output_pool *pool = mem_zalloc(sizeof *pool);
    pool->references = 1;
    return pool;
}

void output_pool_destroy(struct output_pool *pool)
{
    if (--pool->references) return;
    CHECK(!pool->senders);
    map_u64_close(&pool->by_hash);
    mem_free(pool);
}

static bool matches(const struct pooled_body *body, enum output_source source, struct slice bytes)
{
    return body->source == source && body->bytes.size == bytes.size &&
           (body->bytes.data == bytes.data || slice_equal(body->bytes, bytes));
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
            if (key) map_u64_set(&pool->by_hash, key, body);
        }
    }
    body->holds++;
    if (source != OUTPUT_QUEUE) {
        if (!account->bytes[source]) account->progress_ms = 0;
        account->read_bytes += bytes.size;
    }
    account->bytes[source] += bytes.size;
    return (struct output_hold){body, account, body->bytes, false};
}

struct output_hold output_hold_split(struct output_hold *hold, size_t size)
{
    CHECK(size <= hold->bytes.size);
    struct output_hold first = {hold->body, hold->account, slice_of(hold->bytes.data, size), false};
    hold->bytes = slice_of(hold->bytes.data + size, hold->bytes.size - size);
    hold->body->holds++;
    return first;
}

void output_hold_release(struct output_hold *hold)
{
    struct pooled_body *body = hold->body;
    if (!body) return;
    struct output_pool *pool = body->pool;
    CHECK(hold->account->bytes[body->source] >= hold->bytes.size);
    hold->account->bytes[body->source] -= hold->bytes.size;
    if (pool) pool->senders -= hold->is_sending;
    *hold = (struct output_hold){0};
    if (--body->holds) return;
    if (pool) {
        pool->bytes[body->source] -= body->blob->size;
        if (body->key) map_u64_remove(&pool->by_hash, body->key);
        output_pool_destroy(pool);
    }
    blob_unref(body->blob);
    mem_free(body);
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
