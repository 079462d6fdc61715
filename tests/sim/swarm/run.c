/* One swarm run: sets the cluster up, applies load and faults, drains every queue, and lets the model judge. */
#include <inttypes.h>

#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/kafka/workload.h"
#include "tests/sim/mqtt/fleet.h"
#include "tests/sim/swarm/catch_up.h"
#include "tests/sim/swarm/copies.h"
#include "tests/sim/swarm/handovers.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/swarm/loans.h"
#include "tests/sim/swarm/model.h"
#include "tests/sim/swarm/jms.h"
#include "tests/sim/swarm/new_bindings.h"
#include "tests/sim/swarm/parking.h"
#include "tests/sim/swarm/quota.h"
#include "tests/sim/swarm/retry_loop.h"
#include "tests/sim/swarm/scenarios.h"
#include "tests/sim/swarm/service.h"
#include "tests/sim/swarm/shortage.h"
#include "tests/sim/swarm/sick_node.h"
#include "tests/sim/swarm/swarm.h"
#include "tests/sim/swarm/transfers.h"

enum {
    HEALTH_CHECK_MS = 100,
    QUIET_CHECKS = 5,  /* a phase is over when it has looked finished so many times in a row */
    STALL_MS = 150000, /* longer than any retry of the broker */
    LONG_IDLE_MS = 24000,
    DRAIN_MAX_MS = 1500000,
    ZONES_PERCENT = 15, /* of the seeds */
};

/* --- hooks --- */

void swarm_turn_end(struct swarm *s, const struct sim_shard *shard)
{
    clients_turn_end(s, shard);
}

void swarm_node_gone(struct swarm *s, uint8_t node)
{
    history_note_health(&s->history, false);
    clients_node_gone(s, node);
}

void swarm_note_forced(struct swarm *s, uint64_t groups)
{
    fleet_note_fork(s->fleet, (struct cut_time){s->w->now_ms, s->w->now_ms});
    workload_note_forced(s->kafka, groups);
}

bool swarm_close_links(struct swarm *s, uint8_t node)
{
    (void)s, (void)node; /* a single cluster has none */
    return true;
}

/* --- setting up --- */

static void create_stream_clients(struct world *w)
{
    w->log_client_count = SIM_LOG_CLIENTS;
    for (unsigned i = 0; i < SIM_LOGS; i++) w->log_books[i] = log_book_create(w, i);
    for (unsigned i = 0; i < w->log_client_count; i++) w->log_clients[i] = log_client_create(w, i);
}

static void destroy(struct swarm *s)
{
    struct world *w = s->w;
    for (unsigned i = 0; i < w->log_client_count; i++) log_client_destroy(w->log_clients[i]);
    for (unsigned i = 0; i < SIM_LOGS && w->log_client_count; i++) log_book_destroy(w->log_books[i]);
    w->log_client_count = 0;
    clients_stop(s);
    for (uint8_t node = 1; node <= w->node_count; node++) node_destroy(w->nodes[node]);
    clients_destroy(s);
    cluster_close(s);
    mem_free(s->loans);
    mem_free(s);
}

/* --- running --- */

static void tick(struct swarm *s)
{
    struct world *w = s->w;
    s->history.now_ms = ++w->now_ms;
    faults_tick(s->faults);
    if (w->failed) return;
    net_tick(w);
    if (copies_suspect_rollback(w)) workload_allow_gaps(s->kafka);
    swarm_quota_tick(s);
    shortage_check_blocks(s);
    if (s->phase != PHASE_SETUP || cluster_level(s) >= LEVEL_OLDEST_PEER) clients_tick(s);
    for (uint8_t node = 1; node <= w->node_count && !w->failed; node++) node_tick(w->nodes[node]);
    catch_up_tick(s);
    if (w->now_ms % HEALTH_CHECK_MS) return;
    health_check(s);
    sim_loans_count(s->loans, w);
    wipes_check_floors(s->wipes);
}

/* A phase may take long, as long as deliveries show progress or a disk or a leader works off its queue. */
static void finish_phase(struct swarm *s, enum swarm_phase phase)
{
    uint64_t deliveries = s->history.delivery_count, waiting = 0;
    unsigned quiet = 0;
    s->phase = phase;
    world_say(s->w, "phase %d begins", phase);
    for (uint64_t ms = 0, progress_ms = 0; !s->w->failed && quiet < QUIET_CHECKS; ms++) {
        tick(s);
        if (s->w->now_ms % HEALTH_CHECK_MS || s->w->failed) continue;
        const char *reason = health_unfinished(s);
        if (!reason) reason = clients_unfinished(s);
        if (!reason) reason = shortage_unfinished(s);
        quiet = reason ? 0 : quiet + 1;
        if (deliveries != s->history.delivery_count)
            deliveries = s->history.delivery_count, progress_ms = ms, quiet = 0;
        uint64_t waiting_before = waiting;
        waiting = health_waiting_chunks(s);
        if (health_disk_is_behind(s) || health_is_cleaning(s) || waiting < waiting_before) progress_ms = ms;
        if (reason && (ms > progress_ms + STALL_MS || ms > DRAIN_MAX_MS)) world_fail(s->w, "%s", reason);
    }
}

/* The level rises in the middle of the load. The plan's faults provide the restarts. */
static void upgrade_nodes(struct world *w, uint64_t load_ms)
{
    for (uint8_t id = 1; id <= w->node_count; id++)
        if (load_ms == w->options.run_ms / 2 * id / w->node_count)
            w->nodes[id]->level = w->nodes[id]->membership.level = LEVEL_NOW;
}

static void apply_load(struct swarm *s)
{
    struct world *w = s->w;
    s->phase = PHASE_LOAD;
    if (s->plan.uses[USE_STREAM_PROTOCOL]) create_stream_clients(w);
    for (uint64_t ms = 0; ms < w->options.run_ms && !w->failed; ms++) {
        if (s->plan.upgrades_under_load) upgrade_nodes(w, ms);
        tick(s);
    }
    for (unsigned done = 0; done < w->options.wipes && !w->failed; done++)
        for (uint64_t ms = 0; wipes_count_rejoined(s->wipes) <= done && !w->failed; ms++) {
            tick(s);
            if (ms == DRAIN_MAX_MS) world_fail(w, "no wiped node rejoins after the first %u", done);
        }
    for (unsigned i = 0; i < w->log_client_count; i++) log_client_finish(w->log_clients[i]);
}

/* The backlog is largest now, so a restart has most to lose. Downtime is counted only some time after it. */
static void idle(struct swarm *s)
{
    s->phase = PHASE_IDLE;
    if (s->plan.faults[FAULT_CLUSTER_RESTART] && random_percent(s->random, 60)) {
        for (uint64_t ms = random_below(s->random, 3000); ms && !s->w->failed; ms--) tick(s);
        faults_inject(s->faults, FAULT_CLUSTER_RESTART);
    }
    if (!s->plan.faults[FAULT_LONG_OUTAGE] || random_percent(s->random, 40)) return;
    for (unsigned ms = 0; ms < LONG_IDLE_MS && !s->w->failed; ms++) tick(s);
}

static void judge(struct swarm *s, struct tally *tally, struct finding *finding)
{
    for (unsigned i = 0; i < SIM_LOGS && s->w->log_client_count; i++) log_book_judge(s->w->log_books[i]);
    if (!model_check_losses(&s->history, tally, finding) || !model_check_origins(&s->history, finding) ||
        !model_check_order(&s->history, finding) || !model_check_dispatch(&s->history, finding) ||
        !model_check_dead_letters(&s->history, finding) ||
        !model_check_rates(&s->history, finding) || !fleet_judge(s->fleet, finding) ||
        !transfers_judge(s->transfers, finding) || !model_check_traces(s, tick, finding))
        world_fail(s->w, "%s", finding->text);
}

static void draw_plan(struct plan *plan, const struct sim_options *options)
{
    plan_draw(plan, options->seed);
    if (options->wipes) plan_for_many_wipes(plan);
    if (options->mqtt) plan_for_mqtt(plan);
    plan_draw_zones(plan, options->witness ? 100 : options->wipes ? 0 : ZONES_PERCENT);
    bool has_script = options->scenario && strcmp(options->scenario, "upgrade") != 0;
    bool is_free = !exception_if("scripted-run", options->wipes || has_script);
    bool is_plain = is_free && !exception_if("mqtt-or-kafka-run", options->mqtt || options->kafka);
    bool has_quotas = is_free && !exception_if("mqtt-or-witness-run", options->mqtt || options->witness);
    if (is_free) {
        plan_draw_administration(plan);
        plan_draw_clients(plan);
        plan_draw_fair_keys(plan);
        plan_draw_selectors(plan);
    }
    plan->copies = plan->nodes > 1 && options->seed % 11 < (plan->faults[FAULT_WIPE] ? 7 : 3);
    plan_draw_recoveries(plan, is_free);
    if (has_quotas) plan_draw_discards(plan);
    if (is_free) plan_draw_limits(plan);
    if (has_quotas) plan_draw_quota(plan);
    if (is_free) plan_draw_shortages(plan);
    if (is_plain) plan_draw_small_disks(plan);
    if (is_plain) plan_draw_postponed_removals(plan);
    if (!options->scenario) plan_draw_address_changes(plan);
    if (plan->transactions && is_plain) plan_add_transfers(plan);
    if (is_plain) plan_draw_jms(plan);
    if (options->scenario) scenario_adjust_plan(scenario_find(options->scenario), plan);
}

void swarm_print_plan(const struct sim_options *options, FILE *out)
{
    struct plan plan;
    draw_plan(&plan, options);
    plan_print(&plan, out);
}

static struct swarm *create(const struct sim_options *options)
{
    struct swarm *s = mem_zalloc(sizeof *s);
    draw_plan(&s->plan, options);
    s->loans = mem_zalloc(sizeof *s->loans);
    cluster_open(s, options);
    clients_create(s);
    s->faults = faults_create(s);
    return s;
}

bool swarm_run(const struct sim_options *options, char *text, size_t text_size)
{
    struct swarm *s = create(options);
    struct world *w = s->w;
    struct finding finding = {0};
    struct tally tally = {0};
    if (!s->plan.has_old_data) finish_phase(s, PHASE_SETUP);
    if (options->scenario) scenario_run(scenario_find(options->scenario), s, tick);
    if (s->plan.has_old_data) finish_phase(s, PHASE_SETUP);
    apply_load(s);
    idle(s);
    finish_phase(s, PHASE_DRAIN);
    health_mark_logs(s); /* A stream is read from the replica on the reader's node, so each must be complete. */
    if (health_replica_lags(s)) finish_phase(s, PHASE_DRAIN);
    finish_phase(s, PHASE_READ);
    if (!w->failed) judge(s, &tally, &finding);
    if (!w->failed) jms_judge(s->jms);
    bool was_changed = s->address_changes + s->snapshot_restores + s->returned_nodes > 0;
    if (!w->failed && was_changed) service_check(s, tick);
    if (!w->failed && s->plan.disk_spare_bytes) retry_loop_run(s, tick);
    if (!w->failed) sim_loans_check_space(s, tick);
    if (!w->failed && !options->scenario && cluster_level(s) >= LEVEL_OF_VERSION_1_3) {
        sick_node_check(s, tick);
        if (!w->failed) new_bindings_check(s, tick);
    }
    if (!w->failed) zones_check_survival(s);

    bool passed = !w->failed;
    if (passed)
        snprintf(text, text_size, "%u nodes, %u faults, %u rejoins, %u messages confirmed, %u received, %u excused",
                 s->plan.nodes, history_count_faults(&s->history, 0, NEVER), wipes_count_rejoined(s->wipes),
                 tally.confirmed, tally.received, tally.excused);
    else snprintf(text, text_size, "%s", w->why);
    if (passed && s->plan.witness)
        snprintf(text + strlen(text), text_size - strlen(text), "; %u entries with all copies, %u in degraded mode",
                 s->full_confirms, s->degraded_confirms);
    if (passed && s->plan.disk_spare_bytes)
        snprintf(text + strlen(text), text_size - strlen(text), "; %u disk alarms", (unsigned)w->alarms);
    if (passed && was_changed)
        snprintf(text + strlen(text), text_size - strlen(text),
                 "; %u address changes, %u snapshot restores (%u late), %u lost nodes returned", s->address_changes,
                 s->snapshot_restores, s->late_snapshots, s->returned_nodes);
    if (passed) sim_loans_summarize(s->loans, text, text_size);
    if (passed) sim_handovers_summarize(s, text, text_size);
    if (passed) parking_client_summarize(s->parking, text, text_size);
    if (passed) transfers_summarize(s->transfers, text, text_size);
    if (passed) fleet_summarize(s->fleet, text, text_size);
    if (passed) workload_summarize(s->kafka, text, text_size);
    if (!passed) fleet_print(s->fleet, stdout);
    if (!passed) health_print(s, stdout);
    if (finding.other) history_print_message(finding.other, stdout);
    if (!passed) history_print(&s->history, finding.message, stdout);
    destroy(s);
    return passed;
}
