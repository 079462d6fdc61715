/* Writes and reads the messages of a page that a manifest lists one by one (docs/internals/formats/manifest.md). Pure. */
#ifndef WARREN_NODE_QUEUE_SLOT_CODEC_H
#define WARREN_NODE_QUEUE_SLOT_CODEC_H

#include "node/queue/machine/queues/page.h"

enum { SLOT_CODEC_FIELDS = 10 };

/* A message as the manifest has it. Its content is only a location. */
struct listed_slot {
    uint64_t offset; /* in the page */
    struct slot slot;
    uint64_t key; /* 0: none */
    uint32_t tag; /* 0: none */
};

/* The state for one page. All but `is_compact` begin as zeros. */
struct slot_codec {
    bool is_compact; /* Each message is stored as its differences from the previous one. */
    uint64_t next_offset;
    uint32_t content_end;
    uint64_t fields[SLOT_CODEC_FIELDS];
};

/* The offsets must increase. */
void slot_codec_encode(struct slot_codec *codec, const struct listed_slot *message, struct buf *b);
/* The caller checks the offset and the location, and whether the reader has failed. */
struct listed_slot slot_codec_decode(struct slot_codec *codec, struct reader *r);

#endif
