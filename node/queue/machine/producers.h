/* The sequence numbers of a queue's producers: the highest that was stored, and those that the queue has refused.
 *
 * A refused number stays new until it is stored, even if higher ones are stored first. At each bound, the table errs
 * towards accepting a duplicate, never towards dropping a message.
 *
 * This is replicated state. Pure; the machine's thread. All functions copy the names that they keep. */
#ifndef WARREN_NODE_QUEUE_PRODUCERS_H
#define WARREN_NODE_QUEUE_PRODUCERS_H

#include "node/queue/machine/recall.h"

enum {
    DEDUP_PRODUCERS_MAX = 1 << 14,  /* The producer that has been idle longest is forgotten. */
    PRODUCER_RANGES_MAX = 1 << 12,  /* ranges of refused numbers for one producer; beyond that, two are joined */
    PRODUCERS_RANGES_MAX = 1 << 16, /* for all producers; beyond that, the one with the oldest refusal is forgotten */
};

struct producers {
    struct recall highest;   /* by name, the longest idle first */
    struct map_str refusals; /* by name */
    struct list refusal_order;
    size_t range_count;
};

void producers_init(struct producers *p);
void producers_close(struct producers *p);

/* Returns true if a message with this sequence number is a duplicate. */
bool producers_know(const struct producers *p, struct slice name, uint64_t sequence);
/* Records that the queue has stored a message that was no duplicate. */
void producers_note_stored(struct producers *p, struct slice name, uint64_t sequence);
/* Records that the queue has refused a message. A duplicate stays a duplicate. */
void producers_note_refused(struct producers *p, struct slice name, uint64_t sequence);

/* The refusals in a manifest; `highest` has its own codec. `f` may be NULL. Decoding fails `r` if the bytes are invalid. */
void producers_encode_refusals(const struct producers *p, struct buf *b, struct fiber *f);
void producers_decode_refusals(struct producers *p, struct reader *r);

#endif
