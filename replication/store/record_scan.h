/* Lists the records of a segment without the help of an index, also behind damage.
 *
 * Thread: the group's shard. */
#ifndef WARREN_REPLICATION_STORE_RECORD_SCAN_H
#define WARREN_REPLICATION_STORE_RECORD_SCAN_H

#include "replication/store/store.h"

enum { SCANNED_HEADER_SIZE = 12 /* bytes before each payload */ };

struct scanned_record {
    struct location where;
    bool is_intact; /* Otherwise it stands for one or more damaged records. */
};

/* Appends a struct scanned_record for each part of the segment, in the order of the file. `known` is the location of a
 * damaged record, in any segment. It reads the whole file and blocks. Returns false if the read fails. */
bool store_scan_records(struct store *store, uint32_t segment, struct location known, struct buf *records);

#endif
