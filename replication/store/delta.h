/* The plan for a transfer of only those records that a replica lacks (docs/internals/decisions/0046-delta-transfers.md).
 *
 * The state machine replaces each location in the other replica's manifest: with that of its own copy of the message, or
 * with one in an excerpt (excerpt.h). The result is a manifest for an ordinary transfer sink, which finds most of the
 * segments here already.
 *
 * Thread: the store's. The store must outlive the delta, and the delta its sink. */
#ifndef WARREN_REPLICATION_STORE_DELTA_H
#define WARREN_REPLICATION_STORE_DELTA_H

#include "replication/store/transfer.h"

struct delta;
struct excerpt;

enum { DELTA_READS_MAX = 4 /* of the other replica's records at once */ };

/* --- for the Raft group --- */

/* Borrows `manifest` until the close. Returns NULL if the store has too little of it, so that whole files are better.
 * `wake` runs when a job has ended, and must not call into the delta. */
struct delta *delta_open(struct store *store, struct slice manifest, void (*wake)(void *arg), void *arg);
bool delta_idle(const struct delta *d);
void delta_close(struct delta *d); /* It must be idle. */

/* Returns false if there is no range to request now. */
bool delta_next_request(struct delta *d, struct transfer_range *range);
/* Makes all unanswered requests due again. */
void delta_repeat_requests(struct delta *d);
/* Copies a reply. One that was not requested is ignored. */
void delta_receive(struct delta *d, struct transfer_range range, struct slice bytes);

/* Returns why the plan has failed, or NULL. With ERR_REFUSED, only whole files can help. Sets `rejected_file` to the
 * segment that arrived damaged, or to 0. */
const struct err *delta_error(const struct delta *d, uint32_t *rejected_file);
/* Call it after the machine's last step, until it returns true or the plan fails. It then appends the new manifest. */
bool delta_finish(struct delta *d, struct buf *manifest);
/* Returns the excerpt that a segment of the new manifest is, or NULL if the store has that segment. */
struct excerpt *delta_excerpt(const struct delta *d, uint32_t segment);

/* --- for the state machine --- */

/* The machine's part of the other manifest, and a store without files in which it can be restored. */
struct slice delta_remote_state(const struct delta *d);
struct store *delta_remote_store(const struct delta *d);
/* Returns the buffer that takes the replacement of a piece of that state. The pieces must be replaced in order. */
struct buf *delta_replace(struct delta *d, struct slice piece);

/* Keeps a segment of this replica for the new manifest. Returns false if it is missing or damaged. */
bool delta_keep(struct delta *d, uint32_t segment);
/* Returns the location that a record of the remote store will be copied to. */
struct location delta_fetch(struct delta *d, struct location remote);
/* Makes the plan fail unless two records, the second in a kept segment, have the same content. */
void delta_compare(struct delta *d, struct location remote, struct location own);
/* Makes the plan fail with ERR_REFUSED. */
void delta_refuse(struct delta *d, const char *reason);

/* Requests a record of less than TRANSFER_READ_SIZE bytes, unless that is done or DELTA_READS_MAX others are held. */
void delta_request(struct delta *d, struct location remote);
/* Moves a requested record into `content`. Returns false if it has not arrived, or is damaged. */
bool delta_take(struct delta *d, struct location remote, struct buf *content);

/* Returns false while added records have to be written first. */
bool delta_can_add(struct delta *d);
/* Copies a small record, such as a page index, into a new segment. */
struct location delta_add(struct delta *d, struct slice content);

#endif
