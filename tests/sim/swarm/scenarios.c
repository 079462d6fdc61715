#include "tests/sim/swarm/scenarios.h"

#include "node/cluster/control/control_internal.h"
#include "node/cluster/control/removal_check.h"
#include "node/queue/leader/leader_internal.h"
#include "node/queue/port/port_internal.h"
#include "replication/group/group_internal.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/cancellations.h"
#include "tests/sim/swarm/full_rebuild.h"
#include "tests/sim/swarm/held_queue.h"
#include "tests/sim/swarm/jms.h"
#include "tests/sim/swarm/reverts.h"
#include "tests/sim/swarm/salvage.h"
#include "tests/sim/swarm/swarm.h"

enum { STEP_TIMEOUT_MS = 60000, SETTLE_MS = 30000, REPLACE_FAILED_AFTER_MS = 1500, SLOW_WRITE_MS = 200, NODES = 5 };

struct script {
    struct swarm *s;
    void (*tick)(struct swarm *s);
};

struct scenario {
    const char *name;
    void (*run)(const struct script *script);
    bool has_witness; /* Four servers and a witness, or else three servers. */
    bool has_old_data;
};

/* Lets time pass until the condition holds. Returns from the script if the run fails first. */
#define AWAIT(script, condition)                                                                                   \
    for (unsigned waited_ms = 0; !(condition); waited_ms++) {                                                      \
        (script)->tick((script)->s);                                                                               \
        if (waited_ms == STEP_TIMEOUT_MS) world_fail((script)->s->w, "the scenario never reaches %s", #condition); \
        if ((script)->s->w->failed) return;                                                                        \
    }

/* Returns NULL during an election. */
static struct broker *meta_leader(const struct swarm *s)
{
    struct group_status status;
    uint8_t node = world_leader_of(s->w, 0, &status);
    return node ? node_broker(s->w->nodes[node]) : NULL;
}

/* The command that creates a queue in its group is committed only after the topology has deleted the queue and the group's
 * leader has looked for deleted queues. The leader must still delete it. */
static void late_queue(const struct script *script)
{
    struct swarm *s = script->s;
    /* Every new leader looks for deleted queues, so wait until the leaders are balanced. */
    uint64_t settled_ms = swarm_now_ms(s) + SETTLE_MS;
    AWAIT(script, swarm_now_ms(s) >= settled_ms);
    AWAIT(script, meta_leader(s) && broker_settled(meta_leader(s)));
    struct broker *meta = meta_leader(s);
    const struct topology *t = meta->params.topology;
    struct topology_command command = {
        .type = TOPOLOGY_QUEUE_DECLARE, .vhost = slice_str("/"), .name = slice_str("late"), .durable = true};
    struct queue_record record = {
        .id = topology_last_queue_id(t) + 1, .group = 1, .vhost = command.vhost, .name = command.name, .durable = true};
    struct command_configure creation;
    CHECK(queue_record_configure(t, &record, &creation));
    AWAIT(script, inspector_find_leader(s, record.group));
    struct host *leader = inspector_find_leader(s, record.group)->hosts[record.group];

    /* Both commands are in one entry, so that the leader has no time to create the queue by itself. */
    command.group = record.group;
    control_propose(meta, &command);
    command.type = TOPOLOGY_QUEUE_DELETE;
    control_propose(meta, &command);
    AWAIT(script, topology_last_queue_id(t) >= record.id && !topology_queue_by_id(t, record.id));
    AWAIT(script, leader->reconciled_queue >= record.id && !leader->reconcile_wanted);

    struct queue_stat stat;
    CHECK(!queue_machine_stat(leader->queues, record.id, &stat));
    command_configure_encode(host_system_writer(leader), &creation);
    AWAIT(script, queue_machine_stat(leader->queues, record.id, &stat));
    AWAIT(script, !queue_machine_stat(leader->queues, record.id, &stat));
}

/* A half message is stored only after the group's leader has looked for those of deleted vhosts. It must still go. */
static void late_half_message(const struct script *script)
{
    enum { GROUP = 1, FORMER_VHOST_ID = 1, CHECK_AFTER_MS = 1000 };
    struct swarm *s = script->s;
    uint64_t settled_ms = swarm_now_ms(s) + SETTLE_MS;
    AWAIT(script, swarm_now_ms(s) >= settled_ms && inspector_find_leader(s, GROUP));
    struct host *leader = inspector_find_leader(s, GROUP)->hosts[GROUP];
    AWAIT(script, !leader->reconcile_wanted && !queue_machine_halves(leader->queues));

    struct buf stores = {0};
    enqueue_store_put(&stores, &(struct enqueue_store){ENQUEUE_STORE_HALF, 0, slice_str(""), FORMER_VHOST_ID});
    struct content content = {.exchange = slice_str("x"), .properties = slice_of("\0\0", 2), .body = slice_str("m")};
    struct enqueue_marks marks = {.vhost = slice_str("deleted"),
                                  .store_count = 1,
                                  .stores = buf_slice(&stores),
                                  .half = {.verb = HALF_KEEP,
                                           .user = slice_str("shop"),
                                           .id = slice_str("late"),
                                           .check_queue = slice_str("checks"),
                                           .check_after_ms = CHECK_AFTER_MS,
                                           .checks = 1}};
    struct port *port = port_open(leader->broker, GROUP, PORT_OF_CHANNEL);
    command_enqueue_marked_encode(port_write(port), 0, 0, 0, UINT64_MAX, NULL, 0, &marks, &content);
    port_close(port);
    buf_close(&stores);
    AWAIT(script, queue_machine_halves(leader->queues));
    AWAIT(script, !queue_machine_halves(leader->queues));
}

/* A new witness is admitted and fails before its first handshake. The cluster must not remove it as a failed server. */
static void new_witness(const struct script *script)
{
    struct swarm *s = script->s;
    struct sim_node *witness = s->w->nodes[s->plan.witness];
    uint8_t former = witness->member;
    AWAIT(script, wipes_is_minority(s->wipes, witness));
    wipes_inject(s->wipes, witness);
    AWAIT(script, !wipes_node_waits(s->wipes, witness));
    if (witness->running) node_die(witness, DEATH_OF_MACHINE); /* It started in this millisecond. */
    CHECK(witness->member != former);

    witness->start_at_ms = NEVER;
    uint64_t end_ms = swarm_now_ms(s) + SETTLE_MS;
    AWAIT(script, swarm_now_ms(s) >= end_ms && meta_leader(s));
    CHECK(!witness->running);
    const struct member *member = topology_member(meta_leader(s)->params.topology, witness->member);
    if (!member->witness || !member_is_current(member)) world_fail(s->w, "the new witness was taken for a server");
    witness->start_at_ms = swarm_now_ms(s);
    AWAIT(script, witness->running && wipes_are_repaired(s->wipes));
}

static void ask_to_leave(const struct sim_node *n)
{
    struct topology_command command = member_state_command(n->member, MEMBER_LEAVING);
    broker_change(node_broker(n), &command, NULL, NULL);
}

static struct group_status meta_status(const struct sim_node *n)
{
    struct group_status status = {0};
    if (node_group(n, 0)) group_status(node_group(n, 0), &status);
    return status;
}

static bool knows_of_removal(const struct sim_node *observer, const struct sim_node *n)
{
    return observer->running && topology_member(node_topology(observer), n->member)->state == MEMBER_GONE;
}

/* One of two nodes leaves. The other one loses its power while it writes the new configuration, and again as soon as the
 * removal is committed. It must still be elected. */
static void last_leaver(const struct script *script)
{
    struct swarm *s = script->s;
    struct sim_node *survivor = s->w->nodes[1];
    struct sim_node *leaver = s->w->nodes[2];
    ask_to_leave(s->w->nodes[3]);
    AWAIT(script, meta_status(survivor).member_count == 2 && !meta_status(survivor).changing);
    ask_to_leave(leaver);
    AWAIT(script, meta_status(survivor).changing || knows_of_removal(survivor, leaver));
    if (!knows_of_removal(survivor, leaver)) {
        uint64_t cut_ms = swarm_now_ms(s) + SLOW_WRITE_MS;
        survivor->hang_until_ms = cut_ms + 1;
        AWAIT(script, swarm_now_ms(s) >= cut_ms);
        node_die(survivor, DEATH_OF_MACHINE);
    }
    AWAIT(script, knows_of_removal(survivor, leaver));
    node_die(survivor, DEATH_OF_MACHINE);
    node_die(leaver, DEATH_OF_MACHINE);
    leaver->removed = true;
    AWAIT(script, meta_status(survivor).leads && meta_status(survivor).member_count == 1);
}

/* Both nodes that have a group's replicas are drained. The group must keep one leader. */
static void drained_pair(const struct script *script)
{
    struct swarm *s = script->s;
    struct group_status status;
    const uint32_t group = 1;
    struct topology_command command = members_count_replicas_command(group, 2);
    broker_change(node_broker(s->w->nodes[1]), &command, NULL, NULL);
    AWAIT(script, world_leader_of(s->w, group, &status) && status.member_count == 2 && meta_leader(s) &&
                      broker_settled(meta_leader(s)));
    const uint8_t pair[] = {status.members[0].node, status.members[1].node};
    for (size_t i = 0; i < sizeof pair; i++) {
        command = member_state_command(pair[i], MEMBER_DRAINING);
        broker_change(meta_leader(s), &command, NULL, NULL);
    }
    uint64_t term = status.term;
    uint64_t end_ms = swarm_now_ms(s) + SETTLE_MS;
    AWAIT(script, swarm_now_ms(s) >= end_ms && world_leader_of(s->w, group, &status) && meta_leader(s));
    if (status.term > term + 1) world_fail(s->w, "two drained nodes keep exchanging a leadership");
    for (size_t i = 0; i < sizeof pair; i++) {
        CHECK(topology_member(meta_leader(s)->params.topology, pair[i])->state == MEMBER_DRAINING);
        command = member_state_command(pair[i], MEMBER_IN);
        broker_change(meta_leader(s), &command, NULL, NULL);
    }
}

static bool is_recorded_on(const struct sim_node *observer, uint32_t group, const struct sim_node *n)
{
    return observer->running && custody_nodes(node_topology(observer), group) >> n->member & 1;
}

/* Before an upgrade, a group's only replica is ordered off a node that is down. That node must not be forgotten, and the
 * upgraded cluster must learn that it has the replica. */
static void old_move(const struct script *script)
{
    struct swarm *s = script->s;
    struct group_status status;
    const uint32_t group = 1;
    struct topology_command command = members_count_replicas_command(group, 1);
    AWAIT(script, cluster_level(s) && meta_leader(s) && broker_settled(meta_leader(s)));
    broker_change(node_broker(s->w->nodes[1]), &command, NULL, NULL);
    AWAIT(script, world_leader_of(s->w, group, &status) && status.member_count == 1 && meta_leader(s) &&
                      broker_settled(meta_leader(s)));
    struct sim_node *holder = s->w->nodes[status.leader];
    const struct sim_node *asked = s->w->nodes[holder->id == 1 ? 2 : 1];
    node_die(holder, DEATH_OF_PROCESS);
    holder->start_at_ms = NEVER;
    AWAIT(script, meta_leader(s));
    command = members_add_replica_command(group, asked->member);
    control_propose(meta_leader(s), &command);
    AWAIT(script, is_recorded_on(asked, group, asked) && meta_leader(s));
    command = members_remove_replica_command(group, holder->member);
    control_propose(meta_leader(s), &command);
    AWAIT(script, !is_recorded_on(asked, group, holder));

    uint64_t end_ms = swarm_now_ms(s) + REMOVAL_CHECK_MS;
    AWAIT(script, swarm_now_ms(s) >= end_ms || removal_check_poll(node_broker(asked), holder->member).is_safe);
    if (swarm_now_ms(s) < end_ms) world_fail(s->w, "the node with the only replica may be forgotten");

    for (uint8_t id = 1; id <= s->w->node_count; id++) {
        s->w->nodes[id]->level = LEVEL_NOW;
        node_die(s->w->nodes[id], DEATH_OF_PROCESS);
        s->w->nodes[id]->start_at_ms = swarm_now_ms(s);
    }
    AWAIT(script, asked->running && custody_of(node_topology(asked), group).former_nodes >> holder->member & 1);
}

/* A stopped node passes the check for being forgotten, but the command is delayed. The node returns, and a group shrinks to
 * this node and one other. The command must now be refused. */
static void late_forget(const struct script *script)
{
    struct swarm *s = script->s;
    struct group_status status;
    struct removal_verdict verdict;
    const uint32_t group = 1;
    const struct sim_node *asked = s->w->nodes[1];
    struct sim_node *stopped = s->w->nodes[2];
    AWAIT(script, meta_leader(s) && broker_settled(meta_leader(s)));
    node_die(stopped, DEATH_OF_PROCESS);
    stopped->start_at_ms = NEVER;
    AWAIT(script, (verdict = removal_check_poll(node_broker(asked), stopped->member)).may_forget);
    stopped->start_at_ms = swarm_now_ms(s);
    struct topology_command command = members_remove_replica_command(group, s->w->nodes[3]->member);
    broker_change(node_broker(asked), &command, NULL, NULL);
    AWAIT(script, world_leader_of(s->w, group, &status) && status.member_count == 2);

    command = member_state_command(stopped->member, MEMBER_GONE);
    removal_guard_attach(&verdict.guard, &command);
    broker_change(node_broker(asked), &command, NULL, NULL);
    uint64_t end_ms = swarm_now_ms(s) + REMOVAL_CHECK_MS;
    AWAIT(script, swarm_now_ms(s) >= end_ms);
    if (knows_of_removal(asked, stopped)) world_fail(s->w, "one of a group's two voters was forgotten");
}

/* A stream needs a new Raft group while a forced server is alone. The lost nodes must still be able to rejoin. */
static void stream_after_force(const struct script *script)
{
    struct swarm *s = script->s;
    struct sim_node *survivor = s->w->nodes[1];
    struct buf arguments = {0};
    AWAIT(script, forced_recovery_inject(s, survivor));
    AWAIT(script, meta_leader(s));
    amqp_table_put_string(&arguments, "x-queue-type", slice_str("stream"));
    struct topology_command command = {.type = TOPOLOGY_QUEUE_DECLARE,
                                       .vhost = slice_str("/"),
                                       .name = slice_str("new"),
                                       .durable = true,
                                       .arguments = buf_slice(&arguments)};
    broker_change(node_broker(survivor), &command, NULL, NULL);
    buf_close(&arguments);
    AWAIT(script, topology_queue(node_topology(survivor), command.vhost, command.name));
    uint32_t group = topology_queue(node_topology(survivor), command.vhost, command.name)->group;
    AWAIT(script, wipes_are_repaired(s->wipes) && inspector_find_leader(s, group));
}

static void held_queue(const struct script *script)
{
    held_queue_run(script->s, script->tick);
}

static void cancellations(const struct script *script)
{
    cancellations_run(script->s, script->tick);
}

static void jms(const struct script *script)
{
    jms_scenario_run(script->s, script->tick);
}

static void full_rebuild(const struct script *script)
{
    full_rebuild_run(script->s, script->tick);
}

static void reverts(const struct script *script)
{
    reverts_run(script->s, script->tick);
}

static void salvage(const struct script *script)
{
    salvage_scenario_run(script->s, script->tick);
}

/* Trims the followers' logs. Returns a follower that only a new checkpoint of its leader could rebuild, if that leader is
 * between two pieces of a chunk. */
static struct group *find_follower_in_pieces(const struct swarm *s)
{
    for (uint32_t group = 1; group < s->w->placement.group_count; group++) {
        struct group_status status;
        struct log_group_state log;
        uint8_t node = world_leader_of(s->w, group, &status);
        struct group *follower = node ? node_group(s->w->nodes[node == 1 ? 2 : 1], group) : NULL;
        if (!follower) continue;
        const struct group *leader = node_group(s->w->nodes[node], group);
        log_group_state(follower->params.log, group, &log);
        if (log.first_index <= leader->snapshot_index + 1) group_checkpoint(follower);
        else if (pieces_open(leader) && group_sends_pieces(leader) && !leader->checkpoint_running) return follower;
    }
    return NULL;
}

static struct repair_status repair_status_of(const struct sim_node *n, uint32_t group)
{
    struct repair_status status;
    engine_repair_status(n->shards[group % n->shard_count].engine, group, &status);
    return status;
}

/* One of two servers loses a replica during a large message. Without degraded mode, the other cannot finish that message. */
static void rebuild_in_pieces(const struct script *script)
{
    struct swarm *s = script->s;
    struct err cause;
    s->phase = PHASE_LOAD;
    AWAIT(script, find_follower_in_pieces(s));
    struct group *follower = find_follower_in_pieces(s);
    CHECK(follower);
    const struct sim_node *n = s->w->nodes[follower->params.node];
    uint32_t group = follower->params.id;
    faults_record(s->faults, FAULT_BIT_FLIP);
    err_set(&cause, ERR_CORRUPT, "the scenario breaks this replica");
    rebuild_break(follower, &cause);
    AWAIT(script, repair_status_of(n, group).counts.rebuilds || repair_status_of(n, group).counts.failures);
    if (repair_status_of(n, group).counts.failures) world_fail(s->w, "the rebuild finds no source");
}

/* The setup has run at the oldest level that peers may have. The load follows, and with it the upgrade (run.c). */
static void upgrade(const struct script *script)
{
    AWAIT(script, cluster_level(script->s) == LEVEL_OLDEST_PEER);
}

static void plan_pair_with_pieces(struct plan *plan)
{
    plan->nodes = plan->witness = 3;
    plan->forbids_degraded = true;
    plan->faults[FAULT_WIPE] = false;
    plan->replace_failed_after_ms = 0;
    plan->publish_gap_ms = 100;
    plan_resize_bodies(plan, 2000);
    plan->bounds.piece_bytes = 200;
    plan->bounds.trailing_entries = 3;
}

/* One batch of rejections has deliveries from before and after a move of their queue. The load does it all. */
static void rejections(const struct script *script)
{
    AWAIT(script, meta_leader(script->s));
}

/* The first queue dead-letters to the last one, which is read at the end. */
static void plan_rejections(struct plan *plan)
{
    enum { PUBLISH_GAP_MS = 20 };
    memset(plan->uses, 0, sizeof plan->uses);
    plan->uses[USE_DEAD_LETTERS] = plan->uses[USE_REJECTS] = plan->rejects_in_batches = true;
    plan->queue_count = plan->vhosts + 1;
    for (unsigned q = 0; q < plan->queue_count; q++)
        plan->queues[q] = (struct queue_plan){
            .vhost = q % plan->vhosts, .cache_size = NONE, .cache_ttl_ms = NONE, .arguments = settings_none(), .weight = 1};
    for (unsigned vhost = 0; vhost < plan->vhosts; vhost++) plan->fanout[vhost] = 1U << vhost;
    plan->queues[0].consumers = 1;
    plan->queues[0].arguments.dead_letter_exchange = X_DEFAULT;
    plan->queues[0].arguments.dead_letter_key = plan->vhosts;
    plan->publish_gap_ms = PUBLISH_GAP_MS;
    plan->inspects = false;
    plan->tracing = TRACING_OFF; /* A traced queue does not move. */
}

const struct scenario *scenario_find(const char *name)
{
    static const struct scenario scenarios[] = {{"late-queue", late_queue, true, false},
                                                {"late-half-message", late_half_message, false, false},
                                                {"salvage", salvage, false, false},
                                                {"new-witness", new_witness, true, false},
                                                {"last-leaver", last_leaver, false, false},
                                                {"drained-pair", drained_pair, false, false},
                                                {"late-forget", late_forget, false, false},
                                                {"stream-after-force", stream_after_force, true, false},
                                                {"old-move", old_move, false, true},
                                                {"upgrade", upgrade, false, false},
                                                {"rebuild-in-pieces", rebuild_in_pieces, true, false},
                                                {"held-queue", held_queue, false, false},
                                                {"full-rebuild", full_rebuild, true, false},
                                                {"outdated-copy", full_rebuild, false, false},
                                                {"snapshots", reverts, false, false},
                                                {"rejections", rejections, false, false},
                                                {"cancellations", cancellations, false, false},
                                                {"jms", jms, false, false}};
    for (size_t i = 0; i < sizeof scenarios / sizeof scenarios[0]; i++)
        if (!strcmp(scenarios[i].name, name)) return &scenarios[i];
    return NULL;
}

void scenario_adjust_plan(const struct scenario *scenario, struct plan *plan)
{
    if (scenario->run == salvage) {
        plan_for_salvage(plan);
        return;
    }
    plan->upgrades_under_load = scenario->run == upgrade;
    if (plan->upgrades_under_load) return;
    memset(plan->faults, 0, sizeof plan->faults);
    plan_for_many_wipes(plan);
    plan->zones = scenario->has_witness;
    plan->nodes = scenario->has_witness ? NODES : 3;
    plan->witness = scenario->has_witness ? NODES : 0;
    plan->faults[FAULT_WIPE] = scenario->has_witness;
    plan->node_id_max = 0;
    plan->has_old_data = scenario->has_old_data;
    plan->forbids_degraded = plan->copies = false;
    plan->replace_failed_after_ms = scenario->has_old_data ? 0 : REPLACE_FAILED_AFTER_MS;
    if (scenario->run == jms || scenario->run == cancellations) plan->replace_failed_after_ms = 0;
    if (scenario->run == cancellations && !plan->bounds.table_size) plan->bounds.table_size = 8; /* It scales the runs. */
    if (scenario->run == rebuild_in_pieces) plan_pair_with_pieces(plan);
    if (scenario->run == rejections) plan_rejections(plan);
    if (scenario->run == reverts) reverts_adjust_plan(plan);
    if (scenario->run == full_rebuild) full_rebuild_adjust_plan(plan, scenario->has_witness);
}

void scenario_run(const struct scenario *scenario, struct swarm *s, void (*tick)(struct swarm *s))
{
    if (!s->w->failed) scenario->run(&(struct script){s, tick});
}
