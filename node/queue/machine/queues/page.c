#include "node/queue/machine/queues/page.h"

#include "base/check.h"
#include "base/mem.h"
#include "node/queue/machine/queues/page_blocks.h"

enum { FIRST_SLOTS = 4 };

void level_init(struct level *l)
{
    *l = (struct level){0};
}

static inline struct page **at(const struct level *l, size_t i)
{
    return &l->pages[(l->head + i) & (l->capacity - 1)];
}

void page_free_slots(struct page *p)
{
    if (p->blocks) page_free_blocks(p);
    mem_free(p->slots);
    mem_free(p->keys);
    if (p->tags) mem_free(p->tags);
    p->tags = NULL;
    p->slots = NULL;
    p->keys = NULL;
    p->count = p->capacity = 0;
}

static void free_page(struct page *p)
{
    page_free_slots(p);
    if (p->segments != p->few_segments) mem_free(p->segments);
    mem_free(p);
}

/* Room for `more` places. True: they are new, and so empty. */
static bool reserve_places(struct level *l, uint64_t more)
{
    CHECK(l->page_count <= l->capacity);
    size_t capacity = l->capacity ? l->capacity : 2;
    if (l->page_count + more <= l->capacity) return false;
    while (capacity < l->page_count + more) capacity *= 2;
    struct page **bigger = mem_zalloc(capacity * sizeof(struct page *));
    for (size_t i = 0; i < l->page_count; i++) bigger[i] = *at(l, i);
    mem_free(l->pages);
    l->pages = bigger;
    l->capacity = capacity;
    l->head = 0;
    return true;
}

static void add_place(struct level *l, struct page *p)
{
    reserve_places(l, 1);
    if (!l->page_count) l->first_page = l->next / PAGE_SLOTS;
    l->page_count++;
    *at(l, l->page_count - 1) = p;
}

/* Places without a page up to this one: there may be millions of them behind one message that is held for long. */
static void skip_to(struct level *l, uint64_t page)
{
    if (!l->page_count || l->first_page + l->page_count >= page) return;
    uint64_t more = page - l->first_page - l->page_count;
    bool empty = reserve_places(l, more);
    for (uint64_t i = 0; i < more && !empty; i++) *at(l, l->page_count + i) = NULL;
    l->page_count += more;
    CHECK(l->page_count <= l->capacity);
}

static void add_page(struct level *l)
{
    struct page *p = mem_zalloc(sizeof *p);
    p->earliest_ms = UINT64_MAX;
    p->segments = p->few_segments;
    p->segment_count = PAGE_FEW_SEGMENTS;
    add_place(l, p);
    p->level = l;
    p->number = l->first_page + l->page_count - 1;
}

static inline __attribute__((always_inline)) struct page *page_of(const struct level *l, uint64_t number)
{
    uint64_t page = number / PAGE_SLOTS;
    if (page < l->first_page || page >= l->first_page + l->page_count) return NULL;
    return *at(l, page - l->first_page);
}

struct page *level_page(const struct level *l, uint64_t number)
{
    return page_of(l, number);
}

static inline struct slot *slot_in(struct page *p, uint64_t number)
{
    uint32_t offset = number % PAGE_SLOTS;
    if (!p->slots) return p->blocks ? page_block_slot(p, offset) : NULL;
    if (offset < p->base || offset >= (uint32_t)p->base + p->count) return NULL;
    struct slot *s = &p->slots[offset - p->base];
    return s->state == SLOT_GONE ? NULL : s;
}

struct slot *page_slot(struct page *p, uint64_t number)
{
    return slot_in(p, number);
}

struct slot *level_slot(struct level *l, uint64_t number, struct store *store)
{
    struct page *p = page_of(l, number);
    if (!p) return NULL;
    if (p->paged_out) page_in(p, store);
    return slot_in(p, number);
}

static inline struct slot *append_plain(struct page *p, uint16_t offset)
{
    if (!p->live && !p->pending) { /* a shallow queue costs a few slots, wherever in the page it is */
        p->base = offset;
        p->count = 0;
    }
    if (p->count == p->capacity) {
        uint16_t capacity = p->capacity ? (uint16_t)(p->capacity * 2) : FIRST_SLOTS;
        p->capacity = capacity > PAGE_SLOTS ? PAGE_SLOTS : capacity;
        p->slots = mem_realloc(p->slots, p->capacity * sizeof *p->slots);
    }
    CHECK(offset == p->base + p->count);
    return &p->slots[p->count++];
}

struct slot *level_append(struct level *l, uint64_t *number)
{
    *number = l->next;
    struct page *p = page_of(l, l->next);
    if (!p) {
        add_page(l);
        p = level_page(l, l->next);
    }
    uint16_t offset = (uint16_t)(l->next % PAGE_SLOTS);
    struct slot *s = p->blocks ? page_block_append(p, offset) : append_plain(p, offset);
    *s = (struct slot){.state = SLOT_READY};
    p->ready++;
    p->live++;
    l->ready++;
    if (l->next < l->front || l->ready == 1) l->front = l->next;
    l->next++;
    return s;
}

void level_memory_add(struct level *l, const struct slot *slot)
{
    l->memory++;
    l->memory_ready += slot->state == SLOT_READY;
    l->memory_bytes += slot->content.body;
}

void level_memory_drop(struct level *l, const struct slot *slot)
{
    if (!slot->content.blob) return;
    l->memory--;
    l->memory_ready -= slot->state == SLOT_READY;
    l->memory_bytes -= slot->content.body;
}

bool level_full(const struct level *l)
{
    return l->page_count && l->next / PAGE_SLOTS - l->first_page >= LEVEL_PAGES_MAX;
}

bool level_seek(struct level *l, struct store *store, uint64_t *number, struct slot **slot)
{
    uint64_t at = *number < l->first_page * PAGE_SLOTS ? l->first_page * PAGE_SLOTS : *number;
    for (; at < l->next; at++) {
        struct page *p = page_of(l, at);
        if (!p || !p->ready) {
            at = (at / PAGE_SLOTS + 1) * PAGE_SLOTS - 1;
            continue;
        }
        if (p->paged_out) page_read_ahead(p, store);
        if (p->paged_out) page_in(p, store);
        *slot = slot_in(p, at);
        if (!*slot || (*slot)->state != SLOT_READY) continue;
        *number = at;
        return true;
    }
    *number = at;
    return false;
}

bool level_front(struct level *l, struct store *store, uint64_t *number, struct slot **slot)
{
    if (!l->ready || !level_seek(l, store, &l->front, slot)) return false;
    *number = l->front;
    return true;
}

void level_set_key(struct level *l, uint64_t number, uint64_t key)
{
    struct page *p = page_of(l, number);
    if (!p->keys) p->keys = mem_zalloc(PAGE_SLOTS * sizeof *p->keys);
    p->keys[number % PAGE_SLOTS] = key;
    p->keyed = true;
}

uint64_t level_key(const struct level *l, uint64_t number)
{
    const struct page *p = page_of(l, number);
    return p && p->keys ? p->keys[number % PAGE_SLOTS] : 0;
}

void level_set_tag(struct level *l, uint64_t number, uint32_t tag)
{
    struct page *p = page_of(l, number);
    if (!p->tags) p->tags = mem_zalloc(PAGE_SLOTS * sizeof *p->tags);
    p->tags[number % PAGE_SLOTS] = tag;
    p->tagged = true;
}

uint32_t level_tag(const struct level *l, uint64_t number)
{
    const struct page *p = page_of(l, number);
    return p && p->tags ? p->tags[number % PAGE_SLOTS] : 0;
}

void level_set_unacked(struct level *l, uint64_t number, struct slot *slot)
{
    struct page *p = page_of(l, number);
    CHECK(slot->state == SLOT_READY);
    slot->state = SLOT_UNACKED;
    l->memory_ready -= slot->content.blob != NULL;
    p->touched = true;
    p->ready--;
    l->ready--;
    l->taken++;
    if (number < l->taken_head.number) l->taken_head.number = number;
    l->passed -= number < l->scanned;
}

void level_set_delayed(struct level *l, uint64_t number, struct slot *slot)
{
    (void)l, (void)number;
    CHECK(slot->state == SLOT_UNACKED);
    slot->state = SLOT_DELAYED;
}

void level_set_ready(struct level *l, uint64_t number, struct slot *slot)
{
    struct page *p = page_of(l, number);
    CHECK(slot->state == SLOT_UNACKED || slot->state == SLOT_DELAYED);
    slot->state = SLOT_READY;
    l->memory_ready += slot->content.blob != NULL;
    p->ready++;
    l->ready++;
    l->taken--;
    if (number < l->ready_head.number) l->ready_head.number = number;
    l->passed += number < l->scanned;
    if (number < l->front || l->ready == 1) l->front = number;
    if (slot->expires_ms && slot->expires_ms < p->earliest_ms) level_expiry_move(l, p, slot->expires_ms);
}

struct stored level_take(struct level *l, uint64_t number, struct slot *slot)
{
    struct page *p = page_of(l, number);
    CHECK(slot->state != SLOT_GONE);
    struct stored content = slot->content;
    level_memory_drop(l, slot);
    if (slot->state == SLOT_READY) {
        p->ready--;
        l->ready--;
        l->passed -= number < l->scanned;
    } else {
        l->taken--;
    }
    p->touched = true;
    slot->state = SLOT_GONE;
    slot->content.blob = NULL;
    slot->content.where = (struct location){0};
    if (slot->expires_ms && --p->expiring == 0) level_expiry_move(l, p, UINT64_MAX);
    if (p->blocks) page_block_remove(p, number % PAGE_SLOTS);
    if (--p->live || p->pending) return content;
    bool full = (number / PAGE_SLOTS + 1) * PAGE_SLOTS <= l->next;
    /* A queue that is empty after each message keeps its first slots, or it would allocate them for each. */
    if (!full && p->capacity == FIRST_SLOTS && !p->keys && !p->tags) p->count = 0;
    else page_free_slots(p);
    if (full && !p->index.segment) { /* behind an old message that stays, a page that is done costs its place only */
        free_page(p);
        *at(l, number / PAGE_SLOTS - l->first_page) = NULL;
    }
    return content;
}

bool page_may_go_unread(const struct page *p)
{
    return p->paged_out && !p->pending && p->number * PAGE_SLOTS >= p->level->scanned;
}

uint64_t page_body_bytes(const struct page *p)
{
    if (p->paged_out) return p->bytes;
    CHECK(p->ready == PAGE_SLOTS);
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    uint64_t bytes = 0;
    for (uint16_t i = 0; i < p->count; i++) bytes += slots[i].content.body;
    return bytes;
}

void level_drop_page(struct level *l, struct page *p, struct store *store)
{
    CHECK(p->level == l);
    CHECK(l->slots_out >= p->live);
    CHECK(page_may_go_unread(p));
    page_release_out(p, store);
    page_drop_index(p, store);
    level_expiry_move(l, p, UINT64_MAX);
    l->ready -= p->live;
    l->slots_out -= p->live;
    *at(l, p->number - l->first_page) = NULL;
    free_page(p);
    level_trim(l);
}

void level_trim(struct level *l)
{
    while (l->page_count) {
        struct page *p = *at(l, 0);
        bool full = (l->first_page + 1) * PAGE_SLOTS <= l->next;
        if (p && (p->live || p->pending || p->index.segment || !full)) return;
        if (p) free_page(p);
        l->head = (l->head + 1) & (l->capacity - 1);
        l->page_count--;
        l->first_page++;
    }
}

void page_unpin(struct page *p)
{
    if (--p->pending) return;
    if (p->orphan) {
        free_page(p);
    } else if (!p->live) {
        page_free_slots(p);
    }
}

void level_close(struct level *l, struct store *store)
{
    for (size_t i = 0; i < l->page_count; i++) {
        struct page *p = *at(l, i);
        if (!p) continue;
        if (p->paged_out) page_release_out(p, store);
        page_drop_index(p, store);
        page_unpack(p);
        for (uint16_t s = 0; p->slots && s < p->count; s++) {
            if (p->slots[s].state != SLOT_GONE) stored_drop(&p->slots[s].content, store);
            p->slots[s].state = SLOT_GONE;
        }
        p->live = p->ready = 0;
        p->orphan = true;
        p->level = NULL;
        if (!p->pending) free_page(p);
    }
    mem_free(l->pages);
    mem_free(l->expiry);
    timeline_clear(&l->timeline);
    level_init(l);
}

/* --- moving to another level --- */

static void move_page(struct level *from, struct level *to, struct page *p)
{
    uint64_t earliest_ms = p->earliest_ms;
    level_expiry_move(from, p, UINT64_MAX);
    *at(from, p->number - from->first_page) = NULL;
    free_page(level_restore_page(to, p->number));
    *at(to, to->page_count - 1) = p;
    p->level = to;
    level_expiry_move(to, p, earliest_ms);
    from->ready -= p->ready;
    to->ready += p->ready;
    from->slots_out -= p->paged_out ? p->live : 0;
    to->slots_out += p->paged_out ? p->live : 0;
    from->slots_packed -= p->packed;
    to->slots_packed += p->packed;
    struct slot_view view;
    const struct slot *slots = page_view(p, &view);
    for (uint16_t i = 0; i < p->count; i++) {
        level_memory_drop(from, &slots[i]);
        if (slots[i].content.blob) level_memory_add(to, &slots[i]);
    }
}

static void move_slots(struct level *from, struct level *to, uint64_t page)
{
    struct page *p = level_restore_page(to, page);
    p->touched = true;
    for (uint64_t number = page * PAGE_SLOTS; number < (page + 1) * PAGE_SLOTS; number++) {
        struct slot *slot = level_slot(from, number, NULL);
        if (!slot || slot->state != SLOT_READY) continue;
        struct slot *moved = page_restore_slot(p, number % PAGE_SLOTS);
        *moved = *slot;
        if (level_tag(from, number)) level_set_tag(to, number, level_tag(from, number));
        level_take(from, number, slot);
        level_set_expiry(to, number, moved, moved->expires_ms);
        if (moved->content.blob) level_memory_add(to, moved);
        p->live++;
        p->ready++;
        to->ready++;
    }
}

void level_move_ready(struct level *from, struct level *to)
{
    CHECK(!to->next);
    for (size_t i = 0; i < from->page_count; i++) {
        struct page *p = *at(from, i);
        if (!p || !p->ready) continue;
        if (p->ready == p->live && (p->number + 1) * PAGE_SLOTS <= from->next) move_page(from, to, p);
        else move_slots(from, to, p->number);
    }
    CHECK(!from->ready);
    from->passed = 0;
    level_trim(from);
    level_restore_end(to, from->next);
}

/* --- restore --- */

struct page *level_restore_page(struct level *l, uint64_t page)
{
    if (!l->page_count) l->next = page * PAGE_SLOTS; /* add_place() begins there */
    skip_to(l, page);
    add_page(l);
    return *at(l, l->page_count - 1);
}

void level_restore_end(struct level *l, uint64_t next)
{
    skip_to(l, next / PAGE_SLOTS);
    l->next = next;
    l->front = l->page_count ? l->first_page * PAGE_SLOTS : next;
    struct page *tail = level_page(l, next); /* it goes on where it stopped */
    CHECK(!tail || !tail->blocks);
    uint16_t offset = (uint16_t)(next % PAGE_SLOTS);
    if (tail && tail->slots && offset > tail->base + tail->count) page_restore_slot(tail, (uint16_t)(offset - 1));
}

struct slot *page_restore_slot(struct page *p, uint16_t offset)
{
    if (!p->count) p->base = offset;
    uint16_t needed = (uint16_t)(offset - p->base + 1);
    if (needed > p->capacity) {
        uint16_t capacity = p->capacity ? p->capacity : FIRST_SLOTS;
        while (capacity < needed) capacity = (uint16_t)(capacity * 2);
        p->slots = mem_realloc(p->slots, capacity * sizeof *p->slots);
        p->capacity = capacity;
    }
    while (p->count < needed) p->slots[p->count++] = (struct slot){.state = SLOT_GONE};
    return &p->slots[needed - 1];
}
