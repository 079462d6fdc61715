/* Verifies the files of a checkpoint while their bytes pass by, for a copy that is never on a local disk.
 *
 * Pure; any thread. A zeroed struct is ready. */
#ifndef WARREN_REPLICATION_STORE_COPY_CHECK_H
#define WARREN_REPLICATION_STORE_COPY_CHECK_H

#include "replication/store/base_folder.h"

struct copied_file {
    struct base_file file;
    bool is_of_stream;
    struct manifest_run run;
};

struct copy_check {
    uint64_t at;              /* in the current file */
    struct buf header;        /* of the current record of a segment */
    struct hash_stream *hash; /* of that record; NULL until its header is complete */
    uint64_t record_end, checksum;
    struct buf index; /* of the current stream segment */
    uint32_t line;    /* of that index, which describes the current batch */
    uint32_t crc, extra_crc;
};

/* Describes the file at `place`, as base_file_at() counts. */
struct copied_file copied_file_at(const struct manifest *m, uint32_t place);

/* Takes the next bytes of a file. The files of a checkpoint must come whole and in order. Returns false
 * if there is damage, after which the check can only be closed. Damage in an index may show only with its data. */
bool copy_check_add(struct copy_check *c, const struct copied_file *f, struct slice bytes);
void copy_check_close(struct copy_check *c);

#endif
