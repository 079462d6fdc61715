/* Turns a large buffer into a blob without a copy. Any thread. */
#ifndef WARREN_BASE_BUF_TO_BLOB_H
#define WARREN_BASE_BUF_TO_BLOB_H

#include "base/blob.h"
#include "base/buf.h"
#include "base/mem.h"

/* Moves the memory of `b`, which is then closed, to a new blob. Returns the bytes from `start` on, with one reference.
 * The blob's header overwrites the first bytes, so `start` must be at least its size. */
static inline struct part buf_to_blob(struct buf *b, size_t start)
{
    CHECK(start >= sizeof(struct blob));
    CHECK(start <= b->size);
    CHECK(b->size <= UINT32_MAX);
    struct blob *blob = mem_realloc(b->data, b->size);
    atomic_init(&blob->references, 1);
    atomic_init(&blob->id, 0);
    blob->size = (uint32_t)(b->size - sizeof *blob);
    struct part rest = {blob, (uint32_t)(start - sizeof *blob), (uint32_t)(b->size - start)};
    *b = (struct buf){0};
    return rest;
}

#endif
