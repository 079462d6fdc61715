/* How fast ports send. What is on its way to a node without an answer is bounded, over all ports of this shard; the rest
 * waits here, where it holds back the clients that sent it, and neither in a link nor at the leader.
 *
 * Large chunks (a file as a message) and small ones have bounds of their own, so that nobody's ack waits for another's
 * file. A chunk may go whenever less than the bound is on its way, whatever its own size is. Ports that wait take turns,
 * a chunk each. Thread: the shard's. */
#ifndef WARREN_NODE_PORT_PACE_H
#define WARREN_NODE_PORT_PACE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

struct broker;
struct port;

enum {
    PACE_BYTES_MAX = 16 << 20,      /* on their way to one node, from all shards of this one */
    PACE_SHARD_BYTES_MIN = 1 << 20, /* a shard's share of it, at least */
    PACE_LARGE = 256 << 10,         /* a chunk above it is a large one */
};

enum pace_lane { PACE_SMALL_LANE, PACE_LARGE_LANE, PACE_LANES };

/* Towards one node. */
struct pace {
    uint64_t posted[PACE_LANES];     /* bytes that went and are not applied */
    struct list waiting[PACE_LANES]; /* struct port: what it sends next is for this lane */
};

/* A port's part of it. */
struct port_pace {
    uint64_t posted[PACE_LANES];
    size_t count; /* so many of port.sent went to the leader, from the front */
    uint8_t node; /* that leader */
    struct list link;
};

void pace_open(struct broker *b);
void pace_close(struct broker *b);
void pace_post(struct port *p);                    /* what has not gone yet, as far as it may */
void pace_answered(struct port *p, uint32_t size); /* the first of port.sent, of this size, is applied */
void pace_resume(struct port *p);                  /* more is applied: a port that was too far ahead continues */
void pace_forget(struct port *p);                  /* nothing that went counts: all of it goes again, or never */
void pace_turn(struct broker *b);                  /* those that wait, as far as there is room now */
bool pace_has_work(const struct broker *b);

#endif
