#include "node/sites/standby/recent_cuts.h"

#include "base/check.h"
#include "base/hash.h"
#include "base/mem.h"

uint32_t cut_fingerprint(uint64_t cut, uint64_t wall_ms)
{
    return (uint32_t)hash_u64(hash_u64(cut) ^ wall_ms);
}

void recent_cuts_add(struct recent_cuts *cuts, struct recent_cut cut, uint64_t fetched_index)
{
    size_t old = 0;
    CHECK(cuts->count <= RECENT_CUTS_MAX);
    while (old + RECENT_CUTS_FETCHED < cuts->count && cuts->items[old + RECENT_CUTS_FETCHED].index <= fetched_index)
        old++;
    cuts->count -= old;
    if (old) memmove(cuts->items, cuts->items + old, cuts->count * sizeof cut);
    if (cuts->count == RECENT_CUTS_MAX) cuts->count--;
    cuts->items = mem_grow(cuts->items, &cuts->capacity, cuts->count + 1, sizeof cut);
    cuts->items[cuts->count++] = cut;
}

bool recent_cuts_contain(const struct recent_cuts *cuts, uint32_t fingerprint)
{
    for (size_t i = 0; i < cuts->count; i++)
        if (cuts->items[i].fingerprint == fingerprint) return true;
    return false;
}

void recent_cuts_close(struct recent_cuts *cuts)
{
    mem_free(cuts->items);
    *cuts = (struct recent_cuts){0};
}

void recent_cuts_encode(const struct recent_cuts *cuts, struct buf *out)
{
    buf_put_varint(out, cuts->count);
    for (size_t i = 0; i < cuts->count; i++) {
        buf_put_varint(out, cuts->items[i].index);
        buf_put_le32(out, cuts->items[i].fingerprint);
    }
}

void recent_cuts_decode(struct recent_cuts *cuts, struct reader *r)
{
    CHECK(!cuts->count);
    uint64_t count = reader_varint(r);
    if (count > RECENT_CUTS_MAX) reader_fail(r);
    for (; count && !r->failed; count--) {
        uint64_t index = reader_varint(r);
        recent_cuts_add(cuts, (struct recent_cut){index, reader_le32(r)}, 0);
    }
}
