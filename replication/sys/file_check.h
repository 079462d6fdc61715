/* Verifies one file against its checksums, in steps of bounded size and past the page cache.
 *
 * A check owns copies of everything that it needs, and keeps no file open between two steps. It therefore holds up
 * neither the deletion of its file nor the closing of the file's owner. In return, a failure is only a suspicion: the
 * caller must ask the owner whether the file is still in use.
 *
 * Thread:   one at a time. file_check_step() blocks.
 * Lifetime: the module that knows the file's format creates the check. End it with file_check_destroy(). */
#ifndef WARREN_REPLICATION_SYS_FILE_CHECK_H
#define WARREN_REPLICATION_SYS_FILE_CHECK_H

#include "base/buf.h"
#include "replication/sys/fs.h"

enum {
    FILE_CHECK_PATH_MAX = 640,
    FILE_CHECK_STEP_MIN = 512,       /* bytes; more than any record's header */
    FILE_CHECK_SMALL_MAX = 64 << 10, /* bytes of a file for file_check_small() */
};

enum file_check_result {
    FILE_CHECK_MORE,      /* Another step is needed. */
    FILE_CHECK_INTACT,    /* The file has been verified to its end. */
    FILE_CHECK_DAMAGED,   /* The file is missing, unreadable, too short or fails a checksum. */
    FILE_CHECK_UNDECIDED, /* The file exists but cannot be opened, for example for lack of file descriptors. */
};

/* A range of the file and its XXH3 checksum. */
struct checked_record {
    uint64_t from, to;
    uint64_t next; /* where the following record begins; not before `to` */
    uint64_t seed, checksum;
    bool is_short; /* Only the low 32 bits of the checksum are stored. */
};

/* A format embeds this as its first member, and allocates the whole with mem_zalloc(). */
struct file_check {
    struct fs *fs;
    char path[FILE_CHECK_PATH_MAX];
    enum file_check_result (*step)(struct file_check *check, uint32_t bytes_max);
    uint64_t read_bytes; /* by the last step */
    struct err err;      /* why the result is DAMAGED or UNDECIDED; names the file */
    struct buf piece;    /* what the last read returned */

    /* For file_check_records(). `describe` decodes the header of the record at `at`, and returns false if it is invalid. */
    bool (*describe)(const struct file_check *check, const uint8_t *header, struct checked_record *record);
    uint32_t header_size;
    uint64_t at, end;
    struct checked_record
        record; /* while `hash` is set: the record at `at`, of which `from` is the part still unread */
    struct hash_stream *hash;
};

/* Reads and verifies at most `bytes_max` further bytes. Do not call it again after a result other than FILE_CHECK_MORE. */
enum file_check_result file_check_step(struct file_check *check, uint32_t bytes_max);
void file_check_destroy(struct file_check *check); /* accepts NULL */

/* Returns a check that reads a small file in one step and passes it to `is_intact`. The file must be replaced atomically
 * whenever it changes. */
struct file_check *file_check_small(struct fs *fs, const char *path, bool may_be_missing,
                                    bool (*is_intact)(struct slice content));

/* --- for formats; those that return a result return FILE_CHECK_MORE on success --- */

enum file_check_result file_check_open(struct file_check *check, const char *path, struct file **file);
/* Reads exactly `size` bytes into check->piece. */
enum file_check_result file_check_read(struct file_check *check, struct file *file, const char *path, uint64_t offset,
                                       size_t size);
/* Fills check->err, and returns FILE_CHECK_DAMAGED. */
enum file_check_result file_check_damaged_at(struct file_check *check, const char *path, uint64_t offset);
/* One step through a file that consists of records, from check->at to check->end. The second function opens the file. */
enum file_check_result file_check_records_in(struct file_check *check, struct file *file, uint32_t bytes_max);
enum file_check_result file_check_records(struct file_check *check, uint32_t bytes_max);

#endif
