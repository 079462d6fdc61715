#include "node/queue/machine/queues/page_blocks.h"

#include "base/check.h"
#include "base/mem.h"
#include "base/mem_owner.h"
#include "base/u64.h"
#include "node/queue/machine/queues/field_delta.h"

/* Neighbours usually differ in none of these, and their mask takes one byte. */
enum field { FLAGS, DELIVERY_COUNT, EXPIRES_MS, SEGMENT, GAP, SIZE, HEADER_SIZE, FIELDS };
enum { FLAG_STATE = 3, FLAG_REDELIVERED = 4, FLAG_SHARED = 8 };
enum { FIRST_PLAIN_SLOTS = 4 };

/* The slots below `first_plain` are packed, and the others are plain. A new message therefore unpacks nothing, and the
 * plain slots take only the space that they need. */
struct slot_block {
    uint32_t live;        /* a bit for each slot that is not gone; never 0 */
    uint16_t packed_size; /* `bytes` begins with a row of fields for each live slot that is packed. */
    uint8_t first_plain;
    uint8_t plain_capacity; /* So many slots follow the rows. */
    _Alignas(struct slot) uint8_t bytes[];
};

static size_t plain_offset(const struct slot_block *block)
{
    return (block->packed_size + _Alignof(struct slot) - 1) / _Alignof(struct slot) * _Alignof(struct slot);
}

static struct slot *plain_slot(const struct slot_block *block, unsigned i)
{
    return (struct slot *)(block->bytes + plain_offset(block)) + (i - block->first_plain);
}

static uint16_t packed_count(const struct slot_block *block)
{
    return block ? (uint16_t)__builtin_popcountll(block->live & ((UINT64_C(1) << block->first_plain) - 1)) : 0;
}

/* The table of a page's blocks ends with its last slot. */
static unsigned block_count(const struct page *p)
{
    return ((unsigned)p->base + p->count + BLOCK_SLOTS - 1) / BLOCK_SLOTS;
}

/* Frees the old block. */
static void replace_block(struct page *p, unsigned index, struct slot_block *block)
{
    int change = packed_count(block) - packed_count(p->blocks[index]);
    p->packed = (uint16_t)(p->packed + change);
    p->level->slots_packed += (uint64_t)(int64_t)change;
    CHECK(p->packed <= PAGE_SLOTS);
    mem_free(p->blocks[index]);
    p->blocks[index] = block;
}

/* `block` may be NULL. */
static void block_copy_slots(const struct slot_block *block, struct slot slots[static BLOCK_SLOTS])
{
    memset(slots, 0, BLOCK_SLOTS * sizeof *slots);
    if (!block) return;
    memcpy(&slots[block->first_plain], plain_slot(block, block->first_plain), block->plain_capacity * sizeof *slots);
    struct reader r = reader_of(slice_of(block->bytes, block->packed_size));
    uint64_t fields[FIELDS] = {0};
    uint32_t end = 0;
    for (unsigned i = 0; i < block->first_plain; i++) {
        if (!(block->live >> i & 1)) continue;
        field_delta_decode(&r, fields, FIELDS);
        struct location where = {(uint32_t)fields[SEGMENT], end + (uint32_t)fields[GAP], (uint32_t)fields[SIZE]};
        slots[i] = (struct slot){
            .content = {.size = where.size, .body = where.size - (uint32_t)fields[HEADER_SIZE], .where = where},
            .expires_ms = fields[EXPIRES_MS],
            .delivery_count = (uint32_t)fields[DELIVERY_COUNT],
            .state = fields[FLAGS] & FLAG_STATE,
            .redelivered = fields[FLAGS] & FLAG_REDELIVERED,
            .is_shared = fields[FLAGS] & FLAG_SHARED,
        };
        end = where.offset + where.size;
    }
    CHECK(!r.failed);
    CHECK(!reader_left(&r));
}

/* Packs the slots up to the first whose content is in memory. Returns NULL if all slots are gone. */
static struct slot_block *block_encode(const struct slot slots[static BLOCK_SLOTS], struct buf *scratch)
{
    struct slot_block head = {0};
    uint64_t previous[FIELDS] = {0};
    uint32_t end = 0;
    buf_clear(scratch);
    for (unsigned i = 0; i < BLOCK_SLOTS; i++) {
        const struct slot *s = &slots[i];
        if (s->state == SLOT_GONE) continue;
        head.live |= 1U << i;
        if (head.plain_capacity || s->content.blob || s->content.size != s->content.where.size) {
            if (!head.plain_capacity) head.first_plain = (uint8_t)i;
            head.plain_capacity = (uint8_t)(i + 1 - head.first_plain);
            continue;
        }
        const uint64_t fields[FIELDS] = {
            [FLAGS] = s->state | (s->redelivered ? FLAG_REDELIVERED : 0U) | (s->is_shared ? FLAG_SHARED : 0U),
            [DELIVERY_COUNT] = s->delivery_count,
            [EXPIRES_MS] = s->expires_ms,
            [SEGMENT] = s->content.where.segment,
            [GAP] = s->content.where.offset - end,
            [SIZE] = s->content.size,
            [HEADER_SIZE] = s->content.size - s->content.body,
        };
        field_delta_encode(scratch, previous, fields, FIELDS);
        end = s->content.where.offset + s->content.size;
        head.first_plain = (uint8_t)(i + 1);
    }
    if (!head.live) return NULL;
    CHECK(scratch->size <= UINT16_MAX);
    head.packed_size = (uint16_t)scratch->size;
    struct slot_block *block = mem_alloc(sizeof head + plain_offset(&head) + (head.plain_capacity * sizeof *slots));
    *block = head;
    if (head.packed_size) memcpy(block->bytes, scratch->data, head.packed_size);
    memcpy(plain_slot(block, head.first_plain), &slots[head.first_plain], head.plain_capacity * sizeof *slots);
    return block;
}

static struct slot_block *unpack_block(struct page *p, unsigned index)
{
    struct slot_block *plain = mem_alloc(sizeof *plain + (BLOCK_SLOTS * sizeof(struct slot)));
    *plain = (struct slot_block){.live = p->blocks[index]->live, .plain_capacity = BLOCK_SLOTS};
    block_copy_slots(p->blocks[index], plain_slot(plain, 0));
    replace_block(p, index, plain);
    return plain;
}

static bool is_live(const struct page *p, unsigned offset)
{
    const struct slot_block *block = offset / BLOCK_SLOTS < block_count(p) ? p->blocks[offset / BLOCK_SLOTS] : NULL;
    return block && block->live >> offset % BLOCK_SLOTS & 1;
}

/* Returns the block with plain slots up to number `i`. Their space doubles. `block` may be NULL, and is moved. */
static struct slot_block *block_extend(struct slot_block *block, unsigned i)
{
    struct slot_block head = block ? *block : (struct slot_block){0};
    if (!head.plain_capacity) head.first_plain = (uint8_t)i;
    CHECK(i >= head.first_plain);
    unsigned had = head.plain_capacity;
    if (i < head.first_plain + had) return block;
    uint64_t wanted = u64_max(i + 1 - head.first_plain, u64_max((uint64_t)2 * had, FIRST_PLAIN_SLOTS));
    head.plain_capacity = (uint8_t)u64_min(wanted, BLOCK_SLOTS - head.first_plain);
    block = mem_realloc(block, sizeof head + plain_offset(&head) + (head.plain_capacity * sizeof(struct slot)));
    *block = head;
    memset(plain_slot(block, head.first_plain + had), 0, (head.plain_capacity - had) * sizeof(struct slot));
    return block;
}

static void split_into_blocks(struct page *p, struct buf *scratch)
{
    CHECK(!p->blocks);
    p->blocks = mem_zalloc(block_count(p) * sizeof(struct slot_block *));
    for (unsigned index = p->base / BLOCK_SLOTS; index < block_count(p); index++) {
        struct slot slots[BLOCK_SLOTS] = {0};
        uint64_t first = u64_max((uint64_t)index * BLOCK_SLOTS, p->base);
        uint64_t end = u64_min((uint64_t)(index + 1) * BLOCK_SLOTS, p->base + p->count);
        memcpy(&slots[first % BLOCK_SLOTS], &p->slots[first - p->base], (end - first) * sizeof *slots);
        replace_block(p, index, block_encode(slots, scratch));
    }
    mem_free(p->slots);
    p->slots = NULL;
    p->capacity = 0;
}

/* Returns whether the block's first plain slot, if any, can be packed. */
static bool can_pack_more(const struct slot_block *block)
{
    if (!block || !block->plain_capacity) return false;
    const struct slot *s = plain_slot(block, block->first_plain);
    return s->state == SLOT_GONE || !s->content.blob;
}

void page_pack(struct page *p)
{
    struct buf scratch = {0};
    struct slot slots[BLOCK_SLOTS];
    CHECK(!p->paged_out);
    struct mem_owner *outside = mem_owner_switch(mem_owner_of(p)); /* A checkpoint has no current owner. */
    if (p->slots) split_into_blocks(p, &scratch);
    for (unsigned i = 0; p->blocks && i < block_count(p); i++) {
        if (!can_pack_more(p->blocks[i])) continue;
        block_copy_slots(p->blocks[i], slots);
        replace_block(p, i, block_encode(slots, &scratch));
    }
    buf_close(&scratch);
    mem_owner_switch(outside);
}

void page_unpack(struct page *p)
{
    struct slot_view view;
    if (!p->blocks) return;
    CHECK(p->count);
    p->slots = memcpy(mem_alloc(p->count * sizeof *p->slots), page_view(p, &view), p->count * sizeof *p->slots);
    p->capacity = p->count;
    page_free_blocks(p);
}

const struct slot *page_view(const struct page *p, struct slot_view *view)
{
    if (!p->blocks) return p->slots;
    for (unsigned i = p->base / BLOCK_SLOTS; i * BLOCK_SLOTS < (unsigned)p->base + p->count; i++)
        block_copy_slots(p->blocks[i], &view->slots[(size_t)i * BLOCK_SLOTS]);
    return &view->slots[p->base];
}

enum slot_state page_slot_state(const struct page *p, uint64_t number)
{
    struct slot slots[BLOCK_SLOTS];
    unsigned offset = number % PAGE_SLOTS;
    if (p->paged_out) return page_is_hole(p, offset) ? SLOT_GONE : SLOT_READY;
    if (offset < p->base || offset >= (unsigned)p->base + p->count) return SLOT_GONE;
    if (!p->blocks) return p->slots[offset - p->base].state;
    if (!is_live(p, offset)) return SLOT_GONE;
    if (p->ready == p->live) return SLOT_READY;
    block_copy_slots(p->blocks[offset / BLOCK_SLOTS], slots);
    return slots[offset % BLOCK_SLOTS].state;
}

struct slot *page_block_slot(struct page *p, unsigned offset)
{
    if (!is_live(p, offset)) return NULL;
    struct slot_block *block = p->blocks[offset / BLOCK_SLOTS];
    /* It is unpacked even for a plain slot, which the next search for a packed one would otherwise move. */
    if (block->packed_size) block = unpack_block(p, offset / BLOCK_SLOTS);
    return plain_slot(block, offset % BLOCK_SLOTS);
}

struct slot *page_block_append(struct page *p, unsigned offset)
{
    unsigned index = offset / BLOCK_SLOTS;
    CHECK(offset == (unsigned)p->base + p->count);
    if (index == block_count(p)) {
        p->blocks = mem_realloc(p->blocks, (index + 1) * sizeof(struct slot_block *));
        p->blocks[index] = NULL;
    }
    p->count++;
    struct slot_block *block = p->blocks[index] = block_extend(p->blocks[index], offset % BLOCK_SLOTS);
    block->live |= 1U << offset % BLOCK_SLOTS;
    return plain_slot(block, offset % BLOCK_SLOTS);
}

void page_block_remove(struct page *p, unsigned offset)
{
    struct slot_block *block = p->blocks[offset / BLOCK_SLOTS];
    CHECK(is_live(p, offset));
    CHECK(!block->packed_size);
    block->live &= ~(1U << offset % BLOCK_SLOTS);
    if (!block->live) replace_block(p, offset / BLOCK_SLOTS, NULL);
}

void page_free_blocks(struct page *p)
{
    for (unsigned i = 0; i < block_count(p); i++) replace_block(p, i, NULL);
    CHECK(!p->packed);
    mem_free(p->blocks);
    p->blocks = NULL;
}
