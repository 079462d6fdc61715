/* A restart that repeats no message. The link first waits for its outstanding confirms and acknowledges them. It then waits
 * until the source has closed the connection, because a new consumer could otherwise take over messages whose
 * acknowledgements are still in flight (node/queue/machine/link_port.h). */
#include "node/sites/links/bridge/bridge_internal.h"

static void close_source(struct bridge *l);

void bridge_restart_gracefully(struct bridge *l, const char *why)
{
    if (l->restart_step != RESTART_NONE) return;
    if (!bridge_is_running(l)) {
        bridge_restart(l, why);
        return;
    }
    if (l->draining) return; /* The link is about to end. */
    l->draining = true;
    l->restart_step = RESTART_DRAINING;
    l->restart_reason = why;
    l->drain_until_ms = l->now_ms + BRIDGE_DRAIN_MS;
}

bool bridge_restart_waits(struct bridge *l)
{
    if (l->restart_step == RESTART_DRAINING && (bridge_is_drained(l) || l->now_ms >= l->drain_until_ms))
        close_source(l);
    if (l->restart_step != RESTART_CLOSING) return false;
    const struct client *source = l->ends[BRIDGE_SOURCE].client;
    return source && client_state(source) != CLIENT_CLOSED; /* The client has its own timeout. */
}

static void close_source(struct bridge *l)
{
    struct client *source = l->ends[BRIDGE_SOURCE].client;
    l->draining = false;
    l->restart_step = RESTART_CLOSING;
    bridge_restart(l, l->restart_reason);
    if (!source) return;
    client_mute(source);
    client_close(source, AMQP_REPLY_SUCCESS, "Goodbye");
}
