/* A checkpoint's files on their way to a replica that the log does not reach any more: the source pins them, the sink
 * writes them beside its own and makes them its own at once with the manifest. What goes over the link is the group's
 * business (group/snapshot.c).
 *
 * Thread:   the group's shard; files on the store's executors.
 * Lifetime: *_open() .. *_close(); the store must outlive both. */
#ifndef WARREN_REPLICATION_STORE_TRANSFER_H
#define WARREN_REPLICATION_STORE_TRANSFER_H

#include "replication/store/store.h"

enum { TRANSFER_READ_SIZE = 256 << 10 /* bytes of one range */, TRANSFER_MANIFEST_MAX = 1 << 30 };

struct delta;
struct transfer_source;
struct transfer_sink;

/* A range of a file: segment 0 is the manifest itself. */
struct transfer_range {
    uint32_t segment;
    uint32_t offset;
    uint32_t size;
};

/* NULL: there is no manifest. Its segments stay until the close; runs of log queues do not. */
struct transfer_source *transfer_source_open(struct store *store);
/* Keeps the stream segments until the close too. Call it before the machine can have dropped one: from the callback of the
 * checkpoint that named them. */
void transfer_source_keep_runs(struct transfer_source *s);
/* Opens a checkpoint with the same entry and configuration, but with no files and with `machine` as its state. */
struct transfer_source *transfer_source_open_empty(struct store *store, struct slice machine);
struct slice transfer_source_manifest(const struct transfer_source *s);
/* `done` runs later, once, with a reference to the bytes, or NULL and why. ERR_NOT_FOUND: that run was dropped
 * meanwhile, and the range is to be sent without bytes. */
typedef void (*transfer_read_cb)(void *arg, struct transfer_range range, struct blob *bytes, const struct err *err);
void transfer_source_read(struct transfer_source *s, struct transfer_range range, transfer_read_cb done, void *arg);
/* How much of the checkpoint a replica has when this range is the next that it asks for. */
unsigned transfer_source_done_percent(const struct transfer_source *s, struct transfer_range next);
bool transfer_source_has_dropped(const struct transfer_source *source, struct transfer_range range); /* its run */
/* Checks a file that could not be read or that the replica has rejected, and marks it if it is damaged (damage.h). */
void transfer_source_verify(struct transfer_source *s, uint32_t file);
bool transfer_source_idle(const struct transfer_source *s);
void transfer_source_close(struct transfer_source *s); /* idle */

/* `manifest` as the source has it. ERR_CORRUPT, ERR_VERSION. */
int transfer_sink_open(struct transfer_sink **sink, struct store *store, struct slice manifest, struct err *err);
/* Call it right after the open if `delta` has just made the manifest. The delta must outlive the sink. */
void transfer_sink_use_delta(struct transfer_sink *sink, const struct delta *delta);
/* Call it right after the open if the store may have another history than the source. The sink then fetches the last index
 * record of each stream segment again, and a write fails if that differs. Returns false if the store is already known to differ. */
bool transfer_sink_compare_streams(struct transfer_sink *sink);
bool transfer_sink_has_other_history(const struct transfer_sink *sink); /* after such a failure */
/* Of segments that this store has already: they are not asked for. */
uint64_t transfer_sink_kept_bytes(const struct transfer_sink *sink);
/* What the store lacked at the open, and how much of that has arrived. */
uint64_t transfer_sink_missing_bytes(const struct transfer_sink *sink);
uint64_t transfer_sink_received_bytes(const struct transfer_sink *sink);
/* Returns the free bytes that no replica takes to catch up, on a disk with this limit. They are for draining the queues. */
uint64_t transfer_kept_bytes(uint64_t free_limit);
/* Returns the free bytes that a replica leaves while it catches up, if its Raft group has a majority without it. */
uint64_t transfer_overdraft_bound(uint64_t free_limit);
/* Sets whether writes to streams leave that much too. Otherwise they could take the space in which a checkpoint is fetched. */
void transfer_bound_streams(struct store *store, bool is_bounded);
/* Returns the `free_limit` of the store's disk, or 0 if it has none. */
uint64_t transfer_free_limit(const struct store *store);
/* Asks the node to give up its spare files, because this replica lacks the space to catch up. */
void transfer_note_shortage(struct store *store);
/* A write fails with ERR_NO_SPACE as soon as the rest of the transfer would not leave transfer_kept_bytes() free. After this
 * call, it must leave the disk's `free_limit` free, and does not make the node give up its spare files. */
void transfer_sink_avoid_alarm(struct transfer_sink *sink);
/* After this call, the transfer may go only a little below `free_limit`. */
void transfer_sink_bound_overdraft(struct transfer_sink *sink);
/* The next range to ask for; false: everything was asked for. */
bool transfer_sink_next(struct transfer_sink *sink, struct transfer_range *range);
/* Asks again for what was asked for and has not come (the link broke). */
void transfer_sink_rewind(struct transfer_sink *sink);
/* Writes a range; takes no reference. Ranges come in the order in which they were asked for; another one is ignored. One
 * of a run without bytes says that the source has dropped the run: it is kept here as dropped, too. */
typedef void (*transfer_sink_cb)(void *arg, const struct err *err);
void transfer_sink_write(struct transfer_sink *sink, struct transfer_range range, struct slice bytes,
                         transfer_sink_cb done, void *arg);
/* For a staged store (staged.h); call it before the first write. If the checkpoint fits on the disk only in place of the
 * replica's old files, the sink asks for every file twice. It first verifies and deletes each one, and deletes the old
 * files only when all were intact. */
void transfer_sink_plan_rebuild(struct transfer_sink *sink, transfer_sink_cb done, void *arg);
bool transfer_sink_is_verifying(const struct transfer_sink *sink); /* It is in the first of these two passes. */
bool transfer_sink_has_removed_old(const struct transfer_sink *sink); /* It is in the second. */
/* After a write has failed with ERR_NO_SPACE, returns whether such a rebuild from `manifest`, as the source has it, would end with
 * the disk's `free_limit` free. */
bool transfer_sink_fits_in_place(const struct transfer_sink *sink, struct slice manifest);
/* After a write has failed: the file that arrived damaged, as in struct transfer_range; 0 for any other failure. */
uint32_t transfer_sink_rejected_file(const struct transfer_sink *sink);
bool transfer_sink_complete(const struct transfer_sink *sink); /* every byte is written */
bool transfer_sink_idle(const struct transfer_sink *sink);
/* Syncs the files and makes the manifest the durable one. From then on the store on disk is the new one; call
 * store_install() when the machine is about to be restored from it. */
void transfer_sink_finish(struct transfer_sink *sink, transfer_sink_cb done, void *arg);
/* That failed, and what a restart would find is not known. Else nothing has changed. */
bool transfer_sink_in_doubt(const struct transfer_sink *sink);
/* The sink must be idle. If it was neither finished nor failed, its complete segments stay for STORE_SPARE_SHRINKS calls of
 * store_shrink(), so that the next transfer need not fetch them. Everything else that was not finished is deleted. */
void transfer_sink_close(struct transfer_sink *sink);

bool store_has_runs(const struct store *store); /* which a transfer would reuse */

/* Call it right before store_install(), which must not happen until it has returned true. It drops the stream data that found no
 * space, because the checkpoint supersedes it. */
bool store_prepare_install(struct store *store);
/* What that manifest says, before store_install(). */
void store_installing(const struct store *store, struct store_manifest *manifest);
/* The manifest that transfer_sink_finish() made durable becomes the one that store_manifest() shows; old segments go
 * when the machine has let them go. */
void store_install(struct store *store);
/* Deletes the stream segments that the installed checkpoint does not name. The state machine must have been restored, because
 * its former state points to them. */
void store_end_install(struct store *store);

#endif
