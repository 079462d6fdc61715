/* The numbers that checkpoint.c and restore.c share (docs/internals/formats/manifest.md). */
#ifndef WARREN_NODE_QUEUE_CHECKPOINT_CODEC_H
#define WARREN_NODE_QUEUE_CHECKPOINT_CODEC_H

enum page_kind { PAGE_SLOTTED = 0, PAGE_INDEXED = 1, PAGE_INDEXED_KEYED = 2, PAGE_SPAN = 3 };
enum {
    SLOT_FLAG_UNACKED = 1,
    SLOT_FLAG_REDELIVERED = 2,
    SLOT_FLAG_EXPIRES = 4,
    SLOT_FLAG_DELAYED = 8,
    SLOT_FLAG_KEYED = 16
};
enum { QUEUE_FLAG_HAD_CONSUMERS = 1, QUEUE_FLAG_UNUSED_TOLD = 2, QUEUE_FLAG_CLAIMED = 4 };
enum { CONSUMER_ACTIVE = 1, CONSUMER_EXCLUSIVE = 2 };

#endif
