#include "replication/link/pieces.h"

void link_piece_first(struct buf *head, uint8_t slot, uint8_t type, uint32_t size)
{
    buf_put_u8(head, slot);
    buf_put_u8(head, type);
    buf_put_le32(head, size);
}

void link_piece_next(struct buf *head, uint8_t slot)
{
    buf_put_u8(head, slot);
}

void link_join_close(struct link_join *j)
{
    for (unsigned i = 0; i < LINK_SLOTS; i++) blob_unref(j->slots[i].blob);
    *j = (struct link_join){0};
}

/* The memory of the whole frame is asked for at once; the system gives it as bytes come. */
static bool begin(struct link_join *j, uint8_t slot, struct slice head)
{
    struct link_joined *f = &j->slots[slot];
    uint32_t size;
    uint8_t type = head.data[1];
    memcpy(&size, head.data + 2, sizeof size);
    if (f->blob || type >= LINK_OWN_TYPES || size > (slot ? LINK_LARGE_MAX : LINK_HUGE_MAX)) return false;
    *f = (struct link_joined){.blob = bulk_memory_take(j->memory, size), .type = type};
    return true;
}

bool link_join_place(struct link_join *j, uint8_t frame_type, struct slice bytes, uint32_t size,
                     struct link_place *place)
{
    uint8_t head = frame_type == LINK_FIRST ? LINK_FIRST_HEAD : LINK_NEXT_HEAD;
    if (size <= head || bytes.size < head || bytes.data[0] >= LINK_SLOTS) return false;
    uint8_t slot = bytes.data[0];
    struct link_joined *f = &j->slots[slot];
    if (frame_type == LINK_FIRST && !begin(j, slot, bytes)) return false;
    if (!f->blob || size - head > f->blob->size - f->filled) return false;
    *place = (struct link_place){slot, head, f->blob->data + f->filled};
    return true;
}

bool link_join_add(struct link_join *j, uint8_t slot, uint32_t size, struct link_joined *whole)
{
    struct link_joined *f = &j->slots[slot];
    CHECK(f->blob && size <= f->blob->size - f->filled);
    f->filled += size;
    if (f->filled < f->blob->size) return false;
    *whole = *f;
    *f = (struct link_joined){0};
    return true;
}
