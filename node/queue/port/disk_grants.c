#include "node/queue/port/disk_grants.h"

#include "base/mem.h"

enum { SPARE_PART = 16 }; /* A shard gets one part in so many of the free bytes in advance. */
enum { UNMET_MS = 500 };

struct disk_promise {
    uint8_t node;
    uint16_t shard;
    uint64_t bytes, until_ms;
};

uint64_t disk_grants_give(struct disk_grants *g, struct disk_request request, uint64_t grantable, uint64_t now_ms)
{
    uint64_t promised = request.unsettled;
    size_t kept = 0;
    for (size_t i = 0; i < g->count; i++) {
        struct disk_promise p = g->items[i];
        if (p.until_ms <= now_ms || (p.node == request.node && p.shard == request.shard)) continue;
        promised += p.bytes;
        g->items[kept++] = p;
    }
    uint64_t rest = grantable > promised ? grantable - promised : 0;
    uint64_t bytes = request.wanted <= rest ? request.wanted : 0;
    if (bytes < request.wanted && request.wanted <= grantable) {
        g->unmet_bytes = request.wanted;
        g->unmet_until_ms = now_ms + UNMET_MS;
    }
    uint64_t needed = bytes + (now_ms < g->unmet_until_ms ? g->unmet_bytes : 0);
    if (rest > needed) bytes += (rest - needed) / SPARE_PART;
    g->bytes = promised + bytes;
    g->count = kept + 1;
    g->items = mem_grow(g->items, &g->capacity, g->count, sizeof *g->items);
    g->items[kept] =
        (struct disk_promise){request.node, request.shard, request.unsettled + bytes, now_ms + DISK_GRANT_VALID_MS};
    return bytes;
}

void disk_grants_close(struct disk_grants *g)
{
    mem_free(g->items);
    *g = (struct disk_grants){0};
}
