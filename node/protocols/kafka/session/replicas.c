/* As in Kafka, a replica is listed even if its node is not among the brokers. */
#include "node/protocols/kafka/session/replicas.h"

static uint64_t bit_of(int32_t node)
{
    return UINT64_C(1) << node % MEMBERS_MAX;
}

static uint8_t leader_of(const struct kafka_session *s, uint32_t group)
{
    return s->backend->leader ? s->backend->leader(s->backend->self, group) : 0;
}

uint64_t kafka_replica_nodes(const struct kafka_session *s, uint32_t group)
{
    const struct placed *placed = topology_placed(access_topology(&s->principal), group);
    uint8_t leader = leader_of(s, group);
    uint64_t nodes = leader ? bit_of(leader) : 0;
    for (uint32_t i = 0; i < placed->count; i++) nodes |= bit_of(placed->nodes[i]);
    return nodes;
}

static uint64_t reached_among(const struct kafka_session *s, uint64_t nodes)
{
    for (uint8_t node = 1; node < MEMBERS_MAX && s->backend->reaches; node++)
        if ((nodes & bit_of(node)) && !s->backend->reaches(s->backend->self, node)) nodes &= ~bit_of(node);
    return nodes;
}

int16_t kafka_replica_count(const struct kafka_session *s, const struct queue_record *stream)
{
    const struct topology *t = access_topology(&s->principal);
    uint64_t placed = stream ? kafka_replica_nodes(s, stream->group) : 0;
    uint32_t usual = topology_usual_replicas(t), servers = topology_member_count(t) - (topology_witness(t) != 0);
    if (placed) return (int16_t)__builtin_popcountll(placed);
    return (int16_t)(usual < servers ? usual : servers);
}

const char *kafka_replicas_shortage(const struct kafka_session *s, uint32_t group, int64_t copies)
{
    if (copies <= 1) return NULL;
    uint64_t replicas = kafka_replica_nodes(s, group);
    if (copies > (__builtin_popcountll(replicas) / 2) + 1)
        return "min.insync.replicas exceeds a majority of the partition's replicas; lower it, or add replicas";
    if (copies > __builtin_popcountll(reached_among(s, replicas)))
        return "fewer replicas are reachable than min.insync.replicas demands";
    return NULL;
}

/* Tools take the first replica for the preferred leader. */
static kafka_int32s list_nodes(struct kafka_arena *arena, uint64_t nodes, int32_t leader)
{
    kafka_int32s list = {.items = kafka_arena_alloc(arena, (size_t)__builtin_popcountll(nodes), sizeof *list.items)};
    if (nodes & bit_of(leader)) list.items[list.count++] = leader;
    for (nodes &= ~bit_of(leader); nodes; nodes &= nodes - 1) list.items[list.count++] = __builtin_ctzll(nodes);
    return list;
}

void kafka_replicas_describe(const struct kafka_session *s, const struct kafka_brokers *brokers, uint32_t group,
                             uint64_t in_sync_nodes, struct kafka_arena *arena,
                             struct kafka_metadata_partition *partition)
{
    int32_t broker = kafka_brokers_choose(s, brokers, group)->node_id;
    uint64_t replicas = kafka_replica_nodes(s, group), reached = reached_among(s, replicas);
    uint64_t in_sync = in_sync_nodes ? in_sync_nodes & replicas : reached;
    /* The client may have to use a broker that has no replica, such as a load balancer. That broker stands for the
     * leader's replica, so the numbers stay true. Only a group that is not placed yet has none. */
    if (!replicas) replicas = in_sync = bit_of(broker);
    if (in_sync && !(replicas & bit_of(broker))) {
        uint64_t leader = bit_of(leader_of(s, group));
        uint64_t replaced = in_sync & leader ? leader : bit_of(__builtin_ctzll(in_sync));
        replicas = (replicas & ~replaced) | bit_of(broker);
        in_sync = (in_sync & ~replaced) | bit_of(broker);
    }
    partition->leader_id = broker;
    partition->replicas = list_nodes(arena, replicas, broker);
    partition->in_sync_replicas = list_nodes(arena, in_sync, broker);
    partition->offline_replicas = list_nodes(arena, replicas & ~(reached | in_sync | bit_of(broker)), broker);
}
