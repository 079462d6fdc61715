/* A shard is idle when it has written nothing to its log for a while, and no link has come or gone. Then its leaders' heartbeats and
 * its broker's ticks come once a second, with all else that does: waking up is nearly all that an idle node pays for. */
#include "node/runtime/engine/engine_internal.h"

enum { IDLE_AFTER_MS = 10000 /* struct engine_params */ };

static void set_idle(struct engine *e, bool idle)
{
    if (e->idle == idle) return;
    e->idle = idle;
    broker_set_idle(e->broker, idle);
    for (uint32_t g = 0; g < e->params.placement->group_count; g++)
        if (e->groups[g].group) group_wake(e->groups[g].group);
}

void idle_end(struct engine *e)
{
    e->stirred_ms = e->now_ms;
    e->log_position = log_durable(e->log);
    set_idle(e, false);
}

void idle_turn(struct engine *e)
{
    uint64_t after_ms = e->params.idle_after_ms ? e->params.idle_after_ms : IDLE_AFTER_MS;
    if (!e->stirred_ms || e->log_position != log_durable(e->log) || !log_idle(e->log) || e->stopping || e->stall.disk.stalled)
        idle_end(e);
    else if (e->now_ms >= e->stirred_ms + after_ms) set_idle(e, true);
}
