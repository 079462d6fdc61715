#include "node/queue/leader/large_cache.h"

enum { KEPT_MS = 1000 };

void large_cache_put(struct host *h, uint64_t key, struct part bytes)
{
    struct broker *b = h->broker;
    bool has_compared = false, is_equal = false;
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        struct host *other = b->hosts[group];
        if (!other || !other->reads.large.blob) continue;
        if (!has_compared) is_equal = slice_equal(part_slice(other->reads.large), part_slice(bytes));
        has_compared = true;
        if (is_equal) bytes = other->reads.large;
        else large_cache_clear(other);
    }
    blob_ref(bytes.blob);
    large_cache_clear(h);
    h->reads.large = bytes;
    h->reads.large_key = key;
    h->reads.large_used_ms = b->now_ms;
}

struct part large_cache_get(struct host *h, uint64_t key)
{
    if (key != h->reads.large_key) return (struct part){0};
    h->reads.large_used_ms = h->broker->now_ms;
    return h->reads.large;
}

void large_cache_tick(struct host *h)
{
    if (h->broker->now_ms >= h->reads.large_used_ms + KEPT_MS) large_cache_clear(h);
}

void large_cache_clear(struct host *h)
{
    blob_unref(h->reads.large.blob);
    h->reads.large = (struct part){0};
}
