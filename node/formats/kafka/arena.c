#include <stdarg.h>
#include <stdio.h>

#include "base/check.h"
#include "base/mem.h"
#include "node/formats/kafka/types.h"

enum { BLOCK_BYTES = 960, ALIGNMENT = _Alignof(max_align_t) };

struct kafka_arena_block {
    struct kafka_arena_block *previous;
    size_t used, capacity;
    _Alignas(ALIGNMENT) uint8_t data[];
};

void *kafka_arena_alloc(struct kafka_arena *arena, size_t count, size_t item_size)
{
    CHECK(!item_size || count <= PTRDIFF_MAX / item_size);
    size_t size = (count * item_size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    struct kafka_arena_block *block = arena->last;
    if (!block || block->capacity - block->used < size) {
        size_t capacity = size > BLOCK_BYTES ? size : BLOCK_BYTES;
        block = mem_alloc(sizeof *block + capacity);
        *block = (struct kafka_arena_block){.previous = arena->last, .capacity = capacity};
        arena->last = block;
    }
    void *items = block->data + block->used;
    block->used += size;
    arena->size += size;
    return memset(items, 0, size);
}

struct slice kafka_arena_copy(struct kafka_arena *arena, struct slice bytes)
{
    if (bytes.data) bytes.data = memcpy(kafka_arena_alloc(arena, bytes.size, 1), bytes.data, bytes.size);
    return bytes;
}

struct slice kafka_arena_printf(struct kafka_arena *arena, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    CHECK(length >= 0);
    char *text = kafka_arena_alloc(arena, (size_t)length + 1, 1);
    va_start(arguments, format);
    vsnprintf(text, (size_t)length + 1, format, arguments);
    va_end(arguments);
    return slice_of(text, (size_t)length);
}

void kafka_arena_close(struct kafka_arena *arena)
{
    while (arena->last) {
        struct kafka_arena_block *block = arena->last;
        arena->last = block->previous;
        mem_free(block);
    }
    arena->size = 0;
}
