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
        struct mem_owner *queue = mem_owner_switch_like(port);
        chunk = chunk_create(UNACKED_CHUNK);
        if (!port->chunks.count) port->oldest_chunk = dseq / UNACKED_CHUNK;
        map_u64_set(&port->chunks, dseq / UNACKED_CHUNK, chunk);
        mem_owner_switch(queue);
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

static struct unacked_chunk *search_all_chunks(const struct machine_port *port, uint64_t *id, uint64_t last_id)
{
    struct unacked_chunk *first = NULL;
    size_t cursor = 0;
    uint64_t key = 0;
    for (struct unacked_chunk *chunk; (chunk = map_u64_next(&port->chunks, &cursor, &key));) {
        if (key < *id || key > last_id) continue;
        first = chunk;
        last_id = key;
    }
    if (first) *id = last_id;
    return first;
}

struct unacked_chunk *unacked_chunk_seek(const struct machine_port *port, uint64_t *id, uint64_t last_id)
{
    for (uint64_t at = *id; port->chunks.count && at <= last_id; at++) {
        if (at - *id > port->chunks.capacity) return search_all_chunks(port, id, last_id);
        struct unacked_chunk *chunk = map_u64_get(&port->chunks, at);
        if (!chunk) continue;
        *id = at;
        return chunk;
    }
    return NULL;
}

struct unacked_item *unacked_next(struct machine_port *port, uint64_t *dseq)
{
    uint64_t at = *dseq + 1;
    if (at < port->oldest_chunk * UNACKED_CHUNK) at = port->oldest_chunk * UNACKED_CHUNK;
    while (at < port->next_dseq) {
        uint64_t id = at / UNACKED_CHUNK;
        struct unacked_chunk *chunk = unacked_chunk_seek(port, &id, (port->next_dseq - 1) / UNACKED_CHUNK);
        if (!chunk) break;
        if (at < id * UNACKED_CHUNK) at = id * UNACKED_CHUNK;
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
        unacked_chunk_seek(port, &port->oldest_chunk, UINT64_MAX);
    } else if (chunk->live <= chunk->capacity / SPARSE_PART && id < port->next_dseq / UNACKED_CHUNK) {
        struct mem_owner *queue = mem_owner_switch_like(port);
        map_u64_set(&port->chunks, id, copy_live_items(chunk));
        mem_owner_switch(queue);
        mem_free(chunk);
    }
}
