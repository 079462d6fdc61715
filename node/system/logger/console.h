/* Standard error or output as the place of log lines. A pipe that nobody reads is full at some time: lines are then lost,
 * and others need not wait for it.
 *
 * Thread: one at a time (the writer's). */
#ifndef WARREN_NODE_LOGGER_CONSOLE_H
#define WARREN_NODE_LOGGER_CONSOLE_H

#include <stdbool.h>

#include "base/slice.h"

enum { LOG_CONSOLE_PATIENCE_MS = 1000 /* with a reader that is slow; one that has stopped gets none */ };

struct log_console {
    int fd;
    bool stopped; /* the last line did not go out */
};

bool log_console_write(struct log_console *c, struct slice line); /* false: it is lost */

#endif
