/* The files of the write-ahead log, for the scrubber. A file is identified by its sequence number. Only durable records
 * are verified, and those never change while the log holds their file.
 *
 * Thread: the shard's. The checks that this module creates do not refer to the log (file_check.h). */
#ifndef WARREN_REPLICATION_LOG_SCRUB_H
#define WARREN_REPLICATION_LOG_SCRUB_H

#include "replication/sys/file_check.h"

struct log;

/* Returns a sequence number above those of all present files. */
uint64_t log_scrub_end(const struct log *log);

/* Finds the oldest file from *sequence up to but excluding `end`, stores its number, and returns a check for it. Returns
 * NULL if there is none. */
struct file_check *log_scrub_next(const struct log *log, uint64_t *sequence, uint64_t end);

/* Returns whether a restart would still read the file. */
bool log_holds_file(const struct log *log, uint64_t sequence);

/* Returns whether the group has entries in that file or an older one, which keep the file from being deleted. */
bool log_group_holds_file(const struct log *log, uint32_t group, uint64_t sequence);

/* Stops lending that file. If it is the newest, begins another one, so that it can be deleted when its entries have been
 * trimmed. */
void log_leave_file(struct log *log, uint64_t sequence);

/* Returns how many bytes the checks of all files read. */
uint64_t log_scrub_bytes(const struct log *log);

#endif
