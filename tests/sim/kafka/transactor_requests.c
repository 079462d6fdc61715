/* The requests of a transactional producer. One without KIP-890 uses only the versions before it. */
#include "tests/sim/kafka/records.h"
#include "tests/sim/kafka/transactor.h"

enum { INIT_NAMES_EPOCH = 3, OFFSETS_NAME_MEMBER = 3, PRODUCE_HAS_TRANSACTIONS = 3, KAFKAJS_VERSION = 1 };

static struct kafka_transactional_producer producer_of(const struct transactor *p)
{
    return (struct kafka_transactional_producer){slice_str(p->id->name), p->producer_id, p->epoch};
}

static struct slice group_of(const struct transactor *p)
{
    return slice_str(p->stale_member ? p->c.k->groups[0].name : p->id->name);
}

/* `new_version` is the first one of KIP-890. */
static void send_versioned(struct transactor *p, enum kafka_api_key key, int min_version, int new_version,
                           const void *body)
{
    if (p->raises_epochs) kafka_client_send(&p->c, key, new_version, body);
    else if (p->is_kafkajs && min_version <= KAFKAJS_VERSION)
        kafka_client_send_up_to(&p->c, key, KAFKAJS_VERSION, KAFKAJS_VERSION, body);
    else kafka_client_send_up_to(&p->c, key, min_version, new_version - 1, body);
}

static void initialize(struct transactor *p)
{
    struct kafka_init_producer_id_request request = {slice_str(p->id->name), (int32_t)p->timeout_ms, p->producer_id,
                                                     p->epoch};
    bool is_alone = p->id->inits_sent == p->id->inits_answered;
    p->id->inits_sent++;
    p->init_number = is_alone ? p->id->inits_sent : 0;
    kafka_client_send(&p->c, KAFKA_API_INIT_PRODUCER_ID, p->producer_id == NONE ? 0 : INIT_NAMES_EPOCH, &request);
}

static void add_partitions(struct transactor *p)
{
    int32_t indexes[SIM_PARTITIONS_MAX];
    struct kafka_topic_partitions topic = {slice_str(SIM_TOPIC), {indexes}};
    for (int32_t i = 0; i < SIM_PARTITIONS_MAX; i++)
        if ((p->unacknowledged & ~p->added) >> i & 1) indexes[topic.partitions.count++] = i;
    struct kafka_add_partitions_request request = {producer_of(p), {&topic, 1}};
    kafka_client_send(&p->c, KAFKA_API_ADD_PARTITIONS_TO_TXN, 0, &request);
}

static void put_batch(struct transactor *p, unsigned partition, struct buf *out)
{
    uint32_t first_id = p->batches[partition].first_id, count = p->batches[partition].count;
    struct sent_record **records = p->c.k->log.records + first_id;
    struct kafka_batch_builder builder;
    kafka_batch_begin(&builder, out, 0);
    for (uint32_t i = 0; i < count; i++) {
        records[i]->attempts++;
        records_add_to_batch(p->c.k, records[i], &builder);
    }
    builder.batch.producer_id = p->producer_id;
    builder.batch.producer_epoch = p->epoch;
    builder.batch.base_sequence = p->sequences[partition];
    builder.batch.attributes = (uint16_t)(KAFKA_BATCH_TRANSACTIONAL | (count > 2 ? first_id % (KAFKA_ZSTD + 1) : 0));
    kafka_batch_end(&builder);
    KAFKA_TRACE(&p->c, "writes %u records from %u to partition %u with sequence %d", count, first_id, partition,
                p->sequences[partition]);
}

static void produce(struct transactor *p)
{
    struct buf bytes[SIM_PARTITIONS_MAX] = {0};
    struct kafka_produce_partition partitions[SIM_PARTITIONS_MAX];
    struct kafka_produce_topic topic = {slice_str(SIM_TOPIC), {partitions}};
    for (unsigned i = 0; i < SIM_PARTITIONS_MAX; i++) {
        if (!(p->unacknowledged >> i & 1)) continue;
        put_batch(p, i, &bytes[i]);
        partitions[topic.partitions.count++] = (struct kafka_produce_partition){(int32_t)i, buf_slice(&bytes[i])};
    }
    struct kafka_produce_request request = {slice_str(p->id->name), -1, SIM_REQUEST_TIMEOUT_MS, {&topic, 1}};
    send_versioned(p, KAFKA_API_PRODUCE, PRODUCE_HAS_TRANSACTIONS, KAFKA_PRODUCE_ADDS, &request);
    for (unsigned i = 0; i < SIM_PARTITIONS_MAX; i++) buf_close(&bytes[i]);
}

static void store_offsets(struct transactor *p)
{
    char number[sizeof "4294967295"];
    const struct member_identity *member = p->stale_member;
    struct kafka_offset_commit_partition partitions[SIM_PARTITIONS_MAX];
    struct kafka_offset_commit_topic topic = {slice_str(SIM_TOPIC), {partitions}};
    snprintf(number, sizeof number, "%u", p->transaction->number);
    for (int32_t i = 0; i < SIM_PARTITIONS_MAX; i++)
        if (p->transaction->offsets[i] != NONE)
            partitions[topic.partitions.count++] =
                (struct kafka_offset_commit_partition){i, p->transaction->offsets[i], NONE, NONE, slice_str(number)};
    struct kafka_txn_offset_commit_request request = {
        {.group_id = group_of(p), .generation = NONE, .member_id = slice_str(""), .topics = {&topic, 1}},
        producer_of(p)};
    if (member) {
        request.commit.generation = member->generation;
        request.commit.member_id = buf_slice(&member->member_id);
        if (member->instance_id) request.commit.instance_id = slice_str(member->instance_id);
    }
    send_versioned(p, KAFKA_API_TXN_OFFSET_COMMIT, member ? OFFSETS_NAME_MEMBER : 0, KAFKA_TXN_OFFSET_COMMIT_ADDS,
                   &request);
}

static void end(struct transactor *p)
{
    struct sent_transaction *t = p->transaction;
    if (p->commits && t->commit_sent_ms == NEVER) {
        t->commit_sent_ms = swarm_now_ms(p->c.s);
        if (transactional_id_has_fenced(p->id, p->granted_ms))
            transaction_note_aborted(&p->c.k->log, t, "its producer was fenced before the commit");
    }
    p->has_sent_end = true;
    KAFKA_TRACE(&p->c, "%s transaction %u", p->commits ? "commits" : "aborts", t->number);
    send_versioned(p, KAFKA_API_END_TXN, 0, KAFKA_END_TXN_RAISES_EPOCH,
                   &(struct kafka_end_txn_request){producer_of(p), p->commits});
}

void transactor_send(struct transactor *p)
{
    CHECK(p->step != BETWEEN_REQUESTS);
    if (p->step == INITIALIZING) initialize(p);
    else if (p->step == ADDING_PARTITIONS) add_partitions(p);
    else if (p->step == PRODUCING) produce(p);
    else if (p->step == STORING_OFFSETS) store_offsets(p);
    else if (p->step == ENDING) end(p);
    else
        kafka_client_send(&p->c, KAFKA_API_ADD_OFFSETS_TO_TXN, 0,
                          &(struct kafka_add_offsets_request){producer_of(p), group_of(p)});
}
