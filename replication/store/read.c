/* Contents come back from segments: block by block, ahead of the reader, each record proven by its checksum. */
#include "base/hash.h"
#include "replication/store/store_internal.h"
#include "replication/sys/throttle.h"

enum { BLOCKS_AHEAD = 2 /* of a reader: on a busy machine one alone comes too late, and all behind it waits */ };

static uint64_t checksum_seed(uint32_t segment, uint32_t offset)
{
    return (uint64_t)segment << 32 | offset;
}

uint64_t record_checksum(uint32_t segment, uint32_t offset, struct slice content)
{
    return hash_bytes(content.data, content.size, checksum_seed(segment, offset));
}

static void add_to_hash(void *hash, struct slice bytes)
{
    hash_stream_add(hash, bytes.data, bytes.size);
}

uint64_t record_checksum_throttled(uint32_t segment, uint32_t offset, struct slice content,
                                   const struct foreground *foreground)
{
    if (!throttle_applies(foreground, content.size)) return record_checksum(segment, offset, content);
    struct hash_stream *hash = hash_stream_create_seeded(checksum_seed(segment, offset));
    throttle_in_steps(foreground, content, add_to_hash, hash);
    return hash_stream_finish(hash);
}

/* How many bytes from the start are sound records. */
static uint32_t sound_bytes(const struct block *b, uint32_t got)
{
    uint32_t at = 0;
    while (got - at >= RECORD_HEADER_SIZE) {
        struct reader r = reader_of(slice_of(b->bytes->data + at, RECORD_HEADER_SIZE));
        uint32_t size = reader_le32(&r);
        uint64_t sum = reader_le64(&r);
        if (size > got - at - RECORD_HEADER_SIZE) break;
        struct slice content = slice_of(b->bytes->data + at + RECORD_HEADER_SIZE, size);
        if (sum != record_checksum(b->segment->id, b->offset + at + RECORD_HEADER_SIZE, content)) break;
        at += RECORD_HEADER_SIZE + size;
    }
    return at;
}

static void run_read(struct job *job)
{
    struct block *b = LIST_ITEM(job, struct block, job);
    size_t got = 0;
    if (segment_pread(b->store, b->segment, b->bytes->data, b->wanted, b->offset, &got, &b->err)) return;
    b->whole = sound_bytes(b, (uint32_t)got);
}

static void block_free(struct block *b)
{
    list_remove(&b->link);
    list_remove(&b->shard_link);
    CHECK(read_cache_of(b->store)->block_bytes >= b->wanted);
    read_cache_of(b->store)->block_bytes -= b->wanted;
    b->store->block_count--;
    blob_unref(b->bytes);
    mem_free(b);
}

static bool holds(const struct block *b, const struct segment *s, struct location where)
{
    return b->segment == s && where.offset >= b->offset + RECORD_HEADER_SIZE &&
           where.offset + where.size <= b->offset + b->whole;
}

static struct part part_of(const struct block *b, struct location where)
{
    return (struct part){b->bytes, where.offset - b->offset, where.size};
}

static struct block *start_read(struct store *store, struct segment *s, uint32_t offset, uint32_t size,
                                struct err *err);
static void read_ahead(struct store *store, struct block *b, unsigned count);

static void tell(struct block *b, struct fetch *f)
{
    struct err err = b->err;
    list_remove(&f->link);
    bool another_is_damaged =
        !err.code && !holds(b, b->segment, f->where) && f->where.offset != b->offset + RECORD_HEADER_SIZE;
    if (another_is_damaged) { /* it stands before ours, which may be sound */
        struct block *own = start_read(b->store, b->segment, f->where.offset - RECORD_HEADER_SIZE,
                                       f->where.size + RECORD_HEADER_SIZE, &err);
        if (own) {
            list_append(&own->waiters, &f->link);
            return;
        }
    }
    if (holds(b, b->segment, f->where)) {
        f->ready(f->arg, part_of(b, f->where), NULL);
    } else {
        if (!err.code) {
            char path[STORE_PATH_MAX];
            segment_path(b->store, b->segment, path);
            err_set(&err, ERR_CORRUPT, "%s: the record at offset %u is damaged", path,
                    f->where.offset - RECORD_HEADER_SIZE);
        }
        damage_mark(b->store, &b->segment->damaged, &err, true);
        f->ready(f->arg, (struct part){0}, &err);
    }
    mem_free(f);
}

static bool is_above(const struct store_read_cache *cache, uint64_t bytes)
{
    return cache->bytes_max && cache->block_bytes + cache->tile_bytes > bytes;
}

/* A quarter of the budget stays free for reading ahead. */
void blocks_evict(struct store_read_cache *cache)
{
    uint64_t kept_bytes = cache->bytes_max - cache->bytes_max / 4;
    if (!cache->block_bytes) return;
    for (struct list *link = cache->blocks.previous; link != &cache->blocks && is_above(cache, kept_bytes);) {
        struct block *b = LIST_ITEM(link, struct block, shard_link);
        link = link->previous;
        if (b->ready && !b->telling && !b->is_awaited) block_free(b);
    }
}

static void on_prefetched(void *arg, struct part content, const struct err *err)
{
    struct store *store = arg;
    (void)err;
    LIST_FOR(&store->blocks, link) {
        struct block *b = LIST_ITEM(link, struct block, link);
        b->is_awaited |= b->bytes == content.blob;
    }
}

void store_prefetch(struct store *store, struct location where)
{
    store_fetch(store, where, on_prefetched, store);
}

static void on_read(struct job *job)
{
    struct block *b = LIST_ITEM(job, struct block, job);
    struct store *store = b->store;
    struct segment *s = b->segment;
    b->ready = b->telling = true;
    store->reads--;
    s->users++; /* the callbacks may release the last of it */
    read_completion_begin(store);
    while (!list_empty(&b->waiters)) tell(b, LIST_ITEM(b->waiters.next, struct fetch, link));
    read_completion_end(store);
    b->telling = false;
    if (!b->whole) block_free(b);
    else if (b->ahead) read_ahead(store, b, b->ahead); /* which may drop this one */
    blocks_evict(read_cache_of(store));
    s->users -= 2;
    segment_drop_if_unused(store, s);
}

static void shrink_cache(struct store *store)
{
    while (store->block_count >= STORE_CACHE_BLOCKS) {
        struct block *oldest = LIST_ITEM(store->blocks.previous, struct block, link);
        if (!oldest->ready || oldest->telling) return;
        block_free(oldest);
    }
}

/* NULL: the file cannot be opened, or there is nothing there. */
static struct block *start_read(struct store *store, struct segment *s, uint32_t offset, uint32_t size, struct err *err)
{
    if (offset >= s->size) {
        err_set(err, ERR_CORRUPT, "segment %u: offset %u is beyond the end of the file", s->id, offset);
        return NULL;
    }
    if (segment_open_for_job(store, s, err)) return NULL;
    shrink_cache(store);
    struct block *b = mem_zalloc(sizeof *b);
    b->store = store;
    b->segment = s;
    b->offset = offset;
    b->wanted = size > STORE_READ_SIZE ? size : STORE_READ_SIZE;
    if (b->wanted > s->size - offset) b->wanted = s->size - offset;
    b->bytes = blob_create(b->wanted);
    b->job = (struct job){.run = run_read, .done = on_read, .bytes = b->wanted};
    list_init(&b->waiters);
    b->used = true;
    list_prepend(&store->blocks, &b->link);
    store->block_count++;
    struct store_read_cache *cache = read_cache_of(store);
    if (!cache->block_bytes) list_init(&cache->blocks);
    list_prepend(&cache->blocks, &b->shard_link);
    cache->block_bytes += b->wanted;
    store->reads++;
    s->users++;
    executor_submit(store->params.read_executor, &b->job);
    return b;
}

static struct block *block_at(struct store *store, const struct segment *s, uint32_t offset)
{
    LIST_FOR(&store->blocks, link)
    {
        struct block *b = LIST_ITEM(link, struct block, link);
        if (b->segment == s && b->offset == offset) return b;
    }
    return NULL;
}

/* Where a block begins is known when the one before it was read, which goes on from there. */
static void read_ahead(struct store *store, struct block *b, unsigned count)
{
    const struct store_read_cache *cache = read_cache_of(store);
    for (; count && !is_above(cache, cache->bytes_max); count--) {
        uint32_t at = b->offset + b->whole;
        if (at >= b->segment->size) return;
        struct block *next = block_at(store, b->segment, at);
        bool there = next && next->ready;
        if (!next) next = start_read(store, b->segment, at, 0, NULL);
        if (next && !there && next->ahead < count - 1) next->ahead = count - 1;
        if (!there) return;
        b = next;
    }
}

struct part store_cached(struct store *store, struct location where)
{
    const struct segment *s = segment_find(store, where.segment);
    LIST_FOR(&store->blocks, link)
    {
        struct block *b = LIST_ITEM(link, struct block, link);
        if (!b->ready || !holds(b, s, where)) continue;
        if (store->blocks.next != &b->link) {
            list_remove(&b->link);
            list_prepend(&store->blocks, &b->link);
        }
        list_remove(&b->shard_link);
        list_prepend(&read_cache_of(store)->blocks, &b->shard_link);
        struct part found = part_of(b, where);
        b->is_awaited = false;
        b->used = true;
        if (!b->entered) {
            b->entered = true;
            read_ahead(store, b, BLOCKS_AHEAD);
        }
        return found;
    }
    return (struct part){0};
}

/* A read that could not even begin is told like one that failed: later, from the executor. */
struct refusal {
    struct job job;
    struct store *store;
    uint64_t segment_key; /* 0: the state machine refers to a segment that the store does not have */
    store_fetch_cb ready;
    void *arg;
    struct err err;
};

static void run_nothing(struct job *job)
{
    (void)job;
}

static void on_refused(struct job *job)
{
    struct refusal *r = LIST_ITEM(job, struct refusal, job);
    r->store->reads--;
    struct segment *s = map_u64_get(&r->store->segments, r->segment_key);
    if (s) damage_mark(r->store, &s->damaged, &r->err, true);
    else if (!r->segment_key) store_fail(r->store, &r->err);
    r->ready(r->arg, (struct part){0}, &r->err);
    mem_free(r);
}

static void refuse(struct store *store, uint64_t segment_key, store_fetch_cb ready, void *arg, const struct err *err)
{
    struct refusal *r = mem_zalloc(sizeof *r);
    *r = (struct refusal){{.run = run_nothing, .done = on_refused}, store, segment_key, ready, arg, *err};
    store->reads++;
    executor_submit(store->params.read_executor, &r->job);
}

void store_fetch(struct store *store, struct location where, store_fetch_cb ready, void *arg)
{
    struct segment *s = segment_find(store, where.segment);
    struct block *block = NULL;
    store->figures.reads++;
    struct err err = {0};
    if (!s || where.offset < RECORD_HEADER_SIZE) {
        err_set(&err, ERR_CORRUPT, "segment %u does not exist", where.segment);
        refuse(store, 0, ready, arg, &err);
        return;
    }
    LIST_FOR(&store->blocks, link)
    {
        struct block *b = LIST_ITEM(link, struct block, link);
        bool covers = b->segment == s && where.offset >= b->offset + RECORD_HEADER_SIZE &&
                      where.offset + where.size <= b->offset + b->wanted;
        if (covers && !b->ready) block = b;
    }
    if (!block) block = start_read(store, s, where.offset - RECORD_HEADER_SIZE, where.size + RECORD_HEADER_SIZE, &err);
    if (!block) {
        refuse(store, s->key, ready, arg, &err);
        return;
    }
    struct fetch *f = mem_zalloc(sizeof *f);
    *f = (struct fetch){.where = where, .ready = ready, .arg = arg};
    list_append(&block->waiters, &f->link);
}

int store_read_now(struct store *store, uint32_t segment, uint32_t offset, void *data, uint32_t size, struct err *err)
{
    struct segment *s = segment_find(store, segment);
    uint8_t head[RECORD_HEADER_SIZE];
    size_t got = 0;
    struct err own;
    if (!err) err = &own; /* The mark needs the text. */
    store->figures.index_reads++;
    if (!s || offset < RECORD_HEADER_SIZE) return (int)err_set(err, ERR_CORRUPT, "segment %u does not exist", segment);
    int code = segment_open(store, s, err);
    if (!code) code = store->params.fs->pread(s->file, head, sizeof head, offset - RECORD_HEADER_SIZE, &got, err);
    bool whole = got == sizeof head;
    if (!code) code = store->params.fs->pread(s->file, data, size, offset, &got, err);
    struct reader r = reader_of(slice_of(head, sizeof head));
    bool sound = !code && whole && got == size && reader_le32(&r) == size &&
                 reader_le64(&r) == record_checksum(segment, offset, slice_of(data, size));
    if (sound) return 0;
    char path[STORE_PATH_MAX];
    segment_path(store, s, path);
    if (!code) err_set(err, ERR_CORRUPT, "%s: the record at offset %u is damaged", path, offset - RECORD_HEADER_SIZE);
    damage_mark(store, &s->damaged, err, false);
    return (int)err->code;
}

/* A read whose bytes are thrown away: the system's cache has them then, and no block of a reader makes room for them. */
struct hint {
    struct job job;
    struct store *store;
    struct segment *segment;
    uint32_t offset, size;
};

static void run_hint(struct job *job)
{
    struct hint *h = LIST_ITEM(job, struct hint, job);
    uint8_t *bytes = mem_alloc(h->size);
    size_t got;
    h->store->params.fs->pread(h->segment->file, bytes, h->size, h->offset, &got, NULL); /* the real read tells of a fault */
    mem_free(bytes);
}

static void on_hinted(struct job *job)
{
    struct hint *h = LIST_ITEM(job, struct hint, job);
    h->store->reads--;
    h->segment->users--;
    segment_drop_if_unused(h->store, h->segment);
    mem_free(h);
}

void store_read_hint(struct store *store, uint32_t segment, uint32_t offset, uint32_t size)
{
    struct segment *s = segment_find(store, segment);
    if (!s || offset < RECORD_HEADER_SIZE || segment_open_for_job(store, s, NULL)) return;
    struct hint *h = mem_alloc(sizeof *h);
    *h = (struct hint){{.run = run_hint, .done = on_hinted}, store, s, offset - RECORD_HEADER_SIZE, size + RECORD_HEADER_SIZE};
    store->reads++;
    s->users++;
    executor_submit(store->params.read_executor, &h->job);
}

void blocks_forget(struct store *store, const struct segment *s)
{
    LIST_FOR_SAFE(&store->blocks, link)
    {
        struct block *b = LIST_ITEM(link, struct block, link);
        if (b->segment == s) block_free(b); /* none is being read: it would be a user of the segment */
    }
}

void blocks_forget_unused(struct store *store)
{
    LIST_FOR_SAFE(&store->blocks, link)
    {
        struct block *b = LIST_ITEM(link, struct block, link);
        if (!b->ready || b->telling) continue;
        if (!b->used) block_free(b);
        else b->used = false;
    }
}

void blocks_close(struct store *store)
{
    while (!list_empty(&store->blocks)) block_free(LIST_ITEM(store->blocks.next, struct block, link));
}
