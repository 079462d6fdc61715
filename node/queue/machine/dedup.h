/* What a queue remembers of the messages that came, so that a repeat is dropped: which keys it holds, what exchanges
 * that deduplicate let through, and how far each producer has got. Part of the replicated state: a repeat is a repeat
 * after a change of leader, and after a restart of the whole cluster.
 *
 * Lifetime: made for the first message that brings such marks, gone with its queue. Pure. */
#ifndef WARREN_NODE_QUEUE_DEDUP_H
#define WARREN_NODE_QUEUE_DEDUP_H

#include "node/queue/machine/clock.h"
#include "node/queue/machine/command.h"
#include "node/queue/machine/producers.h"

enum {
    DEDUP_WINDOW_MAX = 1 << 20, /* keys in one window, whatever is asked for */
    DEDUP_EXCHANGES_MAX = 64,   /* windows of one queue; the one that was used least recently goes */
};

struct dedup_exchange {
    struct list link;
    struct slice name;    /* owned; "" is the queue's own window */
    struct recall window; /* value: ms from which the key is new again; UINT64_MAX: never */
};

struct dedup {
    struct list exchanges; /* least recently used first */
    size_t exchange_count;
    struct producers producers;  /* by x-producer-id */
    struct producers references; /* of the stream protocol's publishers; see dedup_references() */
    bool has_references;
    /* Held keys whose message began its TTL while downtime was pending. The value is that downtime. */
    struct recall late_keys;
    struct recall held;      /* value: the place of the message that has the key */
    struct map_u64 places;   /* the same, by place */
};

struct dedup_time {
    uint64_t now_ms;
    struct machine_clock *clock;
    bool counts_pending; /* dedup_knows() is given the pending downtime. True from feature level 7 on. */
};

struct dedup *dedup_create(void);
void dedup_destroy(struct dedup *d); /* NULL is fine */

/* True: the queue has seen it. Changes nothing. `windowed`: it came through the exchange's window.
 * A key that would not outlast the pending downtime `pending_ms` is not known, because a new message with that key
 * would be confirmed and dropped. The key stays in its window, in case the wall clock is wrong. */
bool dedup_knows(const struct dedup *d, const struct queue_settings *s, const struct enqueue_marks *m, bool windowed,
                 uint64_t now_ms, uint64_t pending_ms);
/* Records the key of a message that the queue has stored at `place`. */
void dedup_note(struct dedup *d, const struct queue_settings *s, const struct enqueue_marks *m, bool windowed,
                uint64_t place, struct dedup_time time);
/* A forwarded message with this key lies at `place`. It holds the key unless another message does. */
void dedup_hold(struct dedup *d, struct slice key, uint64_t place);
void dedup_gone(struct dedup *d, uint64_t place); /* the message there leaves the queue */

/* Returns the sequences of the stream protocol's publishers. In old data, they share the table of the producer IDs. */
struct producers *dedup_references(struct dedup *d);
/* Gives them their own table. An old name that could be of either kind continues in both. */
void dedup_separate_references(struct dedup *d);

/* Records that `pending_ms` of downtime is older than the message at `place`, if that message holds a key. */
void dedup_note_late(struct dedup *d, uint64_t place, uint64_t pending_ms);
/* Returns the part of the pending downtime that the holder of `key` has lived through. */
uint64_t dedup_downtime_of(const struct dedup *d, struct slice key, uint64_t pending_ms);

void dedup_encode(const struct dedup *d, struct buf *b, struct fiber *f);
struct dedup *dedup_decode(struct reader *r); /* r->failed: damaged, and NULL */

static inline uint64_t dedup_place(uint8_t level, uint64_t number)
{
    return (uint64_t)level << 56 | number;
}

static inline uint8_t dedup_place_level(uint64_t place)
{
    return (uint8_t)(place >> 56);
}

#endif
