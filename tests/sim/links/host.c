/* The process around a simulated node. It runs the shipped runner (node/runtime/link_runner), and implements the functions of
 * node/runtime/shard, the logger and the links' thread that the runner calls. */
#include <stdarg.h>

#include "base/fiber.h"
#include "node/formats/amqp/spec.h"
#include "node/runtime/link_runner/runner.h"
#include "node/runtime/shard/audit.h"
#include "node/runtime/shard/descriptors.h"
#include "node/runtime/shard/link_hold.h"
#include "node/runtime/shard/spill_files.h"
#include "node/runtime/shard/socket_memory.h"
#include "node/runtime/shard/thread_memory.h"
#include "replication/sys/loop_thread.h"
#include "router/members.h"
#include "tests/sim/links/files.h"
#include "tests/sim/links/run.h"

enum { POWER_CUT_PERCENT = 25 /* of the crashes; the peers of its sockets then hear nothing */ };

struct shard {
    struct node *node;
    uint16_t id;
};

struct loop_thread {
    struct uv_loop_s loop;
    void (*woken)(void *arg);
    void *woken_arg;
    bool wake_wanted;
};

struct node {
    struct loop_thread thread; /* first: loop_thread_open() finds it by the current loop */
    struct site *site;
    struct sim_node *sim;
    struct node_settings settings;
    struct shard shards[SIM_SHARDS_MAX];
    struct link_files *files;
    struct runner *runner; /* NULL: it has been closed */
    /* Timers run on a stack of their own, because node_change() blocks the links' thread while the shards go on. */
    struct fiber *fiber;
    bool is_blocked, is_stopping, is_dead;
    struct node_change_result *result; /* of that change, until it is answered */
};

static struct engine *engine_of(const struct shard *s)
{
    return s->node->sim->shards[s->id].engine;
}

/* --- the links' thread --- */

struct loop_thread *loop_thread_open(void)
{
    return (struct loop_thread *)loop_current();
}

struct uv_loop_s *loop_thread_loop(struct loop_thread *t)
{
    return &t->loop;
}

void loop_thread_start(struct loop_thread *t, const char *name)
{
    (void)t, (void)name; /* hosts_tick() runs the loop */
}

void loop_thread_call(struct loop_thread *t, void (*run)(void *arg), void *arg)
{
    CHECK(&t->loop == loop_current());
    run(arg);
}

void loop_thread_on_wake(struct loop_thread *t, void (*woken)(void *arg), void *arg)
{
    t->woken = woken;
    t->woken_arg = arg;
}

void loop_thread_wake_any(struct loop_thread *t)
{
    t->wake_wanted = true;
}

/* It returns when the process ends, after host_close_links() has waited for the connections to say goodbye. */
void loop_thread_close(struct loop_thread *t)
{
    struct node *n = (struct node *)t;
    while (!n->is_dead) {
        loop_run_timers(&t->loop);
        if (!n->is_dead) fiber_pause(n->fiber);
    }
    loop_finish(&t->loop);
}

/* Only runner_drain() sleeps, on the main thread, and the links' thread runs meanwhile. */
void host_sleep(uint64_t ms)
{
    struct node *n = (struct node *)loop_current();
    struct uv_loop_s *loop = &n->thread.loop;
    for (uint64_t until_ms = loop->now_ms + ms; loop->now_ms < until_ms;) {
        loop_run_timers(loop);
        if (n->is_dead) loop->now_ms++;
        else fiber_pause(n->fiber);
    }
}

static void run_thread(struct fiber *fiber, void *arg)
{
    struct node *n = arg;
    while (n->runner || !n->is_dead) {
        if (n->runner && (n->is_dead || n->is_stopping)) {
            if (!n->is_dead) runner_drain(n->runner);
            struct runner *runner = n->runner;
            n->runner = NULL;
            runner_close(runner);
        }
        if (n->is_dead) continue;
        loop_run_timers(&n->thread.loop);
        if (!n->is_dead) fiber_pause(fiber);
    }
}

static void start(struct site *s, struct sim_node *sim)
{
    struct node *n = mem_zalloc(sizeof *n);
    struct config *config = mem_zalloc(sizeof *config);
    struct err err;
    n->site = s;
    n->sim = sim;
    n->settings = (struct node_settings){.node = sim->id,
                                         .name = "sim",
                                         .shard_count = sim->shard_count,
                                         .placement = sim->w->placement,
                                         .password_rules.hashing = "rabbit_password_hashing_sha256",
                                         .session = sim->w->session};
    n->settings.memory_limit = s->run->scenario.watermark_bytes;
    n->files = link_files_create(s);
    for (uint16_t i = 0; i < sim->shard_count; i++) n->shards[i] = (struct shard){n, i};
    loop_init(&n->thread.loop, (struct address){(uint8_t)s->id, sim->id}, s->run->now_ms);
    snprintf(config->cluster_name, sizeof config->cluster_name, "%s", s->name);
    loop_enter(&n->thread.loop);
    CHECK(runner_open(&n->runner, n, config, &err) == 0);
    mem_free(config);
    n->fiber = fiber_create(run_thread, n);
    s->nodes[sim->id] = n;
}

static void tick(struct node *n)
{
    struct uv_loop_s *loop = &n->thread.loop;
    loop->now_ms = n->site->run->now_ms;
    loop->wall_ms = node_clock_ms(n->sim);
    link_files_tick(n->files);
    loop_enter(loop);
    bool has_work = loop->next_timer_ms <= loop->now_ms || (n->runner && n->is_stopping);
    if (n->is_blocked ? !n->result : has_work) fiber_resume(n->fiber, 1);
    if (!n->is_blocked && n->runner && n->thread.wake_wanted) {
        n->thread.wake_wanted = false;
        n->thread.woken(n->thread.woken_arg);
    }
    if (!n->is_blocked) loop_run_watches(loop);
}

void hosts_tick(struct site *s)
{
    for (uint8_t id = 1; id <= s->cluster.w->node_count; id++) {
        struct sim_node *sim = s->cluster.w->nodes[id];
        if (!node_alive(sim)) continue;
        if (!s->nodes[id] && !sim->stop_at_ms) start(s, sim);
        if (s->nodes[id]) tick(s->nodes[id]);
    }
    loop_enter(NULL);
}

bool host_close_links(struct site *s, uint8_t id)
{
    struct node *n = s->nodes[id];
    if (!n) return true;
    n->is_stopping = true;
    return !n->runner && list_empty(&n->thread.loop.timers);
}

/* The runner is closed to free its memory. Its sockets and the cluster no longer hear of what it does. */
void host_node_gone(struct site *s, uint8_t id)
{
    struct node *n = s->nodes[id];
    if (!n) return;
    bool silently = n->runner && random_percent(&s->run->random, POWER_CUT_PERCENT);
    network_node_gone(&s->run->network, n->thread.loop.address, silently);
    n->is_dead = true;
    loop_enter(&n->thread.loop);
    fiber_resume(n->fiber, 1);
    fiber_destroy(n->fiber);
    loop_enter(NULL);
    link_files_destroy(n->files);
    s->nodes[id] = NULL;
    mem_free(n);
}

json_t *hosts_link_status(const struct site *s)
{
    json_t *all = json_array();
    for (unsigned id = 1; id <= SIM_NODES_MAX; id++) {
        struct buf text = {0};
        if (!s->nodes[id] || !s->nodes[id]->runner) continue;
        runner_status_any(s->nodes[id]->runner, &text);
        json_t *links = json_loadb((const char *)text.data, text.size, 0, NULL);
        CHECK(json_array_extend(all, links) == 0);
        json_decref(links);
        buf_close(&text);
    }
    return all;
}

void hosts_restart_link(struct site *s, const char *kind, const char *name, const char *upstream)
{
    for (unsigned id = 1; id <= SIM_NODES_MAX; id++)
        if (s->nodes[id] && s->nodes[id]->runner) runner_restart_any(s->nodes[id]->runner, kind, VHOST, name, upstream);
}

/* --- node/runtime/shard/node.h --- */

struct shard *node_shard(struct node *n, uint16_t id)
{
    return &n->shards[id];
}

void socket_memory_note_links(struct node *n, const struct net_buffer_budget *budget)
{
    (void)n, (void)budget;
}

enum { RESERVE_DIVISOR = 8, POOL_BYTES = 16 << 20 };

static uint64_t all_resident(void)
{
    return UINT32_MAX;
}

/* A node with a watermark has no free memory, and a reserve so small that large messages need files. */
void thread_memory_follow(struct node *n, struct memory_account *account)
{
    account->resident_bytes = all_resident;
    account->usable_bytes = n->settings.memory_limit;
    account->assured_bytes = n->settings.memory_limit / RESERVE_DIVISOR;
}

uint64_t thread_memory_pool_bytes(struct node *n, uint64_t held_bytes)
{
    (void)held_bytes;
    return n->settings.memory_limit ? POOL_BYTES : UINT64_MAX >> 8;
}

const struct node_settings *node_settings(const struct node *n)
{
    return &n->settings;
}

/* Links reach a simulated node only by the names of the simulated network. */
const struct node_listeners *node_listener_addresses(const struct node *n)
{
    static const struct node_listeners none;
    (void)n;
    return &none;
}

uint64_t node_uptime_ms(const struct node *n)
{
    return n->thread.loop.now_ms;
}

struct temporary_space spill_files_space(struct node *n)
{
    return link_files_space(n->files);
}

static void on_changed(void *arg, const struct broker_changed *changed)
{
    const struct sim_node *sim = arg;
    struct node *n = ((struct site *)sim->w->swarm)->nodes[sim->id];
    if (!n) return; /* its broker is being closed */
    *n->result = (struct node_change_result){.reply_code = changed->reply_code, .created = changed->created};
    n->result = NULL;
}

int node_change(struct node *n, const struct topology_command *c, struct node_change_result *r)
{
    *r = (struct node_change_result){.reply_code = 541};
    if (n->is_dead) return r->reply_code;
    n->result = r;
    broker_change(node_broker(n->sim), c, on_changed, n->sim);
    n->is_blocked = true;
    while (n->result && !n->is_dead) fiber_pause(n->fiber);
    n->is_blocked = false;
    return r->reply_code;
}

/* Freed by the later of the broker's reply and node_change_end(). */
struct node_pending_change {
    uint16_t reply_code;
    bool done, abandoned;
};

static void on_pending_changed(void *arg, const struct broker_changed *changed)
{
    struct node_pending_change *w = arg;
    w->reply_code = changed->reply_code;
    w->done = true;
    if (w->abandoned) mem_free(w);
}

struct node_pending_change *node_change_begin(struct node *n, const struct topology_command *c)
{
    struct node_pending_change *w = mem_zalloc(sizeof *w);
    if (n->is_dead) on_pending_changed(w, &(struct broker_changed){.reply_code = 541});
    else broker_change(node_broker(n->sim), c, on_pending_changed, w);
    return w;
}

bool node_change_poll(struct node_pending_change *w, uint16_t *reply_code)
{
    /* A real process would have exited. Here its links have to wind down, so the change fails. */
    bool is_dead = ((const struct node *)loop_current())->is_dead;
    *reply_code = !w->done && is_dead ? AMQP_INTERNAL_ERROR : w->reply_code;
    return w->done || is_dead;
}

void node_change_end(struct node_pending_change *w)
{
    if (w->done) mem_free(w);
    else w->abandoned = true;
}

void node_report_event(struct node *n, struct audit_event *e)
{
    (void)n;
    audit_event_destroy(e);
}

void logger_printf(struct logger *l, int level, int shard, const char *format, ...)
{
    const struct node *n = (const struct node *)loop_current();
    char line[LOGGER_LINE_SIZE];
    va_list arguments;
    (void)l, (void)level, (void)shard;
    va_start(arguments, format);
    vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    if (!n->is_dead) site_trace(n->site, "node %u: %s", n->sim->id, line);
}

/* --- node/runtime/shard/shard.h --- */

void shard_call_any(struct shard *s, void (*call)(struct shard *s, void *arg), void *arg)
{
    call(s, arg);
}

void shard_open_link(struct shard *s, int fd, struct slice owner, unsigned exemptions)
{
    if (shard_stopping(s)) tcp_close(tcp_find(fd));
    else server_open_link(s->node->site, tcp_find(fd), s->id, owner, exemptions);
}

uint16_t shard_id(const struct shard *s)
{
    return s->id;
}

struct broker *shard_broker(struct shard *s)
{
    return engine_broker(engine_of(s));
}

bool shard_stopping(const struct shard *s)
{
    return s->node->is_dead || s->node->sim->stop_at_ms;
}

bool shard_peer_connected(const struct shard *s, uint8_t node)
{
    return node == s->node->sim->id || shard_connected(&s->node->sim->shards[s->id], node);
}

/* The secret of a simulated cluster never changes. */
uint64_t shard_members_without_secret(const struct shard *s)
{
    (void)s;
    return 0;
}

/* No node joins or leaves a simulated cluster. */
uint32_t shard_members(const struct shard *s, uint8_t nodes[static 64])
{
    const struct placement *placement = &s->node->settings.placement;
    memcpy(nodes, placement->nodes, placement->node_count);
    return placement->node_count;
}

/* The runners know the nodes by their places in the world, which a new member ID does not change. */
uint32_t shard_replicas(struct shard *s, uint32_t group, uint8_t nodes[static GROUP_MEMBERS_MAX])
{
    const struct placed *placed = topology_placed(engine_topology(engine_of(s)), group);
    for (uint32_t i = 0; i < placed->count; i++) nodes[i] = world_node_of_member(s->node->sim->w, placed->nodes[i]);
    return placed->count;
}

/* Simulated sockets have no limit of open files. */
bool descriptors_may_keep(int fd, enum descriptors_use use)
{
    (void)fd;
    (void)use;
    return true;
}

/* The simulated operator never runs stop_app. */
bool node_holds_links_any(struct node *n)
{
    (void)n;
    return false;
}
