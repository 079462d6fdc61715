/* A cache for scattered reads of small records (read_scattered.h), which would otherwise take a system call each.
 *
 * A tile is an aligned piece of a segment. Nobody waits for one, and each record is verified when it is used, so a tile
 * that is short, damaged or missing only causes an ordinary read. */
#include "replication/store/read_scattered.h"
#include "replication/store/store_internal.h"

enum {
    TILE_BYTES = 64 << 10,
    RECORD_BYTES_MAX = 1024, /* Tiles overlap by this much. */
    TILES_MAX = 512,
    LOOKUPS_PER_TILE = 16, /* between two calls of store_shrink(); slow readers get little memory */
    IDLE_LOOKUPS = 16384,  /* A tile is replaced only after this many, so readers that are far apart cannot thrash. */
};

struct tile {
    struct list link;
    struct segment *segment;
    struct blob *bytes;
    size_t size;
    uint64_t key, used_at;
    bool is_ready;
    struct store *store;
    struct job job;
};

struct tiles {
    struct map_u64 by_key;
    struct list all; /* in the order in which they are considered for replacement */
    uint64_t lookups, shrunk_at;
};

static void remove_tile(struct tiles *tiles, struct tile *t)
{
    CHECK(t->is_ready);
    map_u64_remove(&tiles->by_key, t->key);
    list_remove(&t->link);
    read_cache_of(t->store)->tile_bytes -= t->bytes->size;
    blob_unref(t->bytes);
    mem_free(t);
}

static void run_read(struct job *job)
{
    struct tile *t = LIST_ITEM(job, struct tile, job);
    if (segment_pread(t->store, t->segment, t->bytes->data, t->bytes->size, (uint32_t)t->key, &t->size, NULL))
        t->size = 0;
}

static void on_read(struct job *job)
{
    struct tile *t = LIST_ITEM(job, struct tile, job);
    t->is_ready = true;
    t->store->reads--;
    blocks_evict(read_cache_of(t->store));
    t->segment->users--;
    segment_drop_if_unused(t->store, t->segment);
}

static size_t count_earned(const struct tiles *tiles)
{
    uint64_t count = (tiles->lookups - tiles->shrunk_at) / LOOKUPS_PER_TILE;
    return count < TILES_MAX ? count : TILES_MAX;
}

static bool make_room(struct tiles *tiles)
{
    if (tiles->by_key.count) {
        struct tile *t = LIST_ITEM(tiles->all.next, struct tile, link);
        if (t->is_ready && tiles->lookups - t->used_at >= IDLE_LOOKUPS) {
            remove_tile(tiles, t);
            return true;
        }
        list_remove(&t->link);
        list_append(&tiles->all, &t->link);
    }
    return tiles->by_key.count < count_earned(tiles);
}

static void start_read(struct store *store, struct segment *s, uint64_t key)
{
    uint32_t offset = (uint32_t)key, size = TILE_BYTES + RECORD_BYTES_MAX;
    if (offset >= s->size || !make_room(store->tiles) || segment_open_for_job(store, s, NULL)) return;
    if (size > s->size - offset) size = s->size - offset;
    struct store_read_cache *cache = read_cache_of(store);
    if (cache->bytes_max && cache->tile_bytes + size > cache->bytes_max / 2) return;
    cache->tile_bytes += size;
    struct tile *t = mem_alloc(sizeof *t);
    *t = (struct tile){
        .segment = s, .bytes = blob_create(size), .key = key, .used_at = store->tiles->lookups, .store = store};
    t->job = (struct job){.run = run_read, .done = on_read, .bytes = size};
    map_u64_set(&store->tiles->by_key, key, t);
    list_append(&store->tiles->all, &t->link);
    store->reads++;
    s->users++;
    executor_submit(store->params.read_executor, &t->job);
}

struct part store_cached_scattered(struct store *store, struct location where)
{
    struct segment *s = segment_find(store, where.segment);
    struct part none = {0};
    if (!s || where.offset < RECORD_HEADER_SIZE || where.size > RECORD_BYTES_MAX - RECORD_HEADER_SIZE) return none;
    if (!store->tiles) {
        store->tiles = mem_zalloc(sizeof *store->tiles);
        list_init(&store->tiles->all);
    }
    uint32_t start = (where.offset - RECORD_HEADER_SIZE) / TILE_BYTES * TILE_BYTES;
    uint64_t key = (uint64_t)where.segment << 32 | start;
    struct tile *t = map_u64_get(&store->tiles->by_key, key);
    store->tiles->lookups++;
    if (!t) start_read(store, s, key);
    /* After a snapshot has been installed, the same ID names another file. */
    if (!t || !t->is_ready || t->segment != s) return none;
    struct part content = {t->bytes, where.offset - start, where.size};
    if (!content_is_intact(where, content, t->size)) return none;
    t->used_at = store->tiles->lookups;
    return content;
}

void tiles_forget(struct store *store, const struct segment *s)
{
    if (!store->tiles) return;
    LIST_FOR_SAFE(&store->tiles->all, link) {
        struct tile *t = LIST_ITEM(link, struct tile, link);
        if (!s || t->segment == s) remove_tile(store->tiles, t);
    }
    if (s) return;
    map_u64_close(&store->tiles->by_key);
    mem_free(store->tiles);
    store->tiles = NULL;
}

void tiles_shrink(struct store *store)
{
    struct tiles *tiles = store->tiles;
    if (!tiles) return;
    LIST_FOR_SAFE(&tiles->all, link) {
        struct tile *t = LIST_ITEM(link, struct tile, link);
        if (t->is_ready && tiles->by_key.count > count_earned(tiles)) remove_tile(tiles, t);
    }
    tiles->shrunk_at = tiles->lookups;
}
