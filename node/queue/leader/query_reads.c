/* Serves queries about many streams: their ends and status, long polls, reads and searches by time. */
#include "base/u64.h"
#include "node/queue/leader/reads.h"
#include "node/queue/machine/kafka_groups.h"
#include "node/queue/machine/offset_gaps.h"
#include "node/queue/machine/partition_command.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/stream_visibility.h"
#include "node/queue/mail/stream_mail.h"
#include "replication/store/damage.h"

enum {
    QUERY_KEPT_MS = 5000, /* A query that is still wanted has been repeated by then. */
    READS_AT_ONCE = 16,   /* for one query */
    ITEM_RANGES_MAX = 32, /* A range has at most 64 batches, so small batches need several. */
    READING_MS = 100,     /* After so long, a query returns what it has read. */
};

struct query {
    struct served_read base;
    struct mail *reply;
    struct stream_mail_head head;
    uint64_t reads_until_ms;
    size_t next_item;
    uint64_t bytes, largest; /* Of all ranges in the reply, and of the largest. */
    bool is_incomplete;      /* A range was too large to pass other reads. */
};

/* An item whose next range is on its way from the disk. */
struct item_read {
    struct query *query;
    struct stream_query_item item; /* What is left of it. */
    struct stream_result result;
    unsigned ranges;
};

static void read_on(struct query *q);

/* A query without results waits. */
static void finish(struct query *q)
{
    struct mail *reply = q->reply;
    if (q->base.is_passing && (q->is_incomplete || q->bytes > READ_PASSING_BYTES)) {
        mail_destroy(reply);
        *q = (struct query){.base = q->base, .reply = mail_create(MAIL_STREAM_RESULTS), .head = q->head};
        read_stop_passing(&q->base);
    } else if (reply->effects.count) {
        q->reply = NULL;
        read_reply(&q->base, reply);
    } else {
        read_wait(&q->base);
    }
}

static struct stream_result look_up(const struct host *h, const struct stream_query_item *item)
{
    struct stream_result result = {.id = item->id, .reached = item->offset};
    if (!queue_machine_log(h->queues, item->stream, &result.first, &result.next)) result.status = STREAM_MISSING;
    else result.first = queue_machine_start_offset(h->queues, item->stream);
    result.unstable = result.next - u64_min(result.next, queue_machine_stable_offset(h->queues, item->stream));
    result.fork_id = queue_machine_fork_id(h->queues);
    if (result.fork_id) result.fork_offset = queue_machine_fork_offset(h->queues, item->stream);
    return result;
}

static struct stream_visibility visibility_of(const struct query *q, uint64_t stream)
{
    if (q->head.reads_uncommitted) return (struct stream_visibility){.stable = UINT64_MAX};
    return queue_machine_visibility(q->base.host->queues, stream);
}

static uint64_t end_of(const struct query *q, const struct stream_result *result)
{
    return q->head.reads_uncommitted ? result->next : result->next - result->unstable;
}

/* Such a reader has read messages that a fork has lost, and the stream has had no message since. */
static bool is_in_coming_gap(const struct host *h, const struct stream_query_item *item,
                             const struct stream_result *ends)
{
    return ends->status == STREAM_FOUND && item->offset > ends->next &&
           item->offset < queue_machine_append_offset(h->queues, item->stream);
}

static void add_ends(struct query *q)
{
    for (size_t i = 0; i < q->base.request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->base.request, i);
        struct stream_result result = look_up(q->base.host, &item);
        if (is_in_coming_gap(q->base.host, &item, &result)) result.reached = result.next;
        if (q->head.kind != STREAM_QUERY_WATCH || result.status != STREAM_FOUND || end_of(q, &result) > item.offset)
            stream_mail_add_result(q->reply, &result);
    }
}

uint64_t host_update_in_sync(struct host *h)
{
    struct group_status status;
    group_status(h->group, &status);
    in_sync_update(&h->in_sync, &status, h->broker->now_ms);
    return h->in_sync.nodes;
}

static void add_status(struct query *q)
{
    uint64_t in_sync_nodes = host_update_in_sync(q->base.host);
    for (size_t i = 0; i < q->base.request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->base.request, i);
        struct stream_result result = look_up(q->base.host, &item);
        struct queue_stat stat;
        result.size_bytes = queue_machine_stat(q->base.host->queues, item.stream, &stat) ? stat.log_bytes : 0;
        result.in_sync_nodes = in_sync_nodes;
        stream_mail_add_result(q->reply, &result);
    }
}

/* --- Reading --- */

static void on_range(void *arg, struct part range, const struct err *err);

static bool has_room(const struct query *q)
{
    if (q->is_incomplete) return false;
    return !q->reply->effects.count || (q->bytes < q->head.bytes && q->base.host->broker->now_ms < q->reads_until_ms);
}

/* Starts to read the item's next range, or adds a result that needs no disk. An item whose batch is applied but not
 * written yet gets no result. */
static void read_item(struct query *q, struct stream_query_item item, unsigned ranges)
{
    struct queue_machine *m = q->base.host->queues;
    struct stream_result result = look_up(q->base.host, &item);
    uint64_t room = q->head.bytes > q->bytes ? q->head.bytes - q->bytes : 0;
    struct run_want want = {.offset = item.offset, .bytes = item.bytes < room ? item.bytes : (uint32_t)room};
    struct stream_visibility visibility = visibility_of(q, item.stream);
    struct run *run = NULL;
    if (result.status == STREAM_FOUND && item.offset >= result.first && item.offset < end_of(q, &result)) {
        want.offset = offset_gaps_skip(queue_machine_offset_gaps(m, item.stream), item.offset);
        want.ms = item.ms;
        run = q->head.kind == STREAM_QUERY_READ ? queue_machine_run(m, item.stream, item.offset)
                                                : queue_machine_run_at_time(m, item.stream, &want);
        if (want.offset >= visibility.stable) run = NULL;
        result.reached = run ? run_visible_end(run, &visibility) : end_of(q, &result);
    }
    if (!run) stream_mail_add_result(q->reply, &result);
    if (!run || run_written(run) <= want.offset) return;
    struct item_read *r = mem_alloc(sizeof *r);
    *r = (struct item_read){.query = q, .item = item, .result = result, .ranges = ranges + 1};
    q->base.running++;
    uint64_t passing_bytes = q->bytes < READ_PASSING_BYTES ? READ_PASSING_BYTES - q->bytes : 0;
    run_fetch_visible(run, &visibility, &want, q->base.is_passing ? passing_bytes : UINT64_MAX, on_range, r);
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
    carry_read_reports(q->base.host, r->item.stream, r->item.offset, r->result.reached);
    if (size > r->item.bytes / 2 || r->result.reached >= end_of(q, &r->result) || r->ranges == ITEM_RANGES_MAX) return;
    r->item.offset = r->result.reached;
    r->item.bytes -= size;
    if (has_room(q)) read_item(q, r->item, r->ranges);
}

/* Without a range, the rest of the segment is a gap, or retention has deleted the segment meanwhile. A reader must not
 * pass over the second unawares. */
static void add_gap(struct query *q, struct item_read *r)
{
    struct stream_result result = look_up(q->base.host, &r->item);
    if (result.status == STREAM_FOUND && result.first <= r->item.offset) {
        struct run *run = queue_machine_run(q->base.host->queues, r->item.stream, r->result.reached - 1);
        if (run && !run_is_retired(run)) result.reached = r->result.reached;
        else result.status = STREAM_UNREADABLE; /* This replica has yet to apply the deletion. */
    }
    stream_mail_add_result(q->reply, &result);
}

static void take_range(struct query *q, struct item_read *r, struct part range, const struct err *err)
{
    struct run_piece piece;
    if (err && err->code == ERR_BUSY) {
        q->is_incomplete = true;
    } else if (!err && !range.blob) {
        add_gap(q, r);
    } else if (err || !run_piece_open(range, &piece)) {
        if (err) host_note_unreadable(q->base.host, r->item.stream, err);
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
    struct host *h = q->base.host;
    q->base.running--;
    if (q->base.host) take_range(q, r, range, err);
    blob_unref(range.blob);
    mem_free(r);
    if (q->base.host) read_on(q);
    else read_drop(&q->base);
    if (h) reads_start_queued(h);
}

/* The size of a range is known only afterwards, so reads overlap only as far as the earlier ones suggest that they fit. */
static bool may_read_more(const struct query *q)
{
    if (q->next_item == q->base.request->effects.count || !has_room(q)) return false;
    return !q->base.running ||
           (q->base.running < READS_AT_ONCE && q->largest && q->bytes + q->base.running * q->largest < q->head.bytes);
}

static void read_on(struct query *q)
{
    while (may_read_more(q)) read_item(q, stream_mail_item(q->base.request, q->next_item++), 0);
    if (!q->base.running) finish(q);
}

/* --- Choosing the replica --- */

static bool has_all_items(const struct query *q)
{
    for (size_t i = 0; i < q->base.request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->base.request, i);
        struct run *run = queue_machine_run(q->base.host->queues, item.stream, item.offset);
        item.offset = offset_gaps_skip(queue_machine_offset_gaps(q->base.host->queues, item.stream), item.offset);
        if (!run || run_is_retired(run) || run_written(run) <= item.offset) return false;
        if (visibility_of(q, item.stream).stable <= item.offset) return false;
    }
    return true;
}

static bool may_be_outdated(const struct query *q)
{
    for (size_t i = 0; i < q->base.request->effects.count; i++) {
        struct stream_query_item item = stream_mail_item(q->base.request, i);
        if (queue_machine_run(q->base.host->queues, item.stream, item.offset) && read_may_be_outdated(&q->base, item.stream)) return true;
    }
    return false;
}

/* A follower says nothing about what it does not have, because it may be behind. */
static bool can_serve(const struct served_read *r)
{
    const struct query *q = (const struct query *)r;
    const struct host *h = q->base.host;
    if (q->head.kind == STREAM_QUERY_READ && may_be_outdated(q)) return false;
    if (h->leads && h->term >= q->base.request->query.min_term) return true;
    return q->head.kind == STREAM_QUERY_READ && !store_damaged_files(h->store) && has_all_items(q);
}

static void serve(struct served_read *r)
{
    struct query *q = (struct query *)r;
    if (q->head.kind != STREAM_QUERY_READ && q->head.kind != STREAM_QUERY_FIND_TIME) {
        if (q->head.kind == STREAM_QUERY_STATUS) add_status(q);
        else add_ends(q);
        finish(q);
    } else if (read_may_try(r)) {
        q->next_item = 0;
        q->reads_until_ms = r->host->broker->now_ms + READING_MS;
        read_on(q);
    }
}

static bool open_query(struct served_read *r)
{
    struct query *q = (struct query *)r;
    q->reply = mail_create(MAIL_STREAM_RESULTS);
    return stream_mail_read_head(r->request, &q->head);
}

static void close_query(struct served_read *r)
{
    mail_destroy(((struct query *)r)->reply);
}

const struct read_kind query_reads = {
    MAIL_STREAM_QUERY, sizeof(struct query), QUERY_KEPT_MS, open_query, can_serve, serve, close_query};
