#include "replication/sys/bulk_memory.h"

#include "base/mem.h"

struct blob *bulk_memory_take(struct bulk_memory *m, size_t size)
{
    struct blob *b = blob_create(size);
    if (!m || size < MEM_MAPPED_FROM || !foreground_is_active(m->foreground)) return b;
    mem_in_small_pages(b, sizeof *b + size);
    m->kept = mem_grow(m->kept, &m->capacity, m->count + 1, sizeof(struct blob *));
    m->kept[m->count++] = blob_ref(b);
    return b;
}

/* One that nobody else holds; NULL: there is none. */
static struct blob *take_unused(struct bulk_memory *m)
{
    for (size_t i = 0; i < m->count; i++) {
        struct blob *b = m->kept[i];
        if (atomic_load_explicit(&b->references, memory_order_acquire) > 1) continue;
        m->kept[i] = m->kept[--m->count];
        return b;
    }
    return NULL;
}

void bulk_memory_turn(struct bulk_memory *m, uint64_t now_ms)
{
    if (!m->going) m->going = take_unused(m);
    if (!m->going || now_ms <= m->step_ms) return;
    m->step_ms = now_ms;
    struct blob *b = m->going;
    if (b->size > BULK_MEMORY_STEP) {
        b->size -= BULK_MEMORY_STEP;
        mem_discard(b->data + b->size, BULK_MEMORY_STEP);
        return;
    }
    blob_unref(b);
    m->going = take_unused(m);
}

uint64_t bulk_memory_deadline_ms(const struct bulk_memory *m)
{
    return m->going ? m->step_ms + 1 : UINT64_MAX;
}

void bulk_memory_close(struct bulk_memory *m)
{
    blob_unref(m->going);
    for (size_t i = 0; i < m->count; i++) blob_unref(m->kept[i]);
    mem_free(m->kept);
    *m = (struct bulk_memory){0};
}
