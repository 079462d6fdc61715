/* The page with which a queue's leader answers a browser (docs/internals/formats/mail.md). Pure; any thread.
 *
 *     le64 next position | (varint redelivered | varint delivery count | counted content) ... */
#ifndef WARREN_NODE_PROTOCOL_BROWSE_PAGE_H
#define WARREN_NODE_PROTOCOL_BROWSE_PAGE_H

#include <stdint.h>

#define BROWSE_END UINT64_MAX /* the next position of the last page */

enum {
    BROWSE_PAGE_BYTES = 128 << 10, /* A page ends with the message that reaches this size, ... */
    BROWSE_PAGE_MESSAGES = 256,    /* ... or with so many. */
};

#endif
