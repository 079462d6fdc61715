#include "replication/store/table_records.h"

#include "replication/store/store_internal.h"

enum { READ_SIZE_MAX = 1 << 20 }; /* The file system throttles larger reads, which would put the shard to sleep. */

bool store_read_range_now(struct store *store, struct location range, uint8_t *data, struct err *err)
{
    struct segment *s = segment_find(store, range.segment);
    if (!s) {
        err_set(err, ERR_CORRUPT, "segment %u does not exist", range.segment);
        return false;
    }
    int code = segment_open(store, s, err);
    for (size_t at = 0; at < range.size && !code; at += READ_SIZE_MAX) {
        size_t size = range.size - at < READ_SIZE_MAX ? range.size - at : READ_SIZE_MAX, got = 0;
        code = store->params.fs->pread(s->file, data + at, size, range.offset + at, &got, err);
        if (code || got == size) continue;
        store_report_range(store, range, false, err);
        return false;
    }
    if (code) damage_mark(store, &s->damaged, err, false);
    return !code;
}

void store_report_range(struct store *store, struct location range, bool can_continue, struct err *err)
{
    char path[STORE_PATH_MAX];
    struct segment *s = segment_find(store, range.segment);
    CHECK(s);
    segment_path(store, s, path);
    err_set(err, ERR_CORRUPT, "%s: the %u bytes at offset %u are damaged", path, range.size, range.offset);
    if (!can_continue || !s->damaged) damage_mark(store, &s->damaged, err, false);
}

/* A small range saves as many reads as a large one, so the larger a range is, the more it must leave free. */
bool store_reserve_cache(struct store *store, uint32_t bytes)
{
    enum { FREE_FACTOR = 256 };
    struct store_disk *disk = store->params.disk;
    if (!disk || disk->cached_bytes + (uint64_t)FREE_FACTOR * bytes > disk->cached_max) return false;
    disk->cached_bytes += bytes;
    return true;
}

void store_release_cache(struct store *store, uint32_t bytes)
{
    CHECK(store->params.disk->cached_bytes >= bytes);
    store->params.disk->cached_bytes -= bytes;
}

bool store_segment_is_damaged(const struct store *store, uint32_t segment)
{
    const struct segment *s = segment_find(store, segment);
    return s && s->damaged;
}
