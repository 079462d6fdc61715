/* Keeps a queue from expiring, and a half message from being abandoned, because this node has shut its clients out.
 * A half message is also kept while its status checks cannot be routed, their queue is unavailable, or the disk of
 * any node is stalled. A check and its answer may pass through every node, so it does not matter which disk that is.
 * The same applies while the leader has a damaged file, because checks are forwarded in order behind other messages.
 *
 * The leader treats such a period as a freeze of its process: it marks the entry in which the time would run out. The
 * machine then restarts the x-expires periods and repeats the last status checks (node/queue/machine/topology_sync.h). */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/quota.h"
#include "replication/store/damage.h"

enum { STALL_MAIL_VALID_MS = 3 * GROUP_IDLE_MS }; /* Even an idle node repeats its mail several times in this period. */

void leaders_note_clients(struct broker *b, bool may_connect, bool may_publish, uint64_t now_ms)
{
    if (!may_connect) b->connects_refused_ms = now_ms;
    if (!may_connect || !may_publish) b->publishes_blocked_ms = now_ms;
}

void leaders_report_stall(struct broker *b)
{
    if (!b->disk_stalled) return;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        uint8_t leader = b->leaders[group].node;
        if (shard_of_group(b, group) != b->params.shard || !leader || leader == b->params.node) continue;
        struct mail *m = mail_create(MAIL_DISK_STALLED);
        m->group = group;
        broker_send_mail(b, leader, m);
    }
}

void leaders_note_peer_stall(struct broker *b)
{
    b->peer_stalled_until_ms = b->now_ms + STALL_MAIL_VALID_MS;
}

static bool any_disk_is_stalled(const struct broker *b)
{
    return b->disk_stalled || b->now_ms < b->peer_stalled_until_ms;
}

/* Converts a past moment of the broker's clock to the machine's, which shows `machine_ms` now. 0 stands for never. */
static uint64_t in_machine_time(const struct broker *b, uint64_t machine_ms, uint64_t moment_ms)
{
    uint64_t ago_ms = b->now_ms > moment_ms ? b->now_ms - moment_ms : 0;
    return moment_ms && ago_ms < machine_ms ? machine_ms - ago_ms : 0;
}

/* Returns the later of `since_ms` and the last moment at which the group was unavailable. */
static uint64_t available_since(const struct broker *b, uint32_t group, uint64_t since_ms)
{
    const struct leader *l = &b->leaders[group];
    uint64_t available_ms = l->node ? l->outage_ended_ms : b->now_ms;
    return available_ms > since_ms ? available_ms : since_ms;
}

static uint64_t answerable_since(const void *arg, struct slice vhost, struct slice check_queue)
{
    const struct host *h = arg;
    const struct broker *b = h->broker;
    const struct queue_record *q = check_queue.data ? topology_queue(b->params.topology, vhost, check_queue) : NULL;
    uint64_t since_ms = available_since(b, 0, b->publishes_blocked_ms); /* Routing needs the meta group. */
    uint64_t over_quota_ms = quota_usage_of(b, vhost).reached_ms;
    if (over_quota_ms > since_ms) since_ms = over_quota_ms;
    if (h->damaged_ms > since_ms) since_ms = h->damaged_ms;
    if (q && q->group < b->params.group_count) since_ms = available_since(b, q->group, since_ms);
    return in_machine_time(b, group_machine_ms_at(h->group, b->now_ms), since_ms);
}

/* An alarm does not keep an unused queue, because its deletion may be what ends the alarm. */
static bool time_runs_out_unfairly(const struct host *h)
{
    const struct broker *b = h->broker;
    uint64_t now_ms = group_machine_ms_at(h->group, b->now_ms);
    /* During a stall, entries may pile up unapplied. One of them may have sent the last check an interval ago.
     * A mark suspends the group's queues, so marking every check could stop their TTLs and limits for the whole stall. */
    if (any_disk_is_stalled(b) && queue_machine_half_is_overdue(h->queues, now_ms)) return true;
    return queue_machine_expires_queue(h->queues, now_ms, in_machine_time(b, now_ms, b->connects_refused_ms)) ||
           queue_machine_abandons_half(h->queues, now_ms, answerable_since, h);
}

void leaders_note_stall(struct broker *b)
{
    if (any_disk_is_stalled(b)) b->publishes_blocked_ms = b->now_ms;
}

void leaders_guard_leases(struct broker *b, uint32_t group)
{
    struct host *h = b->hosts[group];
    if (!h || !h->leads || !h->queues) return;
    if (store_damaged_files(h->store)) h->damaged_ms = b->now_ms;
    if (h->resume_ticket == TICKET_WITHHELD) h->resume_ticket = 0;
    if (!machine_is_accounting(h->queues) || !time_runs_out_unfairly(h)) return;
    group_note_freeze(h->group);
    h->resume_wanted = true;
    h->resume_ticket = any_disk_is_stalled(b) ? TICKET_WITHHELD : 0;
    host_wake(h);
}
