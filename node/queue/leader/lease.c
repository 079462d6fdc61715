/* x-expires below feature level 5, where the machine counts an outage as disuse. That includes the first start after an
 * upgrade. The leader does not delete a queue whose lease it has not watched from its beginning, but renews the lease
 * in the only way that older replicas know: a consumer comes and goes.
 *
 * From level 5 on, the machine restarts all leases when a term begins. It has missed that moment for the term in which
 * the level rises, so the leader of that term restarts them with a command. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/topology_sync.h"
#include "router/members.h"

void lease_begin_term(struct host *h)
{
    h->leading_since_ms = h->broker->now_ms;
    h->lease_restart_due = h->queues && !machine_is_accounting(h->queues) && queue_machine_count(h->queues);
}

bool lease_renew_if_unwatched(struct host *h, uint64_t queue)
{
    const struct queue_settings *s = queue_machine_settings(h->queues, queue);
    if (machine_is_accounting(h->queues) || !s || s->expires_ms < 0 || s->auto_delete) return false;
    if (h->broker->now_ms - h->leading_since_ms >= (uint64_t)s->expires_ms) return false;
    port_attach_briefly(h->broker, h->id, queue);
    return true;
}

void lease_restart_after_upgrade(struct host *h)
{
    if (!h->lease_restart_due) return;
    /* A node whose topology is ahead of ours may have raised the machine's level with a declaration. */
    if (topology_level(h->broker->params.topology) < LEVEL_OF_ACCOUNTING && !machine_is_accounting(h->queues)) return;
    h->lease_restart_due = false;
    command_sync_encode(host_system_writer(h), &(struct command_sync){.suspend = true});
    h->resume_wanted = true;
    h->resume_ticket = 0;
}
