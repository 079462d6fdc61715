/* Reads the files of a write-ahead log that is not open and may be damaged (docs/internals/formats/log.md#damage).
 *
 * Thread: any. All functions block. */
#ifndef WARREN_REPLICATION_LOG_SCAN_H
#define WARREN_REPLICATION_LOG_SCAN_H

#include "replication/entry.h"
#include "replication/sys/fs.h"

/* Corrects each record in which one bit has flipped, up to the first worse damage of its file, and calls `corrected` for
 * it. A file that cannot be read or written is left for log_open() to report. */
void log_correct_bits(struct fs *fs, const char *directory, bool newest_file_only,
                      void (*corrected)(void *arg, const char *path), void *arg);

/* What is left of one Raft group. */
struct log_remains {
    uint64_t after_index;   /* The caller sets this. Entries up to it are not collected. */
    uint64_t term;          /* the highest that was seen */
    struct entry **entries; /* in one part each; their indexes increase, and may have gaps */
    size_t count, capacity;
};

/* Adds every intact or correctable entry to `groups`, also from behind damage. It changes no file, and treats an
 * unreadable block as damage. Fails if a file that exists cannot be opened. */
int log_collect_remains(struct fs *fs, const char *directory, struct log_remains *groups, uint32_t group_count,
                        struct err *err);

/* Releases the entries. */
void log_remains_close(struct log_remains *remains);

#endif
