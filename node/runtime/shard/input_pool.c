#include "node/runtime/shard/input_pool.h"

#include "base/check.h"

void input_pool_init(struct input_pool *pool, void (*wake)(void *arg))
{
    *pool = (struct input_pool){.wake = wake};
    pthread_mutex_init(&pool->lock, NULL);
    list_init(&pool->waiters);
}

void input_pool_close(struct input_pool *pool)
{
    pthread_mutex_destroy(&pool->lock);
}

static void set_pooled(struct input_pool *pool, struct input_claim *claim, uint64_t bytes)
{
    CHECK(pool->used_bytes >= claim->pooled_bytes);
    pool->used_bytes = pool->used_bytes - claim->pooled_bytes + bytes;
    claim->pooled_bytes = bytes;
}

static bool fits(const struct input_pool *pool, const struct input_claim *claim, uint64_t bytes)
{
    uint64_t limit_bytes = claim->is_proven ? pool->limit_bytes : pool->limit_bytes / 2;
    return pool->used_bytes - claim->pooled_bytes + bytes <= limit_bytes;
}

static bool try_grant(struct input_pool *pool, struct input_claim *claim)
{
    if (pool->overdraft == claim) return true;
    if (fits(pool, claim, claim->wanted_bytes)) {
        set_pooled(pool, claim, claim->wanted_bytes);
        return true;
    }
    if (!pool->overdraft) pool->overdraft = claim;
    return pool->overdraft == claim;
}

static void end_wait(struct input_pool *pool, struct input_claim *claim)
{
    list_remove(&claim->link);
    atomic_fetch_sub(&pool->waiter_count, 1);
    atomic_store(&claim->waits, false);
}

static void serve_and_unlock(struct input_pool *pool)
{
    LIST_FOR_SAFE(&pool->waiters, link) {
        struct input_claim *claim = LIST_ITEM(link, struct input_claim, link);
        if (!try_grant(pool, claim)) continue;
        end_wait(pool, claim);
        pool->wake(claim->wake_arg);
    }
    pthread_mutex_unlock(&pool->lock);
}

void input_pool_set_limit(struct input_pool *pool, uint64_t bytes)
{
    pthread_mutex_lock(&pool->lock);
    pool->limit_bytes = bytes;
    serve_and_unlock(pool);
}

bool input_pool_claim(struct input_pool *pool, struct input_claim *claim, uint64_t bytes)
{
    CHECK(!atomic_load(&claim->waits));
    CHECK(bytes > claim->wanted_bytes);
    pthread_mutex_lock(&pool->lock);
    claim->wanted_bytes = bytes;
    bool is_granted = try_grant(pool, claim);
    if (!is_granted) {
        list_init(&claim->link);
        list_append(&pool->waiters, &claim->link);
        atomic_fetch_add(&pool->waiter_count, 1);
        atomic_store(&claim->waits, true);
    }
    pthread_mutex_unlock(&pool->lock);
    return is_granted;
}

bool input_pool_try_claim(struct input_pool *pool, struct input_claim *claim, uint64_t bytes)
{
    CHECK(!claim->wanted_bytes);
    pthread_mutex_lock(&pool->lock);
    bool is_granted = list_empty(&pool->waiters) && fits(pool, claim, bytes);
    if (is_granted) {
        claim->wanted_bytes = bytes;
        set_pooled(pool, claim, bytes);
    }
    pthread_mutex_unlock(&pool->lock);
    return is_granted;
}

void input_pool_release(struct input_pool *pool, struct input_claim *claim)
{
    if (!claim->wanted_bytes) return;
    pthread_mutex_lock(&pool->lock);
    if (atomic_load(&claim->waits)) end_wait(pool, claim);
    if (pool->overdraft == claim) pool->overdraft = NULL;
    set_pooled(pool, claim, 0);
    claim->wanted_bytes = 0;
    serve_and_unlock(pool);
}
