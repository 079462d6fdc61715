/* The file that holds the process ID while the node runs. Main thread. */
#ifndef WARREN_NODE_START_PID_FILE_H
#define WARREN_NODE_START_PID_FILE_H

#include "config/config.h"

struct pid_file {
    const char *path; /* borrowed from the configuration; NULL if this process has not written the file */
    int fd;           /* holds a lock, so that a second start of the same node leaves the file alone */
};

/* Writes the file that `c` asks for, if any. Fails if `pid_file` is set and cannot be written. A full disk, or a
 * failure at RabbitMQ's default path, only prints a warning. */
int pid_file_open(struct pid_file *file, const struct config *c, struct err *err);

/* Deletes the file if this process wrote it. */
void pid_file_close(struct pid_file *file);

#endif
