/* The delayed messages of one exchange, as delayed.c and delayed_keys.c share them. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FORWARDING_SCHEDULE_H
#define WARREN_NODE_QUEUE_FORWARDING_SCHEDULE_H

#include "node/queue/machine/forwarding/private.h"
#include "node/queue/machine/paged_keys.h"

/* It exists while it holds or counts messages. */
struct schedule {
    struct delayed_exchange *exchange;
    uint64_t owner;
    struct list link, exchange_link;
    struct pending_message **loose; /* a heap */
    size_t loose_count, loose_capacity;
    struct delayed_run **runs; /* a heap */
    size_t run_count, run_capacity;
    uint64_t in_runs;
    size_t recurring;                 /* of the loose messages. They come last in the heap, and join no run. */
    struct map_str loose_keys;        /* the loose messages that have a key */
    struct paged_keys *run_keys;      /* The number of a key is its message's serial number, and the value its position in a run. */
    uint64_t released, among_retries; /* See delayed_count_outside(). */
    uint64_t routed;                  /* See delayed_count_routed(). */

    /* schedule_update() derives these. */
    struct due_key next;
    struct schedule_heap *heap; /* NULL if it holds no messages */
    size_t heap_index;
    bool is_sealable;
};

/* Returns NULL if there is none. */
struct schedule *schedule_find(const struct queue_machine *m, struct slice vhost, struct slice exchange, uint64_t owner);
/* Call it after every change of a schedule. It frees one that is no longer needed. */
void schedule_update(struct queue_machine *m, struct schedule *s);
/* These remove a message and its key, and hand the message to the caller. `index` is in the heap of loose messages, or of runs. */
struct pending_message *schedule_take_loose(struct queue_machine *m, struct schedule *s, size_t index);
struct pending_message *schedule_take_from_run(struct queue_machine *m, struct schedule *s, size_t index, uint32_t position);
/* Returns whether a prepared transaction cancels the message. */
bool delayed_is_locked(const struct queue_machine *m, uint64_t serial);

#endif
