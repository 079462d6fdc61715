/* The files that a pass of the scrubber visits, and who is told if one of them is damaged. */
#include <stdio.h>

#include "node/runtime/engine/scrub_internal.h"
#include "replication/log/scrub.h"
#include "replication/store/scrub.h"
#include "replication/sys/checked_file.h"

uint32_t scrub_stage_count(const struct engine *e)
{
    return STAGE_FIRST_STORE + e->params.placement->group_count * STORE_FILE_KINDS;
}

/* Each node begins with another group, so that a group's replicas are read at different times. */
static uint32_t stage_group(const struct scrub *s)
{
    const struct engine_params *params = &s->engine->params;
    CHECK(s->record.stage >= STAGE_FIRST_STORE);
    uint64_t place = (s->record.stage - STAGE_FIRST_STORE) / STORE_FILE_KINDS;
    return (uint32_t)((place + params->node) % params->placement->group_count);
}

static enum store_file_kind stage_kind(const struct scrub *s)
{
    return (enum store_file_kind)((s->record.stage - STAGE_FIRST_STORE) % STORE_FILE_KINDS);
}

/* Returns NULL if the replica is not on this shard, or is about to be deleted. */
static struct store *stage_store(const struct scrub *s)
{
    uint32_t group = stage_group(s);
    return engine_group(s->engine, group) ? engine_store(s->engine, group) : NULL;
}

void scrub_metadata_path(const struct engine *e, uint64_t key, char path[static LAYOUT_PATH_MAX])
{
    const struct engine_params *p = &e->params;
    if (key == METADATA_REPLICAS) layout_path(path, p->data_dir, p->side, p->shard, "replicas");
    else if (key == METADATA_REACHED) layout_reached_path(path, p->data_dir, p->side, p->shard);
    else
        snprintf(path, LAYOUT_PATH_MAX, "%s/%s", p->data_dir, p->scrub.node_files[key - METADATA_FIRST_NODE_FILE].name);
}

static struct file_check *check_metadata(const struct engine *e, uint64_t key)
{
    char path[LAYOUT_PATH_MAX];
    if (key >= METADATA_FIRST_NODE_FILE + e->params.scrub.node_file_count) return NULL;
    scrub_metadata_path(e, key, path);
    if (key >= METADATA_FIRST_NODE_FILE) {
        const struct scrub_node_file *file = &e->params.scrub.node_files[key - METADATA_FIRST_NODE_FILE];
        return file_check_small(e->params.fs, path, file->may_be_missing && file->may_be_missing(e->io->self),
                                file->is_intact);
    }
    bool may_be_missing = key == METADATA_REACHED && !e->reached.written;
    return file_check_small(e->params.fs, path, may_be_missing, checked_file_is_intact);
}

/* A stage ends with the files that existed when it began. Otherwise it could chase a fast writer for ever. */
struct file_check *scrub_next_file(struct scrub *s)
{
    const struct engine *e = s->engine;
    if (s->record.stage == STAGE_METADATA) return check_metadata(e, s->record.key);
    if (s->record.stage == STAGE_LOG) {
        if (!s->stage_end) s->stage_end = log_scrub_end(e->log);
        return log_scrub_next(e->log, &s->record.key, s->stage_end);
    }
    const struct store *store = stage_store(s);
    if (!store) return NULL;
    if (!s->stage_end) s->stage_end = store_scrub_end(store, stage_kind(s));
    return store_scrub_next(store, stage_kind(s), &s->record.key, s->stage_end);
}

bool scrub_file_is_in_use(const struct scrub *s)
{
    if (s->record.stage == STAGE_METADATA) return true;
    if (s->record.stage == STAGE_LOG) return log_holds_file(s->engine->log, s->record.key);
    return stage_store(s) && store_scrub_is_in_use(stage_store(s), stage_kind(s), s->check);
}

void scrub_report_file(struct scrub *s)
{
    bool is_new = false;
    if (s->record.stage == STAGE_METADATA) is_new = scrub_replace_metadata(s, s->record.key);
    else if (s->record.stage == STAGE_LOG) is_new = scrub_replace_log_file(s, s->record.key);
    else if (stage_kind(s) == STORE_FILE_MANIFEST) is_new = scrub_replace_manifest(s, stage_group(s));
    else store_scrub_mark(stage_store(s), stage_kind(s), s->check); /* The group logs it. */
    if (is_new)
        engine_note(s->engine, LOG_ERROR,
                    "scrub file_damaged error=\"%s\" action=\"the node replaces the file; do not restart it before it "
                    "logs file_replaced, and check the disk\"",
                    s->check->err.text);
}

uint64_t scrub_stored_bytes(const struct engine *e)
{
    uint64_t bytes = log_scrub_bytes(e->log);
    for (uint32_t id = 0; id < e->params.placement->group_count; id++)
        if (engine_group(e, id)) bytes += store_scrub_bytes(engine_store(e, id));
    return bytes;
}
