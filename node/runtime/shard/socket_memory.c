#include "node/runtime/shard/socket_memory.h"

#include "base/memory_budget.h"
#include "base/u64.h"
#include "node/queue/port/unacked_budget.h"
#include "node/runtime/shard/client_memory.h"
#include "node/runtime/shard/shard_internal.h"

enum {
    MARGIN_DIVISOR = 8,  /* This part of the memory is for what arrives between two measurements. */
    RELIEF_DIVISOR = 32, /* An eviction frees this part of the memory more than it must. */
};

static uint64_t watermark_of(const struct shard *s)
{
    return atomic_load(&client_budgets_totals(node_client_budgets(s->node))->watermark);
}

static uint64_t share_bytes(const struct shard *s, unsigned shards)
{
    return memory_budget_bytes(watermark_of(s), MEMORY_SOCKETS, shards);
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
static void evict_excess(struct shard *s, uint64_t excess, void (*evict)(void *connection))
{
    uint64_t input = client_bytes(s->node, NET_INPUT), output = client_bytes(s->node, NET_OUTPUT), share = share_bytes(s, 1);
    enum net_direction direction = input >= output ? NET_INPUT : NET_OUTPUT;
    uint64_t held = direction == NET_INPUT ? input : output;
    if (held <= share) return;
    excess = u64_min(excess + s->settings->memory_total / RELIEF_DIVISOR, held - share);
    double part = (double)s->sockets.budget.held_bytes[direction] / (double)held;
    unsigned count = net_buffer_budget_evict(&s->sockets.budget, direction, (uint64_t)((double)excess * part), evict);
    publish(&s->sockets);
    if (count)
        logger_printf(s->settings->logger, LOG_WARN, s->id,
                      "node socket_buffers_full input_bytes=%llu output_bytes=%llu closed=%u", (unsigned long long)input,
                      (unsigned long long)output, count);
}

bool socket_memory_check(struct shard *s, void (*evict)(void *connection))
{
    struct net_buffer_budget *budget = &s->sockets.budget;
    budget->share_bytes = share_bytes(s, s->settings->shard_count);
    net_buffer_budget_measure(budget, shard_now_ms(s));
    publish(&s->sockets);
    uint64_t held = socket_memory_held_bytes(s->node, NET_INPUT) + socket_memory_held_bytes(s->node, NET_OUTPUT);
    uint64_t own = budget->held_bytes[NET_INPUT] + budget->held_bytes[NET_OUTPUT];
    for (unsigned i = 0; i < NET_DIRECTIONS; i++) own += atomic_load(&s->sockets.link_bytes[i]);
    memory_account_charge(memory_account_of(shard_broker(s)), USE_SOCKETS, own);
    client_memory_follow_free(s);
    uint64_t total = s->settings->memory_total, limit = total - total / MARGIN_DIVISOR;
    if (!budget->holder_count || !total) return budget->holder_count > 0;
    /* Reading the size takes several system calls, and without an alarm it is below the watermark. */
    bool needs_size = held > share_bytes(s, 1) || s->alarm_reason;
    uint64_t used = (needs_size ? process_resident_bytes() : 0) + held;
    if (used > limit) evict_excess(s, used - limit, evict);
    return true;
}
