/* What the files of the salvage share. Functions that return an int return 0, or an error code with `salvage.err` set. */
#ifndef WARREN_NODE_RECOVERY_SALVAGE_INTERNAL_H
#define WARREN_NODE_RECOVERY_SALVAGE_INTERNAL_H

#include "base/map.h"
#include "node/formats/json/json_amqp.h"
#include "node/queue/machine/command.h"
#include "node/runtime/shard/shard.h"
#include "replication/cluster/layout.h"
#include "replication/cluster/replicas.h"
#include "replication/log/scan.h"
#include "replication/store/manifest.h"
#include "router/topology.h"

struct evidence;
struct queue_bounds;

struct salvaged_group {
    char directory[LAYOUT_PATH_MAX];
    struct buf manifest_bytes;
    struct manifest manifest; /* zero if there is none */
    bool has_lost_checkpoint;
    struct replica replica;
    struct map_u64 taken;     /* salvage_mqtt.c: the last number that each target has taken from the group */
    struct map_u64 forwarded; /* salvage_evidence.c: what the logs of its targets have, by number */
    struct map_u64 unnamed;   /* struct command_configure, by the IDs of queues whose declarations are lost */
};

struct salvage {
    struct node_settings *settings;
    struct fs *fs, *read_only;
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
    struct map_u64 arrivals;           /* salvage_mqtt.c */
    struct map_u64 kafka_outcomes;     /* salvage_kafka.c */
    struct evidence *evidence;         /* while a queue group is continued behind its gap */
    const struct queue_bounds *bounds; /* Only the simulator has its own. */
    json_t *report;
    struct err *err;
    struct err failure; /* from a callback */
};

/* --- salvage_groups.c --- */

/* Allocates the groups and the report. The caller has set the settings, `group_count` and `aside`. */
void salvage_init(struct salvage *s);
/* Frees all that the salvage has collected. */
void salvage_close(struct salvage *s);
/* Frees the values of a map, and empties it. */
void salvage_free_map(struct map_u64 *map);
/* Opens a group's checkpoint so that no file changes. */
int salvage_open_store(struct salvage *s, uint32_t group, struct store **store, struct err *err);
/* Reads the manifests, the lists of replicas and the remains of the logs, and notes which are damaged. */
int salvage_examine_groups(struct salvage *s);
/* Repairs the segments and logs. Except in a dry run, it sets the topology. */
int salvage_repair_groups(struct salvage *s);

/* --- salvage_metadata.c --- */

/* Finds the node's ID and shards, also if their files are damaged. */
int salvage_read_identity(struct salvage *s);
/* Moves the files aside that a start writes again, if they are damaged or belong to a damaged log. */
int salvage_optional_files(struct salvage *s);
/* Replaces the metadata files that are damaged. Except in a dry run, it needs the topology. */
int salvage_metadata(struct salvage *s);

/* --- salvage_files.c --- */

/* Adds `path` to the report's list `field`. */
void salvage_note_file(struct salvage *s, const char *field, const char *path);
/* Reports a file or folder of the data directory as replaced, and moves it aside unless it is missing or this is a dry run. */
int salvage_move_aside(struct salvage *s, const char *path);
/* Records `last_named_queue`, which the new log of the meta group no longer tells. */
int salvage_write_progress(struct salvage *s);
/* Continues from that record, if there is one. It needs the remains. */
int salvage_read_progress(struct salvage *s);
/* Fills up missing and truncated segments with zeros, so that their lost messages count as damaged ones. */
int salvage_segments(struct salvage *s, uint32_t group);

/* --- salvage_log.c --- */

/* Finishes the exchange of a shard's log if an earlier salvage was interrupted in it. */
int salvage_resume_log(struct salvage *s, uint16_t shard);
/* Replaces the shard's log with one that has its remains. Shard 0 sets the topology, which the others need. */
int salvage_log(struct salvage *s, uint16_t shard);
/* Sets the topology from the meta group's checkpoint and `log`. */
int salvage_load_topology(struct salvage *s, struct log *log);

/* --- salvage_commands.c --- */

enum salvage_filter { SALVAGE_DEFINITIONS, SALVAGE_SESSIONS, SALVAGE_MESSAGES, SALVAGE_MESSAGES_AND_OFFSETS };

/* Returns whether the groups with a gap continue at feature level 14. A single node reaches it at its next start anyway. */
bool salvage_is_at_version_1_1(const struct salvage *s);
/* Appends the chunk unless it is empty, and closes `w`. */
void salvage_finish_chunk(struct chunk_writer *w, struct buf *chunks);
/* Fills the group's `unnamed` from its remains. */
void salvage_find_unnamed(struct salvage *s, uint32_t group);
/* Appends a chunk that creates the group's queues, and makes them accept everything and deliver nothing. */
void salvage_encode_preparation(const struct salvage *s, uint32_t group, struct buf *chunks);
/* Appends those commands of the group's entry `at` that mean the same although entries before it are lost. `fragments` keeps
 * the beginning of a large chunk from one entry to the next. */
void salvage_filter_entry(struct salvage *s, uint32_t group, size_t at, enum salvage_filter filter,
                          struct buf *fragments, struct buf *chunks);
/* Calls `visit` for each whole chunk of the remains. */
void salvage_visit_chunks(const struct log_remains *remains, void (*visit)(void *arg, struct slice chunk), void *arg);
/* Calls `visit` for each command of the remains. */
void salvage_visit_commands(const struct log_remains *remains, void (*visit)(void *arg, const struct command *c),
                            void *arg);

/* --- salvage_mqtt.c --- */

struct publish_origin {
    uint32_t group;
    uint64_t wall_ms; /* of its entry */
};

/* Notes which messages have been forwarded to which targets. It needs the old logs. */
int salvage_find_arrivals(struct salvage *s);
/* Returns whether the group's log records that `target` has taken its forwarded message `number`. */
bool salvage_target_has_taken(const struct salvage *s, uint32_t group, uint64_t target, uint64_t number);
/* Frees these notes. */
void salvage_forget_arrivals(struct salvage *s);
/* Prepares `w` for a publish that may need an MQTT session. Returns false if the publish is to be left out,
 * because its targets have the message. Call it once for each publish, in the order of the log. */
bool salvage_prepare_publish(struct salvage *s, struct publish_origin origin, const struct command_enqueue *c,
                             struct chunk_writer *w);

#endif
