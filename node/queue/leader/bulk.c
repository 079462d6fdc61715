/* Large deliveries to another node take a second way on the link, so that confirms and small deliveries of the same group pass
 * them. All that one port hears stays in order: it follows its large delivery on that way until the way is empty. */
#include "node/queue/leader/leader_internal.h"

static uint64_t waiting_on_link(const struct host *h, uint8_t node, uint64_t way)
{
    return h->broker->io->queued_large(h->broker->io->self, node, way);
}

bool bulk_is_large(const struct broker *b, uint64_t bytes)
{
    return bytes > (b->params.bulk_bytes ? b->params.bulk_bytes : BULK_BYTES);
}

uint64_t bulk_queued(const struct host *h, uint8_t node)
{
    return waiting_on_link(h, node, mail_bulk_way(h->id));
}

bool bulk_has_port(struct host *h, uint8_t node, uint64_t port)
{
    struct bulk *bulk = h->bulks ? &h->bulks[node] : NULL;
    if (!bulk || !bulk->ports.count || !map_u64_get(&bulk->ports, port)) return false;
    if (bulk->outbox || bulk_queued(h, node)) return true;
    map_u64_close(&bulk->ports);
    return false;
}

bool bulk_add_port(struct host *h, uint8_t node, uint64_t port)
{
    /* No frame passes an earlier small one. But a large one of the usual way may be passed, and may be for this port. */
    if (waiting_on_link(h, node, h->id)) return false;
    if (!h->bulks) h->bulks = mem_zalloc(BROKER_NODES_MAX * sizeof *h->bulks);
    struct bulk *bulk = &h->bulks[node];
    if (!bulk->outbox && !bulk_queued(h, node)) map_u64_close(&bulk->ports);
    map_u64_set(&bulk->ports, port, bulk);
    return true;
}

void bulk_forget_port(struct host *h, uint8_t node, uint64_t port)
{
    map_u64_remove(&h->bulks[node].ports, port);
}

void bulk_close(struct host *h)
{
    for (unsigned node = 0; h->bulks && node < BROKER_NODES_MAX; node++) map_u64_close(&h->bulks[node].ports);
    mem_free(h->bulks);
}
