/* Keeps a second process away from the data directory. Main thread.
 *
 * The lock is on the directory itself, so it needs no file and no free space, and a reset that moves the contents
 * cannot move it away. The kernel releases it when the process exits or executes a program. */
#ifndef WARREN_NODE_START_DATA_LOCK_H
#define WARREN_NODE_START_DATA_LOCK_H

#include "base/err.h"

struct data_lock {
    int fd; /* -1: no directory is locked */
};

/* Locks the directory that is now at `path`, unless `lock` already holds it. Releases a directory that has been moved
 * away since the last call. Succeeds without a lock if there is no directory, so call it again after creating one.
 *
 * Waits briefly for a process that is exiting, and then fails with ERR_BUSY. On a file system without locks, it only
 * prints a warning. */
int data_lock_take(struct data_lock *lock, const char *path, struct err *err);

#endif
