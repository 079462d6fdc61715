/* Marks the damaged files of a store. */
#include "replication/store/damage.h"

#include "base/hash.h"
#include "replication/store/store_internal.h"
#include "replication/sys/flipped_bit.h"

void store_watch_damage(struct store *store, void (*found)(void *arg, const struct store_damage *damage), void *arg)
{
    store->damage.found = found;
    store->damage.arg = arg;
}

void damage_mark(struct store *store, enum file_damage *mark, const struct err *err, bool blocks_reader)
{
    CHECK(err->code != ERR_OK);
    struct store_damage damage = {.err = err, .is_new = !*mark, .blocks_reader = blocks_reader};
    store->damage.files += damage.is_new;
    *mark = FILE_DAMAGED;
    if (store->damage.found) store->damage.found(store->damage.arg, &damage);
}

void damage_clear(struct store *store, enum file_damage *mark)
{
    if (!*mark) return;
    CHECK(store->damage.files > 0);
    store->damage.files--;
    *mark = FILE_INTACT;
}

uint32_t store_damaged_files(const struct store *store)
{
    return store->damage.files;
}

bool store_streams_lack_space(const struct store *store)
{
    return store->runs.now_ms < store->runs.again_ms;
}

/* Each snapshot adds one, so the upper half stays free. */
uint32_t store_random_lineage(uint64_t random)
{
    return (uint32_t)hash_u64(random) >> 1;
}

void store_choose_lineage(struct store *store)
{
    if (!store->segments.count) store->lineage = store_random_lineage(store->params.random);
}

uint64_t store_damaged_dead_bytes(const struct store *store)
{
    uint64_t bytes = 0;
    const struct segment *s;
    for (size_t at = 0; store->damage.files && (s = map_u64_next(&store->segments, &at, NULL));)
        if (s->damaged && s->live) bytes += s->size - segment_needed_bytes(s);
    return bytes;
}

/* A stream segment that a transfer has made obsolete, or that was dropped during one, stays until a checkpoint ends. */
bool store_damage_wants_checkpoint(const struct store *store)
{
    const struct segment *s;
    const struct run *r;
    for (size_t at = 0; store->damage.files && (s = map_u64_next(&store->segments, &at, NULL));)
        if (s->damaged && s->current && (!s->live || (s->damaged == FILE_PATCHED && segment_can_be_copied(store, s)))) return true;
    for (size_t at = 0; store->damage.files && (r = map_u64_next(&store->runs.by_number, &at, NULL));)
        if (r->live ? r->damaged > FILE_DAMAGED : r->damaged && !r->users) return true;
    return false;
}

void damage_end_checkpoint(struct store *store)
{
    struct run *r;
    for (size_t at = 0; store->damage.files && (r = map_u64_next(&store->runs.by_number, &at, NULL));)
        if (r->damaged == FILE_SYNCING) damage_clear(store, &r->damaged);
}

void store_lose_state(struct store *store, const struct err *err)
{
    store_close_counts(store);
    if (store->damage.found) store->damage.found(store->damage.arg, &(struct store_damage){err, .loses_state = true});
    else store_fail(store, err);
}

/* --- the only replica --- */

void store_watch_replicas(struct store *store, bool (*is_only_replica)(void *arg))
{
    store->damage.is_only_replica = is_only_replica;
}

bool store_is_only_replica(const struct store *store)
{
    return store->damage.is_only_replica && store->damage.is_only_replica(store->damage.arg);
}

/* The size in the header is known anyway. */
static bool record_is_intact(void *arg, struct slice record)
{
    const struct location *where = arg;
    struct reader r = reader_of(record);
    reader_le32(&r);
    uint64_t checksum = reader_le64(&r);
    return checksum == record_checksum(where->segment, where->offset, reader_bytes(&r, where->size));
}

enum salvage store_salvage_now(struct store *store, struct location where, uint8_t *data)
{
    CHECK(store_has(store, where));
    struct segment *s = segment_find(store, where.segment);
    size_t size = (size_t)RECORD_HEADER_SIZE + where.size, got = 0;
    uint8_t *record = mem_zalloc(size);
    struct err err;
    int code = segment_open(store, s, &err);
    if (!code) code = store->params.fs->pread(s->file, record, size, where.offset - RECORD_HEADER_SIZE, &got, &err);
    bool is_read = !code && got == size;
    bool is_exact = is_read && (record_is_intact(&where, slice_of(record, size)) ||
                                flipped_bit_correct(record, size, record_is_intact, &where));
    memcpy(data, record + RECORD_HEADER_SIZE, where.size);
    mem_free(record);
    return is_exact ? SALVAGE_EXACT : is_read ? SALVAGE_DAMAGED : SALVAGE_UNREADABLE;
}

/* No record begins one byte behind the first one. */
enum { UNKNOWN_OFFSET = SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE + 1 };

/* If the size leaves no other place, it is that of the only record. */
struct location store_unknown_location(const struct store *store, uint32_t segment, uint32_t size)
{
    struct location where = {.segment = segment, .offset = UNKNOWN_OFFSET, .size = size};
    where.offset -= !store_has(store, where);
    return where;
}

bool store_location_is_unknown(struct location where)
{
    return where.offset == UNKNOWN_OFFSET;
}

/* --- verification --- */

/* Pins either a segment or a stream segment. */
struct verification {
    struct job job;
    struct store *store;
    struct segment *segment;
    struct run *run;
    struct manifest_run extent;
    struct err err;
};

static void run_verification(struct job *job)
{
    struct verification *v = LIST_ITEM(job, struct verification, job);
    if (v->run) run_verify(v->store, &v->extent, &v->err);
    else segment_verify(v->store, v->segment, &v->err);
}

static void on_verified(struct job *job)
{
    struct verification *v = LIST_ITEM(job, struct verification, job);
    struct store *store = v->store;
    store->reads--;
    store->damage.verifying = false;
    if (v->run) {
        if (v->err.code && v->run->live) damage_mark(store, &v->run->damaged, &v->err, false);
        run_release(v->run);
    } else {
        if (v->err.code) damage_mark(store, &v->segment->damaged, &v->err, false);
        v->segment->users--;
        segment_drop_if_unused(store, v->segment);
    }
    mem_free(v);
}

void store_verify_file(struct store *store, const struct manifest *manifest, uint32_t file)
{
    struct verification v = {.job = {.run = run_verification, .done = on_verified}, .store = store};
    if (store->damage.verifying) return;
    if (run_of_file(manifest, file, &v.extent)) {
        v.run = map_u64_get(&store->runs.by_number, v.extent.number);
        if (!v.run || !v.run->live || v.run->retired || v.run->damaged) return;
        v.run->users++;
    } else {
        v.segment = manifest->lineage == store->lineage ? segment_find(store, file) : NULL;
        if (!v.segment || v.segment->writing || v.segment->damaged) return;
        v.segment->users++;
    }
    struct verification *running = mem_alloc(sizeof *running);
    *running = v;
    store->damage.verifying = true;
    store->reads++;
    executor_submit(store->params.executor, &running->job);
}
