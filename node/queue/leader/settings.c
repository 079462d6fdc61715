/* Keeps the settings in a group's machine in step with the policies in the topology, and never goes back to older ones
 * (docs/internals/decisions/0026-topology-and-queue-groups.md).
 *
 * A change of a policy is answered when each leader has proposed what follows from it (node/cluster/broker/topology_spread.c).
 * A leader that was out of reach then holds the chunks of nodes that know the change until it has caught up. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/machine/topology_sync.h"
#include "node/queue/port/connections.h"
#include "replication/group/ancestry.h"
#include "router/lives.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/queue_changes.h"
#include "router/recreation.h"
#include "router/skipped_ids.h"

enum {
    SETTINGS_SLICE = 1024,   /* changed queues that a group looks at in one go */
    META_LOST_MS = 300,      /* longer than the failover after a crash */
    SETTINGS_AGAIN_MS = 3000 /* longer than a change waits for nodes (BROKER_TOPOLOGY_WAIT_MS) */
};

/* After a restart the topology begins at the meta group's last checkpoint. A group that has not acted on any
 * topology yet waits until the topology has seen this process start. */
static bool topology_is_behind(const struct host *h)
{
    const struct broker *b = h->broker;
    uint64_t acted_on = queue_machine_topology_index(h->queues);
    if (topology_awaits_upgrade(b->params.topology)) return true;
    if (acted_on) return topology_index(b->params.topology) < acted_on;
    return topology_life(b->params.topology, b->params.node, b->epoch) == LIFE_UNKNOWN;
}

static bool walk_is_due(const struct host *h)
{
    return h->settings_version != policy_version(h->broker->params.topology) || h->settings_walking;
}

bool settings_are_current(const struct host *h)
{
    return !walk_is_due(h) && !topology_is_behind(h);
}

bool settings_are_confirmed(const struct host *h)
{
    return !topology_is_behind(h) && !(h->resume_wanted && machine_is_accounting(h->queues));
}

/* --- the walk over the queues that a change concerns --- */

static bool same(const struct queue_settings *a, const struct queue_settings *b)
{
    struct buf left = {0}, right = {0};
    queue_settings_encode(&left, a);
    queue_settings_encode(&right, b);
    bool equal = slice_equal(buf_slice(&left), buf_slice(&right));
    buf_close(&left);
    buf_close(&right);
    return equal;
}

static void report_withheld_policies(struct host *h, const struct queue_record *stream)
{
    struct policy_match m;
    policy_of_queue(h->broker->params.topology, stream, &m);
    const struct policy_fallback both[] = {m.fallback, m.operator_fallback};
    for (size_t i = 0; i < sizeof both / sizeof *both; i++)
        if (both[i].item && !both[i].definition)
            broker_note(h->broker, 1,
                        "queue policy_withheld vhost=\"%.*s\" queue=\"%.*s\" policy=\"%.*s\" action=\"set the policy "
                        "again to apply it to this stream; its limits then delete messages\"",
                        (int)stream->vhost.size, (const char *)stream->vhost.data, (int)stream->name.size,
                        (const char *)stream->name.data, (int)both[i].item->name.size,
                        (const char *)both[i].item->name.data);
}

static void look_at(struct host *h, const struct queue_record *record)
{
    if (record->is_log && h->settings_again_ms) report_withheld_policies(h, record);
    const struct queue_settings *current = queue_machine_settings(h->queues, record->id); /* NULL: it is being made */
    struct command_configure configure;
    if (!queue_record_configure(h->broker->params.topology, record, &configure)) return;
    /* Settings that an earlier walk has proposed may not be applied yet, so equal ones prove nothing then. */
    if (current && same(current, &configure.settings) && !map_u64_get(&h->settings_proposed, record->id)) return;
    command_configure_encode(host_system_writer(h), &configure);
    if (h->settings_again_ms) map_u64_set(&h->settings_proposed, record->id, h);
    h->settings_unsent = true;
}

/* A first walk continues where the last one has ended. The second repeats all since the last second one. */
static void begin_walk(struct host *h, uint64_t again_ms)
{
    if (!h->settings_version) h->settings_cursor = h->settings_settled_cursor = 0;
    if (!again_ms) h->settings_cursor = h->settings_settled_cursor;
    h->settings_version = policy_version(h->broker->params.topology);
    h->settings_walking = true;
    h->settings_again_ms = again_ms;
    h->sync_wanted |= again_ms != 0;
}

void settings_sync(struct host *h, bool resume)
{
    CHECK(settings_are_current(h));
    h->sync_wanted = false;
    struct command_sync sync = {topology_index(h->broker->params.topology), resume, .links = true, .repair = true};
    sync.version_1 = sync.version_1_1 = sync.version_1_2 = true; /* Current settings imply a supported feature level. */
    sync.version_1_3 = topology_level(h->broker->params.topology) >= LEVEL_OF_VERSION_1_3;
    command_sync_encode(host_system_writer(h), &sync);
    h->settings_unsent = true;
}

/* Only a commit of the meta group proves the topology current: a node that believes it leads that group may be wrong. */
static bool may_resume(struct host *h)
{
    if (!h->resume_wanted || h->resume_ticket == TICKET_WITHHELD) return false;
    if (!h->resume_ticket) h->resume_ticket = broker_topology_ticket(h->broker);
    return broker_topology_confirmed(h->broker, h->resume_ticket);
}

/* The meta group would give these IDs to new queues, perhaps of another vhost, which must not get the old messages. */
static void release_undeclared_queues(struct host *h)
{
    struct topology_command skip = skipped_ids_command(ancestry_id_at(group_ancestry(h->group), UINT64_MAX), h->inherited_queue);
    if (h->inherited_queue) broker_change(h->broker, &skip, NULL, NULL);
    h->inherited_queue = 0;
    h->settings_unsent = true; /* No declaration may pass the skip. */
}

/* A topology that the meta group confirms is never older than one that any node has used, unless an operator has
 * recovered the meta group from a replica that was behind. Waiting would then stop the group. */
static void rewind_if_meta_group_lost_changes(struct host *h)
{
    uint64_t index = topology_index(h->broker->params.topology);
    if (index >= h->inherited_index) h->inherited_index = 0;
    if (topology_last_queue_id(h->broker->params.topology) >= h->inherited_queue) h->inherited_queue = 0;
    if ((!h->inherited_index && !h->inherited_queue) || topology_awaits_upgrade(h->broker->params.topology)) return;
    if (!h->inherited_ticket) h->inherited_ticket = broker_topology_ticket(h->broker);
    if (!broker_topology_confirmed(h->broker, h->inherited_ticket)) return;
    release_undeclared_queues(h);
    if (!h->inherited_index) return;
    broker_note(h->broker, 1,
                "queue topology_rewound group=%u from=%llu to=%llu action=\"the meta group was recovered from an "
                "older replica; check queues, bindings and policies\"",
                h->id, (unsigned long long)h->inherited_index, (unsigned long long)index);
    command_sync_encode(host_system_writer(h), &(struct command_sync){.topology_index = index, .rewind = true});
    h->inherited_index = 0;
    h->settings_version = 0;
}

/* The second walk ends the list of proposed settings, so it waits until the machine has applied them. Otherwise a walk
 * could compare a newer policy with settings that are about to be replaced, and leave a lifted limit in force. */
static bool second_walk_is_due(const struct host *h)
{
    if (!h->settings_again_ms || h->broker->now_ms < h->settings_again_ms || walk_is_due(h)) return false;
    uint64_t applied = queue_machine_topology_index(h->queues);
    return applied >= topology_policy_index(h->broker->params.topology);
}

/* Walks a slice at a time, so that a policy over many queues does not hold the shard up. */
void settings_turn(struct host *h)
{
    struct topology *t = h->broker->params.topology;
    uint64_t now_ms = h->broker->now_ms;
    const struct queue_record *record;
    rewind_if_meta_group_lost_changes(h);
    if (topology_is_behind(h)) return;
    if (h->settings_version != policy_version(t)) {
        begin_walk(h, now_ms + SETTINGS_AGAIN_MS);
    } else if (second_walk_is_due(h)) {
        begin_walk(h, 0);
    }
    for (int i = 0; i < SETTINGS_SLICE && h->settings_walking; i++) {
        record = queue_changes_next(t, h->id, &h->settings_cursor);
        h->settings_walking = record != NULL;
        if (record) look_at(h, record);
    }
    if (walk_is_due(h)) return;
    if (!h->settings_again_ms) h->settings_settled_cursor = h->settings_cursor;
    if (!h->settings_again_ms) map_u64_close(&h->settings_proposed);
    bool resume = may_resume(h);
    if (resume || h->sync_wanted) settings_sync(h, resume);
    h->resume_wanted &= !resume;
}

/* --- chunks from nodes that know a newer policy --- */

/* Returns true if the settings of the topology at `index` are proposed. */
static bool has_reached(const struct host *h, uint64_t index)
{
    /* A recreated group must learn the feature level first, or its streams would use their offsets again. */
    uint64_t acted_on = queue_machine_topology_index(h->queues);
    if (index <= acted_on && (acted_on || !recreation_of(h->broker->params.topology, h->id).id)) return true;
    return index <= topology_index(h->broker->params.topology) && settings_are_current(h) && !h->settings_unsent;
}

bool settings_hold(struct host *h, struct mail *chunk)
{
    if (!h->queues || !chunk->port || (list_empty(&h->early) && has_reached(h, chunk->chunk.policy_index)))
        return false;
    list_append(&h->early, &chunk->link);
    host_wake(h);
    return true;
}

static struct mail *first_to_release(const struct host *h)
{
    struct mail *chunk = list_empty(&h->early) ? NULL : LIST_ITEM(h->early.next, struct mail, link);
    return chunk && has_reached(h, chunk->chunk.policy_index) ? chunk : NULL;
}

void settings_release(struct host *h)
{
    for (struct mail *chunk; (chunk = first_to_release(h));) {
        list_remove(&chunk->link);
        host_take_chunk(h, chunk);
    }
}

/* --- the host's turn --- */

void settings_inherit(struct host *h)
{
    h->inherited_index = h->queues ? queue_machine_newest_index(h->queues) : 0;
    h->inherited_queue = h->queues && machine_is_accounting(h->queues) ? queue_machine_newest_queue(h->queues) : 0;
    h->inherited_ticket = 0;
    host_wake(h);
}

void settings_start(struct host *h)
{
    h->settings_version = 0;
    h->settings_unsent = h->sync_wanted = false;
    h->resume_wanted = true;
    h->resume_ticket = 0;
    settings_inherit(h);
}

static void suspend(struct host *h)
{
    if (!h->leads || !h->queues || h->resume_wanted || !machine_is_accounting(h->queues)) return;
    command_sync_encode(host_system_writer(h), &(struct command_sync){.suspend = true});
    host_system_flush(h);
    h->resume_wanted = true;
    h->resume_ticket = 0;
}

/* The command alone would come too late for the timers of its entry, and for chunks that are proposed already. */
void leaders_suspend(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        struct host *h = b->hosts[group];
        if (!h || !h->leads || !h->queues || !machine_is_accounting(h->queues)) continue;
        group_note_freeze(h->group);
        h->resume_wanted = false;
        suspend(h);
    }
}

/* A group can keep its leader through an outage of the meta group, in which clients cannot declare its queues. */
static void suspend_if_meta_group_is_lost(struct host *h)
{
    const struct leader *meta = &h->broker->leaders[0];
    if (!meta->node && h->broker->now_ms - meta->lost_ms >= META_LOST_MS) suspend(h);
}

void settings_tick(struct host *h)
{
    if (h->settings_again_ms && h->broker->now_ms >= h->settings_again_ms) host_wake(h);
    suspend_if_meta_group_is_lost(h);
}

void settings_stop(struct host *h)
{
    LIST_FOR_SAFE(&h->early, link) mail_destroy(LIST_ITEM(link, struct mail, link));
    list_init(&h->early);
    map_u64_close(&h->settings_proposed);
}

bool settings_has_work(const struct host *h)
{
    return (walk_is_due(h) && !topology_is_behind(h)) || first_to_release(h);
}

bool settings_rest(const struct host *h)
{
    if (h->inherited_index || h->inherited_queue || h->resume_wanted) return false;
    return !walk_is_due(h) && list_empty(&h->early);
}

bool leaders_settled(const struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct host *h = b->hosts[group];
        if (!h || !h->leads) continue;
        if ((walk_is_due(h) && !topology_is_behind(h)) || h->settings_unsent) return false;
        if (host_settings_are_queued(h)) return false; /* Timers would still use the old settings. */
    }
    return true;
}
