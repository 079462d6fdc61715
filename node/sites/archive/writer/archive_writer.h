/* What the files that write the archive share (docs/internals/archive.md). The writer belongs to the coordinator. All that
 * a successor needs is in the store. */
#ifndef WARREN_NODE_STANDBY_ARCHIVE_WRITER_H
#define WARREN_NODE_STANDBY_ARCHIVE_WRITER_H

#include "base/map.h"
#include "node/sites/archive/catalogue.h"
#include "node/sites/backup/layout/sealed.h"
#include "node/sites/standby/coordinator.h"
#include "replication/store/copy_check.h"

enum { UPLOAD_READS = 8, OPEN_CUTS_MAX = 4096 };

enum lane_task { LANE_IDLE, LANE_OPENS, LANE_PUTS, LANE_SWEEPS, LANE_CHECKS, LANE_INSPECTS };

/* One task at a time for the store. While it runs, the job owns all fields after `job`. */
struct lane {
    struct standby *standby; /* NULL: the lane frees itself when its job ends */
    enum archive_lane kind;
    bool is_running, has_ended;
    uint64_t retry_at_ms;
    unsigned failures;  /* in a row */
    struct err failure; /* the last of them */

    struct job job;
    struct archive_io io;
    json_t *config;
    struct archive_store *store;
    enum lane_task task;
    struct archive_name name; /* of the object to put or found missing; in a sweep, the writer's series */
    struct buf content;
    json_t *listing; /* Unless it is NULL, the job encodes it as `content`. */
    uint64_t keep_from_ms;
    uint64_t random; /* for a check of the access */
    json_t *needs;   /* what an inspection looks for */
    struct catalogue catalogue;
    struct err err;
};

struct tailed_group {
    struct archive_position position; /* of what has been received */
    uint64_t token, again_ms;
};

/* The entries on their way into the next batch. */
struct tail {
    struct tailed_group *groups; /* NULL until the positions are known */
    struct buf sections;
    json_t *head;
    uint64_t last_cut; /* the newest complete one */
    struct open_cut {
        uint64_t id;
        uint32_t markers;
    } open_cuts[OPEN_CUTS_MAX];
    size_t open_count;
};

/* A deleted queue has left the topology before its last entries are fetched. */
struct queue_names {
    struct map_u64 current, previous; /* by ID: a JSON object with "vhost" and "name", or null if it is temporary */
    uint64_t last_id;
    size_t count;
};

enum upload_stage { UPLOAD_NONE, UPLOAD_WANTED, UPLOAD_ASKED, UPLOAD_MANIFESTS, UPLOAD_FILES, UPLOAD_STORED };

/* The base copy of the current series. */
struct upload {
    enum upload_stage stage;
    bool is_trial;          /* It stores nothing, and reads only the groups that the series leaves out. */
    uint32_t damaged_group; /* that has caused `err`; or 0 */
    struct site_base base;
    struct buf manifest; /* that is being read */
    struct upload_file {
        struct copied_file copied;
        uint32_t group, asked_bytes;
        struct backup_path path;
    } * files;
    size_t file_count, file_capacity, next_file;
    uint32_t next_group;
    struct upload_read {
        struct archive_writer *writer; /* NULL: no reply is awaited */
        struct standby_range range;
        size_t file; /* in `files` */
        struct buf bytes;
    } reads[UPLOAD_READS]; /* a ring, because the replies are checked in the order of the requests */
    unsigned first_read, open_reads;
    struct copy_check check;
    struct buf piece;
    uint32_t piece_group; /* whose files `piece` has; 0: it has manifests */
    json_t *listing;      /* NULL once the lane has it */
    uint64_t pieces, copied_bytes, copy_bytes, keep_at_ms;
    struct err err;
};

struct archive_writer {
    struct standby *standby;
    uint64_t promoted_step, recovery; /* It is replaced when one of these changes. */
    struct lane *lanes[ARCHIVE_LANES];
    struct catalogue catalogue;
    struct series *series; /* in the catalogue; NULL until that has been read */
    bool needs_index, has_index;
    json_t *stored_head; /* of the batch that is being stored */
    uint64_t unindexed_bytes, batch_at_ms, index_at_ms, sweep_at_ms, base_at_ms, inspect_at_ms;
    uint64_t measured_cut; /* the last one from whose wall time the age was taken */
    uint64_t progress_ms;  /* when the site was demoted, or has stored an object since */
    unsigned base_failures, trials;
    uint64_t trial_at_ms;
    json_t *damaged; /* the IDs of the groups that the next period leaves out */
    struct err base_failure;
    struct err outage;           /* the store's last failure since the archive was up to date */
    struct err gap;              /* why the series cannot go on */
    struct archive_name missing; /* an object that the newest cut needs; or empty */
    struct tail tail;
    struct queue_names names;
    struct upload upload;
};

/* archive_lane.c */
struct lane *lane_create(struct standby *s, enum archive_lane kind);
void lane_abandon(struct lane *lane);
void lane_start(struct lane *lane, enum lane_task task);
void lane_put(struct lane *lane, struct archive_name name, struct buf *content); /* takes over the bytes */
/* Repeats a task that has failed. Returns a task once, when it has succeeded, and otherwise LANE_IDLE. */
enum lane_task lane_turn(struct lane *lane);
/* Returns a delay that doubles with each failure. */
uint64_t archive_back_off_ms(unsigned failures, uint64_t max_ms);

/* archive_checks.c. The first three run on every node, and the next three on the coordinator, also of a standby. */
void access_check_turn(struct standby *s);
void access_check_close(struct standby *s);
void access_check_report(const struct standby *s, struct buf *out); /* appends the error, if there is one */
void access_receive(struct standby *s, const struct message *m);
json_t *access_failures(const struct standby *s); /* a new list of objects with "node" and "error" */
/* Sets "nodes_without_access", which it takes over, and "warning". Each part of `warnings` begins with "; ". Closes it. */
void access_describe(json_t *failures, struct buf *warnings, json_t *status);
void inspection_turn(struct archive_writer *w);          /* may set `missing` */
void inspection_close(struct archive_writer *w);

/* archive_tail.c */
void tail_open(struct archive_writer *w); /* at the positions of the series */
void tail_close(struct tail *tail);
void tail_turn(struct archive_writer *w);
void tail_receive(struct archive_writer *w, const struct message *m);
bool tail_is_full(const struct tail *tail);

/* archive_handover.c */
bool handover_is_due(const struct standby *s);                                 /* The site is demoted. */
bool handover_is_stored(const struct standby *s, const struct series *series); /* It ends with this site's final cut. */
bool handover_is_awaited(const struct standby *s); /* The site that this one has taken over from may still write. */
/* Returns why this site cannot continue a series that was written before its promotion, or NULL. */
const char *handover_obstacle(const struct standby *s, const struct series *series);

/* archive_moments.c */
void queue_names_update(struct queue_names *names, const struct topology *t);
void queue_names_close(struct queue_names *names);
/* Adds the purges and deletions in an ordinary entry to the next batch. */
void moments_collect(struct archive_writer *w, uint32_t group, const struct entry *e);

/* archive_upload.c */
void upload_turn(struct archive_writer *w);
void upload_close(struct archive_writer *w);

/* archive_damage.c */
/* Returns the delay before the next attempt after so many have met damage. */
uint64_t archive_damage_back_off_ms(unsigned failures);
/* After a failed base copy, decides whether a new period leaves out the damaged group. Returns true if so. */
bool archive_damage_leaves_out_group(struct archive_writer *w);
/* Starts and ends trials. May set `gap`. */
void archive_damage_turn(struct archive_writer *w);

/* archive_writer.c */
void archive_writer_turn(struct standby *s); /* also starts and ends it */
json_t *archive_writer_status(const struct archive_writer *w);

#endif
