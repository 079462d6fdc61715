/* A table of unacknowledged deliveries, ordered by tag.
 *
 * Thread: any one. Lifetime: a zeroed struct .. unacked_close(). Pointers to entries, including those that have been
 * taken, stay valid until the next unacked_push() or unacked_restore(). */
#ifndef WARREN_NODE_PROTOCOL_UNACKED_H
#define WARREN_NODE_PROTOCOL_UNACKED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct unacked_entry {
    uint64_t tag;
    uint64_t dseq;
    uint32_t group;  /* 0: it comes from a stream. */
    uint16_t counts; /* See counts_queue(). */
    uint8_t kind;    /* The protocol's own, as is the union. */
    bool is_taken;
    union {
        void *owner;
        struct {
            uint32_t consumer; /* 0: it comes from a get. */
            uint8_t outcome;   /* While a transaction holds it. */
            bool timed_out;    /* The queue has taken it back. */
        };
    };
};

/* Taken entries stay between `head` and `tail` until they reach the front or the table is full. */
struct unacked {
    struct unacked_entry *entries;
    size_t head, tail, capacity;
    size_t live;
};

/* Walks the entries with tags from `first` to `last`. The body may take entries, but must not add any. */
#define UNACKED_FOR(table, entry, first, last)                                                           \
    for (struct unacked_entry * (entry) = unacked_from(table, first); (entry) && (entry)->tag <= (last); \
         (entry) = unacked_after(table, entry))                                                          \
        if (!(entry)->is_taken)

/* Frees the table and leaves it empty. */
void unacked_close(struct unacked *u);
/* Returns the entry with this tag, or NULL. */
struct unacked_entry *unacked_find(const struct unacked *u, uint64_t tag);
/* Puts back copies of entries that were taken. Sorts `entries`. */
void unacked_restore(struct unacked *u, struct unacked_entry *entries, size_t count);

/* These three serve UNACKED_FOR() and unacked_push(). The first two also return taken entries. */
struct unacked_entry *unacked_from(const struct unacked *u, uint64_t tag);
static inline struct unacked_entry *unacked_after(const struct unacked *u, struct unacked_entry *e)
{
    return e + 1 < u->entries + u->tail ? e + 1 : NULL;
}
void unacked_make_space(struct unacked *u);

/* Adds an entry whose tag is higher than all others. */
static inline void unacked_push(struct unacked *u, struct unacked_entry entry)
{
    if (u->tail == u->capacity) unacked_make_space(u);
    u->entries[u->tail++] = entry;
    u->live++;
}

/* Removes an entry that has not been taken yet. */
static inline void unacked_take(struct unacked *u, struct unacked_entry *e)
{
    e->is_taken = true;
    if (!--u->live) u->head = u->tail = 0;
    while (u->live && u->entries[u->head].is_taken) u->head++;
}
/* Orders two struct unacked_entry for qsort(). */
int unacked_compare_tags(const void *left, const void *right);

#endif
