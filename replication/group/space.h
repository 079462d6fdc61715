/* A follower that is behind, and whose disk has no space for the entries that it has missed.
 *
 * Messages reserve their disk space only until they are applied (docs/internals/decisions/0047-disk-credit.md). The leader
 * therefore marks the entries that a follower gets later. A follower declines those that exceed its space, of which it has more
 * if the group needs it for a majority. The leader then pauses, and offers its checkpoint, which lacks what consumers have taken
 * meanwhile.
 *
 * Thread: the group's shard. All functions borrow their arguments, and none fails. */
#ifndef WARREN_REPLICATION_GROUP_SPACE_H
#define WARREN_REPLICATION_GROUP_SPACE_H

#include "replication/group/group_internal.h"

/* Returns whether the group cannot commit without `node`. A replica that does not lead cannot tell, and returns true. */
bool space_needs_peer(const struct group *g, uint8_t node);

/* Sets `is_unreserved` and `is_needed` in a leader's message with entries. */
void space_mark(const struct group *g, struct core_message *m);

/* Returns true while the leader sends `node` no entries. */
bool space_pauses_peer(const struct group *g, uint8_t node);

/* Returns whether `node` has stepped aside and declines entries. Nobody knows when it will take any again. */
bool space_peer_is_absent(const struct group *g, uint8_t node);

/* Returns whether `node` has reported that its disk takes no entries, because it is full or stalled. */
bool space_peer_is_stuck(const struct group *g, uint8_t node);

/* Handles the report of `node` that it has declined entries. The pause lasts until `until_ms`. */
void space_note_declined(struct group *g, uint8_t node, bool was_needed, uint64_t until_ms);

/* Ends the pause of `node`, whose snapshot transfer has ended. */
void space_resume_peer(struct group *g, uint8_t node);

/* Returns the received message `m` as the Raft core may have it: without the entries that this replica declines. */
struct core_message space_admit(struct group *g, struct core_message m);

#endif
