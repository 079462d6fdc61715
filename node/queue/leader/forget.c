/* Finds delayed messages, half messages and histories whose exchange or vhost has been deleted, and the offsets of
 * Kafka's consumer groups whose stream has been deleted.
 *
 * IDs only rise, so every exchange with a lower ID than the one that has the name now is deleted. That holds in any copy
 * of the topology, however far behind it is. The exception is a skipped ID, whose declaration was lost with a history. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/kafka_groups.h"
#include "node/queue/machine/topology_sync.h"
#include "router/registry.h"
#include "router/skipped_ids.h"

enum owned { OWNED_DELAYED, OWNED_HALF, OWNED_OTHER };

/* Returns true if the owner is deleted. */
static bool forget_if_deleted(struct host *h, struct slice vhost, struct slice exchange, uint64_t id, enum owned owned)
{
    struct command_forget c = {.vhost = vhost, .exchange = exchange};
    topology_exchange_id(h->broker->params.topology, vhost, exchange, &c.below);
    topology_exchange_id(h->broker->params.topology, vhost, slice_str(""), &c.vhost_id);
    if (id >= c.below || (owned == OWNED_DELAYED && id == c.vhost_id)) return false;
    if (owned != OWNED_OTHER && skipped_ids_include_exchange(h->broker->params.topology, id)) return false;
    command_forget_encode(host_system_writer(h), &c);
    return true;
}

static void look_at_exchange(void *arg, struct slice vhost, struct slice exchange, uint64_t id, bool delayed)
{
    forget_if_deleted(arg, vhost, exchange, id, delayed ? OWNED_DELAYED : OWNED_OTHER);
}

static void look_at_half_messages(struct host *h)
{
    struct map_str forgotten = {0}; /* vhosts */
    struct half_stat half;
    for (size_t cursor = 0; queue_machine_next_half(h->queues, &cursor, &half);) {
        if (map_str_get(&forgotten, half.vhost)) continue;
        if (forget_if_deleted(h, half.vhost, slice_str(""), half.vhost_id, OWNED_HALF))
            map_str_set(&forgotten, half.vhost, h);
    }
    map_str_close(&forgotten);
}

static void look_at_kafka_offsets(struct host *h)
{
    const struct topology *t = h->broker->params.topology;
    struct buf deleted = {0};
    uint64_t stream;
    for (size_t cursor = 0; (stream = queue_machine_next_kafka_stream(h->queues, &cursor));)
        if (stream <= topology_last_queue_id(t) && !topology_queue_by_id(t, stream)) buf_put_le64(&deleted, stream);
    struct command_kafka_group c = {.op = KAFKA_GROUP_OP_FORGET_STREAMS, .data = buf_slice(&deleted)};
    if (deleted.size) command_kafka_group_encode(host_system_writer(h), &c);
    buf_close(&deleted);
}

void forget_deleted_owners(struct host *h)
{
    uint64_t registry = registry_version(h->broker->params.topology);
    queue_machine_owners(h->queues, look_at_exchange, h);
    look_at_kafka_offsets(h);
    if (registry != h->registry_seen) look_at_half_messages(h); /* Vhosts are part of the registry. */
    h->registry_seen = registry;
}
