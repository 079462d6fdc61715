/* What is known of a node's earlier processes, so that an older copy of its disk is noticed.
 *
 * Each start takes an epoch higher than all before, and writes it down. Another process with an epoch that was seen
 * before has read it from an older copy of the disk: the replicas in that copy know nothing of what they wrote and whom
 * they voted for since. Pure. Thread: the owner's. */
#ifndef WARREN_REPLICATION_LINK_PAST_H
#define WARREN_REPLICATION_LINK_PAST_H

#include <stdbool.h>
#include <stdint.h>

enum { LINK_LIFE_SIZE = 8 /* bytes that tell one process from another */ };

struct link_past {
    uint32_t epoch;               /* of the last process that was linked; 0: none */
    uint32_t epoch_min;           /* a process with this one has lived, as the cluster knows */
    bool has_life;                /* `life` is that of the process that `epoch` belongs to */
    uint8_t life[LINK_LIFE_SIZE];
};

void link_past_seen(struct link_past *p, uint32_t epoch, const uint8_t *life);
void link_past_lived(struct link_past *p, uint32_t epoch);
bool link_past_is_older_copy(const struct link_past *p, uint32_t epoch, const uint8_t *life);

#endif
