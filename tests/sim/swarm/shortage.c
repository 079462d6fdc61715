#include "tests/sim/swarm/shortage.h"

#include "base/u64.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/unread_files.h"
#include "router/vhost_quota.h"
#include "tests/sim/mechanisms.h"
#include "tests/sim/swarm/connection.h"

enum {
    SHORTAGE_EVERY = 6, /* seeds */
    PERIOD_MS = 2500,   /* for which a node is short of memory, or is not */
    SHORT_PERCENT = 50, /* of the periods, while the cluster is healthy */
    WARMUP_PUBLISHES = 10,
    WRITE_FAULT_PERCENT = 12,
    READ_FAULT_PERCENT = 35, /* Eighty seeds read only a few dozen files. */
    RESIDENT_BYTES = 1 << 20,
    PLENTY_BYTES = 1 << 30,
    TINY_FREE_BYTES = UNACKED_BYTES,
    TINY_STATE_BYTES = 64,
    EMPTY_QUEUES_BYTES = 128 << 10, /* of a vhost on a shard; they must not block it while its node is short of memory */
    CHECK_MS = 100,
    SPREAD_MS = 500, /* in which all shards of a healthy cluster learn that a hold has begun or ended */
};

struct shortage {
    struct fs fs; /* It is the disk's, but fails when a file is opened. */
    struct sim_shard *shard;
    struct disk *disk;
    struct unread_totals totals;
    struct unread_files *files;
    uint64_t held_from_ms[PLAN_VHOSTS_MAX]; /* 0: The shard does not hold that vhost. */
};

/* The checks of blocked vhosts need a healthy cluster, so most plans with small steps go without it. */
static bool has_long_partition(const struct plan *plan)
{
    return plan->seed % SHORTAGE_EVERY == SHORTAGE_EVERY - 1;
}

void plan_draw_shortages(struct plan *plan)
{
    plan->has_shortages = has_long_partition(plan) || plan_has_small_steps(plan);
}

uint8_t shortage_node_of_publisher(const struct swarm *s)
{
    if (!has_long_partition(&s->plan)) return 0;
    LIST_FOR(&s->connections, link) {
        const struct connection *c = LIST_ITEM(link, struct connection, link);
        if (c->publish_count >= WARMUP_PUBLISHES) return c->node;
    }
    return 0;
}

/* --- Temporary files --- */

static void note_unreadable_file(struct swarm *s, const char *path)
{
    world_say(s->w, "fault: %s is unreadable", path);
    history_end(&s->history, history_begin(&s->history, EVENT_FAULT, FAULT_BROKEN_CONNECTION));
    history_note_health(&s->history, false);
    mechanism_note(REACHED_FILE_UNREADABLE);
}

static int open_file(struct fs *fs, const char *path, int flags, struct file **file, struct err *err)
{
    struct shortage *m = (struct shortage *)fs;
    struct swarm *s = m->shard->node->w->swarm;
    bool fails = s->plan.has_shortages && random_percent(s->random, flags & FS_READ_ONLY ? READ_FAULT_PERCENT : WRITE_FAULT_PERCENT);
    if (!(flags & FS_READ_ONLY)) {
        mechanism_note(fails ? REACHED_FILE_REFUSED : REACHED_FILE_WRITTEN);
        disk_fill(m->disk, fails);
    } else if (fails) {
        note_unreadable_file(s, path);
        if (random_percent(s->random, 50)) return err_set(err, ERR_IO, "open %s: input/output error", path);
        disk_flip(m->disk, path, random_below(s->random, disk_file_size(m->disk, path)));
    } else {
        mechanism_note(REACHED_FILE_READ);
    }
    return disk_fs(m->disk)->open(disk_fs(m->disk), path, flags, file, err);
}

static int unlink_file(struct fs *fs, const char *path, struct err *err)
{
    struct fs *inner = disk_fs(((struct shortage *)fs)->disk);
    return inner->unlink(inner, path, err);
}

/* --- A shard --- */

static uint64_t resident_bytes(void)
{
    return RESIDENT_BYTES;
}

void shortage_open(struct sim_shard *shard)
{
    const struct plan *plan = &shard->node->w->swarm->plan;
    struct broker *b = engine_broker(shard->engine);
    if (!plan->has_shortages && !plan_has_small_steps(plan)) return;
    struct memory_account *account = memory_account_of(b);
    memory_account_set_watermark(account, PLENTY_BYTES);
    account->resident_bytes = resident_bytes;
    account->owner_min_bytes = (uint64_t)2 * UNACKED_BYTES;
    if (plan_has_small_steps(plan)) account->assured_bytes = TINY_STATE_BYTES;

    struct shortage *m = shard->shortage = mem_alloc(sizeof *m);
    *m = (struct shortage){.shard = shard, .disk = disk_create(), .totals.spare_bytes = UINT64_MAX};
    m->fs = *disk_fs(m->disk);
    m->fs.open = open_file;
    m->fs.unlink = unlink_file;
    m->files = unread_files_open(&(struct unread_files_params){b, shard->executors[SIM_RUN_EXECUTOR], {&m->fs, "", &m->totals}});
}

void shortage_stop(struct sim_shard *shard)
{
    if (shard->shortage) unread_files_close(shard->shortage->files);
}

void shortage_close(struct sim_shard *shard)
{
    struct shortage *m = shard->shortage;
    if (!m) return;
    CHECK(!atomic_load(&m->totals.reserved_bytes));
    CHECK(!disk_name(m->disk, "/", 0));
    disk_destroy(m->disk);
    mem_free(m);
    shard->shortage = NULL;
}

static bool is_short(const struct sim_node *n)
{
    const struct world *w = n->w;
    struct random random = {random_u64(&(struct random){w->options.seed}) + (w->now_ms / PERIOD_MS * SIM_NODES_MAX) + n->id};
    random.state = random_u64(&random);
    return w->swarm->phase == PHASE_LOAD && (random_percent(&random, SHORT_PERCENT) || !w->swarm->history.healthy);
}

/* Between the shortages, a plan with small steps has just enough free memory for a few unacknowledged messages. */
void shortage_turn(struct sim_shard *shard)
{
    if (!shard->shortage) return;
    const struct world *w = shard->node->w;
    struct memory_account *account = memory_account_of(engine_broker(shard->engine));
    account->usable_bytes = is_short(shard->node) ? RESIDENT_BYTES : PLENTY_BYTES;
    unacked_budget_of(engine_broker(shard->engine))->vhosts.ignored_bytes = is_short(shard->node) ? EMPTY_QUEUES_BYTES : UINT64_MAX;
    uint64_t free_bytes = memory_account_free_bytes(account, w->now_ms);
    if (!free_bytes || !plan_has_small_steps(&w->swarm->plan)) return;
    account->usable_bytes -= free_bytes - TINY_FREE_BYTES;
}

/* --- Checks --- */

/* Visits the shards of the running nodes, if the plan has shortages. It also declares their node's `id`. */
#define FOR_SHARDS(shard, s)                                                                             \
    for (uint8_t id = 1; id <= (s)->w->node_count; id++)                                                 \
        for (struct sim_shard * (shard) = (s)->w->nodes[id]->shards;                                     \
             (shard) < (s)->w->nodes[id]->shards + (s)->w->nodes[id]->shard_count && (shard)->shortage; (shard)++)

struct hold_query {
    struct slice vhost;
    bool is_held;
};

static void find_hold(void *arg, struct slice vhost, const char *kind, uint64_t bytes)
{
    struct hold_query *query = arg;
    (void)bytes;
    query->is_held |= !strcmp(kind, "backlogs") && slice_equal(vhost, query->vhost);
}

/* Notes which shards hold the vhost, by what their metrics say. Returns one whose hold all must know of, or NULL. */
static const struct sim_shard *find_holder(struct swarm *s, unsigned vhost)
{
    const struct sim_shard *holder = NULL;
    FOR_SHARDS(shard, s) {
        struct hold_query query = {slice_str(plan_vhost_name(vhost))};
        uint64_t *from_ms = &shard->shortage->held_from_ms[vhost];
        vhost_states_list(&unacked_budget_of(engine_broker(shard->engine))->vhosts, find_hold, &query);
        if (!query.is_held) {
            *from_ms = 0;
            continue;
        }
        s->held_ms[vhost] = swarm_now_ms(s);
        if (!*from_ms) *from_ms = swarm_now_ms(s);
        if (*from_ms > s->unhealthy_ms && swarm_now_ms(s) >= *from_ms + SPREAD_MS) holder = shard;
    }
    return holder;
}

/* A fault can lose the news of a hold until it is repeated, and that of its end until it expires. */
static void check_vhost(struct swarm *s, unsigned vhost)
{
    const char *name = plan_vhost_name(vhost);
    const struct sim_shard *holder = find_holder(s, vhost);
    uint64_t now_ms = swarm_now_ms(s);
    if (now_ms % CHECK_MS) return;
    bool has_ended = now_ms >= u64_max(s->held_ms[vhost], s->unhealthy_ms + MEMORY_TIMEOUT_MS) + SPREAD_MS;
    FOR_SHARDS(shard, s) {
        const char *reason = quota_blocks_vhost(engine_broker(shard->engine), slice_str(name));
        bool is_for_memory = reason && !strcmp(reason, VHOST_QUOTA_MEMORY);
        if (is_for_memory && !shard->shortage->held_from_ms[vhost]) mechanism_note(REACHED_VHOST_BLOCKED);
        /* A vhost that is deleted and created again also loses that news. */
        if (holder && !reason && node_serves(shard->node) && !s->plan.uses[USE_VHOST_DELETE])
            world_fail(s->w, "node %u holds vhost %s for its indexes, and shard %u of node %u does not block it",
                       holder->node->id, name, shard->id, id);
        if (is_for_memory && has_ended)
            world_fail(s->w, "shard %u of node %u blocks vhost %s, which no node holds", shard->id, id, name);
    }
}

void shortage_check_blocks(struct swarm *s)
{
    if (!plan_has_small_steps(&s->plan) || s->phase == PHASE_SETUP) return;
    if (!s->history.healthy) s->unhealthy_ms = swarm_now_ms(s);
    for (unsigned vhost = 0; vhost < s->plan.vhosts; vhost++) check_vhost(s, vhost);
}

const char *shortage_unfinished(const struct swarm *s)
{
    FOR_SHARDS(shard, s) {
        if (atomic_load(&shard->shortage->totals.reserved_bytes)) return "a temporary file remains";
        for (unsigned vhost = 0; vhost < s->plan.vhosts; vhost++) {
            const char *reason = quota_blocks_vhost(engine_broker(shard->engine), slice_str(plan_vhost_name(vhost)));
            if (reason && !strcmp(reason, VHOST_QUOTA_MEMORY)) return "a vhost stays blocked for its indexes";
        }
    }
    return NULL;
}
