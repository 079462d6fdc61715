/* The locators with which a single node corrects flipped bits (docs/internals/formats/log.md#damage). Thread: the log's. */
#ifndef WARREN_REPLICATION_LOG_LOCATOR_H
#define WARREN_REPLICATION_LOG_LOCATOR_H

#include "replication/log/log.h"

/* Sets whether later flushes save the time for locators. A log that has just been opened writes them. */
void log_omit_locators(struct log *log, bool omits);

#endif
