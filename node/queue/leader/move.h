/* Moves messages out of a queue whose group this node leads, a few at a time: all, or those that somebody wants. The
 * caller comes again until the end; who is killed half-way begins anew, and moves the rest.
 *
 * Thread: the group's shard. */
#ifndef WARREN_NODE_LEADER_MOVE_H
#define WARREN_NODE_LEADER_MOVE_H

#include "node/queue/machine/move.h"

struct broker;

enum { MOVE_PENDING_MAX = 2048 }; /* messages on their way out of a queue; more wait in it */

struct mover {
    uint32_t group;
    uint64_t queue, target; /* Without a target, `queue` is a parking queue, and what has a destination is sent on. */
    bool (*wants)(void *arg, struct slice content); /* an encoded content; NULL: all are wanted */
    /* Optional, in place of `target`: sets the target of one wanted message, or 0 if it stays. If it returns false, the
     * move waits in front of that message. */
    bool (*choose_target)(void *arg, struct broker *b, struct slice content, uint64_t *target);
    void *arg;
    uint64_t moved_max;           /* the move stops after so many; 0: no limit */
    uint64_t place;               /* goes on from here: 0 at first, MOVE_PLACE_END: all were looked at */
    uint64_t safe_place;          /* all before it that were wanted have left the queue */
    uint64_t tail;                /* the end of the current priority when the move reached it; 0: not yet set */
    bool stops;                   /* no more after those that are proposed */
    uint64_t looked, moved;       /* counted so far */
    uint64_t without_destination; /* messages that were wanted, but have to stay */
    uint64_t waiting;             /* messages that the target has yet to accept */
    uint64_t arrival_deadline_ms; /* until then the last messages are awaited at the target; 0: not yet set */
    uint64_t announce_ms;         /* for broker_announce_forwarding() */
    struct command_move proposed; /* those that are not known to have left the queue */
};

enum mover_state {
    MOVER_ON,     /* come again at once */
    MOVER_WAITS,  /* ... after a moment: for a disk, a majority, or the target */
    MOVER_DONE,   /* the last one has left, and has arrived unless the target is full or slow */
    MOVER_STRANGE /* this node does not lead the group, or the queue is gone */
};
enum mover_state broker_move(struct broker *b, struct mover *mover);

/* Returns true once the messages that `group` forwards are protected even if their queue is deleted (router/custody.h).
 * Until then, it tells the topology now and then. `*next_ms` starts as 0. */
bool broker_announce_forwarding(struct broker *b, uint32_t group, uint64_t *next_ms);

#endif
