/* What a transactional producer asks of its coordinator. TxnOffsetCommit is in group_offsets.c. */
#include "node/formats/kafka/batch.h"
#include "node/protocols/kafka/session/group.h"
#include "node/protocols/kafka/session/transaction.h"

enum { STEP_BEGIN, STEP_RESOLVE, STEP_RUN, STEP_DONE };
enum { PARTITIONS_PER_STEP = 256 };
/* The first versions that know PRODUCER_FENCED. */
enum { INIT_KNOWS_FENCED = 4, OTHERS_KNOW_FENCED = 2 };

static int16_t error_of(const struct kafka_session *s, const struct kafka_request *r)
{
    int16_t error = kafka_transaction_call(s)->error;
    bool knows_fenced = r->version >= (r->key == KAFKA_API_INIT_PRODUCER_ID ? INIT_KNOWS_FENCED : OTHERS_KNOW_FENCED);
    return (int16_t)(error == KAFKA_PRODUCER_FENCED && !knows_fenced ? KAFKA_INVALID_PRODUCER_EPOCH : error);
}

enum kafka_progress kafka_init_transactions(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_init_producer_id_request *request = &r->body.init_producer_id;
    if (r->step == STEP_BEGIN) {
        struct kafka_transactional_producer producer = {request->transactional_id, request->producer_id,
                                                        request->producer_epoch};
        struct kafka_transaction_call *call = kafka_transaction_begin(s, KAFKA_GROUP_OP_INIT_PRODUCER, &producer);
        call->step.timeout_ms = (uint32_t)request->transaction_timeout_ms;
        if (!call->step.timeout_ms || call->step.timeout_ms > KAFKA_TRANSACTION_TIMEOUT_MAX_MS)
            call->error = KAFKA_INVALID_TRANSACTION_TIMEOUT;
        r->step = STEP_RUN;
    }
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    const struct kafka_transactional_producer *given = &kafka_transaction_call(s)->summary.producer;
    struct kafka_init_producer_id_response response = {0, error_of(s, r), given->id, given->epoch};
    if (response.error) response.producer_id = response.producer_epoch = -1;
    return kafka_respond(s, r, &response);
}

/* --- AddPartitionsToTxn --- */

struct addition {
    struct kafka_offset_commit_response response;
    uint32_t topic, partition; /* the next one to look up */
};

static struct addition *begin_addition(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_add_partitions_request *request = &r->body.add_partitions;
    struct addition *a = r->state = kafka_arena_alloc(&r->arena, 1, sizeof *a);
    kafka_transaction_begin(s, KAFKA_GROUP_OP_ADD_TO_TRANSACTION, &request->producer);
    KAFKA_ALLOC(&r->arena, a->response.topics, request->topics.count);
    for (uint32_t t = 0; t < request->topics.count; t++) {
        const struct kafka_topic_partitions *topic = &request->topics.items[t];
        a->response.topics.items[t].name = topic->name;
        struct kafka_partition_error *to = KAFKA_ALLOC(&r->arena, a->response.topics.items[t].partitions, topic->partitions.count);
        for (uint32_t p = 0; p < topic->partitions.count; p++) to[p].index = topic->partitions.items[p];
    }
    return a;
}

/* As in Kafka, one partition that is refused keeps the others from being added. */
static enum kafka_progress resolve_addition(struct kafka_session *s, struct addition *a)
{
    for (unsigned count = 0; a->topic < a->response.topics.count; a->topic++, a->partition = 0) {
        const struct kafka_topic_errors *topic = &a->response.topics.items[a->topic];
        for (; a->partition < topic->partitions.count; a->partition++) {
            struct kafka_partition_error *p = &topic->partitions.items[a->partition];
            const struct queue_record *stream;
            if (count++ == PARTITIONS_PER_STEP) return KAFKA_AGAIN;
            if (kafka_find_partition(s, topic->name, p->index, KAFKA_USE_WRITE, &stream, &p->error) == RULE_WAIT)
                return kafka_wait_for_rule(s);
            if (p->error == KAFKA_NOT_LEADER_OR_FOLLOWER) p->error = KAFKA_NOT_COORDINATOR;
            if (p->error) kafka_transaction_call(s)->error = KAFKA_OPERATION_NOT_ATTEMPTED;
            else kafka_transaction_add(s, stream->group, stream->id);
        }
    }
    return KAFKA_DONE;
}

enum kafka_progress kafka_add_partitions_to_txn(struct kafka_session *s, struct kafka_request *r)
{
    struct addition *a = r->state ? r->state : begin_addition(s, r);
    enum kafka_progress progress = resolve_addition(s, a);
    if (progress == KAFKA_DONE) progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    for (uint32_t t = 0; t < a->response.topics.count; t++) {
        const struct kafka_topic_errors *topic = &a->response.topics.items[t];
        for (uint32_t p = 0; p < topic->partitions.count; p++)
            if (!topic->partitions.items[p].error) topic->partitions.items[p].error = error_of(s, r);
    }
    return kafka_respond(s, r, &a->response);
}

/* --- AddOffsetsToTxn and EndTxn --- */

enum kafka_progress kafka_add_offsets_to_txn(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_add_offsets_request *request = &r->body.add_offsets;
    if (r->step == STEP_BEGIN) {
        int16_t error;
        if (kafka_group_authorize(s, AUTH_READ, request->group_id, &error) == RULE_WAIT) return kafka_wait_for_rule(s);
        kafka_transaction_begin(s, KAFKA_GROUP_OP_ADD_TO_TRANSACTION, &request->producer)->error = error;
        kafka_transaction_add(s, kafka_raft_group_of(s, request->group_id), 0);
        r->step = STEP_RUN;
    }
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    return kafka_respond(s, r, &(struct kafka_add_offsets_response){.error = error_of(s, r)});
}

/* No error means the same to all clients. franz-go takes INVALID_TXN_STATE for a failed commit. librdkafka, which has only
 * the first versions, takes UNKNOWN_SERVER_ERROR for one, and stops at INVALID_TXN_STATE. */
static int16_t end_error(const struct kafka_session *s, const struct kafka_request *r)
{
    const struct kafka_transaction_call *call = kafka_transaction_call(s);
    bool is_unknown = call->error == (call->step.flags & KAFKA_STEP_OF_VERSION_1_3 ? KAFKA_TRANSACTION_FORGOTTEN
                                                                                  : KAFKA_INVALID_TXN_STATE);
    if (!is_unknown) return error_of(s, r);
    return (int16_t)(r->version >= OTHERS_KNOW_FENCED ? KAFKA_UNKNOWN_SERVER_ERROR : KAFKA_INVALID_TXN_STATE);
}

enum kafka_progress kafka_end_txn(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_end_txn_request *request = &r->body.end_txn;
    if (r->step == STEP_BEGIN) {
        struct kafka_transaction_call *call =
            kafka_transaction_begin(s, KAFKA_GROUP_OP_END_TRANSACTION, &request->producer);
        call->step.outcome = request->commits ? KAFKA_TRANSACTION_COMMITTED : KAFKA_TRANSACTION_ABORTED;
        if (r->version >= KAFKA_END_TXN_RAISES_EPOCH) call->step.flags = KAFKA_STEP_HAS_OWN_EPOCH;
        r->step = STEP_RUN;
    }
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    const struct kafka_transaction_call *call = kafka_transaction_call(s);
    const struct kafka_transactional_producer *next = call->has_summary ? &call->summary.producer : &request->producer;
    struct kafka_end_txn_response response = {0, end_error(s, r), next->id, next->epoch};
    if (response.error) response.producer_id = response.producer_epoch = -1;
    return kafka_respond(s, r, &response);
}

/* --- Produce --- */

/* All batches of a request have the same producer. Produce itself reports whatever is wrong with a partition. */
static enum rule_result add_batch(struct kafka_session *s, struct slice topic, const struct kafka_produce_partition *p)
{
    struct kafka_transactional_producer *producer = &kafka_transaction_call(s)->step.producer;
    struct reader records = reader_of(p->records);
    struct kafka_batch batch;
    const struct queue_record *stream;
    int16_t error;
    if (!kafka_batch_next(&records, &batch) || !(batch.attributes & KAFKA_BATCH_TRANSACTIONAL)) return RULE_DONE;
    enum rule_result result = kafka_find_partition(s, topic, p->index, KAFKA_USE_WRITE, &stream, &error);
    if (result != RULE_DONE) return result;
    producer->id = batch.producer_id;
    producer->epoch = batch.producer_epoch;
    if (!kafka_transaction_has_added(s, producer, stream->id)) kafka_transaction_add(s, stream->group, stream->id);
    return RULE_DONE;
}

static enum kafka_progress add_batches(struct kafka_session *s, const struct kafka_produce_request *request,
                                       struct kafka_produce_preparation *at)
{
    for (unsigned count = 0; at->topic < request->topics.count; at->topic++, at->partition = 0) {
        const struct kafka_produce_topic *topic = &request->topics.items[at->topic];
        for (; at->partition < topic->partitions.count; at->partition++) {
            if (count++ == PARTITIONS_PER_STEP) return KAFKA_AGAIN;
            if (add_batch(s, topic->name, &topic->partitions.items[at->partition]) == RULE_WAIT)
                return kafka_wait_for_rule(s);
        }
    }
    return KAFKA_DONE;
}

/* A producer expects none of the coordinator's temporary errors from a partition. */
static int16_t produce_error(int16_t error)
{
    if (error == KAFKA_PRODUCER_FENCED || error == KAFKA_TRANSACTION_ABORTABLE) return KAFKA_INVALID_PRODUCER_EPOCH;
    bool is_temporary = error == KAFKA_NOT_COORDINATOR || error == KAFKA_CONCURRENT_TRANSACTIONS;
    return (int16_t)(is_temporary ? KAFKA_NOT_LEADER_OR_FOLLOWER : error);
}

enum kafka_progress kafka_transaction_prepare_produce(struct kafka_session *s, const struct kafka_request *r,
                                                      struct kafka_produce_preparation *p)
{
    const struct kafka_produce_request *request = &r->body.produce;
    if (p->step == STEP_BEGIN) {
        if (kafka_transaction_authorize(s, request->transactional_id, &p->error) == RULE_WAIT)
            return kafka_wait_for_rule(s);
        p->step = p->error || r->version < KAFKA_PRODUCE_ADDS ? STEP_DONE : STEP_RESOLVE;
        if (p->step == STEP_RESOLVE)
            kafka_transaction_begin(s, KAFKA_GROUP_OP_ADD_TO_TRANSACTION,
                                    &(struct kafka_transactional_producer){request->transactional_id})
                ->step.flags = KAFKA_STEP_HAS_OWN_EPOCH;
    }
    if (p->step == STEP_RESOLVE) {
        enum kafka_progress progress = add_batches(s, request, p);
        if (progress != KAFKA_DONE) return progress;
        p->step = kafka_transaction_call(s)->parts.size ? STEP_RUN : STEP_DONE;
    }
    if (p->step == STEP_RUN) {
        enum kafka_progress progress = kafka_transaction_run(s);
        if (progress != KAFKA_DONE) return progress;
        p->error = kafka_transaction_call(s)->error;
        p->step = STEP_DONE;
    }
    p->error = produce_error(p->error);
    return KAFKA_DONE;
}
