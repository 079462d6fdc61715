/* Reads the few records of the other replica that the plan depends on: page indexes, and the checksums of samples. */
#include "replication/store/delta_internal.h"
#include "replication/store/read_scattered.h"

struct comparison {
    struct location remote, own;
};

static struct transfer_range range_of(struct location where, bool with_content)
{
    return (struct transfer_range){where.segment, where.offset - RECORD_HEADER_SIZE,
                                   RECORD_HEADER_SIZE + (with_content ? where.size : 0)};
}

static struct delta_read *find_read(struct delta *d, struct transfer_range range)
{
    for (struct delta_read *r = d->reads; r < d->reads + DELTA_READS_MAX; r++)
        if (r->state != DELTA_READ_FREE && !memcmp(&r->range, &range, sizeof range)) return r;
    return NULL;
}

static struct delta_read *first_in_state(struct delta *d, enum delta_read_state state)
{
    for (struct delta_read *r = d->reads; r < d->reads + DELTA_READS_MAX; r++)
        if (r->state == state) return r;
    return NULL;
}

static void request(struct delta *d, struct transfer_range range)
{
    struct delta_read *r = first_in_state(d, DELTA_READ_FREE);
    CHECK(range.size <= TRANSFER_READ_SIZE);
    if (!r || find_read(d, range)) return;
    r->state = DELTA_READ_DUE;
    r->range = range;
}

static struct delta_read *find_arrived(struct delta *d, struct transfer_range range)
{
    struct delta_read *r = find_read(d, range);
    return r && r->state == DELTA_READ_ARRIVED ? r : NULL;
}

bool delta_next_request(struct delta *d, struct transfer_range *range)
{
    struct delta_read *r = first_in_state(d, DELTA_READ_DUE);
    if (!r) return false;
    r->state = DELTA_READ_SENT;
    *range = r->range;
    return true;
}

void delta_repeat_requests(struct delta *d)
{
    for (struct delta_read *r; (r = first_in_state(d, DELTA_READ_SENT));) r->state = DELTA_READ_DUE;
}

void delta_receive(struct delta *d, struct transfer_range range, struct slice bytes)
{
    struct delta_read *r = find_read(d, range);
    if (!r || bytes.size != range.size) return;
    r->state = DELTA_READ_ARRIVED;
    buf_set(&r->bytes, bytes);
}

/* Frees the read, and returns whether its record header is that of `content` at `where`. */
static bool end_read(struct delta_read *r, struct location where, struct slice content)
{
    struct reader header = reader_of(buf_slice(&r->bytes));
    r->state = DELTA_READ_FREE;
    return reader_le32(&header) == content.size &&
           reader_le64(&header) == record_checksum(where.segment, where.offset, content);
}

void delta_request(struct delta *d, struct location remote)
{
    request(d, range_of(remote, true));
}

bool delta_take(struct delta *d, struct location remote, struct buf *content)
{
    struct delta_read *r = find_arrived(d, range_of(remote, true));
    if (!r) return false;
    buf_set(content, slice_of(r->bytes.data + RECORD_HEADER_SIZE, remote.size));
    if (end_read(r, remote, buf_slice(content))) return true;
    d->rejected_file = remote.segment;
    err_set(&d->err, ERR_CORRUPT, "the sending node's copy is damaged: segment %u, offset %u", remote.segment,
            r->range.offset);
    return false;
}

/* --- comparisons --- */

void delta_compare(struct delta *d, struct location remote, struct location own)
{
    CHECK(map_u64_get(&d->kept, own.segment));
    *(struct comparison *)pile_add(&d->comparisons, sizeof(struct comparison)) = (struct comparison){remote, own};
}

static const struct comparison *comparison_at(const struct delta *d, size_t i)
{
    return pile_at(&d->comparisons, i);
}

static void on_own_content(void *arg, struct part content, const struct err *err)
{
    struct delta *d = arg;
    struct location remote = comparison_at(d, d->compared++)->remote;
    struct delta_read *r = find_arrived(d, range_of(remote, false));
    CHECK(r);
    if (err) d->err = *err;
    else if (!end_read(r, remote, part_slice(content))) delta_refuse(d, "the replicas have different messages");
    d->has_job = false;
    d->wake(d->arg);
}

bool delta_finish_comparisons(struct delta *d)
{
    if (d->compared == d->comparisons.count) return true;
    for (size_t i = d->compared; i < d->comparisons.count && i < d->compared + DELTA_READS_MAX; i++)
        request(d, range_of(comparison_at(d, i)->remote, false));
    const struct comparison *next = comparison_at(d, d->compared);
    if (d->has_job || !find_arrived(d, range_of(next->remote, false))) return false;
    d->has_job = true;
    store_fetch_scattered(d->store, next->own, on_own_content, d);
    return false;
}
