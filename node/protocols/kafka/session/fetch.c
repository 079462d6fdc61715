/* Fetch. A request learns the ends of its partitions from their leaders, reads those that have records, and watches the
 * others until it has enough bytes or its time is up. The connection keeps no position between requests. */
#include "base/u64.h"
#include "node/formats/kafka/batch.h"
#include "node/protocols/kafka/session/read_plan.h"
#include "node/queue/content/kafka_convert.h"

enum {
    WAIT_MAX_MS = 5 * 60 * 1000,
    SLOW_GROUP_MS = 500, /* for which a silent Raft group may hold up the records of others */
    BYTES_PER_STEP = 256 << 10,
    FIRST_VERSION_WITH_STORAGE_ERROR = 6,
};

struct fetch_family {
    /* The first partition that the last response had no room for. The next request begins there,
     * because not every client rotates its partitions. */
    uint64_t starved_stream;
};

struct fetch {
    struct read_plan plan;
    int16_t version;
    uint32_t min_bytes, max_bytes;
    uint64_t bytes, wait_until_ms;
    uint32_t start; /* The partition that is served first. */
    bool has_asked;
    bool is_limited;      /* A batch did not fit, so waiting for `min_bytes` could be in vain. */
    struct permit permit; /* For the permissions of all partitions. */
};

static uint32_t clamp(int32_t value, uint32_t max)
{
    if (value < 0) return 0;
    return (uint32_t)value < max ? (uint32_t)value : max;
}

static struct fetch *create(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_fetch_request *request = &r->body.fetch;
    uint32_t count = 0;
    for (uint32_t i = 0; i < request->topics.count; i++) count += request->topics.items[i].partitions.count;
    struct fetch *f = read_plan_create(s, r, sizeof *f, count, request->isolation_level);
    for (uint32_t i = 0; i < request->topics.count; i++) {
        const struct kafka_fetch_topic *topic = &request->topics.items[i];
        for (uint32_t j = 0; j < topic->partitions.count; j++) {
            const struct kafka_fetch_partition *wanted = &topic->partitions.items[j];
            f->plan.partitions[f->plan.count++] =
                (struct read_partition){.topic = topic->name,
                                        .topic_id = r->version >= KAFKA_FETCH_BY_ID ? &topic->id : NULL,
                                        .index = wanted->index,
                                        .offset = (uint64_t)wanted->fetch_offset, /* If negative, beyond any end. */
                                        .max_bytes = clamp(wanted->max_bytes, READ_BYTES_MAX)};
        }
    }
    f->version = r->version;
    f->max_bytes = clamp(request->max_bytes, READ_BYTES_MAX);
    f->min_bytes = clamp(request->min_bytes, f->max_bytes ? f->max_bytes : 1);
    f->wait_until_ms = s->conn.now_ms + clamp(request->max_wait_ms, WAIT_MAX_MS);
    f->permit = access_permit(&s->principal, s->conn.now_ms);
    return f;
}

static struct read_partition *in_turn(const struct fetch *f, uint32_t i)
{
    return &f->plan.partitions[(f->start + i) % f->plan.count];
}

static void ask_for_ends(struct fetch *f, const struct fetch_family *family)
{
    for (uint32_t i = 0; i < f->plan.count; i++) {
        const struct read_partition *p = &f->plan.partitions[i];
        if (p->error) continue;
        if (p->stream == family->starved_stream) f->start = i;
        read_plan_add(&f->plan, p, 0);
    }
    read_plan_ask(&f->plan, STREAM_QUERY_ENDS, 0);
    f->has_asked = true;
}

/* --- Collecting records --- */

/* Returns the number of records in the batches from byte `at` on. */
static uint32_t count_records(struct slice batches, size_t at)
{
    struct reader r = reader_of(batches);
    uint32_t count = 0;
    reader_bytes(&r, at);
    for (struct kafka_batch batch; kafka_batch_next(&r, &batch);)
        if (!(batch.attributes & KAFKA_BATCH_CONTROL)) count += batch.count;
    return count;
}

/* No markers are stored. But a consumer must get past an aborted batch, and past the gap that compaction has left of one at the
 * end, although no record may follow for a long time. */
static bool needs_marker(const struct read_partition *p, const struct run_piece *piece, const struct run_line *line)
{
    struct reader r = reader_of(run_piece_entries(piece, line));
    struct kafka_batch batch;
    if (line->first + line->messages >= p->end) return true;
    return line->flags & RUN_KAFKA && kafka_batch_next(&r, &batch) && batch.attributes & KAFKA_BATCH_TRANSACTIONAL;
}

/* Kafka's own batches need no copy as long as they follow each other in one range. */
static void add_records(struct read_partition *p, const struct run_piece *piece, const struct run_line *batch)
{
    struct slice stored = run_piece_entries(piece, batch);
    bool is_ready = (batch->flags & (RUN_KAFKA | RUN_COMPACTED)) == RUN_KAFKA;
    if (is_ready && !p->records.size && !p->range) {
        p->range = blob_ref(piece->bytes.blob);
        p->records.data = stored.data;
    }
    if (is_ready && p->range == piece->bytes.blob && p->records.data + p->records.size == stored.data) {
        p->records.size += stored.size;
        return;
    }
    if (!p->copy.size) buf_reserve(&p->copy, p->records.size + piece->bytes.size);
    if (p->range) buf_put_slice(&p->copy, p->records);
    blob_unref(p->range);
    p->range = NULL;
    p->copy.size = p->records.size;
    kafka_put_line(&p->copy, piece, batch, p->offset);
    if (p->copy.size == p->records.size && needs_marker(p, piece, batch))
        kafka_batch_put_abort_marker(&p->copy, (int64_t)(batch->first + batch->messages - 1), (int64_t)batch->ms);
    p->records = buf_slice(&p->copy);
}

/* A partition's first batch is kept whatever its size, until fit_response() knows which partition comes first. Returns
 * the number of bytes that were handled. */
static size_t take_batch(struct fetch *f, struct read_partition *p, const struct run_line *batch)
{
    size_t before = p->records.size;
    uint64_t end = batch->first + batch->messages;
    if (end <= p->offset) return 0;
    if (f->bytes >= (uint64_t)2 * READ_BYTES_MAX && p != in_turn(f, 0)) { /* Converted batches can be much larger. */
        p->is_finished = true;
        return 0;
    }
    add_records(p, &f->plan.piece, batch);
    size_t size = p->records.size - before;
    p->is_finished = p->records.size > p->max_bytes || p->records.size > f->max_bytes;
    f->is_limited |= p->is_finished;
    if (before && p->is_finished) {
        p->records.size = before;
        return size;
    }
    uint64_t offsets = end - u64_max(batch->first, p->offset);
    if (batch->flags & RUN_COMPACTED) offsets = size ? u64_min(offsets, count_records(p->records, before)) : 0;
    p->delivered += (uint32_t)offsets;
    p->offset = end;
    f->bytes += size;
    return size;
}

/* Returns false if more is left for another step. */
static bool take_batches(struct fetch *f)
{
    struct run_line batch;
    for (size_t bytes = 0; bytes < BYTES_PER_STEP;) {
        struct read_partition *p = read_plan_next_batch(&f->plan, &batch);
        if (!p) return true;
        bytes += take_batch(f, p, &batch);
        if (batch.flags & RUN_PACKED) break; /* Even a small result may have taken long to decompress. */
    }
    return false;
}

/* --- Deciding what to ask --- */

static bool has_unread(const struct read_partition *p)
{
    return !p->error && p->has_ends && p->offset < p->end;
}

/* A client that is told "out of range" resets its position. An offset before the start is gone on every replica, but one
 * beyond the end may have been committed by a newer leader, so that end is confirmed first. */
static void check_offsets(struct fetch *f)
{
    for (uint32_t i = 0; i < f->plan.count; i++) {
        struct read_partition *p = &f->plan.partitions[i];
        if (p->error || !p->has_ends) continue;
        if (p->offset < p->first || (p->offset > p->next && p->is_current)) p->error = KAFKA_OFFSET_OUT_OF_RANGE;
        else if (p->offset > p->next && read_plan_may_ask(&f->plan, p)) read_plan_add(&f->plan, p, 0);
    }
    read_plan_ask(&f->plan, STREAM_QUERY_CURRENT_ENDS, 0);
}

static bool ask_for_records(struct fetch *f)
{
    for (uint32_t i = 0; i < f->plan.count; i++) {
        const struct read_partition *p = in_turn(f, i);
        if (has_unread(p) && !p->is_finished && read_plan_may_ask(&f->plan, p))
            read_plan_add(&f->plan, p, p->max_bytes - (uint32_t)p->records.size);
    }
    return read_plan_ask(&f->plan, STREAM_QUERY_READ, f->max_bytes - (uint32_t)f->bytes);
}

static void watch(struct fetch *f)
{
    for (uint32_t i = 0; i < f->plan.count; i++) {
        const struct read_partition *p = &f->plan.partitions[i];
        if (!p->error && !p->is_finished && !f->plan.groups[p->group].asked) read_plan_add(&f->plan, p, 0);
    }
    read_plan_ask(&f->plan, STREAM_QUERY_WATCH, 0);
}

/* Returns until when the request has to wait, or 0 if it is to be answered. */
static uint64_t advance(struct fetch *f)
{
    bool has_error = false, has_records = f->bytes;
    check_offsets(f);
    for (uint32_t i = 0; i < f->plan.count; i++) {
        const struct read_partition *p = &f->plan.partitions[i];
        has_error |= p->error != KAFKA_OK;
        has_records |= has_unread(p) && read_plan_may_ask(&f->plan, p);
    }
    uint64_t now_ms = f->plan.session->conn.now_ms;
    uint64_t until_ms = read_plan_awaited_until_ms(&f->plan, has_records ? SLOW_GROUP_MS : READ_TIMEOUT_MS);
    bool is_due =
        !f->plan.count || has_error || f->is_limited || f->bytes >= f->min_bytes || now_ms >= f->wait_until_ms;
    if (until_ms) {
        /* Records may arrive in the other groups while a slow one is waited for. */
        uint64_t slow_at_ms = read_plan_awaited_until_ms(&f->plan, SLOW_GROUP_MS);
        if (!slow_at_ms) watch(f);
        return conn_earlier(now_ms + SLOW_GROUP_MS, slow_at_ms);
    }
    if ((!is_due || !f->bytes) && ask_for_records(f)) return now_ms + SLOW_GROUP_MS;
    if (is_due) return 0;
    watch(f);
    return f->wait_until_ms;
}

/* --- Responding --- */

/* The request may have waited for a long time. If the rules cannot decide at once, the client has to ask again. */
static void check_again(struct fetch *f, struct read_partition *p)
{
    const struct queue_record *stream = NULL;
    int16_t error = KAFKA_OK;
    struct kafka_session *s = f->plan.session;
    if (!topology_queue_by_id(access_topology(&s->principal), p->stream)) {
        error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    } else if (!access_permit_holds(&s->principal, &f->permit, s->conn.now_ms)) {
        if (kafka_find_partition(s, p->topic, p->index, KAFKA_USE_READ, &stream, &error) == RULE_WAIT)
            error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    if (!error) return;
    p->error = error;
    p->records.size = 0;
}

/* Cuts the partition's records to whole batches within `room` bytes. */
static void shorten(struct read_partition *p, size_t room)
{
    struct reader r = reader_of(p->records);
    struct kafka_batch batch;
    p->records.size = 0;
    for (size_t size = 0; kafka_batch_next(&r, &batch);) {
        size += batch.bytes.size;
        if (size <= room) p->records.size = size;
        else p->delivered -= batch.count < p->delivered ? batch.count : p->delivered;
    }
}

/* Only the response's first batch may exceed the limits. */
static void fit_response(struct fetch *f, struct fetch_family *family)
{
    size_t used = 0;
    family->starved_stream = 0;
    for (uint32_t i = 0; i < f->plan.count; i++) {
        struct read_partition *p = in_turn(f, i);
        size_t room = used < f->max_bytes ? f->max_bytes - used : 0;
        if (room > p->max_bytes) room = p->max_bytes;
        if (p->records.size || p->error == KAFKA_OFFSET_OUT_OF_RANGE) check_again(f, p);
        bool has_records = p->records.size || (has_unread(p) && read_plan_may_ask(&f->plan, p));
        if (p->records.size) p->error = KAFKA_OK; /* It concerns a later offset, which the client will ask for. */
        if (used && p->records.size > room) shorten(p, room);
        used += p->records.size;
        if (p->records.size) {
            f->plan.groups[p->group].sent_bytes += p->records.size;
            f->plan.groups[p->group].sent_offsets += p->delivered;
        }
        if (has_records && !p->records.size && !family->starved_stream) family->starved_stream = p->stream;
    }
}

/* An error that is retried also makes the client look for another node. */
static int16_t error_of(const struct fetch *f, const struct read_partition *p)
{
    if (p->error == KAFKA_STORAGE_ERROR && f->version < FIRST_VERSION_WITH_STORAGE_ERROR)
        return KAFKA_NOT_LEADER_OR_FOLLOWER;
    if (p->error || p->records.size) return p->error;
    bool is_known = p->has_ends && p->offset <= p->next && read_plan_is_led(&f->plan, p->group);
    return is_known ? KAFKA_OK : KAFKA_NOT_LEADER_OR_FOLLOWER;
}

static struct kafka_fetch_partition_result deliver(const struct fetch *f, const struct read_partition *p)
{
    struct kafka_session *s = f->plan.session;
    int16_t error = error_of(f, p);
    if (p->records.size) {
        s->stats.deliver_no_ack += p->delivered;
        s->backend->count_reads(s->backend->self, p->stream, &(struct backend_reads){.deliver_no_ack = p->delivered});
    }
    return (struct kafka_fetch_partition_result){.index = p->index,
                                                 .error = error,
                                                 .high_watermark = error ? -1 : (int64_t)p->next,
                                                 .last_stable_offset = error ? -1 : (int64_t)p->stable,
                                                 .log_start_offset = error ? -1 : (int64_t)p->first,
                                                 .preferred_read_replica = -1,
                                                 .records = p->records.size ? p->records : slice_str(""),
                                                 .records_blob = p->range};
}

static enum kafka_progress respond(struct kafka_session *s, struct kafka_request *r, struct fetch *f)
{
    struct kafka_fetch_response response = {0};
    const struct read_partition *p = f->plan.partitions;
    fit_response(f, s->states[KAFKA_FAMILY_FETCH]);
    read_plan_cancel(&f->plan);
    KAFKA_ALLOC(&r->arena, response.topics, r->body.fetch.topics.count);
    for (uint32_t i = 0; i < response.topics.count; i++) {
        struct kafka_fetch_topic_result *topic = &response.topics.items[i];
        topic->name = r->body.fetch.topics.items[i].name;
        topic->id = r->body.fetch.topics.items[i].id;
        KAFKA_ALLOC(&r->arena, topic->partitions, r->body.fetch.topics.items[i].partitions.count);
        for (uint32_t j = 0; j < topic->partitions.count; j++) topic->partitions.items[j] = deliver(f, p++);
    }
    return kafka_respond(s, r, &response);
}

static enum kafka_progress fetch(struct kafka_session *s, struct kafka_request *r)
{
    if (r->body.fetch.session_epoch > 0) /* An incremental request does not list all its partitions. */
        return kafka_respond(s, r, &(struct kafka_fetch_response){.error = KAFKA_FETCH_SESSION_ID_NOT_FOUND});
    struct fetch *f = r->state ? r->state : create(s, r);
    enum kafka_progress progress = read_plan_resolve(&f->plan, KAFKA_USE_READ);
    if (progress != KAFKA_DONE) return progress;
    if (!f->has_asked) ask_for_ends(f, s->states[KAFKA_FAMILY_FETCH]);
    else if (!f->plan.has_results && s->conn.now_ms < r->wake_at_ms) return KAFKA_WAITS;
    if (!take_batches(f)) return KAFKA_AGAIN;
    f->plan.has_results = false;
    r->wake_at_ms = advance(f);
    return r->wake_at_ms ? KAFKA_WAITS : respond(s, r, f);
}

static const struct kafka_route routes[] = {
    {KAFKA_API_FETCH, fetch}, {KAFKA_API_LIST_OFFSETS, kafka_list_offsets}, {0}};

const struct kafka_family kafka_fetch_family = {.routes = routes, .state_size = sizeof(struct fetch_family)};
