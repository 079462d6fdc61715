/* Produce and InitProducerId. */
#include <stdio.h>

#include "node/formats/kafka/batch.h"
#include "node/protocols/kafka/session/produce_writes.h"
#include "node/protocols/kafka/session/replicas.h"
#include "router/kafka_settings.h"

enum {
    PRODUCE_VERSION_MIN = 3, /* Older versions have no record batches. */
    STEP_BYTES = 1 << 20,    /* are checked before other connections can have their turn */
    PARTITION_BYTES = 256,   /* what looking up a partition counts for */
    REASON_SIZE = 200,
    ACKS_ALL = -1,
};

/* Closing the connection is the only way to tell a producer with acks=0 of a failure. */
static void close_after_failure(struct kafka_session *s, struct kafka_write_set *set)
{
    char reason[REASON_SIZE];
    for (uint32_t i = 0; i < set->count; i++) {
        const struct kafka_write *w = &set->writes[i];
        if (!w->error) continue;
        snprintf(reason, sizeof reason, "a Produce request with acks=0 failed with Kafka error %d%s%s", w->error,
                 w->reason ? ": " : "", w->reason ? w->reason : "");
        kafka_drop(s, reason);
        return;
    }
}

static void respond(struct kafka_session *s, struct kafka_write_set *set)
{
    struct kafka_produce_response *response = set->response;
    const struct kafka_write *w = set->writes;
    for (uint32_t t = 0; t < response->topics.count; t++) {
        for (uint32_t p = 0; p < response->topics.items[t].partitions.count; p++, w++) {
            struct kafka_produce_partition_result *result = &response->topics.items[t].partitions.items[p];
            result->error = w->error;
            result->base_offset = w->offset;
            result->log_start_offset = w->first;
            result->log_append_time_ms = w->append_ms;
            if (w->reason) result->error_message = slice_str(w->reason);
            if (!w->error) s->stats.confirm += w->records;
        }
    }
    response->throttle_ms = s->has_waited_for_memory ? CONN_MEMORY_NOTICE_MS : 0;
    s->has_waited_for_memory = false;
    kafka_respond(s, set->request, response);
}

/* The request's frame is gone when the results come, so the response gets its names now. */
static struct kafka_write_set *begin(struct kafka_request *r)
{
    const struct kafka_produce_request *request = &r->body.produce;
    struct kafka_produce_response *response = kafka_arena_alloc(&r->arena, 1, sizeof *response);
    size_t partitions = 0;
    KAFKA_ALLOC(&r->arena, response->topics, request->topics.count);
    for (uint32_t t = 0; t < request->topics.count; t++) {
        const struct kafka_produce_topic *topic = &request->topics.items[t];
        struct kafka_produce_topic_result *result = &response->topics.items[t];
        result->name = kafka_arena_copy(&r->arena, topic->name);
        partitions += topic->partitions.count;
        KAFKA_ALLOC(&r->arena, result->partitions, topic->partitions.count);
        for (uint32_t p = 0; p < topic->partitions.count; p++)
            result->partitions.items[p].index = topic->partitions.items[p].index;
    }
    struct kafka_write_set *set = kafka_writes_begin(r, partitions);
    set->response = response;
    set->respond = request->acks ? respond : close_after_failure;
    return set;
}

static int16_t check_request(const struct kafka_request *r, const struct kafka_write_set *set)
{
    if (r->version < PRODUCE_VERSION_MIN) return KAFKA_UNSUPPORTED_VERSION;
    if (r->body.produce.acks < -1 || r->body.produce.acks > 1) return KAFKA_INVALID_REQUIRED_ACKS;
    return set->transaction.error;
}

/* Returns the batch, or a corrected copy if its header lacks the highest timestamp or claims that the broker set it. */
static struct slice with_true_timestamp(const struct kafka_batch *batch, struct buf *scratch)
{
    struct reader r = reader_of(batch->bytes);
    struct kafka_batch sent;
    if (kafka_batch_next(&r, &sent) && sent.max_timestamp == batch->max_timestamp &&
        !(sent.attributes & KAFKA_BATCH_LOG_APPEND_TIME))
        return batch->bytes;
    buf_clear(scratch);
    buf_put_slice(scratch, batch->bytes);
    kafka_batch_stamp(buf_slice(scratch), batch->max_timestamp, false, scratch->data);
    return buf_slice(scratch);
}

/* Converts the topic's limits on timestamps to the times at which the stream may accept this batch. */
static void limit_arrival(const struct kafka_record_rules *rules, const struct kafka_batch *batch,
                          struct command_partition *command)
{
    int64_t from_ms = batch->max_timestamp > rules->after_max_ms ? batch->max_timestamp - rules->after_max_ms : 0;
    int64_t to_ms = INT64_MAX;
    if (rules->before_max_ms < INT64_MAX && __builtin_add_overflow(batch->min_timestamp, rules->before_max_ms, &to_ms))
        to_ms = INT64_MAX;
    if (!from_ms && to_ms == INT64_MAX) return;
    command->from_wall_ms = (uint64_t)from_ms;
    command->to_wall_ms = to_ms > 0 ? (uint64_t)to_ms : 1;
}

static enum kafka_error check_batch(struct kafka_session *s, const struct kafka_record_rules *rules,
                                    struct slice records, struct kafka_batch *batch, const char **reason)
{
    uint64_t size_max = s->principal.settings->message_size_max;
    *reason = "the record batch is larger than max.message.bytes";
    if (records.size > size_max || records.size > rules->batch_size_max) return KAFKA_MESSAGE_TOO_LARGE;
    enum kafka_error error = kafka_batch_validate(records, size_max, &kafka_writes_of(s)->scratch, batch, reason);
    if (error) return error;
    *reason = "a Kafka producer cannot delay or cancel a record; remove its x-opt-delivery-* and x-schedule-* headers";
    if (batch->due_ms && batch->due_ms > session_wall_ms(s->principal.settings)) return KAFKA_INVALID_RECORD;
    if (!rules->needs_keys || !batch->lacks_key) return KAFKA_OK;
    *reason = "a compacted topic cannot accept a record without a key";
    return KAFKA_INVALID_RECORD;
}

/* Returns the number of bytes that it has looked at. */
static size_t append(struct kafka_session *s, struct kafka_write_set *set, const struct queue_record *stream,
                     struct slice records)
{
    struct buf *scratch = &kafka_writes_of(s)->scratch;
    struct kafka_batch batch;
    const char *reason;
    struct kafka_record_rules rules = kafka_record_rules(access_topology(&s->principal), stream);
    buf_clear(scratch);
    enum kafka_error error = check_batch(s, &rules, records, &batch, &reason);
    struct slice transactional_id = set->request->body.produce.transactional_id;
    bool is_transactional = !error && batch.attributes & KAFKA_BATCH_TRANSACTIONAL;
    if (is_transactional && !transactional_id.size) {
        error = KAFKA_INVALID_RECORD;
        reason = "a transactional batch needs a transactional ID in its request";
    }
    int64_t copies_min = set->request->body.produce.acks == ACKS_ALL ? rules.copies_min : 1;
    if (!error) {
        reason = kafka_replicas_shortage(s, stream->group, copies_min);
        if (reason) error = KAFKA_NOT_ENOUGH_REPLICAS;
    }
    if (error) {
        kafka_writes_refuse(s, set, (int16_t)error, reason);
        return records.size + scratch->capacity;
    }
    size_t work = records.size + scratch->size;
    struct command_partition command = {.op = PARTITION_APPEND,
                                        .queue = stream->id,
                                        .value = (uint64_t)batch.max_timestamp,
                                        .content_hash = batch.content_hash,
                                        .batch = rules.uses_append_time ? records : with_true_timestamp(&batch, scratch),
                                        .uses_append_time = rules.uses_append_time};
    if (is_transactional) command.transactional_id = transactional_id;
    if (!rules.uses_append_time) limit_arrival(&rules, &batch, &command);
    s->stats.publish += batch.count;
    if (set->request->body.produce.acks) s->stats.publish_to_confirm += batch.count;
    kafka_writes_send(s, set, stream->group, &command, &batch)->copies_min = copies_min;
    return work;
}

enum kafka_progress kafka_produce(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_produce_request *request = &r->body.produce;
    struct kafka_write_set *set = r->state ? r->state : begin(r);
    if (request->transactional_id.size) {
        enum kafka_progress progress = kafka_transaction_prepare_produce(s, r, &set->transaction);
        if (progress != KAFKA_DONE) return progress;
    }
    /* A topic's bindings and configuration can make even an empty batch slow. */
    uint64_t (*clock_ms)(void) = s->principal.settings->work_clock_ms;
    uint64_t until_ms = clock_ms ? clock_ms() + CONN_BUDGET_MS : 0;
    for (size_t work = 0; set->topic < request->topics.count; set->topic++, set->partition = 0) {
        const struct kafka_produce_topic *topic = &request->topics.items[set->topic];
        for (; set->partition < topic->partitions.count; set->partition++, work += PARTITION_BYTES) {
            if (!kafka_is_open(s) || kafka_writes_are_full(s)) return KAFKA_WAITS;
            if (work >= STEP_BYTES || (work && clock_ms && clock_ms() >= until_ms)) return KAFKA_AGAIN;
            const struct kafka_produce_partition *p = &topic->partitions.items[set->partition];
            const struct queue_record *stream = NULL;
            int16_t error = check_request(r, set);
            if (!error && kafka_find_partition(s, topic->name, p->index, KAFKA_USE_WRITE, &stream, &error) == RULE_WAIT)
                return kafka_wait_for_rule(s);
            if (error) kafka_writes_refuse(s, set, error, NULL);
            else work += append(s, set, stream, p->records);
        }
    }
    return kafka_writes_await(s, set, request->timeout_ms);
}

/* The ID is random, because a restore or a failover would set a counter back (decision 0044). */
enum kafka_progress kafka_init_producer_id(struct kafka_session *s, struct kafka_request *r)
{
    uint64_t random;
    if (r->body.init_producer_id.transactional_id.size) return kafka_init_transactions(s, r);
    s->backend->random_bytes(s->backend->self, &random, sizeof random);
    return kafka_respond(s, r, &(struct kafka_init_producer_id_response){.producer_id = (int64_t)(random >> 1)});
}
