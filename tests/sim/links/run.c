/* The phases of a run. With sites.c, this file implements swarm/hooks.h in place of swarm/run.c. */
#include "tests/sim/links/run.h"

#include <inttypes.h>

#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/swarm/hooks.h"

enum { CRAWL_STALL_MS = 450000, PHASE_MAX_MS = 1500000 };

void swarm_print_plan(const struct sim_options *options, FILE *out)
{
    struct scenario *s = mem_zalloc(sizeof *s);
    scenario_draw(s, options->seed);
    scenario_print(s, out);
    mem_free(s);
}

/* --- setting up --- */

static struct run *create(const struct sim_options *options)
{
    struct run *r = mem_zalloc(sizeof *r);
    const struct scenario *scenario = &r->scenario;
    scenario_draw(&r->scenario, options->seed);
    run_open(r, options);
    link_faults_init(r);
    FOR_SITES(s, r) s->operator= site_operator_create(s);
    for (unsigned i = 0; i < scenario->source_count; i++) r->publishers[i] = link_publisher_create(r, i);
    for (unsigned i = 0; i < scenario->place_count; i++)
        if (scenario->places[i].consumption != CONSUME_NEVER) r->consumers[i] = link_consumer_create(r, i);
    return r;
}

static void destroy(struct run *r)
{
    r->options.verbose = 0;
    for (unsigned i = 0; i < r->scenario.source_count; i++) link_publisher_destroy(r->publishers[i]);
    for (unsigned i = 0; i < r->scenario.place_count; i++)
        if (r->consumers[i]) link_consumer_destroy(r->consumers[i]);
    FOR_SITES(s, r) site_operator_disconnect(s->operator);
    run_close(r);
    FOR_SITES(s, r) site_operator_destroy(s->operator);
    mem_free(r);
}

/* --- running --- */

static void tick_applications(struct site *s)
{
    struct run *r = s->run;
    const struct scenario *scenario = &r->scenario;
    for (unsigned i = 0; i < scenario->source_count && r->phase > RUN_DECLARE; i++)
        if (scenario->places[scenario->sources[i].place].site == s->id) link_publisher_tick(r->publishers[i]);
    for (unsigned i = 0; i < scenario->place_count && r->phase > RUN_DECLARE; i++)
        if (r->consumers[i] && scenario->places[i].site == s->id) link_consumer_tick(r->consumers[i]);
    if (r->phase >= (scenario->has_undeliverable ? RUN_COLLECT : RUN_DRAIN)) unparker_tick(&s->unparker, &s->cluster);
}

static bool faults_have_ended(struct run *r)
{
    FOR_SITES(s, r)
    if (!faults_are_over(s->cluster.faults)) return false;
    return link_faults_are_over(r);
}

static void note_disturbance(struct run *r)
{
    bool is_healthy = link_faults_are_over(r) && !network_has_lost_connections(&r->network);
    FOR_SITES(s, r) is_healthy &= s->cluster.history.healthy && cluster_level(&s->cluster) == LEVEL_NOW;
    if (is_healthy) return;
    model_note(&r->model.disturbances, r->now_ms);
    r->model.had_faults |= r->phase >= RUN_LOAD;
}

void run_tick(struct run *r, void (*tick_site)(struct site *s))
{
    r->now_ms++;
    link_faults_tick(r);
    network_tick(&r->network, r->now_ms);
    FOR_SITES(s, r)
    {
        site_enter_applications(s);
        if (r->phase != RUN_DECLARE || cluster_level(&s->cluster) == LEVEL_NOW) site_operator_tick(s->operator);
        tick_site(s);
        loop_enter(NULL);
        site_tick_cluster(s);
    }
    if (r->now_ms % RUN_CHECK_MS == 0) note_disturbance(r);
}

static void tick(struct run *r)
{
    run_tick(r, tick_applications);
}

static bool collects_at_end(const struct scenario *s)
{
    for (unsigned place = 0; place < s->place_count; place++)
        if (s->places[place].consumption == CONSUME_AT_END) return true;
    return s->has_undeliverable;
}

/* Returns what the current phase is still waiting for, or NULL. */
static const char *unfinished(struct run *r)
{
    FOR_SITES(s, r)
    {
        if (!s->cluster.history.healthy) return "a cluster does not become healthy";
        if (!site_operator_is_done(s->operator)) return "an operator's request does not succeed";
    }
    if (r->phase == RUN_DECLARE || r->phase == RUN_LIFT) return NULL;
    for (unsigned i = 0; i < r->scenario.place_count; i++)
        if (r->consumers[i] && !link_consumer_is_done(r->consumers[i])) return "a consumer cannot subscribe";
    for (unsigned i = 0; i < r->scenario.source_count; i++)
        if (!link_publisher_is_done(r->publishers[i])) return "a link is stuck: new messages do not arrive";
    if (r->phase == RUN_LINK) return NULL;
    if (r->phase == RUN_COLLECT || !collects_at_end(&r->scenario)) FOR_SITES(s, r)
    if (health_backlog(&s->cluster)) return "a link is stuck: messages stay in their queue";
    return status_check(r);
}

/* A phase may take long, as long as messages arrive that had not arrived before. Probes are no such progress. */
static void finish_phase(struct run *r, enum run_phase phase)
{
    uint64_t arrivals = r->model.arrival_count, began_ms = r->now_ms, progress_ms = r->now_ms;
    uint64_t stall_ms = r->scenario.wan_crawls ? CRAWL_STALL_MS : STALL_MS;
    if (r->failed) return;
    r->phase = phase;
    site_trace(r->sites, "phase %d begins", phase);
    for (unsigned quiet = 0; !r->failed && quiet < QUIET_CHECKS;) {
        tick(r);
        if (r->now_ms % RUN_CHECK_MS || r->failed) continue;
        const char *reason = unfinished(r);
        quiet = reason ? 0 : quiet + 1;
        if (arrivals != r->model.arrival_count) arrivals = r->model.arrival_count, progress_ms = r->now_ms;
        if (reason && (r->now_ms > progress_ms + stall_ms || r->now_ms > began_ms + PHASE_MAX_MS))
            run_fail(r, "%s", reason);
    }
}

static void apply_load(struct run *r)
{
    r->phase = RUN_LOAD;
    site_trace(r->sites, "the load begins");
    for (uint64_t ms = 0; ms < r->options.run_ms && !r->failed; ms++) tick(r);
}

void run_await_healing(struct run *r, void (*tick_run)(struct run *r))
{
    uint64_t began_ms = r->now_ms;
    while (!r->failed && !faults_have_ended(r)) {
        tick_run(r);
        if (r->now_ms > began_ms + 2 * (uint64_t)STALL_MS) run_fail(r, "a cluster does not become healthy");
    }
}

/* After the last fault, each publisher shows with a new probe that its way works. */
static void heal(struct run *r)
{
    r->phase = RUN_DRAIN;
    run_await_healing(r, tick);
    for (unsigned i = 0; i < r->scenario.source_count; i++) link_publisher_probe(r->publishers[i], 0);
}

static void print_finding(struct run *r)
{
    const struct tracked *subject = r->model.finding[0] ? r->model.subject : model_first_missing(&r->model);
    status_print(r, stdout);
    if (r->model.other) model_print_message(&r->model, r->model.other, stdout);
    if (subject) model_print_message(&r->model, subject, stdout);
}

bool swarm_run(const struct sim_options *options, char *text, size_t text_size)
{
    struct run *r = create(options);
    struct model_tally tally = {0};
    finish_phase(r, RUN_DECLARE);
    finish_phase(r, RUN_LINK);
    apply_load(r);
    heal(r);
    finish_phase(r, RUN_DRAIN);
    if (r->scenario.has_undeliverable) finish_phase(r, RUN_LIFT);
    if (collects_at_end(&r->scenario)) finish_phase(r, RUN_COLLECT);
    if (!r->failed && !model_judge(&r->model, &tally)) run_fail(r, "%s", r->model.finding);

    bool passed = !r->failed;
    unsigned parked = 0;
    FOR_SITES(s, r) parked += (unsigned)s->unparker.sent_on;
    if (passed)
        snprintf(text, text_size, "%u sites, %" PRIu64 " s, %u messages confirmed, %u excused, %u duplicates, %u parked",
                 r->scenario.site_count, r->now_ms / 1000, tally.confirmed, tally.excused, tally.duplicates, parked);
    else snprintf(text, text_size, "%s", r->finding);
    if (!passed) print_finding(r);
    destroy(r);
    return passed;
}
