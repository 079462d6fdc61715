/* Delivery reports for streams, whose readers the machine does not see. Thread: the machine's. */
#ifndef WARREN_NODE_QUEUE_DELIVERY_REPORTS_H
#define WARREN_NODE_QUEUE_DELIVERY_REPORTS_H

#include "node/queue/machine/queue_machine.h"

/* Adds an EFFECT_FORWARDED for each message from offset `first` to before `end` whose source wants to know that it was
 * read. Any replica may call this; it changes no replicated state. */
void queue_machine_report_read(struct queue_machine *m, uint64_t id, uint64_t first, uint64_t end,
                               struct effects *effects);

#endif
