#include "node/http/request/budget.h"

#include <errno.h>

#include "base/list.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "node/http/request/load_budget.h"
#include "replication/sys/wait.h"

enum {
    HTTP_SHARE_BYTES_MIN = 16 << 20, /* Operators set a tiny watermark to block publishers, not to stop monitoring. */
    PERMIT_BYTES = 64 << 20,         /* The share allows one more permit for each of these. */
    PERMIT_WAITERS_MAX = 64,         /* This leaves most of QUOTA_REQUESTS to small requests. */
    PERMIT_TIMEOUT_MS = 60000,       /* By then, clients that do not read have been disconnected. */
    WAIT_STEP_MS = 100,
};

struct http_budget {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint64_t share_bytes, unsent_bytes, free_permits;
    struct list waiters;
    unsigned waiter_count;
    struct load_budget *loads[LOAD_KINDS];
};

struct http_budget *http_budget_create(uint64_t watermark)
{
    struct http_budget *b = mem_zalloc(sizeof *b);
    uint64_t share = memory_budget_bytes(watermark, MEMORY_HTTP, 1);
    b->share_bytes = share > HTTP_SHARE_BYTES_MIN ? share : HTTP_SHARE_BYTES_MIN;
    b->free_permits = 1 + b->share_bytes / PERMIT_BYTES;
    pthread_mutex_init(&b->lock, NULL);
    wait_init(&b->changed);
    list_init(&b->waiters);
    for (unsigned i = 0; i < LOAD_KINDS; i++) b->loads[i] = load_budget_create(watermark);
    return b;
}

struct load_budget *http_budget_loads(const struct http_budget *b, enum load_kind kind)
{
    return b->loads[kind];
}

void http_budget_destroy(struct http_budget *b)
{
    for (unsigned i = 0; i < LOAD_KINDS; i++) load_budget_destroy(b->loads[i]);
    pthread_cond_destroy(&b->changed);
    pthread_mutex_destroy(&b->lock);
    mem_free(b);
}

/* An operator on the local socket waits neither in line nor for other clients to read their replies. */
static bool grant(struct http_budget *b, struct request *r, bool is_first)
{
    if (!b->free_permits || !(r->local || (is_first && b->unsent_bytes < b->share_bytes))) return false;
    b->free_permits--;
    r->permit = PERMIT_HELD;
    return true;
}

bool http_budget_try_acquire(struct request *r)
{
    struct http_budget *b = r->http->budget;
    if (r->method != HTTP_GET) return true;
    if (r->permit != PERMIT_NONE) return r->permit == PERMIT_HELD;
    pthread_mutex_lock(&b->lock);
    bool granted = grant(b, r, list_empty(&b->waiters));
    pthread_mutex_unlock(&b->lock);
    return granted;
}

static void wait_in_line(struct http_budget *b, struct request *r)
{
    struct list link;
    struct timespec step_end = wait_end(WAIT_STEP_MS);
    list_init(&link);
    if (r->local) list_prepend(&b->waiters, &link);
    else list_append(&b->waiters, &link);
    b->waiter_count++;
    for (unsigned waited_ms = 0; waited_ms < PERMIT_TIMEOUT_MS && !atomic_load(&r->http->closing);) {
        if (grant(b, r, b->waiters.next == &link)) break;
        if (pthread_cond_timedwait(&b->changed, &b->lock, &step_end) != ETIMEDOUT) continue;
        waited_ms += WAIT_STEP_MS;
        step_end = wait_end(WAIT_STEP_MS);
    }
    b->waiter_count--;
    list_remove(&link);
    pthread_cond_broadcast(&b->changed);
}

bool http_budget_acquire(struct request *r)
{
    struct http_budget *b = r->http->budget;
    if (http_budget_try_acquire(r)) return true;
    if (r->permit == PERMIT_REFUSED) return false;
    r->permit = PERMIT_REFUSED;
    pthread_mutex_lock(&b->lock);
    if (r->local || b->waiter_count < PERMIT_WAITERS_MAX) wait_in_line(b, r);
    pthread_mutex_unlock(&b->lock);
    return r->permit == PERMIT_HELD;
}

/* Requests run on many threads, and the allocator would keep the freed memory of each for that thread alone. */
void http_budget_release(struct request *r)
{
    struct http_budget *b = r->http->budget;
    if (r->permit != PERMIT_HELD) return;
    r->permit = PERMIT_NONE;
    mem_trim_own_arena();
    pthread_mutex_lock(&b->lock);
    b->free_permits++;
    pthread_cond_broadcast(&b->changed);
    pthread_mutex_unlock(&b->lock);
}

void http_budget_charge(struct http_budget *b, size_t bytes)
{
    pthread_mutex_lock(&b->lock);
    b->unsent_bytes += bytes;
    pthread_mutex_unlock(&b->lock);
}

void http_budget_refund(struct http_budget *b, size_t bytes)
{
    if (bytes > HTTP_SMALL_BYTES_MAX) mem_trim_own_arena();
    pthread_mutex_lock(&b->lock);
    CHECK(b->unsent_bytes >= bytes);
    b->unsent_bytes -= bytes;
    pthread_cond_broadcast(&b->changed);
    pthread_mutex_unlock(&b->lock);
}
