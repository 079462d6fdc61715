#include "node/start/aside.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum { ASIDE_MAX = 1000, PATH_SIZE = 1024, NAME_SIZE = 260 };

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

static void tell(const char *folder, const char *to)
{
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
        if (mkdir(to, 0750) && errno != EEXIST) code = (int)err_set_errno(err, errno, "create %s", to);
        else if (rename(from, target)) code = (int)err_set_errno(err, errno, "move %s to %s", from, target);
    }
    closedir(dir);
    return code;
}

/* Moves the entries back after a failure, because a part of the data is of no use in either place. */
static int move_all_or_nothing(const char *folder, const char *aside, struct err *err)
{
    struct err ignored;
    int code = move_entries(folder, aside, err);
    if (code && !move_entries(aside, folder, &ignored)) rmdir(aside);
    if (!code && access(aside, F_OK) == 0) tell(folder, aside);
    return code;
}

static int move_inside(const char *folder, struct err *err)
{
    char to[PATH_SIZE];
    for (unsigned n = 1; n < ASIDE_MAX; n++) {
        snprintf(to, sizeof to, "%s/aside-%u", folder, n);
        if (access(to, F_OK)) return move_all_or_nothing(folder, to, err);
    }
    return (int)err_set(err, ERR_EXISTS,
                        "cannot move the data aside: %s/aside-1 to aside-999 already exist; delete some of them",
                        folder);
}

int data_move_aside(const char *folder, struct err *err)
{
    char to[PATH_SIZE];
    struct stat status;
    int length = (int)strlen(folder);
    while (length > 1 && folder[length - 1] == '/') length--;
    snprintf(to, sizeof to, "%.*s", length, folder);
    /* Renaming a link would leave the data in place, and put the new node's data on another disk. */
    if (lstat(to, &status) == 0 && S_ISLNK(status.st_mode)) return move_inside(folder, err);
    for (unsigned n = 1; n < ASIDE_MAX; n++) {
        snprintf(to, sizeof to, "%.*s.aside-%u", length, folder, n);
        if (access(to, F_OK) == 0) continue;
        if (rename(folder, to) == 0) {
            tell(folder, to);
            return 0;
        }
        if (errno == ENOENT) return 0;
        if (errno == EROFS || errno == EBUSY || errno == EACCES || errno == EPERM || errno == EXDEV)
            return move_inside(folder, err);
        return (int)err_set_errno(err, errno, "move %s to %s", folder, to);
    }
    return (int)err_set(err, ERR_EXISTS,
                        "cannot move the data aside: %s.aside-1 to .aside-999 already exist; delete some of them",
                        folder);
}
