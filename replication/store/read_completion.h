/* One read from the disk can complete thousands of fetches. This lets their owner pass the results on together.
 *
 * Thread: the store's. */
#ifndef WARREN_REPLICATION_STORE_READ_COMPLETION_H
#define WARREN_REPLICATION_STORE_READ_COMPLETION_H

struct store;

struct read_completion {
    unsigned depth;           /* the reads whose callbacks are running */
    void (*after)(void *arg); /* may be NULL */
    void *arg;
};

/* Call it in a fetch's callback. `after` runs once, when the callbacks of all fetches of the same read have run, or at once
 * if there are no others. All calls during one read must have the same arguments. */
void store_after_fetches(struct store *store, void (*after)(void *arg), void *arg);

/* The store calls these around the callbacks of one read. */
void read_completion_begin(struct store *store);
void read_completion_end(struct store *store);

#endif
