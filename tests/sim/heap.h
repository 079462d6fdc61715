/* Measures what the code under test has allocated. */
#ifndef WARREN_TESTS_SIM_HEAP_H
#define WARREN_TESTS_SIM_HEAP_H

#include <malloc.h>

#include "tests/sim/disk.h"

/* NOLINTNEXTLINE(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): A sanitizer replaces the allocator. */
size_t __sanitizer_get_current_allocated_bytes(void) __attribute__((weak));

/* Returns the bytes in use, without the simulated disks. The allocator knows nothing of the budgets, so it also sees memory
 * that the broker has forgotten to charge. */
static inline size_t heap_used_bytes(void)
{
    if (__sanitizer_get_current_allocated_bytes) return __sanitizer_get_current_allocated_bytes() - disk_heap_bytes();
    struct mallinfo2 heap = mallinfo2();
    return heap.uordblks + heap.hblkhd - disk_heap_bytes();
}

#endif
