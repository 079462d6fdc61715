#include "tests/sim/invariants/invariants.h"

#include "replication/store/store_internal.h"

struct totals {
    uint64_t segment_bytes, run_bytes, unwritten_bytes, damaged_files;
};

static void check_segment(const struct store *store, const struct segment *s, struct totals *sum)
{
    if (s->key >> 32 == store->lineage) CHECK(s->id < store->next_segment);
    else CHECK(!s->live);
    if (s->writing || s->moved) CHECK(store->running);
    if (s->moved) CHECK(s->users);
    sum->segment_bytes += s->size;
    sum->damaged_files += s->damaged != FILE_INTACT;
}

static void check_run(const struct run *r, struct totals *sum)
{
    sum->unwritten_bytes += r->filling.bytes + r->writing.bytes;
    sum->damaged_files += r->damaged != FILE_INTACT;
    if (r->pinned || r->writing.line_count) CHECK(r->users);
    if (!r->live) return;
    CHECK(r->written_next <= r->next);
    CHECK(r->written_size + r->writing.bytes + r->filling.bytes == r->size);
    if (r->current) CHECK(r->stored_lines <= r->written_lines);
    sum->run_bytes += r->size;
}

static void check_manifest(const struct store *store)
{
    const struct manifest *m = &store->manifest;
    for (uint32_t i = 0; i < m->segment_count; i++) {
        struct manifest_segment named = manifest_segment(m, i);
        const struct segment *s = segment_find(store, named.id);
        CHECK(s);
        CHECK(s->current);
        CHECK(s->size == named.size);
    }
    for (uint32_t i = 0; i < m->run_count; i++) {
        const struct run *r = map_u64_get(&store->runs.by_number, manifest_run(m, i).number);
        CHECK(r);
        CHECK(r->current);
    }
}

void store_check(const struct store *store)
{
    struct totals sum = {0};
    const void *file;
    for (size_t at = 0; (file = map_u64_next(&store->segments, &at, NULL));) check_segment(store, file, &sum);
    for (size_t at = 0; (file = map_u64_next(&store->runs.by_number, &at, NULL));) check_run(file, &sum);
    CHECK(store->disk == sum.segment_bytes + sum.run_bytes);
    CHECK(store->live_run_bytes == sum.run_bytes);
    CHECK(store->runs.unwritten == sum.unwritten_bytes);
    CHECK(store->damage.files == sum.damaged_files);
    check_manifest(store);
}
