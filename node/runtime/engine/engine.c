/* An engine's life: opens what a shard finds on its disk, the log, then each group's store, machine and replica. */
#include "base/log_format.h"
#include "node/runtime/engine/engine_internal.h"
#include "replication/cluster/sweep.h"

#include <stdarg.h>

struct engine *engine_create(const struct engine_params *params)
{
    struct engine *e = mem_zalloc(sizeof *e);
    e->params = *params;
    e->io = params->io;
    e->now_ms = e->io->now_ms(e->io->self);
    e->bulk_memory.foreground = params->foreground;
    stall_open(e);
    carrier_open(e);
    return e;
}

void engine_note(const struct engine *e, int level, const char *format, ...)
{
    char line[1024];
    va_list arguments;
    va_start(arguments, format);
    log_vformat(line, sizeof line, format, arguments);
    va_end(arguments);
    e->io->note(e->io->self, level, line);
}

static void on_log_failed(void *arg, const struct err *err)
{
    struct engine *e = arg;
    engine_note(e, LOG_ERROR,
                "log write_failed error=\"%s\" action=\"this node exits and the other nodes take over; check the disk "
                "and see docs/operate/recovery.md\"",
                err->text);
    e->io->fail(e->io->self, 74); /* EX_IOERR: what is in memory is worth no more than what is on disk */
}

static void on_no_room(void *arg, const struct err *err)
{
    struct engine *e = arg;
    engine_note(e, LOG_ERROR,
                "log waits_for_room error=\"%s\" action=\"the disk is full and this node accepts no writes; free disk "
                "space and it resumes automatically\"",
                err->text);
    e->io->no_room(e->io->self);
}

static void on_durable(void *arg)
{
    struct engine *e = arg;
    uint64_t now = e->io->now_ms(e->io->self);
    reached_durable(&e->reached);
    DEADLINES_FOR_DUE(&e->rests, g, 0) group_durable(e->groups[g].group, now);
}

static int open_log(struct engine *e, struct err *err)
{
    char directory[LAYOUT_PATH_MAX];
    layout_path(directory, e->params.data_dir, e->params.side, e->params.shard, "log");
    struct log_params params = {
        .fs = e->params.fs,
        .executor = e->params.log_executor,
        .remover = e->params.store_executor,
        .directory = directory,
        .group_count = e->params.placement->group_count,
        .file_size = e->params.log_file_size,
        .cache_size = e->params.log_cache_size,
        .free_size = e->params.log_bytes_max,
        .failed = on_log_failed,
        .no_room = on_no_room,
        .reserve = true,
        .owner_flushes = true,
        .arg = e,
    };
    int code = log_open(&e->log, &params, err);
    if (code) return code;
    log_on_durable(e->log, on_durable, e);
    layout_reached_path(directory, e->params.data_dir, e->params.side, e->params.shard);
    return reached_open(&e->reached, e->params.fs, e->params.store_executor, directory, e->log, err);
}

static void send_to_site(void *self, uint32_t connection, struct part message)
{
    struct engine *e = self;
    if (e->io->send_to_site) e->io->send_to_site(e->io->self, connection, message);
}

static void on_adopts(void *self, uint32_t group)
{
    adopt_begin(self, group);
}

static void on_applied_source(void *self, uint32_t group, uint32_t timeline, const struct entry *entry)
{
    struct engine *e = self;
    if (e->io->applied_source) e->io->applied_source(e->io->self, group, timeline, entry);
}

static void open_standby(struct engine *e)
{
    struct standby_params params = {
        .broker = e->broker,
        .log = e->log,
        .fs = e->params.fs,
        .write_executor = e->params.store_executor,
        .read_executor = e->params.read_executor,
        .data_dir = e->params.data_dir,
        .spare_count = e->params.placement->spare_count,
        .saves_space = &e->is_short_of_space,
        .wal_bytes = e->params.standby_wal_bytes,
        .staged_bytes = e->params.standby_staged_bytes,
        .io = {e, send_to_site, on_adopts, on_applied_source},
    };
    e->standby = standby_create(&params);
}

static void open_sweep(struct engine *e)
{
    const struct engine_params *p = &e->params;
    e->sweep = sweep_open(&(struct sweep_params){p->fs, p->store_executor, p->foreground, p->data_dir, &e->stopping});
}

int engine_open(struct engine *e, struct err *err)
{
    const struct placement *placement = e->params.placement;
    e->groups = mem_zalloc(placement->group_count * sizeof *e->groups);
    e->rebuilds = mem_zalloc(placement->group_count * sizeof *e->rebuilds);
    e->retirements = mem_zalloc(placement->group_count * sizeof *e->retirements);
    deadlines_init(&e->rests, placement->group_count);
    e->topology =
        topology_create_with_spare(placement->group_count - 1 - placement->spare_count, placement->spare_count);
    struct broker_params params = {
        .node = e->params.node,
        .epoch = e->params.epoch,
        .shard = e->params.shard,
        .shard_count = e->params.shard_count,
        .group_count = placement->group_count,
        .topology = e->topology,
        .io = &e->broker_io,
        .session_settings = e->params.session,
        .node_timeout_ms = e->params.node_timeout_ms,
        .disconnected_timeout_ms = e->params.disconnected_timeout_ms,
        .local_users = e->params.local_users,
        .open_to_all = e->params.open_to_all,
        .pace_bytes = e->params.pace_bytes,
        .bulk_bytes = e->params.bulk_bytes,
        .bulk_memory = &e->bulk_memory,
        .foreground = e->params.foreground,
        .question_timeout_ms = e->params.session->publish_timeout_ms,
        .membership = e->params.membership,
    };
    e->broker = broker_create(&params);
    engine_witness_open(e);
    int code = open_log(e, err);
    if (!code) open_standby(e);
    e->is_starting = true;
    if (!code) code = replicas_open(e, err);
    e->is_starting = false;
    if (!code) scrub_open(e);
    if (!code && !e->params.shard) open_sweep(e);
    if (!code) e->clock_skew = clock_skew_open(e);
    return code;
}

bool engine_idle(const struct engine *e)
{
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (e->groups[id].group && (!group_idle(e->groups[id].group) || !store_idle(e->groups[id].store))) return false;
    if (e->standby && !standby_idle(e->standby)) return false;
    if (e->tokens.is_saving) return false;
    if (e->sweep && !sweep_idle(e->sweep)) return false;
    if (!clock_skew_idle(e->clock_skew)) return false;
    return !e->removals && !e->stall.probing && log_idle(e->log) && reached_idle(&e->reached) && scrub_idle(e);
}

bool engine_hurry(struct engine *e)
{
    bool any = false;
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (e->groups[id].group && group_hurry(e->groups[id].group)) any = true;
    log_flush(e->log); /* A checkpoint can wait for entries whose bodies its streams borrow. */
    return any;
}

void engine_close(struct engine *e)
{
    scrub_close(e);
    if (e->sweep) sweep_close(e->sweep);
    clock_skew_close(e->clock_skew);
    if (e->standby) standby_leave_broker(e->standby);
    broker_destroy(e->broker);
    for (uint32_t id = 0; id < e->params.placement->group_count; id++) replica_close(e, id);
    if (e->standby) standby_destroy(e->standby);
    engine_tokens_close(e);
    reached_close(&e->reached);
    log_close(e->log);
    bulk_memory_close(&e->bulk_memory);
    topology_destroy(e->topology);
    deadlines_close(&e->rests);
    mem_free(e->groups);
    mem_free(e->rebuilds);
    mem_free(e->retirements);
    mem_free(e->replicas);
}

void engine_destroy(struct engine *e)
{
    carrier_close(e);
    mem_free(e);
}

/* --- small answers --- */

struct broker *engine_broker(const struct engine *e)
{
    return e->broker;
}

struct standby *engine_standby(const struct engine *e)
{
    return e->standby;
}

struct topology *engine_topology(const struct engine *e)
{
    return e->topology;
}

struct group *engine_group(const struct engine *e, uint32_t group)
{
    return e->groups[group].leaving || e->rebuilds[group].stage ? NULL : e->groups[group].group;
}

struct store *engine_store(const struct engine *e, uint32_t group)
{
    return e->rebuilds[group].stage ? NULL : e->groups[group].store;
}

struct log *engine_log(const struct engine *e)
{
    return e->log;
}

struct bulk_memory *engine_bulk_memory(struct engine *e)
{
    return &e->bulk_memory;
}
