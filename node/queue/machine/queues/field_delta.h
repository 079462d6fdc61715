/* Encodes a row of numbers by its differences from the previous row: a mask of the fields that have changed, and then the
 * difference of each, all as varints. Manifests store spans and messages in this format. Pure. */
#ifndef WARREN_NODE_QUEUE_FIELD_DELTA_H
#define WARREN_NODE_QUEUE_FIELD_DELTA_H

#include "base/buf.h"
#include "base/reader.h"

/* Appends `fields`, and makes them the `previous` row. `count` is below 64. */
static inline void field_delta_encode(struct buf *b, uint64_t *previous, const uint64_t *fields, unsigned count)
{
    uint64_t changed = 0;
    for (unsigned i = 0; i < count; i++) changed |= (uint64_t)(fields[i] != previous[i]) << i;
    buf_put_varint(b, changed);
    for (unsigned i = 0; changed >> i; i++) {
        uint64_t difference = fields[i] - previous[i];
        if (difference) buf_put_varint(b, difference << 1 ^ -(difference >> 63)); /* zigzag encoding */
        previous[i] = fields[i];
    }
}

/* Turns the previous row in `fields` into the next one. Fails the reader if the mask names too many fields. */
static inline void field_delta_decode(struct reader *r, uint64_t *fields, unsigned count)
{
    uint64_t changed = reader_varint(r);
    if (changed >> count) reader_fail(r);
    for (unsigned i = 0; !r->failed && changed >> i; i++) {
        uint64_t zigzag = changed >> i & 1 ? reader_varint(r) : 0;
        fields[i] += zigzag >> 1 ^ -(zigzag & 1);
    }
}

#endif
