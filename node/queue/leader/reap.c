/* Tidying up, by the leader of each group: ports of nodes that are gone, queues that the topology has no more, queues
 * that the topology has but whose declarer died before the group heard of it. Each command is safe to repeat. */
#include "base/check.h"
#include "node/queue/leader/discard.h"
#include "node/queue/leader/leader_internal.h"
#include "router/cluster_settings.h"
#include "router/queue_changes.h"
#include "router/skipped_ids.h"

struct chunk_writer *host_system_writer(struct host *h)
{
    if (chunk_writer_empty(&h->system)) chunk_writer_begin(&h->system, 0, 0, 0);
    host_wake(h);
    return &h->system;
}

static bool is_down(struct broker *b, uint8_t node)
{
    if (node == b->params.node || b->io->connected(b->io->self, node)) return false;
    if (b->dead[node]) return true;
    uint64_t since = b->down_since_ms[node];
    uint64_t timeout = cluster_setting_number(b->params.topology, SETTING_NODE_TIMEOUT, b->params.node_timeout_ms);
    return since && b->now_ms - since >= timeout;
}

/* Out of reach, but not given up yet. */
static void look_at_silent(struct host *h, uint8_t node, uint32_t epoch)
{
    struct broker *b = h->broker;
    uint64_t timeout =
        cluster_setting_number(b->params.topology, SETTING_DISCONNECTED_TIMEOUT, b->params.disconnected_timeout_ms);
    struct command_node_silent silent = {.node = node,
                                         .epoch = epoch,
                                         .silent_ms = b->now_ms - b->down_since_ms[node],
                                         .timeout_ms = timeout ? timeout : UINT64_MAX};
    if (queue_machine_loses(h->queues, &silent)) command_node_silent_encode(host_system_writer(h), &silent);
}

static void look_at_node(void *arg, uint8_t node, uint32_t epoch_min, uint32_t epoch_max)
{
    struct host *h = arg;
    struct broker *b = h->broker;
    if (node == PORT_NODE_SYSTEM || node >= BROKER_NODES_MAX) return;
    uint32_t alive = node == b->params.node ? b->epoch : b->io->peer_epoch(b->io->self, node);
    if (is_down(b, node)) command_node_down_encode(host_system_writer(h), node, epoch_max);
    else if (alive && epoch_min < alive) /* its new ports may be here already */
        command_node_down_encode(host_system_writer(h), node, alive - 1);
    else if (h->queues && b->down_since_ms[node] && !b->io->connected(b->io->self, node))
        look_at_silent(h, node, epoch_max);
    else if (!alive && !b->down_since_ms[node])
        b->down_since_ms[node] = b->now_ms; /* never seen in this life: its time runs from now */
}

static void look_at_nodes(struct host *h)
{
    if (h->queues) queue_machine_nodes(h->queues, look_at_node, h);
    else meta_machine_nodes(h->meta, look_at_node, h);
}

void host_node_changed(struct host *h)
{
    if (h->leads) look_at_nodes(h);
}

struct reaping {
    struct host *host;
    bool synced;
};

static void delete_if_gone(void *arg, uint64_t queue)
{
    struct reaping *r = arg;
    struct topology *t = r->host->broker->params.topology;
    bool unheard = queue > topology_last_queue_id(t); /* this copy is behind: not declared yet, rather than deleted */
    const struct queue_record *record = topology_queue_by_id(t, queue);
    /* After a forced recovery of the meta group, the ID may belong to a new queue in another group. */
    if (unheard || (record && record->group == r->host->id) || handovers_keep_queue(r->host, queue)) return;
    if (!r->synced) settings_sync(r->host, false); /* so that no older declare creates the queue again */
    r->synced = true;
    command_delete_encode(host_system_writer(r->host), queue, 0);
}

/* Nobody has deleted a queue whose declaration the meta group has lost, so its messages stay for an export. */
static uint64_t count_nameless_messages(const struct host *h, const struct queue_stat *stat)
{
    const struct topology *t = h->broker->params.topology;
    const struct queue_record *record = topology_queue_by_id(t, stat->id);
    uint64_t messages = (uint64_t)stat->ready + stat->unacked + stat->delayed + stat->dead_letters_pending;
    if (handovers_keep_queue(h, stat->id)) return 0;
    return messages && (record ? record->group != h->id : skipped_ids_include(t, stat->id)) ? messages : 0;
}

uint64_t host_nameless_messages(const struct host *h)
{
    uint64_t messages = 0;
    struct queue_stat stat;
    CHECK(h->leads);
    if (!h->has_reported_lost_queue && !h->reconcile_wanted) return 0; /* delete_gone() has looked already. */
    for (uint64_t cursor = 0; queue_machine_next(h->queues, &cursor, &stat);) messages += count_nameless_messages(h, &stat);
    return messages;
}

bool host_delete_nameless_queues(struct host *h)
{
    struct reaping reaping = {h, false};
    struct queue_stat stat;
    CHECK(h->leads);
    if (!settings_are_current(h)) return false;
    for (uint64_t cursor = 0; queue_machine_next(h->queues, &cursor, &stat);)
        if (count_nameless_messages(h, &stat)) delete_if_gone(&reaping, stat.id);
    return true;
}

static bool keeps_lost_queue(struct host *h, const struct queue_stat *stat)
{
    if (!count_nameless_messages(h, stat)) return false;
    if (!h->has_reported_lost_queue)
        broker_note(h->broker, 1,
                    "queue kept_without_name group=%u action=\"the cluster has lost the declaration of a queue "
                    "with messages; see docs/reference/nodes.md#lost-nodes-that-return\"",
                    h->id);
    h->has_reported_lost_queue = true;
    return true;
}

/* Queues and tombstones of the machine that the topology has deleted. */
static void delete_gone(struct host *h)
{
    struct reaping reaping = {h, false};
    uint64_t cursor = 0;
    struct queue_stat stat;
    while (queue_machine_next(h->queues, &cursor, &stat))
        if (!keeps_lost_queue(h, &stat)) delete_if_gone(&reaping, stat.id);
    queue_machine_tombstones(h->queues, delete_if_gone, &reaping);
}

void reap_configure_missing(struct host *h)
{
    struct topology *t = h->broker->params.topology;
    uint64_t cursor = 0;
    const struct queue_record *record;
    struct queue_stat stat;
    while ((record = queue_changes_next(t, h->id, &cursor))) {
        if (queue_machine_stat(h->queues, record->id, &stat)) continue;
        struct command_configure configure;
        if (queue_record_configure(t, record, &configure)) command_configure_encode(host_system_writer(h), &configure);
    }
}

void reap_unused(struct host *h)
{
    effects_clear(&h->answers);
    queue_machine_unused(h->queues, &h->answers);
    carry_effects(h, &h->answers);
    effects_clear(&h->answers);
}

void leaders_look_for_deleted(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct host *h = b->hosts[group];
        if (!h || !h->leads || h->reconcile_wanted) continue;
        h->reconcile_wanted = true;
        h->reconcile_at_ms = b->now_ms + BROKER_RECONCILE_MS;
    }
}

/* If commits stall, a queue can be created after the topology has deleted it and the leader has looked for it. */
static void look_for_late_queues(struct host *h)
{
    uint64_t lowest = queue_machine_take_lowest_new(h->queues);
    if (!lowest || lowest > h->reconciled_queue || h->reconcile_wanted) return;
    h->reconcile_wanted = true;
    h->reconcile_at_ms = h->broker->now_ms + BROKER_RECONCILE_MS;
}

void host_tick(struct host *h)
{
    if (h->queues) reads_tick(h);
    if (!h->leads) return;
    look_at_nodes(h);
    dead_letter_tick(h);
    if (!h->queues) return;
    host_update_in_sync(h);
    host_set_aside(h);
    load_retry(h);
    cleaner_tick(h);
    forward_tick(h);
    handovers_wake(h);
    settings_tick(h);
    look_for_late_queues(h);
    if (!h->reconcile_wanted || h->broker->now_ms < h->reconcile_at_ms || !settings_are_current(h)) return;
    h->reconcile_wanted = false;
    delete_gone(h);
    h->reconciled_queue = topology_last_queue_id(h->broker->params.topology);
    forget_deleted_owners(h);
    if (!h->configure_wanted) return;
    h->configure_wanted = false;
    reap_configure_missing(h);
}
