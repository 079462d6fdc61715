/* Conversion between STOMP headers and the stored properties of a message. Pure; any thread. */
#ifndef WARREN_NODE_STOMP_HEADERS_H
#define WARREN_NODE_STOMP_HEADERS_H

#include "node/formats/message/properties.h"
#include "node/protocols/stomp/frame.h"

/* Fills `p` from the headers of a SEND. It borrows from the frame and from `table`, which is cleared first. Returns
 * NULL, or a constant text that says what is wrong with the header *invalid. */
const char *stomp_headers_read(const struct stomp_frame *f, struct amqp_properties *p, struct buf *table,
                               struct slice *invalid);

/* Appends stored properties as the headers of a MESSAGE. Unless `counter` is NULL, a header with that name and the
 * value `count` replaces the message's own. */
void stomp_headers_put(struct buf *out, struct slice stored, const char *counter, uint64_t count);

#endif
