/* Ties a segment file to the identity that its manifest gives it. A record's checksum covers only the segment's ID, and
 * IDs repeat between replicas and after a return to a snapshot, so another segment's records would pass for intact.
 *
 * Thread: the store's for store_stamp_segments(), and any for the rest. */
#ifndef WARREN_REPLICATION_STORE_STAMP_H
#define WARREN_REPLICATION_STORE_STAMP_H

#include "replication/store/manifest.h"
#include "replication/sys/fs.h"

struct store;

/* Makes the store stamp its new segments. Every node of the cluster must keep their identities (feature level 14). */
void store_stamp_segments(struct store *store);

/* Appends the header of a new segment. With the identity 0, it has no stamp. */
void segment_put_header(struct buf *b, uint32_t id, uint64_t identity);

/* Returns ERR_CORRUPT if the open file is another segment than `wanted`: it has another stamp, or it has none and is too
 * long. A damaged or unreadable header counts as no stamp, because the records may be intact. Blocks. */
int segment_check_stamp(struct fs *fs, struct file *file, const char *path, struct manifest_segment wanted,
                        struct err *err);

#endif
