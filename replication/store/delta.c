/* Collects the segments and the state of the new manifest. */
#include <stdlib.h>

#include "replication/store/delta_internal.h"
#include "replication/store/excerpt.h"

/* A replica that has less than one part in so many copies whole files, which it keeps if the transfer is interrupted. */
enum { WORTHWHILE_PART = 8 };

static bool is_worthwhile(const struct store *store, const struct manifest *m)
{
    uint64_t own = store_live_bytes(store) - store->live_run_bytes, missing = 0;
    for (uint32_t i = 0; i < m->segment_count && own; i++) {
        struct manifest_segment s = manifest_segment(m, i);
        if (!segment_find_identical(store, s)) missing += s.size;
    }
    return missing && own >= missing / WORTHWHILE_PART;
}

struct delta *delta_open(struct store *store, struct slice manifest, void (*wake)(void *arg), void *arg)
{
    struct manifest m;
    if (manifest_decode(manifest, &m, NULL) || m.version < MANIFEST_VERSION_IDENTITIES) return NULL;
    if (!is_worthwhile(store, &m)) return NULL;
    struct delta *d = mem_alloc(sizeof *d);
    *d = (struct delta){store, store_open_without_files(&m), m, .copied = m.machine.data, .wake = wake, .arg = arg};
    return d;
}

bool delta_idle(const struct delta *d)
{
    return !d->has_job;
}

void delta_close(struct delta *d)
{
    struct segment *s;
    struct excerpt *e;
    CHECK(delta_idle(d));
    for (size_t at = 0; (s = map_u64_next(&d->kept, &at, NULL));) {
        s->users--;
        segment_drop_if_unused(d->store, s);
    }
    for (size_t at = 0; (e = map_u64_next(&d->excerpts_by_id, &at, NULL));) excerpt_destroy(e);
    for (unsigned i = 0; i < DELTA_READS_MAX; i++) buf_close(&d->reads[i].bytes);
    map_u64_close(&d->kept);
    map_u64_close(&d->excerpts_by_id);
    map_u64_close(&d->excerpts_by_source);
    pile_close(&d->comparisons);
    buf_close(&d->state);
    buf_close(&d->unwritten);
    store_close(d->remote);
    mem_free(d);
}

const struct err *delta_error(const struct delta *d, uint32_t *rejected_file)
{
    *rejected_file = d->rejected_file;
    return d->err.code ? &d->err : NULL;
}

void delta_refuse(struct delta *d, const char *reason)
{
    err_set(&d->err, ERR_REFUSED, "%s", reason);
}

struct slice delta_remote_state(const struct delta *d)
{
    return d->head.machine;
}

struct store *delta_remote_store(const struct delta *d)
{
    return d->remote;
}

struct buf *delta_replace(struct delta *d, struct slice piece)
{
    CHECK(piece.data >= d->copied);
    CHECK(piece.data + piece.size <= d->head.machine.data + d->head.machine.size);
    buf_put(&d->state, d->copied, (size_t)(piece.data - d->copied));
    d->copied = piece.data + piece.size;
    return &d->state;
}

bool delta_keep(struct delta *d, uint32_t segment)
{
    struct segment *s = segment_find(d->store, segment);
    if (!s || s->damaged) return false;
    CHECK(!s->writing);
    if (!map_u64_set(&d->kept, segment, s)) s->users++;
    return true;
}

struct location delta_fetch(struct delta *d, struct location remote)
{
    CHECK(store_has(d->remote, remote));
    struct excerpt *e = map_u64_get(&d->excerpts_by_source, remote.segment);
    if (!e) {
        uint32_t id = d->store->next_segment++;
        e = excerpt_create(remote.segment, segment_find(d->remote, remote.segment)->size, id,
                           segment_new_identity(d->store), d->store->stamps_segments);
        map_u64_set(&d->excerpts_by_source, remote.segment, e);
        map_u64_set(&d->excerpts_by_id, id, e);
    }
    return excerpt_add(e, remote);
}

struct excerpt *delta_excerpt(const struct delta *d, uint32_t segment)
{
    return map_u64_get(&d->excerpts_by_id, segment);
}

static int by_id(const void *a, const void *b)
{
    uint32_t left = ((const struct manifest_segment *)a)->id, right = ((const struct manifest_segment *)b)->id;
    return (left > right) - (left < right);
}

static uint32_t list_segments(struct delta *d, struct buf *out)
{
    struct manifest_segment *all = mem_alloc((d->kept.count + d->excerpts_by_id.count + 1) * sizeof *all);
    const struct segment *s;
    const struct excerpt *e;
    uint32_t count = 0;
    uint64_t id;
    for (size_t at = 0; (s = map_u64_next(&d->kept, &at, NULL));) {
        if (s->damaged) err_set(&d->err, ERR_CORRUPT, "segment %u of this replica is damaged", s->id);
        all[count++] = (struct manifest_segment){s->id, s->size, s->identity};
    }
    for (size_t at = 0; (e = map_u64_next(&d->excerpts_by_id, &at, &id));)
        all[count++] = (struct manifest_segment){(uint32_t)id, excerpt_size(e), excerpt_identity(e)};
    qsort(all, count, sizeof *all, by_id);
    for (uint32_t i = 0; i < count; i++) manifest_put_segment(out, d->head.version, all[i]);
    mem_free(all);
    return count;
}

bool delta_finish(struct delta *d, struct buf *manifest)
{
    if (d->err.code || !delta_finish_writes(d) || !delta_finish_comparisons(d)) return false;
    struct manifest m = d->head;
    struct buf segments = {0};
    m.machine = buf_slice(delta_replace(d, slice_of(m.machine.data + m.machine.size, 0)));
    m.segment_count = list_segments(d, &segments);
    m.segments = buf_slice(&segments);
    m.next_segment = d->store->next_segment;
    if (!d->err.code) manifest_encode(&m, manifest);
    buf_close(&segments);
    buf_close(&d->state);
    return !d->err.code;
}
