/* Rewrites another replica's manifest so that it refers to this replica's copies of the messages
 * (replication/store/delta.h). Messages are recognised by the names that all replicas share (contents.h).
 *
 * The manifest is decoded into a second machine, which reports where the locations stand. All other bytes stay the same.
 *
 * Thread: the machine's. It may apply entries and take checkpoints between two steps. */
#ifndef WARREN_NODE_QUEUE_CORE_RELOCATION_H
#define WARREN_NODE_QUEUE_CORE_RELOCATION_H

#include "node/queue/machine/core/core.h"
#include "replication/store/delta.h"

/* A piece of a manifest that has locations. */
struct located_piece {
    struct slice bytes;
    uint64_t queue; /* The piece is one priority of this queue. 0: it is the location of a message outside queues. */
    uint8_t priority;
    const struct delayed_run *run; /* If it is set, the piece is the layout of this run instead. */
};

/* The progress within one priority of a queue. It begins as zeros. */
struct level_relocation {
    uint64_t pages_passed;
    struct page *awaited[DELTA_READS_MAX]; /* whose indexes have been requested, oldest first */
    unsigned awaited_count;
    bool is_compared;
};

struct queue_relocation {
    struct relocation base;
    struct queue_machine *own, *remote;
    struct delta *delta;
    struct pile pieces; /* struct located_piece, in the order of the manifest */
    size_t next_piece;
    struct level_relocation level;
    struct run_relocation *run; /* NULL unless a run of delayed messages is being fetched */
    /* For messages outside queues: the own locations, by the message's name and by its remote location */
    struct pile locations;
    struct map_u64 by_name, by_remote;
    bool is_compared; /* One of those messages is compared with the other replica's. */
    uint64_t work_ns; /* an estimate for the current step */
};

/* Implements machine_ops.relocate. */
struct relocation *machine_relocate(void *self, struct slice state, struct delta *delta);

/* A restore reports each piece with this, which does nothing in an ordinary machine. */
void relocation_note_piece(struct queue_machine *m, struct located_piece piece);

/* Returns this replica's copy of a message outside queues, and keeps its segment. Returns NULL if it must be fetched. */
struct location *relocation_find_own(struct queue_relocation *r, struct content_name name, struct location remote);

/* Relocates one more page of a queue's priority, and replaces the piece after the last. */
enum relocation_result queues_relocate(struct queue_relocation *r, const struct located_piece *piece);
/* The same for a run of delayed messages. */
enum relocation_result delayed_relocate(struct queue_relocation *r, const struct located_piece *piece);
/* Frees `r->run`, which may be NULL. */
void delayed_relocation_end(struct queue_relocation *r);

#endif
