#include "node/runtime/recovery/examine.h"

#include <stdio.h>

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/queue/machine/queue_machine.h"
#include "node/runtime/recovery/aside_catalogue.h"
#include "node/runtime/recovery/survey.h"
#include "node/runtime/shard/identity.h"
#include "node/runtime/shard/member_files.h"
#include "node/sites/standby/offline.h"
#include "replication/cluster/inline_executor.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/reached.h"
#include "replication/cluster/replicas.h"
#include "replication/store/verify.h"

struct examination {
    const struct node_settings *settings;
    struct fs fs;
    struct executor executor;
    json_t *result;
};

/* `group` is negative for a problem of the whole node. */
static void report(struct examination *x, int group, const struct err *err)
{
    json_array_append_new(json_object_get(x->result, "problems"),
                          json_pack("{s:o, s:o}", "group", group < 0 ? json_null() : json_integer(group), "problem",
                                    json_slice(slice_str(err->text))));
}

static void examine_replica(struct examination *x, struct log *log, uint32_t group)
{
    char directory[LAYOUT_PATH_MAX];
    struct store *store = NULL;
    struct store_manifest manifest = {0};
    struct log_group_state state;
    struct err err;
    snprintf(directory, sizeof directory, "%s/groups/%u", x->settings->data_dir, group);
    struct store_params params = {.fs = &x->fs,
                                  .executor = &x->executor,
                                  .read_executor = &x->executor,
                                  .directory = directory,
                                  .is_from_level_5 = queue_manifest_is_from_level_5};
    int code = store_open(&store, &params, &err);
    if (!code) code = store_verify_files(store, &err);
    if (store) store_manifest(store, &manifest);
    log_group_state(log, group, &state);
    if (!code && state.first_index > manifest.index + 1)
        code = (int)err_set(&err, ERR_CORRUPT, "%s/manifest is missing or outdated", directory);
    if (code) report(x, (int)group, &err);
    json_array_append_new(json_object_get(x->result, "replicas"),
                          survey_replica(group, group_position_of(log, store, group)));
    if (!group) json_object_update_new(x->result, survey_logged_topology(x->settings, log, store));
    if (store) store_close(store);
}

static void examine_shard(struct examination *x, uint16_t shard)
{
    const struct node_settings *s = x->settings;
    uint32_t count = s->placement.group_count;
    struct replica *replicas = mem_zalloc(count * sizeof *replicas);
    char directory[LAYOUT_PATH_MAX], path[LAYOUT_PATH_MAX];
    struct log *log = NULL;
    struct reached reached;
    struct err err;
    layout_path(path, s->data_dir, s->side, shard, "replicas");
    if (replicas_read(&x->fs, path, replicas, count, &err)) report(x, -1, &err);
    layout_path(directory, s->data_dir, s->side, shard, "log");
    layout_reached_path(path, s->data_dir, s->side, shard);
    struct log_params params = {.fs = &x->fs,
                                .executor = &x->executor,
                                .directory = directory,
                                .group_count = count,
                                .file_size = s->log_file_size};
    if (log_open(&log, &params, &err) || reached_open(&reached, &x->fs, &x->executor, path, log, &err))
        report(x, -1, &err);
    for (uint32_t group = 0; group < count; group++) {
        if (!replica_is_here(&replicas[group])) continue;
        if (log) examine_replica(x, log, group);
        else
            json_array_append_new(json_object_get(x->result, "replicas"),
                                  survey_replica(group, (struct group_position){0}));
    }
    if (log) log_close(log);
    mem_free(replicas);
}

static void examine_roster(struct examination *x)
{
    struct roster *roster = mem_alloc(sizeof *roster);
    struct err err;
    if (member_files_read_roster(x->settings, roster, &err)) report(x, -1, &err);
    if (roster->cluster) json_put(x->result, "cluster", json_sprintf("%llu", (unsigned long long)roster->cluster));
    mem_free(roster);
}

static void note_marker(struct examination *x, const char *field, const char *file)
{
    char path[LAYOUT_PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", x->settings->data_dir, file);
    json_put(x->result, field, json_boolean(fs_exists(&x->fs, path)));
}

/* identity_check() adds the marker files that data of older versions lacks, so it is kept from doing that. */
static int read_identity(struct node_settings *s, struct err *err)
{
    char path[LAYOUT_PATH_MAX];
    s->skips_markers = true;
    snprintf(path, sizeof path, "%s/agent", s->data_dir);
    if (fs_exists(fs_posix(), path)) return identity_check(s, err);
    return (int)err_set(err, ERR_VERSION, "%s is missing, as in data of the first release; a start creates it", path);
}

void examine_data(struct node_settings *settings)
{
    struct examination x = {.settings = settings, .fs = offline_read_only_fs(), .executor = inline_executor()};
    struct err err;
    bool is_empty = identity_is_absent(settings) || !fs_exists(&x.fs, settings->data_dir);
    x.result = json_pack("{s:o, s:o, s:b, s:n, s:n, s:[], s:[], s:[], s:[]}", "name",
                         json_slice(slice_str(settings->name)), "data_dir", json_slice(slice_str(settings->data_dir)),
                         "empty", is_empty, "node", "cluster", "problems", "replicas", "members", "groups");
    note_marker(&x, "removed", "removed");
    note_marker(&x, "outdated", "outdated");
    note_marker(&x, "forced", "audit");
    json_put(x.result, "retired", survey_retired(settings->data_dir));
    json_put(x.result, "set_aside", aside_list(settings->data_dir));
    examine_roster(&x);
    bool is_member = !is_empty && !json_is_true(json_object_get(x.result, "removed"));
    if (is_member && read_identity(settings, &err)) {
        report(&x, -1, &err);
    } else if (is_member) {
        json_put(x.result, "node", json_integer(settings->node));
        for (uint16_t shard = 0; shard < settings->shard_count; shard++) examine_shard(&x, shard);
    }
    json_dumpf(x.result, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(x.result);
}
