/* How many shards a node has: what its data is for, and at a start what the configuration wants, by copying the logs
 * (replication/cluster/layout.h). Nodes of one cluster may differ as soon as all of them have a program that knows that. */
#include "node/runtime/engine/token_file.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/cluster/layout.h"
#include "router/members.h"

enum {
    LOG_FILE_SHARE_MIN = 16 << 20,
    LOG_CACHE_SHARE_MIN = 2 << 20,
    LOG_FILES_MIN = 4 /* of a shard's share of all files */
};

static uint64_t share(uint64_t all, uint16_t shards, uint64_t least)
{
    uint64_t part = all / shards;
    return part > least ? part : least < all ? least : all;
}

static void say(const struct node_settings *s, int level, const char *what, uint16_t wanted, const char *reason,
                const char *action)
{
    logger_printf(s->logger, level, -1, "node shards_%s shards=%u wanted=%u reason=\"%s\" action=\"%s\"", what,
                  s->shard_count, wanted, reason, action);
}

static int change(struct node_settings *s, uint16_t wanted, struct err *err)
{
    struct layout layout = {s->shard_count, s->side};
    const struct layout_change change = {fs_posix(), s->data_dir, s->placement.group_count,
                                         share(s->log_file_size, wanted, LOG_FILE_SHARE_MIN)};
    uint64_t began_ms = uv_hrtime() / 1000000;
    int code = token_file_seal(s->tokens, &change, &layout, err);
    if (!code) code = layout_change(&change, &layout, wanted, err);
    if (!layout.shards) return code;
    if (code == ERR_NO_SPACE)
        say(s, LOG_ERROR, "kept", wanted, err->text,
            "the node keeps its current number of shards; free disk space and restart it");
    if (code) return 0; /* what else is wrong with the old logs is told when they are opened */
    logger_printf(s->logger, LOG_INFO, -1, "node shards_changed from=%u to=%u ms=%llu", s->shard_count, wanted,
                  (unsigned long long)(uv_hrtime() / 1000000 - began_ms));
    s->shard_count = layout.shards;
    s->side = layout.side;
    return 0;
}

int spread_at_start(struct node_settings *s, uint16_t wanted, struct err *err)
{
    const struct layout layout = {s->shard_count, s->side};
    const struct layout_change data = {fs_posix(), s->data_dir, s->placement.group_count, s->log_file_size};
    int code = layout_verify(&data, &layout, s->identity_has_checksum, err);
    if (code) return code;
    if (s->shards_may_differ) layout_clean(fs_posix(), s->data_dir, &layout);
    if (wanted == s->shard_count) return 0;
    if (!s->shards_may_differ && s->cluster_listen) {
        say(s, LOG_WARN, "kept", wanted,
            "another node may run an older version that requires the same number of shards on all nodes",
            "upgrade all nodes, then restart this node");
        return 0;
    }
    if (!s->shards_may_differ) code = identity_free_shards(s, err);
    if (code == ERR_NO_SPACE) {
        say(s, LOG_ERROR, "kept", wanted, err->text,
            "the node keeps its current number of shards; free disk space and restart it");
        return 0;
    }
    s->shards_may_differ = !code;
    return code ? code : change(s, wanted, err);
}

void spread_log(struct node_settings *s)
{
    s->log_file_size = share(s->log_file_size, s->shard_count, LOG_FILE_SHARE_MIN);
    s->log_bytes_max = share(s->log_bytes_max, s->shard_count, LOG_FILES_MIN * s->log_file_size);
    s->log_cache_size = share(s->log_cache_size, s->shard_count, LOG_CACHE_SHARE_MIN);
    /* Every shard may begin a new file at any moment, so the disk alarm must leave space for all of those files. */
    uint64_t new_files = s->shard_count * s->log_file_size;
    if (s->disk_free_limit_is_default && s->disk_free_limit < new_files) s->disk_free_limit = new_files;
}

/* --- while it runs --- */

static void run(struct job *job)
{
    struct freeing *f = (struct freeing *)job;
    f->done = !identity_free_shards(f->settings, NULL);
}

static void done(struct job *job)
{
    ((struct freeing *)job)->busy = false;
}

void spread_second(struct shard *s)
{
    struct freeing *f = &s->freeing;
    bool wanted = topology_level_is_supported(engine_topology(s->engine)) && !s->settings->shards_may_differ;
    if (s->id || f->busy || f->done || !wanted) return;
    *f = (struct freeing){.job = {.run = run, .done = done}, .settings = s->settings, .busy = true};
    executor_submit(s->store_executor, &f->job);
}
