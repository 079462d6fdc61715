/* The options of warrend that read a backup instead of running a node (docs/reference/backup-tools.md). */
#ifndef WARREN_NODE_BACKUP_TOOL_H
#define WARREN_NODE_BACKUP_TOOL_H

#include <stdbool.h>

/* The values of the options; NULL if one is not given. */
struct backup_options {
    const char *verify, *export, *repair; /* the folder */
    const char *to;
    const char *index;
    const char *vhost, *queue, *after_fork;
    bool skips_damage, of_replay_copies, with_definitions, adds_user;
};

/* Returns NULL if the options fit together, or if none is given. Otherwise returns what is wrong. */
const char *backup_options_check(const struct backup_options *options);

/* `warrend --list-manifest`: prints the list of backup_list_segments(), and returns the exit code. */
int backup_tool_list_manifest(const char *path);

/* Does what the options say, writes the result to standard output, and returns the exit code. */
int backup_tool_run(const struct backup_options *options);

#endif
