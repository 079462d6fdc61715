/* A checkpoint: places are given out at once on the loop, the bytes are written later on the executor, and nothing
 * counts before the manifest is durable. */
#include <stdlib.h>
#include <sys/uio.h>

#include "base/pile.h"
#include "base/u64.h"
#include "replication/store/sole.h"
#include "replication/store/store_internal.h"
#include "replication/store/table_records.h"

enum {
    WRITE_SIZE = 1 << 20,      /* bytes of one write */
    MANIFEST_LARGE = 256 << 10 /* among small blocks it would leave a hole when it goes, and a new one comes each second */
};

enum item_kind { ITEM_HELD, ITEM_MOVE, ITEM_BORROWED };

struct item { /* one for each message: it is kept small */
    struct location where;
    uint32_t kind : 2, references : 30;
    union {
        const uint8_t *data;  /* held or borrowed: it lies in a blob of `held` */
        struct location from; /* move */
    };
};
_Static_assert(sizeof(struct item) == 32, "no bytes between what it has");

/* A sequence of new segments, with their records in the order of the files. */
struct output {
    struct pile items;    /* struct item */
    struct segment *open; /* NULL: the next record begins a new one */
    bool stays_cached;
    uint64_t queue; /* that has the open segment for itself, or 0 */
    struct borrower borrower; /* of the open segment */
    struct range_list borrowed;
};

struct checkpoint {
    struct job job;
    struct store *store;
    struct output common, separate;
    struct output *unshared, *last;       /* where unshared contents go, and where the last content went */
    struct map_u64 by_address, by_source; /* struct item: the held and the moved records that can be shared */
    struct pile held;  /* struct blob *: that the items lie in; neighbours that are the same are held once */
    struct blob *held_last;
    struct pile sources; /* struct segment *: that contents are copied from */
    struct segment **segments; /* made by this checkpoint */
    size_t segment_count, segment_capacity;
    struct buf machine, configuration, manifest, named; /* `named`: the segments, as the manifest lists them */
    struct buf runs, unsynced;                          /* the same of runs; numbers of those to be synced */
    struct fiber *fiber;
    struct manifest head;
    bool cold, stamps_segments;
    bool writes_copy, deletes_copy; /* of the manifest */
    uint64_t reserved_bytes; /* of struct store_compactions */
    uint64_t merged_bytes;
    uint64_t segment_size_max;
    store_checkpoint_cb done;
    void *arg;
    /* the writer's own */
    struct file *out;
    struct buf pending;
    uint32_t written;
    struct borrowed_range *ranges; /* from the first one of the open file on */
    size_t range_count;            /* that the open file has */
    bool in_doubt;         /* failed, but the new manifest may be the one that a restart finds */
    bool run_lost;         /* see run_sync() */
    uint32_t from_segment; /* what from_file is open on */
    struct file *from_file;
    uint32_t unreadable_segment; /* from which a content could not be moved; 0: none */
    struct err err;
};

bool store_checkpoint_running(const struct store *store)
{
    return store->running != NULL;
}

static uint64_t spare_bytes(const struct store *store)
{
    return store->params.disk ? store->params.disk->spare_bytes : 0;
}

bool segment_can_be_copied(const struct store *store, const struct segment *s)
{
    uint64_t needed = segment_needed_bytes(s), spare = spare_bytes(store);
    return !spare || needed <= spare || needed <= store->params.disk->loan_bytes;
}

/* A compacted file of tiny records consists largely of their headers, and must not be compacted again for those. */
static uint64_t useful_bytes(const struct segment *s)
{
    return s->payload_bytes ? s->payload_bytes : s->size;
}

/* A damaged segment stays as it is until it is patched: moving its messages would fail the checkpoint. */
static bool is_mostly_dead(const struct store *store, const struct segment *s)
{
    if (!segment_can_be_copied(store, s)) return false;
    if (s->damaged && s->live) return s->damaged == FILE_PATCHED;
    uint64_t needed = segment_needed_bytes(s), spare = spare_bytes(store), useful = useful_bytes(s);
    bool is_eager = spare || s->sharing.references_max > 1;
    return needed * 100 < (uint64_t)s->size * STORE_EVACUATE_PERCENT || segment_has_idle_waste(s) ||
           (is_eager && needed * 100 < useful * STORE_EVACUATE_EAGER_PERCENT);
}

/* Messages that move from queue to queue leave dead bytes behind, which during an alarm must not take the space for the next
 * moves, however small a part of their segments they are. Returns the segment that has most of them, or NULL if the store has
 * little compared with the space that is left. */
static struct segment *find_most_wasteful(const struct store *store)
{
    enum { TOLERATED_PART = 64, TOLERATED_MAX = 1 << 20 }; /* The disk holds the stores of many Raft groups. */
    uint64_t space = store->params.disk ? store->params.disk->loan_bytes : 0, total = 0, most = 0;
    struct segment *s, *chosen = NULL;
    for (size_t at = 0; space && (s = map_u64_next(&store->segments, &at, NULL));) {
        if (!s->current || !s->live || s->damaged || !segment_can_be_copied(store, s)) continue;
        uint64_t dead = useful_bytes(s) - u64_min(useful_bytes(s), segment_needed_bytes(s));
        total += dead;
        if (dead <= most) continue;
        most = dead;
        chosen = s;
    }
    return total > u64_min(space / TOLERATED_PART, TOLERATED_MAX) ? chosen : NULL;
}

bool store_gives_back(const struct store *store)
{
    uint64_t bytes = 0;
    size_t at = 0;
    const struct segment *s, *wasteful = find_most_wasteful(store);
    while ((s = map_u64_next(&store->segments, &at, NULL)))
        if (s->current && (s == wasteful || is_mostly_dead(store, s))) bytes += s->size - segment_needed_bytes(s);
    return bytes > store->manifest_bytes.size;
}

/* A shared record is copied once, but each of its references takes memory and time. */
static uint64_t evacuation_cost(const struct segment *s)
{
    enum { REFERENCES_PER_COPY = 8 };
    uint64_t copied = segment_needed_bytes(s);
    return copied + (s->live - copied) / REFERENCES_PER_COPY;
}

static bool reserve_evacuation(struct store *store, const struct segment *s)
{
    struct store_disk *disk = store->params.disk;
    if (!disk || !disk->compactions) return true;
    uint64_t bytes = segment_needed_bytes(s), total = atomic_fetch_add(&disk->compactions->reserved_bytes, bytes) + bytes;
    bool fits = !disk->spare_bytes || total <= disk->spare_bytes;
    if (!fits && total > bytes) {
        disk->compactions->reserved_bytes -= bytes;
        return false;
    }
    disk->has_taken_loan |= !fits;
    store->running->reserved_bytes += bytes;
    return true;
}

static void consider_evacuation(struct store *store, struct segment *s, bool is_most_wasteful, uint64_t *moved)
{
    if (s->evacuating && s->damaged == FILE_PATCHED) s->damaged = FILE_DAMAGED; /* The last attempt has failed. */
    s->evacuating = (uint32_t)(s->key >> 32) == store->lineage && s->live && (is_most_wasteful || is_mostly_dead(store, s)) &&
                    *moved < STORE_EVACUATE_BYTES_MAX && reserve_evacuation(store, s);
    if (s->evacuating) *moved += evacuation_cost(s);
}

static void choose_evacuated(struct store *store)
{
    uint64_t moved = store->cramped ? STORE_EVACUATE_BYTES_MAX : 0;
    struct segment *s, *wasteful = find_most_wasteful(store);
    if (wasteful) consider_evacuation(store, wasteful, true, &moved);
    for (size_t at = 0; (s = map_u64_next(&store->segments, &at, NULL));)
        if (s != wasteful) consider_evacuation(store, s, false, &moved);
}

static void reserve_manifest(struct buf *b, size_t size)
{
    bool is_padded = size >= MANIFEST_LARGE && size < MEM_MAPPED_FROM; /* A mapped block leaves no hole in the heap. */
    if (size) buf_reserve(b, is_padded ? MEM_MAPPED_FROM : size);
    if (is_padded) mem_in_small_pages(b->data, b->capacity); /* Huge pages would round it up to 2 MiB in each Raft group. */
}

struct checkpoint *store_checkpoint_begin(struct store *store, uint64_t index, uint64_t term,
                                          uint64_t configuration_index, struct slice configuration)
{
    CHECK(!store->running);
    struct checkpoint *c = mem_zalloc(sizeof *c);
    c->store = store;
    c->stamps_segments = store->stamps_segments;
    c->segment_size_max = segment_size_max(store);
    c->unshared = c->last = &c->common;
    buf_put_slice(&c->configuration, configuration);
    size_t last = store->manifest.machine.size;
    reserve_manifest(&c->machine, last + last / 4); /* it seldom grows more */
    c->head = (struct manifest){.index = index, .term = term, .configuration_index = configuration_index};
    store->running = c;
    choose_evacuated(store);
    return c;
}

void checkpoint_set_cold(struct checkpoint *c)
{
    c->cold = true;
}

struct buf *checkpoint_manifest(struct checkpoint *c)
{
    return &c->machine;
}

void checkpoint_set_fiber(struct checkpoint *c, struct fiber *f)
{
    c->fiber = f;
}

struct fiber *checkpoint_fiber(const struct checkpoint *c)
{
    return c->fiber;
}

void checkpoint_new_segment(struct checkpoint *c)
{
    c->separate.open = NULL;
    c->separate.stays_cached = false;
    c->separate.queue = 0;
    c->unshared = &c->separate;
}

void checkpoint_new_queue_segment(struct checkpoint *c, uint64_t queue)
{
    checkpoint_new_segment(c);
    c->separate.queue = queue;
}

void checkpoint_new_cached_segment(struct checkpoint *c)
{
    checkpoint_new_segment(c);
    c->separate.stays_cached = true;
}

/* Small merges save the most reads for their cost, so large ones must leave them a part. */
bool checkpoint_reserve_merge(struct checkpoint *c, uint64_t bytes, bool is_overdue)
{
    enum { SMALL_MERGE_BYTES = 64 << 10, ALL_MERGES_MAX = 24 << 20, LARGE_MERGES_MAX = 16 << 20 };
    struct store_disk *disk = c->store->params.disk;
    uint64_t used = disk ? disk->merging_bytes : c->merged_bytes, spare = spare_bytes(c->store);
    bool has_memory = used < (bytes > SMALL_MERGE_BYTES ? LARGE_MERGES_MAX : ALL_MERGES_MAX);
    _Atomic uint64_t *reserved = disk && disk->compactions ? &disk->compactions->reserved_bytes : NULL;
    bool has_space = !spare || (reserved ? *reserved : used) + bytes <= spare;
    if (c->store->cramped || !has_space || (!has_memory && !is_overdue)) return false;
    c->merged_bytes += bytes;
    if (disk) disk->merging_bytes += bytes;
    if (reserved) {
        *reserved += bytes;
        c->reserved_bytes += bytes;
    }
    return true;
}

void checkpoint_use_common_segment(struct checkpoint *c)
{
    if (c->store->has_old_layout) checkpoint_new_segment(c);
    else c->unshared = c->last = &c->common;
}

/* --- places --- */

uint64_t segment_size_max(const struct store *store)
{
    enum { LIMIT_PART = 8, SMALL_BYTES = 8 << 20, SMALL_FILES = 16, TINY_BYTES = 32 << 10 };
    uint64_t limit = store->params.disk ? store->params.disk->free_limit : 0;
    if (!limit) return STORE_SEGMENT_SIZE_MAX;
    /* A very low limit must not turn a large store into countless files. */
    uint64_t least = u64_max(TINY_BYTES, u64_min(SMALL_BYTES, store->disk / SMALL_FILES));
    return u64_min(STORE_SEGMENT_SIZE_MAX, u64_max(least, limit / LIMIT_PART));
}

static struct segment *segment_for(struct checkpoint *c, struct output *out, uint32_t size)
{
    uint64_t size_max = out->stays_cached ? STORE_SEGMENT_SIZE_MAX : c->segment_size_max; /* The former hold no messages. */
    if (out->open && (uint64_t)out->open->size + RECORD_HEADER_SIZE + size <= size_max) return out->open;
    c->segments = mem_grow(c->segments, &c->segment_capacity, c->segment_count + 1, sizeof(struct segment *));
    struct segment *s = segment_add(c->store, c->store->lineage, c->store->next_segment++, 0, 0);
    s->writing = true;
    s->stays_cached = out->stays_cached;
    s->size = SEGMENT_HEADER_SIZE;
    c->store->disk += SEGMENT_HEADER_SIZE;
    c->segments[c->segment_count++] = out->open = s;
    out->borrower = (struct borrower){0};
    return s;
}

static struct item *place(struct checkpoint *c, struct output *out, uint32_t size, uint8_t kind)
{
    struct segment *s = segment_for(c, out, size);
    struct item *item = pile_add(&out->items, sizeof *item);
    c->last = out;
    *item = (struct item){.kind = kind, .references = 1, .where = {s->id, s->size + RECORD_HEADER_SIZE, size}};
    s->size += RECORD_HEADER_SIZE + size;
    s->payload_bytes += size;
    c->store->disk += RECORD_HEADER_SIZE + size;
    return item;
}

static void hold(struct checkpoint *c, struct blob *blob)
{
    if (c->held_last == blob) return;
    c->held_last = blob_ref(blob);
    *(struct blob **)pile_add(&c->held, sizeof blob) = blob;
}

static struct item *place_held(struct checkpoint *c, struct output *out, struct part bytes)
{
    struct item *item = place(c, out, bytes.size, ITEM_HELD);
    item->data = bytes.blob->data + bytes.offset;
    hold(c, bytes.blob);
    return item;
}

/* The writer fills in the record's header. */
static struct item *place_content(struct checkpoint *c, struct output *out, struct part content)
{
    static const uint8_t header[RECORD_HEADER_SIZE];
    struct item *item = place_held(c, out, content);
    struct loan_request request = {&out->borrower, out->queue ? BORROWER_QUEUE : BORROWER_COMMON,
                                   item->where.offset - RECORD_HEADER_SIZE, slice_of(header, sizeof header), content};
    if (loans_choose(c->store, &request, &out->borrowed)) item->kind = ITEM_BORROWED;
    return item;
}

/* Adds a reference to the record with this key. Returns NULL if there is none yet. */
static struct item *share(struct checkpoint *c, const struct map_u64 *records, uint64_t key, uint32_t size)
{
    struct item *item = map_u64_get(records, key);
    if (!item || item->where.size != size) return NULL;
    struct segment_sharing *sharing = &segment_find(c->store, item->where.segment)->sharing;
    if (++item->references > sharing->references_max) sharing->references_max = item->references;
    return item;
}

struct location checkpoint_add(struct checkpoint *c, struct part content)
{
    struct location where = place_content(c, c->unshared, content)->where;
    store_retain(c->store, where);
    c->store->figures.writes++;
    return where;
}

struct location checkpoint_add_shared(struct checkpoint *c, struct part content)
{
    if (c->store->has_old_layout) return checkpoint_add(c, content);
    uint64_t address = (uintptr_t)(content.blob->data + content.offset); /* The blob is held, so it is not reused. */
    struct item *item = share(c, &c->by_address, address, content.size);
    if (!item) {
        item = place_content(c, &c->common, content);
        map_u64_set(&c->by_address, address, item);
        c->store->figures.writes++;
    }
    store_retain(c->store, item->where);
    return item->where;
}

struct location checkpoint_move(struct checkpoint *c, struct location from)
{
    struct segment *old = segment_find(c->store, from.segment);
    CHECK(old);
    bool is_shared = old->sharing.references_max > 1;
    uint64_t source = (uint64_t)from.segment << 32 | from.offset;
    struct item *item = is_shared ? share(c, &c->by_source, source, from.size) : NULL;
    if (!item) {
        item = place(c, is_shared ? &c->common : c->unshared, from.size, ITEM_MOVE);
        item->from = from;
        if (is_shared) map_u64_set(&c->by_source, source, item);
    }
    store_retain(c->store, item->where);
    if (!old->moved) { /* The writer reads the file even if the machine releases everything in it. */
        old->users++;
        *(struct segment **)pile_add(&c->sources, sizeof(struct segment *)) = old;
    }
    old->moved += from.size;
    return item->where;
}

struct location checkpoint_add_raw(struct checkpoint *c, struct slice bytes)
{
    struct blob *copy = blob_copy(bytes.data, bytes.size);
    struct location where = place_held(c, c->last, (struct part){copy, 0, copy->size})->where;
    blob_unref(copy);
    c->store->figures.index_writes++;
    return where;
}

/* --- writing, on the executor --- */

void segment_put_record_header(struct buf *b, struct location where, struct slice content,
                               const struct foreground *foreground)
{
    CHECK(where.size == content.size);
    buf_put_le32(b, where.size);
    buf_put_le64(b, record_checksum_throttled(where.segment, where.offset, content, foreground));
}

/* What is gathered, and what follows it. */
static int write_with(struct checkpoint *c, struct slice more)
{
    struct iovec parts[] = {{c->pending.data, c->pending.size}, {(void *)more.data, more.size}};
    int code = c->store->params.fs->pwritev(c->out, parts, 2, c->written, &c->err);
    c->written += (uint32_t)(c->pending.size + more.size);
    buf_clear(&c->pending);
    return code;
}

static int write_pending(struct checkpoint *c)
{
    return c->pending.size ? write_with(c, slice_of(NULL, 0)) : 0;
}

static int finish_segment(struct checkpoint *c)
{
    if (!c->out) return 0;
    int code = write_pending(c);
    if (!code) code = loans_write(c->store, c->out, c->ranges, c->range_count, &c->err);
    if (c->range_count) c->ranges += c->range_count;
    c->range_count = 0;
    if (!code) code = c->store->params.fs->sync(c->out, &c->err);
    c->store->params.fs->close(c->out);
    c->out = NULL;
    return code;
}

static int begin_segment(struct checkpoint *c, const struct segment *s)
{
    char path[STORE_PATH_MAX];
    int code = finish_segment(c);
    segment_path(c->store, s, path);
    int how = FS_CREATE | FS_TRUNCATE | FS_BULK | (c->cold && !s->stays_cached ? FS_COLD : 0);
    if (!code) code = c->store->params.fs->open(c->store->params.fs, path, how, &c->out, &c->err);
    c->written = 0;
    segment_put_header(&c->pending, s->id, c->stamps_segments ? s->identity : 0);
    return code;
}

static struct manifest_segment source_named(const struct checkpoint *c, uint32_t id)
{
    for (size_t i = 0;; i++) {
        CHECK(i < c->sources.count);
        const struct segment *s = *(struct segment **)pile_at(&c->sources, i);
        if (s->id == id) return segment_named(s);
    }
}

/* An evacuated content, read through a handle of the writer's own. */
static int read_moved(struct checkpoint *c, const struct item *item, struct buf *bytes)
{
    struct fs *fs = c->store->params.fs;
    struct segment named = {.key = (uint64_t)c->head.lineage << 32 | item->from.segment, .id = item->from.segment};
    char path[STORE_PATH_MAX];
    segment_path(c->store, &named, path);
    if (!c->from_file || c->from_segment != item->from.segment) {
        if (c->from_file) fs->close(c->from_file);
        c->from_file = NULL;
        int code = fs->open(fs, path, FS_READ_ONLY, &c->from_file, &c->err);
        if (code) return code;
        c->from_segment = item->from.segment;
        code = segment_check_stamp(fs, c->from_file, path, source_named(c, c->from_segment), &c->err);
        if (code) return code;
    }
    size_t size = RECORD_HEADER_SIZE + item->from.size, got = 0;
    buf_clear(bytes);
    int code =
        fs->pread(c->from_file, buf_reserve(bytes, size), size, item->from.offset - RECORD_HEADER_SIZE, &got, &c->err);
    if (code) return code;
    struct reader r = reader_of(slice_of(bytes->data, got));
    struct slice content = slice_of(bytes->data + RECORD_HEADER_SIZE, item->from.size);
    bool sound = reader_le32(&r) == item->from.size &&
                 reader_le64(&r) == record_checksum_throttled(item->from.segment, item->from.offset, content,
                                                              c->store->params.foreground);
    if (got != size || !sound)
        return (int)err_set(&c->err, ERR_CORRUPT, "%s: the record at offset %u is damaged", path,
                            item->from.offset - RECORD_HEADER_SIZE);
    return 0;
}

/* Leaves a hole for the record, and counts its ranges for finish_segment(). */
static int skip_borrowed(struct checkpoint *c, const struct item *item)
{
    int code = write_pending(c);
    struct mapped_extent *first = &c->ranges[c->range_count].extent;
    CHECK(first->at == c->written);
    CHECK(first->at + RECORD_HEADER_SIZE == item->where.offset);
    segment_put_record_header(&c->pending, item->where, slice_of(item->data, item->where.size),
                              c->store->params.foreground);
    memcpy(first->head, c->pending.data, RECORD_HEADER_SIZE);
    buf_clear(&c->pending);
    while (c->written < item->where.offset + item->where.size) c->written += c->ranges[c->range_count++].extent.size;
    return code;
}

static int write_item(struct checkpoint *c, const struct item *item, struct buf *scratch)
{
    if (item->kind == ITEM_BORROWED) return skip_borrowed(c, item);
    struct slice content = {.size = item->where.size};
    if (item->kind == ITEM_HELD) {
        content.data = item->data;
    } else {
        int code = read_moved(c, item, scratch);
        if (code) {
            c->unreadable_segment = item->from.segment;
            return code;
        }
        content.data = scratch->data + RECORD_HEADER_SIZE;
    }
    CHECK(c->written + c->pending.size + RECORD_HEADER_SIZE == item->where.offset);
    segment_put_record_header(&c->pending, item->where, content, c->store->params.foreground);
    if (content.size >= WRITE_SIZE) return write_with(c, content);
    buf_put_slice(&c->pending, content);
    return c->pending.size >= WRITE_SIZE ? write_pending(c) : 0;
}

static int write_items(struct checkpoint *c, const struct output *out)
{
    const struct pile *items = &out->items;
    c->ranges = out->borrowed.items;
    struct buf scratch = {0};
    uint32_t segment = 0;
    size_t next = 0;
    int code = 0;
    for (size_t i = 0; i < items->count && !code; i++) {
        const struct item *item = pile_at(items, i);
        if (item->where.segment != segment) {
            segment = item->where.segment;
            while (c->segments[next]->id != segment) next++;
            code = begin_segment(c, c->segments[next]);
        }
        if (!code) code = write_item(c, item, &scratch);
    }
    if (!code) code = finish_segment(c);
    else if (c->out) c->store->params.fs->close(c->out);
    c->out = NULL;
    if (c->from_file) c->store->params.fs->close(c->from_file);
    c->from_file = NULL;
    buf_close(&scratch);
    return code;
}

static void run_checkpoint(struct job *job)
{
    struct checkpoint *c = LIST_ITEM(job, struct checkpoint, job);
    struct fs *fs = c->store->params.fs;
    reserve_manifest(&c->manifest, c->machine.size);
    manifest_encode(&c->head, &c->manifest); /* it may be long: not on the loop */
    buf_close(&c->machine);                  /* a deep queue's is some megabytes */
    int code = write_items(c, &c->common);
    if (!code) code = write_items(c, &c->separate);
    struct reader unsynced = reader_of(buf_slice(&c->unsynced));
    while (!code && reader_left(&unsynced)) code = run_sync(c->store, reader_le64(&unsynced), &c->run_lost, &c->err);
    if (!code && (c->segment_count || c->unsynced.size)) code = fs->sync_dir(fs, c->store->directory, &c->err);
    if (!code) code = manifest_write(c->store, buf_slice(&c->manifest), &c->in_doubt, &c->err);
    if (!code && (c->writes_copy || c->deletes_copy))
        manifest_copy_write(fs, c->store->directory, c->writes_copy ? buf_slice(&c->manifest) : (struct slice){0});
}

/* --- the end, on the loop --- */

static void release_sources(struct checkpoint *c)
{
    for (size_t i = 0; i < c->sources.count; i++) {
        struct segment *s = *(struct segment **)pile_at(&c->sources, i);
        CHECK(s->users);
        s->moved = 0;
        s->users--;
    }
}

/* A restart may find either manifest, so the files of both stay until another one is durable. */
static void keep_named_segments(struct checkpoint *c)
{
    for (uint32_t i = 0; i < c->head.segment_count; i++) {
        struct segment *s = segment_find(c->store, manifest_segment(&c->head, i).id);
        CHECK(s);
        s->current = true;
    }
}

/* No later manifest can name a segment of a failed checkpoint, whatever the machine does. */
static void discard_new_segments(struct checkpoint *c)
{
    for (size_t i = 0; i < c->segment_count; i++) c->segments[i]->live = 0;
}

/* What a manifest names stays while the manifest is being written. */
static void pin_named_segments(struct checkpoint *c, bool pin)
{
    for (uint32_t i = 0; i < c->head.segment_count; i++) {
        struct segment *s = segment_find(c->store, manifest_segment(&c->head, i).id);
        CHECK(s);
        if (pin) s->users++;
        else s->users--;
    }
}

static void checkpoint_free(struct checkpoint *c)
{
    if (c->store->params.disk) c->store->params.disk->merging_bytes -= c->merged_bytes;
    for (size_t i = 0; i < c->held.count; i++) blob_unref(*(struct blob **)pile_at(&c->held, i));
    pile_close(&c->held);
    pile_close(&c->common.items);
    pile_close(&c->separate.items);
    mem_free(c->common.borrowed.items);
    mem_free(c->separate.borrowed.items);
    pile_close(&c->sources);
    mem_free(c->segments);
    buf_close(&c->machine);
    buf_close(&c->configuration);
    buf_close(&c->named);
    buf_close(&c->runs);
    buf_close(&c->unsynced);
    buf_close(&c->manifest);
    buf_close(&c->pending);
    mem_free(c);
}

static void on_written(struct job *job)
{
    struct checkpoint *c = LIST_ITEM(job, struct checkpoint, job);
    struct store *store = c->store;
    bool durable = c->err.code == ERR_OK;
    c->store->figures.checkpoints += durable;
    store->cramped = c->err.code == ERR_NO_SPACE; /* the next one writes no more than it must */
    CHECK(store->running == c);
    if (c->reserved_bytes) store->params.disk->compactions->ended_bytes += c->reserved_bytes;
    store->running = NULL;
    if (c->unreadable_segment) damage_mark(store, &segment_find(store, c->unreadable_segment)->damaged, &c->err, false);
    loans_unpin(store, &c->common.borrowed);
    loans_unpin(store, &c->separate.borrowed);
    release_sources(c);
    pin_named_segments(c, false);
    if (c->in_doubt) keep_named_segments(c);
    if (!durable) discard_new_segments(c);
    if (durable) CHECK(manifest_adopt(store, &c->manifest, NULL));
    if (durable) damage_end_checkpoint(store);
    if (c->run_lost && c->err.code == ERR_NOT_FOUND) store_lose_state(store, &c->err);
    else if (c->run_lost) store_fail(store, &c->err); /* the log brings it again at the next start */
    store->in_doubt = !durable && (store->in_doubt || c->in_doubt);
    if (!store->in_doubt) runs_unname(store);
    c->done(c->arg, durable ? NULL : &c->err);
    for (size_t i = 0; i < c->segment_count; i++) c->segments[i]->writing = false;
    if (store->cramped) segments_drop_spare(store);
    else segments_drop_unused(store);
    runs_unpin(store);
    runs_drop_unused(store);
    checkpoint_free(c);
}

static int by_id(const void *a, const void *b)
{
    uint32_t left = (*(struct segment *const *)a)->id, right = (*(struct segment *const *)b)->id;
    return left < right ? -1 : left > right;
}

static void fill_head(struct checkpoint *c)
{
    size_t at = 0;
    struct segment *s;
    struct store *store = c->store;
    struct segment **named = mem_alloc((store->segments.count + 1) * sizeof(struct segment *));
    while ((s = map_u64_next(&store->segments, &at, NULL)))
        if (s->live > s->moved && (uint32_t)(s->key >> 32) == store->lineage) named[c->head.segment_count++] = s;
    qsort(named, c->head.segment_count, sizeof(struct segment *), by_id);
    c->head.run_count = runs_name(store, &c->runs, &c->unsynced);
    c->head.runs = buf_slice(&c->runs);
    c->head.version = c->head.run_count ? MANIFEST_VERSION : store->manifest_version;
    for (uint32_t i = 0; i < c->head.segment_count; i++)
        manifest_put_segment(&c->named, c->head.version,
                             (struct manifest_segment){named[i]->id, named[i]->size, named[i]->identity});
    mem_free(named);
    c->head.lineage = store->lineage;
    c->head.next_segment = store->next_segment;
    c->head.configuration = buf_slice(&c->configuration);
    c->head.segments = buf_slice(&c->named);
    c->head.machine = buf_slice(&c->machine);
}

void store_checkpoint_run(struct store *store, struct checkpoint *c, store_checkpoint_cb done, void *arg)
{
    CHECK(store->running == c);
    c->done = done;
    c->arg = arg;
    map_u64_close(&c->by_address);
    map_u64_close(&c->by_source);
    loans_forget_origins(&store->loans);
    loans_pin(store, &c->common.borrowed);
    loans_pin(store, &c->separate.borrowed);
    bool is_short_of_space = store->cramped || (store->params.disk && store->params.disk->spare_bytes);
    c->writes_copy = store_is_only_replica(store) && !is_short_of_space;
    c->deletes_copy =
        !c->writes_copy && store->damage.is_only_replica; /* Only the store of a Raft group can have one. */
    fill_head(c);
    pin_named_segments(c, true);
    c->job = (struct job){.run = run_checkpoint, .done = on_written};
    if (!runs_hold(store, c)) store_checkpoint_go(c);
}

void store_checkpoint_go(struct checkpoint *c)
{
    executor_submit(c->store->params.executor, &c->job);
}

void store_checkpoint_fail(struct checkpoint *c, const struct err *err)
{
    c->err = *err;
    on_written(&c->job);
}
