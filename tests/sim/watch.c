/* The machines of a node's groups under watch: after each entry their invariants hold, and all replicas agree. */
#include "node/queue/machine/core/core.h"
#include "node/queue/machine/strict_limit.h"
#include "replication/group/group_internal.h"
#include "replication/log/log_internal.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/invariants/invariants.h"
#include "tests/sim/sim.h"
#include "tests/sim/swarm/hooks.h"

enum {
    UNOWNED_BYTES_MAX = 64 << 10,
    ORPHANED_BYTES_MAX = 512 << 10, /* Checkpoints and jobs keep the pages and buffers of deleted queues for a while. */
};

static void tell_applied(const struct sim_group *g, const struct entry *e)
{
    uint64_t cursor = 0;
    struct queue_stat stat;
    struct queue_machine *queues = node_queues(g->node, g->id);
    if (g->node->w->options.verbose < (g->node->w->swarm ? 2 : 1) || !queues) return;
    while (queue_machine_next(queues, &cursor, &stat))
        world_say(g->node->w, "node %u applied %u/%llu: queue %llu has %llu ready, %llu unacked, %llu delayed",
                  g->node->id, g->id, (unsigned long long)e->index, (unsigned long long)stat.id,
                  (unsigned long long)stat.ready, (unsigned long long)stat.unacked, (unsigned long long)stat.delayed);
}

/* Such a replica has ended the entry with placeholders. It applies nothing more, and is rebuilt. */
bool node_has_lost_state(const struct sim_node *n, uint32_t id)
{
    const struct group *group = node_group(n, id);
    return group && group->damage.is_broken;
}

struct unowned {
    const struct queue_machine *machine;
    const struct topology *topology;
    uint64_t bytes, orphaned_bytes;
};

static void add_unowned(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    struct unowned *u = arg;
    if (vhost.size) return;
    if (!queue) u->bytes += bytes;
    else if (!queue_machine_settings(u->machine, queue) && !topology_queue_by_id(u->topology, queue)) u->orphaned_bytes += bytes;
}

/* What the machine has allocated must belong to a queue or a vhost, or no limit would ever stop its growth. */
static void check_owners(const struct sim_group *g)
{
    const struct queue_machine *queues = g->id ? node_queues(g->node, g->id) : NULL;
    if (!queues) return;
    struct unowned unowned = {queues, node_topology(g->node)};
    queue_machine_counted_owners(queues, add_unowned, &unowned);
    if (unowned.bytes > UNOWNED_BYTES_MAX || unowned.orphaned_bytes > ORPHANED_BYTES_MAX)
        world_fail(g->node->w, "node %u group %u has %llu bytes of state without an owner, and %llu of deleted queues",
                   g->node->id, g->id, (unsigned long long)unowned.bytes, (unsigned long long)unowned.orphaned_bytes);
}

static void watched_apply(void *self, const struct entry *e, struct effects *effects)
{
    struct sim_group *g = self;
    g->inner.ops->apply(g->inner.self, e, effects);
    struct err err;
    if (exception_if("broken-replica", node_has_lost_state(g->node, g->id))) return;
    tell_applied(g, e);
    if (g->node->w->swarm) swarm_check_copies(g->node->w->swarm, g, e, effects != NULL);
    if (!g->inner.ops->check(g->inner.self, &err))
        world_fail(g->node->w, "node %u group %u after entry %llu: %s", g->node->id, g->id,
                   (unsigned long long)e->index, err.text);
    check_owners(g);
    agreement_applied(g->node->w->agreement, g->node->id, g->id, e, g->inner.ops->digest(g->inner.self));
    if (g->node->w->site_hooks) g->node->w->site_hooks->applied(g->node, g->id, e);
}

static void watched_checkpoint(void *self, struct checkpoint *c)
{
    struct sim_group *g = self;
    g->inner.ops->checkpoint(g->inner.self, c);
}

static void check_location(void *self, const struct visited_message *message)
{
    const struct sim_group *g = self;
    if (message->content.where.segment && !store_has(node_queues(g->node, g->id)->store, message->content.where))
        world_fail(g->node->w, "node %u group %u has a message in a segment that was never written", g->node->id,
                   g->id);
}

static void watched_checkpoint_done(void *self, bool durable, struct fiber *f)
{
    struct sim_group *g = self;
    g->inner.ops->checkpoint_done(g->inner.self, durable, f);
    if (!durable && g->id && g->node->running && node_queues(g->node, g->id))
        parts_visit_messages(node_queues(g->node, g->id), check_location, g);
}

static int watched_restore(void *self, struct slice manifest, struct err *err)
{
    struct sim_group *g = self;
    int code = g->inner.ops->restore(g->inner.self, manifest, err);
    struct err wrong;
    if (!code && !g->inner.ops->check(g->inner.self, &wrong))
        world_fail(g->node->w, "node %u group %u after a restore: %s", g->node->id, g->id, wrong.text);
    return code;
}

static uint64_t watched_digest(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->digest(g->inner.self);
}

static uint64_t watched_digest_slowly(void *self, struct fiber *f)
{
    struct sim_group *g = self;
    return g->inner.ops->digest_slowly(g->inner.self, f);
}

static bool watched_check(void *self, struct err *err)
{
    struct sim_group *g = self;
    return g->inner.ops->check(g->inner.self, err);
}

static uint64_t watched_deadline(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->deadline_ms(g->inner.self);
}

static const char *watched_unknown(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->unknown(g->inner.self);
}

static uint64_t watched_time(void *self)
{
    struct sim_group *g = self;
    if (g->node->w->options.bugs.wall_clock) return node_clock_ms(g->node);
    return g->inner.ops->time_ms ? g->inner.ops->time_ms(g->inner.self) : 0;
}

static bool watched_uses_wall_clock(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->uses_wall_clock && g->inner.ops->uses_wall_clock(g->inner.self);
}

static uint64_t watched_consumed_bytes(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->consumed_bytes ? g->inner.ops->consumed_bytes(g->inner.self) : 0;
}

static bool watched_prepare(void *self)
{
    struct machine inner = ((struct sim_group *)self)->inner;
    return inner.ops->prepare && inner.ops->prepare(inner.self);
}

static uint64_t watched_small_bytes(void *self)
{
    struct sim_group *g = self;
    return g->inner.ops->small_bytes ? g->inner.ops->small_bytes(g->inner.self) : 0;
}

static enum machine_listing watched_list(void *self, uint32_t segment, struct content_name *cursor, struct buf *items)
{
    struct sim_group *g = self;
    return g->inner.ops->list_contents(g->inner.self, segment, cursor, items);
}

static void watched_find(void *self, struct content_item *items, size_t count)
{
    struct sim_group *g = self;
    g->inner.ops->find_contents(g->inner.self, items, count);
}

static bool watched_shares_history(void *self, struct slice manifest)
{
    struct sim_group *g = self;
    return !g->inner.ops->shares_history || g->inner.ops->shares_history(g->inner.self, manifest);
}

static struct relocation *watched_relocate(void *self, struct slice manifest, struct delta *delta)
{
    struct sim_group *g = self;
    return g->inner.ops->relocate ? g->inner.ops->relocate(g->inner.self, manifest, delta) : NULL;
}

static const struct machine_ops watched = {.apply = watched_apply,
                                           .checkpoint = watched_checkpoint,
                                           .checkpoint_done = watched_checkpoint_done,
                                           .restore = watched_restore,
                                           .digest = watched_digest,
                                           .digest_slowly = watched_digest_slowly,
                                           .check = watched_check,
                                           .deadline_ms = watched_deadline,
                                           .unknown = watched_unknown,
                                           .time_ms = watched_time,
                                           .uses_wall_clock = watched_uses_wall_clock,
                                           .prepare = watched_prepare,
                                           .small_bytes = watched_small_bytes,
                                           .consumed_bytes = watched_consumed_bytes,
                                           .shares_history = watched_shares_history,
                                           .relocate = watched_relocate,
                                           .list_contents = watched_list,
                                           .find_contents = watched_find};

void watch_machine(struct sim_group *g, struct machine *machine)
{
    g->inner = *machine;
    *machine = (struct machine){&watched, g};
}

void watch_shard(struct sim_shard *s)
{
    const struct broker *b = engine_broker(s->engine);
    const struct log *log = engine_log(s->engine);
    /* The check visits every entry, and most turns leave the log as it is. */
    uint64_t state[] = {log->next_lsn, log->durable, log->cache_bytes};
    if (memcmp(s->checked_log, state, sizeof state) != 0) wal_check(log);
    memcpy(s->checked_log, state, sizeof state);
    ports_check(b);
    for (uint32_t id = s->id; id < b->params.group_count; id += s->node->shard_count) {
        const struct group *g = engine_group(s->engine, id);
        if (!g) continue;
        group_check(g);
        store_check(g->params.store);
    }
}
