#include "tests/sim/links/unparker.h"

#include "node/queue/leader/leader_internal.h"
#include "router/parking.h"

enum { LOOK_GAP_MS = 100, ATTEMPT_TIMEOUT_MS = 4000 };

static struct host *leading_host(struct swarm *cluster, uint32_t group);
static void begin_attempt(struct unparker *u, struct swarm *cluster);

void unparker_tick(struct unparker *u, struct swarm *cluster)
{
    if (!u->mover.queue) {
        if (swarm_now_ms(cluster) % LOOK_GAP_MS == 0) begin_attempt(u, cluster);
        return;
    }
    struct host *h = leading_host(cluster, u->mover.group);
    bool goes_on = h && host_term(h) == u->term && swarm_now_ms(cluster) < u->deadline_ms;
    if (goes_on && broker_move(h->broker, &u->mover) < MOVER_DONE) return;
    u->sent_on += u->mover.moved;
    u->mover.queue = 0;
}

static struct host *leading_host(struct swarm *cluster, uint32_t group)
{
    for (uint8_t node = 1; node <= cluster->w->node_count; node++) {
        const struct sim_node *n = cluster->w->nodes[node];
        if (!node_site_serves(n) || n->stop_at_ms) continue;
        struct host *h = host_of_led_group(engine_broker(n->shards[group % n->shard_count].engine), group);
        if (h) return h;
    }
    return NULL;
}

static void begin_attempt(struct unparker *u, struct swarm *cluster)
{
    const struct host *any = leading_host(cluster, 1);
    const struct queue_record *queue;
    struct queue_stat stat;
    for (uint64_t cursor = 0; any && (queue = topology_next_queue(broker_topology(any->broker), &cursor));) {
        struct host *h = parking_is_queue(queue->name) ? leading_host(cluster, queue->group) : NULL;
        if (!h || !queue_machine_stat(h->queues, queue->id, &stat) || !stat.ready) continue;
        u->mover = (struct mover){.group = queue->group, .queue = queue->id};
        u->term = host_term(h);
        u->deadline_ms = swarm_now_ms(cluster) + ATTEMPT_TIMEOUT_MS;
        return;
    }
}
