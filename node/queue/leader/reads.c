/* Pieces of logs for readers, from any replica that has them. Readers of the same place share a piece, so what is new costs
 * one read however many wait for it. */
#include "node/queue/leader/leader_internal.h"
#include "node/queue/leader/page_reply.h"
#include "node/queue/leader/query_reads.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/replay.h"
#include "replication/store/damage.h"
#include "replication/store/run.h"

enum {
    READ_KEPT_MS = 15000, /* a reader that still wants it has asked again by then (node/queue/port/readers.c) */
    READ_LINK_BYTES_MAX = 4 << 20, /* that wait on the way to a node; then its readers wait */
    READ_LINK_TOTAL_MAX = 64 << 20,
    SMALL_PIECE_BYTES = 2 << 20,
    SMALL_PIECE_LINK_TOTAL_MAX = 256 << 20,
    PIECES_KEPT = 8,
    FETCHES_AT_ONCE = 2 /* keep the disk's thread busy; whoever begins at a time waits for no more */
};
#define PIECE_KEPT_MS UINT64_C(1000)

/* What a reader asked for. */
struct read {
    struct list link; /* reads.waiting, or fetch.reads */
    uint64_t key, serial;
    uint64_t queue, offset, ms;
    uint32_t bytes;
    bool is_large;     /* Its piece is known to be. */
    bool wants_newest; /* in place of the log's next offset */
    uint64_t since_ms;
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
    uint64_t since_ms;
    struct list reads;
};

static void serve(struct host *h, struct read *r);
static void go_on(struct host *h);
static bool pass_to_leader(struct host *h, struct read *r);

static void read_free(struct host *h, struct read *r)
{
    if (map_u64_get(&h->reads.by_key, r->key) == r) map_u64_remove(&h->reads.by_key, r->key);
    list_remove(&r->link);
    mem_free(r);
}

void reads_reply(struct host *h, struct mail *m)
{
    struct broker *b = h->broker;
    uint8_t node = port_id_node(m->port);
    uint16_t shard = port_shard(m->port);
    m->group = h->id;
    m->node = b->params.node;
    if (node != b->params.node) broker_send_mail(b, node, m);
    else if (shard == b->params.shard) readers_mail(b, m);
    else if (shard < b->params.shard_count) b->io->post(b->io->self, shard, m);
    else mail_destroy(m);
}

/* Answers with a piece, or that the queue is gone. */
static void answer(struct host *h, struct read *r, struct part piece, uint64_t next)
{
    struct mail *m = mail_create(MAIL_PIECE);
    struct queue_log_ends ends = {0};
    queue_machine_log_ends(h->queues, r->queue, &ends);
    m->port = r->key;
    m->a = next;
    m->b = r->serial;
    m->term = r->wants_newest ? ends.newest : ends.next;
    if (piece.blob) m->part = (struct part){blob_ref(piece.blob), piece.offset, piece.size};
    read_free(h, r);
    reads_reply(h, m);
}

static void give(struct host *h, struct fetch *f, struct read *r)
{
    struct run_piece p;
    if (!f->piece.blob || !run_piece_open(f->piece, &p)) { /* it was dropped, or is older than wanted */
        r->offset = f->end > r->offset ? f->end : r->offset + 1;
        serve(h, r);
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

/* The fetch has failed. Its readers go to the leader if that is another replica, or are served again at the next tick. */
static void postpone(struct host *h, struct fetch *f)
{
    while (!list_empty(&f->reads)) {
        struct read *r = LIST_ITEM(f->reads.next, struct read, link);
        list_remove(&r->link);
        if (!pass_to_leader(h, r)) list_append(&h->reads.waiting, &r->link);
    }
    fetch_free(f);
}

/* Each reader's large replies have a way of their own, so only the link's total includes them. Small pieces have a
 * higher limit, so that they do not wait for all the large ones. */
static bool is_link_full(const struct host *h, uint64_t key, bool is_large)
{
    const struct broker_io *io = h->broker->io;
    uint8_t node = port_id_node(key);
    return node != h->broker->params.node && io->queued_total &&
           io->queued_total(io->self, node) >= (is_large ? READ_LINK_TOTAL_MAX : SMALL_PIECE_LINK_TOTAL_MAX);
}

static void on_fetched(void *arg, struct part piece, const struct err *err)
{
    struct fetch *f = arg;
    struct host *h = f->host;
    f->piece = piece;
    f->ready = true;
    if (h) h->reads.running--;
    if (!h) {
        fetch_free(f);
        return;
    }
    if (err) {
        host_note_unreadable(h, f->queue, err);
        postpone(h, f);
        go_on(h);
        return;
    }
    f->since_ms = h->broker->now_ms;
    struct list reads; /* serving one may begin another fetch, and forget this one */
    take_reads(f, &reads);
    while (!list_empty(&reads)) {
        struct read *r = LIST_ITEM(reads.next, struct read, link);
        list_remove(&r->link);
        r->is_large = piece.size > SMALL_PIECE_BYTES;
        if (is_link_full(h, r->key, r->is_large)) list_append(&h->reads.waiting, &r->link);
        else give(h, f, r);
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

/* Its run went while it waited: whoever wants the piece is served anew. */
static void give_up(struct host *h, struct fetch *f)
{
    struct list reads;
    take_reads(f, &reads);
    fetch_free(f);
    while (!list_empty(&reads)) {
        struct read *r = LIST_ITEM(reads.next, struct read, link);
        list_remove(&r->link);
        serve(h, r);
    }
}

static void go_on(struct host *h)
{
    while (h->reads.running < FETCHES_AT_ONCE && !list_empty(&h->reads.queued)) {
        struct fetch *f = LIST_ITEM(h->reads.queued.next, struct fetch, turn);
        struct run *run = queue_machine_run(h->queues, f->queue, f->offset);
        list_remove(&f->turn);
        if (!run || run_written(run) <= f->offset) {
            give_up(h, f);
            continue;
        }
        f->end = run_written(run);
        h->reads.running++;
        run_fetch(run, &(struct run_want){f->offset, f->ms, f->bytes, .skips_lost = true}, on_fetched, f);
    }
}

/* Who reads on has something to do meanwhile; who begins at a time has not. */
static void begin_fetch(struct host *h, struct read *r)
{
    struct fetch *f = mem_zalloc(sizeof *f);
    *f = (struct fetch){.host = h, .queue = r->queue, .offset = r->offset, .ms = r->ms, .bytes = r->bytes};
    list_init(&f->reads);
    list_prepend(&h->reads.fetches, &f->link);
    h->reads.fetch_count++;
    forget_pieces(h, PIECES_KEPT, UINT64_MAX);
    list_append(&f->reads, &r->link);
    if (r->ms) list_prepend(&h->reads.queued, &f->turn);
    else list_append(&h->reads.queued, &f->turn);
    go_on(h);
}

static bool has_room(struct host *h, uint64_t key, bool is_large)
{
    struct broker *b = h->broker;
    uint8_t node = port_id_node(key);
    if (is_link_full(h, key, is_large)) return false;
    return node == b->params.node || b->io->queued(b->io->self, node, h->id) < READ_LINK_BYTES_MAX;
}

bool reads_have_room(struct host *h, uint64_t key)
{
    return has_room(h, key, true);
}

/* A replica with damaged files sends the readers of its node to the leader. Returns whether it has done so. */
static bool pass_to_leader(struct host *h, struct read *r)
{
    struct broker *b = h->broker;
    uint8_t leader = broker_leader(b, h->id);
    if (!store_damaged_files(h->store) || !leader || leader == b->params.node || port_id_node(r->key) != b->params.node)
        return false;
    struct mail *m = mail_create_read(&(struct mail_read){r->queue, r->offset, r->ms, r->bytes, r->wants_newest});
    m->group = h->id;
    m->port = r->key;
    m->b = r->serial;
    m->node = b->params.node;
    m->shard = port_shard(r->key);
    read_free(h, r);
    broker_send_mail(b, leader, m);
    return true;
}

/* The read is in no list. */
static void serve(struct host *h, struct read *r)
{
    uint64_t first, next;
    if (pass_to_leader(h, r)) return;
    struct topology *t = h->broker->params.topology;
    if (!queue_machine_log(h->queues, r->queue, &first, &next)) {
        bool gone = h->leads && !topology_queue_by_id(t, r->queue) && r->queue <= topology_last_queue_id(t);
        if (gone || queue_machine_log_ended(h->queues, r->queue)) answer(h, r, (struct part){0}, READER_GONE);
        else list_append(&h->reads.waiting, &r->link); /* this replica may be behind */
        return;
    }
    if (r->offset < first) r->offset = first;
    struct run *run = queue_machine_run(h->queues, r->queue, r->offset);
    struct fetch *f = find_fetch(h, r);
    if (f && f->ready) r->is_large = f->piece.size > SMALL_PIECE_BYTES;
    if (!run || run_written(run) <= r->offset || !has_room(h, r->key, r->is_large))
        list_append(&h->reads.waiting, &r->link);
    else if (f && f->ready) give(h, f, r);
    else if (f) list_append(&f->reads, &r->link);
    else begin_fetch(h, r);
}

static void serve_waiting(struct host *h)
{
    struct list all = h->reads.waiting;
    if (list_empty(&h->reads.waiting)) return;
    all.next->previous = all.previous->next = &all;
    list_init(&h->reads.waiting);
    while (!list_empty(&all)) {
        struct read *r = LIST_ITEM(all.next, struct read, link);
        list_remove(&r->link);
        serve(h, r);
    }
}

static void on_written(void *arg)
{
    serve_waiting(arg);
    query_reads_retry(arg);
}

void host_read(struct host *h, struct mail *m)
{
    if (m->type == MAIL_STREAM_QUERY) {
        query_reads_serve(h, m);
        return;
    }
    if (m->type == MAIL_BROWSE) {
        browse_reads_serve(h, m);
        return;
    }
    if (m->type == MAIL_RETAINED_READ) {
        retained_reads_serve(h, m);
        return;
    }
    struct reader what = reader_of(part_slice(m->part));
    struct read *r = mem_zalloc(sizeof *r), *before = map_u64_get(&h->reads.by_key, m->port);
    *r = (struct read){.key = m->port, .serial = m->b, .offset = m->a, .since_ms = h->broker->now_ms};
    r->queue = reader_le64(&what);
    r->ms = reader_le64(&what);
    r->bytes = reader_le32(&what);
    r->wants_newest = reader_left(&what) && reader_u8(&what);
    list_init(&r->link);
    mail_destroy(m);
    if (before) read_free(h, before);
    if (what.failed || !h->queues) {
        mem_free(r);
        return;
    }
    map_u64_set(&h->reads.by_key, r->key, r);
    serve(h, r);
}

bool host_find_place(struct host *h, uint64_t queue, uint8_t from, uint64_t value, uint64_t *offset, uint64_t *ms)
{
    uint64_t now_ms = h->broker->io->clock_ms(h->broker->io->self); /* the machine's clock stands while nothing comes */
    if (from == LOG_AGE) value = value < now_ms ? now_ms - value : 0;
    return queue_machine_seek(h->queues, queue, from == LOG_AGE ? LOG_TIME : from, value, offset, ms);
}

/* All that was confirmed is applied here. A leader that does not know yet that it is none any more may tell a place from
 * before: then its reader gets some messages of that time as well, and loses none. */
void host_seek(struct host *h, struct mail *question)
{
    struct reader what = reader_of(part_slice(question->part));
    struct mail *m = mail_create(MAIL_PLACE);
    uint64_t queue = reader_le64(&what);
    uint8_t from = reader_u8(&what);
    uint64_t value = reader_le64(&what);
    m->port = question->port;
    m->b = question->b;
    if (what.failed || !h->queues || !host_find_place(h, queue, from, value, &m->a, &m->term)) m->a = READER_GONE;
    mail_destroy(question);
    reads_reply(h, m);
}

void reads_open(struct host *h)
{
    list_init(&h->reads.waiting);
    list_init(&h->reads.fetches);
    list_init(&h->reads.queued);
    list_init(&h->reads.pages);
    list_init(&h->reads.waiting_queries);
    list_init(&h->reads.reading_queries);
    list_init(&h->reads.remote_queries);
    list_init(&h->reads.queued_queries);
    if (h->queues) runs_watch(h->store, on_written, h);
}

/* Now and then: queues that went, replicas that caught up, links that have room, readers that are gone. */
void reads_tick(struct host *h)
{
    uint64_t now_ms = h->broker->now_ms;
    LIST_FOR_SAFE(&h->reads.waiting, link) {
        struct read *r = LIST_ITEM(link, struct read, link);
        if (now_ms - r->since_ms > READ_KEPT_MS) read_free(h, r);
    }
    serve_waiting(h);
    query_reads_retry(h);
    if (now_ms > PIECE_KEPT_MS) forget_pieces(h, 0, now_ms - PIECE_KEPT_MS);
}

void reads_close(struct host *h)
{
    if (h->queues) runs_watch(h->store, NULL, NULL);
    while (!list_empty(&h->reads.waiting)) read_free(h, LIST_ITEM(h->reads.waiting.next, struct read, link));
    LIST_FOR_SAFE(&h->reads.fetches, link) {
        struct fetch *f = LIST_ITEM(link, struct fetch, link);
        while (!list_empty(&f->reads)) read_free(h, LIST_ITEM(f->reads.next, struct read, link));
        if (f->ready || !list_empty(&f->turn)) {
            fetch_free(f);
            continue;
        }
        list_remove(&f->link); /* on_fetched() frees it */
        f->host = NULL;
    }
    map_u64_close(&h->reads.by_key);
    page_replies_close(h);
    query_reads_close(h);
}
