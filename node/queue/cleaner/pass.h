/* One pass of the cleaner over a stream (docs/internals/decisions/0060-compaction.md). It reads the replica's machine and
 * store, and changes them only through the commands that its owner proposes, one at a time.
 *
 * Thread: the group's shard. The messages are read, marked and packed on the store's executor. */
#ifndef WARREN_NODE_QUEUE_CLEANER_PASS_H
#define WARREN_NODE_QUEUE_CLEANER_PASS_H

#include "base/blob.h"

struct cleaner_pass;
struct queue_machine;

struct cleaner_pass_params {
    const struct queue_machine *machine;
    uint64_t queue;
    size_t memory_bytes;     /* for keys and marks. The pass also holds a few batches. */
    uint64_t seed;           /* for the hashes of keys */
    /* The disk is nearly full. The pass rewrites only segments that lose half of their messages, and one at a time. If
     * that leaves an outdated message, it does not count as a cleaning. */
    bool saves_space;
    void (*wake)(void *arg); /* It is called when a read has ended. */
    void *arg;
};

enum cleaner_state {
    CLEANER_WAITS,     /* Step again after `wake`, after an entry, and now and then. */
    CLEANER_PROPOSES,  /* The owner must propose the chunk, and step again. */
    CLEANER_DONE,      /* The pass has finished. */
    CLEANER_CANCELLED, /* The stream has changed, or had nothing to clean. */
    CLEANER_FAILED,    /* A segment cannot be cleaned; see cleaner_pass_error(). */
};

struct cleaner_pass *cleaner_pass_create(const struct cleaner_pass_params *params);
/* Frees the pass, at the latest when its read has ended. It uses neither the machine nor `wake` any more. */
void cleaner_pass_destroy(struct cleaner_pass *pass);
/* Does the next piece of work. With CLEANER_PROPOSES, `chunk` gets a reference to a chunk of the system. */
enum cleaner_state cleaner_pass_step(struct cleaner_pass *pass, struct blob **chunk);
/* Returns true from CLEANER_PROPOSES until a step has found the command applied. */
bool cleaner_pass_awaits_entry(const struct cleaner_pass *pass);
/* Takes back the last chunk, which must not have been proposed. The next step proposes to cancel the pass. */
void cleaner_pass_withdraw(struct cleaner_pass *pass);
/* Returns why the pass has failed, as a static text. */
const char *cleaner_pass_error(const struct cleaner_pass *pass);

#endif
