/* The part of resumption.h that reads and changes the files of an outdated node. */
#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queue_machine.h"
#include "node/runtime/engine/resumption.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/replicas.h"

static struct statement_group read_replica(const struct layout_change *data, struct log *log, uint32_t group)
{
    char directory[LAYOUT_PATH_MAX];
    struct executor executor = inline_executor();
    struct store *store = NULL;
    struct err err;
    snprintf(directory, sizeof directory, "%s/groups/%u", data->data_dir, group);
    struct store_params params = {.fs = data->fs,
                                  .executor = &executor,
                                  .read_executor = &executor,
                                  .directory = directory,
                                  .is_from_level_5 = queue_manifest_is_from_level_5};
    struct statement_group found = {.is_damaged = store_open(&store, &params, &err) != 0};
    found.position = group_position_of(log, store, group);
    if (store) store_close(store);
    return found;
}

static int read_shard(const struct layout_change *data, uint8_t side, uint16_t shard, struct statement *s,
                      struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    struct replica *replicas = mem_zalloc(data->group_count * sizeof *replicas);
    struct executor executor = inline_executor();
    struct log *log = NULL;
    layout_path(path, data->data_dir, side, shard, "replicas");
    int code = replicas_read(data->fs, path, replicas, data->group_count, err);
    layout_path(path, data->data_dir, side, shard, "log");
    struct log_params params = {.fs = data->fs,
                                .executor = &executor,
                                .directory = path,
                                .group_count = data->group_count,
                                .file_size = data->log_file_size};
    if (!code) code = log_open(&log, &params, err);
    for (uint32_t group = 0; !code && group < data->group_count; group++)
        if (replica_is_here(&replicas[group])) s->groups[group] = read_replica(data, log, group);
    if (!code) log_close(log);
    mem_free(replicas);
    return code;
}

int resumption_read_replicas(const struct layout_change *data, const struct layout *layout, struct statement *s,
                             struct err *err)
{
    int code = 0;
    CHECK(data->group_count <= SITE_GROUPS_MAX);
    for (uint16_t shard = 0; !code && shard < layout->shards; shard++)
        code = read_shard(data, layout->side, shard, s, err);
    s->group_count = code ? 0 : data->group_count;
    return code;
}

/* A replica that the copy lacks gets the floor too, because the node may have held one after the copy was taken. */
static void retire(struct replica *replica, struct group_floor floor)
{
    struct group_floor old = replica->floor;
    bool has_data = replica_is_here(replica) || replica->kind == REPLICA_RETIRED;
    if (old.term > floor.term || (old.term == floor.term && old.index > floor.index)) floor = old;
    *replica = (struct replica){.kind = has_data ? REPLICA_RETIRED : REPLICA_DROPPED, .floor = floor};
}

int resumption_retire_replicas(const struct layout_change *data, const struct layout *layout,
                               const struct resumption_step *steps, struct err *err)
{
    int code = 0;
    for (uint16_t shard = 0; !code && shard < layout->shards; shard++) {
        char path[LAYOUT_PATH_MAX];
        struct replica *replicas = mem_zalloc(data->group_count * sizeof *replicas);
        layout_path(path, data->data_dir, layout->side, shard, "replicas");
        code = replicas_read(data->fs, path, replicas, data->group_count, err);
        for (uint32_t group = shard; group < data->group_count; group += layout->shards)
            if (steps[group].floor.term) retire(&replicas[group], steps[group].floor);
        if (!code) code = replicas_write(data->fs, path, replicas, data->group_count, err);
        mem_free(replicas);
    }
    return code;
}
