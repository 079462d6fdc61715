/* A store's life, and how many live bytes each segment has. */
#include "replication/store/store_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "replication/store/staged.h"

/* --- segments --- */

static uint64_t key_of(uint32_t lineage, uint32_t id)
{
    return (uint64_t)lineage << 32 | id;
}

void segment_path(const struct store *store, const struct segment *s, char path[static STORE_PATH_MAX])
{
    snprintf(path, STORE_PATH_MAX, "%s/%sseg-%08" PRIx32 "-%08" PRIx32 ".seg", store->directory, store->prefix,
             (uint32_t)(s->key >> 32), s->id);
}

struct segment *segment_find(const struct store *store, uint32_t id)
{
    return map_u64_get(&store->segments, key_of(store->lineage, id));
}

static bool is_identical(const struct segment *s, struct manifest_segment wanted)
{
    return s->identity == wanted.identity && s->size == wanted.size && !s->writing && !s->damaged;
}

/* A segment keeps its ID on every replica, and only a transfer's spare ones are in a later lineage. */
struct segment *segment_find_identical(const struct store *store, struct manifest_segment wanted)
{
    for (uint32_t lineage = store->lineage; lineage <= store->newest_lineage; lineage++) {
        struct segment *s = map_u64_get(&store->segments, key_of(lineage, wanted.id));
        if (s && is_identical(s, wanted)) return s;
    }
    return NULL;
}

uint64_t segment_new_identity(struct store *store)
{
    uint64_t seed[2] = {store->params.random, ++store->identities};
    uint64_t identity = hash_bytes(seed, sizeof seed, 0);
    return identity ? identity : 1;
}

struct segment *segment_add(struct store *store, uint32_t lineage, uint32_t id, uint32_t size, uint64_t identity)
{
    struct segment *s = mem_zalloc(sizeof *s);
    s->identity = identity ? identity : segment_new_identity(store);
    s->key = key_of(lineage, id);
    s->id = id;
    s->size = size;
    map_u64_set(&store->segments, s->key, s);
    if (lineage > store->newest_lineage) store->newest_lineage = lineage;
    store->disk += size;
    return s;
}

static void segment_free(struct store *store, struct segment *s)
{
    if (s->file) store->params.fs->close(s->file);
    damage_clear(store, &s->damaged);
    map_u64_remove(&store->segments, s->key);
    store->disk -= s->size;
    mem_free(s);
}

/* The kernel takes its time to free a big file's blocks and pages: not on the loop. */
struct removal {
    struct job job;
    struct store *store;
    char path[STORE_PATH_MAX];
};

static void run_removal(struct job *job)
{
    struct removal *r = LIST_ITEM(job, struct removal, job);
    fs_unlink_bulk(r->store->params.fs, r->path, NULL); /* if it stays, the next start removes it */
}

static void on_removed(struct job *job)
{
    struct removal *r = LIST_ITEM(job, struct removal, job);
    r->store->reads--;
    mem_free(r);
}

static void segment_forget(struct store *store, struct segment *s)
{
    blocks_forget(store, s);
    tiles_forget(store, s);
    segment_free(store, s);
}

void segment_remove_file(struct store *store, const struct segment *s)
{
    const struct segment *known = map_u64_get(&store->segments, s->key);
    if (known) CHECK(!known->current);
    struct removal *r = mem_zalloc(sizeof *r);
    r->job = (struct job){.run = run_removal, .done = on_removed};
    r->store = store;
    segment_path(store, s, r->path);
    store->reads++;
    executor_submit(store->params.executor, &r->job);
}

/* No transfer reuses a damaged segment, so it is not kept for one. */
static bool segment_is_needed(const struct segment *s)
{
    return s->live || s->current || s->writing || s->users || (s->spare && !s->damaged);
}

void segment_drop_if_unused(struct store *store, struct segment *s)
{
    if (segment_is_needed(s) || store->counts_closed) return;
    struct segment name = {.key = s->key, .id = s->id};
    segment_forget(store, s); /* which closes the file first: who closes it last frees its blocks */
    segment_remove_file(store, &name);
}

void segments_drop_unused(struct store *store)
{
    bool again = true;
    while (again) { /* the map must not change during a walk */
        size_t at = 0, before = store->segments.count;
        struct segment *s;
        while ((s = map_u64_next(&store->segments, &at, NULL))) {
            if (segment_is_needed(s)) continue;
            segment_drop_if_unused(store, s);
            break;
        }
        again = store->segments.count != before;
    }
}

void segments_drop_spare(struct store *store)
{
    size_t at = 0;
    struct segment *s;
    while ((s = map_u64_next(&store->segments, &at, NULL))) s->spare = 0;
    segments_drop_unused(store);
}

int segment_open_for_job(struct store *store, struct segment *s, struct err *err)
{
    s->read = true;
    if (s->file && !s->users && !atomic_load(&s->is_checked)) { /* The right file may have taken its place. */
        store->params.fs->close(s->file);
        s->file = NULL;
    }
    /* An operator may overwrite a damaged file while it is open. */
    if (!s->file || s->damaged) atomic_store(&s->is_checked, false);
    if (s->file) return 0;
    if (!store->params.fs) return (int)err_set(err, ERR_NOT_FOUND, "segment %u is on another node", s->id);
    char path[STORE_PATH_MAX];
    segment_path(store, s, path);
    return store->params.fs->open(store->params.fs, path, FS_READ_ONLY | FS_BULK, &s->file, err);
}

static int check_once(const struct store *store, struct segment *s, struct err *err)
{
    char path[STORE_PATH_MAX];
    if (atomic_load(&s->is_checked)) return 0;
    segment_path(store, s, path);
    int code = segment_check_stamp(store->params.fs, s->file, path, segment_named(s), err);
    atomic_store(&s->is_checked, !code);
    return code;
}

int segment_pread(const struct store *store, struct segment *s, void *data, size_t size, uint64_t offset, size_t *got,
                  struct err *err)
{
    int code = check_once(store, s, err);
    return code ? code : store->params.fs->pread(s->file, data, size, offset, got, err);
}

int segment_open(struct store *store, struct segment *s, struct err *err)
{
    int code = segment_open_for_job(store, s, err);
    return code ? code : check_once(store, s, err);
}

void store_shrink(struct store *store)
{
    size_t at = 0;
    struct segment *s;
    bool expired = false;
    blocks_forget_unused(store);
    tiles_shrink(store);
    while ((s = map_u64_next(&store->segments, &at, NULL))) {
        if (s->file && !s->read && !s->users) {
            store->params.fs->close(s->file);
            s->file = NULL;
        }
        s->read = false;
        expired |= s->spare && !--s->spare;
    }
    if (expired) segments_drop_unused(store);
}

/* --- counts --- */

void store_retain_bytes(struct store *store, uint32_t segment, uint64_t bytes)
{
    struct segment *s = segment_find(store, segment);
    if (!s) return; /* restore checks its locations with store_has() */
    s->live += bytes;
    if (!store->holder || s->sharing.last_holder == store->holder) return;
    s->sharing.last_holder = store->holder;
    if (!store->has_old_layout) s->sharing.references_max++;
}

void store_release_bytes(struct store *store, uint32_t segment, uint64_t bytes)
{
    struct segment *s = store->counts_closed ? NULL : segment_find(store, segment);
    if (!s) return; /* of a family that an installed snapshot replaced */
    if (bytes > s->live) bytes = s->live;
    s->live -= bytes;
    s->sharing.idle_checks = 0;
    if (!s->live) segment_drop_if_unused(store, s);
}

void store_release(struct store *store, struct location where)
{
    store_release_bytes(store, where.segment, where.size);
}

void store_retain(struct store *store, struct location where)
{
    store_retain_bytes(store, where.segment, where.size);
}

bool store_has(const struct store *store, struct location where)
{
    const struct segment *s = segment_find(store, where.segment);
    return s && where.offset >= SEGMENT_HEADER_SIZE + RECORD_HEADER_SIZE && where.offset <= s->size &&
           where.size <= s->size - where.offset;
}

void store_close_counts(struct store *store)
{
    store->counts_closed = true;
}

void store_forget_counts(struct store *store)
{
    size_t at = 0;
    struct segment *s;
    while ((s = map_u64_next(&store->segments, &at, NULL))) {
        s->live = 0;
        s->sharing = (struct segment_sharing){0};
    }
    runs_forget_live(store);
    store->live_run_bytes = 0;
}

bool store_evacuating(const struct store *store, uint32_t segment)
{
    const struct segment *s = segment_find(store, segment);
    return s && s->evacuating;
}

/* --- life --- */

bool manifest_adopt(struct store *store, struct buf *bytes, struct err *err)
{
    struct manifest m;
    if (manifest_decode(buf_slice(bytes), &m, err)) return false;
    buf_close(&store->manifest_bytes);
    store->manifest_bytes = *bytes;
    store->manifest = m;
    *bytes = (struct buf){0};
    size_t at = 0;
    struct segment *s;
    while ((s = map_u64_next(&store->segments, &at, NULL))) s->current = false;
    for (uint32_t i = 0; i < m.segment_count; i++) {
        s = map_u64_get(&store->segments, key_of(m.lineage, manifest_segment(&m, i).id));
        if (s) s->current = true;
    }
    runs_adopt(store, &m);
    return true;
}

int manifest_write(const struct store *store, struct slice manifest, bool *in_doubt, struct err *err)
{
    char path[STORE_PATH_MAX + 16];
    uint8_t *data;
    size_t size;
    snprintf(path, sizeof path, "%s/%smanifest", store->directory, store->prefix);
    int code = fs_write_file(store->params.fs, path, manifest, err);
    *in_doubt = false;
    if (!code) return 0;
    int unread = fs_read_file(store->params.fs, path, &data, &size, NULL);
    if (unread) {
        *in_doubt = unread != ERR_NOT_FOUND; /* A manifest that cannot be read may be the new one. */
        return code;
    }
    *in_doubt = slice_equal(slice_of(data, size), manifest);
    mem_free(data);
    return code;
}

static int check_segment_file(struct store *store, struct segment *s, struct err *err)
{
    struct fs *fs = store->params.fs;
    uint64_t size = 0;
    char path[STORE_PATH_MAX];
    segment_path(store, s, path);
    int code = segment_open(store, s, err);
    if (!code) code = fs->size(s->file, &size, err);
    if (code) return (int)err_wrap(err, "the manifest names a segment that cannot be opened");
    if (size < s->size)
        return (int)err_set(err, ERR_CORRUPT, "%s: the file has %llu bytes, but the manifest says %u", path,
                            (unsigned long long)size, s->size);
    fs->close(s->file);
    s->file = NULL;
    return 0;
}

static int read_manifest(struct store *store, struct err *err)
{
    char path[STORE_PATH_MAX + 16];
    struct buf bytes = {0};
    uint8_t *data;
    size_t size;
    snprintf(path, sizeof path, "%s/%smanifest", store->directory, store->prefix);
    int code = fs_read_settled(store->params.fs, path, &data, &size, err); /* before anything older may go */
    if (code == ERR_NOT_FOUND) return 0;
    if (code) return code;
    buf_put(&bytes, data, size);
    mem_free(data);
    if (!manifest_adopt(store, &bytes, err)) {
        buf_close(&bytes);
        return (int)err_wrap(err, "%s", path);
    }
    store->lineage = store->manifest.lineage;
    store->next_segment = store->manifest.next_segment;
    store->manifest_version = store->manifest.version < MANIFEST_VERSION_IDENTITIES ? MANIFEST_VERSION_OLD : MANIFEST_VERSION_IDENTITIES;
    for (uint32_t i = 0; i < store->manifest.segment_count; i++) {
        struct manifest_segment named = manifest_segment(&store->manifest, i);
        struct segment *s = segment_add(store, store->lineage, named.id, named.size, named.identity);
        s->current = true;
        code = check_segment_file(store, s, err);
        if (code) return code;
    }
    for (uint32_t i = 0; i < store->manifest.run_count; i++) {
        struct manifest_run named = manifest_run(&store->manifest, i);
        code = run_check_files(map_u64_get(&store->runs.by_number, named.number), err);
        if (code) return code;
    }
    return 0;
}

struct orphans {
    struct store *store;
    struct buf names; /* zero-terminated, one after the other */
};

static void on_name(void *arg, const char *name)
{
    struct orphans *o = arg;
    unsigned lineage, id;
    uint64_t run;
    int end = 0;
    if (run_number_of(name, &run) && !map_u64_get(&o->store->runs.by_number, run))
        buf_put(&o->names, name, strlen(name) + 1);
    if (sscanf(name, "seg-%8x-%8x.seg%n", &lineage, &id, &end) != 2 || name[end]) return;
    if (!map_u64_get(&o->store->segments, key_of(lineage, id))) buf_put(&o->names, name, strlen(name) + 1);
}

int store_remove_orphans(struct store *store, struct err *err)
{
    struct fs *fs = store->params.fs;
    struct orphans o = {.store = store};
    CHECK(!store->params.staged);
    int code = loans_recover(store, err);
    if (!code) code = fs->list(fs, store->directory, on_name, &o, err);
    for (size_t at = 0; !code && at < o.names.size; at += strlen((char *)o.names.data + at) + 1) {
        char path[STORE_PATH_MAX + 256];
        snprintf(path, sizeof path, "%s/%s", store->directory, (char *)o.names.data + at);
        code = fs->unlink(fs, path, err);
    }
    buf_close(&o.names);
    return code;
}

static void free_store(struct store *store)
{
    size_t at = 0;
    struct segment *s;
    blocks_close(store);
    tiles_forget(store, NULL);
    runs_close(store);
    loans_close(&store->loans);
    while ((s = map_u64_next(&store->segments, &at, NULL))) {
        if (s->file) store->params.fs->close(s->file);
        mem_free(s);
    }
    map_u64_close(&store->segments);
    buf_close(&store->manifest_bytes);
    buf_close(&store->installing);
    mem_free(store);
}

int store_open(struct store **out, const struct store_params *params, struct err *err)
{
    struct store *store = mem_zalloc(sizeof *store);
    store->params = *params;
    mapped_fs_init(&store->mapped, params->fs);
    store->params.fs = &store->mapped.fs;
    store->prefix = params->staged ? STAGED_PREFIX : "";
    if (!params->run_executor) store->params.run_executor = params->read_executor;
    store->lineage = store->next_segment = 1;
    store->manifest_version = MANIFEST_VERSION_OLD;
    list_init(&store->blocks);
    runs_init(&store->runs);
    if (strlen(params->directory) >= STORE_DIRECTORY_MAX) {
        free_store(store);
        return (int)err_set(err, ERR_INVALID, "%s: the path is too long", params->directory);
    }
    snprintf(store->directory, sizeof store->directory, "%s", params->directory);
    int code = fs_make_folder(params->fs, store->directory, err);
    if (!code) code = read_manifest(store, err);
    if (code) free_store(store);
    else *out = store;
    return code;
}

struct store *store_open_without_files(const struct manifest *m)
{
    struct store *store = mem_zalloc(sizeof *store);
    store->prefix = "";
    store->counts_closed = true;
    list_init(&store->blocks);
    runs_init(&store->runs);
    for (uint32_t i = 0; i < m->segment_count; i++) {
        struct manifest_segment named = manifest_segment(m, i);
        segment_add(store, store->lineage, named.id, named.size, named.identity);
    }
    runs_adopt(store, m);
    return store;
}

bool store_idle(const struct store *store)
{
    return !store->running && !store->reads;
}

void store_close(struct store *store)
{
    CHECK(store_idle(store));
    if (store->params.disk && store->params.disk->bursting == store) store->params.disk->bursting = NULL;
    free_store(store);
}

void store_name_identities(struct store *store)
{
    store->manifest_version = MANIFEST_VERSION_IDENTITIES;
}

void store_manifest(const struct store *store, struct store_manifest *manifest)
{
    const struct manifest *m = &store->manifest;
    *manifest = (struct store_manifest){m->index, m->term, m->configuration_index, m->configuration, m->machine};
}

void store_fail(struct store *store, const struct err *err)
{
    if (store->params.failed) store->params.failed(store->params.arg, err);
}

uint64_t store_disk_bytes(const struct store *store)
{
    return store->disk;
}

uint64_t store_unwritten_bytes(const struct store *store)
{
    return store->runs.unwritten;
}

uint64_t store_live_bytes(const struct store *store)
{
    uint64_t bytes = store->live_run_bytes;
    const struct segment *s;
    for (size_t at = 0; (s = map_u64_next(&store->segments, &at, NULL));) bytes += segment_needed_bytes(s);
    return bytes;
}

void store_figures(const struct store *store, struct store_figures *figures)
{
    *figures = store->figures;
    figures->segments = store->segments.count;
    figures->disk_bytes = store->disk;
    figures->live_bytes = store_live_bytes(store);
    figures->damaged_files = store->damage.files;
}
