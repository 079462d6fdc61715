/* The temporary files for large messages that clients have not read (unread_files.h), or that links hold
 * (node/runtime/link_runner/block_file.h). All of them share one part of the disk, and one metric.
 *
 * A file holds only the bytes. Its checksums stay in memory, because no later process reads it. It is open only while it
 * is written or read, so the files take no descriptors from the clients.
 *
 * Any thread. The functions that take a path block, and borrow their arguments. */
#ifndef WARREN_NODE_QUEUE_PORT_TEMPORARY_FILE_H
#define WARREN_NODE_QUEUE_PORT_TEMPORARY_FILE_H

#include <stdatomic.h>
#include <stdbool.h>

#include "replication/sys/fs.h"

#define UNREAD_FILE_PREFIX "unread-"

enum { TEMPORARY_CHECKED_BYTES = 16 << 10 }; /* for each checksum */

/* How long the files may keep a disk alarm on before their connections are closed. The second time is for links
 * whose messages would not return to their source. */
enum { UNREAD_ALARM_MS = 10000, UNREAD_ALARM_NO_ACK_MS = 60000 };

/* One for the node. */
struct unread_totals {
    atomic_ullong bytes;          /* of the files that have been written */
    atomic_ullong reserved_bytes; /* of those, and of the files that are being written */
    /* The node sets these whenever it measures its disk. */
    atomic_ullong spare_bytes; /* that would be free above the limit without the files; 0 close to an alarm */
    atomic_bool keeps_alarm;   /* Its disk alarm would end without the files. */
};

/* Where a node keeps the files. */
struct temporary_space {
    struct fs *fs;
    const char *directory;
    struct unread_totals *totals;
};

/* Returns the number of checksums of a file with so many bytes. */
static inline size_t temporary_file_checksum_count(size_t bytes)
{
    return (bytes + TEMPORARY_CHECKED_BYTES - 1) / TEMPORARY_CHECKED_BYTES;
}

/* Returns whether the files may grow by `bytes` at present. */
bool temporary_space_fits(const struct temporary_space *space, uint64_t bytes);
/* Reserves the space of a file, or returns false. */
bool temporary_space_reserve(const struct temporary_space *space, uint64_t bytes);
/* Ends a reservation, after its file has been deleted or if it was never written. */
void temporary_space_release(const struct temporary_space *space, uint64_t bytes);

/* Writes a file whose space is reserved, and fills `checksums`. Without `syncs`, a failure of the disk may show only
 * when the file is read. Returns 0, or an error and leaves no file. */
int temporary_file_write(const struct temporary_space *space, const char *path, struct slice bytes, bool syncs,
                         uint32_t *checksums, struct err *err);
/* Reads and verifies `size` bytes. They must begin at a multiple of TEMPORARY_CHECKED_BYTES, and end at one or at the
 * end of the file. Returns 0, or an error that names the file. */
int temporary_file_read(const struct temporary_space *space, const char *path, const uint32_t *checksums, size_t offset,
                        uint8_t *data, size_t size, struct err *err);
/* Deletes a file that was written with `size` bytes. It ignores errors. */
void temporary_file_delete(const struct temporary_space *space, const char *path, size_t size);

#endif
