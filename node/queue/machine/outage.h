/* What has to wait because all replicas of a Raft group were down (docs/internals/decisions/0024-two-clocks.md).
 *
 * Thread: the machine's. The functions change nothing. */
#ifndef WARREN_NODE_QUEUE_OUTAGE_H
#define WARREN_NODE_QUEUE_OUTAGE_H

#include <stdbool.h>
#include <stdint.h>

struct queue_machine;

/* So long after an outage, due delayed messages wait for their non-durable exchange. */
enum { OUTAGE_DECLARATION_MS = 24 * 3600 * 1000 };

/* Returns true during that time. */
bool queue_machine_awaits_declarations(const struct queue_machine *m);
/* Returns whether downtime that is not confirmed yet would expire a retained message (retained_scan.h). */
bool queue_machine_doubts_retained(const struct queue_machine *m, uint64_t serial, uint64_t expires_ms);
/* Returns whether the page with the ready message at `place` (move.h) may have messages that such downtime would expire,
 * or expired ones that are about to be removed. Browsers and moves wait meanwhile. It reads nothing from the disk. */
bool queue_machine_doubts_page(const struct queue_machine *m, uint64_t queue, uint64_t place);

#endif
