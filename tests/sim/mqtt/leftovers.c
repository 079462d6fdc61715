#include "tests/sim/mqtt/leftovers.h"

#include "base/split.h"
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/queues/queues.h"

static bool has_stray_queue(struct queue_machine *m, const struct topology *t)
{
    struct queue_stat q;
    for (uint64_t cursor = 0; queue_machine_next(m, &cursor, &q);) {
        const struct queue_record *record = topology_queue_by_id(t, q.id);
        struct slice name = record ? record->name : (struct slice){0};
        if (split_prefix(&name, TOPOLOGY_MQTT_QUEUE_PREFIX) && !queue_parts_of(queue_find(m, q.id))->mqtt_record)
            return true;
    }
    return false;
}

const char *leftovers_find(const struct world *w, unsigned clients)
{
    unsigned sessions = 0;
    for (uint32_t group = 1; group < w->placement.group_count; group++) {
        struct group_status status;
        uint8_t leader = world_leader_of(w, group, &status);
        if (!leader) continue;
        struct queue_machine *m = node_queues(w->nodes[leader], group);
        if (has_stray_queue(m, node_topology(w->nodes[leader]))) return "the queue of an MQTT session outlives it";
        LIST_FOR(&m->mqtt->vhost_order, at) {
            LIST_FOR(&LIST_ITEM(at, struct mqtt_vhost, link)->session_order, link) {
                const struct mqtt_record *record = LIST_ITEM(link, struct mqtt_record, link);
                if (record->outbound_count) return "an MQTT session keeps the packet ID of a delivery";
                sessions++;
            }
        }
    }
    return sessions == clients ? NULL : "the number of MQTT sessions differs from that of the clients";
}
