/* What a log has (log.h), be it a log queue's or what an ordinary queue has kept, goes into another queue: copies, which
 * leave as dead letters do and are sent until that one has them. The leader's shell reads them and says which
 * (node/queue/leader/replay.c); how far a replay has got is state, under its name, so that a step that is asked for twice is done
 * once. */
#ifndef WARREN_NODE_QUEUE_REPLAY_H
#define WARREN_NODE_QUEUE_REPLAY_H

#include "node/queue/machine/command.h"

struct queue_machine;

enum { COMMAND_REPLAY = 27 /* from the system and from level 3 on */ };
struct command_replay {
    uint64_t queue, target;
    struct slice name;     /* of the replay, 1 to 255 bytes */
    uint64_t first, next;  /* it looked at these offsets: from the first to the one before `next` */
    struct slice contents; /* counted, of those that are wanted */
};
void command_replay_encode(struct chunk_writer *w, const struct command_replay *c);
bool command_replay_decode(struct slice payload, struct command_replay *c);

/* How far a replay has got: all below this offset is done. 0: nothing yet. */
uint64_t queue_machine_replayed(const struct queue_machine *m, uint64_t queue, struct slice name);
uint64_t queue_machine_replays(const struct queue_machine *m); /* copies that are on their way */
/* Where a reader would begin (enum log_from): the offset, and the ms before which nothing is wanted. False: the queue keeps
 * nothing. */
bool queue_machine_seek(const struct queue_machine *m, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset,
                        uint64_t *ms);

/* Returns how many copies for replay are in the group's ledger. They are not in the ledgers of their queues. */
uint64_t queue_machine_counted_copies(const struct queue_machine *m);

#endif
