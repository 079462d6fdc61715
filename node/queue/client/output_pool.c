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
};

struct pooled_body {
    struct output_pool *pool;
    struct blob *blob; /* NULL: The bytes are in `file`, and only their size is valid. */
    struct slice bytes;
    uint64_t key; /* 0: It is not in the map. */
    size_t holds;
    uint64_t tick; /* of its creation */
    struct list link;
    struct list users;
    struct output_file *file;
};

/* Holds are passed by value, so each has this fixed part. */
struct body_user {
    struct list link;
    struct output_account *account;
};

struct output_pool *output_pool_create(void)
{
    struct output_pool *pool = mem_zalloc(sizeof *pool);
    pool->references = 1;
    list_init(&pool->resident);
    return pool;
}

void output_pool_destroy(struct output_pool *pool)
{
    if (--pool->references) return;
    CHECK(!pool->senders);
    map_u64_close(&pool->by_hash);
    mem_free(pool);
}

static bool matches(const struct pooled_body *body, struct slice bytes)
{
    if (body->bytes.size != bytes.size) return false;
    return body->bytes.data == bytes.data || slice_equal(body->bytes, bytes);
}

/* Most bodies differ at their ends, so only the others are hashed as a whole. Sets `key` to a free one, or to 0. */
static struct pooled_body *find(struct output_pool *pool, struct slice bytes, uint64_t *key)
{
    size_t sample = u64_min(bytes.size, SAMPLE_BYTES);
    uint64_t start = hash_bytes(bytes.data, sample, bytes.size);
    *key = hash_bytes(bytes.data + bytes.size - sample, sample, start) | 1;
    struct pooled_body *body = map_u64_get(&pool->by_hash, *key);
    if (!body || matches(body, bytes)) return body;
    *key = hash_bytes(bytes.data, bytes.size, *key) | 1;
    body = map_u64_get(&pool->by_hash, *key);
    if (!body || matches(body, bytes)) return body;
    *key = 0;
    return NULL;
}

static bool lies_in(struct slice part, struct slice whole)
{
    return whole.size >= part.size && (uintptr_t)part.data - (uintptr_t)whole.data <= whole.size - part.size;
}

static struct pooled_body *find_or_add(struct output_pool *pool, struct slice bytes, struct blob *blob)
{
    uint64_t key = 0;
    struct pooled_body *body = pool ? find(pool, bytes, &key) : NULL;
    if (body) return body;
    if (blob && lies_in(bytes, slice_of(blob->data, blob->size)) &&
        blob->size - bytes.size <= bytes.size / WASTE_PART) {
        blob_ref(blob);
    } else {
        blob = blob_copy(bytes.data, bytes.size);
        bytes.data = blob->data;
    }
    body = mem_alloc(sizeof *body);
    *body = (struct pooled_body){pool, blob, bytes, key};
    list_init(&body->users);
    if (!pool) return body;
    pool->references++;
    pool->bytes += blob->size;
    body->tick = pool->tick;
    list_append(&pool->resident, &body->link);
    if (key) map_u64_set(&pool->by_hash, key, body);
    return body;
}

static struct output_hold add_hold(struct pooled_body *body, struct output_account *account, size_t offset, size_t size)
{
    struct body_user *user = mem_alloc(sizeof *user);
    user->account = account;
    list_append(&body->users, &user->link);
    body->holds++;
    account->file_holds += body->file != NULL;
    return (struct output_hold){body, user, offset, size, false};
}

struct output_hold output_hold_create(struct output_account *account, struct slice bytes, struct blob *blob)
{
    const struct output_view *view = account->view && lies_in(bytes, account->view->bytes) ? account->view : NULL;
    CHECK(bytes.size);
    struct pooled_body *body = view ? view->body : find_or_add(account->pool, bytes, blob);
    account->read_bytes += bytes.size;
    account->bytes += bytes.size;
    if (account->pool) account->pool->held_bytes += bytes.size;
    return add_hold(body, account, view ? view->offset + (size_t)(bytes.data - view->bytes.data) : 0, bytes.size);
}

struct output_hold output_hold_split(struct output_hold *hold, size_t size)
{
    CHECK(size <= hold->size);
    struct output_hold first = add_hold(hold->body, hold->user->account, hold->offset, size);
    hold->offset += size;
    hold->size -= size;
    return first;
}

/* A body in a file is not found any more, because the shard would have to read it for the comparison. */
static void free_blob(struct pooled_body *body)
{
    if (body->pool) {
        body->pool->bytes -= body->blob->size;
        list_remove(&body->link);
        if (body->key) map_u64_remove(&body->pool->by_hash, body->key);
    }
    blob_unref(body->blob);
    body->blob = NULL;
    body->bytes.data = NULL;
}

static void release_body(struct pooled_body *body)
{
    struct output_pool *pool = body->pool;
    if (--body->holds) return;
    CHECK(body->blob || pool);
    if (body->blob) free_blob(body);
    else pool->spill->release(body->file);
    if (pool) output_pool_destroy(pool);
    mem_free(body);
}

void output_hold_release(struct output_hold *hold)
{
    struct pooled_body *body = hold->body;
    if (!body) return;
    struct output_pool *pool = body->pool;
    struct output_account *account = hold->user->account;
    CHECK(account->bytes >= hold->size);
    account->bytes -= hold->size;
    account->file_holds -= body->file != NULL;
    list_remove(&hold->user->link);
    mem_free(hold->user);
    if (pool) {
        pool->senders -= hold->is_sending;
        pool->held_bytes -= hold->size;
    }
    *hold = (struct output_hold){0};
    release_body(body);
}

bool output_view_open(struct output_view *view, const struct output_hold *hold, size_t offset, size_t size)
{
    struct pooled_body *body = hold->body;
    CHECK(offset + size <= hold->size);
    offset += hold->offset;
    if (!size || body->blob) {
        *view = (struct output_view){size ? slice_of(body->bytes.data + offset, size) : slice_str("")};
        return true;
    }
    struct output_account *account = hold->user->account;
    uint8_t *buffer = NULL;
    const uint8_t *data = account->has_lost_body ? NULL : body->pool->spill->read(body->file, offset, size, &buffer);
    if (!data) {
        mem_free(buffer);
        account->has_lost_body = true;
        return false;
    }
    *view = (struct output_view){slice_of(data, size), account, body, offset, buffer};
    account->view = view;
    body->holds++;
    return true;
}

void output_view_close(struct output_view *view)
{
    if (!view->body) return;
    view->account->view = NULL;
    mem_free(view->buffer);
    release_body(view->body);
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

static void write_next(struct output_pool *pool)
{
    if (!pool->spill || pool->writing || pool->bytes <= pool->keep_bytes || pool->tick < pool->retry_tick) return;
    struct pooled_body *oldest = LIST_ITEM(pool->resident.next, struct pooled_body, link);
    if (pool->tick <= oldest->tick + 1) return;
    if (pool->spill->write(pool->spill, pool, oldest->bytes, oldest->key | 1)) {
        oldest->holds++;
        pool->writing = oldest;
    } else {
        pool->has_spill_failed = true;
        pool->retry_tick = pool->tick + RETRY_TICKS;
    }
}

void output_pool_spill(struct output_pool *pool, uint64_t keep_bytes)
{
    pool->tick++;
    pool->keep_bytes = keep_bytes;
    write_next(pool);
}

void output_pool_spilled(struct output_pool *pool, struct output_file *file)
{
    struct pooled_body *body = pool->writing;
    pool->writing = NULL;
    pool->has_spill_failed = !file;
    if (file) {
        free_blob(body);
        body->file = file;
        LIST_FOR(&body->users, link) LIST_ITEM(link, struct body_user, link)->account->file_holds++;
        write_next(pool);
    } else {
        pool->retry_tick = pool->tick + RETRY_TICKS;
    }
    release_body(body);
}

bool output_pool_can_spill(const struct output_pool *pool)
{
    return pool->spill && !pool->has_spill_failed;
}
