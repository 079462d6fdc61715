/* A large frame travels in pieces, so that others need not wait for its end (docs/internals/formats/link.md):
 *
 *     FIRST  u8 slot | u8 type | le32 size | bytes         a frame of this type and size begins in the slot
 *     NEXT   u8 slot | bytes                               it goes on
 *
 * Each is the payload of a frame of its own, with a checksum. Several frames may be under way, one a slot; only slot 0 takes
 * a huge one, so what a peer can make us hold is bounded. Thread: its link's. */
#ifndef WARREN_REPLICATION_LINK_PIECES_H
#define WARREN_REPLICATION_LINK_PIECES_H

#include "replication/link/frame.h"
#include "replication/sys/bulk_memory.h"

enum {
    LINK_PIECE_MAX = 64 << 10, /* bytes of a large frame that travel at a time */
    LINK_SLOTS = 16,           /* frames that are under way at a time */
    LINK_LARGE_MAX = 16 << 20, /* bytes of a frame in any slot but 0 */
    LINK_HUGE_MAX = 640 << 20, /* in slot 0: the largest message that may be configured, and room */
    LINK_FIRST_HEAD = 6,       /* bytes in front of a piece's own */
    LINK_NEXT_HEAD = 1,
};

void link_piece_first(struct buf *head, uint8_t slot, uint8_t type, uint32_t size);
void link_piece_next(struct buf *head, uint8_t slot);

/* What has come of the frames under way. A zeroed struct is empty. */
struct link_joined {
    struct blob *blob; /* NULL: nothing */
    uint32_t filled;
    uint8_t type;
};
struct link_join {
    struct link_joined slots[LINK_SLOTS];
    struct bulk_memory *memory; /* where their blobs come from; may be NULL */
};
void link_join_close(struct link_join *j);

/* Where a piece belongs. `frame_type`: LINK_FIRST or LINK_NEXT; `bytes`: the start of the payload, at least
 * LINK_FIRST_HEAD of it or all; `size`: of the whole payload. */
struct link_place {
    uint8_t slot;
    uint8_t head; /* bytes of the payload that are not the frame's */
    uint8_t *to;  /* for the other size - head */
};
/* False: the peer does not keep to the form. */
bool link_join_place(struct link_join *j, uint8_t frame_type, struct slice bytes, uint32_t size,
                     struct link_place *place);
/* The bytes are where they belong. True: the frame in the slot is whole, and moves to the caller. */
bool link_join_add(struct link_join *j, uint8_t slot, uint32_t size, struct link_joined *whole);

#endif
