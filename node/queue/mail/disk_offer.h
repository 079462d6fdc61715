/* The disk space that a node can give to messages (docs/internals/decisions/0047-disk-credit.md). */
#ifndef WARREN_NODE_QUEUE_MAIL_DISK_OFFER_H
#define WARREN_NODE_QUEUE_MAIL_DISK_OFFER_H

#include <stdint.h>

/* Each field counts the bytes from the present level, so they overlap. All but the first are for forwarded messages. */
struct disk_offer {
    uint64_t grantable; /* for every message */
    uint64_t overdraft; /* for moves, which give the space back */
    uint64_t spare;     /* for loans that add to the data */
    uint64_t lendable;  /* for all loans; no message is written beyond it */
};

#endif
