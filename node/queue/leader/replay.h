/* Copies a stretch of what a queue has kept, or of a log queue, into another queue, a few messages at a time, or counts
 * them. The queue's group is led by this node. The caller comes again until the end; who is killed half-way goes on under
 * the same name, and nothing is copied twice. With another target or filter, the name means another replay.
 *
 * Thread:   the group's shard.
 * Lifetime: a zeroed struct with the first members filled .. broker_replay_end(). */
#ifndef WARREN_NODE_LEADER_REPLAY_H
#define WARREN_NODE_LEADER_REPLAY_H

#include "node/queue/machine/replay.h"

/* The prefix of the stored offsets that belong to replays, and not to readers. */
#define NAMES_OF_REPLAYS "replay/"

struct broker;
struct replay_piece;

/* An offset, or a time that it is found by. */
struct replay_place {
    uint8_t from; /* enum log_from; 0: `offset` is known */
    uint64_t value;
    uint64_t offset;
};

struct replayer {
    uint32_t group;
    uint64_t queue, target;
    struct slice name;                              /* of the replay */
    bool counts;                                    /* nothing is copied */
    bool (*wants)(void *arg, struct slice content); /* an encoded content; NULL: all are wanted */
    void *arg;
    uint64_t filter;               /* identifies what `wants` selects */
    struct replay_place next, end; /* goes on from here, and ends before that one */
    uint64_t left;                 /* the messages between those two */
    bool stops;                    /* no more after those that are proposed */
    uint64_t looked, copied;       /* so far */
    uint64_t compressed;           /* of `looked`, what cannot be decompressed: it is left out */
    uint64_t proposed, copies;     /* the offset behind those that are proposed; 0: none are. How many they are */
    uint64_t waiting;              /* copies that the target has yet to accept */
    bool is_at_damage;             /* It waits for a message that has no good copy. */
    bool has_plain_name;           /* Its progress is stored under the name alone, as older versions do. */
    uint64_t announce_ms;          /* for broker_announce_forwarding() */
    struct replay_piece *piece;    /* being read, or in hand */
};

enum replayer_state {
    REPLAYER_ON,    /* come again at once */
    REPLAYER_WAITS, /* ... after a moment: for a disk, a majority, or the target */
    REPLAYER_DONE,
    REPLAYER_REUSED, /* the name was used for a later period, so it is unknown which of these messages were copied */
    REPLAYER_STRANGE /* this node does not lead the group, the queue keeps nothing, or the target is deleted */
};
enum replayer_state broker_replay(struct broker *b, struct replayer *r);
void broker_replay_end(struct replayer *r);

#endif
