/* What a shard does about a disk that hangs (docs/internals/decisions/0023-stalled-disks.md).
 *
 * All shards of a node share one disk, so a stall that one of them notices counts for all. The groups act on it in
 * replication/group/stall.c. */
#include "node/runtime/engine/engine_internal.h"

enum {
    STALL_ELECTION_TIMEOUTS = 2, /* a disk that takes so long over one job is stalled */
    STALL_UNHEALTHY_FACTOR = 3,  /* health checks fail after so many stall timeouts */
    STALL_SUSPECT_MS = 10000,    /* after a stall the node takes no leadership for so long */
    PROBE_VALID_HEARTBEATS = 3,  /* a leader asks for a new replica with each heartbeat */
};

static uint64_t timeout_ms(const struct engine *e)
{
    return (uint64_t)e->params.election_timeout_ms * STALL_ELECTION_TIMEOUTS;
}

void stall_open(struct engine *e)
{
    struct disk_watch *watch = &e->stall.watch;
    e->params.log_executor = disk_watch_wrap(watch, e->params.log_executor);
    e->params.read_executor = disk_watch_wrap(watch, e->params.read_executor);
    e->params.run_executor = disk_watch_wrap(watch, e->params.run_executor);
}

static bool is_stalled_on_any_shard(const struct engine *e)
{
    for (uint16_t shard = 0; shard < e->params.shard_count; shard++) {
        const struct engine *other = shard == e->params.shard ? e : e->io->sibling(e->io->self, shard);
        if (other && atomic_load_explicit(&other->stall.stalled_ms, memory_order_relaxed)) return true;
    }
    return false;
}

static void publish_own_state(struct engine *e)
{
    uint64_t waited_ms = disk_watch_turn(&e->stall.watch, e->now_ms);
    uint64_t stalled_ms = waited_ms >= timeout_ms(e) ? waited_ms : 0;
    uint64_t before_ms = atomic_load_explicit(&e->stall.stalled_ms, memory_order_relaxed);
    if (stalled_ms == before_ms) return;
    atomic_store(&e->stall.stalled_ms, stalled_ms);
    if (stalled_ms && before_ms) return;
    for (uint16_t shard = 0; shard < e->params.shard_count; shard++)
        if (shard != e->params.shard) e->posted[shard] = true; /* It is woken at the end of this turn. */
}

static void wake_groups(struct engine *e)
{
    idle_end(e);
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (e->groups[id].group) group_wake(e->groups[id].group);
}

static void set_stalled(struct engine *e, bool stalled)
{
    e->stall.disk.stalled = stalled;
    if (stalled) atomic_fetch_add_explicit(&e->stall.count, 1, memory_order_relaxed);
    broker_set_disk_stalled(e->broker, stalled);
    wake_groups(e);
}

/* Shard 0 writes the log lines for the node. A disk that stalls again and again gets one pair of lines. */
static void set_suspect(struct engine *e, bool suspect)
{
    e->stall.disk.suspect = suspect;
    if (e->params.shard != 0) return;
    if (suspect)
        engine_note(e, LOG_WARN,
                    "disk stalled timeout_ms=%llu action=\"this node hands its Raft groups over to replicas with "
                    "working disks; check the disk of data_dir\"",
                    (unsigned long long)timeout_ms(e));
    else engine_note(e, LOG_INFO, "disk recovered action=\"this node may lead Raft groups again\"");
}

void stall_turn(struct engine *e)
{
    struct engine_stall *s = &e->stall;
    publish_own_state(e);
    bool stalled = is_stalled_on_any_shard(e);
    if (stalled || s->disk.stalled) s->suspect_until_ms = e->now_ms + STALL_SUSPECT_MS;
    if (stalled != s->disk.stalled) set_stalled(e, stalled);
    bool suspect = e->now_ms < s->suspect_until_ms;
    if (suspect != s->disk.suspect) set_suspect(e, suspect);
    if (s->alarms_version != e->broker->alarms.version) wake_groups(e); /* A leader may have to step aside. */
    s->alarms_version = e->broker->alarms.version;
}

bool engine_disk_hangs_any(const struct engine *e)
{
    return atomic_load_explicit(&e->stall.stalled_ms, memory_order_relaxed) >= STALL_UNHEALTHY_FACTOR * timeout_ms(e);
}

uint64_t engine_disk_stalls_any(const struct engine *e)
{
    return atomic_load_explicit(&e->stall.count, memory_order_relaxed);
}

/* --- the probe --- */

/* Syncs a small file that every shard has. An error is an answer too: the caller will meet it and report it. */
static void run_probe(struct job *job)
{
    const struct engine *e = LIST_ITEM(job, struct engine, stall.probe);
    struct fs *fs = e->params.fs;
    struct file *file;
    char path[LAYOUT_PATH_MAX];
    layout_path(path, e->params.data_dir, e->params.side, e->params.shard, "replicas");
    if (fs->open(fs, path, FS_READ_ONLY, &file, NULL)) return;
    fs->sync(file, NULL);
    fs->close(file);
}

static void on_probed(struct job *job)
{
    struct engine *e = LIST_ITEM(job, struct engine, stall.probe);
    e->stall.probing = false;
    e->stall.responds_until_ms = e->io->now_ms(e->io->self) + (uint64_t)e->params.heartbeat_ms * PROBE_VALID_HEARTBEATS;
}

bool stall_disk_responds(struct engine *e)
{
    struct engine_stall *s = &e->stall;
    if (s->disk.stalled) return false;
    if (e->now_ms < s->responds_until_ms) return true;
    if (s->probing) return false;
    s->probing = true;
    s->probe = (struct job){.run = run_probe, .done = on_probed};
    executor_submit(e->params.log_executor, &s->probe);
    return false;
}
