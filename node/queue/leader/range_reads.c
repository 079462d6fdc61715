/* Pieces of logs for readers, from any replica that has them. Readers of the same place share a piece, so what is new costs
 * one read however many wait for it. */
#include "base/u64.h"
#include "node/queue/leader/reads.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/stream_visibility.h"

enum {
    READ_KEPT_MS = 15000,
    SMALL_PIECE_BYTES = 2 << 20,
    PIECES_KEPT = 8,
    FETCHES_AT_ONCE = 2 /* keep the disk's thread busy; whoever begins at a time waits for no more */
};
#define PIECE_KEPT_MS UINT64_C(1000)

/* What a reader asked for. */
struct read {
    struct served_read base; /* may be in fetch.reads */
    uint64_t queue, offset, ms;
    uint32_t bytes;
    bool is_large;     /* Its piece is known to be. */
    bool wants_newest; /* in place of the log's next offset */
};

/* A piece on its way from the disk, or one that others may want, too. */
struct fetch {
    struct list link;  /* reads.fetches, the newest first */
    struct list turn;  /* reads.queued; in no list: it has begun */
    struct host *host; /* NULL: closed meanwhile */
    uint64_t queue, offset, ms;
    uint32_t bytes;
    uint64_t end; /* of what the run has: nothing there is wanted if no piece comes */
    struct part piece;
    bool ready;
    bool is_passing; /* It has begun out of turn, and reads only a small piece. */
    uint64_t since_ms;
    struct list reads;
};

static void go_on(struct host *h);

/* Answers with a piece, or that the queue is gone. */
static void answer(struct host *h, struct read *r, struct part piece, uint64_t next)
{
    struct mail *m = mail_create(MAIL_PIECE);
    struct queue_log_ends ends = {0};
    queue_machine_log_ends(h->queues, r->queue, &ends);
    m->piece.next = next;
    m->piece.stream_end =
        u64_min(r->wants_newest ? ends.newest : ends.next, queue_machine_stable_offset(h->queues, r->queue));
    if (piece.blob) m->part = (struct part){blob_ref(piece.blob), piece.offset, piece.size};
    read_reply(&r->base, m);
}

static void give(struct host *h, struct fetch *f, struct read *r)
{
    struct run_piece p;
    if (!f->piece.blob || !run_piece_open(f->piece, &p)) { /* it was dropped, or is older than wanted */
        r->offset = f->end > r->offset ? f->end : r->offset + 1;
        read_serve(&r->base);
        return;
    }
    struct run_line last = run_piece_line(&p, p.lines - 1);
    carry_read_reports(h, r->queue, r->offset, last.first + last.messages);
    answer(h, r, f->piece, last.first + last.messages);
}

static void fetch_free(struct fetch *f)
{
    if (f->host) f->host->reads.fetch_count--;
    list_remove(&f->link);
    list_remove(&f->turn);
    blob_unref(f->piece.blob);
    mem_free(f);
}

static void take_reads(struct fetch *f, struct list *reads)
{
    list_init(reads);
    while (!list_empty(&f->reads)) {
        struct list *link = f->reads.next;
        list_remove(link);
        list_append(reads, link);
    }
}

/* The shard's groups keep only one large range between them. */
static void forget_large_pieces(struct broker *b, const struct fetch *kept)
{
    for (uint32_t group = 0; group < b->params.group_count; group++) {
        if (!b->hosts[group]) continue;
        LIST_FOR_SAFE(&b->hosts[group]->reads.fetches, link) {
            struct fetch *f = LIST_ITEM(link, struct fetch, link);
            if (f != kept && f->ready && f->piece.size > SMALL_PIECE_BYTES) fetch_free(f);
        }
    }
}

/* Who reads on has something to do meanwhile; who begins at a time has not. */
static void await_turn(struct host *h, struct fetch *f)
{
    f->is_passing = false;
    if (f->ms) list_prepend(&h->reads.queued, &f->turn);
    else list_append(&h->reads.queued, &f->turn);
    go_on(h);
}

static void on_fetched(void *arg, struct part piece, const struct err *err)
{
    struct fetch *f = arg;
    struct host *h = f->host;
    if (h && f->is_passing && err && err->code == ERR_BUSY) {
        await_turn(h, f);
        return;
    }
    f->piece = piece;
    f->ready = true;
    if (h && !f->is_passing) h->reads.running--;
    if (!h) {
        fetch_free(f);
        return;
    }
    if (err) {
        host_note_unreadable(h, f->queue, err);
        while (!list_empty(&f->reads)) read_failed(LIST_ITEM(f->reads.next, struct served_read, link));
        fetch_free(f);
        go_on(h);
        return;
    }
    f->since_ms = h->broker->now_ms;
    if (piece.size > SMALL_PIECE_BYTES) forget_large_pieces(h->broker, f);
    struct list reads; /* serving one may begin another fetch, and forget this one */
    take_reads(f, &reads);
    while (!list_empty(&reads)) {
        struct read *r = LIST_ITEM(reads.next, struct read, base.link);
        r->is_large = piece.size > SMALL_PIECE_BYTES;
        if (read_has_room(&r->base, r->is_large)) give(h, f, r);
        else read_wait(&r->base);
    }
    if (!f->piece.blob) fetch_free(f);
    go_on(h);
}

static struct fetch *find_fetch(struct host *h, const struct read *r)
{
    LIST_FOR(&h->reads.fetches, link) {
        struct fetch *f = LIST_ITEM(link, struct fetch, link);
        if (f->queue == r->queue && f->offset == r->offset && f->ms == r->ms && f->bytes == r->bytes) return f;
    }
    return NULL;
}

/* The oldest that is ready, if there are too many. */
static void forget_pieces(struct host *h, size_t most, uint64_t older_ms)
{
    for (struct list *link = h->reads.fetches.previous; link != &h->reads.fetches && h->reads.fetch_count > most;) {
        struct fetch *f = LIST_ITEM(link, struct fetch, link);
        link = link->previous;
        if (f->ready && f->piece.blob && f->since_ms <= older_ms) fetch_free(f);
    }
}

/* The segment was deleted while the fetch waited, so its readers are served again. */
static void give_up(struct fetch *f)
{
    struct list reads;
    take_reads(f, &reads);
    fetch_free(f);
    read_serve_all(&reads);
}

static void go_on(struct host *h)
{
    while (h->reads.running < FETCHES_AT_ONCE && !list_empty(&h->reads.queued)) {
        struct fetch *f = LIST_ITEM(h->reads.queued.next, struct fetch, turn);
        struct run *run = queue_machine_run(h->queues, f->queue, f->offset);
        struct stream_visibility visibility = queue_machine_visibility(h->queues, f->queue);
        list_remove(&f->turn);
        if (!run || run_visible_end(run, &visibility) <= f->offset) {
            give_up(f);
            continue;
        }
        f->end = run_visible_end(run, &visibility);
        h->reads.running++;
        struct run_want want = {.offset = f->offset, .ms = f->ms, .bytes = f->bytes};
        run_fetch_visible(run, &visibility, &want, UINT64_MAX, on_fetched, f);
    }
}

static void begin_fetch(struct host *h, struct read *r, struct run *run, const struct stream_visibility *visibility)
{
    struct fetch *f = mem_zalloc(sizeof *f);
    *f = (struct fetch){.host = h, .queue = r->queue, .offset = r->offset, .ms = r->ms, .bytes = r->bytes};
    list_init(&f->reads);
    list_init(&f->turn);
    list_prepend(&h->reads.fetches, &f->link);
    h->reads.fetch_count++;
    forget_pieces(h, PIECES_KEPT, UINT64_MAX);
    list_append(&f->reads, &r->base.link);
    f->is_passing = h->reads.running >= FETCHES_AT_ONCE && !r->ms && !r->is_large;
    f->end = run_visible_end(run, visibility);
    struct run_want want = {.offset = f->offset, .bytes = f->bytes};
    if (f->is_passing) run_fetch_visible(run, visibility, &want, READ_PASSING_BYTES, on_fetched, f);
    else await_turn(h, f);
}

static void serve(struct served_read *base)
{
    struct read *r = (struct read *)base;
    struct host *h = base->host;
    uint64_t first, next;
    struct topology *t = h->broker->params.topology;
    if (!queue_machine_log(h->queues, r->queue, &first, &next)) {
        bool gone = h->leads && !topology_queue_by_id(t, r->queue) && r->queue <= topology_last_queue_id(t);
        if (gone || queue_machine_log_ended(h->queues, r->queue)) answer(h, r, (struct part){0}, READER_GONE);
        else read_wait(base); /* this replica may be behind */
        return;
    }
    if (r->offset < first) r->offset = first;
    r->offset = offset_gaps_skip(queue_machine_offset_gaps(h->queues, r->queue), r->offset);
    struct run *run = queue_machine_run(h->queues, r->queue, r->offset);
    struct fetch *f = find_fetch(h, r);
    if (f && f->ready) r->is_large = f->piece.size > SMALL_PIECE_BYTES;
    struct stream_visibility visibility = queue_machine_visibility(h->queues, r->queue);
    if (!run || run_visible_end(run, &visibility) <= r->offset || !read_has_room(base, r->is_large)) read_wait(base);
    else if (f && f->ready) give(h, f, r);
    else if (f) list_append(&f->reads, &r->base.link);
    else begin_fetch(h, r, run, &visibility);
}

static bool open_read(struct served_read *base)
{
    struct read *r = (struct read *)base;
    if (!base->request->part.blob) return false;
    struct reader what = reader_of(part_slice(base->request->part));
    r->offset = base->request->read.offset;
    r->queue = reader_le64(&what);
    r->ms = reader_le64(&what);
    r->bytes = reader_le32(&what);
    r->wants_newest = reader_left(&what) && reader_u8(&what);
    return !what.failed;
}

/* A reader that waits for new messages stays with its replica. */
static bool can_serve(const struct served_read *base)
{
    const struct read *r = (const struct read *)base;
    return !queue_machine_run(base->host->queues, r->queue, r->offset) || !read_may_be_outdated(base, r->queue);
}

const struct read_kind range_reads = {MAIL_READ, sizeof(struct read), READ_KEPT_MS, open_read, can_serve, serve};

void range_reads_tick(struct host *h)
{
    if (h->broker->now_ms > PIECE_KEPT_MS) forget_pieces(h, 0, h->broker->now_ms - PIECE_KEPT_MS);
}

void range_reads_close(struct host *h)
{
    LIST_FOR_SAFE(&h->reads.fetches, link) {
        struct fetch *f = LIST_ITEM(link, struct fetch, link);
        if (f->ready || !list_empty(&f->turn)) {
            fetch_free(f);
            continue;
        }
        list_remove(&f->link); /* on_fetched() frees it */
        f->host = NULL;
    }
}
