#include "node/queue/machine/queues/page_salvage.h"

#include "base/check.h"
#include "node/queue/machine/command.h"
#include "replication/store/damage.h"

/* What the page's totals leave for the slots that have not been identified. */
struct rest {
    uint32_t bytes[PAGE_SEGMENTS_MAX]; /* by the page's segments */
    uint64_t body_bytes;
    uint32_t slots;
    bool has_read_error; /* It may pass, so it proves nothing about the slot. */
};

static bool is_taken(const struct page *p, const struct slot *slot)
{
    for (const struct slot *other = p->slots; other < slot; other++)
        if (!memcmp(&other->content.where, &slot->content.where, sizeof slot->content.where)) return true;
    return false;
}

/* The checksum of a record covers its location, so random bytes do not pass for one. */
static bool identify(const struct page *p, struct slot *slot, struct store *store, struct rest *rest, struct buf *bytes)
{
    struct location where = slot->content.where;
    struct content content;
    unsigned at = 0;
    while (at < PAGE_SEGMENTS_MAX && p->segments[at].segment != where.segment) at++;
    if (at == PAGE_SEGMENTS_MAX || !where.size || where.size > rest->bytes[at]) return false;
    if (!store_has(store, where) || is_taken(p, slot)) return false;
    uint8_t *data = buf_reserve(bytes, where.size);
    int code = store_read_now(store, where.segment, where.offset, data, where.size, NULL);
    rest->has_read_error |= code && code != ERR_CORRUPT;
    if (code) return false;
    if (!content_decode(slice_of(data, where.size), &content) || content.body.size > rest->body_bytes) return false;
    slot->content.body = (uint32_t)content.body.size;
    rest->bytes[at] -= where.size;
    rest->body_bytes -= content.body.size;
    rest->slots--;
    return true;
}

/* Gives the slot its share of the rest, such that the last slot uses up all segments. */
static bool give_share(const struct page *p, struct slot *slot, const struct store *store, struct rest *rest)
{
    uint64_t total = 0;
    unsigned segments = 0, at = 0;
    for (unsigned i = 0; i < PAGE_SEGMENTS_MAX; i++) {
        total += rest->bytes[i];
        segments += rest->bytes[i] > 0;
        if (rest->bytes[i]) at = i;
    }
    CHECK(rest->slots);
    if (segments > rest->slots || total < rest->slots) return false;
    uint32_t size = rest->bytes[at];
    if (segments < rest->slots && total / rest->slots < size) size = (uint32_t)(total / rest->slots);
    slot->content.where = store_unknown_location(store, p->segments[at].segment, size);
    slot->content.size = size;
    slot->content.body = rest->body_bytes < size ? (uint32_t)rest->body_bytes : size;
    rest->bytes[at] -= size;
    rest->body_bytes -= slot->content.body;
    rest->slots--;
    return store_has(store, slot->content.where);
}

/* An expiry time that may be wrong must not remove a message early. */
static void recount_expiring(struct page *p)
{
    p->expiring = 0;
    for (struct slot *slot = p->slots; slot < p->slots + PAGE_SLOTS; slot++) {
        if (slot->expires_ms < p->earliest_ms) slot->expires_ms = 0;
        p->expiring += slot->expires_ms != 0;
    }
    if (!p->expiring) level_expiry_move(p->level, p, UINT64_MAX);
}

static bool salvage_slots(struct page *p, struct store *store)
{
    struct rest rest = {.body_bytes = p->bytes, .slots = p->live};
    struct buf bytes = {0};
    CHECK(p->count == PAGE_SLOTS);
    for (unsigned i = 0; i < PAGE_SEGMENTS_MAX; i++) rest.bytes[i] = p->segments[i].bytes;
    for (unsigned i = 0; i < PAGE_SLOTS; i++) {
        if (page_is_hole(p, i) || identify(p, &p->slots[i], store, &rest, &bytes)) continue;
        p->slots[i] = (struct slot){.state = SLOT_READY};
        if (p->keys) p->keys[i] = 0;
    }
    buf_close(&bytes);
    if (rest.has_read_error) return false;
    for (struct slot *slot = p->slots; slot < p->slots + PAGE_SLOTS; slot++)
        if (slot->state == SLOT_READY && !slot->content.where.segment && !give_share(p, slot, store, &rest))
            return false;
    for (unsigned i = 0; i < PAGE_SEGMENTS_MAX; i++)
        if (rest.bytes[i]) return false;
    if (rest.body_bytes) return false;
    recount_expiring(p);
    return true;
}

bool page_salvage(struct page *p, struct store *store)
{
    uint8_t bytes[PAGE_INDEX_SIZE_MAX];
    CHECK(p->index.size <= sizeof bytes);
    if (!store_is_only_replica(store)) return false;
    enum salvage found = store_salvage_now(store, p->index, bytes);
    if (found == SALVAGE_UNREADABLE) return false;
    bool is_consistent = page_decode_index(p, store, bytes);
    if (!(found == SALVAGE_EXACT && is_consistent) && !salvage_slots(p, store)) {
        page_free_slots(p);
        return false;
    }
    page_note_in(p, store);
    return true;
}
