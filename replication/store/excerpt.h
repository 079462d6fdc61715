/* A new segment that consists of some records of another replica's segment.
 *
 * The records are chosen first, and get their new locations at once. Their bytes then arrive in the order of the new
 * file. A checksum covers the location of its record, so each is verified and computed again.
 *
 * Thread: the store's. excerpt_convert() may run on another one while nothing is added. */
#ifndef WARREN_REPLICATION_STORE_EXCERPT_H
#define WARREN_REPLICATION_STORE_EXCERPT_H

#include "replication/store/transfer.h"

struct excerpt;

/* `source` is the other replica's segment, and `id` the new one, which gets a stamp (stamp.h) if `is_stamped`. */
struct excerpt *excerpt_create(uint32_t source, uint32_t source_size, uint32_t id, uint64_t identity, bool is_stamped);
void excerpt_destroy(struct excerpt *e);

/* Adds a record unless the excerpt has it already, and returns its new location. */
struct location excerpt_add(struct excerpt *e, struct location remote);
uint32_t excerpt_source(const struct excerpt *e);
uint32_t excerpt_size(const struct excerpt *e);     /* of the new file */
uint64_t excerpt_identity(const struct excerpt *e); /* likewise */

/* Returns the range of the source that belongs at `offset`, which lies between the new file's header and its end. */
struct transfer_range excerpt_range(const struct excerpt *e, uint32_t offset);
/* Takes the next range in `bytes`, and replaces it with what can now be written at `offset` of the new file. That may be
 * nothing. Returns ERR_CORRUPT if a record is damaged. */
int excerpt_convert(struct excerpt *e, struct buf *bytes, uint32_t *offset, struct err *err);

#endif
