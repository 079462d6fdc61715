/* Another number of shards: opens the old logs, writes the new ones beside them, and switches. */
#include "base/check.h"
#include "base/mem.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"

struct old {
    struct log *log;
    bool began; /* struct reached */
};

struct copy {
    const struct layout_change *change;
    struct layout from, to;
    struct executor executor;
    struct err failure; /* of a write */
    struct old old[LAYOUT_SHARDS_MAX];
    struct replica *replicas; /* of all shards, by group */
};

static void on_failed(void *arg, const struct err *err)
{
    ((struct copy *)arg)->failure = *err;
}

static int open_one(struct copy *c, struct layout at, uint16_t shard, struct log **log, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    layout_path(path, c->change->data_dir, at.side, shard, "log");
    struct log_params params = {.fs = c->change->fs,
                                .executor = &c->executor,
                                .directory = path,
                                .group_count = c->change->group_count,
                                .file_size = c->change->log_file_size,
                                .cache_size = 1,
                                .failed = on_failed,
                                .no_room = on_failed,
                                .arg = c};
    return log_open(log, &params, err);
}

/* --- the old shards --- */

static int read_replicas(struct copy *c, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint32_t count = c->change->group_count;
    struct replica *own = mem_zalloc(count * sizeof *own);
    layout_path(path, c->change->data_dir, c->from.side, shard, "replicas");
    int code = replicas_read(c->change->fs, path, own, count, err);
    for (uint32_t g = shard; g < count && !code; g += c->from.shards) c->replicas[g] = own[g];
    mem_free(own);
    return code;
}

/* What a start would refuse is refused here, too: a copy of a log with a missing file would look whole. */
static int open_old(struct copy *c, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct reached reached;
    int code = read_replicas(c, shard, err);
    if (!code) code = open_one(c, c->from, shard, &c->old[shard].log, err);
    if (code) return code;
    layout_reached_path(path, c->change->data_dir, c->from.side, shard);
    code = reached_open(&reached, c->change->fs, &c->executor, path, c->old[shard].log, err);
    c->old[shard].began = reached.began;
    return code;
}

int layout_read_ends(const struct layout_change *change, const struct layout *layout, uint64_t *ends, struct err *err)
{
    struct copy c = {.change = change,
                     .from = *layout,
                     .executor = inline_executor(),
                     .replicas = mem_zalloc(change->group_count * sizeof *c.replicas)};
    int code = 0;
    for (uint16_t shard = 0; shard < layout->shards && !code; shard++) {
        code = open_old(&c, shard, err);
        if (!code) ends[shard] = log_end(c.old[shard].log);
        if (c.old[shard].log) log_close(c.old[shard].log);
    }
    mem_free(c.replicas);
    return code;
}

static int check_room(const struct copy *c, struct err *err)
{
    CHECK(c->from.shards > 0);
    uint64_t wanted = c->to.shards * c->change->log_file_size, there;
    for (uint32_t g = 0; g < c->change->group_count; g++) wanted += log_copy_bytes(c->old[g % c->from.shards].log, g);
    int code = c->change->fs->free_bytes(c->change->fs, c->change->data_dir, &there, err);
    if (code || there > wanted) return code;
    return (int)err_set(err, ERR_NO_SPACE, "the new write-ahead logs need %llu MiB, but only %llu MiB are free",
                        (unsigned long long)(wanted >> 20) + 1, (unsigned long long)(there >> 20));
}

/* --- the new ones --- */

static int fill(struct copy *c, uint16_t shard, struct log *log, struct err *err)
{
    int code = 0;
    for (uint32_t g = shard; g < c->change->group_count && !code; g += c->to.shards)
        code = log_copy_group(c->old[g % c->from.shards].log, log, g, err);
    log_flush(log);
    if (c->failure.code) *err = c->failure;
    return c->failure.code ? (int)c->failure.code : code;
}

static int write_replicas(struct copy *c, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    uint32_t count = c->change->group_count;
    struct replica *own = mem_zalloc(count * sizeof *own);
    for (uint32_t g = shard; g < count; g += c->to.shards) own[g] = c->replicas[g];
    layout_path(path, c->change->data_dir, c->to.side, shard, "replicas");
    int code = replicas_write(c->change->fs, path, own, count, err);
    mem_free(own);
    return code;
}

static bool all_began(const struct copy *c)
{
    for (uint16_t shard = 0; shard < c->from.shards; shard++)
        if (!c->old[shard].began) return false;
    return true;
}

static int make_new(struct copy *c, uint16_t shard, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct log *log;
    int code = open_one(c, c->to, shard, &log, err);
    if (code) return code;
    code = fill(c, shard, log, err);
    layout_reached_path(path, c->change->data_dir, c->to.side, shard);
    if (!code && all_began(c)) code = reached_accept(c->change->fs, path, log, err);
    else if (!code) code = reached_create(c->change->fs, path, err);
    log_close(log);
    return code ? code : write_replicas(c, shard, err);
}

/* A disk that fails here leaves open which file a restart finds, unless the old one can be written again. */
static int commit(const struct copy *c, struct layout *layout, struct err *err)
{
    int code = layout_write(c->change->fs, c->change->data_dir, &c->to, err);
    if (!code) *layout = c->to;
    else if (layout_write(c->change->fs, c->change->data_dir, &c->from, NULL)) layout->shards = 0;
    return code;
}

int layout_change(const struct layout_change *change, struct layout *layout, uint16_t shards, struct err *err)
{
    CHECK(layout->shards && layout->shards <= LAYOUT_SHARDS_MAX);
    CHECK(shards && shards <= LAYOUT_SHARDS_MAX);
    struct copy c = {.change = change,
                     .from = *layout,
                     .to = {shards, layout_other_side(layout)},
                     .executor = inline_executor(),
                     .replicas = mem_zalloc(change->group_count * sizeof *c.replicas)};
    int code = layout_verify(change, layout, false, err);
    if (code) {
        mem_free(c.replicas);
        return code;
    }
    layout_clean(change->fs, change->data_dir, layout);
    for (uint16_t shard = 0; shard < c.from.shards && !code; shard++) code = open_old(&c, shard, err);
    if (!code) code = check_room(&c, err);
    for (uint16_t shard = 0; shard < shards && !code; shard++) code = make_new(&c, shard, err);
    for (uint16_t shard = 0; shard < c.from.shards; shard++)
        if (c.old[shard].log) log_close(c.old[shard].log);
    if (!code) code = commit(&c, layout, err);
    if (layout->shards) layout_clean(change->fs, change->data_dir, layout);
    mem_free(c.replicas);
    return code;
}
