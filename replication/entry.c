#include "replication/entry.h"

#include "base/check.h"
#include "base/err.h"
#include "base/mem.h"
#include "replication/entry_rollback.h"

enum { FLAG_AFTER_OUTAGE = 1, FLAG_AFTER_FREEZE = 2, FLAG_AFTER_ROLLBACK = 4, WALL_AT = 2, WALL_SIZE = 6 };

struct entry *entry_create(uint8_t type, uint64_t index, uint64_t term, const struct part *parts, uint32_t part_count)
{
    CHECK(part_count <= ENTRY_PART_COUNT_MAX);
    struct entry *e = mem_alloc(sizeof *e + part_count * sizeof *parts);
    *e = (struct entry){.type = type, .index = index, .term = term, .part_count = part_count};
    atomic_init(&e->references, 1);
    for (uint32_t i = 0; i < part_count; i++) {
        e->parts[i] = parts[i];
        e->size += parts[i].size;
    }
    return e;
}

struct entry *entry_from_blob(uint8_t type, uint64_t index, uint64_t term, struct blob *blob, uint32_t offset, uint32_t size)
{
    CHECK((uint64_t)offset + size <= blob->size);
    struct part whole = {blob_ref(blob), offset, size};
    return entry_create(type, index, term, &whole, 1);
}

struct entry *entry_ref(struct entry *e)
{
    atomic_fetch_add_explicit(&e->references, 1, memory_order_relaxed);
    return e;
}

void entry_unref(struct entry *e)
{
    if (!e || atomic_fetch_sub_explicit(&e->references, 1, memory_order_acq_rel) != 1) return;
    for (uint32_t i = 0; i < e->part_count; i++) blob_unref(e->parts[i].blob);
    mem_free(e);
}

struct part entry_header(uint64_t time_ms)
{
    struct blob *b = blob_create(ENTRY_HEADER_SIZE);
    memset(b->data, 0, ENTRY_HEADER_SIZE);
    b->data[0] = ENTRY_VERSION;
    memcpy(b->data + 8, &time_ms, sizeof time_ms);
    return (struct part){b, 0, ENTRY_HEADER_SIZE};
}

struct part entry_header_with_wall(uint64_t time_ms, struct entry_wall wall)
{
    struct part header = entry_header(time_ms);
    uint64_t wall_ms = wall.ms ? wall.ms : 1; /* A clock may really show 0, which would mean "none". */
    header.blob->data[1] = (wall.after_outage ? FLAG_AFTER_OUTAGE : 0) | (wall.after_freeze ? FLAG_AFTER_FREEZE : 0);
    memcpy(header.blob->data + WALL_AT, &wall_ms, WALL_SIZE);
    return header;
}

struct part entry_piece_header(const struct entry_piece *p)
{
    struct part header = entry_header(p->time_ms);
    uint8_t *at = header.blob->data;
    at[0] = ENTRY_VERSION_PIECE;
    at[1] = p->first;
    memcpy(at + 4, &p->chunk_size, sizeof p->chunk_size);
    return header;
}

static bool has_header(const struct entry *e)
{
    return e->type == ENTRY_COMMAND && e->part_count && e->parts[0].size >= ENTRY_HEADER_SIZE;
}

bool entry_piece_read(const struct entry *e, struct entry_piece *p)
{
    if (!has_header(e) || entry_version(e) != ENTRY_VERSION_PIECE || e->part_count > 2) return false;
    const uint8_t *header = part_slice(e->parts[0]).data;
    struct part rest = e->parts[0];
    rest.offset += ENTRY_HEADER_SIZE;
    rest.size -= ENTRY_HEADER_SIZE;
    if (e->part_count == 2 && rest.size) return false;
    p->first = header[1] & 1;
    memcpy(&p->chunk_size, header + 4, sizeof p->chunk_size);
    memcpy(&p->time_ms, header + 8, sizeof p->time_ms);
    p->bytes = e->part_count == 2 ? e->parts[1] : rest;
    return true;
}

bool entry_time_ms(const struct entry *e, uint64_t *time_ms)
{
    if (!has_header(e) || entry_version(e) > ENTRY_VERSION_PIECE) return false;
    memcpy(time_ms, part_slice(e->parts[0]).data + 8, sizeof *time_ms);
    return true;
}

bool entry_stops_clock(const struct entry *e)
{
    return has_header(e) && entry_version(e) == ENTRY_VERSION_SITE && part_slice(e->parts[0]).data[2] & 1;
}

struct entry_wall entry_wall(const struct entry *e)
{
    struct entry_wall wall = {0};
    if (!has_header(e) || entry_version(e) != ENTRY_VERSION) return wall;
    const uint8_t *header = part_slice(e->parts[0]).data;
    wall.after_outage = header[1] & FLAG_AFTER_OUTAGE;
    wall.after_freeze = header[1] & FLAG_AFTER_FREEZE;
    memcpy(&wall.ms, header + WALL_AT, WALL_SIZE);
    return wall;
}

void entry_header_mark_rollback(struct part header)
{
    CHECK(header.size == ENTRY_HEADER_SIZE);
    header.blob->data[header.offset + 1] |= FLAG_AFTER_ROLLBACK;
}

bool entry_follows_rollback(const struct entry *e)
{
    return has_header(e) && entry_version(e) == ENTRY_VERSION && part_slice(e->parts[0]).data[1] & FLAG_AFTER_ROLLBACK;
}

uint8_t entry_version(const struct entry *e)
{
    return e->parts[0].blob->data[e->parts[0].offset];
}

int entry_cursor_init(struct entry_cursor *c, const struct entry *e)
{
    *c = (struct entry_cursor){.entry = e};
    if (!e->part_count || e->parts[0].size < ENTRY_HEADER_SIZE) return ERR_FORMAT;
    const uint8_t *header = e->parts[0].blob->data + e->parts[0].offset;
    if (entry_version(e) != ENTRY_VERSION) return ERR_VERSION;
    memcpy(&c->time_ms, header + 8, sizeof c->time_ms);
    c->offset = ENTRY_HEADER_SIZE;
    return ERR_OK;
}

bool entry_cursor_next(struct entry_cursor *c, struct part *chunk)
{
    while (c->part < c->entry->part_count && c->offset == c->entry->parts[c->part].size) {
        c->part++;
        c->offset = 0;
    }
    if (c->part == c->entry->part_count) return false;
    const struct part *part = &c->entry->parts[c->part];
    uint32_t left = part->size - c->offset, size = 0;
    if (left >= sizeof size) memcpy(&size, part->blob->data + part->offset + c->offset, sizeof size);
    if (size < sizeof size || size > left) {
        c->failed = true;
        return false;
    }
    *chunk = (struct part){part->blob, part->offset + c->offset, size};
    c->offset += size;
    return true;
}
