/* warren-value-sim: the command line and the phases of a run. */
#include "router/members.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/values/fuzzer.h"

enum { RUN_MS = 10000, RECOVERY_MAX_MS = 120000, SETTLE_MS = 2500 /* for retries, and for links to start */ };

static const char help[] = "usage: warren-value-sim [OPTIONS]\n\n"
                           "Sends extreme policies, arguments, parameters, definitions and headers to a simulated\n"
                           "cluster that holds messages.\n\n"
                           "  --seeds A-B   seeds to run (default 1-20); the same seed repeats a run exactly\n"
                           "  --forever     continue after B until there is a finding\n"
                           "  --run MS      duration of the requests, in simulated time (default 10000)\n"
                           "  --keep-going  report a finding in one line and continue\n"
                           "  -v            show each request\n\n"
                           "Exit code: 0 no finding, 1 a finding, 2 usage.\n";

/* Faults come only between requests, so that every request must get a definite reply. */
static struct plan draw_plan(uint64_t seed)
{
    struct random random = {random_u64(&(struct random){seed})};
    struct plan plan = {.seed = seed, .shards = 1, .groups = 2};
    plan.nodes = plan.replicas = (unsigned)DRAW(&random, 1, 3);
    plan.bounds = (struct bounds_plan){.wal_file_bytes = 256 << 10,
                                       .wal_bytes = 4 << 20,
                                       .checkpoint_bytes = (uint64_t)DRAW(&random, 2 << 10, 200 << 10),
                                       .trailing_entries = 8,
                                       .publish_timeout_ms = 15000};
    return plan;
}

void swarm_print_plan(const struct sim_options *options, FILE *out)
{
    fprintf(out, "  nodes: %u\n", draw_plan(options->seed).nodes);
}

void fuzzer_wait(struct fuzzer *f, uint64_t ms)
{
    struct run *r = &f->run;
    for (; ms && !r->failed; ms--) {
        network_tick(&r->network, ++r->now_ms);
        site_enter_applications(r->sites);
        if (r->phase != RUN_DECLARE) {
            application_tick(&f->holder);
            application_tick(&f->user);
        }
        loop_enter(NULL);
        site_tick_cluster(r->sites);
    }
}

static void await_health(struct fuzzer *f)
{
    const struct swarm *cluster = &f->run.sites->cluster;
    uint64_t until_ms = f->run.now_ms + RECOVERY_MAX_MS;
    do {
        fuzzer_wait(f, 300);
        if (f->run.now_ms > until_ms) run_fail(&f->run, "the cluster does not become healthy");
    } while (!f->run.failed && (!faults_are_over(cluster->faults) || cluster_level(cluster) != LEVEL_NOW));
}

static void survive(struct fuzzer *f, enum fault fault)
{
    if (!f->run.failed) faults_inject(f->run.sites->cluster.faults, fault);
    await_health(f);
}

static void send_requests(struct fuzzer *f, uint64_t ms)
{
    struct run *r = &f->run;
    for (uint64_t until_ms = r->now_ms + ms; r->now_ms < until_ms && !r->failed;) {
        uint64_t choice = random_below(&r->random, 10);
        if (choice < 6) requests_send_any(f);
        else if (choice < 9) fuzzer_clients_send_any(f);
        else requests_store_unchecked(f);
        if (random_percent(&r->random, 2)) devices_visit(f, (unsigned)random_below(&r->random, DEVICE_COUNT));
        fuzzer_wait(f, 1 + random_below(&r->random, 30));
    }
}

static struct fuzzer *create(const struct sim_options *options)
{
    struct fuzzer *f = mem_zalloc(sizeof *f);
    struct run *r = &f->run;
    r->scenario.site_count = 1;
    r->scenario.clusters[0] = draw_plan(options->seed);
    r->scenario.socket_buffer_bytes = 256 << 10;
    run_open(r, options);
    r->network.paths[0][0].bytes_per_ms = 1 << 20;
    r->sites->cluster.w->session.frame_max = r->sites->application_session.frame_max = CLIENT_FRAME_MAX;
    fuzzer_clients_init(f);
    return f;
}

static void destroy(struct fuzzer *f)
{
    application_disconnect(&f->holder);
    application_disconnect(&f->user);
    run_close(&f->run);
    mem_free(f);
}

bool swarm_run(const struct sim_options *options, char *text, size_t text_size)
{
    struct fuzzer *f = create(options);
    await_health(f);
    fixture_create(f);
    if (!f->run.failed && random_percent(&f->run.random, 40)) { /* Later values are often replaced before a retry. */
        requests_store_names(f);
        fuzzer_wait(f, SETTLE_MS);
    }
    send_requests(f, options->run_ms / 2);
    survive(f, (enum fault)DRAW(&f->run.random, FAULT_KILL, FAULT_LEADER_TRANSFER));
    send_requests(f, options->run_ms / 2);
    fuzzer_wait(f, SETTLE_MS);
    survive(f, (enum fault)DRAW(&f->run.random, FAULT_POWER_CUT, FAULT_CLUSTER_RESTART));
    fuzzer_wait(f, SETTLE_MS);
    fixture_check_bystander(f);
    bool passed = !f->run.failed;
    if (passed)
        snprintf(text, text_size, "%u requests accepted, %u refused, %u deliveries", f->accepted, f->refused,
                 f->deliveries);
    else snprintf(text, text_size, "%s", f->run.finding);
    destroy(f);
    return passed;
}

int main(int argc, char **argv)
{
    return swarm_main("warren-value-sim", help, RUN_MS, argc, argv);
}
