/* A large chunk goes in several entries, a piece in each. So neither the log nor a link nor a follower ever has much of it
 * to do at once, and what is small, of this group's neighbours, goes in between.
 *
 * The leader has one chunk under way at a time, and the log writes one piece of it with each flush. Every replica joins the
 * pieces as they are committed; with the last of them the machine gets the chunk, as if it had come in that entry. Pieces
 * without an end (their leader leads no more) count for nothing: whoever sent the chunk sends it again. */
#include "base/check.h"
#include "replication/group/group_internal.h"
#include "replication/sys/bulk_memory.h"

enum {
    PIECE_BYTES = 512 << 10,              /* of a chunk, in one entry: some milliseconds of a slow disk */
    PIECES_IN_FLIGHT_BYTES_MAX = 4 << 20, /* not committed */
    THROTTLED_PARTS = 4,                  /* beside small messages a piece is so many times smaller ... */
    THROTTLED_PART_NS = 2000000,          /* ... but has another part for so much that the disk takes in any case */
};

static uint32_t piece_bytes(const struct group *g)
{
    return g->params.piece_bytes ? g->params.piece_bytes : PIECE_BYTES;
}

/* --- the leader's side --- */

bool pieces_wanted(const struct group *g, struct part chunk)
{
    return chunk.size > 2 * piece_bytes(g);
}

bool group_sends_pieces(const struct group *g)
{
    return g->large.chunk.blob != NULL;
}

/* ERR_BUSY: another one is under way. That one hurries from now on, or the throttle would make a line that never ends. */
int pieces_begin(struct group *g, struct part chunk)
{
    if (group_sends_pieces(g)) {
        g->large.throttle = (struct throttle){0};
        return ERR_BUSY;
    }
    if (g->now_ms < g->cut.large_chunks_from_ms) return ERR_BUSY;
    g->large = (struct large){.chunk = chunk, .throttle = {g->params.foreground}};
    return 0;
}

void pieces_drop(struct group *g)
{
    blob_unref(g->large.chunk.blob);
    g->large = (struct large){0};
}

static bool may_go(const struct group *g, uint32_t size)
{
    uint64_t in_flight = core_last_index(g->core) - g->commit;
    return in_flight < GROUP_ENTRIES_IN_FLIGHT_MAX &&
           (!in_flight || g->in_flight_bytes + size <= PIECES_IN_FLIGHT_BYTES_MAX);
}

/* A small message waits for the piece that is being written, on each replica. */
static uint32_t next_size(const struct group *g)
{
    const struct large *l = &g->large;
    uint32_t left = l->chunk.size - l->sent, size = piece_bytes(g);
    uint64_t parts = 1 + l->quickest_ns / THROTTLED_PART_NS;
    if (parts < THROTTLED_PARTS && foreground_is_active(l->throttle.foreground))
        size = size / THROTTLED_PARTS * (uint32_t)parts;
    return left < size ? left : size;
}

static void pause_after_write(struct group *g)
{
    struct large *l = &g->large;
    uint64_t took_ns = throttle_end(&l->throttle);
    if (!took_ns) return;
    if (!l->quickest_ns || took_ns < l->quickest_ns) l->quickest_ns = took_ns;
    l->next_ms = g->now_ms + throttle_pause_ms(&l->throttle);
}

uint64_t pieces_deadline_ms(const struct group *g)
{
    return group_sends_pieces(g) && g->large.next_ms > g->now_ms ? g->large.next_ms : UINT64_MAX;
}

/* The next piece. The log has nothing else of this group to write, but what was sealed in this turn. */
void pieces_seal(struct group *g)
{
    struct large *l = &g->large;
    if (!group_sends_pieces(g)) return;
    pause_after_write(g);
    uint32_t size = next_size(g);
    if (g->now_ms < l->next_ms || !may_go(g, size)) return;
    struct entry_piece piece = {.first = !l->sent, .chunk_size = l->chunk.size, .time_ms = g->machine_ms};
    struct part parts[] = {entry_piece_header(&piece), {blob_ref(l->chunk.blob), l->chunk.offset + l->sent, size}};
    if (!batch_submit(g, parts, 2)) return; /* not a leader any more: the rest is dropped soon */
    l->sent += size;
    throttle_begin(&l->throttle);
    if (l->sent == l->chunk.size) pieces_drop(g);
}

/* --- every replica's --- */

bool pieces_open(const struct group *g)
{
    return g->joined.chunk_size > 0;
}

void pieces_forget(struct group *g)
{
    blob_unref(g->joined.bytes.blob);
    g->joined = (struct joined){0};
}

/* What lies behind the last piece anyway (the leader has the whole chunk in memory) is not copied. */
static void add(struct group *g, struct part bytes)
{
    struct joined *j = &g->joined;
    struct part *all = &j->bytes;
    if (!all->blob) {
        *all = bytes;
        blob_ref(bytes.blob);
    } else if (!j->copied && bytes.blob == all->blob && bytes.offset == all->offset + all->size) {
        all->size += bytes.size;
    } else {
        if (!j->copied) {
            struct blob *whole = bulk_memory_take(g->params.bulk_memory, j->chunk_size);
            memcpy(whole->data, part_slice(*all).data, all->size);
            blob_unref(all->blob);
            *all = (struct part){whole, 0, all->size};
            j->copied = true;
        }
        CHECK(bytes.blob != NULL);
        memcpy(all->blob->data + all->size, part_slice(bytes).data, bytes.size);
        all->size += bytes.size;
    }
}

struct entry *pieces_join(struct group *g, struct entry *e)
{
    struct joined *j = &g->joined;
    struct entry_piece piece;
    /* A standby follows from the entry that promotes the group, and would lack the fragments before it. */
    if (e->term != j->term || entry_stops_clock(e)) pieces_forget(g);
    if (!entry_piece_read(e, &piece)) return entry_ref(e);
    if (piece.first) {
        pieces_forget(g);
        g->joined = (struct joined){.term = e->term, .chunk_size = piece.chunk_size};
    }
    if (piece.bytes.size > j->chunk_size - j->bytes.size) pieces_forget(g); /* no leader writes that */
    if (!pieces_open(g)) return NULL;
    add(g, piece.bytes);
    if (j->bytes.size < j->chunk_size) return NULL;
    struct part parts[] = {entry_header(piece.time_ms), j->bytes};
    g->joined = (struct joined){0};
    return entry_create(ENTRY_COMMAND, e->index, e->term, parts, 2);
}
