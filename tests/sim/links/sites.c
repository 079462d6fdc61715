/* Opens, runs and closes the sites of a run. The value fuzzer (../values) uses this file too. */
#include <inttypes.h>
#include <stdarg.h>

#include "tests/sim/exceptions.h"
#include "tests/sim/links/run.h"
#include "tests/sim/swarm/hooks.h"

enum {
    OUTAGE_MAX_MS = 70000, /* the other sites run meanwhile, so an hour would take too long */
    HEARTBEAT_S = 60,
};

void run_fail(struct run *r, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    if (!r->failed) vsnprintf(r->finding, sizeof r->finding, format, arguments);
    va_end(arguments);
    r->failed = true;
}

void site_trace(const struct site *s, const char *format, ...)
{
    if (!s->run->options.verbose) return;
    va_list arguments;
    va_start(arguments, format);
    printf("%6" PRIu64 " %c ", s->run->now_ms, site_letter(s->id));
    vprintf(format, arguments);
    printf("\n");
    va_end(arguments);
}

/* --- hooks --- */

void swarm_turn_end(struct swarm *s, const struct sim_shard *shard)
{
    servers_turn_end((struct site *)s, shard);
}

void swarm_node_gone(struct swarm *s, uint8_t node)
{
    history_note_health(&s->history, false);
    host_node_gone((struct site *)s, node);
    servers_node_gone((struct site *)s, node);
}

void swarm_note_forced(struct swarm *s, uint64_t groups)
{
    (void)s, (void)groups;
}

bool swarm_close_links(struct swarm *s, uint8_t node)
{
    return host_close_links((struct site *)s, node);
}

/* --- lifecycle --- */

static void open_site(struct run *r, struct site *s)
{
    struct sim_options options = r->options;
    s->run = r;
    s->id = (unsigned)(s - r->sites);
    s->cluster.plan = r->scenario.clusters[s->id];
    options.seed = s->cluster.plan.seed;
    cluster_open(&s->cluster, &options);
    s->cluster.faults = faults_create(&s->cluster);
    struct world *w = s->cluster.w;
    snprintf(w->label, sizeof w->label, "%c ", site_letter(s->id));
    snprintf(s->name, sizeof s->name, r->scenario.same_names ? "warren" : "site-%c", site_letter(s->id));
    w->clock_skew_ms = r->scenario.clock_skews_ms[s->id];
    w->session.cluster_name = s->name;
    w->session.heartbeat_s = HEARTBEAT_S;
    s->application_session = w->session;
    s->application_session.frame_max *= 2;
    for (uint8_t node = 1; node <= w->node_count; node++) w->nodes[node]->data_id[1] = (uint8_t)s->id;
    r->now_ms = w->now_ms;
    list_init(&s->servers);
    loop_init(&s->loop, (struct address){(uint8_t)s->id, 0}, r->now_ms);
}

void run_open(struct run *r, const struct sim_options *options)
{
    r->options = *options;
    r->random.state = random_u64(&(struct random){~options->seed});
    r->model.scenario = &r->scenario;
    r->network = (struct network){.buffer_bytes = r->scenario.socket_buffer_bytes, .accept = server_accept, .self = r};
    network_open(&r->network);
    FOR_SITES(s, r) open_site(r, s);
}

static void close_site(struct site *s)
{
    struct world *w = s->cluster.w;
    loop_finish(&s->loop);
    for (uint8_t node = 1; node <= w->node_count; node++) swarm_node_gone(&s->cluster, node);
    for (uint8_t node = 1; node <= w->node_count; node++) node_destroy(w->nodes[node]);
    cluster_close(&s->cluster);
}

void run_close(struct run *r)
{
    FOR_SITES(s, r) close_site(s);
    network_close(&r->network);
    model_close(&r->model);
}

/* --- running --- */

void site_enter_applications(struct site *s)
{
    s->loop.now_ms = s->run->now_ms;
    loop_enter(&s->loop);
    loop_run_timers(&s->loop);
    loop_run_watches(&s->loop);
}

/* An outage sets the cluster's clock forward to its end. The cluster then rests until the run has caught up. */
static void shorten_outage(struct site *s)
{
    struct world *w = s->cluster.w;
    if (!exception_if("outage-shortened", w->now_ms > s->run->now_ms + OUTAGE_MAX_MS)) return;
    uint64_t excess_ms = w->now_ms - s->run->now_ms - OUTAGE_MAX_MS;
    w->now_ms -= excess_ms;
    for (uint8_t node = 1; node <= w->node_count; node++) w->nodes[node]->start_at_ms -= excess_ms;
}

void site_tick_cluster(struct site *s)
{
    struct run *r = s->run;
    struct world *w = s->cluster.w;
    if (w->now_ms >= r->now_ms) return;
    s->cluster.history.now_ms = ++w->now_ms;
    s->cluster.phase = r->phase < RUN_LOAD ? PHASE_SETUP : r->phase == RUN_LOAD ? PHASE_LOAD : PHASE_DRAIN;
    faults_tick(s->cluster.faults);
    shorten_outage(s);
    if (!w->failed) {
        net_tick(w);
        hosts_tick(s);
        servers_tick(s);
    }
    for (uint8_t node = 1; node <= w->node_count && !w->failed; node++) node_tick(w->nodes[node]);
    if (w->failed) run_fail(r, "site %c: %s", site_letter(s->id), w->why);
    else if (w->now_ms % RUN_CHECK_MS == 0) health_check(&s->cluster);
}
