/* Connects a shard's scrubber (node/runtime/engine/scrub.h) to the node: its settings, and the node's own metadata files. */
#include <stdio.h>

#include "node/runtime/shard/member_files.h"
#include "node/runtime/shard/shard_internal.h"
#include "replication/cluster/layout.h"
#include "replication/link/tokens.h"
#include "replication/sys/checked_file.h"

static bool always(void *self)
{
    (void)self;
    return true;
}

static bool has_shards_file(const struct shard *s)
{
    return s->settings->shards_may_differ || s->freeing.done;
}

static int rewrite_identity(void *self, struct err *err)
{
    const struct shard *s = self;
    if (s->freeing.busy) return (int)err_set(err, ERR_BUSY, "the identity is being written");
    return identity_rewrite(s->settings, has_shards_file(s), err);
}

static bool lacks_shards(void *self)
{
    return !has_shards_file(self);
}

static int rewrite_shards(void *self, struct err *err)
{
    const struct shard *s = self;
    if (s->freeing.busy) return (int)err_set(err, ERR_BUSY, "the number of shards is being written");
    return layout_write(fs_posix(), s->settings->data_dir,
                        &(struct layout){s->settings->shard_count, s->settings->side}, err);
}

static int rewrite_epoch(void *self, struct err *err)
{
    return node_rewrite_epoch(((struct shard *)self)->node, err);
}

static int rewrite_members(void *self, struct err *err)
{
    const struct shard *s = self;
    if (s->roster_write) return (int)err_set(err, ERR_BUSY, "the members are being written");
    return member_files_write_roster(s->settings, &s->roster, err);
}

static int rewrite_tokens(void *self, struct err *err)
{
    (void)err;
    tokens_request_save(((struct shard *)self)->settings->tokens); /* The engine retries until it succeeds. */
    return 0;
}

static void formation_path(const struct shard *s, char path[static LAYOUT_PATH_MAX])
{
    snprintf(path, LAYOUT_PATH_MAX, "%s/formation", s->settings->data_dir);
}

static bool lacks_formation(void *self)
{
    return !((struct shard *)self)->formation;
}

static int rewrite_formation(void *self, struct err *err)
{
    const struct shard *s = self;
    char path[LAYOUT_PATH_MAX];
    formation_path(s, path);
    if (!s->formation) return fs_posix()->unlink(fs_posix(), path, err); /* The node has started without the file. */
    return checked_file_write(fs_posix(), path, slice_str(s->formation), err);
}

static const struct scrub_node_file node_files[] = {
    {"identity", NULL, checked_file_is_intact, rewrite_identity},
    {"shards", lacks_shards, checked_file_is_intact, rewrite_shards},
    {"epoch", NULL, identity_epoch_is_intact, rewrite_epoch},
    {"members", always, checked_file_is_intact, rewrite_members},
    {"formation", lacks_formation, checked_file_is_intact, rewrite_formation},
    {"tokens", always, tokens_are_intact, rewrite_tokens},
};

struct scrub_params shard_scrub_open(struct shard *s)
{
    struct scrub_params params = s->settings->scrub;
    params.executor = s->scrub_executor = executor_uv_open(&s->loop, "scrub");
    params.step_bytes = SCRUB_STEP_BYTES;
    params.yields = true;
    if (s->id != 0) return params;
    char path[LAYOUT_PATH_MAX];
    struct checked_text found;
    formation_path(s, path);
    if (!checked_file_read(fs_posix(), path, &found, NULL)) s->formation = found.text;
    params.node_files = node_files;
    params.node_file_count = sizeof node_files / sizeof node_files[0];
    return params;
}

void shard_scrub_close(struct shard *s)
{
    executor_uv_close(s->scrub_executor);
    mem_free(s->formation);
    s->formation = NULL;
}

void shard_scrub_start(struct shard *s)
{
    if (s->phase == SHARD_RUNNING) engine_scrub_start(s->engine);
}

void shard_scrub_status(const struct shard *s, struct scrub_status *status)
{
    engine_scrub_status(s->engine, status);
}

void shard_add_repairs(const struct shard *s, struct shard_repairs *sum)
{
    for (uint32_t group = 0; group < s->settings->placement.group_count; group++) {
        struct repair_status status;
        engine_repair_status(s->engine, group, &status);
        bool is_repairing =
            status.awaits_rebuild || status.is_rebuilding || (status.damaged_files && !status.lost.total);
        sum->running += is_repairing && !status.lacks_source;
        sum->without_good_copy += status.lost.total || status.lacks_source;
        sum->completed += status.counts.files + status.counts.rebuilds;
        sum->failed += status.counts.failures;
    }
}
