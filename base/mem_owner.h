/* Counts allocated memory by its owner (docs/internals/decisions/0063-memory-account.md).
 *
 * While a thread has a current owner, every block that it gets from base/mem.h is charged to that owner until it is freed.
 * Such a block is aligned to 8 bytes only, and must not be passed to free().
 *
 * Thread: any thread may free a block or read a count. A fiber must not pause while there is a current owner. */
#ifndef WARREN_BASE_MEM_OWNER_H
#define WARREN_BASE_MEM_OWNER_H

#include <stdatomic.h>
#include <stddef.h>

struct mem_owner {
    atomic_size_t count;   /* its bytes, and one more until it is released */
    struct mem_owner *sum; /* NULL, or an owner that is charged for the same blocks */
};

/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): Containers allocate without knowing for whom. */
extern _Thread_local struct mem_owner *mem_owner_current;

/* Returns a zeroed struct of `size` bytes that begins with a struct mem_owner. Release `sum`, which may be NULL, after it. */
void *mem_owner_create(size_t size, struct mem_owner *sum);
/* Frees the owner once its last block is freed. It must not become the current owner again. */
void mem_owner_release(struct mem_owner *owner);
/* Returns NULL if the block has no owner. `block` must be NULL, or what base/mem.h has returned. */
struct mem_owner *mem_owner_of(const void *block);
/* Moves a block to the current owner. Does nothing for NULL, or if either owner is missing. No other thread may free it. */
void mem_owner_adopt(const void *block);

/* Returns the size of the owner's blocks, with the allocator's overhead. */
static inline size_t mem_owner_bytes(const struct mem_owner *owner)
{
    return atomic_load_explicit(&owner->count, memory_order_relaxed) - 1;
}

/* Sets the current owner, which may be NULL, and returns the previous one. */
static inline struct mem_owner *mem_owner_switch(struct mem_owner *owner)
{
    struct mem_owner *previous = mem_owner_current;
    mem_owner_current = owner;
    return previous;
}

/* The same for the owner of a block, but only while there is a current owner. */
static inline struct mem_owner *mem_owner_switch_like(const void *block)
{
    return mem_owner_current ? mem_owner_switch(mem_owner_of(block)) : NULL;
}

#endif
