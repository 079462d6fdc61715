/* Memory that cannot be refused.
 *
 * Small control structures come from here: running out of memory for them stops the node (the other nodes carry on), so
 * callers have no error path. Big and client-controlled memory is bounded by named limits before it is asked for.
 * docs/internals/decisions/0001-allocation.md says why. Any thread. */
#ifndef WARREN_BASE_MEM_H
#define WARREN_BASE_MEM_H

#include "base/slice.h"
#include <stddef.h>

/* A block of so many bytes has pages of its own: it grows without being copied, and the system has it back when it is freed. */
enum { MEM_MAPPED_FROM = 8 << 20 };

void mem_setup(void); /* once, before the first of them in a program that serves: a large array grows without being copied */
void mem_give_back(void); /* what was freed goes back to the system; takes milliseconds when it is much */
/* Also returns the free memory that the allocator keeps for the calling thread's next burst. */
void mem_trim_own_arena(void);
void *mem_alloc(size_t size);                  /* uninitialised */
void *mem_zalloc(size_t size);                 /* zeroed */
void *mem_realloc(void *pointer, size_t size); /* as realloc */
void mem_free(void *pointer);                  /* NULL is fine */
char *mem_strdup(const char *text);
char *mem_strndup(const char *text, size_t length);
char *mem_slice_dup(struct slice text); /* as a C string */

/* For a block of MEM_MAPPED_FROM bytes or more that was not written to yet. Each first write to a page then takes less time, all of
 * them together more, and so does mem_free(). */
void mem_in_small_pages(void *pointer, size_t size);
/* The system gets back the pages that lie wholly within these bytes of a block; what they held is lost. */
void mem_discard(void *pointer, size_t size);

/* Makes room for `count` items in a growing array: doubles `*capacity` until it holds them. Returns the (moved)
 * array. */
void *mem_grow(void *items, size_t *capacity, size_t count, size_t item_size);

#endif
