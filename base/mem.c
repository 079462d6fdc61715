#include "base/mem.h"

#include <malloc.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mem_owner.h"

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

/* --- Owners --- */

/* malloc() aligns to 16 bytes. A block with an owner begins after a tag of 8, so its address tells that it has one. The tag is
 * the owner's address, whose low bits count the units that malloc() added. Leaving those out makes the counts repeatable. */
enum { TAG_BYTES = 8, UNIT = 16, SLACK_MASK = UNIT - 1, MALLOC_OVERHEAD = 8 };
#if defined(__SANITIZE_ADDRESS__)
enum { REQUEST_MIN = 1 };
#else
enum { REQUEST_MIN = UNIT }; /* A preloaded allocator may align smaller blocks to 8 bytes only. */
#endif

/* NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables) */
_Thread_local struct mem_owner *mem_owner_current;

static size_t request_for(size_t size)
{
    return size < REQUEST_MIN ? REQUEST_MIN : size;
}

static uint64_t *tag_of(const void *block)
{
    return (uintptr_t)block & TAG_BYTES ? (uint64_t *)block - 1 : NULL;
}

static size_t units_for(size_t size)
{
    return (size + MALLOC_OVERHEAD + UNIT - 1) / UNIT;
}

static size_t charged_bytes(uint64_t *tag)
{
    return (units_for(malloc_usable_size(tag)) - (*tag & SLACK_MASK)) * UNIT;
}

static void add_bytes(struct mem_owner *owner, size_t bytes)
{
    for (; owner; owner = owner->sum) atomic_fetch_add_explicit(&owner->count, bytes, memory_order_relaxed);
}

static void subtract(struct mem_owner *owner, size_t count)
{
    if (atomic_fetch_sub_explicit(&owner->count, count, memory_order_acq_rel) == count) free(owner);
}

static void subtract_bytes(struct mem_owner *owner, size_t bytes)
{
    struct mem_owner *sum = owner->sum;
    subtract(owner, bytes);
    if (sum) subtract(sum, bytes);
}

/* `size` includes the tag. */
static void *tag_block(uint64_t *tag, size_t size, struct mem_owner *owner)
{
    CHECK(tag != NULL);
    size_t units = units_for(malloc_usable_size(tag)), slack = units - units_for(size);
    if (slack > SLACK_MASK) slack = SLACK_MASK;
    *tag = (uintptr_t)owner | slack;
    add_bytes(owner, (units - slack) * UNIT);
    return tag + 1;
}

void *mem_owner_create(size_t size, struct mem_owner *sum)
{
    struct mem_owner *owner = calloc(1, size);
    CHECK(owner != NULL);
    CHECK(!((uintptr_t)owner & SLACK_MASK));
    CHECK(!sum || !sum->sum);
    atomic_init(&owner->count, 1);
    owner->sum = sum;
    return owner;
}

void mem_owner_release(struct mem_owner *owner)
{
    CHECK(owner != mem_owner_current);
    subtract(owner, 1);
}

struct mem_owner *mem_owner_of(const void *block)
{
    return tag_of(block) ? (struct mem_owner *)(uintptr_t)(*tag_of(block) & ~(uint64_t)SLACK_MASK) : NULL;
}

void mem_owner_adopt(const void *block)
{
    struct mem_owner *former = mem_owner_of(block);
    if (!former || !mem_owner_current || former == mem_owner_current) return;
    uint64_t *tag = tag_of(block);
    size_t bytes = charged_bytes(tag);
    *tag = (uintptr_t)mem_owner_current | (*tag & SLACK_MASK);
    add_bytes(mem_owner_current, bytes);
    subtract_bytes(former, bytes);
}

/* --- Blocks --- */

static size_t with_tag(size_t size)
{
    CHECK(size <= SIZE_MAX / 2);
    return request_for(size + TAG_BYTES);
}

void *mem_alloc(size_t size)
{
    struct mem_owner *owner = mem_owner_current;
    void *pointer = owner ? tag_block(malloc(with_tag(size)), with_tag(size), owner) : malloc(request_for(size));
    CHECK(pointer != NULL);
    return in_large_pages(pointer, size);
}

void *mem_zalloc(size_t size)
{
    struct mem_owner *owner = mem_owner_current;
    void *pointer = owner ? tag_block(calloc(1, with_tag(size)), with_tag(size), owner) : calloc(1, request_for(size));
    CHECK(pointer != NULL);
    return pointer;
}

/* Of those who share a table, the one that makes it grow is charged. */
void *mem_realloc(void *pointer, size_t size)
{
    if (!pointer) return mem_alloc(size);
    struct mem_owner *former = mem_owner_of(pointer);
    if (former) {
        size_t bytes = charged_bytes(tag_of(pointer));
        pointer = tag_block(realloc(tag_of(pointer), with_tag(size)), with_tag(size), mem_owner_current ? mem_owner_current : former);
        subtract_bytes(former, bytes);
    } else {
        pointer = realloc(pointer, request_for(size));
    }
    CHECK(pointer != NULL);
    return in_large_pages(pointer, size);
}

void mem_free(void *pointer)
{
    uint64_t *tag = tag_of(pointer);
    if (tag) subtract_bytes(mem_owner_of(pointer), charged_bytes(tag));
    free(tag ? tag : pointer);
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
