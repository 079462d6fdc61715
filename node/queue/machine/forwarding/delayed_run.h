/* A run is a batch of one exchange's delayed messages, sorted by due time
 * (docs/internals/decisions/0008-delayed-messages.md), or of spilled messages (spill.h).
 *
 * Its messages and their positions are replicated state, and nothing is ever added. Where they are is local to the replica:
 * a run is resident until a checkpoint has written its index, and from then on keeps at most one page of that in memory.
 *
 * Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_DELAYED_RUN_H
#define WARREN_NODE_QUEUE_FORWARDING_DELAYED_RUN_H

#include "node/queue/machine/forwarding/forwarding.h"

enum { DELAYED_RUN_MAX = 65536, DELAYED_PAGE_MAX = 256 }; /* messages */
enum { DELAYED_ENTRY_BYTES = 32 };

/* Scheduled messages leave in the order of this key. */
struct due_key {
    uint64_t due_ms, serial;
};

static inline bool due_key_before(struct due_key a, struct due_key b)
{
    return a.due_ms != b.due_ms ? a.due_ms < b.due_ms : a.serial < b.serial;
}

struct delayed_entry {
    struct due_key key;
    struct location where; /* segment 0: nowhere yet */
    uint8_t flags;
    bool is_lost; /* Its bytes in the index are damaged. */
    bool is_new;  /* The running checkpoint has given it this location. */
};

struct resident_message {
    struct due_key key;
    struct stored content;
    uint8_t flags;
};

/* Where a run is on disk. */
struct delayed_layout {
    struct location *pages; /* from `first_page` on */
    uint32_t first_page, page_count;
    struct segment_share {
        uint32_t segment;
        uint64_t bytes;
    } * shares; /* the contents of the remaining messages, by rising segment */
    size_t share_count, share_capacity;
};

struct delayed_run {
    /* Replicated state */
    uint64_t fingerprint;               /* of all messages that it began with */
    uint64_t first_serial, last_serial; /* the lowest and the highest of those */
    uint32_t count, page_size;          /* positions in all, and on one page */
    uint32_t head, live;                /* the first remaining position, and the number of remaining messages */
    uint8_t *holes;                     /* a bit for each position that was removed out of turn; NULL if none was */
    uint64_t bytes;                     /* of the remaining contents */
    struct due_key next;                /* of `head` */
    struct slice vhost, exchange;       /* borrowed from its schedule or class */
    uint64_t owner;
    struct spill_class *spilled; /* owned; NULL if the run belongs to a schedule */

    /* The rest is local to this replica. Either `resident` or `layout` holds the references to the store. */
    uint64_t number; /* It rises along `link`. */
    struct list link;
    struct resident_message *resident; /* from position `resident_from` on; NULL if the run is paged out */
    uint32_t resident_from;
    struct delayed_layout layout;
    struct delayed_entry *cache; /* page `cached_page`, or NULL */
    uint32_t cached_page;
    bool is_compacting; /* It is resident again, to leave a segment that is being compacted. */
    bool is_pinned;     /* The running checkpoint is writing it, and frees it if it ends meanwhile. */
};

static inline bool delayed_run_has(const struct delayed_run *run, uint32_t position)
{
    return position >= run->head && position < run->count &&
           !(run->holes && (run->holes[position / 8] >> position % 8 & 1));
}

static inline uint32_t delayed_run_end_page(const struct delayed_run *run)
{
    return (run->count + run->page_size - 1) / run->page_size;
}

/* Returns the number of positions on a page. Only the last one can be short. */
static inline uint32_t delayed_page_length(const struct delayed_run *run, uint32_t page)
{
    uint32_t rest = run->count - page * run->page_size;
    return rest < run->page_size ? rest : run->page_size;
}

/* --- delayed_run.c --- */

/* Returns a resident run, to which the caller appends exactly `count` messages in the order of their keys. */
struct delayed_run *delayed_run_create(uint32_t count, uint32_t page_size);
/* Takes its own reference to the message's content. */
void delayed_run_append(struct queue_machine *m, struct delayed_run *run, const struct pending_message *d);
/* Releases the remaining messages without reading or counting them. */
void delayed_run_destroy(struct queue_machine *m, struct delayed_run *run);

/* These are for applying entries, so they cannot fail. If the index is damaged, a Raft group's only replica continues
 * with its intact entries, and the others become unreadable messages. Any other replica stops (store_lose_state()). */

/* Removes the message at `position`, and hands it to the caller. */
struct pending_message *delayed_run_take(struct queue_machine *m, struct delayed_run *run, uint32_t position);
/* Returns the serial number of the message at `position`, or 0 if there is none. */
uint64_t delayed_run_serial_at(struct queue_machine *m, struct delayed_run *run, uint32_t position);
/* Removes the messages whose serial numbers are in `range`, and returns their number. Only spilled
 * ones are counted in the ledger. */
uint32_t delayed_run_discard(struct queue_machine *m, struct delayed_run *run, const struct content_range *range);

/* Frees the page that the run keeps in memory. */
void delayed_run_drop_cache(struct delayed_run *run);
/* Makes a run resident, and drops its index. Returns false and changes nothing if the index is unreadable. */
bool delayed_run_page_in(struct queue_machine *m, struct delayed_run *run);

/* --- delayed_index.c --- */

/* Appends a page of the index. `entries` begins at the page's first position. */
void delayed_page_encode(const struct delayed_run *run, uint32_t page, const struct delayed_entry *entries,
                         struct buf *b);
/* Fills `entries`, with zeros for the messages that have left. Returns false if any other is lost. */
bool delayed_page_decode(const struct delayed_run *run, uint32_t page, const struct store *store, const uint8_t *bytes,
                         struct delayed_entry *entries);
/* Reads and decodes a page. It blocks. Returns false and fills `err` if the page is unreadable. */
bool delayed_page_read(const struct delayed_run *run, uint32_t page, struct store *store, struct delayed_entry *entries,
                       struct err *err);
/* The same for the entry of one remaining message, which has a checksum of its own. */
bool delayed_entry_read(const struct delayed_run *run, uint32_t position, struct store *store, struct delayed_entry *entry);

/* Prepares a layout without contents for the run's remaining pages. */
void delayed_layout_init(struct delayed_layout *l, const struct delayed_run *run);
void delayed_layout_close(struct delayed_layout *l);
/* Returns the location of a page that the layout has. */
struct location *delayed_layout_page(const struct delayed_layout *l, uint32_t page);
/* These count contents in the layout, but not in the store. Subtracting returns false if there are not that many bytes. */
void delayed_layout_add(struct delayed_layout *l, uint32_t segment, uint64_t bytes);
bool delayed_layout_subtract(struct delayed_layout *l, struct location where);
/* Releases the pages below `page` in the store. */
void delayed_layout_trim(struct delayed_layout *l, uint32_t page, struct store *store);
/* Releases all pages and contents in the store, and closes the layout. */
void delayed_layout_release(struct delayed_layout *l, struct store *store);
/* Write and read a layout in a manifest. Reading takes references, and fails `r` if the store lacks anything. */
void delayed_layout_encode(const struct delayed_layout *l, struct buf *b);
void delayed_layout_restore(struct queue_machine *m, struct reader *r, struct delayed_run *run);

#endif
