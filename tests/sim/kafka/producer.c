/* A producer. It repeats each batch until that is acknowledged, or until it starts over with a new epoch or ID. */
#include <inttypes.h>

#include "tests/sim/kafka/records.h"

enum { RESTART_GAP_MS = 6000, TIMESTAMP_JITTER_MS = 500, SEQUENCE_BACKOFF_MS = 20, SKIP_PERCENT = 5 };

struct open_batch {
    uint32_t first_id, count;
    int32_t sequence;
    int32_t correlation_id; /* of the last attempt */
    bool was_oldest;        /* All earlier batches were acknowledged before that attempt. */
    bool was_stored;        /* A consumer had seen it before that attempt. */
    bool is_acknowledged;
};

struct batch_window {
    struct open_batch batches[REQUESTS_IN_FLIGHT_MAX];
    unsigned count;
    int32_t next_sequence;
};

struct kafka_producer {
    struct kafka_client c;
    bool is_idempotent, has_written_last;
    bool may_be_forgotten; /* A fork may have undone batches of this epoch. */
    int64_t id;
    int16_t epoch;
    unsigned gap_ms, value_bytes;
    uint64_t write_ms, restart_ms;
    struct batch_window windows[SIM_PARTITIONS_MAX];
};

/* Gives up all open batches, which may still be on their way. */
static void start_over(struct kafka_producer *p)
{
    memset(p->windows, 0, sizeof p->windows);
    p->may_be_forgotten = p->has_written_last = false;
    p->restart_ms = swarm_soon_ms(p->c.s, RESTART_GAP_MS);
    p->epoch++;
    if (random_percent(p->c.s->random, 50)) p->id = NONE;
}

static void add_batch(struct kafka_producer *p, unsigned partition)
{
    struct swarm *s = p->c.s;
    struct log_model *log = &p->c.k->log;
    struct batch_window *window = &p->windows[partition];
    if (window->count == REQUESTS_IN_FLIGHT_MAX) return;
    uint32_t count = (uint32_t)DRAW(s->random, 1, 1, 2, 9);
    window->batches[window->count++] =
        (struct open_batch){.first_id = (uint32_t)log->record_count, .count = count, .sequence = window->next_sequence};
    window->next_sequence += (int32_t)count;
    while (count--) {
        struct sent_record *record = records_draw(p->c.k, partition, p->value_bytes, false);
        record->producer_id = p->id;
        record->timestamp = (int64_t)swarm_soon_ms(s, TIMESTAMP_JITTER_MS);
    }
}

static void add_batches(struct kafka_producer *p)
{
    struct swarm *s = p->c.s;
    unsigned partitions = p->c.k->partition_count;
    if (s->phase == PHASE_LOAD && swarm_now_ms(s) >= p->write_ms) {
        for (int64_t i = DRAW(s->random, 1, 1, 2, 8); i; i--)
            add_batch(p, (unsigned)random_below(s->random, partitions));
        p->write_ms = swarm_soon_ms(s, p->gap_ms);
    } else if (s->phase >= PHASE_DRAIN && !p->has_written_last) {
        for (unsigned i = 0; i < partitions; i++) add_batch(p, i);
        p->has_written_last = true;
    }
}

static void put_attempt(struct kafka_producer *p, struct open_batch *batch, struct buf *out)
{
    struct sent_record **records = p->c.k->log.records + batch->first_id;
    struct kafka_batch_builder builder;
    batch->correlation_id = p->c.next_correlation_id;
    batch->was_stored = records[0]->copies > 0;
    kafka_batch_begin(&builder, out, 0);
    for (uint32_t i = 0; i < batch->count; i++) {
        records[i]->attempts++;
        records_add_to_batch(p->c.k, records[i], &builder);
    }
    if (p->is_idempotent) {
        builder.batch.producer_id = p->id;
        builder.batch.producer_epoch = p->epoch;
        builder.batch.base_sequence = batch->sequence;
    }
    if (batch->count > 2) builder.batch.attributes = (uint16_t)(batch->first_id % (KAFKA_ZSTD + 1));
    kafka_batch_end(&builder);
    KAFKA_TRACE(&p->c, "writes %u records from %u to partition %u with epoch %d and sequence %d", batch->count,
                batch->first_id, records[0]->partition, p->epoch, batch->sequence);
}

static struct open_batch *next_to_send(const struct kafka_client *c, struct batch_window *window)
{
    bool has_skipped = false;
    for (struct open_batch *batch = window->batches; batch < window->batches + window->count; batch++) {
        bool is_in_flight = c->pending_count && batch->correlation_id >= c->pending[0].header.correlation_id;
        if (batch->is_acknowledged || is_in_flight) continue;
        if (has_skipped && batch->correlation_id) return NULL; /* Clients retry in order. */
        /* A skipped batch looks to the broker like one that is stuck on an earlier connection. */
        if (c->s->phase != PHASE_LOAD || !random_percent(c->s->random, SKIP_PERCENT)) return batch;
        has_skipped = true;
    }
    return NULL;
}

static void send_batches(struct kafka_producer *p)
{
    struct buf bytes[SIM_PARTITIONS_MAX] = {0};
    struct kafka_produce_partition partitions[SIM_PARTITIONS_MAX];
    uint32_t count = 0;
    for (unsigned i = 0; i < p->c.k->partition_count; i++) {
        struct open_batch *batch = next_to_send(&p->c, &p->windows[i]);
        if (!batch) continue;
        batch->was_oldest = batch == p->windows[i].batches;
        put_attempt(p, batch, &bytes[i]);
        partitions[count++] = (struct kafka_produce_partition){(int32_t)i, buf_slice(&bytes[i])};
    }
    if (!count) return;
    struct kafka_produce_topic topic = {slice_str(SIM_TOPIC), {partitions, count}};
    struct kafka_produce_request request = {
        .acks = p->is_idempotent ? -1 : 1, .timeout_ms = SIM_REQUEST_TIMEOUT_MS, .topics = {&topic, 1}};
    kafka_client_send(&p->c, KAFKA_API_PRODUCE, 3, &request);
    for (unsigned i = 0; i < SIM_PARTITIONS_MAX; i++) buf_close(&bytes[i]);
}

static void act(struct kafka_client *c)
{
    struct kafka_producer *p = (struct kafka_producer *)c;
    if (c->s->phase == PHASE_LOAD && swarm_now_ms(c->s) >= p->restart_ms) start_over(p);
    if (p->is_idempotent && p->id == NONE) {
        if (!c->pending_count)
            kafka_client_send(c, KAFKA_API_INIT_PRODUCER_ID, 0, &(struct kafka_init_producer_id_request){0});
    } else if (c->k->has_topic) {
        add_batches(p);
        send_batches(p);
    }
}

static void on_result(struct kafka_producer *p, struct open_batch *batch,
                      const struct kafka_produce_partition_result *result)
{
    struct workload *k = p->c.k;
    KAFKA_TRACE(&p->c, "has error %d and offset %" PRId64 " for record %u", result->error, result->base_offset,
                batch->first_id);
    for (uint32_t i = 0; i < batch->count; i++) {
        struct sent_record *record = k->log.records[batch->first_id + i];
        if (!result->error) log_model_note_record(&k->log, record, result->base_offset + i);
        else if (result->error != KAFKA_REQUEST_TIMED_OUT) log_model_note_refusal(&k->log, record);
    }
    if (result->error == KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER) {
        k->counters[COUNT_SEQUENCE_ERRORS]++;
        p->c.resume_ms = swarm_soon_ms(p->c.s, SEQUENCE_BACKOFF_MS);
        if (batch->was_oldest && kafka_client_expect(&p->c, p->may_be_forgotten && !batch->was_stored,
                                                     "an error for a correct sequence number"))
            start_over(p);
    } else if (kafka_client_accept(&p->c, result->error)) {
        batch->is_acknowledged = true;
        k->counters[COUNT_ACKNOWLEDGED] += batch->count;
        k->counters[COUNT_DEDUPLICATED] += p->is_idempotent && batch->was_stored;
    }
}

static void on_produced(struct kafka_producer *p, int32_t correlation_id, const struct kafka_produce_response *response)
{
    CHECK(response->topics.count == 1);
    for (uint32_t i = 0; i < response->topics.items->partitions.count; i++) {
        const struct kafka_produce_partition_result *result = &response->topics.items->partitions.items[i];
        CHECK((unsigned)result->index < SIM_PARTITIONS_MAX);
        struct batch_window *window = &p->windows[result->index];
        for (unsigned b = 0; b < window->count; b++)
            if (window->batches[b].correlation_id == correlation_id) on_result(p, &window->batches[b], result);
        while (window->count && window->batches[0].is_acknowledged)
            memmove(window->batches, window->batches + 1, --window->count * sizeof *window->batches);
    }
}

static void receive(struct kafka_client *c, const struct sent_request *request, const union kafka_response_body *body)
{
    struct kafka_producer *p = (struct kafka_producer *)c;
    if (request->header.key == KAFKA_API_PRODUCE) {
        on_produced(p, request->header.correlation_id, &body->produce);
    } else if (kafka_client_accept(c, body->init_producer_id.error)) {
        p->id = body->init_producer_id.producer_id;
        p->epoch = body->init_producer_id.producer_epoch;
        log_model_note_producer_id(&c->k->log, p->id);
        c->k->counters[COUNT_PRODUCER_IDS]++;
    }
}

static void note_fork(struct kafka_client *c)
{
    ((struct kafka_producer *)c)->may_be_forgotten = true;
}

static const char *unfinished(const struct kafka_client *c)
{
    const struct kafka_producer *p = (const struct kafka_producer *)c;
    bool is_done = p->has_written_last;
    for (unsigned i = 0; i < SIM_PARTITIONS_MAX; i++) is_done &= !p->windows[i].count;
    return is_done ? NULL : "a Kafka producer gets no acknowledgement";
}

void workload_add_producer(struct workload *k, bool is_idempotent)
{
    static const struct client_role role = {act, receive, note_fork, unfinished};
    struct kafka_producer *p = kafka_client_add(k, &role, sizeof *p);
    p->c.pending_max = (unsigned)DRAW(k->s->random, 1, REQUESTS_IN_FLIGHT_MAX, REQUESTS_IN_FLIGHT_MAX);
    p->is_idempotent = is_idempotent;
    p->id = NONE;
    p->gap_ms = (unsigned)DRAW(k->s->random, 40, 150, 600);
    p->value_bytes = (unsigned)DRAW(k->s->random, 10, 100, 1000);
}
