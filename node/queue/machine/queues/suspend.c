/* How the queues follow the topology (topology_sync.h). */
#include "node/queue/machine/queues/lookahead.h"
#include "node/queue/machine/queues/private.h"
#include "node/queue/machine/streams/streams.h"

void queues_restart_leases(struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++) lease_start(m->order[i], m->now_ms);
}

void queues_suspend(struct queue_machine *m)
{
    for (size_t i = 0; i < m->queue_count; i++) m->order[i]->suspended = true;
}

/* Catches up with the removals that were suspended. Expired messages follow with the timers of the same entry. */
static void resume(struct queue_machine *m, struct queue *q, struct effects *effects)
{
    CHECK(q->suspended);
    q->suspended = false;
    lease_start(q, m->now_ms);
    drop_heads(m, q, effects);
    if (lookahead_is_limited(q)) queue_deliver(m, q, effects);
    queue_stream_apply_retention(m, q);
    queue_update_timer(m, q);
}

void queues_resume(struct queue_machine *m, struct effects *effects)
{
    CHECK(machine_has(m, SINCE_SUSPENSION));
    for (size_t i = 0; i < m->queue_count; i++) {
        owners_charge_queue(m, m->order[i]);
        if (m->order[i]->suspended && !m->order[i]->is_frozen) resume(m, m->order[i], effects);
    }
}

void queues_rewind(struct queue_machine *m)
{
    CHECK(machine_has(m, SINCE_ACCOUNTING));
    for (size_t i = 0; i < m->queue_count; i++) m->order[i]->topology_index = 0;
}

uint64_t queue_machine_newest_index(const struct queue_machine *m)
{
    uint64_t newest = m->topology_index;
    for (size_t i = 0; i < m->queue_count; i++)
        if (m->order[i]->topology_index > newest) newest = m->order[i]->topology_index;
    return newest;
}

uint64_t queue_machine_newest_queue(const struct queue_machine *m)
{
    size_t count = queue_machine_count(m);
    return count ? m->order[count - 1]->id : 0;
}
