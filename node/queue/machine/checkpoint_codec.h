/* The numbers that checkpoint.c and restore.c share (docs/internals/formats/manifest.md). */
#ifndef WARREN_NODE_QUEUE_CHECKPOINT_CODEC_H
#define WARREN_NODE_QUEUE_CHECKPOINT_CODEC_H

#include "base/buf.h"
#include "base/reader.h"
#include "replication/store/store.h"

enum {
    MACHINE_VERSION = 1,
    MACHINE_VERSION_ACCOUNTING = 2, /* at feature level 5 */
    MACHINE_VERSION_LINKS = 3,      /* at feature level 6 */
    MACHINE_VERSION_REPAIR = 4,     /* from feature level 7 on */
};
/* What may stand behind the rest, each at most once, in this order. */
enum section {
    SECTION_HALVES = 1,
    SECTION_LOGS = 2,
    SECTION_TEAMS = 3,
    SECTION_ACCOUNTING = 4,
    SECTION_FORK = 5,
    SECTION_FORK_IDS = 6,
    SECTION_CLIENTS = 7,
    SECTION_TRACES = 8,
    SECTION_ANNOTATIONS = 9,
    SECTION_MQTT = 10,
};
enum page_kind { PAGE_SLOTTED = 0, PAGE_INDEXED = 1, PAGE_INDEXED_KEYED = 2, PAGE_SPAN = 3 };
enum {
    SLOT_FLAG_UNACKED = 1,
    SLOT_FLAG_REDELIVERED = 2,
    SLOT_FLAG_EXPIRES = 4,
    SLOT_FLAG_DELAYED = 8,
    SLOT_FLAG_KEYED = 16
};
enum { QUEUE_FLAG_HAD_CONSUMERS = 1, QUEUE_FLAG_UNUSED_TOLD = 2, QUEUE_FLAG_CLAIMED = 4 };
enum { RECORD_TAKEN = 1, RECORD_JUDGED = 2, RECORD_TRACED = 4, RECORD_ANNOTATED = 8 };
enum { CONSUMER_ACTIVE = 1, CONSUMER_EXCLUSIVE = 2 };

static inline void location_encode(struct buf *b, struct location l)
{
    buf_put_le32(b, l.segment);
    buf_put_le32(b, l.offset);
    buf_put_le32(b, l.size);
}

static inline struct location location_decode(struct reader *r)
{
    struct location l;
    l.segment = reader_le32(r);
    l.offset = reader_le32(r);
    l.size = reader_le32(r);
    return l;
}

#endif
