/* Tokens tell a member from the copies of its disk (docs/internals/decisions/0039-tokens.md).
 *
 * A process takes a new random token once a peer has accepted it, and adds it to the list on its disk. It reports that
 * token and its WAL positions to its peers, which record both as a *mark*. In each handshake, a node must find the peer's
 * marks in its own list. The disk that earned a mark always can. An older copy never can, however often it is started.
 *
 * This module makes the decisions, and does no I/O. node/runtime/engine/token_file.h stores its state, and
 * docs/internals/formats/tokens.md has the bytes. Functions that take a `struct buf` append to it.
 *
 * Thread: any. One object serves all shards of a node, because a clone must not get the connection of one shard while the
 * member has another. Lifetime: tokens_create() .. tokens_destroy(). */
#ifndef WARREN_REPLICATION_LINK_TOKENS_H
#define WARREN_REPLICATION_LINK_TOKENS_H

#include "base/buf.h"

struct tokens;

/* `seed` must be random, because the identity of this process and its tokens derive from it. */
struct tokens *tokens_create(struct slice data_id, uint64_t seed);
void tokens_destroy(struct tokens *t); /* accepts NULL */

/* --- starting --- */

/* Takes the state from the bytes of a save. Returns false if they are damaged; `t` must then be destroyed. */
bool tokens_load(struct tokens *t, struct slice bytes);
/* Returns true if tokens_load() would accept the bytes. */
bool tokens_are_intact(struct slice bytes);
/* Returns true if the previous process's token does not say yet how far that process got. */
bool tokens_need_seal(struct tokens *t);
/* Seals that token with the `ends` of the recovered WALs, if it needs that, and sets the layout of this process's WALs.
 * Call it before the WALs grow. */
void tokens_seal(struct tokens *t, uint16_t shard_count, uint8_t side, const uint64_t *ends);
/* For a forced recovery: what the peers have seen before it cannot make this node outdated. */
void tokens_overrule_peers(struct tokens *t);

/* Hashes of the configured addresses */
struct token_location {
    uint64_t own, peers;
};
/* Returns the stored location, which is all zero if it is unknown. */
struct token_location tokens_location(const struct tokens *t);
/* The next save stores `location`. */
void tokens_set_location(struct tokens *t, struct token_location location);

/* --- the handshake --- */

enum token_verdict {
    TOKEN_ACCEPTED,
    TOKEN_MALFORMED,
    TOKEN_PEER_OUTDATED,
    TOKEN_SELF_OUTDATED,
    TOKEN_DIVERGED,       /* Each lacks what the other has seen, so they belong to two copies of a cluster. */
    TOKEN_PEER_DUPLICATE, /* Another process with the peer's data is connected. */
    TOKEN_SELF_DUPLICATE,
};

/* Writes the offer for `node`, in reply to that node's offer `theirs`. That is empty for the first offer. */
void tokens_offer(struct tokens *t, uint8_t node, struct slice theirs, struct buf *offer);
/* Judges an authenticated peer by its reply to our offer. After TOKEN_ACCEPTED, the connection counts until
 * tokens_disconnect() is called with `*process`. After TOKEN_SELF_OUTDATED, this node stays outdated if it `trusts` that
 * the peer is of its own cluster rather than of a copy. */
enum token_verdict tokens_judge(struct tokens *t, uint8_t node, struct slice theirs, bool trusts, uint64_t *process);
void tokens_disconnect(struct tokens *t, uint8_t node, uint64_t process);
/* Returns true if this node must take no further part in its cluster. Takes no lock. */
bool tokens_are_outdated(const struct tokens *t);

/* --- while connected --- */

/* Returns a counter that increases whenever reports and a save are due at once. Takes no lock. */
uint32_t tokens_events(const struct tokens *t);
/* Writes a report for `node`, which says that the WAL of `shard` is durable up to `position`. `with_marks` passes on what
 * this node has seen of the others. */
void tokens_report(struct tokens *t, uint8_t node, uint16_t shard, uint64_t position, bool with_marks,
                   struct buf *report);
/* Records a report from an accepted peer. Ignores it from the first malformed field on. */
void tokens_take_report(struct tokens *t, uint8_t node, struct slice report);

/* --- resuming from copies of all disks (docs/internals/decisions/0050-resuming-from-snapshots.md) --- */

/* Sets the bitmap of the other members. Call it before the first handshake, and then regularly. */
void tokens_set_members(struct tokens *t, uint64_t members);
/* Records that the members have chosen this disk to continue. */
void tokens_note_resumption(struct tokens *t);
/* Deletes that record, if this is a later process and all members have accepted it. */
void tokens_end_resumption(struct tokens *t);
/* Returns true while that record exists. */
bool tokens_have_resumed(struct tokens *t);
/* Accepts `node` whatever it lacks, if it comes from a forced recovery that this node has not seen yet. */
void tokens_readmit(struct tokens *t, uint8_t node);
/* Makes this node outdated if it lacks a mark in the offer of a trusted node with which no handshake is possible. */
void tokens_check(struct tokens *t, uint8_t node, struct slice theirs);

enum { TOKEN_GROUPS_MAX = 2048 };
/* A witness records whether the servers have committed all its entries of `group` without its help. */
void tokens_set_redundant(struct tokens *t, uint32_t group, bool is_redundant);
/* Returns that record, or false if there is none. */
bool tokens_is_redundant(struct tokens *t, uint32_t group);

/* --- noticing that the whole cluster has gone back in time (docs/internals/decisions/0053-numbers-after-a-fork.md) --- */

/* Records that `node` runs on an older copy of its disk. The handshake does that by itself. */
void tokens_note_copy(struct tokens *t, uint8_t node);
/* Returns true if all nodes have restarted and one was recognised as a copy, so the others may be copies too. Reports spread
 * the finding, and it survives restarts. Takes no lock. */
bool tokens_suspect_rollback(const struct tokens *t);
/* Call it every second. The restart of the cluster is over once all members have met and all groups have leaders. */
void tokens_note_leaders(struct tokens *t, bool all_groups_are_led);
/* Returns true if that restart is over. Takes no lock. */
bool tokens_cluster_has_started(const struct tokens *t);

/* --- saving, one save at a time --- */

/* Writes the state and returns true, if it has changed. */
bool tokens_begin_save(struct tokens *t, struct buf *bytes);
/* A new token is reported only after a save that `is_durable`. */
void tokens_end_save(struct tokens *t, bool is_durable);
/* Makes the state count as changed. */
void tokens_request_save(struct tokens *t);

#endif
