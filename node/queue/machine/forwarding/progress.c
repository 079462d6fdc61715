#include "node/queue/machine/forwarding/progress.h"

#include "base/bisect.h"
#include "base/check.h"
#include "base/mem.h"

struct progress_item {
    uint64_t id;
    uint32_t messages; /* never 0 */
};

/* Returns the index at which the ID is or belongs. */
static size_t find(const struct progress_table *t, uint64_t id)
{
    return BISECT(i, 0, t->count, t->items[i].id < id);
}

static void add(struct progress_table *t, uint64_t id, uint32_t messages)
{
    size_t at = find(t, id);
    CHECK(messages);
    if (at == t->count || t->items[at].id != id) {
        t->items = mem_grow(t->items, &t->capacity, t->count + 1, sizeof *t->items);
        memmove(t->items + at + 1, t->items + at, (t->count++ - at) * sizeof *t->items);
        t->items[at] = (struct progress_item){.id = id};
    }
    t->items[at].messages += messages;
    t->total += messages;
}

void progress_note(struct progress_table *t, uint64_t id, uint32_t total_max)
{
    add(t, id, 1);
    if (t->total < total_max) return;
    size_t kept = 0;
    t->total = 0;
    for (size_t i = 0; i < t->count; i++) {
        t->items[i].messages /= 2;
        t->total += t->items[i].messages;
        if (t->items[i].messages) t->items[kept++] = t->items[i];
    }
    t->count = kept;
}

uint32_t progress_get(const struct progress_table *t, uint64_t id)
{
    size_t at = find(t, id);
    return at < t->count && t->items[at].id == id ? t->items[at].messages : 0;
}

void progress_close(struct progress_table *t)
{
    mem_free(t->items);
    *t = (struct progress_table){0};
}

void progress_encode(const struct progress_table *t, struct buf *b)
{
    buf_put_varint(b, t->count);
    for (size_t i = 0; i < t->count; i++) {
        buf_put_varint(b, t->items[i].id);
        buf_put_varint(b, t->items[i].messages);
    }
}

void progress_decode(struct progress_table *t, struct reader *r)
{
    CHECK(!t->count);
    for (uint64_t left = reader_varint(r); left && !r->failed; left--) {
        uint64_t id = reader_varint(r);
        uint64_t messages = reader_varint(r);
        if (!messages || messages > INT32_MAX || find(t, id) < t->count) reader_fail(r);
        else add(t, id, (uint32_t)messages);
    }
}
