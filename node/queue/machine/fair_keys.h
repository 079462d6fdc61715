/* The bounds of `fair-key`, and the keys with the largest backlogs. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_FAIR_KEYS_H
#define WARREN_NODE_QUEUE_FAIR_KEYS_H

#include "base/slice.h"

struct queue_machine;

/* All replicas must agree on these. */
enum {
    FAIR_DROPS_PER_ENTRY = 4096, /* by drop-head, besides one for each arrival; later entries drop the rest */
    FAIR_KEYS_MAX = 16384,       /* keys of a queue that have a lane of their own; each priority counts */
    FAIR_SHARED_LANES = 1024,    /* of a priority, for all further keys */
    FAIR_NAME_MAX = 64,          /* bytes of a key that are kept for display */
    FAIR_TURNS_PER_UNACKED = 16, /* deliveries by which each unacknowledged message postpones its key's turn */
    FAIR_LOOKAHEAD = 64,         /* messages of a lane among which one of a free message group is looked for */
};

enum fair_kind {
    FAIR_KIND_KEY,
    FAIR_KIND_NO_KEY,  /* messages without the header */
    FAIR_KIND_EARLIER, /* messages that were queued before the setting took effect */
    FAIR_KIND_SHARED,  /* keys beyond FAIR_KEYS_MAX; the name is that of the latest arrival */
};

struct fair_backlog {
    enum fair_kind kind;
    struct slice name; /* borrowed until the next entry is applied */
    uint8_t priority;
    uint64_t ready, ready_bytes, unacked;
};

enum { FAIR_BACKLOGS_LISTED = 10 };

struct fair_backlogs {
    size_t lanes, count;
    struct fair_backlog largest[FAIR_BACKLOGS_LISTED]; /* by ready messages, descending */
};

/* Fills `backlogs`. Returns false if the queue does not exist or has no `fair-key`. */
bool queue_machine_fair_backlogs(const struct queue_machine *m, uint64_t queue, struct fair_backlogs *backlogs);

#endif
