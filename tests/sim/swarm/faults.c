/* Injects the faults of the plan at random times. Faults overlap, and each one ends by itself. */
#include <inttypes.h>

#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/addresses.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/copies.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/swarm/shortage.h"
#include "tests/sim/swarm/swarm.h"

enum {
    STOP_TIMEOUT_MS = 3000,        /* for handing leaderships over, as in node/runtime/shard */
    REMOVED_VOTER_STAYS_MS = 5000, /* as in node/runtime/shard */
    AMBUSH_MS = 3000,              /* how long a fault waits for forwarding to be under way */
    LONG_FAILURE_MS = 12000,       /* often enough for the cluster to replace the node */
    WRONG_CLOCK_MAX_MS = 4000,
    WRONG_CLOCKS_BUDGET_MS = 16000, /* decision 24: a clock that stays wrong for 20 s after an outage is believed */
};

struct node_faults {
    bool closes_links;       /* it has been asked to stop, and its links stop first */
    uint64_t down_ms;        /* how long it stays down after its orderly stop */
    uint64_t clock_right_ms; /* when its wall clock is corrected; 0: it is right */
    uint64_t restart_ms;     /* when it is restarted, to see whether its checkpoint is sound; 0: never */
    uint64_t writes_work_ms; /* when its checkpoints can be written again; 0: they can */
    uint64_t removed_ms;     /* when its removal from the cluster became known; 0: it is a member */
};

struct faults {
    bool has_stranded; /* strand_publisher() */
    struct swarm *s;
    struct world *w;
    uint64_t next_ms, heal_ms;
    uint64_t ambush_until_ms; /* a leader is cut off as soon as it forwards messages; 0: no ambush */
    uint64_t outage_ms;       /* passes as soon as all nodes are down */
    uint8_t rolling_next;     /* the next node of a rolling restart; 0: none is under way */
    uint64_t rolling_ms;
    uint64_t wrong_clocks_ms; /* for how long any clock has been wrong in this run */
    uint8_t damaged_node;     /* on which bits have flipped last; 0: none yet */
    uint64_t wipe_ms;         /* A disk is wiped as soon after this as one can be spared. */
    bool removes_replicas;    /* an order may have removed a replica */
    struct snapshots snapshots;
    uint64_t force_ms;        /* A recovery is forced as soon after this as a survivor has everything. */
    struct config_files files;
    struct membership_changes changes;
    struct group_recreation recreation;
    struct node_faults nodes[SIM_NODES_MAX + 1];
};

static struct sim_node *member_after(const struct world *w, uint8_t node)
{
    while (++node <= w->node_count)
        if (!w->nodes[node]->removed) return w->nodes[node];
    return NULL;
}

#define FOR_NODES(n, f) for (struct sim_node * (n) = member_after((f)->w, 0); (n); (n) = member_after((f)->w, (n)->id))

struct faults *faults_create(struct swarm *s)
{
    struct faults *f = mem_zalloc(sizeof *f);
    f->s = s;
    f->w = s->w;
    return f;
}

void faults_destroy(struct faults *f)
{
    snapshots_close(&f->snapshots);
    mem_free(f);
}

static struct sim_node *any_node(struct faults *f)
{
    return swarm_any_node(f->s);
}

static uint64_t draw_end_ms(struct faults *f)
{
    return swarm_soon_ms(
        f->s, (uint64_t)DRAW(f->s->random, 100, 700, 700, 2000, random_percent(f->s->random, 30) ? 6000 : 300));
}

static void record(struct faults *f, enum fault fault)
{
    world_say(f->w, "fault: %s", plan_fault_name(fault));
    history_end(&f->s->history, history_begin(&f->s->history, EVENT_FAULT, fault));
    if (fault != FAULT_WRONG_CLOCK && fault != FAULT_WRONG_CLOCK_AT_START && fault != FAULT_FAILED_CHECKPOINT)
        history_note_health(&f->s->history, false);
}

/* --- processes --- */

static void crash(struct faults *f, struct sim_node *n, enum death how)
{
    node_die(n, how);
    n->start_at_ms = draw_end_ms(f);
    if (n->replace_failed_after_ms && random_percent(f->s->random, 50))
        n->start_at_ms += random_below(f->s->random, LONG_FAILURE_MS);
}

static void lose_zone(struct faults *f, unsigned zone)
{
    uint64_t outage_ms = (uint64_t)DRAW(f->s->random, 0, 1000, 3000);
    FOR_NODES(n, f) {
        if (plan_zone_of(&f->s->plan, n->id) != zone) continue;
        crash(f, n, DEATH_OF_MACHINE);
        n->start_at_ms += outage_ms;
    }
}

/* As in node/runtime/shard, a removed node that is running stays for a while, until the meta group no longer needs its vote. */
static bool stays_to_vote(struct faults *f, const struct sim_node *n)
{
    const struct group *meta = node_group(n, 0);
    if (!f->nodes[n->id].removed_ms) f->nodes[n->id].removed_ms = f->w->now_ms;
    return meta && group_has_voter(meta, n->member) &&
           f->w->now_ms < f->nodes[n->id].removed_ms + REMOVED_VOTER_STAYS_MS;
}

/* Real nodes refuse the connections of a node that was removed. */
static void stop_removed_nodes(struct faults *f)
{
    FOR_NODES(observer, f)
        FOR_NODES(n, f) {
            if (!observer->running || wipes_node_waits(f->s->wipes, n)) continue;
            const struct member *m = topology_member(node_topology(observer), n->member);
            bool is_gone = m->state == MEMBER_GONE && m->history.generation == n->generation;
            bool id_is_reused = f->nodes[n->id].removed_ms && m->history.generation > n->generation;
            if (!id_is_reused && (!is_gone || stays_to_vote(f, n))) continue;
            world_say(f->w, "node %u was replaced", n->id);
            n->removed = true;
            if (n->running) record(f, FAULT_KILL);
            node_die(n, DEATH_OF_PROCESS);
        }
}

static void stop_gracefully(struct faults *f, struct sim_node *n)
{
    f->nodes[n->id].closes_links = n->running && !swarm_close_links(f->s, n->id);
    if (!n->running || n->stop_at_ms || f->nodes[n->id].closes_links) return;
    world_say(f->w, "node %u is asked to stop", n->id);
    for (uint16_t i = 0; i < n->shard_count; i++) engine_stop(n->shards[i].engine);
    n->stop_at_ms = f->w->now_ms + STOP_TIMEOUT_MS;
    f->nodes[n->id].down_ms = (uint64_t)DRAW(f->s->random, 10, 200, 800);
}

static void continue_stop(struct faults *f, struct sim_node *n)
{
    bool hands_over = false;
    if (f->nodes[n->id].closes_links) stop_gracefully(f, n);
    if (!n->stop_at_ms || !node_alive(n)) return;
    for (uint16_t i = 0; i < n->shard_count; i++) hands_over |= engine_hands_over(n->shards[i].engine);
    if (hands_over && f->w->now_ms < n->stop_at_ms) return;
    node_die(n, n->hang_until_ms > f->w->now_ms ? DEATH_OF_PROCESS : DEATH_BY_REQUEST);
    n->start_at_ms = f->w->now_ms + f->nodes[n->id].down_ms;
}

static bool all_running(const struct faults *f)
{
    FOR_NODES(n, f)
        if (!n->running || n->stop_at_ms || f->nodes[n->id].closes_links) return false;
    return true;
}

static void continue_rolling_restart(struct faults *f)
{
    if (!f->rolling_next) return;
    if (!all_running(f)) f->rolling_ms = swarm_soon_ms(f->s, 200);
    if (!all_running(f) || f->w->now_ms < f->rolling_ms) return;
    record(f, FAULT_ROLLING_RESTART);
    stop_gracefully(f, f->w->nodes[f->rolling_next]);
    f->rolling_next = f->rolling_next < f->w->node_count ? f->rolling_next + 1 : 0;
}

static void continue_outage(struct faults *f)
{
    if (!f->outage_ms) return;
    bool all_down = true;
    FOR_NODES(n, f) {
        stop_gracefully(f, n);
        n->start_at_ms = NEVER;
        all_down &= !n->running;
    }
    if (!all_down) return;
    world_say(f->w, "all nodes are down for %" PRIu64 " ms", f->outage_ms);
    f->w->now_ms += f->outage_ms;
    f->s->history.now_ms = f->w->now_ms;
    f->outage_ms = 0;
    f->next_ms = swarm_soon_ms(f->s, f->s->plan.fault_gap_ms);
    FOR_NODES(n, f) n->start_at_ms = 2 + swarm_soon_ms(f->s, (uint64_t)DRAW(f->s->random, 0, 0, 300));
}

/* --- the network --- */

static void partition(struct faults *f)
{
    uint64_t side = random_u64(f->s->random);
    bool one_way = random_percent(f->s->random, 25), partial = random_percent(f->s->random, 25);
    FOR_NODES(a, f)
        FOR_NODES(b, f)
            if (side >> a->id & 1 && !(side >> b->id & 1) && (!partial || random_percent(f->s->random, 60)))
                net_cut(f->w, a->id, b->id, one_way, true);
    f->heal_ms = draw_end_ms(f);
}

/* Cuts the leader off from its followers, but only on the connections that carry its group, so it reaches other groups. */
static void isolate_leader(struct faults *f, uint32_t group)
{
    struct group_status status;
    uint8_t leader = world_leader_of(f->w, group, &status);
    if (!leader) return;
    record(f, FAULT_STALE_LEADER);
    world_say(f->w, "node %u loses its followers in group %u", leader, group);
    for (uint32_t i = 0; i < status.member_count; i++) {
        uint8_t follower = world_node_of_member(f->w, status.members[i].node);
        if (follower && follower != leader) net_cut_group(f->w, leader, follower, group);
    }
    f->heal_ms = swarm_soon_ms(f->s, 700) + 1000;
}

static void continue_ambush(struct faults *f)
{
    if (!f->ambush_until_ms) return;
    uint32_t group = 1 + (uint32_t)random_below(f->s->random, f->w->placement.group_count - 1);
    if (f->w->now_ms < f->ambush_until_ms && !health_is_forwarding(f->s, group)) return;
    f->ambush_until_ms = 0;
    isolate_leader(f, group);
}

/* --- disks and clocks --- */

static void fail_checkpoints(struct faults *f)
{
    static const char *const files[] = {".seg", ".seg", "manifest", "groups/"};
    const char *file = files[random_below(f->s->random, sizeof files / sizeof *files)];
    const struct sim_node *one = random_percent(f->s->random, 50) ? any_node(f) : NULL;
    uint64_t end_ms = draw_end_ms(f) + 1000;
    FOR_NODES(n, f) {
        if (one && n != one) continue;
        disk_refuse_growth_of(n->disk, file);
        f->nodes[n->id].writes_work_ms = end_ms;
        if (random_percent(f->s->random, 50)) f->nodes[n->id].restart_ms = end_ms + random_below(f->s->random, 3000);
    }
}

static void fill_disks(struct faults *f)
{
    const struct sim_node *one = random_percent(f->s->random, 50) ? any_node(f) : NULL;
    uint64_t left = (uint64_t)DRAW(f->s->random, 0, 4 << 10, 48 << 10), for_ms = draw_end_ms(f) - f->w->now_ms;
    FOR_NODES(n, f)
        if (!one || n == one) world_fill_disk(f->w, n->id, left, for_ms);
}

static void fail_sync(struct faults *f)
{
    static const char *const files[] = {"", ".seg", ".seg", "manifest", ".index", ".data"};
    disk_fail_next_sync_of(any_node(f)->disk, files[random_below(f->s->random, sizeof files / sizeof *files)]);
}

static void set_clock_wrong(struct faults *f, struct sim_node *n)
{
    if (f->nodes[n->id].clock_right_ms) return;
    if (exception_if("clock-corrected", f->wrong_clocks_ms + WRONG_CLOCK_MAX_MS > WRONG_CLOCKS_BUDGET_MS)) return;
    int64_t off_ms = DRAW(f->s->random, SWARM_CLOCK_ERROR_MS, SWARM_CLOCK_ERROR_MS, -SWARM_CLOCK_ERROR_MS);
    if (exception_if("clock-corrected", off_ms < 0 && f->recreation.group)) return; /* See recreation.c. */
    n->clock_off_ms = off_ms;
    f->nodes[n->id].clock_right_ms = f->w->now_ms + 1 + random_below(f->s->random, WRONG_CLOCK_MAX_MS);
    world_say(f->w, "the clock of node %u is %" PRId64 " ms off until %" PRIu64, n->id, n->clock_off_ms,
              f->nodes[n->id].clock_right_ms);
}

/* --- placement --- */

static void transfer_leaderships(struct faults *f, struct sim_node *n)
{
    for (uint32_t group = 0; group < f->w->placement.group_count && node_alive(n); group++)
        if (node_group(n, group)) group_transfer(node_group(n, group), 0, f->w->now_ms);
}

static void move_replica(struct faults *f, struct sim_node *n)
{
    uint32_t group = 1 + (uint32_t)random_below(f->s->random, f->w->placement.group_count - 1);
    uint8_t node = any_node(f)->member;
    if (!node_alive(n) || !topology_group_is_there(node_topology(n), group)) return;
    struct topology_command orders[] = {members_add_replica_command(group, node),
                                        members_remove_replica_command(group, node), members_lead_command(group, node),
                                        members_count_replicas_command(group, node % 4)};
    uint64_t choice = random_below(f->s->random, 4);
    bool removes = choice % 2;
    if (exception_if("damage-or-removal", removes && f->damaged_node)) return; /* see flip_bits() */
    f->removes_replicas |= removes;
    broker_change(node_broker(n), &orders[choice], NULL, NULL);
}

/* With two servers, damage on one and an outage of the other are two faults (docs/operate/witness.md). */
static bool is_pair(const struct faults *f)
{
    return f->s->plan.witness && f->s->plan.nodes == 3;
}

static bool pair_is_damaged(const struct faults *f)
{
    return is_pair(f) && f->damaged_node && f->damaged_node != f->s->plan.witness &&
           exception_if("damaged-pair", !bit_flips_are_gone(f->w->nodes[f->damaged_node]));
}

/* Warren finds damage only when it reads the record, so an operator who reduces the replicas can remove the last intact
 * copy (docs/operate/damage.md). A run therefore has either flipped bits or such orders. */
static void flip_bits(struct faults *f, struct sim_node *n)
{
    if (exception_if("damage-or-removal", f->removes_replicas)) return;
    if (exception_if("minority-only", !wipes_are_repaired(f->s->wipes))) return;
    if (!f->damaged_node || bit_flips_are_gone(f->w->nodes[f->damaged_node])) f->damaged_node = n->id;
    exception_if("minority-only", f->damaged_node != n->id);
    bit_flips_inject(f->s, f->w->nodes[f->damaged_node]);
}

/* Damage on one node and a wipe of another would not be a minority. */
static void continue_wipe(struct faults *f)
{
    if (f->w->now_ms < f->wipe_ms || exception_if("one-recovery", f->recreation.group)) return;
    struct sim_node *n = any_node(f);
    f->wipe_ms = swarm_soon_ms(f->s, 100);
    /* Otherwise nearly every wipe would hit the node that has just rejoined, and has no replicas yet. */
    if (!wipes_are_repaired(f->s->wipes) && !random_percent(f->s->random, 2)) return;
    if (exception_if("minority-only", !wipes_is_minority(f->s->wipes, n))) return;
    if (f->damaged_node && f->damaged_node != n->id &&
        exception_if("minority-only", !bit_flips_are_gone(f->w->nodes[f->damaged_node])))
        return;
    bool restores = f->s->plan.copies && f->damaged_node != n->id && !random_percent(f->s->random, 2);
    if (restores && !copies_prepare_restore(f->s->copies, n)) return;
    record(f, FAULT_WIPE);
    if (restores) copies_restore(f->s->copies, n);
    else wipes_inject(f->s->wipes, n);
    f->damaged_node = 0;
    f->wipe_ms = swarm_soon_ms(f->s, (uint64_t)DRAW(f->s->random, 100, 2000));
}

/* --- the administrator --- */

void faults_record(struct faults *f, enum fault fault)
{
    record(f, fault);
}

void faults_restart(struct faults *f, struct sim_node *n)
{
    if (pair_is_damaged(f)) return;
    record(f, FAULT_RESTART);
    stop_gracefully(f, n);
}

void faults_join(struct faults *f, struct sim_node *n)
{
    record(f, FAULT_JOIN);
    n->removed = false;
    f->nodes[n->id].removed_ms = 0;
    wipes_inject(f->s->wipes, n);
}

static bool lose_majority(struct faults *f)
{
    return f->s->plan.snapshots ? snapshots_restore(f->s, &f->snapshots) : forced_recovery_inject(f->s, any_node(f));
}

static void administer(struct faults *f)
{
    const bool *drawn = f->s->plan.faults;
    bool removes = drawn[FAULT_FORGET] || drawn[FAULT_LEAVE];
    if (removes || f->s->plan.replace_failed_after_ms) stop_removed_nodes(f);
    if (removes) membership_changes_tick(f->s, &f->changes);
    if (drawn[FAULT_SETTINGS]) config_files_tick(f->s, &f->files);
    addresses_tick(f->s->addresses);
    if (f->snapshots.latecomer && late_snapshot_has_joined(f->s, f->snapshots.latecomer)) f->snapshots.latecomer = NULL;
    if (!exception_if("one-recovery", f->snapshots.latecomer)) group_recreation_tick(f->s, &f->recreation);
    if (!drawn[FAULT_FORCED_RECOVERY] || f->s->phase != PHASE_LOAD) return;
    if (exception_if("one-recovery", f->recreation.group)) return;
    if (f->s->plan.snapshots) snapshots_tick(f->s, &f->snapshots);
    if (!f->force_ms || (f->w->now_ms >= f->force_ms && lose_majority(f))) f->force_ms = swarm_soon_ms(f->s, 3000);
}

const char *faults_admin_unfinished(const struct faults *f)
{
    const struct sim_node *leader = swarm_meta_leader(f->s);
    FOR_NODES(n, f)
        if (leader && !member_counts(topology_member(node_topology(leader), n->member)))
            return "a node does not finish leaving";
    if (!addresses_are_known(f->s->addresses)) return "a node does not learn a new address";
    if (f->recreation.group) return "a recreated group gets no leader";
    /* faults_restart() waits for a checkpoint to drop the files that may be damaged, and an idle group takes none. */
    if (pair_is_damaged(f)) return NULL;
    return config_files_are_applied(f->s, &f->files) ? NULL : "a setting that all files have does not take effect";
}

/* --- the schedule --- */

void faults_inject(struct faults *f, enum fault fault)
{
    struct sim_node *n = any_node(f), *other = any_node(f);
    if (fault == FAULT_BIT_FLIP && is_pair(f) &&
        exception_if("damaged-pair", !faults_are_over(f) || witness_is_degraded(f->s)))
        return;
    if (pair_is_damaged(f)) return;
    if (f->s->is_discarding &&
        exception_if("calm-discard", fault != FAULT_LEADER_TRANSFER && fault != FAULT_BROKEN_CONNECTION))
        return;
    if (fault != FAULT_STALE_LEADER && fault != FAULT_ROLLING_RESTART) record(f, fault);
    switch (fault) {
    case FAULT_KILL:
        crash(f, n, DEATH_OF_ANY);
        break;
    case FAULT_POWER_CUT:
        FOR_NODES(each, f) crash(f, each, DEATH_OF_MACHINE);
        break;
    case FAULT_RESTART:
        stop_gracefully(f, n);
        break;
    case FAULT_ROLLING_RESTART:
        if (!f->rolling_next) f->rolling_next = 1;
        break;
    case FAULT_CLUSTER_RESTART:
        f->outage_ms = 1;
        break;
    case FAULT_LONG_OUTAGE:
        f->outage_ms = (uint64_t)DRAW(f->s->random, 15000, 55000, 55000, 6 * PLAN_LONG_MS);
        break;
    case FAULT_FREEZE:
        n->paused_until_ms = draw_end_ms(f);
        break;
    case FAULT_PARTITION:
        partition(f);
        break;
    case FAULT_STALE_LEADER:
        f->ambush_until_ms = f->w->now_ms + AMBUSH_MS;
        break;
    case FAULT_BROKEN_CONNECTION:
        if (n != other) net_break(f->w, n->id, other->id);
        break;
    case FAULT_SLOW_NETWORK:
        if (n != other) net_slow(f->w, n->id, other->id, (uint32_t)DRAW(f->s->random, 30, 100), draw_end_ms(f));
        n->may_be_behind = other->may_be_behind = true;
        break;
    case FAULT_SLOW_DISK:
        n->slow_until_ms = draw_end_ms(f);
        break;
    case FAULT_HANGING_DISK:
        n->hang_until_ms = draw_end_ms(f) + 500;
        break;
    case FAULT_FULL_DISK:
        fill_disks(f);
        break;
    case FAULT_FAILED_CHECKPOINT:
        fail_checkpoints(f);
        break;
    case FAULT_FAILED_SYNC:
        fail_sync(f);
        break;
    case FAULT_WRONG_CLOCK:
        set_clock_wrong(f, n);
        break;
    case FAULT_LEADER_TRANSFER:
        transfer_leaderships(f, n);
        break;
    case FAULT_REPLICA_MOVE:
        move_replica(f, n);
        break;
    case FAULT_BIT_FLIP:
        flip_bits(f, n);
        break;
    case FAULT_ZONE_LOSS:
        lose_zone(f, plan_zone_of(&f->s->plan, n->id));
        break;
    case FAULT_ZONE_PARTITION:
        zones_partition(f->s, plan_zone_of(&f->s->plan, n->id), plan_zone_of(&f->s->plan, other->id));
        f->heal_ms = draw_end_ms(f) + (uint64_t)DRAW(f->s->random, 0, 3000);
        break;
    case FAULT_LEADER_PREFERENCE:
        zones_prefer_leaders(f->s, n);
        break;
    case FAULT_WRONG_CLOCK_AT_START:
    case FAULT_WIPE:
    case FAULT_SETTINGS:
    case FAULT_FORGET:
    case FAULT_LEAVE:
    case FAULT_JOIN:
    case FAULT_FORCED_RECOVERY:
    case FAULT_COUNT:
        break;
    }
}

void faults_isolate_briefly(struct faults *f, uint8_t node)
{
    if (pair_is_damaged(f) || exception_if("calm-discard", f->s->is_discarding)) return;
    if (f->heal_ms || f->w->node_count == 1) return;
    record(f, FAULT_PARTITION);
    FOR_NODES(other, f)
        if (other->id != node) net_cut(f->w, node, other->id, false, true);
    f->heal_ms = swarm_soon_ms(f->s, 200);
}

bool faults_leave_behind(struct faults *f, uint8_t node, uint64_t thaw_ms, uint64_t heal_ms)
{
    const bool *drawn = f->s->plan.faults;
    if (f->heal_ms || !(drawn[FAULT_FREEZE] || drawn[FAULT_STALE_LEADER])) return false;
    faults_isolate_briefly(f, node);
    if (!f->heal_ms) return false;
    record(f, FAULT_FREEZE);
    f->w->nodes[node]->paused_until_ms = thaw_ms;
    f->heal_ms = heal_ms;
    return true;
}

static void inject_any(struct faults *f)
{
    unsigned count = 0;
    enum fault drawn[FAULT_COUNT];
    for (enum fault fault = 0; fault < FAULT_SETTINGS; fault++)
        if (f->s->plan.faults[fault] && fault != FAULT_WRONG_CLOCK_AT_START && fault != FAULT_WIPE)
            drawn[count++] = fault;
    if (f->s->plan.replace_failed_after_ms && !f->s->plan.faults[FAULT_KILL]) drawn[count++] = FAULT_KILL;
    f->next_ms = swarm_soon_ms(f->s, random_percent(f->s->random, 30) ? 200 : f->s->plan.fault_gap_ms);
    if (count) faults_inject(f, drawn[random_below(f->s->random, count)]);
}

/* A node moves publishes to files only after their Raft group has been unavailable for longer than an election. */
static void strand_publisher(struct faults *f)
{
    uint8_t node = f->heal_ms || f->has_stranded ? 0 : shortage_node_of_publisher(f->s);
    if (!node || !faults_are_over(f)) return;
    faults_isolate_briefly(f, node);
    f->has_stranded = f->heal_ms != 0;
    if (f->has_stranded) f->heal_ms = swarm_soon_ms(f->s, 1500) + 5000;
}

static void tick_node(struct faults *f, struct sim_node *n)
{
    struct node_faults *state = &f->nodes[n->id];
    uint64_t now_ms = f->w->now_ms;
    if (state->restart_ms && now_ms >= state->restart_ms) {
        state->restart_ms = 0;
        record(f, FAULT_RESTART);
        stop_gracefully(f, n);
    }
    continue_stop(f, n);
    if (state->clock_right_ms && now_ms >= state->clock_right_ms) state->clock_right_ms = 0, n->clock_off_ms = 0;
    if (state->writes_work_ms && now_ms >= state->writes_work_ms)
        state->writes_work_ms = 0, disk_refuse_growth_of(n->disk, NULL);
    if (n->full_until_ms && now_ms >= n->full_until_ms) n->full_until_ms = 0, disk_set_size(n->disk, n->disk_bytes);
    if (f->s->phase != PHASE_LOAD) disk_fail_next_sync_of(n->disk, NULL);
    if (wipes_node_waits(f->s->wipes, n)) wipes_tick(f->s->wipes, n);
    if (n->running || f->outage_ms || now_ms < n->start_at_ms || wipes_node_waits(f->s->wipes, n)) return;

    bool is_restart = n->epoch > 0;
    if (is_restart && f->s->plan.faults[FAULT_WRONG_CLOCK_AT_START] && random_percent(f->s->random, 60)) {
        record(f, FAULT_WRONG_CLOCK_AT_START);
        set_clock_wrong(f, n);
    }
    disk_fail_next_sync_of(n->disk, NULL);
    sim_node_start(n);
}

void faults_tick(struct faults *f)
{
    bool injects = f->s->phase == PHASE_LOAD;
    if (!f->next_ms && injects) f->next_ms = swarm_soon_ms(f->s, f->s->plan.fault_gap_ms);
    if (injects && f->w->now_ms >= f->next_ms) inject_any(f);
    if (f->heal_ms && f->w->now_ms >= f->heal_ms) f->heal_ms = 0, world_heal(f->w);
    if (injects && f->s->plan.has_shortages) strand_publisher(f);
    administer(f);
    if (injects && f->s->plan.faults[FAULT_WIPE]) {
        if (!f->wipe_ms) f->wipe_ms = swarm_soon_ms(f->s, 1500);
        continue_wipe(f);
    }
    copies_tick(f->s->copies);
    continue_ambush(f);
    continue_rolling_restart(f);
    bool clocks_wrong = false;
    FOR_NODES(n, f) {
        tick_node(f, n);
        clocks_wrong |= n->clock_off_ms != 0;
    }
    f->wrong_clocks_ms += clocks_wrong;
    continue_outage(f);
}

bool faults_clock_was_wrong(const struct faults *f)
{
    return f->wrong_clocks_ms != 0;
}

bool faults_are_over(const struct faults *f)
{
    FOR_NODES(n, f)
        if (f->nodes[n->id].clock_right_ms || f->nodes[n->id].writes_work_ms || f->nodes[n->id].restart_ms ||
            f->nodes[n->id].closes_links)
            return false;
    return !f->rolling_next && !f->outage_ms && !f->ambush_until_ms && !f->heal_ms && f->s->history.healthy;
}
