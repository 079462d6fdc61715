#include "node/queue/machine/queues/page_blocks.h"

#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/field_delta.h"

/* Neighbours usually differ in none of these, and their mask takes one byte. */
enum field { FLAGS, DELIVERY_COUNT, EXPIRES_MS, SEGMENT, GAP, SIZE, HEADER_SIZE, FIELDS };
enum { FLAG_STATE = 3, FLAG_REDELIVERED = 4, FLAG_SHARED = 8 };

struct slot_block {
    uint32_t live;        /* a bit for each slot that is not gone; never 0 */
    uint32_t packed_size; /* If it is not 0, `slots` holds so many bytes, with a row of fields for each live slot. */
    struct slot slots[];
};

static struct slot_block *block_create(void)
{
    return mem_zalloc(sizeof(struct slot_block) + BLOCK_SLOTS * sizeof(struct slot));
}

static uint16_t packed_count(const struct slot_block *block)
{
    return block && block->packed_size ? (uint16_t)__builtin_popcount(block->live) : 0;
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

/* Returns NULL if a content is in memory. */
static struct slot_block *block_encode(const struct slot_block *plain, struct buf *scratch)
{
    uint64_t previous[FIELDS] = {0};
    uint32_t end = 0;
    CHECK(!plain->packed_size);
    buf_clear(scratch);
    for (unsigned i = 0; i < BLOCK_SLOTS; i++) {
        const struct slot *s = &plain->slots[i];
        CHECK((s->state != SLOT_GONE) == (plain->live >> i & 1));
        if (s->state == SLOT_GONE) continue;
        if (s->content.blob || s->content.size != s->content.where.size) return NULL;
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
    }
    struct slot_block *packed = mem_alloc(sizeof *packed + scratch->size);
    *packed = (struct slot_block){plain->live, (uint32_t)scratch->size};
    memcpy(packed->slots, scratch->data, scratch->size);
    return packed;
}

/* `block` can be plain, packed or NULL. */
static void block_copy_slots(const struct slot_block *block, struct slot slots[static BLOCK_SLOTS])
{
    if (block && !block->packed_size) {
        memcpy(slots, block->slots, BLOCK_SLOTS * sizeof *slots);
        return;
    }
    memset(slots, 0, BLOCK_SLOTS * sizeof *slots);
    if (!block) return;
    struct reader r = reader_of(slice_of(block->slots, block->packed_size));
    uint64_t fields[FIELDS] = {0};
    uint32_t end = 0;
    for (unsigned i = 0; i < BLOCK_SLOTS; i++) {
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

static struct slot_block *plain_block(struct page *p, unsigned index)
{
    struct slot_block *block = p->blocks[index];
    if (block && !block->packed_size) return block;
    struct slot_block *plain = block_create();
    plain->live = block ? block->live : 0;
    if (block) block_copy_slots(block, plain->slots);
    replace_block(p, index, plain);
    return plain;
}

static bool is_live(const struct page *p, unsigned offset)
{
    const struct slot_block *block = p->blocks[offset / BLOCK_SLOTS];
    return block && block->live >> offset % BLOCK_SLOTS & 1;
}

static struct slot *add_slot(struct page *p, unsigned offset)
{
    CHECK(!is_live(p, offset));
    struct slot_block *block = plain_block(p, offset / BLOCK_SLOTS);
    block->live |= 1U << offset % BLOCK_SLOTS;
    return &block->slots[offset % BLOCK_SLOTS];
}

static void split_into_blocks(struct page *p)
{
    CHECK(!p->blocks);
    p->blocks = mem_zalloc(PAGE_BLOCKS * sizeof(struct slot_block *));
    for (uint16_t i = 0; i < p->count; i++)
        if (p->slots[i].state != SLOT_GONE) *add_slot(p, p->base + i) = p->slots[i];
    mem_free(p->slots);
    p->slots = NULL;
    p->capacity = 0;
}

void page_pack(struct page *p)
{
    struct buf scratch = {0};
    CHECK(!p->paged_out);
    if (p->slots) split_into_blocks(p);
    for (unsigned i = 0; p->blocks && i < PAGE_BLOCKS; i++) {
        struct slot_block *packed = p->blocks[i] && !p->blocks[i]->packed_size ? block_encode(p->blocks[i], &scratch) : NULL;
        if (packed) replace_block(p, i, packed);
    }
    buf_close(&scratch);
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
    return is_live(p, offset) ? &plain_block(p, offset / BLOCK_SLOTS)->slots[offset % BLOCK_SLOTS] : NULL;
}

const struct slot *page_block_peek(const struct page *p, unsigned offset)
{
    const struct slot_block *block = p->blocks[offset / BLOCK_SLOTS];
    return block && !block->packed_size ? &block->slots[offset % BLOCK_SLOTS] : NULL;
}

struct slot *page_block_append(struct page *p, unsigned offset)
{
    CHECK(offset == (unsigned)p->base + p->count);
    p->count++;
    return add_slot(p, offset);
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
    for (unsigned i = 0; i < PAGE_BLOCKS; i++) replace_block(p, i, NULL);
    CHECK(!p->packed);
    mem_free(p->blocks);
    p->blocks = NULL;
}
