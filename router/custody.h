/* Which Raft groups may hold messages, and which nodes may hold their replicas
 * (docs/internals/decisions/0040-committed-facts.md).
 *
 * A placement and a list of queues say only what is intended. A replica stays on its former node until it has moved, and a
 * deleted queue may still be forwarding messages. The topology remembers both until the group's leader confirms that they
 * are over, so the answers are safe even when the group has no leader to ask.
 *
 * Sets of nodes have one bit for each node ID. Pure. Thread: the owner's shard. */
#ifndef WARREN_ROUTER_CUSTODY_H
#define WARREN_ROUTER_CUSTODY_H

#include "router/recreation.h"

/* What a group has yet to confirm. All zero below LEVEL_OF_VERSION_1. */
struct custody {
    uint64_t version;             /* grows with each new placement and each deletion */
    uint64_t former_nodes;        /* They have left the placement, but may still have a replica. Bit 0: any node may. */
    uint64_t deleted_queues;      /* of a spare group: the sum of the hashes of their IDs, or 0 if there are none */
    uint64_t voter_change;        /* identifies the last announced change of voters: an index in the group's log */
    bool has_forwarded;           /* of a spare group: it may have, since it was last empty */
    struct recreation recreation; /* All other facts are about the generation that it names. */
};

/* Returns the record of a valid group. */
struct custody custody_of(const struct topology *t, uint32_t group);
/* Returns false for data from before custody was recorded, whose state machine refuses the commands below. A member that is
 * down must be removable before the level can rise, so their senders cannot wait for topology_level_is_supported(). */
bool custody_is_recorded(const struct topology *t);

/* Returns false only for a spare group that has no queues and nothing left to forward. */
bool custody_holds_messages(const struct topology *t, uint32_t group);

/* Returns the servers that have, are getting or may still have a replica of the group. */
uint64_t custody_nodes(const struct topology *t, uint32_t group);

/* Returns false if custody_nodes() may lack a node that a replica began to move from before an upgrade. */
bool custody_knows_all_nodes(const struct topology *t, uint32_t group);

/* Returns true if the group is known to have deleted queues, and all nodes that may have their messages are still members. */
bool custody_is_recoverable(const struct topology *t, uint32_t group);

/* Returns the command that reports a group's state from after the record's `version`: its `members`, and whether it is done
 * with its deleted queues. The command is refused if the version has changed. */
struct topology_command custody_confirm_command(uint32_t group, uint64_t version, uint64_t members, bool is_drained);

/* Returns the command that stops protecting a deleted queue, which has nothing to forward. */
struct topology_command custody_release_command(uint32_t group, uint64_t queue_id);

/* Returns the command that gives up a queue which was deleted without a leader. It has no effect if the group has forwarded
 * messages, because those that are still pending belong to other queues. */
struct topology_command custody_give_up_command(uint32_t group, uint64_t queue_id);

/* Returns true if the group's pending messages would be given up with its queues. */
bool custody_overlooks_forwarding(const struct topology *t, uint32_t group);

/* Returns the command that records that a group forwards messages. */
struct topology_command custody_forwarding_command(uint32_t group);

/* Returns the command that announces a change of a group's voters, which outdates all guards. It has no effect if another
 * announcement for the group is applied first. */
struct topology_command custody_voter_change_command(const struct topology *t, uint32_t group, uint64_t index);

/* A digest of all facts in the topology on which the safety of a node's removal depends. */
struct removal_guard {
    uint8_t bytes[1 + sizeof(uint64_t)];
};

enum { REMOVAL_GUARD_REFUSAL = 409 };

/* Returns the present guard of a node. */
struct removal_guard removal_guard_of(const struct topology *t, uint8_t node);

/* Makes a membership command conditional: from LEVEL_OF_VERSION_1 on, it is refused with REMOVAL_GUARD_REFUSAL if the guard
 * has changed when it is applied. The command borrows `guard`. */
void removal_guard_attach(const struct removal_guard *guard, struct topology_command *command);

#endif
