/* The state machine cannot read stored messages. The leader therefore searches them for the selectors of consumers, and
 * proposes what it finds as COMMAND_SELECT. Whether a message matches never changes, so a late or repeated command is
 * harmless. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_SELECTOR_SCAN_H
#define WARREN_NODE_QUEUE_SELECTOR_SCAN_H

#include "node/queue/machine/browse.h"
#include "node/queue/machine/command.h"
#include "router/selector.h"

enum {
    SELECTOR_SCAN_MESSAGES = 2048, /* A scan ends with the index page that reaches this number. */
    SELECTOR_SCAN_WORK = 1 << 21,  /* in the units of selector_work() */
};

/* All messages of one priority, in any state, with numbers from `first` up to but not including `end`. */
struct selector_scan {
    uint64_t queue, first, end;
    uint8_t level;
    struct browsed_list list; /* The caller frees its items. */
};

/* Returns whether a selector waits for a scan. */
bool queue_machine_wants_scan(const struct queue_machine *m);
/* Returns a counter that changes with each COMMAND_SELECT that is applied. */
uint64_t queue_machine_scans_applied(const struct queue_machine *m);

/* Lists the next messages for the selector whose turn it is. There must be one. The contents are borrowed. */
void queue_machine_begin_scan(struct queue_machine *m, struct selector_scan *scan);
/* Writes commands for the selectors that wait for these messages, as far as SELECTOR_SCAN_WORK allows. The scan ends at the
 * first message whose `bytes` the caller has not set. Returns false if it has written nothing. */
bool queue_machine_finish_scan(struct queue_machine *m, const struct selector_scan *scan, struct chunk_writer *w);

#endif
