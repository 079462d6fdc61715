#include "tests/sim/invariants/invariants.h"

#include "base/check.h"
#include "replication/log/log_internal.h"

/* Adds the group's entries to `live`, which has a count for each file. Returns the bytes that are in memory. */
static uint64_t check_trail(const struct log *l, const struct trail *t, uint64_t *live)
{
    uint64_t cached = 0, unsaved = 0, end_lsn = 0;
    size_t file = 0;
    CHECK(t->state.first_index >= 1);
    CHECK(t->state.first_index <= t->state.snapshot_index + 1);
    CHECK(t->state.last_index + 1 - t->state.first_index <= t->capacity);
    for (uint64_t index = t->state.first_index; index <= t->state.last_index; index++) {
        const struct trail_entry *e = &t->entries[index & (t->capacity - 1)];
        CHECK(e->lsn >= end_lsn);
        end_lsn = e->lsn + record_span(e->size);
        while (file < l->file_count && l->files[file]->end_lsn < end_lsn) file++;
        CHECK(file < l->file_count);
        CHECK(e->lsn >= l->files[file]->first_lsn);
        live[file]++;
        if (index > t->state.snapshot_index) unsaved += e->size;
        if (e->entry) cached += e->size;
        else CHECK(end_lsn <= l->durable);
    }
    CHECK(unsaved == t->bytes);
    return cached;
}

static void check_files(const struct log *l, const uint64_t *live)
{
    uint64_t bytes = 0, end_lsn = 0;
    for (size_t i = 0; i < l->file_count; i++) {
        const struct log_file *f = l->files[i];
        if (i) CHECK(f->sequence > l->files[i - 1]->sequence);
        CHECK(f->first_lsn >= end_lsn);
        CHECK(f->live == live[i]);
        end_lsn = f->end_lsn;
        bytes += f->size;
    }
    CHECK(end_lsn <= l->next_lsn);
    CHECK(bytes == l->total_bytes);
}

void wal_check(const struct log *l)
{
    uint64_t cached = 0, unsaved = 0, *live = mem_zalloc((l->file_count + 1) * sizeof *live);
    CHECK(l->claim <= l->durable);
    CHECK(l->durable <= l->next_lsn);
    if (!l->broken) CHECK((l->durable < l->next_lsn) == (l->flushes[0].count + l->flushes[1].count > 0));
    for (uint32_t group = 0; group < l->params.group_count; group++) {
        cached += check_trail(l, &l->trails[group], live);
        unsaved += l->trails[group].bytes;
    }
    CHECK(cached == l->cache_bytes);
    CHECK(unsaved == l->unsaved_bytes);
    check_files(l, live);
    mem_free(live);
}
