/* The files of a store that is opened with `store_params.staged`. They lie beside the replica's own files, under names
 * with a prefix, until they replace them (docs/internals/decisions/0029-repair-from-peers.md).
 *
 * Thread: any. The functions block, and no store may be open on the directory. */
#ifndef WARREN_REPLICATION_STORE_STAGED_H
#define WARREN_REPLICATION_STORE_STAGED_H

#include "replication/sys/fs.h"

#define STAGED_PREFIX "new-"

/* Replaces the replica's files with the staged checkpoint, and sets *replaced, if that checkpoint is complete.
 * Otherwise deletes the staged files. After an error, call staged_recover() before the store is opened. */
int staged_adopt(struct fs *fs, const char *directory, bool *replaced, struct err *err);

/* These two may be called while the staged store is open. The first returns the size of the replica's own files, or 0 if
 * that cannot be found out. The second deletes them, so that the replica can only be rebuilt or replayed. */
uint64_t staged_old_bytes(struct fs *fs, const char *directory);
int staged_remove_old(struct fs *fs, const char *directory, struct err *err);

/* Completes a staged_adopt() that had begun to replace files. Otherwise deletes the staged files, if there are any. */
int staged_recover(struct fs *fs, const char *directory, struct err *err);

#endif
