/* Has the pair write an archive to a faulty store, and checks that a restore of a random cut has the digests that the
 * live cluster had there. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/u64.h"
#include "node/sites/archive/replay/player.h"
#include "node/sites/archive/writer/archive.h"
#include "replication/cluster/inline_executor.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/pair/bucket.h"
#include "tests/sim/pair/run.h"

enum {
    JOBS_MAX = 256,
    CAUGHT_UP_MS = 3000,
    OUTAGE_GAP_MS = 15000,
    LATE_PUT_GAP_MS = 1500,
    RESTORE_GAP_MS = 5000,
    FINAL_RESTORES = 3,
    FINAL_INTERVALS = 2,
    SHORT_RETENTION_MS = 10000,
    ABSENCE_AGE_MAX_MS = 9000,
    MISHAP_GAP_MS = 3000,
    THROTTLE_BURST = 12,    /* requests */
    TRANSFER_MS_MAX = 5000, /* of one job */
    ABSENCE_MS = 20000,     /* longer than a cut waits for a group without a leader */
};

struct live_cut {
    uint64_t digests[SIM_GROUPS]; /* 0: the group has not applied the marker */
    unsigned site;
};

struct archives {
    struct run *run;
    struct random random;
    struct bucket bucket;
    struct delayed_job {
        struct job *job;
        uint64_t at_ms;
        bool has_run;
    } jobs[JOBS_MAX];
    size_t job_count;
    unsigned failure_percent;
    uint64_t delay_ms, outage_ms, retention_ms, base_interval_ms;
    uint64_t request_ms, bytes_per_ms; /* how slow the store is under load; 0: it is not */
    uint64_t request_gap_ms;           /* It then allows one request in this time; 0: any number. */
    uint64_t down_until_ms;
    uint64_t return_ms;  /* of the lost node */
    uint64_t first_site_until_ms; /* The clients have used no other site until then. */
    struct map_u64 cuts; /* struct live_cut, by ID */
    struct access {
        struct archives *archives;
        bool lacks_key;
    } with_key, without_key;
    bool loses_node, loses_objects; /* still to come */
    bool has_lost_objects, awaits_base, awaits_request;
    uint8_t keyless_node; /* of the first site, until the status shows the mistake; or 0 */
};

struct archives *archives_create(struct run *r)
{
    struct archives *a = mem_zalloc(sizeof *a);
    a->run = r;
    a->random.state = r->options.seed;
    bucket_init(&a->bucket, random_u64(&a->random));
    a->bucket.forbids_deletion = random_percent(&a->random, 15);
    a->failure_percent = (unsigned)DRAW(&a->random, 0, 2, 10);
    a->delay_ms = (uint64_t)DRAW(&a->random, 2, 30, 400);
    a->outage_ms = (uint64_t)DRAW(&a->random, 0, 2000, 10000);
    a->retention_ms = (uint64_t)DRAW(&a->random, SHORT_RETENTION_MS, 864000000, 864000000);
    a->base_interval_ms = (uint64_t)DRAW(&a->random, 0, 0, 6000);
    a->with_key = (struct access){a};
    a->without_key = (struct access){a, true};
    a->loses_node = random_percent(&a->random, 60) || r->scenario.has_absence;
    if (r->scenario.is_calm) a->outage_ms = a->failure_percent = 0;
    a->loses_objects = random_percent(&a->random, 30);
    if (random_percent(&a->random, 50))
        a->keyless_node = (uint8_t)(1 + random_below(&a->random, r->scenario.plans[0].nodes));
    if (r->scenario.is_routine) {
        a->loses_node = a->loses_objects = false;
        a->keyless_node = 0;
    }
    if (r->scenario.is_calm) return a;
    a->request_ms = (uint64_t)DRAW(&a->random, 0, 30, 200);
    a->bytes_per_ms = (uint64_t)DRAW(&a->random, 0, 50, 1000);
    a->request_gap_ms = (uint64_t)DRAW(&a->random, 0, 300, 1500);
    return a;
}

void archives_destroy(struct archives *a)
{
    struct live_cut *cut;
    uint64_t id;
    for (size_t i = 0; i < a->job_count; i++) a->jobs[i].job->done(a->jobs[i].job);
    for (size_t at = 0; (cut = map_u64_next(&a->cuts, &at, &id));) mem_free(cut);
    map_u64_close(&a->cuts);
    bucket_close(&a->bucket);
    mem_free(a);
}

/* --- the store --- */

static uint64_t draw_time_ms(struct archives *a)
{
    return a->run->now_ms + random_below(&a->random, a->delay_ms);
}

/* A job outlives its node, as a request that is on its way does. */
static void submit(void *self, enum archive_lane lane, struct job *job)
{
    struct archives *a = ((struct access *)self)->archives;
    (void)lane;
    CHECK(a->job_count < JOBS_MAX);
    a->jobs[a->job_count++] = (struct delayed_job){job, draw_time_ms(a)};
}

static int open_store(void *self, const json_t *destination, struct archive_store **store, struct err *err)
{
    const struct access *access = self;
    (void)destination;
    if (access->lacks_key && access->archives->keyless_node) return (int)err_set(err, ERR_INVALID, "no key file");
    *store = &access->archives->bucket.store;
    return 0;
}

/* Returns how long the job's requests have taken. */
static uint64_t run_job(struct archives *a, struct job *job)
{
    struct bucket *b = &a->bucket;
    bool is_loaded = a->run->clients.phase == PHASE_LOAD;
    b->requests = b->bytes = 0;
    b->is_throttled = is_loaded && a->request_gap_ms;
    job->run(job);
    b->is_throttled = false;
    a->run->throttled_requests = (unsigned)b->throttled_requests;
    uint64_t took_ms = (b->requests * a->request_ms) + (a->bytes_per_ms ? b->bytes / a->bytes_per_ms : 0);
    return is_loaded ? u64_min(took_ms, TRANSFER_MS_MAX) : 0;
}

static void run_jobs(struct archives *a)
{
    const struct run *r = a->run;
    if (!random_below(&a->random, OUTAGE_GAP_MS)) a->down_until_ms = r->now_ms + a->outage_ms;
    if (!random_below(&a->random, LATE_PUT_GAP_MS)) bucket_finish_late_put(&a->bucket);
    if (r->clients.phase == PHASE_LOAD)
        a->bucket.failure_percent = r->now_ms < a->down_until_ms ? 100 : a->failure_percent;
    if (a->request_gap_ms && r->now_ms % a->request_gap_ms == 0 && a->bucket.allowed_requests < THROTTLE_BURST)
        a->bucket.allowed_requests++;
    for (size_t i = a->job_count; i-- > 0;) {
        struct delayed_job due = a->jobs[i];
        if (r->now_ms < due.at_ms) continue;
        a->jobs[i] = due.has_run ? a->jobs[--a->job_count] : (struct delayed_job){due.job, draw_time_ms(a), true};
        if (due.has_run) due.job->done(due.job);
        else a->jobs[i].at_ms += run_job(a, due.job);
    }
    a->bucket.failure_percent = 0;
}

/* --- the live cluster --- */

void archives_applied(struct archives *a, struct sim_node *n, uint32_t group, const struct entry *e)
{
    struct marker marker;
    if (!marker_of_entry(e, &marker) || node_has_lost_state(n, group)) return;
    struct live_cut *cut = map_u64_get(&a->cuts, marker.cut);
    if (!cut) map_u64_set(&a->cuts, marker.cut, cut = mem_zalloc(sizeof *cut));
    cut->site = site_of(n)->id;
    if (!cut->digests[group]) cut->digests[group] = site_machine_digest_data(n->groups[group].inner.self, NULL);
}

/* Takes over `text`, which may be NULL. */
static void propose(struct sim_node *n, char *text)
{
    struct buf bytes = {0};
    if (!text) return;
    struct topology_command command = internal_state_command(ARCHIVE_CONFIG_ITEM, text);
    topology_command_encode(&bytes, &command);
    command_topology_encode(host_system_writer(node_broker(n)->hosts[0]), buf_slice(&bytes));
    buf_close(&bytes);
    free(text);
}

static void configure(struct archives *a, struct sim_node *n)
{
    const struct topology *t = node_topology(n);
    if (topology_level(t) < LEVEL_NOW || broker_leader(node_broker(n), 0) != n->id) return;
    json_t *config = archive_config_read(t);
    json_t *destination = json_object();
    if (!config && a->run->clients.phase == PHASE_SETUP)
        propose(n, archive_config_text(t, destination, a->retention_ms, a->base_interval_ms));
    if (a->awaits_request && !json_get_u64(config, "base_request")) propose(n, archive_config_with_new_base(t));
    json_decref(destination);
    json_decref(config);
}

/* --- mishaps --- */

/* The operator copies the key when the status names the node, or when that node fails as the writer. */
static void notice_missing_key(struct archives *a, struct sim_node *n)
{
    json_t *status = standby_archive_status(node_standby(n));
    const json_t *nodes = json_object_get(status, "nodes_without_access");
    bool is_noticed = slice_is(json_text(status, "error"), "no key file") ||
                      slice_is(json_text(json_array_get(nodes, 0), "error"), "no key file");
    if (is_noticed || n->w->nodes[a->keyless_node]->witness) a->keyless_node = 0;
    json_decref(status);
}

/* Stops a node that has the only replica of a Raft group, and that the meta group can do without. */
static void lose_node(struct archives *a)
{
    struct sim_site *s = a->run->serving;
    struct sim_node *n = site_draw_node(s);
    if (!n || n->w->node_count < 3 || !s->cluster.history.healthy) return;
    for (uint32_t group = 1; a->loses_node && group < n->w->placement.group_count; group++) {
        const struct placed *placed = topology_placed(node_topology(n), group);
        if (placed->count != 1 || placed->nodes[0] != n->id) continue;
        run_trace(a->run, "archive: group %u loses its only replica for a while", group);
        history_end(&s->cluster.history, history_begin(&s->cluster.history, EVENT_FAULT, FAULT_KILL));
        history_note_health(&s->cluster.history, false);
        node_die(n, DEATH_OF_MACHINE);
        n->start_at_ms = a->return_ms = a->run->now_ms + ABSENCE_MS;
        a->loses_node = false;
    }
}

/* With a short retention the writer notices the loss soon. Otherwise the operator asks for a base copy. */
static void lose_objects(struct archives *a)
{
    if (!bucket_lose_base_copies(&a->bucket)) return;
    run_trace(a->run, "archive: the store loses all base copies");
    a->loses_objects = false;
    a->has_lost_objects = a->awaits_base = true;
    a->awaits_request = a->retention_ms != SHORT_RETENTION_MS;
}

static bool has_all_objects(struct archives *a, const struct series *end)
{
    json_t *needs = series_needs(end);
    struct archive_name missing;
    int code = archive_find_missing(&a->bucket.store, needs, &missing, &(struct err){0});
    CHECK(!code);
    json_decref(needs);
    return !*missing.text;
}

static void look_for_new_base(struct archives *a)
{
    struct catalogue c = {0};
    int code = catalogue_load(&c, &a->bucket.store, &(struct err){0});
    CHECK(!code);
    for (size_t i = 0; i < c.count; i++)
        if (series_ends_period(c.series[i]) && has_all_objects(a, c.series[i])) a->awaits_base = false;
    catalogue_close(&c);
}

const char *archives_unfinished(struct archives *a)
{
    const struct sim_site *s = a->run->serving;
    for (uint8_t node = 1; node <= s->cluster.w->node_count; node++) {
        const struct sim_node *n = s->cluster.w->nodes[node];
        if (!node_alive(n)) continue;
        json_t *status = standby_archive_status(node_standby(n));
        bool is_settled = slice_is(json_text(status, "state"), s->id == RESTORED_SITE ? "inherited" : "running") &&
                          json_get_u64(status, "age_ms") < CAUGHT_UP_MS &&
                          !json_array_size(json_object_get(status, "nodes_without_access"));
        json_decref(status);
        if (!is_settled) return "the archive does not catch up";
    }
    if (a->keyless_node) return "the archive's status does not name a node without the key";
    if (a->awaits_base) look_for_new_base(a);
    return a->awaits_base && s->id != RESTORED_SITE ? "the archive does not replace its lost base copy" : NULL;
}

/* --- restores --- */

static const char *text_of(const json_t *object, const char *key)
{
    return json_string_value(json_object_get(object, key));
}

static void ignore_change(void *arg, uint64_t index, struct slice command)
{
    (void)arg, (void)index, (void)command;
}

struct drawn_queue {
    struct random *random;
    char *vhost, *name; /* NULL: there is no queue */
    uint32_t group;
};

static void draw_queue(const struct topology *t, struct drawn_queue *drawn)
{
    const struct queue_record *queue;
    const struct queue_record *chosen = NULL;
    for (uint64_t cursor = 0, count = 0; (queue = topology_next_queue(t, &cursor));)
        if (!random_below(drawn->random, ++count)) chosen = queue;
    if (!chosen) return;
    drawn->vhost = mem_slice_dup(chosen->vhost);
    drawn->name = mem_slice_dup(chosen->name);
    drawn->group = chosen->group;
}

/* Opens a group of the backup folder again. Returns 0 if that fails. From the meta group, it can also draw a queue. */
static uint64_t digest_folder(const struct replay_options *o, const struct series *shape, uint32_t group,
                              struct drawn_queue *drawn)
{
    struct executor executor = inline_executor();
    struct replay_path path = folder_path(&(struct player){.options = o}, group, NULL);
    struct store_params params = {
        .fs = o->fs, .executor = &executor, .read_executor = &executor, .directory = path.text};
    struct store_manifest manifest;
    struct store *store;
    struct site_machine m = {0};
    if (store_open(&store, &params, &(struct err){0})) return 0;
    store_close_counts(store);
    store_manifest(store, &manifest);
    m.topology = topology_create_with_spare((uint32_t)(shape->group_count - 1 - shape->spare_count),
                                            (uint32_t)shape->spare_count);
    m.meta = meta_machine_create(m.topology, ignore_change, NULL);
    m.queues = group ? queue_machine_create(group, store) : NULL;
    if (group) queue_machine_set_bounds(m.queues, o->bounds);
    m.inner = group ? queue_machine_as_machine(m.queues) : meta_machine_as_machine(m.meta);
    bool is_restored = !m.inner.ops->restore(m.inner.self, manifest.machine, &(struct err){0});
    uint64_t digest = is_restored ? site_machine_digest_data(&m, NULL) : 0;
    if (drawn && is_restored) draw_queue(m.topology, drawn);
    if (group) queue_machine_destroy(m.queues);
    meta_machine_destroy(m.meta);
    topology_destroy(m.topology);
    store_close(store);
    return digest;
}

static void compare_position(struct archives *a, const struct replay_options *o, const struct series *end)
{
    char *dash;
    uint32_t group = (uint32_t)strtoul(o->position, &dash, 10);
    uint64_t digest = group ? digest_folder(o, end, group, NULL) : 0;
    run_trace(a->run, "archive: position %s has the digest %" PRIx64, o->position, digest);
    if (digest && !checks_had_digest(a->run->checks, group, strtoull(dash + 1, NULL, 10), digest))
        run_fail(a->run, "before position %s, the archive has another state than the cluster had", o->position);
}

static bool is_final_cut(const struct series *end, uint64_t id)
{
    for (const struct series *s = end; s; s = s->parent)
        if (s->last.final_after && s->last.id == id) return true;
    return false;
}

/* Returns UINT64_MAX if the period has no switchover. */
static uint64_t first_final_cut(const struct series *end)
{
    uint64_t id = UINT64_MAX;
    for (const struct series *s = end; s && s->origin; s = s->parent)
        if (s->last.final_after) id = s->last.id;
    return id;
}

static void compare(struct archives *a, const struct replay_options *o, const struct series *end, const json_t *result)
{
    uint64_t id = strtoull(text_of(result, "cut"), NULL, 10);
    bool is_final = is_final_cut(end, id); /* No log has its marker, so only the cuts after it are compared. */
    const struct live_cut *live = is_final ? NULL : map_u64_get(&a->cuts, id);
    a->run->restores_across_sites += id > first_final_cut(end);
    if ((!live && !is_final) || id > o->cut || (o->cut == end->last.id && id != o->cut))
        run_fail(a->run, "a restore of cut %" PRIu64 " from the archive ends at cut %" PRIu64, o->cut, id);
    if (o->position) compare_position(a, o, end);
    const json_t *lost = json_object_get(result, "lost_groups");
    struct archived_cut cut = {0};
    for (size_t i = 0; i < json_array_size(lost); i++)
        archived_cut_set_lost(&cut, (uint32_t)json_integer_value(json_array_get(lost, i)), true);
    a->run->partial_restores += lost != NULL;
    for (uint32_t group = 0; live && !o->position && group < end->group_count; group++)
        if (live->digests[group] && !archived_cut_lacks(&cut, group) &&
            live->digests[group] != digest_folder(o, end, group, NULL))
            run_fail(a->run, "at cut %" PRIu64 ", the archive has another state of group %u than the cluster had", id,
                     group);
    a->run->archive_restores++;
}

/* A restore of one queue must give its group the same state as the restore of all groups in `whole`. */
static void compare_one_queue(struct archives *a, const struct replay_options *whole, const struct series *end)
{
    struct drawn_queue queue = {&a->bucket.random};
    digest_folder(whole, end, 0, &queue);
    if (!queue.name) return;
    struct replay_options o = *whole;
    json_t *result = NULL;
    struct err err;
    o.folder = "/one-queue";
    o.vhost = queue.vhost;
    o.queue = queue.name;
    if (archive_restore(&o, &result, &err)) run_fail(a->run, "queue %s cannot be restored: %s", queue.name, err.text);
    else if (digest_folder(&o, end, queue.group, NULL) != digest_folder(whole, end, queue.group, NULL))
        run_fail(a->run, "a restore of queue %s alone gives its group another state", queue.name);
    a->run->queue_restores++;
    json_decref(result);
    mem_free(queue.vhost);
    mem_free(queue.name);
}

static uint64_t draw_cut(struct archives *a, const struct series *end)
{
    uint64_t drawn = 0;
    uint64_t id;
    for (size_t at = 0, count = 0; map_u64_next(&a->cuts, &at, &id);)
        if (id >= end->origin->base.id && id <= end->last.id && !random_below(&a->random, ++count)) drawn = id;
    return drawn;
}

/* Without a cut, it verifies the period. */
static void replay(struct archives *a, const struct series *end, uint64_t cut, const char *position)
{
    struct disk *disk = disk_create();
    struct replay_options o = {
        &a->bucket.store, disk_fs(disk), "/restored",          random_u64(&a->random),
        end->id,          .cut = cut,    .position = position, .bounds = &a->run->sites[0].cluster.queue_bounds};
    json_t *result = NULL;
    struct err err;
    int code = (cut ? archive_restore : archive_verify)(&o, &result, &err);
    bool is_excused = code == ERR_NOT_FOUND && a->has_lost_objects && strstr(err.text, "/base-0000000000") &&
                      (cut != end->last.id || !has_all_objects(a, end));
    if (code && !exception_if("base-copies-lost", is_excused))
        run_fail(a->run, "the archive cannot be replayed: %s", err.text);
    if (!code && cut) compare(a, &o, end, result);
    if (!code && cut && a->run->clients.phase != PHASE_LOAD) compare_one_queue(a, &o, end);
    json_decref(result);
    disk_destroy(disk);
}

static void restore_moments(struct archives *a, const struct catalogue *c)
{
    json_t *moments = catalogue_moments(c);
    for (size_t i = 0; i < FINAL_RESTORES && i < json_array_size(moments); i++) {
        const json_t *moment = json_array_get(moments, random_below(&a->random, json_array_size(moments)));
        replay(a, catalogue_find(c, text_of(moment, "period")), strtoull(text_of(moment, "cut"), NULL, 10),
               text_of(moment, "position"));
    }
    json_decref(moments);
}

/* This has its own random numbers, so that it does not change the rest of the run. */
static void restore_intervals(struct archives *a, const struct series *end)
{
    const struct run *r = a->run;
    const struct live_cut *first = map_u64_get(&a->cuts, end->origin->base.id);
    struct archived_period period = {&a->bucket.store, end, a->has_lost_objects,
                                     first && !first->site ? a->first_site_until_ms : 0};
    bool has_one_history = !r->failovers && !r->restores && !r->recoveries;
    if (has_one_history && r->scenario.clock_skews_ms[0] == r->scenario.clock_skews_ms[1])
        period.served_until_ms = r->now_ms;
    struct random random = {.state = a->run->options.seed + end->last.id};
    for (unsigned n = 0; n < FINAL_INTERVALS; n++) intervals_check(a->run, &period, &random);
}

void archives_check(struct archives *a, bool is_final)
{
    struct catalogue c = {0};
    int code = catalogue_load(&c, &a->bucket.store, &(struct err){0});
    CHECK(!code);
    if (*a->bucket.overwritten.text) run_fail(a->run, "the object %s was overwritten", a->bucket.overwritten.text);
    for (size_t i = 0, periods = 0; i < c.count; i++) {
        const struct series *end = c.series[i];
        if (!series_ends_period(end)) continue;
        if (a->run->scenario.is_routine && periods++)
            run_fail(a->run, "the archive has a gap, although the sites have only switched over");
        replay(a, end, end->last.id, NULL);
        if (!is_final) continue;
        for (unsigned n = 0; n < FINAL_RESTORES; n++) replay(a, end, draw_cut(a, end), NULL);
        replay(a, end, 0, NULL);
        restore_intervals(a, end);
        a->run->archive_periods++;
    }
    if (is_final) restore_moments(a, &c);
    if (is_final && !a->run->archive_periods) run_fail(a->run, "the archive has no period");
    catalogue_close(&c);
}

/* Restores the periods that end with a partial cut. */
static void restore_partial_cuts(struct archives *a)
{
    struct catalogue c = {0};
    int code = catalogue_load(&c, &a->bucket.store, &(struct err){0});
    CHECK(!code);
    for (size_t i = 0; i < c.count; i++)
        if (series_ends_period(c.series[i]) && archived_cut_is_partial(&c.series[i]->last)) {
            replay(a, c.series[i], c.series[i]->last.id, NULL);
            restore_intervals(a, c.series[i]);
        }
    catalogue_close(&c);
}

static void check_age_during_absence(struct archives *a)
{
    const struct world *w = a->run->serving->cluster.w;
    if (a->awaits_base) look_for_new_base(a);
    for (uint8_t node = 1; node <= w->node_count; node++) {
        if (!node_alive(w->nodes[node])) continue;
        json_t *status = standby_archive_status(node_standby(w->nodes[node]));
        /* The age also grows until a lost base copy is replaced, which has to wait for every running checkpoint. */
        if (json_get_u64(status, "age_ms") > ABSENCE_AGE_MAX_MS && !exception_if("base-copies-lost", a->awaits_base))
            run_fail(a->run, "a group without a leader holds the archive back");
        json_decref(status);
    }
}

void archives_tick(struct archives *a)
{
    struct run *r = a->run;
    if (!r->sites[0].left_ms) a->first_site_until_ms = r->now_ms;
    run_jobs(a);
    if (r->clients.phase == PHASE_LOAD && !random_below(&a->random, RESTORE_GAP_MS)) archives_check(a, false);
    if (r->clients.phase == PHASE_LOAD && a->loses_objects && !random_below(&a->random, MISHAP_GAP_MS)) lose_objects(a);
    if (r->now_ms == a->return_ms) restore_partial_cuts(a);
    if (r->now_ms == a->return_ms && r->scenario.is_calm) check_age_during_absence(a);
    if (r->now_ms % CHECK_MS) return;
    if (r->clients.phase == PHASE_LOAD && a->loses_node) lose_node(a);
    FOR_OPEN_SITES(s, r)
    for (uint8_t node = 1; node <= s->cluster.w->node_count; node++) {
        struct sim_node *n = s->cluster.w->nodes[node];
        if (!node_alive(n)) continue;
        struct access *access = !s->id && node == a->keyless_node ? &a->without_key : &a->with_key;
        standby_archive_connect(node_standby(n), (struct archive_io){access, submit, open_store});
        if (!s->id && a->keyless_node) notice_missing_key(a, n);
        if (s == r->serving && (r->clients.phase == PHASE_SETUP || a->awaits_request)) configure(a, n);
    }
}
