#include "node/queue/machine/effect.h"

#include "base/mem.h"
#include "base/mem_owner.h"

/* Every Raft group would otherwise keep the memory of its widest entry. */
enum { KEPT_CAPACITY_MAX = 8192 };

void effects_init(struct effects *e)
{
    *e = (struct effects){0};
}

void effects_clear(struct effects *e)
{
    for (size_t i = 0; i < e->blob_count; i++) blob_unref(e->blobs[i]);
    e->count = e->blob_count = 0;
    if (e->capacity <= KEPT_CAPACITY_MAX) return;
    mem_free(e->items);
    e->items = NULL;
    e->capacity = 0;
}

void effects_close(struct effects *e)
{
    effects_clear(e);
    mem_free(e->items);
    mem_free(e->blobs);
    effects_init(e);
}

/* The arrays belong to the leader, not to the queue that happens to fill them. */
__attribute__((cold)) static void *grow(void *items, size_t *capacity, size_t item_size)
{
    struct mem_owner *owner = mem_owner_switch(NULL);
    items = mem_grow(items, capacity, *capacity + 1, item_size);
    mem_owner_switch(owner);
    return items;
}

struct effect *effects_add(struct effects *e, uint8_t type, uint64_t port)
{
    if (e->count == e->capacity) e->items = grow(e->items, &e->capacity, sizeof *e->items);
    struct effect *item = &e->items[e->count++];
    *item = (struct effect){.type = type, .port = port};
    return item;
}

/* Neighbours mostly share a chunk: looking at the last one catches nearly all repeats. */
void effects_hold(struct effects *e, struct blob *blob)
{
    if (e->blob_count && e->blobs[e->blob_count - 1] == blob) return;
    if (e->blob_count == e->blob_capacity) e->blobs = grow(e->blobs, &e->blob_capacity, sizeof *e->blobs);
    e->blobs[e->blob_count++] = blob_ref(blob);
}

struct slice effects_text(struct effects *e, struct slice text)
{
    struct mem_owner *owner = mem_owner_switch(NULL);
    struct blob *blob = blob_copy(text.data, text.size);
    mem_owner_switch(owner);
    effects_hold(e, blob);
    blob_unref(blob);
    return slice_of(blob->data, blob->size);
}
