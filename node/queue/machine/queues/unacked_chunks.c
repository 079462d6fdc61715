#include "node/queue/machine/queues/unacked_chunks.h"

enum { SPARSE_PART = 8 }; /* A chunk shrinks when at most one of so many items is in use. */

static struct unacked_chunk *chunk_create(uint32_t capacity)
{
    struct unacked_chunk *chunk = mem_zalloc(sizeof *chunk + (capacity * sizeof *chunk->items));
    chunk->capacity = capacity;
    return chunk;
}

static struct unacked_chunk *chunk_of(struct machine_port *port, uint64_t dseq)
{
    return map_u64_get(&port->chunks, dseq / UNACKED_CHUNK);
}

struct unacked_item *unacked_add(struct machine_port *port, uint64_t dseq)
{
    struct unacked_chunk *chunk = chunk_of(port, dseq);
    if (!chunk) {
        chunk = chunk_create(UNACKED_CHUNK);
        if (!port->chunks.count) port->oldest_chunk = dseq / UNACKED_CHUNK;
        map_u64_set(&port->chunks, dseq / UNACKED_CHUNK, chunk);
    }
    CHECK(!chunk->omitted);
    chunk->live++;
    return &chunk->items[dseq % UNACKED_CHUNK];
}

struct unacked_item *unacked_at(struct machine_port *port, uint64_t dseq)
{
    struct unacked_chunk *chunk = chunk_of(port, dseq);
    return chunk ? unacked_chunk_find(chunk, dseq) : NULL;
}

struct unacked_item *unacked_next(struct machine_port *port, uint64_t *dseq)
{
    uint64_t at = *dseq + 1;
    if (at < port->oldest_chunk * UNACKED_CHUNK) at = port->oldest_chunk * UNACKED_CHUNK;
    while (port->chunks.count && at < port->next_dseq) {
        struct unacked_chunk *chunk = chunk_of(port, at);
        if (!chunk) {
            at = ((at / UNACKED_CHUNK) + 1) * UNACKED_CHUNK;
            continue;
        }
        struct unacked_item *item = unacked_chunk_find(chunk, at);
        *dseq = at++;
        if (item) return item;
    }
    return NULL;
}

static struct unacked_chunk *copy_live_items(struct unacked_chunk *chunk)
{
    struct unacked_chunk *copy = chunk_create(chunk->live);
    for (unsigned i = 0; i < UNACKED_CHUNK; i++) {
        const struct unacked_item *item = unacked_chunk_find(chunk, i);
        if (!item) {
            copy->omitted |= (uint64_t)1 << i;
            continue;
        }
        CHECK(copy->live < copy->capacity);
        copy->items[copy->live++] = *item;
    }
    CHECK(copy->live == chunk->live);
    return copy;
}

void unacked_chunk_trim(struct machine_port *port, uint64_t id)
{
    struct unacked_chunk *chunk = map_u64_get(&port->chunks, id);
    CHECK(chunk);
    if (!chunk->live) {
        mem_free(map_u64_remove(&port->chunks, id));
        while (port->chunks.count && !map_u64_get(&port->chunks, port->oldest_chunk)) port->oldest_chunk++;
    } else if (chunk->live <= chunk->capacity / SPARSE_PART && id < port->next_dseq / UNACKED_CHUNK) {
        map_u64_set(&port->chunks, id, copy_live_items(chunk));
        mem_free(chunk);
    }
}
