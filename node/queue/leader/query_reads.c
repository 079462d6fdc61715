#include "node/queue/leader/query_reads.h"

#include "node/queue/machine/kafka_groups.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/mail/stream_mail.h"
#include "replication/store/damage.h"
#include "replication/store/run.h"

enum {
    QUERY_KEPT_MS = 5000, /* A query that is still wanted has been repeated by then. */
    READS_AT_ONCE = 16,   /* for one query */
    ITEM_RANGES_MAX = 32, /* A range has at most 64 batches, so small batches need several. */
    READING_MS = 100,     /* After so long, a query returns what it has read. */
    REMOTE_QUERIES_AT_ONCE = 4,
};

struct query {
    struct list link;  /* In one of the host's lists of queries. */
    struct host *host; /* NULL: It has been dropped, and its last read frees it. */
    struct mail *request, *reply;
    struct stream_mail_head head;
    uint64_t asked_ms, reads_until_ms;
    size_t next_item;
    unsigned running;
    uint64_t bytes, largest; /* Of all ranges in the reply, and of the largest. */
};

/* An item whose next range is on its way from the disk. */
struct item_read {
    struct query *query;
    struct stream_query_item item; /* What is left of it. */
    struct stream_result result;
    unsigned ranges;
};

static void read_on(struct query *q);
static void serve_queued(struct host *h);

static void drop(struct query *q)
{
    if (q->host) map_u64_remove(&q->host->reads.queries, q->reply->port);
    q->host = NULL;
    list_remove(&q->link);
    if (q->running) return;
    mail_destroy(q->request);
    mail_destroy(q->reply);
    mem_free(q);
}

static void move_to(struct list *list, struct query *q)
{
    list_remove(&q->link);
    list_append(list, &q->link);
}

/* A query without results waits. */
static void finish(struct query *q)
{
    struct host *h = q->host;
    struct mail *reply = q->reply;
    CHECK(!q->running);
    if (!reply->effects.count) {
        move_to(&h->reads.waiting_queries, q);
        return;
    }
    map_u64_remove(&h->reads.queries, reply->port);
    q->host = NULL;
    q->reply = NULL;
    drop(q);
    reads_reply(h, reply);
}

static struct stream_result look_up(const struct host *h, const struct stream_query_item *item)
{
    struct stream_result result = {.id = item->id, .reached = item->offset};
    if (!queue_machine_log(h->queues, item->stream, &result.first, &result.next)) result.status = STREAM_MISSING;
    result.fork_id = queue_machine_fork_id(h->queues);
    if (result.fork_id) result.fork_offset = queue_machine_fork_offset(h->queues, item->stream);
    return result;
}

static void add_ends(struct query *q)
{
    for (size_t i = 0; i < q->request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->request, i);
        struct stream_result result = look_up(q->host, &item);
        if (q->head.kind != STREAM_QUERY_WATCH || result.status != STREAM_FOUND || result.next > item.offset)
            stream_mail_add_result(q->reply, &result);
    }
}

/* --- Reading --- */

static void on_range(void *arg, struct part range, const struct err *err);

static bool has_room(const struct query *q)
{
    return !q->reply->effects.count || (q->bytes < q->head.bytes && q->host->broker->now_ms < q->reads_until_ms);
}

/* Starts to read the item's next range, or adds a result that needs no disk. An item whose batch is applied but not
 * written yet gets no result. */
static void read_item(struct query *q, struct stream_query_item item, unsigned ranges)
{
    struct queue_machine *m = q->host->queues;
    struct stream_result result = look_up(q->host, &item);
    uint64_t room = q->head.bytes > q->bytes ? q->head.bytes - q->bytes : 0;
    struct run_want want = {
        .offset = item.offset, .bytes = item.bytes < room ? item.bytes : (uint32_t)room, .skips_lost = true};
    struct run *run = NULL;
    if (result.status == STREAM_FOUND && item.offset >= result.first && item.offset < result.next) {
        want.ms = item.ms;
        run = q->head.kind == STREAM_QUERY_READ ? queue_machine_run(m, item.stream, item.offset)
                                                : queue_machine_run_at_time(m, item.stream, &want);
        result.reached = run ? run_written(run) : result.next;
    }
    if (!run) stream_mail_add_result(q->reply, &result);
    if (!run || run_written(run) <= want.offset) return;
    struct item_read *r = mem_alloc(sizeof *r);
    *r = (struct item_read){.query = q, .item = item, .result = result, .ranges = ranges + 1};
    q->running++;
    run_fetch(run, &want, on_range, r);
}

static void add_range(struct query *q, struct item_read *r, const struct run_piece *piece)
{
    struct run_line last = run_piece_line(piece, piece->lines - 1);
    uint32_t size = piece->bytes.size;
    r->result.range = piece->bytes;
    r->result.reached = last.first + last.messages;
    stream_mail_add_result(q->reply, &r->result);
    q->bytes += size;
    if (size > q->largest) q->largest = size;
    if (q->head.kind != STREAM_QUERY_READ) return;
    carry_read_reports(q->host, r->item.stream, r->item.offset, r->result.reached);
    if (size > r->item.bytes / 2 || r->result.reached >= r->result.next || r->ranges == ITEM_RANGES_MAX) return;
    r->item.offset = r->result.reached;
    r->item.bytes -= size;
    if (has_room(q)) read_item(q, r->item, r->ranges);
}

/* Without a range, the rest of the segment is a gap, or retention has deleted the segment meanwhile. A reader must not
 * pass over the second unawares. */
static void add_gap(struct query *q, struct item_read *r)
{
    struct stream_result result = look_up(q->host, &r->item);
    if (result.status == STREAM_FOUND && result.first <= r->item.offset) {
        struct run *run = queue_machine_run(q->host->queues, r->item.stream, r->result.reached - 1);
        if (run && !run_is_retired(run)) result.reached = r->result.reached;
        else result.status = STREAM_UNREADABLE; /* This replica has yet to apply the deletion. */
    }
    stream_mail_add_result(q->reply, &result);
}

static void take_range(struct query *q, struct item_read *r, struct part range, const struct err *err)
{
    struct run_piece piece;
    if (!err && !range.blob) {
        add_gap(q, r);
    } else if (err || !run_piece_open(range, &piece)) {
        if (err) host_note_unreadable(q->host, r->item.stream, err);
        r->result.status = STREAM_UNREADABLE;
        stream_mail_add_result(q->reply, &r->result);
    } else if (!q->bytes || q->bytes < q->head.bytes) {
        add_range(q, r, &piece);
    }
}

static void on_range(void *arg, struct part range, const struct err *err)
{
    struct item_read *r = arg;
    struct query *q = r->query;
    struct host *h = q->host;
    q->running--;
    if (q->host) take_range(q, r, range, err);
    blob_unref(range.blob);
    mem_free(r);
    if (q->host) read_on(q);
    else drop(q);
    if (h) serve_queued(h);
}

/* The size of a range is known only afterwards, so reads overlap only as far as the earlier ones suggest that they fit. */
static bool may_read_more(const struct query *q)
{
    if (q->next_item == q->request->effects.count || !has_room(q)) return false;
    return !q->running ||
           (q->running < READS_AT_ONCE && q->largest && q->bytes + q->running * q->largest < q->head.bytes);
}

static void read_on(struct query *q)
{
    while (may_read_more(q)) read_item(q, stream_mail_item(q->request, q->next_item++), 0);
    if (!q->running) finish(q);
}

/* --- Choosing the replica --- */

static bool has_all_items(const struct query *q)
{
    for (size_t i = 0; i < q->request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->request, i);
        struct run *run = queue_machine_run(q->host->queues, item.stream, item.offset);
        if (!run || run_is_retired(run) || run_written(run) <= item.offset) return false;
    }
    return true;
}

/* A follower says nothing about what it does not have, because it may be behind. */
static bool can_serve(const struct query *q)
{
    const struct host *h = q->host;
    if (h->leads && h->term >= q->request->a) return true;
    return q->head.kind == STREAM_QUERY_READ && !store_damaged_files(h->store) && has_all_items(q);
}

static void pass_to_leader(struct query *q)
{
    struct broker *b = q->host->broker;
    uint8_t leader = broker_leader(b, q->host->id);
    if (!leader || leader == b->params.node || port_id_node(q->request->port) != b->params.node) {
        finish(q);
        return;
    }
    broker_send_mail(b, leader, q->request);
    q->request = NULL;
    drop(q);
}

/* A link looks empty until the reads for it have finished, so a burst of queries could fill it without limit. */
static bool may_start_remote(const struct host *h)
{
    unsigned count = 0;
    LIST_FOR(&h->reads.remote_queries, link) count++;
    return count < REMOTE_QUERIES_AT_ONCE;
}

static void serve(struct query *q)
{
    struct host *h = q->host;
    bool is_remote = port_id_node(q->request->port) != h->broker->params.node;
    if (!can_serve(q)) {
        pass_to_leader(q);
    } else if (q->head.kind != STREAM_QUERY_READ && q->head.kind != STREAM_QUERY_FIND_TIME) {
        add_ends(q);
        finish(q);
    } else if (is_remote && !may_start_remote(h)) {
        move_to(&h->reads.queued_queries, q);
    } else if (reads_have_room(h, q->request->port)) {
        q->next_item = 0;
        q->reads_until_ms = h->broker->now_ms + READING_MS;
        move_to(is_remote ? &h->reads.remote_queries : &h->reads.reading_queries, q);
        read_on(q);
    } else {
        finish(q);
    }
}

static void serve_or_expire(struct query *q)
{
    if (q->host->broker->now_ms > q->asked_ms + QUERY_KEPT_MS) drop(q);
    else serve(q);
}

static void serve_queued(struct host *h)
{
    LIST_FOR_SAFE(&h->reads.queued_queries, link) {
        if (!may_start_remote(h)) return;
        serve_or_expire(LIST_ITEM(link, struct query, link));
    }
}

void query_reads_serve(struct host *h, struct mail *m)
{
    struct query *q = map_u64_get(&h->reads.queries, m->port);
    struct stream_mail_head head;
    bool is_known = q && (q->request->b > m->b || (q->request->b == m->b && q->running));
    if (!h->queues || is_known || !stream_mail_read_head(m, &head)) {
        mail_destroy(m);
        return;
    }
    if (q) drop(q);
    q = mem_alloc(sizeof *q);
    *q = (struct query){.host = h,
                        .request = m,
                        .reply = mail_create(MAIL_STREAM_RESULTS),
                        .head = head,
                        .asked_ms = h->broker->now_ms};
    q->reply->port = m->port;
    q->reply->b = m->b;
    list_init(&q->link);
    map_u64_set(&h->reads.queries, m->port, q);
    serve(q);
}

void query_reads_retry(struct host *h)
{
    struct list due;
    list_init(&due);
    LIST_FOR_SAFE(&h->reads.waiting_queries, link) move_to(&due, LIST_ITEM(link, struct query, link));
    serve_queued(h);
    LIST_FOR_SAFE(&due, link) serve_or_expire(LIST_ITEM(link, struct query, link));
}

void query_reads_close(struct host *h)
{
    LIST_FOR_SAFE(&h->reads.waiting_queries, link) drop(LIST_ITEM(link, struct query, link));
    LIST_FOR_SAFE(&h->reads.reading_queries, link) drop(LIST_ITEM(link, struct query, link));
    LIST_FOR_SAFE(&h->reads.remote_queries, link) drop(LIST_ITEM(link, struct query, link));
    LIST_FOR_SAFE(&h->reads.queued_queries, link) drop(LIST_ITEM(link, struct query, link));
    map_u64_close(&h->reads.queries);
}
