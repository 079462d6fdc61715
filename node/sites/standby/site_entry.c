#include "node/sites/standby/site_entry.h"

void site_entry_begin(struct buf *out, enum site_entry_kind kind)
{
    bool stops_clock = kind == SITE_ENTRY_PROMOTE || kind == SITE_ENTRY_ADOPT || kind == SITE_ENTRY_RELEASE;
    uint8_t header[ENTRY_HEADER_SIZE] = {ENTRY_VERSION_SITE, (uint8_t)kind, stops_clock};
    CHECK(!out->size);
    buf_put(out, header, sizeof header);
}

uint8_t site_entry_read(const struct entry *e, struct part *payload)
{
    if (e->part_count != 1 || e->size < ENTRY_HEADER_SIZE || entry_version(e) != ENTRY_VERSION_SITE) return 0;
    struct part whole = e->parts[0];
    uint8_t kind = whole.blob->data[whole.offset + 1];
    *payload = (struct part){whole.blob, whole.offset + ENTRY_HEADER_SIZE, whole.size - ENTRY_HEADER_SIZE};
    return kind ? kind : SITE_ENTRY_KINDS;
}

void base_id_encode(struct base_id id, struct buf *out)
{
    buf_put_le32(out, id.timeline);
    buf_put_le64(out, id.cut);
}

struct base_id base_id_decode(struct reader *r)
{
    uint32_t timeline = reader_le32(r);
    return (struct base_id){timeline, reader_le64(r)};
}

void marker_encode(const struct marker *marker, struct buf *out)
{
    buf_put_le64(out, marker->cut);
    buf_put_varint(out, marker->wall_ms);
    buf_put_varint(out, marker->spares);
    buf_put_varint(out, marker->keep_index);
    buf_put_u8(out, marker->starts_standby);
    if (marker->is_recorded) buf_put_le32(out, marker->timeline);
    if (marker->is_recorded && marker->archived_index) buf_put_varint(out, marker->archived_index);
}

void marker_decode(struct marker *marker, struct reader *r)
{
    *marker = (struct marker){.cut = reader_le64(r)};
    marker->wall_ms = reader_varint(r);
    marker->spares = reader_varint(r);
    marker->keep_index = reader_varint(r);
    marker->starts_standby = reader_u8(r);
}

bool marker_of_entry(const struct entry *e, struct marker *marker)
{
    struct part payload;
    if (site_entry_read(e, &payload) != SITE_ENTRY_MARKER) return false;
    struct reader r = reader_of(part_slice(payload));
    marker_decode(marker, &r);
    marker->is_recorded = reader_left(&r) != 0;
    if (marker->is_recorded) marker->timeline = reader_le32(&r);
    if (reader_left(&r)) marker->archived_index = reader_varint(&r);
    return !r.failed && marker->cut;
}

void recovery_entry_encode(uint64_t id, struct buf *entry)
{
    site_entry_begin(entry, SITE_ENTRY_MARKER);
    buf_put_le64(entry, 0);
    buf_put_le64(entry, id);
}

bool recovery_of_entry(const struct entry *e, uint64_t *id)
{
    struct part payload;
    if (site_entry_read(e, &payload) != SITE_ENTRY_MARKER) return false;
    struct reader r = reader_of(part_slice(payload));
    uint64_t cut = reader_le64(&r);
    *id = reader_le64(&r) & FORK_ID_MASK;
    return !r.failed && !cut;
}

void promotion_encode(const struct promotion *p, struct buf *out)
{
    buf_put_u8(out, p->is_fork);
    buf_put_varint(out, (uint64_t)p->skipped_ms);
    for (unsigned node = 0; node < PROMOTION_NODES_MAX; node++) buf_put_varint(out, p->floors[node]);
    if (p->fork_id || p->wall_ms) buf_put_le64(out, p->fork_id);
    if (p->wall_ms) buf_put_varint(out, p->wall_ms);
}

void promotion_decode(struct promotion *p, struct reader *r)
{
    *p = (struct promotion){.is_fork = reader_u8(r)};
    p->skipped_ms = (int64_t)reader_varint(r);
    for (unsigned node = 0; node < PROMOTION_NODES_MAX; node++) p->floors[node] = (uint32_t)reader_varint(r);
    p->fork_id = reader_left(r) ? reader_le64(r) & FORK_ID_MASK : 0;
    p->wall_ms = reader_left(r) ? reader_varint(r) : 0;
}

void record_encode(const struct entry *e, struct buf *out)
{
    buf_put_varint(out, e->index);
    buf_put_varint(out, e->term);
    buf_put_varint(out, e->size);
    for (uint32_t i = 0; i < e->part_count; i++) buf_put_slice(out, part_slice(e->parts[i]));
}

struct entry *record_decode(struct reader *r, struct blob *blob)
{
    uint64_t index = reader_varint(r), term = reader_varint(r);
    struct slice bytes = reader_counted(r);
    if (bytes.size < ENTRY_HEADER_SIZE) reader_fail(r);
    if (r->failed) return NULL;
    return entry_from_blob(ENTRY_COMMAND, index, term, blob, (uint32_t)(bytes.data - blob->data), (uint32_t)bytes.size);
}
