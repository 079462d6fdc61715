/* The headers of a parked message (docs/use/parked-messages.md).
 *
 * A client can send any of them, so none may decide where a message goes if the client could not send it there itself.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_FORMATS_MESSAGE_PARKED_H
#define WARREN_NODE_FORMATS_MESSAGE_PARKED_H

#include "node/formats/message/table.h"

/* The values are stored in lanes. */
enum parked_reason {
    PARKED_UNROUTABLE,
    PARKED_CYCLE,
    PARKED_DELIVERY_LIMIT,
    PARKED_ABANDONED,
    PARKED_REJECTED,
    PARKED_NO_EXCHANGE,
    PARKED_REASONS
};

/* The values of x-parked-resume. */
#define PARKED_RESUME_ROUTE "route" /* The message is routed by its own exchange and routing keys. */
#define PARKED_RESUME_QUEUE "queue" /* It returns to its source queue. */

/* The text of each header, which is empty if the header is missing. */
struct parked_headers {
    struct slice reason, origin, destination, resume;
};

/* Returns the value of x-parked-reason. */
const char *parked_reason_name(enum parked_reason reason);

/* Returns the headers that the field table `headers` has, and borrows from it. */
struct parked_headers parked_headers_read(struct slice headers);

/* Returns true if the field table `headers` is that of a dead letter that was parked on its way to its exchange. */
bool parked_is_dead_letter(struct slice headers);

/* Appends the field table `headers` to `table`, with `parked` in place of those four headers. If `parked` is NULL,
 * leaves out all headers that begin with "x-parked-". */
void parked_headers_replace(struct buf *table, struct slice headers, const struct parked_headers *parked);

#endif
