/* What the files of the scrubber share. */
#ifndef WARREN_NODE_ENGINE_SCRUB_INTERNAL_H
#define WARREN_NODE_ENGINE_SCRUB_INTERNAL_H

#include "node/runtime/engine/engine_internal.h"
#include "node/runtime/engine/scrub_record.h"
#include "replication/sys/file_check.h"

/* A pass consists of stages: these two, and then one for each group and each enum store_file_kind. */
enum { STAGE_METADATA, STAGE_LOG, STAGE_FIRST_STORE };

/* The keys of STAGE_METADATA. */
enum { METADATA_REPLICAS, METADATA_REACHED, METADATA_FIRST_NODE_FILE };

/* scrub_replace.c: the damaged files that this shard is replacing. */
struct scrub_damage {
    uint32_t metadata;   /* a bit for each key */
    uint64_t *manifests; /* by group: store_scrub_manifest_id(), or 0 */
    uint32_t manifest_count;
    uint64_t *log_files; /* sequence numbers */
    size_t log_file_count, log_file_capacity;
    uint64_t again_ms; /* when they are attended to next */
};

struct scrub {
    struct engine *engine;
    struct scrub_record record, saving;
    char path[LAYOUT_PATH_MAX]; /* of the record */
    bool unsaved;
    bool forgot_damage; /* Damage marks were lost in a restart, so another whole pass has to find the files again. */
    uint64_t save_at_ms;

    struct job job;
    bool busy;      /* The job is with the executor. */
    bool requested; /* The running pass was started by an operator. */
    bool obsolete;  /* The job belongs to a pass that has been started over. */
    uint64_t next_ms, step_began_ms;
    uint64_t owed; /* bytes times 1000 that were read and are not yet paid for by a pause */

    uint64_t stage_end;       /* Files from this key on were created during the stage. 0: not determined yet. */
    struct file_check *check; /* of the file at record.key; NULL between two files */
    enum file_check_result result;
    bool suspect; /* The file at record.key has failed once. */
    bool stuck;   /* It cannot be opened, and that has been logged. */

    struct scrub_damage damage;
    uint64_t pass_bytes_expected, passes, read_bytes, found_files, replaced_files;
    uint64_t requested_ms, request_found_files;
};

/* scrub_files.c: these concern the file at record.stage and record.key. */
uint32_t scrub_stage_count(const struct engine *e);
struct file_check *scrub_next_file(struct scrub *s); /* may raise record.key; NULL: the stage has no more files */
bool scrub_file_is_in_use(const struct scrub *s);
void scrub_report_file(struct scrub *s);
uint64_t scrub_stored_bytes(const struct engine *e);
void scrub_metadata_path(const struct engine *e, uint64_t key, char path[static LAYOUT_PATH_MAX]);

/* scrub_replace.c. The first three return false if the file was known to be damaged. */
bool scrub_replace_metadata(struct scrub *s, uint64_t key);
bool scrub_replace_log_file(struct scrub *s, uint64_t sequence);
bool scrub_replace_manifest(struct scrub *s, uint32_t group);
uint64_t scrub_replace_count(const struct scrub *s);
void scrub_replace_turn(struct scrub *s);

#endif
