/* Disk space that a node sets aside in a placeholder file, so that its queues can be emptied on a full disk.
 *
 * Whatever fills the disk takes any space that becomes free. The file therefore shrinks only when a write has just failed,
 * and only by what that write needs, and it grows again as soon as the node deletes a file. Segments can use only half of
 * it, and the log must leave an eighth, because nothing can be deleted without a record in the log and a manifest.
 *
 * Thread: any. Opening, resizing and releasing block. */
#ifndef WARREN_REPLICATION_SYS_FS_RESERVE_H
#define WARREN_REPLICATION_SYS_FS_RESERVE_H

#include "replication/sys/fs.h"

struct fs_reserve;

/* Takes over the file `reserve` in `directory`, if it exists. The file stays after the close. */
struct fs_reserve *fs_reserve_open(struct fs *fs, const char *directory);
void fs_reserve_close(struct fs_reserve *r);
/* Gives the file its blocks again if there is space. A sparse copy of the directory keeps only its size. */
void fs_reserve_fill_holes(struct fs_reserve *r);

uint64_t fs_reserve_bytes(const struct fs_reserve *r);
/* Returns the part of those bytes that segments may use. */
uint64_t fs_reserve_message_bytes(const struct fs_reserve *r);
/* Returns whether a write has drawn on the reserve since the last call. */
bool fs_reserve_take_use(struct fs_reserve *r);
/* Sets the size that the file should have, and gives it as much of that as there is space for. */
void fs_reserve_resize(struct fs_reserve *r, uint64_t bytes);
/* Frees up to so many bytes for a write that does not go through a struct fs_reserved. */
void fs_reserve_release(struct fs_reserve *r, uint64_t bytes);

/* A file system whose operations draw on the reserve when they lack space. Only allocate() does not. */
struct fs_reserved {
    struct fs fs;
    struct fs *inner;
    struct fs_reserve *reserve;
};
void fs_reserved_init(struct fs_reserved *f, struct fs *inner, struct fs_reserve *reserve);

#endif
