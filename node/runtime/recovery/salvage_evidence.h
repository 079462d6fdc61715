/* What the logs prove about the commands behind a gap, whose results depend on the lost entries.
 *
 * A forwarded message shows that its transaction was committed, or that it has left its queue as a dead letter. It does
 * not name its origin, so the two are matched by fingerprints of their contents. Equal messages are interchangeable, so
 * each proof is used once. Any failure only leaves something unproven.
 *
 * Thread: the salvage's. */
#ifndef WARREN_NODE_RECOVERY_SALVAGE_EVIDENCE_H
#define WARREN_NODE_RECOVERY_SALVAGE_EVIDENCE_H

#include "node/queue/machine/walk.h"
#include "node/runtime/recovery/salvage_internal.h"

/* A group's state at the present end of its new log. */
struct salvaged_state {
    struct store *store;
    struct queue_machine *queues;
    struct buf bytes;
};

/* It belongs to the group that is being rewritten. */
struct evidence {
    struct map_u64 commits, dead_letters; /* uint64_t counts, by keys of fingerprints */
    struct map_u64 pending;               /* the fingerprints of messages that had left their queues before the gap */
    struct map_u64 queues;                /* the IDs of those that existed then, and can thus be told by their names */
    struct map_u64 transactions;          /* salvage_half.c */
    struct map_u64 aborted;               /* salvage_aborts.c: a set of commands */
    struct chunk_writer kafka_outcomes;   /* salvage_kafka.c: a control batch for the transactions that were open */
    struct buf kafka_batches;             /* a byte for each transactional batch, which says whether it is kept */
    size_t next_kafka_batch;
};

/* --- salvage_fingerprint.c; pure. Each returns 0 if the content cannot be such a message. --- */

/* Returns a fingerprint that a half message shares with the message that its commit forwards. */
uint64_t fingerprint_committed(struct slice content);
/* Returns a fingerprint that a message in a queue shares with its dead letter. */
uint64_t fingerprint_queued(struct slice content);
/* Returns that fingerprint for the dead letter, and sets `queue` to the name of its source. */
uint64_t fingerprint_dead_letter(struct slice content, struct slice *queue);
/* Returns a key for a fingerprint within a vhost or a queue. The key of 0 is 0. */
uint64_t fingerprint_key(uint64_t fingerprint, struct slice name);

/* --- salvage_evidence.c --- */

/* Notes a message that a COMMAND_FORWARD in the old logs carries. */
void evidence_note_forward(struct salvage *s, uint32_t source, uint64_t number, struct slice content);
/* Fills `s->evidence` from the group's remains from `first` on, and from its state at the gap, where `log` ends. */
void evidence_collect(struct salvage *s, uint32_t group, size_t first, struct log *log);
/* Frees `s->evidence`. */
void evidence_close(struct salvage *s);
/* Uses up one of `counts`. Returns false if there is none. */
bool evidence_use(struct map_u64 *counts, uint64_t key);

/* Replays the group's new log. Returns false if that fails or meets damage. Close the state either way. */
bool salvaged_state_open(struct salvaged_state *state, struct salvage *s, uint32_t group, struct log *log);
/* Returns a message's content, which is valid until the next call, or an empty slice if it is damaged. */
struct slice salvaged_state_read(struct salvaged_state *state, struct slice resident, struct location where);
/* Frees the state. */
void salvaged_state_close(struct salvaged_state *state);

/* --- salvage_aborts.c --- */

/* Finds the commands of failed commits in the group's remains from `first` on. */
void salvage_find_aborts(struct salvage *s, uint32_t group, size_t first);
/* Returns true if the port's command with this number was one of those. */
bool salvage_was_aborted(const struct salvage *s, uint64_t port, uint64_t number);

/* --- salvage_half.c --- */

/* Notes a transaction that was open at the gap. */
void salvage_note_open_half(struct salvage *s, const struct walked_record *record, struct slice content);
/* Returns the verb that takes the place of the command's, or 0 to leave it out. Call it in the order of the log. */
uint8_t salvage_choose_half_verb(struct salvage *s, const struct command_enqueue *c);

/* --- salvage_dead_letters.c --- */

/* Appends a chunk that removes the messages whose dead letters have reached their targets, if there are any. */
void salvage_encode_dead_letter_removal(struct salvage *s, uint32_t group, struct log *log, struct buf *chunks);

#endif
