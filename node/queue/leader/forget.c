/* Finds delayed messages, half messages and histories whose exchange or vhost has been deleted.
 *
 * IDs only rise, so every exchange with a lower ID than the one that has the name now is deleted. That holds in any copy
 * of the topology, however far behind it is. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/topology_sync.h"
#include "router/registry.h"

/* Returns true if the owner is deleted. */
static bool forget_if_deleted(struct host *h, struct slice vhost, struct slice exchange, uint64_t id, bool delayed)
{
    struct command_forget c = {.vhost = vhost, .exchange = exchange};
    topology_exchange_id(h->broker->params.topology, vhost, exchange, &c.below);
    topology_exchange_id(h->broker->params.topology, vhost, slice_str(""), &c.vhost_id);
    if (id >= c.below || (delayed && id == c.vhost_id)) return false;
    command_forget_encode(host_system_writer(h), &c);
    return true;
}

static void look_at_exchange(void *arg, struct slice vhost, struct slice exchange, uint64_t id, bool delayed)
{
    forget_if_deleted(arg, vhost, exchange, id, delayed);
}

static void look_at_half_messages(struct host *h)
{
    struct map_str forgotten = {0}; /* vhosts */
    struct half_stat half;
    for (size_t cursor = 0; queue_machine_next_half(h->queues, &cursor, &half);) {
        if (map_str_get(&forgotten, half.vhost)) continue;
        if (forget_if_deleted(h, half.vhost, slice_str(""), half.vhost_id, false))
            map_str_set(&forgotten, half.vhost, h);
    }
    map_str_close(&forgotten);
}

void forget_deleted_owners(struct host *h)
{
    uint64_t registry = registry_version(h->broker->params.topology);
    queue_machine_owners(h->queues, look_at_exchange, h);
    if (registry != h->registry_seen) look_at_half_messages(h); /* Vhosts are part of the registry. */
    h->registry_seen = registry;
}
