#include "node/protocols/kafka/session/produce_writes.h"

#include "node/formats/kafka/errors.h"

enum {
    WRITES_MAX = PARTITION_RESULTS_MAX / 4, /* outstanding on one connection */
    RETRY_GRACE_MS = 2000,
};

static const struct {
    int16_t error;
    const char *reason;
} outcomes[PARTITION_OUTCOMES] = {
    [PARTITION_NOT_FOUND] = {KAFKA_UNKNOWN_TOPIC_OR_PARTITION, NULL},
    [PARTITION_INVALID] = {KAFKA_INVALID_RECORD, "the producer's epoch or sequence is negative"},
    [PARTITION_PAUSED] = {KAFKA_NOT_ENOUGH_REPLICAS, "an operator has paused publishing to this partition"},
    [PARTITION_OUT_OF_SEQUENCE] = {KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER, NULL},
    [PARTITION_OLD_EPOCH] = {KAFKA_INVALID_PRODUCER_EPOCH, NULL},
    [PARTITION_UNKNOWN_PRODUCER] = {KAFKA_UNKNOWN_PRODUCER_ID, "the partition does not know this producer yet; retry"},
    [PARTITION_TOO_MANY_PRODUCERS] = {KAFKA_NOT_ENOUGH_REPLICAS,
                                      "too many idempotent producers were created recently; reuse producers"},
    [PARTITION_OUT_OF_RANGE] = {KAFKA_OFFSET_OUT_OF_RANGE, NULL},
    [PARTITION_INVALID_TIMESTAMP] = {KAFKA_INVALID_TIMESTAMP,
                                     "a record's timestamp is further from the broker's time than the topic's "
                                     "message.timestamp.before.max.ms or message.timestamp.after.max.ms allows"},
    [PARTITION_NOT_IN_TRANSACTION] = {KAFKA_INVALID_TXN_STATE, "the producer has no open transaction with this partition"},
};

struct kafka_write_set *kafka_writes_begin(struct kafka_request *r, size_t partitions)
{
    struct kafka_write_set *set = r->state = kafka_arena_alloc(&r->arena, 1, sizeof *set);
    set->request = r;
    set->writes = kafka_arena_alloc(&r->arena, partitions, sizeof *set->writes);
    return set;
}

bool kafka_writes_are_full(const struct kafka_session *s)
{
    return kafka_writes_of(s)->by_tag.count >= WRITES_MAX;
}

static struct kafka_write *add(struct kafka_write_set *set)
{
    /* Without a result, the outcome is unknown. */
    set->writes[set->count] = (struct kafka_write){
        .set = set, .error = KAFKA_REQUEST_TIMED_OUT, .offset = -1, .first = -1, .append_ms = KAFKA_NO_TIMESTAMP};
    return &set->writes[set->count++];
}

/* Not every client recovers from UNKNOWN_PRODUCER_ID, so such a batch is told to retry (produce_resume.c). */
static void set_error(struct kafka_session *s, struct kafka_write *w, int16_t error, const char *reason)
{
    struct kafka_writes *all = kafka_writes_of(s);
    /* A stream's own refusals are tracked for each producer, so that a paused one does not hold up the others. */
    bool is_retried = error >= KAFKA_UNKNOWN_TOPIC_OR_PARTITION && error <= KAFKA_REQUEST_TIMED_OUT;
    if (is_retried) all->retries_until_ms = s->conn.now_ms + RETRY_GRACE_MS;
    if (error == KAFKA_UNKNOWN_PRODUCER_ID) error = KAFKA_NOT_ENOUGH_REPLICAS;
    w->error = error;
    w->reason = reason;
}

void kafka_writes_refuse(struct kafka_session *s, struct kafka_write_set *set, int16_t error, const char *reason)
{
    CHECK(error);
    if (error == KAFKA_NOT_ENOUGH_REPLICAS) kafka_writes_of(s)->retries_until_ms = s->conn.now_ms + RETRY_GRACE_MS;
    set_error(s, add(set), error, reason);
}

struct kafka_write *kafka_writes_send(struct kafka_session *s, struct kafka_write_set *set, uint32_t group,
                                      const struct command_partition *command, const struct kafka_batch *batch)
{
    struct kafka_writes *all = kafka_writes_of(s);
    struct kafka_write *w = add(set);
    struct command_partition sent = *command;
    w->tag = ++all->last_tag;
    if (!set->first_tag) set->first_tag = w->tag;
    if (batch) {
        w->records = batch->count;
        w->batch =
            (struct kafka_batch_id){command->queue, batch->producer_id, batch->base_sequence, batch->producer_epoch};
        if (kafka_resume_allows(s, &w->batch)) sent.op = PARTITION_RESUME;
    }
    map_u64_set(&all->by_tag, w->tag, w);
    set->outstanding++;
    s->backend->partition(s->backend->self, kafka_channel(s, KAFKA_FAMILY_PRODUCE, 0), group, &sent, w->tag);
    return w;
}

/* Responses keep the order of the requests, so only the oldest request can end. */
static void end_finished(struct kafka_session *s)
{
    struct kafka_writes *all = kafka_writes_of(s);
    for (struct kafka_write_set *set; kafka_is_open(s) && (set = all->oldest);) {
        if (set->outstanding && s->conn.now_ms < set->deadline_ms) return;
        for (uint32_t i = 0; set->outstanding && i < set->count; i++)
            if (set->writes[i].tag) map_u64_remove(&all->by_tag, set->writes[i].tag);
        all->oldest = set->next;
        set->respond(s, set);
        kafka_request_end(s, set->request);
    }
    buf_close(&all->scratch);
}

enum kafka_progress kafka_writes_await(struct kafka_session *s, struct kafka_write_set *set, int32_t timeout_ms)
{
    struct kafka_writes *all = kafka_writes_of(s);
    /* A timeout makes a producer without idempotence duplicate its records, so it must outlast an election. */
    int64_t least_ms = (int64_t)s->principal.settings->publish_timeout_ms;
    set->deadline_ms = s->conn.now_ms + (uint64_t)(timeout_ms > least_ms ? timeout_ms : least_ms);
    if (all->oldest) all->newest->next = set;
    else all->oldest = set;
    all->newest = set;
    end_finished(s);
    return KAFKA_PENDING;
}

/* --- The family's events --- */

static void on_appended(struct kafka_session *s, uint64_t tag, const struct partition_result *result)
{
    struct kafka_write *w = map_u64_get(&kafka_writes_of(s)->by_tag, tag);
    if (!w || result->outcome >= PARTITION_OUTCOMES) return;
    set_error(s, w, outcomes[result->outcome].error, outcomes[result->outcome].reason);
    kafka_resume_note(s, &w->batch, result->outcome);
    if (!w->error && result->copies && result->copies < w->copies_min)
        set_error(s, w, KAFKA_NOT_ENOUGH_REPLICAS_AFTER_APPEND, "the batch has fewer copies than min.insync.replicas demands");
    if (!w->error) w->offset = (int64_t)result->offset;
    if (result->append_ms) w->append_ms = (int64_t)result->append_ms;
    if (result->outcome != PARTITION_NOT_FOUND) w->first = (int64_t)result->first;
}

static void on_confirm(struct kafka_session *s, uint16_t lane, uint64_t tag, bool ok)
{
    struct kafka_writes *all = kafka_writes_of(s);
    struct kafka_write *w = map_u64_get(&all->by_tag, tag);
    (void)lane, (void)ok;
    if (!w) return; /* Its request has timed out. */
    map_u64_remove(&all->by_tag, tag);
    CHECK(w->set->outstanding);
    if (!--w->set->outstanding) end_finished(s);
}

static uint64_t deadline_ms(const struct kafka_session *s)
{
    return kafka_writes_of(s)->oldest ? kafka_writes_of(s)->oldest->deadline_ms : 0;
}

static void destroy(struct kafka_session *s)
{
    map_u64_close(&kafka_writes_of(s)->by_tag);
    kafka_resume_close(kafka_writes_of(s));
    buf_close(&kafka_writes_of(s)->scratch);
}

static const struct kafka_route routes[] = {
    {KAFKA_API_PRODUCE, kafka_produce},
    {KAFKA_API_INIT_PRODUCER_ID, kafka_init_producer_id},
    {KAFKA_API_DELETE_RECORDS, kafka_delete_records},
    {0},
};

const struct kafka_family kafka_produce_family = {
    .routes = routes,
    .state_size = sizeof(struct kafka_writes),
    .appended = on_appended,
    .confirm = on_confirm,
    .deadline_ms = deadline_ms,
    .tick = end_finished,
    .destroy = destroy,
};
