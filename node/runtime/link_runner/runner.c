#include <stdlib.h>
#include <time.h>

#include "base/log_format.h"
#include "base/map.h"
#include "base/mem.h"
#include "base/memory_budget.h"
#include "base/moments.h"
#include "node/runtime/link_runner/block_file.h"
#include "node/runtime/link_runner/key_file.h"
#include "node/runtime/link_runner/runner_internal.h"
#include "node/runtime/shard/audit.h"
#include "node/runtime/shard/socket_memory.h"
#include "node/runtime/shard/thread_memory.h"
#include "node/sites/links/shovel/definition.h"
#include "node/system/logger/logger.h"
#include "replication/sys/loop.h"
#include "replication/sys/loop_thread.h"
#include "router/json.h"
#include "router/registry.h"

enum { DRAIN_STEP_NS = 10000000 };

/* --- workers --- */

struct local_end {
    int fd;
    const char *owner;
    unsigned exemptions;
};

static void open_fd(struct shard *s, void *arg)
{
    const struct local_end *end = arg;
    shard_open_link(s, end->fd, slice_str(end->owner), end->exemptions);
}

static void on_local(void *self, int fd, const char *owner, unsigned exemptions)
{
    struct runner *r = self;
    uint16_t to = r->next_shard;
    r->next_shard = (uint16_t)((to + 1) % r->settings->shard_count);
    shard_call_any(node_shard(r->node, to), open_fd, &(struct local_end){fd, owner, exemptions});
}

static void report_state(struct runner *r, const struct plan_item *item, const char *state, const char *reason)
{
    bool is_shovel = item->kind == PLAN_SHOVEL || item->kind == PLAN_STATIC_SHOVEL;
    bool removed = !strcmp(state, "stopped");
    const char *name = is_shovel ? (removed ? "shovel.worker.removed" : "shovel.worker.status")
                                 : (removed ? "federation.link.removed" : "federation.link.status");
    const char *key = is_shovel ? "name" : item->kind == PLAN_QUEUE_LINK ? "queue" : "exchange";
    struct audit_event *e = audit_event_create(name, NULL, false);
    audit_event_put(e, "vhost", slice_str(item->vhost));
    audit_event_put(e, key, slice_str(item->name));
    if (!is_shovel) audit_event_put(e, "upstream", slice_str(item->upstream));
    if (!removed) audit_event_put(e, "status", slice_str(state));
    if (reason) audit_event_put(e, "reason", slice_str(reason));
    node_report_event(r->node, e);
}

static void on_note(void *self, const struct worker *w, bool bad, const char *state, const char *reason)
{
    struct runner *r = self;
    const struct plan_item *item = worker_item(w);
    char upstream[LOGGER_LINE_SIZE] = "", why[LOGGER_LINE_SIZE] = "";
    if (*item->upstream) log_format(upstream, sizeof upstream, " upstream=\"%s\"", item->upstream);
    if (reason) log_format(why, sizeof why, " reason=\"%s\"", reason);
    logger_printf(r->settings->logger, bad ? LOG_WARN : LOG_INFO, -1, "link %s vhost=\"%s\" name=\"%s\"%s state=%s%s",
                  plan_kind_word(item), item->vhost, item->name, upstream, state, why);
    report_state(r, item, state, reason);
}

/* `by_hash` has a worker for each plan_item_hash() that occurs. */
static struct worker *find_worker(const struct runner *r, const struct map_u64 *by_hash, const struct plan_item *item)
{
    struct worker *likely = map_u64_get(by_hash, plan_item_hash(item));
    if (!likely || worker_is(likely, item)) return likely;
    for (size_t i = 0; i < r->worker_count; i++)
        if (worker_is(r->workers[i], item)) return r->workers[i];
    return NULL;
}

static void start_worker(struct runner *r, const struct plan_item *item)
{
    struct err err;
    struct worker *w = worker_open(item, &r->worker_host, &err);
    if (!w) {
        logger_printf(r->settings->logger, LOG_WARN, -1, "link %s vhost=\"%s\" name=\"%s\" refused reason=\"%s\"",
                      plan_kind_word(item), item->vhost, item->name, err.text);
        return;
    }
    r->workers = mem_grow(r->workers, &r->worker_capacity, r->worker_count + 1, sizeof *r->workers);
    r->workers[r->worker_count++] = w;
    r->bindings_stale = r->bindings_stale || item->kind == PLAN_EXCHANGE_LINK;
    r->queue_watch_stale = r->queue_watch_stale || item->kind == PLAN_QUEUE_LINK;
    r->sources_stale = r->sources_stale || item->queue;
}

/* Federated queues are looked at where they are: their owner is one of the nodes with a replica. */
static bool runner_is_owner(const struct runner *r, const struct plan_item *item, uint64_t nodes)
{
    if (item->group && item->group < r->settings->placement.group_count) nodes &= r->replicas[item->group];
    return plan_owner(item, nodes & item->nodes) == r->settings->node;
}

/* No node of a site that has just been promoted runs a link, so there is no former owner to wait for. Only static
 * shovels wait one round, in which the nodes record who has them. */
static uint64_t settle_ms(const struct runner *r, const struct plan_item *item, uint64_t since_ms)
{
    if (!r->closed_at_ms || since_ms > r->closed_at_ms + RUNNER_SETTLE_MS) return RUNNER_SETTLE_MS;
    return item->kind == PLAN_STATIC_SHOVEL ? RUNNER_STANDBY_MS : 0;
}

static struct candidate *find_candidate(const struct runner *r, uint64_t key, bool is_stop)
{
    for (size_t i = 0; i < r->candidate_count; i++)
        if (r->candidates[i].key == key && r->candidates[i].is_stop == is_stop) return &r->candidates[i];
    return NULL;
}

static struct candidate *add_candidate(struct runner *r, uint64_t key, bool is_stop, uint64_t now_ms)
{
    r->candidates = mem_grow(r->candidates, &r->candidate_capacity, r->candidate_count + 1, sizeof *r->candidates);
    r->candidates[r->candidate_count] = (struct candidate){.key = key, .since_ms = now_ms, .is_stop = is_stop};
    return &r->candidates[r->candidate_count++];
}

/* Settling lets a link's former run end, and its messages return to their places. A shovel has had no such run if its
 * owner has long been this node, which has not stopped it lately and is not deleting its queue. The other links always
 * settle: a federation link appears with its exchange, and would discard its backlog until the bindings follow. */
static bool is_new_shovel(const struct runner *r, const struct plan_item *item, uint64_t now_ms)
{
    return item->kind == PLAN_SHOVEL && now_ms >= r->nodes_since_ms + RUNNER_SETTLE_MS &&
           !find_candidate(r, plan_item_hash(item), true) && !(item->queue && r->cleanup_count);
}

/* Returns true once this node has been the item's owner for long enough. Call it in every look until then. */
static bool runner_has_settled(struct runner *r, const struct plan_item *item, uint64_t now_ms)
{
    if (is_new_shovel(r, item, now_ms)) return true;
    uint64_t key = plan_item_key(item);
    struct candidate *c = find_candidate(r, key, false);
    if (!c) c = add_candidate(r, key, false, now_ms);
    c->seen = true;
    return now_ms >= c->since_ms + settle_ms(r, item, c->since_ms);
}

static void forget_candidates(struct runner *r, uint64_t now_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < r->candidate_count; i++) {
        const struct candidate *c = &r->candidates[i];
        if (c->is_stop ? now_ms >= c->since_ms + RUNNER_SETTLE_MS : !c->seen) continue;
        r->candidates[kept] = r->candidates[i];
        r->candidates[kept++].seen = false;
    }
    r->candidate_count = kept;
}

static bool is_paused(const struct plan_item *item)
{
    json_t *value = json_loads(item->text, 0, NULL);
    bool paused = json_is_true(json_object_get(value, "paused"));
    json_decref(value);
    return paused;
}

/* What this node should run of a plan, and does not: started when it has settled. */
static void start_missing(struct runner *r, const struct plan *p, uint64_t nodes, uint64_t now_ms)
{
    struct map_u64 by_hash = {0};
    for (size_t i = 0, known = 0; i < p->count; i++) {
        const struct plan_item *item = &p->items[i];
        for (; known < r->worker_count; known++) map_u64_set(&by_hash, plan_item_hash(worker_item(r->workers[known])), r->workers[known]);
        if (!runner_is_owner(r, item, nodes) || find_worker(r, &by_hash, item) || is_paused(item)) continue;
        if (runner_has_settled(r, item, now_ms)) start_worker(r, item);
    }
    map_u64_close(&by_hash);
}

/* Keeps the first item for each plan_item_hash(). */
static void index_plan(struct map_u64 *by_hash, const struct plan *p)
{
    for (size_t i = 0; i < p->count; i++)
        if (!map_u64_get(by_hash, plan_item_hash(&p->items[i]))) map_u64_set(by_hash, plan_item_hash(&p->items[i]), &p->items[i]);
}

/* Returns the worker's item in the plan, or NULL if that has changed or is gone. */
static const struct plan_item *find_item(const struct runner *r, const struct map_u64 *by_hash, const struct worker *w)
{
    const struct plan *const plans[] = {&r->fixed, &r->dynamic};
    const struct plan_item *likely = map_u64_get(by_hash, plan_item_hash(worker_item(w)));
    if (!likely || worker_is_unchanged(w, likely)) return likely;
    for (size_t p = 0; p < 2; p++)
        for (size_t i = 0; i < plans[p]->count; i++)
            if (worker_is_unchanged(w, &plans[p]->items[i])) return &plans[p]->items[i];
    return NULL;
}

/* What this node runs and should not (or not so) is drained, and then stopped. */
static void stop_others(struct runner *r, uint64_t nodes)
{
    size_t kept = 0;
    struct map_u64 by_hash = {0};
    index_plan(&by_hash, &r->fixed);
    index_plan(&by_hash, &r->dynamic);
    for (size_t i = 0; i < r->worker_count; i++) {
        struct worker *w = r->workers[i];
        const struct plan_item *item = find_item(r, &by_hash, w);
        bool moves = !runner_is_owner(r, item ? item : worker_item(w), nodes);
        bool stays = item && !moves && !is_paused(item) && !worker_is_draining(w);
        if (stays || !worker_drain(w, moves ? WORKER_DRAIN_MS : BRIDGE_DRAIN_MS)) {
            r->workers[kept++] = w;
            continue;
        }
        on_note(r, w, false, "stopped", NULL);
        add_candidate(r, plan_item_hash(worker_item(w)), true, loop_now_ms(r->worker_host.loop));
        r->queue_watch_stale = r->queue_watch_stale || worker_queue_link(w);
        if (!item && worker_exchange_link(w)) cleanups_end_exchange_link(r, w, nodes);
        worker_close(w);
    }
    r->worker_count = kept;
    map_u64_close(&by_hash);
}

/* A shovel whose delete-after came true takes its parameter with it. */
static void delete_done(struct runner *r)
{
    for (size_t i = 0; i < r->worker_count; i++) {
        const struct plan_item *item = worker_item(r->workers[i]);
        struct node_change_result result;
        if (item->kind != PLAN_SHOVEL || !worker_is_done(r->workers[i]) || worker_is_draining(r->workers[i])) continue;
        struct topology_command c = registry_clear_command(REGISTRY_PARAMETER, slice_str(item->vhost),
                                                           slice_str("shovel"), slice_str(item->name));
        if (node_change(r->node, &c, &result)) continue; /* it is tried again at the next look */
        /* A new shovel of the same name must not be taken for this one. */
        worker_drain(r->workers[i], WORKER_DRAIN_MS);
        struct audit_event *e = audit_event_create("parameter.cleared", NULL, true);
        audit_event_put(e, "vhost", c.vhost);
        audit_event_put(e, "component", c.name);
        audit_event_put(e, "name", slice_str(item->name));
        node_report_event(r->node, e);
    }
}

/* --- status and wishes --- */

static void publish_status(struct runner *r)
{
    struct buf all = {0};
    buf_put_u8(&all, '[');
    for (size_t i = 0; i < r->worker_count + r->cleanup_count; i++) {
        json_t *one = worker_status(i < r->worker_count ? r->workers[i] : r->cleanups[i - r->worker_count]);
        json_object_set_new(one, "node", json_string(r->settings->name));
        char *text = json_dumps(one, JSON_COMPACT);
        if (text) buf_printf(&all, "%s%s", all.size > 1 ? "," : "", text);
        free(text);
        json_decref(one);
    }
    buf_put_u8(&all, ']');
    pthread_mutex_lock(&r->lock);
    buf_close(&r->status);
    r->status = all;
    pthread_mutex_unlock(&r->lock);
}

void runner_status_any(struct runner *r, struct buf *json)
{
    pthread_mutex_lock(&r->lock);
    buf_put_slice(json, buf_slice(&r->status));
    pthread_mutex_unlock(&r->lock);
}

void runner_restart_any(struct runner *r, const char *kind, const char *vhost, const char *name, const char *upstream)
{
    pthread_mutex_lock(&r->lock);
    plan_add(&r->restarts, PLAN_SHOVEL, slice_str(vhost), slice_str(name), slice_str(upstream), slice_str(kind), 0);
    pthread_mutex_unlock(&r->lock);
}

/* `wish` has names, and in its text whether a shovel or a federation link is meant. */
static bool is_meant(const struct worker *w, const struct plan_item *wish)
{
    const struct plan_item *item = worker_item(w);
    bool shovel = item->kind == PLAN_SHOVEL || item->kind == PLAN_STATIC_SHOVEL;
    return shovel == !strcmp(wish->text, "shovel") && !strcmp(item->vhost, wish->vhost) &&
           !strcmp(item->name, wish->name) && !strcmp(item->upstream, wish->upstream);
}

static void carry_out_restarts(struct runner *r)
{
    pthread_mutex_lock(&r->lock);
    struct plan wishes = r->restarts;
    r->restarts = (struct plan){0};
    pthread_mutex_unlock(&r->lock);
    for (size_t i = 0; i < wishes.count; i++) {
        const struct plan_item *wish = &wishes.items[i];
        for (size_t w = 0; w < r->worker_count; w++)
            if (is_meant(r->workers[w], wish)) worker_restart(r->workers[w], "restarted by an operator");
    }
    plan_close(&wishes);
}

int runner_check_parameter(const char *component, const char *name, struct slice value, struct err *err)
{
    struct shovel_definition shovel;
    struct upstream upstream;
    int code = 0;
    json_t *json = json_of(value, err);
    if (!json) return ERR_INVALID;
    if (!strcmp(component, "shovel")) {
        code = shovel_definition_read(&shovel, name, json, err);
        if (!code) shovel_definition_close(&shovel);
    } else if (!strcmp(component, "federation-upstream")) {
        code = upstream_read(&upstream, name, json, err);
        if (!code) upstream_close(&upstream);
    } else if (!strcmp(component, "federation-upstream-set")) {
        code = upstream_set_check(name, json, err);
    }
    json_decref(json);
    return code;
}

/* --- the look around --- */

static void on_look(void *self)
{
    struct runner *r = self;
    uint64_t now_ms = loop_now_ms(r->worker_host.loop), nodes = look_around(r);
    r->looked_ms = now_ms;
    if (nodes != r->nodes) r->nodes_since_ms = now_ms;
    r->nodes = nodes;
    r->budget.bytes_max = thread_memory_pool_bytes(r->node, r->budget.bytes);
    block_file_tick(r->budget.store);
    net_buffer_budget_measure(&r->buffers, now_ms);
    socket_memory_note_links(r->node, &r->buffers);
    r->worker_host.budget = &r->budget;
    stop_others(r, nodes);
    start_missing(r, &r->fixed, nodes, now_ms);
    start_missing(r, &r->dynamic, nodes, now_ms);
    forget_candidates(r, now_ms);
    look_at_owners(r);
    if (!r->is_refused) cleanups_record_sources(r, nodes);
    look_for_bindings(r);
    queue_watch_update(r);
    carry_out_restarts(r);
    if (!r->is_refused) delete_done(r);
    progress_save_one(r);
    cleanups_turn(r, nodes);
    publish_status(r);
    r->is_idle = !r->worker_count && !r->candidate_count && !r->cleanup_count && !r->is_refused;
    uint64_t delay_ms = r->is_idle ? moment_after(now_ms, RUNNER_IDLE_MS) - now_ms : RUNNER_LOOK_MS;
    loop_timer_start(r->timer, r->is_refused ? RUNNER_STANDBY_MS : delay_ms, 0);
}

/* An idle runner watches no queue, so the registry has changed. A look costs shard 0 a new plan, and keeps its distance. */
static void on_wake(void *self)
{
    struct runner *r = self;
    queue_watch_tell(r);
    if (!r->is_idle) return;
    r->is_idle = false;
    uint64_t now_ms = loop_now_ms(r->worker_host.loop), due_ms = r->looked_ms + RUNNER_LOOK_MS;
    loop_timer_start(r->timer, due_ms > now_ms ? due_ms - now_ms : 0, 0);
}

int runner_check_config(const struct config *config, struct err *err)
{
    struct plan p = {0};
    int code = plan_read_config(&p, config->shovels, err);
    plan_close(&p);
    return code;
}

int runner_open(struct runner **out, struct node *node, const struct config *config, struct err *err)
{
    struct runner *r = mem_zalloc(sizeof *r);
    int code = plan_read_config(&r->fixed, config->shovels, err);
    if (code) {
        mem_free(r);
        return code;
    }
    r->node = node;
    r->budget.store = block_file_open(node);
    r->settings = node_settings(node);
    net_buffer_budget_init(&r->buffers, memory_budget_bytes(r->settings->memory_limit, MEMORY_SOCKETS, 1));
    r->remote_links = restored_links_parse_setting(config->remote_links);
    uri_seal_init(&r->sources.seal, slice_of(r->settings->secret, r->settings->secret_size),
                  slice_str(config->decoder_passphrase));
    uri_seal_add_key(&r->sources.seal, r->settings->old_secret);
    key_file_load(&r->sources.seal, r->settings, r->fixed.count > 0);
    r->replicas = mem_zalloc(r->settings->placement.group_count * sizeof *r->replicas);
    r->thread = loop_thread_open();
    r->worker_host = (struct worker_host){.loop = loop_thread_loop(r->thread),
                                          .buffers = &r->buffers,
                                          .watch = r->settings->certificates,
                                          .cluster_name = r->cluster.name,
                                          .cluster_id = r->cluster.id,
                                          .predeclared = config->shovel_predeclared,
                                          .self = r,
                                          .local = on_local,
                                          .note = on_note,
                                          .save = progress_request};
    r->cleanup_host = r->worker_host;
    r->cleanup_host.note = cleanups_note;
    pthread_mutex_init(&r->lock, NULL);
    buf_put_slice(&r->status, slice_str("[]"));
    r->timer = loop_timer_open(r->worker_host.loop, on_look, r);
    r->save_timer = loop_timer_open(r->worker_host.loop, progress_save_urgent, r);
    loop_timer_start(r->timer, RUNNER_LOOK_MS, 0);
    r->queue_watch_stale = true; /* The first look installs the watch of the registry. */
    loop_thread_on_wake(r->thread, on_wake, r);
    loop_thread_start(r->thread, "links");
    *out = r;
    return 0;
}

struct drain {
    struct runner *runner;
    bool done;
};

static void drain_step(void *arg)
{
    struct drain *d = arg;
    struct runner *r = d->runner;
    r->stopping = true;
    stop_others(r, r->worker_count ? look_around(r) : 0);
    d->done = !r->worker_count;
}

void runner_drain(struct runner *r)
{
    struct drain d = {.runner = r};
    for (loop_thread_call(r->thread, drain_step, &d); !d.done; loop_thread_call(r->thread, drain_step, &d))
        nanosleep(&(struct timespec){.tv_nsec = DRAIN_STEP_NS}, NULL);
}

static void close_all(void *arg)
{
    struct runner *r = arg;
    r->is_idle = false; /* A late wake must not start the timer. */
    progress_stop(r);
    loop_timer_close(r->save_timer, NULL, NULL);
    loop_timer_close(r->timer, NULL, NULL);
    for (size_t i = 0; i < r->worker_count; i++) worker_close(r->workers[i]);
    r->worker_count = 0;
    cleanups_stop(r);
    queue_watch_stop(r);
}

void runner_close(struct runner *r)
{
    loop_thread_call(r->thread, close_all, r);
    loop_thread_close(r->thread);
    block_file_close(r->budget.store);
    plan_close(&r->fixed);
    plan_close(&r->dynamic);
    shovel_loops_close(&r->shovel_definitions);
    plan_close(&r->restarts);
    plan_close(&r->cleanup_tasks);
    sources_close(&r->sources);
    former_links_close(&r->former_links);
    pthread_mutex_destroy(&r->lock);
    buf_close(&r->status);
    mem_free(r->workers);
    mem_free(r->candidates);
    mem_free(r->replicas);
    mem_free(r);
}
