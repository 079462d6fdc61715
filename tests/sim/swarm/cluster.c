/* Creates the cluster that a plan describes. The link simulator (../links) has several of them. */
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/fanout.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/unacked_budget.h"
#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/addresses.h"
#include "tests/sim/swarm/copies.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/swarm/swarm.h"

enum { FANOUT_EVERY = 7, FANOUT_BYTES = 8 << 10 };

enum { TINY_CLEANER_BYTES = 500, SMALL_CLEANER_BYTES = 4000, TINY_CLEANER_RUN_MAX_MS = 12000 };

void swarm_bound_broker(const struct swarm *s, struct broker *b)
{
    if (s->plan.bounds.delivery_budget_bytes) delivery_budget_set_bytes(b, s->plan.bounds.delivery_budget_bytes);
    if (s->plan.bounds.read_budget_bytes) read_budget_set_bounds(b, 0);
    uint64_t room_bytes =
        s->plan.bounds.read_budget_bytes ? s->plan.bounds.read_budget_bytes : (uint64_t)4 * s->plan.bounds.delivery_budget_bytes;
    if (exception_if("no-free-memory", room_bytes > 0)) memory_account_of(b)->simulated_room_bytes = room_bytes;
    /* With so little memory, a cleaning takes several rounds and windows. A long run would need thousands of reads,
     * which take too long on a slow disk. */
    bool is_tiny = s->plan.seed % 3 == 1 && s->w->options.run_ms <= TINY_CLEANER_RUN_MAX_MS;
    if (s->plan.seed % 3) b->params.cleaner_bytes = is_tiny ? TINY_CLEANER_BYTES : SMALL_CLEANER_BYTES;
    if (s->plan.seed % FANOUT_EVERY == 0) fanout_set_bounds(b, s->plan.body_bytes, FANOUT_BYTES);
}

void swarm_engine_params(const struct swarm *s, struct engine_params *params)
{
    const struct bounds_plan *b = &s->plan.bounds;
    params->log_file_size = b->wal_file_bytes;
    params->log_bytes_max = b->wal_bytes;
    params->checkpoint_log_bytes = b->checkpoint_bytes;
    params->checkpoint_defer_bytes = 4 * params->checkpoint_log_bytes;
    params->idle_after_ms = b->idle_after_ms;
    params->disconnected_timeout_ms = b->disconnected_timeout_ms;
    params->standby_wal_bytes = b->standby_wal_bytes;
    params->standby_staged_bytes = b->standby_staged_bytes;
    params->forbids_degraded = s->plan.forbids_degraded;
    params->queue_bounds = &s->queue_bounds;
    /* Several passes fit into a run. With the smaller steps, records and batches span more than one. */
    params->scrub.interval_ms = 1000 + s->plan.seed % 5 * 500;
    params->scrub.compare_interval_ms = 500 + s->plan.seed % 4 * 700;
    params->scrub.rate = 16 << 20;
    params->scrub.step_bytes = s->plan.seed % 7 < 2 ? 4 << 10 : 64 << 10;
}

void swarm_group_params(const struct swarm *s, struct group_params *params)
{
    params->piece_bytes = s->plan.bounds.piece_bytes;
    params->trailing_entries = s->plan.bounds.trailing_entries;
    params->unsynced_bytes = s->plan.seed % 4 == 1 ? 8 * (uint64_t)params->piece_bytes : 0;
}

/* Replicas never differ, and nobody finds damage unless bits have flipped. */
void swarm_note(struct swarm *s, uint8_t node, const char *line)
{
    witness_note_line(s, s->w->nodes[node], line);
    catch_up_note(&s->catch_ups, s->w->nodes[node], line);
    for (uint8_t id = 1; id <= s->w->node_count && strstr(line, "forwarding_overdraws"); id++)
        s->w->nodes[id]->has_disk_loan = true;
    bool is_false_damage = strstr(line, "file_damaged") && !s->plan.faults[FAULT_BIT_FLIP] && !s->plan.discards;
    if (is_false_damage || strstr(line, "state_differs"))
        world_fail(s->w, "node %u raises a false alarm: %s", node, line);
}

/* An empty node needs the limit, the reserve, what ends an alarm, and a few files of each log. */
static void give_small_disk(struct sim_node *n, const struct plan *plan)
{
    enum { LIMIT_IN_FILES = 2, FILES_PER_LOG = 4, LIMIT_MIN = 256 << 10 };
    uint64_t new_files = (plan->shards ? plan->shards : SIM_SHARDS_MAX) * plan->bounds.wal_file_bytes;
    n->disk_limit = LIMIT_MIN + LIMIT_IN_FILES * new_files;
    n->disk_bytes = 2 * n->disk_limit + FILES_PER_LOG * new_files + plan->disk_spare_bytes;
    n->checks_overdraft = true;
}

static void create_cluster(struct swarm *s)
{
    struct world *w = s->w;
    const struct plan *plan = &s->plan;
    w->options.shards = (uint16_t)plan->shards;
    w->options.replicas = true; /* the product's membership controller runs */
    w->node_count = (uint8_t)plan->nodes;
    w->placement = (struct placement){.node_count = plan->nodes,
                                      .group_count = 1 + plan->groups + SIM_SPARE_GROUPS,
                                      .spare_count = SIM_SPARE_GROUPS,
                                      .replicas = plan->replicas};
    w->session = world_session_settings();
    w->session.publish_timeout_ms = plan->bounds.publish_timeout_ms;
    s->queue_bounds = (struct queue_bounds){.forward_window = plan->bounds.table_size,
                                            .forward_bytes = plan->bounds.table_size * 1024,
                                            .half_open = plan->bounds.table_size * 4,
                                            .half_outcomes = plan->bounds.table_size,
                                            .due_per_entry = plan->bounds.table_size,
                                            .expire_pages = plan->bounds.table_size / 2,
                                            .span_pages = 2,
                                            .resident_keys = plan->bounds.table_size ? 1 : 0,
                                            .key_split_bytes = 100,
                                            .removal_step = plan_has_small_steps(plan) ? 2 : 0,
                                            .selector_matches = plan->bounds.table_size,
                                            .trace_block_bytes = plan->bounds.table_size * 200,
                                            .group_refusals = 2 * plan->bounds.table_size,
                                            .packing_slots = plan->seed % 2,
                                            .packing_backlogs = plan->seed % 2};
    w->agreement = agreement_create(w);
    net_open(w);
    for (uint8_t node = 1; node <= w->node_count; node++) {
        w->placement.nodes[node - 1] = node;
        w->nodes[node] = node_create(w, node);
        w->nodes[node]->data_id[1] = plan->site;
        w->nodes[node]->level = plan->upgrades_under_load ? LEVEL_OLDEST_PEER : LEVEL_NOW;
        if (plan->has_old_data) w->nodes[node]->level = LEVEL_BEFORE_VERSION_1;
        w->nodes[node]->witness = node == plan->witness;
        if (plan->zones) w->nodes[node]->zone = plan_zone_name(plan_zone_of(plan, node));
        w->nodes[node]->replace_failed_after_ms = plan->replace_failed_after_ms;
        w->nodes[node]->checkpoint_ms = plan->bounds.checkpoint_ms;
        if (plan->disk_spare_bytes && node != plan->witness) give_small_disk(w->nodes[node], plan);
    }
}

void cluster_open(struct swarm *s, const struct sim_options *options)
{
    struct world *w = mem_zalloc(sizeof *w);
    w->options = *options;
    w->swarm = s;
    w->random.state = random_u64(&(struct random){~options->seed});
    w->now_ms = 1000;
    s->w = w;
    s->random = &w->random;
    list_init(&s->connections);
    history_init(&s->history, &s->plan);
    s->history.now_ms = w->now_ms;
    create_cluster(s);
    s->copies = copies_create(s);
    s->addresses = addresses_create(s);
    s->wipes = wipes_create(s);
}

void cluster_close(struct swarm *s)
{
    struct world *w = s->w;
    faults_destroy(s->faults);
    wipes_destroy(s->wipes);
    copies_destroy(s->copies);
    addresses_destroy(s->addresses);
    catch_up_close(&s->catch_ups);
    net_close(w);
    agreement_destroy(w->agreement);
    leaders_close(&w->leaders);
    history_close(&s->history);
    mem_free(w);
}

uint16_t cluster_level(const struct swarm *s)
{
    uint16_t level = LEVEL_NOW;
    for (uint8_t node = 1; node <= s->w->node_count; node++) {
        const struct sim_node *n = s->w->nodes[node];
        uint16_t known = n->running ? topology_level(node_topology(n)) : 0;
        if (!n->removed && known < level) level = known;
    }
    return level;
}
