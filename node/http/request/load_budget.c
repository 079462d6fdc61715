#include "node/http/request/load_budget.h"

#include <errno.h>

#include "base/check.h"
#include "base/list.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "replication/sys/wait.h"

enum { TIMEOUT_MS = 10000 };

struct load_budget {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint64_t bytes, bytes_max;
    struct list waiters;
};

struct load_budget *load_budget_create(uint64_t watermark)
{
    struct load_budget *b = mem_zalloc(sizeof *b);
    b->bytes_max = memory_budget_bytes(watermark, MEMORY_READS, 1);
    pthread_mutex_init(&b->lock, NULL);
    wait_init(&b->changed);
    list_init(&b->waiters);
    return b;
}

void load_budget_destroy(struct load_budget *b)
{
    pthread_cond_destroy(&b->changed);
    pthread_mutex_destroy(&b->lock);
    mem_free(b);
}

static bool has_turn(const struct load_budget *b, const struct list *waiter)
{
    return b->waiters.next == waiter && b->bytes <= b->bytes_max;
}

bool load_budget_reserve(struct load_budget *b, uint64_t bytes)
{
    struct timespec end = wait_end(TIMEOUT_MS);
    struct list link;
    list_init(&link);
    pthread_mutex_lock(&b->lock);
    list_append(&b->waiters, &link);
    while (!has_turn(b, &link) && pthread_cond_timedwait(&b->changed, &b->lock, &end) != ETIMEDOUT) continue;
    bool is_granted = has_turn(b, &link);
    if (is_granted) b->bytes += bytes;
    list_remove(&link);
    pthread_cond_broadcast(&b->changed);
    pthread_mutex_unlock(&b->lock);
    return is_granted;
}

void load_budget_release(struct load_budget *b, uint64_t bytes)
{
    pthread_mutex_lock(&b->lock);
    CHECK(b->bytes >= bytes);
    b->bytes -= bytes;
    pthread_cond_broadcast(&b->changed);
    pthread_mutex_unlock(&b->lock);
}
