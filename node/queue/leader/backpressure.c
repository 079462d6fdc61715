/* At full load the batches of publishers wait a moment in front of their group: for consumers that are nearly as fast (lag.h),
 * and for a checkpoint that writes a backlog, since all that comes meanwhile stays in memory. */
#include "node/queue/leader/leader_internal.h"

enum {
    BATCH_COMMANDS_MIN = 16,                     /* of a chunk that may have to wait; ordinary load has fewer ... */
    BATCH_BYTES_MIN = 64 << 10,                  /* ... and less */
    CHECKPOINT_WAIT_MS = PORT_SILENCE_MS * 3 / 4 /* for one at most: then ports would begin to send again */
};

void backpressure_look(struct host *h)
{
    struct backpressure *p = &h->backpressure;
    struct lag_counts counts;
    uint64_t now_ms = h->broker->now_ms;
    if (!h->queues) return;
    queue_machine_traffic(h->queues, &counts.came, &counts.delivered);
    lag_note(&p->lag, counts, now_ms);
    if (!queue_machine_outruns_checkpoint(h->queues)) p->outrun_ms = 0;
    else if (!p->outrun_ms) p->outrun_ms = now_ms;
    p->on = lag_holds(&p->lag) || (p->outrun_ms && now_ms < p->outrun_ms + CHECKPOINT_WAIT_MS);
}

bool backpressure_has_work(const struct host *h)
{
    return h->backpressure.holding && (h->backpressure.passable || !h->backpressure.on);
}

/* Only of a client that does nothing but publish. Who has had deliveries may bring the very acks that are waited for. */
bool backpressure_holds(const struct host *h, const struct mail *chunk)
{
    struct chunk head;
    if (!h->backpressure.on || !chunk->port || port_id_node(chunk->port) == PORT_NODE_GROUP) return false;
    if (!chunk_decode(part_slice(chunk->part), &head) || head.received) return false;
    return head.count >= BATCH_COMMANDS_MIN || head.size >= BATCH_BYTES_MIN;
}
