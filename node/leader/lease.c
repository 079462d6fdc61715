/* x-expires below feature level 5, where the machine counts an outage as disuse. That includes the first start after an
 * upgrade. The leader does not delete a queue whose lease it has not watched from its beginning, but renews the lease
 * in the only way that older replicas know: a consumer comes and goes. */
#include "node/leader/leader_internal.h"

bool lease_renew_if_unwatched(struct host *h, uint64_t queue)
{
    const struct queue_settings *s = queue_machine_settings(h->queues, queue);
    if (machine_is_accounting(h->queues) || !s || s->expires_ms < 0 || s->auto_delete) return false;
    if (h->broker->now_ms - h->leading_since_ms >= (uint64_t)s->expires_ms) return false;
    port_attach_briefly(h->broker, h->id, queue);
    return true;
}
