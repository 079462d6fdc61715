/* Runs the cleaner (node/queue/cleaner/pass.h) for the compacted streams of the Raft groups that a shard leads. A shard
 * cleans one stream at a time, so that one budget bounds its memory.
 *
 * Thread: the shard's. */
#ifndef WARREN_NODE_QUEUE_LEADER_CLEANER_H
#define WARREN_NODE_QUEUE_LEADER_CLEANER_H

#include <stdbool.h>
#include <stdint.h>

struct host;

/* A group's part. It starts zeroed. */
struct cleaner {
    uint64_t changes, due_ms; /* While the machine's counter is `changes`, no stream is due before this elapsed time. */
    uint64_t paused_until_ms;
    uint64_t queue;            /* of the running or the last pass */
    struct cleaner_pass *pass; /* NULL: none is running. */
    bool has_work;
    bool saves_space;     /* See struct cleaner_pass_params. */
    uint64_t short_queue; /* Its last pass has lacked disk space, so its next one saves space. */
    struct blob *chunk; /* a command that waits for disk space */
    uint64_t charge;    /* the disk space of the command that is being committed */
    uint64_t since_ms;  /* when the last command was made */
    uint64_t noted_ms;  /* of the last log line */
};

/* The leader of a queue group calls these at each tick, in each turn and after each entry. */
void cleaner_tick(struct host *h);
void cleaner_turn(struct host *h);
void cleaner_applied(struct host *h);
/* Abandons the running pass. The next leader deletes its output. */
void cleaner_stop(struct host *h);

#endif
