/* A group's leader tells the topology when its replicas have left their former nodes, and when its deleted queues have
 * forwarded their last message (router/custody.h). */
#include "node/cluster/control/control_internal.h"
#include "node/queue/leader/move.h"
#include "node/queue/machine/replay.h"
#include "router/custody.h"

static uint64_t count_stored(const struct ledger_counts *ledger)
{
    uint64_t stored = ledger->accepted;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) stored -= ledger->removed[reason];
    return stored;
}

/* Returns whether every message in the group belongs to a queue that still exists. */
static bool is_drained(const struct topology *t, const struct queue_machine *machine)
{
    struct ledger_counts ledger;
    struct queue_stat queue;
    uint64_t in_queues = queue_machine_counted_copies(machine);
    for (uint64_t cursor = 0; queue_machine_next(machine, &cursor, &queue);) {
        if (!topology_queue_by_id(t, queue.id)) return false;
        in_queues += count_stored(&queue.ledger);
    }
    queue_machine_ledger(machine, &ledger);
    return count_stored(&ledger) == in_queues;
}

static void on_reported(void *arg)
{
    *(struct custody_report *)arg = (struct custody_report){0};
}

void custody_report_tick(struct broker *b, uint32_t group, struct custody_report *report)
{
    const struct topology *t = b->params.topology;
    const struct host *host = b->hosts[group];
    struct custody custody = custody_of(t, group);
    struct group_status status;
    if (custody_overlooks_forwarding(t, group) && queue_machine_replays(host_queues(host)))
        broker_announce_forwarding(b, group, &report->announce_ms);
    /* A group that was given up can return with messages, and is then protected again. */
    bool counts_as_empty = !custody_holds_messages(t, group);
    if (report->is_sent || !custody_is_recorded(t)) return;
    group_status(host_group(host), &status);
    uint64_t recorded = custody_nodes(t, group);
    uint64_t members = group_status_nodes(&status, false) & (recorded | ~b->witnesses);
    bool has_unrecorded = group && members & ~recorded; /* A move began before the upgrade. */
    if (!custody.former_nodes && !custody.deleted_queues && !counts_as_empty && !has_unrecorded) return;
    bool has_drained = !topology_group_is_usual(t, group) && is_drained(t, host_queues(host));
    bool has_news = (has_drained ? custody.deleted_queues != 0 : counts_as_empty) ||
                    (custody.former_nodes & ~members) || has_unrecorded;
    if (!has_news || report->version != custody.version) *report = (struct custody_report){.version = custody.version};
    if (!has_news || !group_prove_quorum(host_group(host), &report->proof, b->now_ms)) return;
    struct topology_command command = custody_confirm_command(group, custody.version, members, has_drained);
    report->is_sent = true;
    question_housekeeping_then(b, &command, on_reported, report);
}
