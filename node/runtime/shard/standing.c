/* Whether this node is of use to its clients: a node that leads their queues may have ceased to answer it, though both
 * are up and their link is. Health checks and HAProxy's agent look at it, so clients go elsewhere. */
#include "node/runtime/shard/shard_internal.h"

void standing_second(struct shard *s)
{
    broker_search_leaders(shard_broker(s));
    uint8_t from = broker_cut_off_from(shard_broker(s));
    uint8_t before = (uint8_t)atomic_exchange_explicit(&s->cut_off_from, from, memory_order_relaxed);
    if (from == before) return;
    if (from) logger_printf(s->settings->logger, LOG_WARN, s->id, "node silent node=%u", from);
    else logger_printf(s->settings->logger, LOG_INFO, s->id, "node answers node=%u", before);
}

uint8_t node_cut_off_from_any(struct node *n)
{
    for (uint16_t id = 0; id < node_settings(n)->shard_count; id++) {
        unsigned from = atomic_load_explicit(&node_shard(n, id)->cut_off_from, memory_order_relaxed);
        if (from) return (uint8_t)from;
    }
    return 0;
}

bool node_disk_hangs_any(struct node *n)
{
    for (uint16_t id = 0; id < node_settings(n)->shard_count; id++)
        if (engine_disk_hangs_any(node_shard(n, id)->engine)) return true;
    return false;
}

uint64_t node_disk_stalls_any(struct node *n)
{
    return engine_disk_stalls_any(node_shard(n, 0)->engine);
}
