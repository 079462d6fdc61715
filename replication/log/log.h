/* The write-ahead log of a shard: one sequence of records for all its groups, one fdatasync per turn over all of them.
 *
 * Thread:   the shard's; writing and syncing happen on the executor given (a thread of its own) while the loop goes on.
 * Lifetime: log_open() (blocking: recovers) .. log_close().
 * Files:    preallocated, recycled; docs/internals/formats/log.md. Each flush is framed so that recovery can tell a torn tail
 * (dropped) from a hole in the middle (refused, ERR_CORRUPT, with file and offset). */
#ifndef WARREN_REPLICATION_LOG_LOG_H
#define WARREN_REPLICATION_LOG_LOG_H

#include "base/err.h"
#include "replication/entry.h"
#include "replication/sys/executor.h"
#include "replication/sys/fs.h"

struct log;

enum {
    LOG_FILE_SIZE_DEFAULT = 64 << 20,  /* bytes */
    LOG_CACHE_SIZE_DEFAULT = 32 << 20, /* bytes of entries kept in memory for followers that are a little behind */
};

struct log_params {
    struct fs *fs;
    struct executor *executor;
    struct executor *remover; /* removes files, which takes tens of milliseconds; NULL: the caller's thread does */
    const char *directory;    /* of this shard's log */
    uint32_t
        group_count; /* groups are numbered 0 .. group_count - 1 in whole cluster; those of other shards stay empty */
    uint64_t file_size;
    uint64_t cache_size;
    uint64_t free_size; /* bytes of free files that wait to be recycled, at most (but LOG_FREE_FILES_MIN) */
    void (*failed)(void *arg,
                   const struct err *err); /* a write or sync failed: nothing after is durable; the node must stop */
    /* The disk is full: what is to be written waits, and nothing of it is durable; log_retry() tries again. Told once until
     * it has gone through. May be NULL. */
    void (*no_room)(void *arg, const struct err *err);
    void *arg;
    bool reserve; /* the next file is made ahead, so that a full disk does not stop the log at once */
    /* The owner calls log_flush() soon after each completed write. The records that waited for that write, and those
     * that the owner appends in response to it, then share one sync. */
    bool owner_flushes;
};

/* What recovery found of a group. */
struct log_group_state {
    uint64_t term;
    uint64_t voted_for;
    uint64_t snapshot_index; /* 0: none; "log replaced by snapshot" or trimmed up to here */
    uint64_t snapshot_term;
    uint64_t first_index; /* of the entries present; first > last: none */
    uint64_t last_index;
    uint64_t commit_index; /* of the last log_append_commit() that is still in the log, or 0 */
};

int log_open(struct log **log, const struct log_params *params, struct err *err);
void log_close(struct log *log); /* nothing may be in flight: log_idle() */
bool log_idle(const struct log *log);
/* True if recovery found that the newest file is missing, cut short or unreadable although it held durable records. A node
 * must not vote with such a log. The first flush accepts the loss. */
bool log_lost_its_end(const struct log *log);
void log_group_state(const struct log *log, uint32_t group, struct log_group_state *state);

/* Appends to the open flush. Nothing is written before log_flush() or the end of a flush under way. Each returns the
 * position (LSN) that must become durable. */
uint64_t log_append_vote(struct log *log, uint32_t group, uint64_t term, uint64_t voted_for);
/* Adds a reference to `entry`. An index at or below the last replaces everything from there on. Otherwise index = last
 * + 1. */
uint64_t log_append_entry(struct log *log, uint32_t group, struct entry *entry);
/* Records that the entries up to `index` are committed. The record lasts as long as they do. It needs feature level 15. */
void log_append_commit(struct log *log, uint32_t group, uint64_t index);
/* Everything of the group is replaced by a snapshot at this index. */
uint64_t log_append_snapshot(struct log *log, uint32_t group, uint64_t index, uint64_t term);

/* The replica is gone: nothing of the group is left but its vote. Entries begin at 1 again if it ever comes back. */
uint64_t log_forget_group(struct log *log, uint32_t group);

/* Appends all that `from` holds of the group to `to`, which has nothing of it. Blocks: the executor of `to` runs each job at
 * once. What is not durable yet is with the next log_flush(). */
int log_copy_group(struct log *from, struct log *to, uint32_t group, struct err *err);
uint64_t log_copy_bytes(const struct log *log, uint32_t group); /* that its entries take in another log */

/* Starts writing what was appended, if the writer is free (else it starts by itself when it is, but see
 * `owner_flushes`). */
void log_flush(struct log *log);
uint64_t log_durable(const struct log *log); /* every position <= this is on stable storage */
uint64_t log_end(const struct log *log); /* behind the last durable record: less, from a start until the next flush */
/* Called on the shard's thread whenever log_durable() grew. */
void log_on_durable(struct log *log, void (*callback)(void *arg), void *arg);

/* Reading back: term of an entry (0 if not present), and the entry itself (a new reference; from memory, else read and
 * checked from the file: a short blocking read). NULL and err when it is not there or damaged. */
uint64_t log_entry_term(const struct log *log, uint32_t group, uint64_t index);
uint8_t log_entry_type(const struct log *log, uint32_t group, uint64_t index);
uint32_t log_entry_size(const struct log *log, uint32_t group, uint64_t index); /* bytes; 0 if not present */
struct entry *log_entry(struct log *log, uint32_t group, uint64_t index, struct err *err);

/* A durable checkpoint of the group covers `index`: entries up to `keep_from` - 1 may go. Files that no group needs are
 * recycled. */
void log_trim(struct log *log, uint32_t group, uint64_t snapshot_index, uint64_t snapshot_term, uint64_t keep_from);

/* For a timer of some seconds: gives a free file back to the file system if there were always more than enough since
 * the last call. */
void log_shrink(struct log *log);
/* Once a second: forgets entries that were in memory at the last call. A follower that is further behind gets them from the file. */
void log_age_cache(struct log *log);

/* For a timer of some milliseconds: tries again what found no room on the disk. */
void log_retry(struct log *log);
bool log_waits_for_room(const struct log *log);
/* While the disk is short of room no free files are kept but the next one. */
void log_tighten(struct log *log, bool tight);
/* While this is set, a new file takes only the space that is written to it. */
void log_avoid_allocation(struct log *log, bool avoids);
/* Bytes of all groups after their last checkpoints: the next ones write so much to segments, at most. */
uint64_t log_unsaved_bytes(const struct log *log);
/* Returns the bytes of records that are not durable yet. */
uint64_t log_unwritten_bytes(const struct log *log);

/* What operators and the checkpoint policy look at. */
uint64_t log_group_bytes(const struct log *log, uint32_t group); /* of entries after the last trim's snapshot index */
uint64_t log_total_bytes(const struct log *log);                 /* of files in use */
uint64_t log_group_reach(const struct log *log,
                         uint32_t group); /* bytes of log from the group's oldest entry to the end; 0: it has none */
uint64_t log_entry_count(const struct log *log); /* of all groups; each takes some memory */
uint64_t log_sync_count(const struct log *log);

#endif
