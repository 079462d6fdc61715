/* The logger that a configuration describes. Before threads start. */
#ifndef WARREN_NODE_START_LOGGING_H
#define WARREN_NODE_START_LOGGING_H

#include "node/system/logger/logger.h"

struct config;

/* `check_only`: the log file is only looked at, and lines go to standard error. */
int logging_open(struct logger **l, const struct config *c, bool check_only, struct err *err);

#endif
