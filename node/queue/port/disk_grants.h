/* The disk space that a node has promised to the shards of the cluster (disk_credit.h). Pure. A zeroed struct is empty. */
#ifndef WARREN_NODE_QUEUE_PORT_DISK_GRANTS_H
#define WARREN_NODE_QUEUE_PORT_DISK_GRANTS_H

#include <stddef.h>
#include <stdint.h>

enum { DISK_GRANT_VALID_MS = 15000 };

struct disk_grants {
    struct disk_promise *items;
    size_t count, capacity;
    uint64_t bytes;                       /* of all promises */
    uint64_t unmet_bytes, unmet_until_ms; /* a request that would fit if less were promised in advance */
};

struct disk_request {
    uint8_t node;
    uint16_t shard;
    uint64_t unsettled; /* bytes that the shard has charged, and that may not be on the disk yet */
    uint64_t wanted;    /* bytes that it needs in one piece, or 0 */
};

/* Replaces the shard's promise, and returns how many more bytes it may charge. `grantable` is what the disk can take. */
uint64_t disk_grants_give(struct disk_grants *g, struct disk_request request, uint64_t grantable, uint64_t now_ms);
void disk_grants_close(struct disk_grants *g);

#endif
