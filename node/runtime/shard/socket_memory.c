#include "node/runtime/shard/socket_memory.h"

#include "base/memory_budget.h"
#include "base/u64.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/shard_internal.h"

enum {
    MARGIN_DIVISOR = 8,  /* This part of the memory is for what arrives between two measurements. */
    RELIEF_DIVISOR = 32, /* An eviction frees this part of the memory more than it must. */
};

static uint64_t share_bytes(const struct shard *s, unsigned shards)
{
    const struct object_totals *totals = client_budgets_totals(node_client_budgets(s->node));
    return memory_budget_bytes(atomic_load(&totals->watermark), MEMORY_SOCKETS, shards);
}

void socket_memory_init(struct shard *s)
{
    net_buffer_budget_init(&s->sockets.budget, share_bytes(s, s->settings->shard_count));
}

static uint64_t client_bytes(struct node *n, enum net_direction direction)
{
    uint64_t bytes = 0;
    for (uint16_t i = 0; i < node_settings(n)->shard_count; i++)
        bytes += atomic_load(&node_shard(n, i)->sockets.held_bytes[direction]);
    return bytes;
}

uint64_t socket_memory_held_bytes(struct node *n, enum net_direction direction)
{
    return client_bytes(n, direction) + atomic_load(&node_shard(n, 0)->sockets.link_bytes[direction]);
}

void socket_memory_note_links(struct node *n, const struct net_buffer_budget *budget)
{
    for (unsigned i = 0; i < NET_DIRECTIONS; i++) atomic_store(&node_shard(n, 0)->sockets.link_bytes[i], budget->held_bytes[i]);
}

static void publish(struct socket_memory *m)
{
    for (unsigned i = 0; i < NET_DIRECTIONS; i++) atomic_store(&m->held_bytes[i], m->budget.held_bytes[i]);
}

/* Only the direction that holds more pays, and only for what exceeds its share. Each shard frees its own part of that. */
static void evict_excess(struct shard *s, void (*evict)(void *connection))
{
    uint64_t input = socket_memory_held_bytes(s->node, NET_INPUT), output = socket_memory_held_bytes(s->node, NET_OUTPUT);
    enum net_direction direction = client_bytes(s->node, NET_INPUT) >= client_bytes(s->node, NET_OUTPUT) ? NET_INPUT : NET_OUTPUT;
    uint64_t held = client_bytes(s->node, direction), share = share_bytes(s, 1), total = s->settings->memory_total;
    if (held <= share || !total) return;
    uint64_t used = process_resident_bytes() + input + output, limit = total - total / MARGIN_DIVISOR;
    if (used <= limit) return;
    uint64_t excess = u64_min(used - limit + total / RELIEF_DIVISOR, held - share);
    double part = (double)s->sockets.budget.held_bytes[direction] / (double)held;
    unsigned count = net_buffer_budget_evict(&s->sockets.budget, direction, (uint64_t)((double)excess * part), evict);
    if (count)
        logger_printf(s->settings->logger, LOG_WARN, s->id,
                      "node socket_buffers_full input_bytes=%llu output_bytes=%llu closed=%u", (unsigned long long)input,
                      (unsigned long long)output, count);
}

bool socket_memory_check(struct shard *s, void (*evict)(void *connection))
{
    struct socket_memory *m = &s->sockets;
    m->budget.share_bytes = share_bytes(s, s->settings->shard_count);
    net_buffer_budget_measure(&m->budget);
    publish(m);
    client_memory_follow_sockets(s, socket_memory_held_bytes(s->node, NET_INPUT) + socket_memory_held_bytes(s->node, NET_OUTPUT));
    if (!m->budget.holder_count) return false;
    evict_excess(s, evict);
    publish(m);
    return true;
}
