/* A node: the shipped engines of its shards (node/runtime/engine), with our executors, disk, network and clock. */
#include <stdio.h>
#include <stdlib.h>

#include "node/queue/port/pace.h"
#include "replication/link/link.h"
#include "replication/link/tokens.h"
#include "router/lives.h"
#include "router/members.h"
#include "router/site.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/sim.h"
#include "tests/sim/swarm/copies.h"
#include "tests/sim/swarm/hooks.h"
#include "tests/sim/swarm/loans.h"
#include "tests/sim/swarm/shortage.h"

enum {
    SYNC_MS = 6,
    SLOW_SYNC_MS = 900,
    IDLE_AFTER_MS = 100,   /* so short that every pause of the clients has idle heartbeats */
    WORK_PER_TURN = 10000, /* ns: so little that states of a few messages take several turns to be taken down */
    CLOCK_JUMP_MS = 3600000,
    SETTLED_MS = 2500, /* after its start a node has heard the time from the others */
};

bool node_alive(const struct sim_node *n)
{
    return n->running && n->paused_until_ms <= n->w->now_ms;
}

bool node_serves(const struct sim_node *n)
{
    const struct group *meta = node_alive(n) ? node_group(n, 0) : NULL;
    return meta && !n->witness && group_has_voter(meta, n->member) &&
           topology_member(node_topology(n), n->member)->history.generation == n->generation;
}

bool node_site_serves(const struct sim_node *n)
{
    return node_alive(n) && !n->witness && !site_refuses_clients(node_topology(n), n->member, n->shards[0].epoch);
}

/* --- what an engine asks of the world --- */

/* Engines name their peers by node ID. */
static uint8_t node_of(const struct sim_shard *s, uint8_t member)
{
    return world_node_of_member(s->node->w, member);
}

static uint64_t io_now_ms(void *self)
{
    struct sim_shard *s = self;
    return s->node->w->now_ms;
}

uint64_t node_clock_ms(const struct sim_node *n)
{
    return (uint64_t)((int64_t)(SIM_CLOCK_BASE_MS + n->w->now_ms) + n->clock_off_ms + n->w->clock_skew_ms);
}

static uint64_t io_clock_ms(void *self)
{
    return node_clock_ms(((struct sim_shard *)self)->node);
}

static void io_random_bytes(void *self, void *bytes, size_t size)
{
    struct sim_shard *s = self;
    for (size_t i = 0; i < size; i++) ((uint8_t *)bytes)[i] = (uint8_t)random_u64(&s->node->w->random);
}

/* What it says is also how we know of it. */
static void io_note(void *self, int level, const char *line)
{
    struct sim_node *n = ((struct sim_shard *)self)->node;
    unsigned group;
    if (n->ghost) return;
    world_say(n->w, "node %u: [%d] %s", n->id, level, line);
    n->w->transfers += strstr(line, "transfer_installed") != NULL;
    n->w->dropped += strstr(line, "replica removed") != NULL;
    if (sscanf(line, "group leads group=%u", &group) == 1) {
        n->w->elections++;
        leaders_check(n->w, n->id, group);
    }
    filling_note(n, line);
    trap_note(n->w, n->id, line);
    if (n->w->swarm) swarm_note(n->w->swarm, n->id, line);
}

static void io_fail(void *self, int code)
{
    struct sim_node *n = ((struct sim_shard *)self)->node;
    if (!n->ghost) world_say(n->w, "node %u ends with code %d", n->id, code);
    if (!n->ghost && n->w->options.full_disks && n->w->options.calm)
        world_fail(n->w, "node %u ends with code %d, though nothing but room was missing", n->id, code);
    n->stop_wanted = !n->ghost;
}

static void io_send(void *self, uint8_t to, uint64_t way, uint8_t type, struct slice head, const struct part *parts,
                    uint32_t part_count)
{
    struct sim_shard *s = self;
    if (!(to = node_of(s, to))) return;
    if (s->node->w->options.bugs.slow_heartbeats) way = 0; /* nothing passes anything */
    if (!s->node->ghost && !planted_skips(s, type, head, parts, part_count))
        net_send(s->node->w, shard_line_of_frame(s, to, type, head), s->node->id, to, way, type, head, parts, part_count);
}

static void io_send_to_site(void *self, uint32_t connection, struct part message)
{
    struct sim_node *n = ((struct sim_shard *)self)->node;
    if (!n->ghost && n->w->site_hooks) n->w->site_hooks->send(n, connection, message);
}

static void io_applied_source(void *self, uint32_t group, uint32_t timeline, const struct entry *e)
{
    struct sim_node *n = ((struct sim_shard *)self)->node;
    if (!n->ghost && n->w->site_hooks) n->w->site_hooks->applied_source(n, group, timeline, e);
}

static bool io_connected(void *self, uint8_t peer)
{
    struct sim_shard *s = self;
    return !s->node->ghost && shard_connected(s, node_of(s, peer));
}

static bool io_reaches(void *self, uint8_t peer, uint32_t group)
{
    struct sim_shard *s = self;
    if (!(peer = node_of(s, peer))) return false;
    return !s->node->ghost && net_connected(s->node->w, shard_line_of_group(s, peer, group), s->node->id, peer);
}

static uint32_t io_peer_epoch(void *self, uint8_t peer)
{
    struct sim_shard *s = self;
    const struct sim_node *n = s->node->w->nodes[node_of(s, peer)];
    return n && !n->removed ? n->shards[s->id % n->shard_count].epoch : 0;
}

static uint64_t scale_of(const struct world *w)
{
    return w->options.pressure ? SIM_LINK_SCALE : 1;
}

static uint64_t io_queued_bytes(void *self, uint8_t peer)
{
    struct sim_shard *s = self;
    return shard_queued(s, node_of(s, peer)) * scale_of(s->node->w);
}

static uint64_t io_queued_before(void *self, uint8_t peer, uint64_t way, uint64_t position)
{
    struct sim_shard *s = self;
    struct world *w = s->node->w;
    if (!(peer = node_of(s, peer))) return 0;
    uint32_t line = shard_line_of_group(s, peer, (uint32_t)way);
    return w->options.bugs.flood ? 0 : net_queued_before(w, line, s->node->id, peer, way, position) * scale_of(w);
}

static uint64_t io_position(void *self, uint8_t peer, uint32_t group)
{
    struct sim_shard *s = self;
    if (!(peer = node_of(s, peer))) return 0;
    return net_position(s->node->w, shard_line_of_group(s, peer, group), s->node->id, peer);
}

static struct engine *io_sibling(void *self, uint16_t shard)
{
    struct sim_shard *s = self;
    return s->node->shards[shard].engine;
}

static void io_wake(void *self, uint16_t shard)
{
    (void)self;
    (void)shard; /* every engine has a turn each millisecond */
}

static void io_turn_soon(void *self)
{
    (void)self;
}

/* As node_epoch_gone(): the first shard that hears of it takes the next epoch for all. */
static void io_epoch_gone(void *self, uint32_t epoch)
{
    struct sim_shard *s = self;
    struct sim_node *n = s->node;
    if (epoch != n->epoch) return;
    n->epoch++;
    engine_take_epoch(s->engine, n->epoch);
    for (uint16_t i = 0; i < n->shard_count; i++) {
        if (i == s->id) continue;
        struct mail *m = mail_create(MAIL_EPOCH);
        m->epoch.epoch = n->epoch;
        engine_post(s->engine, i, m);
    }
}

static void io_epoch_taken(void *self, uint32_t epoch)
{
    ((struct sim_shard *)self)->epoch = epoch;
}

static void io_take(void *self, struct mail *m)
{
    (void)self;
    (void)m;
    abort(); /* Only a real shard sends such mail, and takes it for a socket or an alarm. */
}

static void io_nothing(void *self)
{
    (void)self;
}

static void io_no_room(void *self)
{
    filling_no_room(((struct sim_shard *)self)->node);
}

static void io_begin(void *self)
{
    filling_turn(self);
    shortage_turn(self);
}

static void lived(void *arg, uint8_t node, uint32_t epoch)
{
    struct sim_shard *s = arg;
    if (node != s->node->member) link_past_lived(&s->past[node_of(s, node)], epoch);
}

static void io_second(void *self)
{
    struct sim_shard *s = self;
    topology_lives(engine_topology(s->engine), lived, s);
    /* Every eighth swarm run is always short of memory. */
    if (s->node->w->swarm && s->node->w->options.seed % 8 == 0) engine_release_memory(s->engine);
}

static void io_sessions(void *self)
{
    struct sim_shard *s = self;
    for (unsigned i = 0; i < s->node->w->client_count; i++) course_client_turn_end(s->node->w->clients[i], s);
    for (unsigned i = 0; i < s->node->w->log_client_count; i++) log_client_turn_end(s->node->w->log_clients[i], s);
    if (s->node->w->swarm) swarm_turn_end(s->node->w->swarm, s);
}

/* In two of three runs many messages go in several entries. */
static uint32_t piece_bytes(const struct sim_options *options)
{
    bool large = options->pressure || options->slow_lines;
    bool whole = options->trap || options->full_disks || options->seed % 3 == 0;
    return whole ? 0 : large ? 64 << 10 : options->logs ? 4 << 10 : 200; /* batches of logs are larger */
}

static void io_opens(void *self, struct group_params *params)
{
    struct sim_node *n = ((struct sim_shard *)self)->node;
    const struct sim_bugs *bugs = &n->w->options.bugs;
    params->trailing_bytes = 4 << 10;
    params->trailing_entries = 8;
    params->unsynced_bytes = !n->w->options.trap && n->w->options.seed % 4 == 1 ? 8 * (uint64_t)piece_bytes(&n->w->options) : 0;
    params->piece_bytes = piece_bytes(&n->w->options);
    if (n->w->swarm) swarm_group_params(n->w->swarm, params);
    /* This trap needs a candidate that raises its term alone, as one of version 1.0 does. */
    params->faults.repair_off[15] = exception_if("lone-candidate", n->w->options.trap == TRAP_OLD_TERM);
    if (bugs->repair_off) params->faults.repair_off[bugs->repair_off] = true;
    sim_loans_set_bounds(n->w, params->store);
    watch_machine(&n->groups[params->id], &params->machine);
}

static void fill_io(struct sim_shard *s)
{
    s->io = (struct engine_io){.self = s,
                               .now_ms = io_now_ms,
                               .clock_ms = io_clock_ms,
                               .random_bytes = io_random_bytes,
                               .note = io_note,
                               .fail = io_fail,
                               .no_room = io_no_room,
                               .disk_offer = filling_offer,
                               .catch_up_space = filling_catch_up_space,
                               .send = io_send,
                               .send_to_site = io_send_to_site,
                               .applied_source = io_applied_source,
                               .connected = io_connected,
                               .reaches = io_reaches,
                               .peer_epoch = io_peer_epoch,
                               .queued_bytes = io_queued_bytes,
                               .queued_before = io_queued_before,
                               .position = io_position,
                               .sibling = io_sibling,
                               .wake = io_wake,
                               .turn_soon = io_turn_soon,
                               .epoch_gone = io_epoch_gone,
                               .epoch_taken = io_epoch_taken,
                               .take = io_take,
                               .begin = io_begin,
                               .second = io_second,
                               .sessions = io_sessions,
                               .write = io_nothing,
                               .opens = io_opens};
}

/* --- what others see of a node --- */

static struct engine *engine_of(const struct sim_node *n, uint32_t group)
{
    return n->shards[group % n->shard_count].engine;
}

struct group *node_group(const struct sim_node *n, uint32_t group)
{
    return n->running ? engine_group(engine_of(n, group), group) : NULL;
}

struct queue_machine *node_queues(const struct sim_node *n, uint32_t group)
{
    return n->running ? broker_queues(engine_broker(engine_of(n, group)), group) : NULL;
}

struct topology *node_topology(const struct sim_node *n)
{
    return engine_topology(n->shards[0].engine);
}

struct broker *node_broker(const struct sim_node *n)
{
    return engine_broker(n->shards[0].engine);
}

/* --- the wall clock --- */

static bool has_settled(const struct sim_node *n)
{
    return n->running && n->w->now_ms >= n->started_ms + SETTLED_MS;
}

/* Where nobody is left who knows the time, all depends on the wall clock: then it is right. */
static void set_clocks(struct world *w)
{
    unsigned settled = 0;
    if (w->swarm) return; /* its faults set the clocks */
    for (uint8_t i = 1; i <= w->node_count; i++) settled += has_settled(w->nodes[i]);
    for (uint8_t i = 1; i <= w->node_count && settled < SIM_NODES - 1; i++)
        if (exception_if("clock-corrected", !has_settled(w->nodes[i]) && w->nodes[i]->clock_off_ms))
            w->nodes[i]->clock_off_ms = 0;
}

void node_clock_jumps(struct sim_node *n)
{
    n->clock_off_ms = n->clock_off_ms ? 0 : random_percent(&n->w->random, 50) ? CLOCK_JUMP_MS : -CLOCK_JUMP_MS;
    set_clocks(n->w);
    world_say(n->w, "the clock of node %u is %lld ms off", n->id, (long long)n->clock_off_ms);
}

/* --- life --- */

struct sim_node *node_create(struct world *w, uint8_t id)
{
    struct sim_node *n = mem_zalloc(sizeof *n);
    n->w = w;
    n->id = n->member = n->data_id[0] = id;
    n->name = "";
    n->disk = disk_create();
    n->shard_count = w->options.shards ? w->options.shards : 1;
    for (uint32_t g = 0; g < SIM_GROUPS; g++) n->groups[g] = (struct sim_group){.node = n, .id = g};
    for (uint16_t i = 0; i < SIM_SHARDS_MAX; i++) {
        n->shards[i].node = n;
        n->shards[i].id = i;
        fill_io(&n->shards[i]);
    }
    return n;
}


static uint64_t pace_bytes(const struct world *w)
{
    if (w->options.bugs.flood) return UINT64_MAX;
    return w->options.pressure ? PACE_BYTES_MAX / SIM_LINK_SCALE : 0;
}

static uint64_t world_now_ns(void *self)
{
    return ((struct world *)self)->now_ms * 1000000;
}

static void create_engine(struct sim_shard *s)
{
    struct sim_node *n = s->node;
    struct world *w = n->w;
    for (int i = 0; i < SIM_EXECUTORS; i++) s->executors[i] = jobs_create();
    n->founding = w->placement;
    if (n->replicas) n->founding.replicas = n->replicas;
    if (n->generation) n->founding.node_count = 0;
    s->epoch = n->epoch;
    memset(s->past, 0, sizeof s->past);
    n->foreground = (struct foreground){.now_ns = world_now_ns, .self = w};
    struct engine_params params = {
        .io = &s->io,
        .fs = &n->fs.fs,
        .log_executor = s->executors[0],
        .store_executor = s->executors[1],
        .read_executor = s->executors[2],
        .run_executor = s->executors[3],
        .foreground = w->options.seed % 2 ? &n->foreground : NULL,
        .tokens = n->tokens,
        .data_dir = "",
        .has_peers = w->node_count > 1,
        .witness = n->witness,
        .node = n->member,
        .epoch = n->epoch,
        .shard = s->id,
        .shard_count = n->shard_count,
        .side = n->layout.side,
        .placement = &n->founding,
        .session = &w->session,
        .open_to_all = true,
        .pace_bytes = pace_bytes(w),
        .election_timeout_ms = 500,
        .heartbeat_ms = 100,
        .node_timeout_ms = 8000,
        .disconnected_timeout_ms = w->options.soon_disconnected ? 1500 : 0,
        .log_file_size = SIM_LOG_FILE_SIZE,
        .log_bytes_max = 512 << 10,
        .log_cache_size = 16 << 10,
        .checkpoint_log_bytes = w->options.trap == TRAP_LOST_ANSWERS ? 2 << 10 : SIM_CHECKPOINT_LOG_BYTES,
        .bulk_bytes = SIM_WHOLE_MAX,
        .work_per_turn = WORK_PER_TURN,
        .idle_after_ms = w->options.seed % 3 ? IDLE_AFTER_MS : 0,
    };
    controlled_params(n, &params);
    if (w->swarm) params.scrub.executor = s->executors[4];
    if (w->swarm) swarm_engine_params(w->swarm, &params);
    s->engine = engine_create(&params);
}

/* The ghost's work is carried out in the void, so that everything can be closed in order. */
static void drain_executors(struct sim_node *n)
{
    bool more = true;
    while (more) {
        more = false;
        for (uint16_t s = 0; s < n->shard_count; s++) {
            more |= engine_hurry(n->shards[s].engine);
            for (int i = 0; i < SIM_EXECUTORS; i++)
                while (jobs_pending(n->shards[s].executors[i])) {
                    jobs_step(n->shards[s].executors[i]);
                    more = true;
                }
        }
    }
}

static void tear_down(struct sim_node *n)
{
    drain_executors(n);
    for (uint16_t i = 0; i < n->shard_count; i++) shortage_stop(&n->shards[i]);
    for (uint16_t i = 0; i < n->shard_count; i++) engine_close(n->shards[i].engine);
    for (uint16_t i = 0; i < n->shard_count; i++) {
        struct sim_shard *s = &n->shards[i];
        engine_destroy(s->engine);
        s->engine = NULL;
        shortage_close(s);
        for (int e = 0; e < SIM_EXECUTORS; e++) jobs_destroy(s->executors[e]);
    }
    fs_reserve_close(n->fs.reserve);
}

void sim_node_start(struct sim_node *n)
{
    struct err err;
    char refusal[ERR_TEXT_SIZE] = "";
    n->epoch++;
    n->w->lives++;
    memcpy(n->life, &n->w->lives, sizeof n->life);
    n->stop_wanted = n->logs_degraded = false;
    set_clocks(n->w);
    n->started_ms = n->w->now_ms;
    planted_in_disk(n);
    if (!n->full_until_ms) disk_set_size(n->disk, n->disk_bytes); /* it may be a copy from a day when it was full */
    copies_load_tokens(n);
    shards_choose(n);
    filling_start(n);
    for (uint16_t i = 0; i < n->shard_count; i++) create_engine(&n->shards[i]);
    for (uint16_t i = 0; i < n->shard_count; i++)
        if (engine_open(n->shards[i].engine, &err)) snprintf(refusal, sizeof refusal, "%s", err.text);
    if (refusal[0] && n->whole) tear_down(n);
    data_started(n, refusal[0] ? refusal : NULL);
    if (refusal[0]) return;
    for (uint16_t i = 0; n->w->swarm && i < n->shard_count; i++) {
        swarm_bound_broker(n->w->swarm, engine_broker(n->shards[i].engine));
        shortage_open(&n->shards[i]);
    }
    if (n->tokens) engine_seal_token(n->shards[0].engine);
    n->running = true;
    world_say(n->w, "node %u started, epoch %u", n->id, n->epoch);
}

void node_die(struct sim_node *n, enum death how)
{
    /* What this node has sent to readers may arrive after its end, so note now what its retention has dropped. */
    for (unsigned i = 0; i < SIM_LOGS && n->w->log_client_count; i++) log_book_look(n->w->log_books[i]);
    if (!n->running) return;
    uint64_t seed = random_u64(&n->w->random);
    bool power = how == DEATH_OF_MACHINE || (how == DEATH_OF_ANY && seed % 2);
    world_say(n->w, "node %u %s", n->id, power ? "loses its power" : how == DEATH_BY_REQUEST ? "exits" : "is killed");
    n->w->crashes++;
    fleeting_unsteady(n->w, n->id);
    n->ghost = true;
    struct disk *after = power ? disk_after_crash(n->disk, seed) : how == DEATH_BY_REQUEST ? n->disk : disk_after_kill(n->disk);
    n->running = false;
    n->stop_at_ms = 0;
    set_clocks(n->w);
    for (unsigned i = 0; i < n->w->client_count; i++)
        if (n->w->clients[i]) course_client_node_gone(n->w->clients[i], n->id);
    for (unsigned i = 0; i < n->w->log_client_count; i++) log_client_node_gone(n->w->log_clients[i], n->id);
    if (n->w->swarm) swarm_node_gone(n->w->swarm, n->id);
    tear_down(n);
    if (after != n->disk) disk_destroy(n->disk);
    n->disk = after;
    n->ghost = false;
    net_node_died(n->w, n->id);
}

void node_destroy(struct sim_node *n)
{
    if (n->running) {
        n->ghost = true;
        tear_down(n);
    }
    data_close(n);
    buf_close(&n->settings);
    tokens_destroy(n->tokens);
    disk_destroy(n->disk);
    mem_free(n);
}

/* --- events --- */

void node_up(struct sim_node *n, uint32_t line, uint8_t peer)
{
    const struct sim_node *other = n->w->nodes[peer];
    engine_node_role(n->shards[line % n->shard_count].engine, other->member, other->witness);
    engine_node_up(n->shards[line % n->shard_count].engine, other->member,
                   other->shards[line % other->shard_count].epoch);
}

void node_down(struct sim_node *n, uint32_t line, uint8_t peer, bool dead)
{
    if (n->running) engine_node_down(n->shards[line % n->shard_count].engine, n->w->nodes[peer]->member, dead);
}

static void check_group(struct sim_node *n, uint32_t group)
{
    bool changes = n->w->options.membership || n->w->options.replicas;
    leaders_check(n->w, n->id, group);
    if (changes && node_group(n, group) && !group_counts_as_logged(node_group(n, group)))
        world_fail(n->w, "node %u group %u counts majorities by another configuration than the newest in its log",
                   n->id, group);
}

void node_frame(struct sim_node *n, uint32_t line, uint8_t from, uint8_t type, struct blob *blob)
{
    uint32_t group;
    engine_frame(n->shards[line % n->shard_count].engine, n->w->nodes[from]->member, type, blob, 0, blob->size);
    if (type != ENGINE_FRAME_GROUP) return;
    memcpy(&group, blob->data, 4);
    check_group(n, group);
}

void node_coming(struct sim_node *n, uint32_t line, uint8_t from, uint8_t type, struct slice begun)
{
    engine_coming(n->shards[line % n->shard_count].engine, n->w->nodes[from]->member, type, begun);
}

static void run_jobs(struct sim_shard *s)
{
    struct world *w = s->node->w;
    unsigned slow_percent = w->swarm ? 0 : w->options.slow_disks ? 5 : 1; /* in the swarm, a slow disk is a fault of its own */
    for (int i = 0; i < SIM_EXECUTORS && w->now_ms >= s->node->hang_until_ms; i++) {
        if (!jobs_pending(s->executors[i])) {
            s->job_due_ms[i] = 0;
            continue;
        }
        bool slow = s->node->slow_until_ms > w->now_ms || random_percent(&w->random, slow_percent);
        uint64_t usual_ms = i == SIM_CHECKPOINT_EXECUTOR && s->node->checkpoint_ms ? s->node->checkpoint_ms : SYNC_MS;
        if (!s->job_due_ms[i]) s->job_due_ms[i] = w->now_ms + random_below(&w->random, slow ? SLOW_SYNC_MS : usual_ms);
        if (s->job_due_ms[i] > w->now_ms) continue;
        s->job_due_ms[i] = 0;
        jobs_step(s->executors[i]);
    }
}

/* The threads of a node go on in any order. */
void node_tick(struct sim_node *n)
{
    uint16_t count = n->shard_count, first = count > 1 ? (uint16_t)random_below(&n->w->random, count) : 0;
    for (uint16_t i = 0; i < count && node_alive(n); i++) {
        struct sim_shard *s = &n->shards[(first + i) % count];
        run_jobs(s);
        if (n->w->swarm) swarm_note_stored(n->w->swarm, n);
        if (!n->stop_wanted) engine_turn(s->engine);
        if (n->w->swarm && n->tokens) swarm_note_stored(n->w->swarm, n); /* The turn can release acknowledgements. */
        if (node_alive(n) && !n->stop_wanted) watch_shard(s);
    }
    if (!n->running || !n->stop_wanted) return;
    node_die(n, DEATH_OF_PROCESS);
    n->start_at_ms = n->w->now_ms + 500;
    data_refused(n);
}
