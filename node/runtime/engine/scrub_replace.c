/* Replaces the damaged files whose content a running shard does not need from the disk: metadata files, manifests and
 * files of the write-ahead log. Each of them would keep the node from starting again. */
#include <inttypes.h>
#include <stdio.h>

#include "node/runtime/engine/scrub_internal.h"
#include "replication/log/scrub.h"
#include "replication/store/scrub.h"

enum { REPLACE_AGAIN_MS = 500 };

_Static_assert(METADATA_FIRST_NODE_FILE + SCRUB_NODE_FILES_MAX <= 32, "scrub_damage.metadata has a bit for each file");

static void note_replaced(struct scrub *s, const char *path)
{
    s->replaced_files++;
    engine_note(s->engine, LOG_INFO, "scrub file_replaced file=\"%s\"", path);
}

/* --- metadata files: written again from memory --- */

bool scrub_replace_metadata(struct scrub *s, uint64_t key)
{
    uint32_t bit = UINT32_C(1) << key;
    bool is_new = !(s->damage.metadata & bit);
    s->damage.metadata |= bit;
    return is_new;
}

static int rewrite(struct engine *e, uint32_t key, const char *path)
{
    struct err err;
    if (key == METADATA_REPLICAS)
        return replicas_write(e->params.fs, path, e->replicas, e->params.placement->group_count, &err);
    if (key == METADATA_REACHED) return reached_rewrite(&e->reached, &err);
    return e->params.scrub.node_files[key - METADATA_FIRST_NODE_FILE].rewrite(e->io->self, &err);
}

/* This blocks the shard, as every write of these files does. That keeps it in order with the other writes. */
static void attend_to_metadata(struct scrub *s)
{
    for (uint32_t key = 0; s->damage.metadata >> key; key++) {
        char path[LAYOUT_PATH_MAX];
        if (!(s->damage.metadata >> key & 1)) continue;
        scrub_metadata_path(s->engine, key, path);
        if (rewrite(s->engine, key, path)) continue;
        s->damage.metadata &= ~(UINT32_C(1) << key);
        note_replaced(s, path);
    }
}

/* --- manifests: replaced by the next checkpoint --- */

bool scrub_replace_manifest(struct scrub *s, uint32_t group)
{
    uint64_t *damaged = &s->damage.manifests[group], id = store_scrub_manifest_id(engine_store(s->engine, group));
    CHECK(id != 0);
    bool is_new = *damaged != id;
    s->damage.manifest_count += !*damaged;
    *damaged = id;
    return is_new;
}

static void attend_to_manifests(struct scrub *s)
{
    struct engine *e = s->engine;
    for (uint32_t id = 0; s->damage.manifest_count && id < e->params.placement->group_count; id++) {
        if (!s->damage.manifests[id]) continue;
        if (engine_store(e, id) && store_scrub_manifest_id(engine_store(e, id)) == s->damage.manifests[id]) {
            if (engine_group(e, id)) group_request_checkpoint(engine_group(e, id));
            continue;
        }
        char path[LAYOUT_PATH_MAX];
        snprintf(path, sizeof path, "%s/groups/%u/manifest", e->params.data_dir, id);
        s->damage.manifests[id] = 0;
        s->damage.manifest_count--;
        note_replaced(s, path);
    }
}

/* --- log files: deleted once checkpoints cover all their entries --- */

bool scrub_replace_log_file(struct scrub *s, uint64_t sequence)
{
    struct scrub_damage *d = &s->damage;
    for (size_t i = 0; i < d->log_file_count; i++)
        if (d->log_files[i] == sequence) return false;
    d->log_files = mem_grow(d->log_files, &d->log_file_capacity, d->log_file_count + 1, sizeof *d->log_files);
    d->log_files[d->log_file_count++] = sequence;
    log_leave_file(s->engine->log, sequence);
    return true;
}

static void attend_to_log_files(struct scrub *s)
{
    struct engine *e = s->engine;
    struct scrub_damage *d = &s->damage;
    uint64_t newest = 0;
    for (size_t i = d->log_file_count; i-- > 0;) {
        uint64_t sequence = d->log_files[i];
        if (log_holds_file(e->log, sequence)) {
            if (sequence > newest) newest = sequence;
            continue;
        }
        char name[32], path[LAYOUT_PATH_MAX];
        snprintf(name, sizeof name, "log/%016" PRIx64 ".wal", sequence);
        layout_path(path, e->params.data_dir, e->params.side, e->params.shard, name);
        d->log_files[i] = d->log_files[--d->log_file_count];
        note_replaced(s, path);
    }
    for (uint32_t id = 0; newest && id < e->params.placement->group_count; id++)
        if (engine_group(e, id) && log_group_holds_file(e->log, id, newest)) group_relieve(engine_group(e, id), true);
}

uint64_t scrub_replace_count(const struct scrub *s)
{
    return (uint64_t)__builtin_popcount(s->damage.metadata) + s->damage.manifest_count + s->damage.log_file_count;
}

void scrub_replace_turn(struct scrub *s)
{
    struct scrub_damage *d = &s->damage;
    if ((!d->metadata && !d->manifest_count && !d->log_file_count) || s->engine->now_ms < d->again_ms) return;
    if (d->metadata && !stall_disk_responds(s->engine)) return;
    d->again_ms = s->engine->now_ms + REPLACE_AGAIN_MS;
    attend_to_metadata(s);
    attend_to_manifests(s);
    attend_to_log_files(s);
}
