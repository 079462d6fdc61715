/* Decides when a federated queue takes messages from an upstream, and how many.
 *
 * The link consumes while the queue is empty and its consumers can take more than the link has on the way to them. It
 * therefore works in batches when the consumers are the bottleneck. A batch is as large as they can work off in about
 * DEMAND_BATCH_MS, and the rest stays at the upstream for other workers.
 *
 * Pure. Thread: its link's. A zeroed struct is a queue without demand. */
#ifndef WARREN_NODE_LINKS_FEDERATION_DEMAND_H
#define WARREN_NODE_LINKS_FEDERATION_DEMAND_H

#include <stdbool.h>
#include <stdint.h>

enum {
    DEMAND_STARVED_MS = 50,        /* If demand returns sooner after a batch, the next one is twice as large. */
    DEMAND_BATCH_MS = 200,         /* If it returns later, the next one is smaller in proportion. */
    DEMAND_REPORT_MS = 100,        /* A confirmed message that no report shows after this time was not enqueued. */
    DEMAND_UNSELECTED_MAX = 10000, /* With fewer ready messages, a queue counts as empty if a selector is idle. */
};
#define DEMAND_UNLIMITED UINT32_MAX

/* The state of the queue at one replica, which can be some milliseconds behind the confirms. */
struct demand_report {
    uint32_t capacity;  /* messages that the consumers can take at once; 0 unless the queue counts as empty */
    uint32_t enqueued;  /* counts all messages, and wraps around */
    uint16_t max_batch; /* A larger batch could overflow the queue's max-length; 0: no limit. */
};

struct demand {
    struct demand_report report;
    uint32_t unreported;    /* messages that the link has forwarded, and that the report does not show yet */
    uint32_t window;        /* of the last batch */
    uint64_t taken;         /* messages of that batch */
    uint64_t idle_since_ms; /* when its last message was confirmed; 0: some are on the way */
};

void demand_reported(struct demand *d, struct demand_report report);
void demand_forwarded(struct demand *d);
/* Call at each turn. `idle`: no message is on the way, and no cancelled consumer can bring any. */
void demand_turn(struct demand *d, bool idle, uint64_t now_ms);
/* Returns when demand_turn() has more to do, or UINT64_MAX. */
uint64_t demand_deadline_ms(const struct demand *d);

bool demand_exists(const struct demand *d);
/* Begins a batch, and returns the prefetch for it. `prefetch_max` is the upstream's prefetch-count; 0: no limit. */
uint16_t demand_begin_batch(struct demand *d, uint16_t prefetch_max, uint64_t now_ms);

#endif
