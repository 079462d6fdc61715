/* What the files of the salvage share. Functions that return an int return 0, or an error code with `salvage.err` set. */
#ifndef WARREN_NODE_RECOVERY_SALVAGE_INTERNAL_H
#define WARREN_NODE_RECOVERY_SALVAGE_INTERNAL_H

#include "base/map.h"
#include "node/formats/json/json_amqp.h"
#include "node/runtime/shard/shard.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/replicas.h"
#include "replication/log/scan.h"
#include "replication/store/manifest.h"
#include "router/topology.h"

struct salvaged_group {
    char directory[LAYOUT_PATH_MAX];
    struct buf manifest_bytes;
    struct manifest manifest; /* zero if there is none */
    bool has_lost_checkpoint;
    struct replica replica;
    struct map_u64 unnamed; /* struct command_configure, by the IDs of queues whose declarations are lost */
};

struct salvage {
    struct node_settings *settings;
    struct fs *fs, read_only;
    struct executor executor;
    char aside[LAYOUT_PATH_MAX]; /* empty in a dry run */
    uint32_t group_count;
    struct salvaged_group *groups;
    struct log_remains *remains; /* by group */
    bool has_lost_identity;
    uint64_t damaged_logs, damaged_lists; /* a bit for each shard */
    struct topology *topology;
    uint64_t last_named_queue; /* Higher IDs in the old logs belong to lost declarations. */
    bool has_lost_definitions; /* Even a queue that no log mentions may have lost its name. */
    bool is_resumed;           /* These two come from an interrupted salvage. */
    uint64_t recovery_id;
    json_t *report;
    struct err *err;
    struct err failure; /* from a callback */
};

/* --- salvage_files.c --- */

/* Adds `path` to the report's list `field`. */
void salvage_note_file(struct salvage *s, const char *field, const char *path);
/* Reports a file or folder of the data directory as replaced, and moves it aside unless it is missing or this is a dry run. */
int salvage_move_aside(struct salvage *s, const char *path);
/* Finds the node's ID and shards, also if their files are damaged. */
int salvage_read_identity(struct salvage *s);
/* Records `last_named_queue`, which the new log of the meta group no longer tells. */
int salvage_write_progress(struct salvage *s);
/* Continues from that record, if there is one. It needs the remains. */
int salvage_read_progress(struct salvage *s);
/* Moves the files aside that a start writes again, if they are damaged or belong to a damaged log. */
int salvage_optional_files(struct salvage *s);
/* Replaces the metadata files that are damaged. Except in a dry run, it needs the topology. */
int salvage_metadata(struct salvage *s);
/* Fills up missing and truncated segments with zeros, so that their lost messages count as damaged ones. */
int salvage_segments(struct salvage *s, uint32_t group);

/* --- salvage_log.c --- */

/* Finishes the exchange of a shard's log if an earlier salvage was interrupted in it. */
int salvage_resume_log(struct salvage *s, uint16_t shard);
/* Replaces the shard's log with one that has its remains. Shard 0 sets the topology, which the others need. */
int salvage_log(struct salvage *s, uint16_t shard);
/* Sets the topology from the meta group's checkpoint and `log`. */
int salvage_load_topology(struct salvage *s, struct log *log);

/* --- salvage_commands.c; pure --- */

enum salvage_filter { SALVAGE_DEFINITIONS, SALVAGE_SESSIONS, SALVAGE_MESSAGES, SALVAGE_MESSAGES_AND_OFFSETS };

/* Fills the group's `unnamed` from its remains. */
void salvage_find_unnamed(struct salvage *s, uint32_t group);
/* Appends a chunk that creates the group's queues, and makes them accept everything and deliver nothing. */
void salvage_encode_preparation(const struct salvage *s, uint32_t group, struct buf *chunks);
/* Appends those commands of `chunk` that mean the same although entries before it are lost. */
void salvage_filter_chunk(struct slice chunk, enum salvage_filter filter, struct buf *chunks);

#endif
