#include "node/sites/standby/stage.h"

#include "base/hash.h"
#include "base/mem.h"

static void list_add(struct entry_list *list, struct entry *e)
{
    list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof(struct entry *));
    list->items[list->count++] = e;
    list->bytes += e->size;
}

static void list_close(struct entry_list *list)
{
    for (size_t i = 0; i < list->count; i++) entry_unref(list->items[i]);
    mem_free(list->items);
    *list = (struct entry_list){0};
}

static uint64_t checksum_of(const struct entry *e)
{
    return hash_bytes(part_slice(e->parts[0]).data, e->size, e->index);
}

void stage_close(struct stage *s)
{
    list_close(&s->entries);
    list_close(&s->fragments);
    *s = (struct stage){0};
}

static bool read_records(struct part records, struct entry_list *list)
{
    struct reader r = reader_of(part_slice(records));
    for (struct entry *e; reader_left(&r) && (e = record_decode(&r, records.blob));) list_add(list, e);
    return !r.failed;
}

/* A deposed coordinator can get a marker into some groups after a newer one. Its cut is never complete. */
static bool is_outdated_marker(struct stage *s, const struct entry *e)
{
    struct marker marker;
    if (!marker_of_entry(e, &marker)) return false;
    if (marker.cut <= s->last_cut) return true;
    s->last_cut = marker.cut;
    return false;
}

bool stage_add(struct stage *s, struct part batch)
{
    struct reader r = reader_of(part_slice(batch));
    struct entry_list added = {0};
    uint64_t after = reader_varint(&r), index = reader_varint(&r), term = reader_varint(&r);
    uint64_t fingerprint = reader_varint(&r);
    uint32_t size = (uint32_t)reader_left(&r);
    bool follows = !r.failed && after == s->index && index >= after &&
                   read_records((struct part){batch.blob, batch.offset + batch.size - size, size}, &added);
    for (size_t i = 0; follows && i < added.count; i++) {
        if (is_outdated_marker(s, added.items[i])) continue;
        list_add(&s->entries, entry_ref(added.items[i]));
        s->checksum += checksum_of(added.items[i]);
    }
    list_close(&added);
    if (!follows) return false;
    s->index = index;
    s->term = term;
    s->fingerprint = fingerprint;
    return true;
}

uint64_t stage_batch_cost(const struct queue_machine *m, struct part batch)
{
    struct reader r = reader_of(part_slice(batch));
    struct stage alone = {.index = reader_varint(&r)};
    uint64_t cost = 0;
    stage_add(&alone, batch);
    for (size_t i = 0; i < alone.entries.count; i++) cost += stage_entry_cost(m, alone.entries.items[i]);
    stage_close(&alone);
    return cost;
}

/* --- releasing --- */

static struct entry *join_fragments(const struct entry_list *fragments, uint32_t chunk_size)
{
    const struct entry *last = fragments->items[fragments->count - 1];
    struct blob *chunk = blob_create(chunk_size);
    struct entry_piece piece = {0};
    uint32_t at = 0;
    for (size_t i = 0; i < fragments->count; i++) {
        bool is_fragment = entry_piece_read(fragments->items[i], &piece);
        CHECK(is_fragment && piece.bytes.blob);
        memcpy(chunk->data + at, part_slice(piece.bytes).data, piece.bytes.size);
        at += piece.bytes.size;
    }
    CHECK(at == chunk_size);
    struct part parts[] = {entry_header(piece.time_ms), {chunk, 0, chunk_size}};
    return entry_create(ENTRY_COMMAND, last->index, last->term, parts, 2);
}

/* Returns a reference to what the primary's machine saw of `e`, or NULL. The rules are those of pieces_join(). */
static struct entry *visible_entry(struct stage *s, struct entry *e)
{
    struct entry_list *fragments = &s->fragments;
    struct entry_piece piece, first;
    bool is_fragment = entry_piece_read(e, &piece);
    if (fragments->count && (fragments->items[0]->term != e->term || (is_fragment && piece.first)))
        list_close(fragments);
    if (!is_fragment) return entry_ref(e);
    if (!piece.first && !fragments->count) return NULL;
    list_add(fragments, entry_ref(e));
    entry_piece_read(fragments->items[0], &first);
    uint64_t size = fragments->bytes - fragments->count * ENTRY_HEADER_SIZE;
    struct entry *whole = size && size == first.chunk_size ? join_fragments(fragments, first.chunk_size) : NULL;
    if (size >= first.chunk_size) list_close(fragments);
    return whole;
}

bool stage_next_marker(const struct stage *s, size_t *cursor, struct marker *marker)
{
    while (*cursor < s->entries.count)
        if (marker_of_entry(s->entries.items[(*cursor)++], marker)) return true;
    return false;
}

static void release_first(struct stage *s, size_t count, void (*apply)(void *arg, const struct entry *e), void *arg)
{
    struct entry_list *entries = &s->entries;
    if (!count) return;
    for (size_t i = 0; i < count; i++) {
        struct entry *e = entries->items[i], *visible = visible_entry(s, e);
        if (visible) apply(arg, visible);
        entry_unref(visible);
        entries->bytes -= e->size;
        s->checksum -= checksum_of(e);
        entry_unref(e);
    }
    entries->count -= count;
    memmove(entries->items, entries->items + count, entries->count * sizeof(struct entry *));
    CHECK(entries->count || (!entries->bytes && !s->checksum));
}

void stage_release(struct stage *s, uint64_t cut, void (*apply)(void *arg, const struct entry *e), void *arg)
{
    struct marker marker;
    size_t count = 0;
    for (size_t cursor = 0; stage_next_marker(s, &cursor, &marker) && marker.cut <= cut;) count = cursor;
    release_first(s, count, apply, arg);
}

void stage_release_before(struct stage *s, uint64_t index, void (*apply)(void *arg, const struct entry *e), void *arg)
{
    size_t count = 0;
    while (count < s->entries.count && s->entries.items[count]->index < index) count++;
    release_first(s, count, apply, arg);
}

/* --- manifests and digests --- */

static void encode_position(const struct stage *s, struct buf *out)
{
    buf_put_varint(out, s->index);
    buf_put_varint(out, s->term);
    buf_put_varint(out, s->fingerprint);
    buf_put_varint(out, s->last_cut);
}

static void encode_list(const struct entry_list *list, struct buf *out)
{
    buf_put_varint(out, list->count);
    for (size_t i = 0; i < list->count; i++) record_encode(list->items[i], out);
}

void stage_encode(const struct stage *s, struct buf *out)
{
    encode_position(s, out);
    encode_list(&s->fragments, out);
    encode_list(&s->entries, out);
}

static void decode_list(struct entry_list *list, struct reader *r)
{
    for (uint64_t count = reader_varint(r); count && !r->failed; count--) {
        uint64_t index = reader_varint(r), term = reader_varint(r);
        struct slice bytes = reader_counted(r);
        if (bytes.size < ENTRY_HEADER_SIZE) reader_fail(r);
        if (r->failed) return;
        struct part whole = {blob_copy(bytes.data, bytes.size), 0, (uint32_t)bytes.size};
        list_add(list, entry_create(ENTRY_COMMAND, index, term, &whole, 1));
    }
}

void stage_decode(struct stage *s, struct reader *r)
{
    struct entry_piece piece;
    CHECK(!s->entries.count && !s->fragments.count);
    s->index = reader_varint(r);
    s->term = reader_varint(r);
    s->fingerprint = reader_varint(r);
    s->last_cut = reader_varint(r);
    decode_list(&s->fragments, r);
    decode_list(&s->entries, r);
    for (size_t i = 0; i < s->fragments.count; i++)
        if (!entry_piece_read(s->fragments.items[i], &piece)) reader_fail(r);
    for (size_t i = 0; i < s->entries.count; i++) s->checksum += checksum_of(s->entries.items[i]);
}

void stage_digest(const struct stage *s, struct buf *out)
{
    encode_position(s, out);
    buf_put_le64(out, s->checksum);
    buf_put_varint(out, s->fragments.bytes);
}
