/* Bytes that are appended at one end and taken from the other, without moving the rest each time. */
#ifndef WARREN_BASE_FIFO_H
#define WARREN_BASE_FIFO_H

#include "base/buf.h"

/* Append to `bytes`, and take by raising `taken`. A zeroed struct is empty; buf_close() on `bytes` frees it. */
struct fifo {
    struct buf bytes;
    size_t taken;
};

/* Returns the bytes that have not been taken. */
static inline struct slice fifo_rest(const struct fifo *fifo)
{
    return fifo->taken ? slice_of(fifo->bytes.data + fifo->taken, fifo->bytes.size - fifo->taken)
                       : buf_slice(&fifo->bytes);
}

/* Drops the taken bytes once they are at least half of all. This invalidates slices of the rest. */
static inline void fifo_compact(struct fifo *fifo)
{
    if (!fifo->taken || fifo->taken < fifo->bytes.size / 2) return;
    buf_consume(&fifo->bytes, fifo->taken);
    fifo->taken = 0;
}

#endif
