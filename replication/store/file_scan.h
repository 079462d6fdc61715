/* Verifies the files of a checkpoint, such as a backup's. Each file is read once, from start to end and in large
 * blocks, and gives its CRC-32 on the way. Memory use does not depend on the sizes of files or records.
 *
 * Thread: any. All functions block. */
#ifndef WARREN_REPLICATION_STORE_FILE_SCAN_H
#define WARREN_REPLICATION_STORE_FILE_SCAN_H

#include "replication/store/manifest.h"
#include "replication/sys/fs.h"

/* One file to verify. */
struct scanned_file {
    const char *path;
    uint32_t crc32;   /* that it must have, over the size that the manifest gives */
    bool lacks_crc32; /* Only the files of a backup have one. */
    struct err err;   /* the result; its text does not repeat the path unless the file system's does */
};

/* Returns the size that the manifest gives to the index file of a stream segment. */
uint64_t file_scan_index_size(const struct manifest_run *run);

/* Checks only the CRC-32 of the first `size` bytes, and appends them to `bytes` unless that is NULL.
 * Returns file->err.code. */
int file_scan_whole(struct fs *fs, struct scanned_file *file, uint64_t size, struct buf *bytes);

/* Checks the checksum of every record. Returns file->err.code. */
int file_scan_segment(struct fs *fs, struct manifest_segment segment, struct scanned_file *file);

/* Checks the header, every index record and every batch of a stream segment. Each file gets its own result. */
void file_scan_run(struct fs *fs, const struct manifest_run *run, struct scanned_file *index,
                   struct scanned_file *data);

#endif
