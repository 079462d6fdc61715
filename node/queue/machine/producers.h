/* The sequence numbers of a queue's producers: the highest that was stored, and the lower ones that were not.
 *
 * A number that the queue has refused stays new until it is stored. A gap stays new as well, because its message may
 * have failed before it reached the queue. At every bound, the table accepts a duplicate rather than lose a message.
 *
 * This is replicated state. Pure; the machine's thread. All functions copy the names that they keep. */
#ifndef WARREN_NODE_QUEUE_PRODUCERS_H
#define WARREN_NODE_QUEUE_PRODUCERS_H

#include "node/queue/machine/recall.h"

enum {
    DEDUP_PRODUCERS_MAX = 1 << 14,  /* The producer that has been idle longest is forgotten. */
    PRODUCER_RANGES_MAX = 1 << 12,  /* ranges of one producer in a table; beyond that, some are joined */
    PRODUCERS_RANGES_MAX = 1 << 16, /* ranges of all producers in a table */
    PRODUCER_GAPS_KEPT = 4000,      /* what remains when a producer has too many gaps */
    PRODUCERS_GAPS_KEPT = 60000,    /* what the producers share equally when the table has too many */
};

/* Ranges of sequence numbers for each producer, at most PRODUCERS_RANGES_MAX in all. */
struct range_table {
    struct map_str by_name;
    struct list order; /* The producer whose last range is oldest comes first. */
    size_t range_count;
};

struct producers {
    struct recall highest; /* by name, the longest idle first */
    struct range_table refusals, gaps;
};

void producers_init(struct producers *p);
void producers_close(struct producers *p);

/* Returns true if a message with this sequence number is a duplicate. */
bool producers_know(const struct producers *p, struct slice name, uint64_t sequence);
/* Records that the queue has stored a message that was no duplicate. With `keeps_gap`, the numbers that it skips stay new. */
void producers_note_stored(struct producers *p, struct slice name, uint64_t sequence, bool keeps_gap);
/* Records that the queue has refused a message. A duplicate stays a duplicate. */
void producers_note_refused(struct producers *p, struct slice name, uint64_t sequence);

/* Forgets the producer, if it is known, so that all its sequence numbers are new again. */
void producers_delete(struct producers *p, struct slice name);

/* A table in a manifest; `highest` has its own codec. `f` may be NULL. Decoding fails `r` if the bytes are invalid. */
void range_table_encode(const struct range_table *t, struct buf *b, struct fiber *f);
void range_table_decode(struct range_table *t, struct reader *r);
/* Decodes `gaps`, and checks them against `highest`, which must be decoded first. */
void producers_decode_gaps(struct producers *p, struct reader *r);

#endif
