/* Proves that a leader still has its majority.
 *
 * A leader that has lost its followers keeps its role until a timeout, so its status can be outdated. An entry that is
 * appended after a question was asked, and then committed, proves that the status is newer than the question.
 *
 * Thread: the group's shard. */
#ifndef WARREN_REPLICATION_GROUP_QUORUM_PROOF_H
#define WARREN_REPLICATION_GROUP_QUORUM_PROOF_H

#include "replication/group/group.h"

/* The entry that has to be committed. A new proof is all zero. */
struct quorum_proof {
    uint64_t term, index;
};

/* Begins or continues a proof, and appends an empty entry if no other one comes. Call it until it returns a set of nodes:
 * the voters that have stored the entry, one bit for each. Returns 0 while this replica does not lead, has not applied the
 * entry, or is changing the members. A proof from another term begins again. */
uint64_t group_prove_quorum(struct group *g, struct quorum_proof *proof, uint64_t now_ms);

/* Lets a leader append an entry with the present time, unless another one comes. Its state machine then has a recent time only
 * if the leader still has its majority. */
void group_propose_time(struct group *g);

/* Returns the members in `status` with one bit for each, or only the voters among them. */
uint64_t group_status_nodes(const struct group_status *status, bool only_voters);

#endif
