#include "node/runtime/start/aside.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "replication/cluster/set_aside.h"
#include "replication/sys/fs.h"

enum { ASIDE_MAX = 1000, PATH_SIZE = 1024, NAME_SIZE = 260 };

static const char pending_name[] = "aside-pending";

/* What stands in RabbitMQ's folders: of a node, of all nodes, and its home. */
static bool is_of_rabbitmq(const char *name)
{
    static const char *const names[] = {"*-feature_flags",
                                        "*-plugins-expand",
                                        "schema.DAT",
                                        "schema.TAB",
                                        "cluster_nodes.config",
                                        "msg_stores",
                                        "msg_store_*",
                                        "rabbit_serial",
                                        "nodes_running_at_shutdown",
                                        "DECISION_TAB.LOG",
                                        "node-type.txt",
                                        "coordination",
                                        ".erlang.cookie",
                                        "mnesia"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (!fnmatch(names[i], name, 0)) return true;
    return false;
}

int data_check_owner(const char *folder, struct err *err)
{
    char path[PATH_SIZE];
    struct dirent *entry;
    snprintf(path, sizeof path, "%s/identity", folder);
    DIR *dir = access(path, F_OK) ? opendir(folder) : NULL; /* a node of ours has been there: it may go on */
    if (!dir) return 0;
    while ((entry = readdir(dir)) && !is_of_rabbitmq(entry->d_name)) continue;
    int code = !entry ? 0
                      : (int)err_set(err, ERR_INVALID,
                                     "data_dir = %s: the directory contains RabbitMQ data (%s), which Warren cannot "
                                     "use and has not changed; choose another directory",
                                     folder, entry->d_name);
    closedir(dir);
    return code;
}

/* A reset must work on a full disk too, so the catalogue may have to do without the reason. */
static void record_move(const char *folder, const char *to)
{
    set_aside_write_reason(fs_posix(), to, SET_ASIDE_RESET, &(struct err){0});
    fprintf(stderr, "warrend: the data that was in %s is now in %s\n", folder, to);
}

/* lost+found belongs to the file system that is mounted here, and only root could move it. */
static bool stays(const char *name)
{
    return !strcmp(name, ".") || !strcmp(name, "..") || !strncmp(name, "aside-", 6) || !strcmp(name, "lost+found");
}

static int move_entries(const char *folder, const char *to, struct err *err)
{
    int code = 0;
    DIR *dir = opendir(folder);
    if (!dir) return errno == ENOENT ? 0 : (int)err_set_errno(err, errno, "read %s", folder);
    for (struct dirent *entry; !code && (entry = readdir(dir));) {
        char from[PATH_SIZE + NAME_SIZE], target[PATH_SIZE + NAME_SIZE];
        if (stays(entry->d_name)) continue;
        snprintf(from, sizeof from, "%s/%s", folder, entry->d_name);
        snprintf(target, sizeof target, "%s/%s", to, entry->d_name);
        if (rename(from, target)) code = (int)err_set_errno(err, errno, "move %s to %s", from, target);
    }
    closedir(dir);
    return code;
}

/* Where a directory cannot be synced, the order of the renames is up to the file system. */
static int sync_folder(const char *folder, struct err *err)
{
    int code = fs_posix()->sync_dir(fs_posix(), folder, err);
    return code == ERR_REFUSED ? 0 : code;
}

static int sync_parent(const char *path, struct err *err)
{
    char parent[PATH_SIZE + NAME_SIZE];
    snprintf(parent, sizeof parent, "%s/..", path);
    return sync_folder(parent, err);
}

/* The entries are gathered in a directory that gets its final name last. While it exists, the move is unfinished. After a
 * failure they are moved back, because a part of the data is of no use in either place. */
static int move_all_or_nothing(const char *folder, const char *aside, struct err *err)
{
    char pending[PATH_SIZE];
    struct err ignored;
    snprintf(pending, sizeof pending, "%s/%s", folder, pending_name);
    if (mkdir(pending, 0750) && errno != EEXIST)
        return errno == ENOENT ? 0 : (int)err_set_errno(err, errno, "create %s", pending);
    int code = sync_folder(folder, err);
    if (!code) code = move_entries(folder, pending, err);
    if (code && !move_entries(pending, folder, &ignored)) rmdir(pending);
    if (code) return code;
    if (rmdir(pending) == 0) return sync_folder(folder, err); /* There was nothing to move. */
    code = sync_folder(pending, err);
    if (!code) code = sync_folder(folder, err);
    if (!code && rename(pending, aside)) code = (int)err_set_errno(err, errno, "move %s to %s", pending, aside);
    if (!code) record_move(folder, aside);
    return code ? code : sync_folder(folder, err);
}

static int move_inside(const char *folder, struct err *err)
{
    char to[PATH_SIZE];
    for (unsigned n = 1; n < ASIDE_MAX; n++) {
        snprintf(to, sizeof to, "%s/aside-%u", folder, n);
        if (access(to, F_OK)) return move_all_or_nothing(folder, to, err);
    }
    return (int)err_set(err, ERR_EXISTS,
                        "cannot move the data aside: %s/aside-1 to aside-999 already exist; move some to another disk",
                        folder);
}

bool data_is_being_moved(const char *folder)
{
    char pending[PATH_SIZE];
    snprintf(pending, sizeof pending, "%s/%s", folder, pending_name);
    return access(pending, F_OK) == 0;
}

int data_finish_move(const char *folder, struct err *err)
{
    return data_is_being_moved(folder) ? move_inside(folder, err) : 0;
}

int data_move_aside(const char *folder, struct err *err)
{
    char to[PATH_SIZE];
    struct stat status;
    int length = (int)strlen(folder);
    while (length > 1 && folder[length - 1] == '/') length--;
    snprintf(to, sizeof to, "%.*s", length, folder);
    /* Renaming a link would leave the data in place, and put the new node's data on another disk. */
    if ((lstat(to, &status) == 0 && S_ISLNK(status.st_mode)) || data_is_being_moved(folder)) return move_inside(folder, err);
    for (unsigned n = 1; n < ASIDE_MAX; n++) {
        snprintf(to, sizeof to, "%.*s.aside-%u", length, folder, n);
        if (access(to, F_OK) == 0) continue;
        if (rename(folder, to) == 0) {
            record_move(folder, to);
            return sync_parent(to, err);
        }
        if (errno == ENOENT) return 0;
        if (errno == EROFS || errno == EBUSY || errno == EACCES || errno == EPERM || errno == EXDEV)
            return move_inside(folder, err);
        return (int)err_set_errno(err, errno, "move %s to %s", folder, to);
    }
    return (int)err_set(err, ERR_EXISTS,
                        "cannot move the data aside: %s.aside-1 to .aside-999 already exist; move some to another disk",
                        folder);
}
