#include "node/runtime/start/pid_file.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/mem.h"
#include "replication/sys/fs.h"

enum { PID_FILE_MODE = 0644 };

/* The default file is beside data_dir, whose parent may not exist before the first start. */
static void make_parent(const char *path)
{
    struct err ignored; /* open() reports the failure */
    const char *slash = strrchr(path, '/');
    if (!slash || slash == path) return;
    char *parent = mem_strndup(path, (size_t)(slash - path));
    fs_make_folders(fs_posix(), parent, &ignored);
    mem_free(parent);
}

/* Returns 0, or the error number. */
static int write_locked(struct pid_file *file, const char *path, int flags)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | flags, PID_FILE_MODE);
    if (fd < 0) return errno;
    bool taken = flock(fd, LOCK_EX | LOCK_NB) && errno == EWOULDBLOCK;
    if (taken || (ftruncate(fd, 0) && errno != EINVAL) || dprintf(fd, "%ld\n", (long)getpid()) < 0) {
        int failure = errno;
        close(fd);
        return failure;
    }
    *file = (struct pid_file){path, fd};
    return 0;
}

int pid_file_open(struct pid_file *file, const struct config *c, struct err *err)
{
    bool configured = *c->pid_file != '\0';
    const char *path = configured ? c->pid_file : c->default_pid_file;
    *file = (struct pid_file){NULL, -1};
    if (!*path) return 0;
    if (!configured) make_parent(path);
    int failure = write_locked(file, path, configured ? 0 : O_NOFOLLOW);
    if (!failure) return 0;
    bool taken = failure == EWOULDBLOCK;
    int code = taken ? (int)err_set(err, ERR_EXISTS, "pid_file: %s is in use by another running node", path)
                     : (int)err_set_errno(err, failure, "pid_file: write %s", path);
    /* A node on a full disk must start, so that consumers can free space. */
    if (configured && !taken && code != ERR_NO_SPACE) return code;
    fprintf(stderr, "warrend: %s; the node starts without a PID file\n", err->text);
    return 0;
}

void pid_file_close(struct pid_file *file)
{
    if (!file->path) return;
    unlink(file->path);
    close(file->fd);
    file->path = NULL;
}
