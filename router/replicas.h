/* How many copies queues want, and where: what a queue's arguments and policies say together, and what groups make of
 * it. Queues share groups, so a group has as many copies as the queue that wants the most. Pure.
 *
 * A wish that differs from the usual number (cluster.replicas) is a class of its own: its queues live in spare groups,
 * which are born when the first such queue is declared (decision 10). */
#ifndef WARREN_ROUTER_REPLICAS_H
#define WARREN_ROUTER_REPLICAS_H

#include "router/members.h"

enum { REPLICAS_USUAL = 0, REPLICAS_ALL = 255 };
struct replica_wish {
    uint8_t count;                /* copies; REPLICAS_USUAL, or REPLICAS_ALL: one on each member */
    bool logs;                    /* log queues, which live apart from others (decision 16) */
    uint64_t nodes;               /* bits of nodes that must hold one; 0: any */
    char tag[MEMBER_TAG_MAX + 1]; /* copies are spread over nodes by their node_tags.TAG; empty: by node.zone */
};

/* What the queue wants now: policies change, and so do the names of members. */
void replica_wish_of_queue(const struct topology *t, const struct queue_record *queue, struct replica_wish *wish);
/* Makes `all` the largest of both: neither gets fewer copies than it wants. */
void replica_wish_add(struct replica_wish *all, const struct replica_wish *one);

/* No more than every group gives. Of the queue vhost, name and arguments are looked at. */
bool topology_wants_usual(const struct topology *t, const struct queue_record *queue);
/* Returns whether `group` is a spare group with a single replica, although `wish` asks for more and the cluster has the
 * servers. It would grow, but a new queue's first messages would be confirmed on one disk. */
bool topology_group_is_too_small(const struct topology *t, uint32_t group, const struct replica_wish *wish);
/* The group for a new queue that wants this. `given`: a group that the declarer asks for (0: none); it counts if it is
 * a usual one, of the wish's class, or a spare one where nobody lives. `founds`: the group has to become one of this
 * class first. Unless one is given, the groups in `avoided_spares` are not chosen. */
uint32_t topology_group_for(const struct topology *t, const struct replica_wish *wish, uint32_t given,
                            uint64_t avoided_spares, bool *founds);
/* For `given`: the group that keeps a new partition away from the other partitions of its super stream, and from their
 * leaders. Returns 0 for any other queue, and for the first partition. */
uint32_t topology_group_for_partition(const struct topology *t, const struct queue_record *queue,
                                      const struct replica_wish *wish, uint64_t avoided_spares);
/* Returns a bit for each spare group that exists and does not fit; bit 0 is the first spare group. */
uint64_t topology_avoided_spares(const struct topology *t, bool (*fits)(void *arg, uint32_t group), void *arg);
/* For `given`, when the group that a new queue would get does not fit: another of its class, one that nobody lives in,
 * at last a usual one. While any usual group does not fit, a usual group is always named. Returns 0 if the topology
 * can choose with topology_avoided_spares(), or if no group fits. Uses only the queue's vhost, name and arguments. */
uint32_t topology_group_instead(const struct topology *t, const struct queue_record *queue,
                                bool (*fits)(void *arg, uint32_t group), void *arg);

/* Returns the number of queue groups among which topology_home_group() chooses. */
uint32_t topology_home_group_count(const struct topology *t);

#endif
