/* Finds bodies in the write-ahead log, and decides whether to borrow them. A wrong answer costs only time or space, because
 * the writer compares the bytes. */
#include "base/hash.h"
#include "replication/log/lend.h"
#include "replication/store/store_internal.h"
#include "replication/sys/throttle.h"

enum {
    BODY_BYTES_MIN = 8 << 10, /* Smaller bodies would make reading slower than the second write does. */
    ORIGINS_MAX = 1 << 16,
    FOREIGN_BYTE_COST = 4, /* Credit grows while the bodies are more than four fifths of the log. */
    BLOCK_BYTES = 4096,
    KEPT_PERCENT = 75,
    THIN_LOANS_MAX = 3, /* in a row. One change of the busy queue causes two. */
    PAUSE_FILES = 8,    /* After those, the store borrows nothing from so many files of the log. */
    CREDIT_BYTES = 2 << 20, /* Borrowing needs this credit, which grows to twice as much at most. */
};

void store_borrow_from(struct store *store, struct log *log, uint32_t group)
{
    if (store->loans.log) return;
    store->loans.log = log;
    store->loans.group = group;
    store->loans.last_blob_id = store->params.random;
}

void store_set_loan_bounds(struct store *store, struct loan_bounds bounds)
{
    store->loans.bounds = bounds;
}

struct loan_figures store_loan_figures(const struct store *store)
{
    struct loan_figures figures = store->loans.figures;
    figures.overwritten_extents = store->mapped.overwritten_extents;
    return figures;
}

static uint32_t body_bytes_min(const struct loans *loans)
{
    return loans->bounds.body_bytes_min ? loans->bounds.body_bytes_min : BODY_BYTES_MIN;
}

static uint32_t credit_bytes(const struct loans *loans)
{
    return loans->bounds.credit_bytes ? loans->bounds.credit_bytes : CREDIT_BYTES;
}

/* --- origins --- */

static struct origin *origin_create(struct origin origin)
{
    return memcpy(mem_alloc(sizeof origin), &origin, sizeof origin);
}

static void origins_destroy(struct origin *origin)
{
    while (origin) {
        struct origin *earlier = origin->earlier;
        mem_free(origin);
        origin = earlier;
    }
}

void loans_forget_origins(struct loans *loans)
{
    struct origin *origin;
    for (size_t at = 0; (origin = map_u64_next(&loans->origins, &at, NULL));) origins_destroy(origin);
    map_u64_close(&loans->origins);
    loans->origin_count = 0;
}

/* An origin outlives its blob, so the address could belong to other bytes by then. Stores on other shards may get the same
 * blob at the same time. */
static uint64_t identify_blob(struct loans *loans, struct blob *blob)
{
    uint64_t id = 0;
    return atomic_compare_exchange_strong(&blob->id, &id, ++loans->last_blob_id) ? loans->last_blob_id : id;
}

/* A follower's entries can share a blob, in ascending order. Bytes that the log gets again replace their blob's origins. */
static void add_origin(struct loans *loans, struct part bytes, uint64_t position)
{
    if (loans->origin_count == ORIGINS_MAX) loans_forget_origins(loans);
    struct origin *origin = origin_create((struct origin){bytes.offset, bytes.size, position, NULL});
    struct origin *earlier = map_u64_set(&loans->origins, identify_blob(loans, bytes.blob), origin);
    if (earlier && earlier->offset + earlier->size <= bytes.offset) {
        origin->earlier = earlier;
        earlier->later = origin;
    } else {
        origins_destroy(earlier);
    }
    loans->origin_count++;
}

static void note_fragment(struct loans *loans, const struct entry_piece *piece, uint64_t position)
{
    if (piece->first) {
        origins_destroy(loans->fragments);
        loans->fragments = NULL;
    }
    const struct origin *last = loans->fragments;
    loans->fragments = origin_create(
        (struct origin){last ? last->offset + last->size : 0, piece->bytes.size, position, loans->fragments});
}

static void note_joined_chunk(struct loans *loans, struct part chunk)
{
    struct origin *first = NULL;
    bool is_complete = loans->fragments->offset + loans->fragments->size == chunk.size;
    while (loans->fragments) {
        struct origin *fragment = loans->fragments;
        loans->fragments = fragment->earlier;
        fragment->earlier = first;
        first = fragment;
    }
    for (const struct origin *f = first; f && is_complete; f = f->earlier)
        add_origin(loans, (struct part){chunk.blob, chunk.offset + f->offset, f->size}, f->position);
    origins_destroy(first);
}

void store_note_entry(struct store *store, const struct entry *entry, const struct entry *whole)
{
    struct loans *loans = &store->loans;
    struct entry_piece piece;
    if (!loans->log || (whole == entry && entry->size < body_bytes_min(loans))) return;
    uint64_t position = log_payload_position(loans->log, loans->group, entry->index);
    if (!position) return;
    if (entry_piece_read(entry, &piece)) {
        note_fragment(loans, &piece, position + ENTRY_HEADER_SIZE);
        if (whole) note_joined_chunk(loans, whole->parts[whole->part_count - 1]);
        return;
    }
    for (uint32_t i = 0; i < entry->part_count; position += entry->parts[i++].size)
        if (entry->parts[i].size >= body_bytes_min(loans)) add_origin(loans, entry->parts[i], position);
}

/* Returns the last origin that begins at or before this offset of the blob, or NULL. */
static const struct origin *find_origin(const struct loans *loans, const struct blob *blob, uint32_t offset)
{
    const struct origin *origin = map_u64_get(&loans->origins, atomic_load(&blob->id));
    while (origin && origin->offset > offset) origin = origin->earlier;
    return origin;
}

/* Returns the position of the first byte in the log, or 0. Lowers `*size` to the bytes that follow it there. */
static uint64_t position_in(const struct origin *origin, struct part bytes, uint32_t *size)
{
    if (!origin || bytes.offset - origin->offset >= origin->size) return 0;
    uint32_t skipped = bytes.offset - origin->offset;
    if (*size > origin->size - skipped) *size = origin->size - skipped;
    return origin->position + skipped;
}

/* --- density --- */

static void charge(struct density *density, uint64_t bytes)
{
    density->credit = bytes < density->credit / FOREIGN_BYTE_COST ? density->credit - bytes * FOREIGN_BYTE_COST : 0;
}

/* Another queue becomes the candidate when the present one has lost its credit. */
static bool is_dense(const struct loans *loans, struct density *density, uint64_t queue, uint64_t position,
                     uint32_t size)
{
    uint64_t needed = credit_bytes(loans);
    struct density next = *density;
    charge(&next, position >= density->end_position ? position - density->end_position : UINT64_MAX);
    if (queue != density->queue && next.credit) return false;
    density->queue = queue;
    density->end_position = position + size;
    density->credit = next.credit + size < 2 * needed ? next.credit + size : 2 * needed;
    density->was_large = true;
    return density->credit >= needed;
}

/* Among borrowed ranges, a small one takes a block of its own. */
static void note_small_body(struct density *density, uint64_t queue)
{
    if (queue != density->queue || !density->was_large) return;
    charge(density, BLOCK_BYTES);
    density->was_large = false;
}

/* --- loans --- */

struct loan *loans_open(struct loans *loans, uint64_t id)
{
    struct loan *loan = map_u64_get(&loans->by_id, id);
    if (loan) return loan;
    loan = mem_zalloc(sizeof *loan);
    loan->id = id;
    map_u64_set(&loans->by_id, id, loan);
    return loan;
}

struct borrower *loan_add_borrower(struct loan *loan, struct borrowing_file file, uint32_t at)
{
    loan->borrowers = mem_grow(loan->borrowers, &loan->capacity, loan->count + 1, sizeof *loan->borrowers);
    loan->borrowers[loan->count] = (struct borrower){file, at, at, 0};
    return &loan->borrowers[loan->count++];
}

void loan_destroy(struct loan *loan)
{
    mem_free(loan->borrowers);
    mem_free(loan);
}

void loans_close(struct loans *loans)
{
    struct loan *loan;
    for (size_t at = 0; (loan = map_u64_next(&loans->by_id, &at, NULL));) loan_destroy(loan);
    map_u64_close(&loans->by_id);
    loans_forget_origins(loans);
    origins_destroy(loans->fragments);
}

static struct borrower *borrower_of(struct loan *loan, struct borrowing_file file, uint32_t at)
{
    for (size_t i = loan->count; i-- > 0;) {
        struct borrower *b = &loan->borrowers[i];
        if (b->file.number == file.number && b->file.identity == file.identity && b->end <= at) return b;
    }
    return loan_add_borrower(loan, file, at);
}

bool loans_is_thin(const struct loans *loans, uint64_t bytes, uint64_t file_size)
{
    return bytes * 100 < file_size * (loans->bounds.kept_percent ? loans->bounds.kept_percent : KEPT_PERCENT);
}

bool loans_lack_space(const struct store *store)
{
    return store->cramped || (store->params.disk && store->params.disk->spare_bytes);
}

/* Queues that take turns with very large messages look dense one by one, but all their loans would be copied back. */
static void note_loan(const struct loans *loans, struct density *density, const struct loan *loan, uint32_t bytes)
{
    if (density->loan && density->loan != loan->id) {
        bool was_thin = loans_is_thin(loans, density->loan_bytes, log_file_size(loans->log));
        density->thin_loans = was_thin ? density->thin_loans + 1 : 0;
        density->loan_bytes = 0;
    }
    density->loan = loan->id;
    density->loan_bytes += bytes;
    if (density->thin_loans < THIN_LOANS_MAX) return;
    density->paused_until_position = density->end_position + PAUSE_FILES * log_file_size(loans->log);
    density->loan = density->loan_bytes = density->thin_loans = 0;
}

/* The random number keeps IDs unique when a new log uses the same sequence numbers again. */
static struct loan *record_loan(struct store *store, const struct loan_request *request, struct log_place place,
                                struct mapped_extent *extent)
{
    uint64_t key[] = {store->params.random, place.sequence, request->queue, request->file.is_segment};
    struct loan *loan = loans_open(&store->loans, hash_bytes(key, sizeof key, 0));
    struct borrower *borrower = borrower_of(loan, request->file, extent->at);
    loan->sequence = place.sequence;
    loan->file_size = place.file_size;
    borrower->bytes += extent->size;
    borrower->end = extent->at + extent->size;
    extent->offset = place.offset;
    extent->loan = loan->id;
    extent->link_at = borrower->at;
    return loan;
}

static struct density *density_for(struct loans *loans, const struct loan_request *request)
{
    return request->file.is_segment ? &loans->queues : &loans->streams;
}

/* The writer of a stream compares without pauses, because its whole group may wait for it (runs_behind()). */
static const struct foreground *foreground_for(const struct store *store, const struct loan_request *request)
{
    return request->file.is_segment && request->body.size >= THROTTLE_LARGE_BYTES ? store->params.foreground : NULL;
}

/* A body has one range for each fragment that it came in. */
static void add_ranges(struct store *store, const struct loan_request *request, const struct origin *origin,
                       struct range_list *list)
{
    struct loans *loans = &store->loans;
    const struct foreground *foreground = foreground_for(store, request);
    struct mapped_extent extent = {.at = request->at, .head_size = (uint8_t)request->head.size};
    if (request->head.size) memcpy(extent.head, request->head.data, request->head.size);
    for (struct part rest = request->body; rest.size; extent = (struct mapped_extent){.at = extent.at + extent.size}) {
        struct log_place place = {0};
        uint32_t size = rest.size;
        while (origin->later && origin->later->offset <= rest.offset) origin = origin->later;
        uint64_t position = position_in(origin, rest, &size);
        extent.size = extent.head_size + size;
        if (position && log_lend(loans->log, position, &place)) {
            note_loan(loans, density_for(loans, request), record_loan(store, request, place, &extent), extent.size);
            if (position + size > list->end_position) list->end_position = position + size;
        }
        list->items = mem_grow(list->items, &list->capacity, list->count + 1, sizeof *list->items);
        list->items[list->count++] = (struct borrowed_range){extent, part_slice(rest).data, place.sequence, foreground};
        rest.offset += size;
        rest.size -= size;
    }
}

/* A link costs a sync and two files, which tiny stream segments would not repay. */
static bool is_wanted(struct loans *loans, const struct loan_request *request, uint64_t position)
{
    struct density *density = density_for(loans, request);
    if (!request->queue || !is_dense(loans, density, request->queue, position, request->body.size)) return false;
    return position >= density->paused_until_position &&
           (request->file.is_segment || request->at >= credit_bytes(loans) / 2);
}

bool loans_choose(struct store *store, const struct loan_request *request, struct range_list *list)
{
    struct loans *loans = &store->loans;
    uint32_t size = request->body.size;
    CHECK(request->head.size <= EXTENT_HEAD_MAX);
    bool is_large = loans->log && !loans->cannot_link && size >= body_bytes_min(loans);
    const struct origin *origin = is_large ? find_origin(loans, request->body.blob, request->body.offset) : NULL;
    uint64_t position = position_in(origin, request->body, &size);
    if (!position) {
        note_small_body(density_for(loans, request), request->queue);
        return false;
    }
    if (!(is_wanted(loans, request, position) || loans->bounds.borrows_all) || loans_lack_space(store)) return false;
    add_ranges(store, request, origin, list);
    loans->figures.queue_bodies += request->file.is_segment;
    loans->figures.stream_bodies += !request->file.is_segment;
    return true;
}

bool loans_wait_for_log(const struct store *store, const struct range_list *list)
{
    return list->count && list->end_position > log_durable(store->loans.log) && !log_waits_for_room(store->loans.log);
}

void loans_require_durable(const struct store *store, struct range_list *list)
{
    if (!list->count || list->end_position <= log_durable(store->loans.log)) return;
    for (size_t i = 0; i < list->count; i++) list->items[i].sequence = 0;
    list->end_position = 0;
}

int loans_write(struct store *store, struct file *file, const struct borrowed_range *ranges, size_t count,
                struct err *err)
{
    bool cannot_link = store->loans.cannot_link;
    int code = count ? mapped_append(file, log_directory(store->loans.log), ranges, count, &cannot_link, err) : 0;
    if (cannot_link) store->loans.cannot_link = true;
    return code;
}
