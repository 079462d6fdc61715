#include "base/mem.h"

#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"

enum { KEPT = 64 << 20, PAGE = 4096 /* bytes */ };

/* glibc moves a block that was mapped by mapping it elsewhere, which takes no time. Left to itself it raises the size from
 * which on it maps to 32 MiB, and copying that many bytes holds up a loop for 20 ms. */
void mem_setup(void)
{
    mallopt(M_MMAP_THRESHOLD, MEM_MAPPED_FROM);
    mallopt(M_TRIM_THRESHOLD, KEPT); /* said once, the other one is not adapted any more */
}

void mem_give_back(void)
{
    malloc_trim(0);
}

/* malloc_trim() leaves the free top of a thread's arena alone. glibc shrinks that only when a block of at least 64 KiB is
 * freed and the top exceeds the trim threshold. */
void mem_trim_own_arena(void)
{
    mallopt(M_TRIM_THRESHOLD, 0);
    void *volatile block = malloc(128 << 10);
    free(block);
    mallopt(M_TRIM_THRESHOLD, KEPT);
}

static void advise(void *pointer, size_t size, int advice)
{
    uintptr_t from = (uintptr_t)pointer & ~(uintptr_t)(PAGE - 1);
    madvise((void *)from, (uintptr_t)pointer + size - from, advice);
}

/* The system gives memory when it is first written to, 4 KiB at a time, and that takes longer than copying a large message
 * there. By 2 MiB at a time it is a quarter of it. A system that has no such pages says no, and nothing is lost. */
static void *in_large_pages(void *pointer, size_t size)
{
    if (size >= MEM_MAPPED_FROM) advise(pointer, size, MADV_HUGEPAGE);
    return pointer;
}

void mem_in_small_pages(void *pointer, size_t size)
{
    advise(pointer, size, MADV_NOHUGEPAGE);
}

void mem_discard(void *pointer, size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), before = -(uintptr_t)pointer & (page - 1);
    if (size >= before + page) madvise((char *)pointer + before, (size - before) & ~(page - 1), MADV_DONTNEED);
}

void *mem_alloc(size_t size)
{
    void *pointer = malloc(size ? size : 1);
    CHECK(pointer != NULL);
    return in_large_pages(pointer, size);
}

void *mem_zalloc(size_t size)
{
    void *pointer = calloc(1, size ? size : 1);
    CHECK(pointer != NULL);
    return pointer;
}

void *mem_realloc(void *pointer, size_t size)
{
    pointer = realloc(pointer, size ? size : 1);
    CHECK(pointer != NULL);
    return in_large_pages(pointer, size);
}

void mem_free(void *pointer)
{
    free(pointer);
}

char *mem_strdup(const char *text)
{
    return mem_strndup(text, strlen(text));
}

char *mem_strndup(const char *text, size_t length)
{
    char *copy = mem_alloc(length + 1);
    memcpy(copy, text, length);
    copy[length] = '\0';
    return copy;
}

void *mem_grow(void *items, size_t *capacity, size_t count, size_t item_size)
{
    if (count <= *capacity) return items;
    size_t wanted = *capacity ? *capacity : 8;
    while (wanted < count) wanted *= 2;
    *capacity = wanted;
    return mem_realloc(items, wanted * item_size);
}

char *mem_slice_dup(struct slice text)
{
    return mem_strndup(text.size ? (const char *)text.data : "", text.size);
}
