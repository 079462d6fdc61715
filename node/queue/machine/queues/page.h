/* Pages: where messages are, by their number. A level of a queue is a run of pages of PAGE_SLOTS numbers each; a page
 * that is wholly ready, never delivered and stored in segments can be paged out to a few words, and is read back when
 * the head comes to it, or when a message of it expires. A page that has lost some messages can be paged out too, and
 * then remembers its holes. Pages that have to stay in memory can be packed (page_blocks.h).
 *
 * A level knows its pages with messages that expire in the order in which the first of them does (page_expiry.c). A
 * page's time is a lower bound, and part of the machine's state: it decides when the page is looked at.
 *
 * Thread: the machine's. Lifetime: of a level level_init() .. level_close(); a page lives until nothing in it does and
 * no checkpoint is at it (`pending`). Contents are references to blobs and places in the store's segments. */
#ifndef WARREN_NODE_QUEUE_PAGE_H
#define WARREN_NODE_QUEUE_PAGE_H

#include "base/blob.h"
#include "base/buf.h"
#include "base/reader.h"
#include "node/queue/machine/core/stored.h"
#include "node/queue/machine/queues/timeline.h"

enum {
    PAGE_SLOTS = 1024,
    PAGE_FEW_SEGMENTS = 4,      /* A page whose contents lie in more is a wide page. */
    PAGE_INDEX_ITEM = 16,       /* bytes per slot of a paged-out index */
    PAGE_INDEX_ITEM_TIMED = 24, /* of one in which something expires */
    PAGE_INDEX_KEY = 8,         /* more, of one whose messages belong to groups */
    PAGE_INDEX_TAG = 4,         /* more, of one whose messages have tags */
    PAGE_INDEX_SIZE_MAX = PAGE_SLOTS * (PAGE_INDEX_ITEM_TIMED + PAGE_INDEX_KEY + PAGE_INDEX_TAG),
    PAGE_PACKED_SLOT_BYTES = 4, /* by estimate (page_blocks.h) */
    LEVEL_PAGES_MAX = 1 << 26, /* between the oldest message and the newest; their places take 512 MiB */
};

enum slot_state { SLOT_GONE, SLOT_READY, SLOT_UNACKED, SLOT_DELAYED /* came back and waits for its time */ };
struct slot {
    struct stored content;
    uint64_t expires_ms; /* 0: never; set with level_set_expiry() */
    uint32_t delivery_count;
    uint8_t state;
    bool redelivered;
    bool is_shared; /* The content arrived for other queues too. This is local to the replica. */
};

/* Space for copies of a page's slots. */
struct slot_view {
    struct slot slots[PAGE_SLOTS];
};

struct page_segment {
    uint32_t segment;
    uint32_t bytes;
};

struct page {
    uint64_t number;       /* its first slot's / PAGE_SLOTS */
    uint64_t earliest_ms;  /* nothing ready in it expires before; UINT64_MAX: nothing does, it is not in the heap */
    uint32_t expiry_place; /* in level.expiry, while it is there */
    uint16_t expiring;     /* live slots that expire */
    uint64_t *keys;        /* by offset: message groups; NULL: no message has one, or it is out */
    bool keyed;            /* it has or had them */
    bool tagged;           /* The same for `tags`. */
    uint32_t *tags;        /* by offset: lanes (fair.h); NULL: no message has one, or it is out */
    uint8_t *holes;        /* a bit for each offset that its index lacks; NULL: it has no index, or a full one */
    struct slot *slots;    /* offsets base .. base + count - 1; NULL if paged out or in blocks, and maybe if empty */
    struct slot_block **blocks; /* page_blocks.h */
    uint16_t base, count, capacity;
    uint16_t ready, live;
    uint16_t packed;        /* live slots in packed blocks */
    uint16_t segment_count; /* at least PAGE_FEW_SEGMENTS; unused ones are 0 */
    bool paged_out;
    bool read_ahead;       /* it is out, and its index was asked for */
    bool touched;          /* something was delivered or removed: it stays in memory */
    bool orphan;           /* its queue went while a checkpoint was at it, which frees it */
    struct level *level;   /* NULL: orphan */
    uint32_t pending;      /* what a running checkpoint holds of it: contents, and its index */
    struct location index; /* of its slots' places, if written; segment 0: not */
    struct page_segment *segments; /* where its contents lie; filled when the index is written */
    struct page_segment few_segments[PAGE_FEW_SEGMENTS]; /* `segments`, unless the page is wide */
    uint64_t bytes;                /* of the contents that are ready */
    struct page_span *span;        /* page_span.h; NULL if it is in none */
};

/* Where ages.c looks for the oldest message of a kind. It is local to the replica. */
struct level_head {
    uint64_t number;    /* No such message has a lower one. */
    uint64_t stamped;   /* 1 above the number of the message ... */
    uint64_t timestamp; /* ... that has this property */
};

/* A level: numbers first_page * PAGE_SLOTS .. next - 1 */
struct level {
    struct page **pages; /* ring; NULL: nothing of it is live any more */
    size_t head, page_count, capacity;
    uint64_t first_page; /* number of pages[head] */
    uint64_t next;       /* number of the next message */
    uint64_t front;      /* no ready message has a lower number */
    uint64_t ready;
    uint64_t taken; /* messages that are unacknowledged or delayed */
    struct timeline timeline;
    struct level_head ready_head, taken_head;
    uint64_t most_failed, most_failures; /* the number and the delivery count of that message (ages.h) */
    uint64_t upgrade_next;      /* `next` when the group reached feature level 6 */
    uint64_t fork_next;         /* `next` at the last fork (promotion.h) */
    uint64_t outage_next;       /* `next` at an outage whose length is not confirmed yet, or 0 */
    uint64_t redelivered_below; /* Another cluster may have delivered the messages with lower numbers. */
    uint64_t scanned;           /* message groups have looked at all below it; 0 in other queues ... */
    uint64_t passed;            /* ... and of that so many are ready */
    struct page **expiry;       /* heap of the pages in which something ready expires */
    size_t expiry_count, expiry_capacity;
    /* Messages whose content is in memory, those of them that are ready, their bytes; messages that are out. */
    uint64_t memory, memory_ready, memory_bytes, slots_out;
    uint64_t slots_packed; /* messages in packed blocks */
    uint64_t settled_page; /* of the last settled message (packing.h); local to the replica */
    bool packs;            /* A page that is read back is packed at once. */
};

void level_init(struct level *l);
void level_close(struct level *l, struct store *store);                         /* releases what lies in segments */
struct page *level_page(const struct level *l, uint64_t number);                /* NULL: gone */
struct slot *level_slot(struct level *l, uint64_t number, struct store *store); /* NULL: gone; pages in */
struct slot *page_slot(struct page *p, uint64_t number);                        /* NULL: gone or out */
struct slot *level_append(struct level *l, uint64_t *number); /* a new slot, zeroed, READY and counted */
/* True: the oldest message lies so far back that the level takes no more. */
bool level_full(const struct level *l);
/* The slot has a content in memory from here on, or has it no more (its blob is still there). */
void level_memory_add(struct level *l, const struct slot *slot);
void level_memory_drop(struct level *l, const struct slot *slot);
/* The ready message with the lowest number; false: none. */
bool level_front(struct level *l, struct store *store, uint64_t *number, struct slot **slot);
/* The same from *number on, which moves to it, or to where it looked. */
bool level_seek(struct level *l, struct store *store, uint64_t *number, struct slot **slot);
/* State changes keep the counts. */
void level_set_unacked(struct level *l, uint64_t number, struct slot *slot);
void level_set_delayed(struct level *l, uint64_t number, struct slot *slot); /* from unacked */
void level_set_ready(struct level *l, uint64_t number, struct slot *slot);   /* from unacked or delayed */
/* Takes the content out of the slot. */
struct stored level_take(struct level *l, uint64_t number, struct slot *slot);
/* A page that is out goes with all its messages, and nothing is read: a deep queue has a hundred thousand of them. */
bool page_may_go_unread(const struct page *p);
uint64_t page_body_bytes(const struct page *p); /* Of a page whose messages are all ready. */
void level_drop_page(struct level *l, struct page *p, struct store *store);
/* Moves the ready messages to an unused level, where they keep their numbers. It reads nothing. */
void level_move_ready(struct level *from, struct level *to);
/* Drops pages at the head that have nothing live. */
void level_trim(struct level *l);

/* The message group of a message; 0: none. Its page is in memory. */
void level_set_key(struct level *l, uint64_t number, uint64_t key);
uint64_t level_key(const struct level *l, uint64_t number);

/* The same for its tag (fair.h). */
void level_set_tag(struct level *l, uint64_t number, uint32_t tag);
uint32_t level_tag(const struct level *l, uint64_t number);

/* --- page_blocks.c --- */
/* Returns the `count` slots of a page that is not out, for reading. Those of a page with blocks are copied to `view`. */
const struct slot *page_view(const struct page *p, struct slot_view *view);
/* Returns the state of the message with this number in any page. It neither reads nor changes the page. */
enum slot_state page_slot_state(const struct page *p, uint64_t number);

/* --- page_holes.c --- */
/* Returns whether a page that is out lacks the message with this number or offset. */
static inline bool page_is_hole(const struct page *p, uint64_t number)
{
    return p->holes && (p->holes[number % PAGE_SLOTS / 8] >> number % 8 & 1);
}
/* Lets a complete page go out although it has lost messages, if the others are ready and have never been delivered.
 * Call page_write_index() next. */
void page_note_holes(struct page *p);
/* Write and read the holes, if any. Decoding returns the number of messages, and fails the reader if there are none. */
void page_encode_holes(const struct page *p, struct buf *b);
uint16_t page_decode_holes(struct page *p, struct reader *r);

/* --- page_expiry.c --- */
/* Of a slot that was just appended; 0: never. */
void level_set_expiry(struct level *l, uint64_t number, struct slot *slot, uint64_t expires_ms);
/* Nothing ready in the level expires before; UINT64_MAX: nothing does. */
uint64_t level_earliest(const struct level *l);
/* Takes up to `count_max` pages whose time is up out of the heap; their numbers, rising, into `pages`. Each is to be
 * looked at and given its time again with level_expiry_back(), if it is still there. */
size_t level_expiry_due(struct level *l, uint64_t now_ms, uint64_t *pages, size_t count_max);
void level_expiry_back(struct level *l, uint64_t page);
/* Puts a page into the heap, or moves it there, by its time; UINT64_MAX: out of it. */
void level_expiry_move(struct level *l, struct page *p, uint64_t earliest_ms);

/* --- page_out.c --- */
/* Reads the page's index back. If that is damaged, a Raft group's only replica saves what it can (page_salvage.h). On any
 * other, the page gets placeholders, so that the entry that is being applied can end in order, and the replica stops
 * (store_lose_state()). */
void page_in(struct page *p, struct store *store);
/* These two return false and change nothing if the index is damaged. */
bool page_try_in(struct page *p, struct store *store, struct err *err);
/* Like page_try_in(), but only fills the slots, so `p` can be a copy. The level, the span and the store are unchanged. */
bool page_read_slots(struct page *p, struct store *store, struct err *err);
bool page_read_locations(const struct page *p, struct store *store, struct location locations[static PAGE_SLOTS]);
/* The same for any page, by offset. A message that is gone or only in memory has segment 0. */
bool page_locations(const struct page *p, struct store *store, struct location locations[static PAGE_SLOTS]);
/* Fills the slots of a page that is out from the bytes of its index. Returns whether they agree with its totals. */
bool page_decode_index(struct page *p, const struct store *store, const uint8_t *bytes);
/* Keeps these slots in memory, and drops the index. */
void page_note_in(struct page *p, struct store *store);
/* Appends the index for these locations of the plain slots, and notes their segments. Returns false if the page would be
 * wide although that is not allowed. */
bool page_encode_index(struct page *p, const struct location *places, bool may_be_wide, struct buf *b);
/* Makes space for so many segments, and clears them. */
void page_reset_segments(struct page *p, unsigned count);
/* Reads the index of a page that is out. Returns false only if it is certain that no message has the tag. */
bool page_may_have_tag(const struct page *p, struct store *store, uint32_t tag);
/* For who takes pages in order: another thread fetches the next indexes from the disk, so that page_in() need not wait. */
void page_read_ahead(const struct page *p, struct store *store);
void page_out(struct page *p);
bool page_may_go_out(const struct page *p);
/* Writes the index of a page that may go out into the checkpoint, if it has none. `places` has the location of
 * each slot's content in that checkpoint. */
void page_write_index(struct page *p, const struct location *places, bool may_be_wide, struct checkpoint *c,
                      struct store *store);
uint32_t page_index_size(const struct page *p);
/* Which optional columns its index has, as a number for manifests. An unknown number fails the reader. */
uint8_t page_columns(const struct page *p);
void page_set_columns(struct page *p, uint64_t columns, struct reader *r);
void page_drop_index(struct page *p, struct store *store);
void page_release_out(struct page *p, struct store *store); /* the contents of a page that is out */

void page_free_slots(struct page *p);
/* The running checkpoint lets go of one thing of it. */
void page_unpin(struct page *p);

/* --- restore --- */
/* A page of a level under restore, numbers rising; gaps are filled. */
struct page *level_restore_page(struct level *l, uint64_t page);
void level_restore_end(struct level *l, uint64_t next); /* the next message's number */
struct slot *page_restore_slot(struct page *p, uint16_t offset);

#endif
