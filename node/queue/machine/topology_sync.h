/* How a queue group follows the topology, from feature level 5 on (docs/internals/decisions/0026-topology-and-queue-groups.md).
 *
 * The group records the newest topology index that it has acted on, and ignores settings that come from an older one.
 * After a change of leader its queues are suspended: limits and timers remove no message until the new leader has
 * confirmed that the settings are current. All commands here are system commands, and each is safe to repeat.
 *
 * Thread: the machine's; the codecs are pure. */
#ifndef WARREN_NODE_QUEUE_TOPOLOGY_SYNC_H
#define WARREN_NODE_QUEUE_TOPOLOGY_SYNC_H

#include "node/queue/machine/command.h"
#include "node/queue/machine/effect.h"

struct queue_machine;

/* COMMAND_SYNC: the settings of all queues are those of the topology at `topology_index`. */
struct command_sync {
    uint64_t topology_index;
    bool resume;  /* the meta group has confirmed that this topology is current */
    bool suspend; /* the leader has lost the meta group */
    bool rewind;  /* it is current, but older than one the group has acted on: the meta group was recovered by force */
    bool links;   /* the cluster has reached feature level 6 */
    bool repair;  /* ... and feature level 7 */
    bool version_1; /* ... and feature level 13 */
    bool version_1_1; /* ... and feature level 14 */
    bool version_1_2; /* ... and feature level 15 */
    bool version_1_3; /* ... and feature level 16 */
};
void command_sync_encode(struct chunk_writer *w, const struct command_sync *c);

/* COMMAND_FORGET: an exchange was deleted, and so are the messages that it stores. The default exchange, whose name is
 * empty, stands for its vhost and owns the half messages. */
struct command_forget {
    struct slice vhost, exchange;
    uint64_t below;    /* exchanges of this name with a lower ID are deleted */
    uint64_t vhost_id; /* delayed messages with this owner stay: they belong to the vhost */
};
void command_forget_encode(struct chunk_writer *w, const struct command_forget *c);

/* Apply the two commands. `effects` is NULL on followers. */
void sync_apply(struct queue_machine *m, const struct command *command, struct effects *effects);
void forget_apply(struct queue_machine *m, const struct command *command);

/* Suspends all queues until a SYNC command resumes them. */
void sync_suspend(struct queue_machine *m);

/* Call before an entry's timers and commands. Suspends all queues if the entry is the first of a new leader. */
void sync_note_term(struct queue_machine *m, uint64_t term);

/* Time in which clients could not reach the group is no disuse: restarts the x-expires lease of every queue, and the
 * last status check of every half message that has run out of checks. */
void leases_restart(struct queue_machine *m);

#endif
