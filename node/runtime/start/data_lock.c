#include "node/runtime/start/data_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

/* A node closes its ports shortly before it exits, and a script may start the next process at that moment. */
enum { WAIT_MS = 2000, RETRY_MS = 20 };

static bool is_at(int fd, const char *path)
{
    struct stat opened;
    struct stat named;
    if (fd < 0 || fstat(fd, &opened) || stat(path, &named)) return false;
    return opened.st_dev == named.st_dev && opened.st_ino == named.st_ino;
}

static void release(struct data_lock *lock)
{
    if (lock->fd >= 0) close(lock->fd);
    lock->fd = -1;
}

int data_lock_take(struct data_lock *lock, const char *path, struct err *err)
{
    const struct timespec pause = {.tv_nsec = RETRY_MS * 1000000L};
    if (is_at(lock->fd, path)) return 0;
    release(lock);
    for (int waited_ms = 0; waited_ms < WAIT_MS; waited_ms += RETRY_MS) {
        lock->fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        if (lock->fd < 0 && (errno == ENOENT || errno == ENOTDIR)) return 0;
        if (lock->fd < 0) return (int)err_set_errno(err, errno, "data_dir: open %s", path);
        int failure = flock(lock->fd, LOCK_EX | LOCK_NB) ? errno : 0;
        if (failure && failure != EWOULDBLOCK) {
            fprintf(stderr, "warrend: data_dir: cannot lock %s: %s; make sure that no other process uses it\n", path,
                    strerror(failure));
            return 0;
        }
        /* The previous holder may have moved the directory aside between our open() and flock(). */
        if (!failure && is_at(lock->fd, path)) return 0;
        release(lock);
        nanosleep(&pause, NULL);
    }
    return (int)err_set(err, ERR_BUSY,
                        "data_dir: %s is in use by another running node; stop that node first, or choose another "
                        "directory",
                        path);
}
