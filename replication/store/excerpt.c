#include "replication/store/excerpt.h"

#include "replication/store/store_internal.h"

/* Unwanted records between two wanted ones are copied too if that saves a request and adds at most a quarter. */
enum { GAP_BYTES_MAX = 32 << 10, GAP_PART = 4 };

/* A request takes about as long as so many bytes. Beyond that, scattered records are taken from a copy of all records. */
enum { REQUEST_BYTES = 16 << 10, SCATTERED_EXTENTS_MIN = 1024 };

/* Whole records that are adjacent in both files. */
struct extent {
    uint32_t from, to, size;
};

struct excerpt {
    uint32_t source, source_size, id, size;
    uint32_t gap_bytes;
    struct pile extents; /* struct extent, in the order of the new file */
    /* Most records are added in the order of the source, and need no memory of their own to be found again. */
    struct pile rising;       /* struct extent, in the order of the source */
    struct map_u64 unordered; /* the start of any other record in the source -> its item of `extents` */
    struct buf incomplete;    /* what has arrived from `converted` on */
    uint32_t converted;
    uint64_t identity;
};

struct excerpt *excerpt_create(uint32_t source, uint32_t source_size, uint32_t id, uint64_t identity, bool is_stamped)
{
    struct excerpt *e = mem_alloc(sizeof *e);
    *e = (struct excerpt){source, source_size, id, SEGMENT_HEADER_SIZE, .identity = identity};
    segment_put_header(&e->incomplete, id, is_stamped ? identity : 0);
    return e;
}

void excerpt_destroy(struct excerpt *e)
{
    pile_close(&e->extents);
    pile_close(&e->rising);
    map_u64_close(&e->unordered);
    buf_close(&e->incomplete);
    mem_free(e);
}

uint32_t excerpt_source(const struct excerpt *e)
{
    return e->source;
}

uint32_t excerpt_size(const struct excerpt *e)
{
    return e->size;
}

uint64_t excerpt_identity(const struct excerpt *e)
{
    return e->identity;
}

static struct extent *last_of(const struct pile *extents)
{
    return extents->count ? pile_at(extents, extents->count - 1) : NULL;
}

/* Returns the extent that contains an offset of the source or of the new file, or NULL. */
static const struct extent *find(const struct pile *extents, uint32_t offset, bool in_source)
{
    for (size_t low = 0, high = extents->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        const struct extent *x = pile_at(extents, middle);
        uint32_t start = in_source ? x->from : x->to;
        if (offset < start) high = middle;
        else if (offset - start >= x->size) low = middle + 1;
        else return x;
    }
    return NULL;
}

static struct extent *append(struct pile *extents, struct extent x)
{
    struct extent *last = last_of(extents);
    if (last && last->from + last->size == x.from && last->to + last->size == x.to) {
        last->size += x.size;
        return last;
    }
    return memcpy(pile_add(extents, sizeof x), &x, sizeof x);
}

static const struct extent *add_record(struct excerpt *e, uint32_t start, uint32_t size)
{
    const struct extent *highest = last_of(&e->rising);
    uint32_t end = highest ? highest->from + highest->size : 0;
    uint32_t gap = highest && start > end && highest->to + highest->size == e->size ? start - end : 0;
    if (gap > GAP_BYTES_MAX || e->gap_bytes + gap > (e->size - e->gap_bytes) / GAP_PART) gap = 0;
    struct extent x = {start - gap, e->size, gap + size}, *added = append(&e->extents, x);
    if (start >= end) append(&e->rising, x);
    else map_u64_set(&e->unordered, start, added);
    e->gap_bytes += gap;
    e->size += x.size;
    return added;
}

static bool is_scattered(const struct excerpt *e)
{
    return e->extents.count >= SCATTERED_EXTENTS_MIN && e->extents.count > e->source_size / REQUEST_BYTES &&
           e->size < e->source_size / GAP_PART;
}

static const struct extent *add_all_records(struct excerpt *e)
{
    pile_close(&e->rising);
    return add_record(e, SEGMENT_HEADER_SIZE, e->source_size - SEGMENT_HEADER_SIZE);
}

struct location excerpt_add(struct excerpt *e, struct location remote)
{
    CHECK(remote.segment == e->source);
    CHECK(remote.offset >= SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE);
    uint32_t start = remote.offset - RECORD_HEADER_SIZE;
    const struct extent *x = map_u64_get(&e->unordered, start);
    if (!x) x = find(&e->rising, start, true);
    if (!x) x = is_scattered(e) ? add_all_records(e) : add_record(e, start, RECORD_HEADER_SIZE + remote.size);
    return (struct location){e->id, x->to + (remote.offset - x->from), remote.size};
}

/* Returns the rest of the extent in which an offset of the new file lies. */
static struct extent rest_at(const struct excerpt *e, uint32_t offset)
{
    const struct extent *x = find(&e->extents, offset, false);
    CHECK(x);
    return (struct extent){x->from + (offset - x->to), offset, x->size - (offset - x->to)};
}

struct transfer_range excerpt_range(const struct excerpt *e, uint32_t offset)
{
    struct extent rest = rest_at(e, offset);
    return (struct transfer_range){e->source, rest.from,
                                   rest.size < TRANSFER_READ_SIZE ? rest.size : TRANSFER_READ_SIZE};
}

static int damaged_at(const struct excerpt *e, uint32_t offset, struct err *err)
{
    return (int)err_set(err, ERR_CORRUPT, "segment %u: the record at offset %u is damaged", e->source, offset);
}

int excerpt_convert(struct excerpt *e, struct buf *bytes, uint32_t *offset, struct err *err)
{
    struct buf *in = &e->incomplete;
    uint32_t at = e->converted ? 0 : SEGMENT_HEADER_SIZE;
    buf_put_slice(in, buf_slice(bytes));
    buf_set(bytes, slice_of(in->data, at));
    while (at < in->size) {
        struct extent rest = rest_at(e, e->converted + at);
        struct reader r = reader_of(slice_of(in->data + at, in->size - at));
        uint32_t size = reader_le32(&r);
        uint64_t checksum = reader_le64(&r);
        if ((uint64_t)RECORD_HEADER_SIZE + size > rest.size) return damaged_at(e, rest.from, err);
        struct slice content = reader_bytes(&r, size);
        if (r.failed) break;
        if (checksum != record_checksum(e->source, rest.from + RECORD_HEADER_SIZE, content))
            return damaged_at(e, rest.from, err);
        segment_put_record_header(bytes, (struct location){e->id, rest.to + RECORD_HEADER_SIZE, size}, content, NULL);
        buf_put_slice(bytes, content);
        at += RECORD_HEADER_SIZE + size;
    }
    in->size -= at;
    if (at) memmove(in->data, in->data + at, in->size);
    *offset = e->converted;
    e->converted += at;
    if (e->converted == e->size) buf_close(in);
    return 0;
}
