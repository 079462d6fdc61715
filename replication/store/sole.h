/* Protects and corrects the files of a Raft group's only replica, which no peer can repair
 * (docs/internals/decisions/0052-salvage.md).
 *
 * Thread: any. All functions block, and `directory` is the replica's. */
#ifndef WARREN_REPLICATION_STORE_SOLE_H
#define WARREN_REPLICATION_STORE_SOLE_H

#include "replication/store/manifest.h"
#include "replication/sys/fs.h"

#define MANIFEST_COPY_NAME "manifest.copy"

/* Writes the second copy of a manifest that is durable. Deletes the old copy if that fails, or if `manifest` is empty. */
void manifest_copy_write(struct fs *fs, const char *directory, struct slice manifest);

/* Reads the manifest of a closed store into `bytes`. If it is damaged or missing, it takes the copy, and
 * sets `*is_corrected`. Changes no file. Returns the manifest's own error if the copy does not help. */
int manifest_read_best(struct fs *fs, const char *directory, struct buf *bytes, bool *is_corrected, struct err *err);

/* Makes the manifest of a closed store and its copy equal and intact, if possible. With `is_sole` or a copy, it also corrects
 * one bit and writes a missing copy. Returns true if it has replaced the manifest. */
bool manifest_correct(struct fs *fs, const char *directory, bool is_sole);

/* Calls `found` for each file with messages that is missing, or shorter than the `size` that `m` gives it. */
void manifest_find_short_files(struct fs *fs, const char *directory, const struct manifest *m,
                               void (*found)(void *arg, const char *path, uint64_t size), void *arg);

/* Calls `found` for each segment whose name belongs to another segment's file (stamp.h). */
void manifest_find_wrong_segments(struct fs *fs, const char *directory, const struct manifest *m,
                                  void (*found)(void *arg, const char *path), void *arg);

#endif
