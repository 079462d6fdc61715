/* ListOffsets. Clients reset their positions to these offsets, so each request first commits a command in every Raft
 * group that it concerns. A former leader therefore cannot answer it. */
#include "node/formats/kafka/batch.h"
#include "node/protocols/kafka/session/read_plan.h"
#include "node/queue/content/kafka_convert.h"

/* All records are local, so the last two have no offset, as in a Kafka without tiered storage. */
enum { LATEST = -1, EARLIEST = -2, HIGHEST = -3, EARLIEST_LOCAL = -4, LATEST_TIERED = -5, EARLIEST_PENDING_UPLOAD = -6 };
enum { UNSUPPORTED = INT32_MIN }; /* stands for any other, and for one that the request's version lacks */

/* The record with the highest timestamp is found by bisection, with at most 64 searches by time. The bounds of the
 * segments would not do, because they include deleted records. */
struct bisection {
    bool is_running;
    int64_t found_ms; /* Of the best record so far, or -1. */
    uint64_t offset;  /* Of that record. All earlier ones have lower timestamps. */
    int64_t ceiling_ms;
};

struct offset_search {
    struct read_plan plan;
    struct bisection *bisections; /* One for each partition. */
};

static void begin_half(struct read_partition *p, const struct bisection *b)
{
    p->timestamp = b->found_ms + 1 + (b->ceiling_ms - (b->found_ms + 1)) / 2;
    p->offset = b->offset > p->first ? b->offset : p->first;
    p->is_finished = false;
}

/* Takes the outcome of the partition's search by time, and begins the next one or finishes the partition. */
static void bisect(struct read_partition *p, struct bisection *b)
{
    while (b->is_running && (p->is_finished || p->offset >= p->end)) {
        if (p->is_finished) {
            b->found_ms = p->timestamp;
            b->offset = p->offset;
        } else {
            b->ceiling_ms = p->timestamp - 1;
        }
        b->is_running = b->found_ms < b->ceiling_ms;
        if (b->is_running) {
            begin_half(p, b);
            continue;
        }
        p->timestamp = b->found_ms;
        p->offset = b->found_ms < 0 ? UINT64_MAX : b->offset;
        p->is_finished = true;
    }
}

static bool has_timestamp(int16_t version, int64_t timestamp)
{
    static const int16_t first_versions[] = {
        [-HIGHEST] = 7, [-EARLIEST_LOCAL] = 8, [-LATEST_TIERED] = 9, [-EARLIEST_PENDING_UPLOAD] = 11};
    return timestamp >= 0 || (timestamp >= EARLIEST_PENDING_UPLOAD && version >= first_versions[-timestamp]);
}

static struct offset_search *create(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_list_offsets_request *request = &r->body.list_offsets;
    uint32_t count = 0;
    for (uint32_t i = 0; i < request->topics.count; i++) count += request->topics.items[i].partitions.count;
    struct offset_search *search = read_plan_create(s, r, sizeof *search, count, request->isolation_level);
    search->bisections = kafka_arena_alloc(&r->arena, count, sizeof *search->bisections);
    for (uint32_t i = 0; i < request->topics.count; i++) {
        const struct kafka_list_offsets_topic *topic = &request->topics.items[i];
        for (uint32_t j = 0; j < topic->partitions.count; j++) {
            const struct kafka_list_offsets_partition *wanted = &topic->partitions.items[j];
            struct bisection *b = &search->bisections[search->plan.count];
            struct read_partition *p = &search->plan.partitions[search->plan.count++];
            *p = (struct read_partition){.topic = topic->name, .index = wanted->index, .timestamp = wanted->timestamp};
            if (!has_timestamp(r->version, p->timestamp)) p->timestamp = UNSUPPORTED;
            if (p->timestamp == EARLIEST_LOCAL) p->timestamp = EARLIEST;
            if (p->timestamp != HIGHEST) continue;
            *b = (struct bisection){.is_running = true, .found_ms = KAFKA_NO_TIMESTAMP, .ceiling_ms = INT64_MAX};
            begin_half(p, b);
        }
    }
    return search;
}

static void ask_for_ends(struct read_plan *plan)
{
    for (uint32_t i = 0; i < plan->count; i++) {
        struct read_partition *p = &plan->partitions[i];
        if (!p->error && p->timestamp == UNSUPPORTED) p->error = KAFKA_UNSUPPORTED_VERSION;
        if (!p->error && read_plan_is_led(plan, p->group)) read_plan_add(plan, p, 0);
    }
    read_plan_ask(plan, STREAM_QUERY_CURRENT_ENDS, 0);
}

/* Finishes the partition if the batch has a record that is late enough, and not deleted. */
static void search_batch(struct read_partition *p, const struct kafka_batch *batch)
{
    struct buf scratch = {0};
    struct kafka_records records;
    struct kafka_record record;
    if (!kafka_records_open(&records, batch, &scratch)) p->error = KAFKA_STORAGE_ERROR;
    while (!p->error && !p->is_finished && kafka_records_next(&records, &record)) {
        if (record.offset < (int64_t)p->first || record.timestamp < p->timestamp) continue;
        p->offset = (uint64_t)record.offset;
        p->timestamp = record.timestamp;
        p->is_finished = true;
    }
    buf_close(&scratch);
}

static void search_line(struct read_partition *p, const struct run_piece *piece, const struct run_line *line)
{
    struct buf batches = {0};
    struct kafka_batch batch;
    kafka_put_line(&batches, piece, line, p->offset);
    for (struct reader r = reader_of(buf_slice(&batches)); !p->is_finished && kafka_batch_next(&r, &batch);)
        search_batch(p, &batch);
    buf_close(&batches);
}

static void search_on(struct offset_search *search)
{
    struct read_plan *plan = &search->plan;
    for (uint32_t i = 0; i < plan->count; i++) {
        struct read_partition *p = &plan->partitions[i];
        if (p->error || !p->is_current) continue;
        if (!p->is_finished && p->offset < p->first) p->offset = p->first;
        bisect(p, &search->bisections[i]);
        if (p->is_finished) continue;
        if (p->timestamp >= 0 && p->offset < p->end) {
            if (read_plan_may_ask(plan, p)) read_plan_add(plan, p, 0);
            continue;
        }
        if (p->timestamp != EARLIEST) p->offset = p->timestamp == LATEST ? p->end : UINT64_MAX;
        p->timestamp = KAFKA_NO_TIMESTAMP;
        p->is_finished = true;
    }
    read_plan_ask(plan, STREAM_QUERY_FIND_TIME, READ_BYTES_MAX);
}

/* Not every client retries a storage error here. */
static struct kafka_list_offsets_partition_result result_of(const struct read_partition *p)
{
    struct kafka_list_offsets_partition_result result = {
        .index = p->index, .error = p->error, .timestamp = KAFKA_NO_TIMESTAMP, .offset = -1, .leader_epoch = -1};
    if (p->is_finished) {
        result.timestamp = p->timestamp;
        result.offset = (int64_t)p->offset;
    } else if (!p->error || p->error == KAFKA_STORAGE_ERROR) {
        result.error = KAFKA_NOT_LEADER_OR_FOLLOWER;
    }
    return result;
}

static enum kafka_progress respond(struct kafka_session *s, struct kafka_request *r, struct read_plan *plan)
{
    struct kafka_list_offsets_response response = {0};
    const struct read_partition *p = plan->partitions;
    read_plan_cancel(plan);
    KAFKA_ALLOC(&r->arena, response.topics, r->body.list_offsets.topics.count);
    for (uint32_t i = 0; i < response.topics.count; i++) {
        struct kafka_list_offsets_topic_result *topic = &response.topics.items[i];
        topic->name = r->body.list_offsets.topics.items[i].name;
        KAFKA_ALLOC(&r->arena, topic->partitions, r->body.list_offsets.topics.items[i].partitions.count);
        for (uint32_t j = 0; j < topic->partitions.count; j++) topic->partitions.items[j] = result_of(p++);
    }
    return kafka_respond(s, r, &response);
}

enum kafka_progress kafka_list_offsets(struct kafka_session *s, struct kafka_request *r)
{
    struct run_line line;
    struct offset_search *search = r->state ? r->state : create(s, r);
    struct read_plan *plan = &search->plan;
    enum kafka_progress progress = read_plan_resolve(plan, KAFKA_USE_DESCRIBE);
    if (progress != KAFKA_DONE) return progress;
    if (!r->step) ask_for_ends(plan);
    r->step = 1;
    struct read_partition *p = read_plan_next_batch(plan, &line);
    if (p) {
        search_line(p, &plan->piece, &line);
        return KAFKA_AGAIN;
    }
    /* The searches go in rounds, so that all groups share one limit on their bytes. */
    if (!read_plan_awaited_until_ms(plan, READ_TIMEOUT_MS)) search_on(search);
    r->wake_at_ms = read_plan_awaited_until_ms(plan, READ_TIMEOUT_MS);
    return r->wake_at_ms ? KAFKA_WAITS : respond(s, r, plan);
}
