/* Which link carries what, between two nodes that may have different numbers of shards.
 *
 * Line L joins shard L % a of a node that has a shards with shard L % b of one that has b. Group g speaks on line
 * g % (least common multiple of a and b): both ends of it are the group's shard, so no frame changes threads. Nodes of the
 * same number have a line for each shard.
 *
 *     2 shards  0   1   0   1   0   1          What is about no group of a shard goes on the line of the shard's own
 *     line      0   1   2   3   4   5          number, which is always there.
 *     3 shards  0   1   2   0   1   2 */
#ifndef WARREN_NODE_ENGINE_LINES_H
#define WARREN_NODE_ENGINE_LINES_H

#include <stdint.h>
#include <string.h>

#include "base/slice.h"
#include "node/queue/mail/mail.h"

static inline uint32_t lines_between(uint16_t a, uint16_t b)
{
    uint32_t lines = a;
    while (lines % b) lines += a;
    return lines;
}

/* The frame begins with `head`, and `shard` of `count` sends it to a node with `peers` shards. */
static inline uint32_t line_of_frame(uint16_t shard, uint16_t count, uint16_t peers, uint8_t type, struct slice head)
{
    uint32_t group, at = type == MAIL_FRAME ? MAIL_GROUP_AT : 0;
    if (count == peers || head.size < at + sizeof group) return shard;
    memcpy(&group, head.data + at, sizeof group);
    return group % count == shard ? group % lines_between(count, peers) : shard;
}

#endif
