/* OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete. Each turns its topics into one flat list of partitions, and
 * back. */
#include "node/protocols/kafka/session/group.h"
#include "node/protocols/kafka/session/transaction.h"

enum { PARTITIONS_PER_STEP = 64 };
enum { KAFKAJS_TXN_OFFSET_COMMIT = 1 }; /* Its highest version. */

static void list_partitions(struct kafka_group_work *w, const struct kafka_topic_partitions *topics, uint32_t count)
{
    uint32_t total = 0;
    for (uint32_t t = 0; t < count; t++) total += topics[t].partitions.count;
    struct kafka_offset_item *item = KAFKA_ALLOC(&w->request->arena, w->partitions, total);
    for (uint32_t t = 0; t < count; t++)
        for (uint32_t p = 0; p < topics[t].partitions.count; p++)
            item++->value = (struct kafka_group_offset){topics[t].name, (uint32_t)topics[t].partitions.items[p]};
}

/* Checks the permission, and sets the stream's ID. If that is set already, another stream counts as unknown. */
static enum rule_result resolve(struct kafka_group_work *w, struct kafka_offset_item *item)
{
    const struct queue_record *stream;
    int16_t error;
    enum rule_result result = kafka_find_partition(w->session, item->value.topic, (int32_t)item->value.partition,
                                                   KAFKA_USE_READ, &stream, &error);
    if (result == RULE_WAIT) return result;
    if (error == KAFKA_INVALID_TOPIC || (!error && item->value.stream && item->value.stream != stream->id))
        error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    if (error && error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION && error != KAFKA_TOPIC_AUTHORIZATION_FAILED)
        w->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS; /* Clients expect none of the other errors here. */
    if (!error && item->value.metadata.size > KAFKA_OFFSET_METADATA_MAX) error = KAFKA_OFFSET_METADATA_TOO_LARGE;
    if (!error) item->value.stream = stream->id;
    item->error = error;
    item->needs_check = !error;
    return result;
}

static enum kafka_progress resolve_all(struct kafka_group_work *w)
{
    while (w->resolved < w->partitions.count && !w->error) {
        if (resolve(w, &w->partitions.items[w->resolved]) == RULE_WAIT) return kafka_wait_for_rule(w->session);
        if (++w->resolved % PARTITIONS_PER_STEP == 0) return KAFKA_AGAIN;
    }
    return KAFKA_DONE;
}

static enum kafka_progress prepare(struct kafka_group_work *w)
{
    enum kafka_progress progress = resolve_all(w);
    if (progress == KAFKA_DONE && kafka_group_op_commits(w->command.op)) progress = kafka_group_check_streams(w);
    if (progress != KAFKA_DONE) return progress;
    for (uint32_t i = 0; i < w->partitions.count; i++)
        if (!w->partitions.items[i].error) kafka_group_offset_put(&w->data, &w->partitions.items[i].value);
    return KAFKA_DONE;
}

static int16_t error_of(const struct kafka_group_work *w, const struct kafka_offset_item *item)
{
    return (int16_t)(w->error ? w->error : item->error);
}

/* Returns how many items from `first` on have the same topic. */
static uint32_t topic_length(const struct kafka_group_work *w, uint32_t first)
{
    const struct kafka_offset_item *items = w->partitions.items;
    uint32_t end = first + 1;
    while (end < w->partitions.count && slice_equal(items[end].value.topic, items[first].value.topic)) end++;
    return end - first;
}

static uint32_t count_topics(const struct kafka_group_work *w)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < w->partitions.count; i += topic_length(w, i)) count++;
    return count;
}

static void fill_errors(struct kafka_group_work *w, struct kafka_topic_errors *topic)
{
    for (uint32_t i = 0; i < w->partitions.count; topic++) {
        topic->name = w->partitions.items[i].value.topic;
        KAFKA_ALLOC(&w->request->arena, topic->partitions, topic_length(w, i));
        for (uint32_t p = 0; p < topic->partitions.count; p++) {
            const struct kafka_offset_item *item = &w->partitions.items[i++];
            topic->partitions.items[p] =
                (struct kafka_partition_error){(int32_t)item->value.partition, error_of(w, item)};
        }
    }
}

/* --- OffsetCommit --- */

static void list_commit(struct kafka_group_work *w, enum kafka_group_op op,
                        const struct kafka_offset_commit_request *request)
{
    const struct kafka_offset_commit_topic *topics = request->topics.items;
    uint32_t total = 0;
    w->command = (struct command_kafka_group){.op = op,
                                              .name = request->group_id,
                                              .generation = request->generation,
                                              .member = request->member_id,
                                              .instance = request->instance_id};
    if (topology_level(access_topology(&w->session->principal)) >= LEVEL_OF_VERSION_1_3)
        w->command.retention_minutes = w->session->settings->offsets_retention_minutes;
    for (uint32_t t = 0; t < request->topics.count; t++) total += topics[t].partitions.count;
    struct kafka_offset_item *item = KAFKA_ALLOC(&w->request->arena, w->partitions, total);
    for (uint32_t t = 0; t < request->topics.count; t++) {
        for (uint32_t p = 0; p < topics[t].partitions.count; p++) {
            const struct kafka_offset_commit_partition *from = &topics[t].partitions.items[p];
            item++->value =
                (struct kafka_group_offset){topics[t].name, (uint32_t)from->index, 0, from->offset, from->metadata};
        }
    }
}

static void begin_commit(struct kafka_group_work *w)
{
    list_commit(w, KAFKA_GROUP_OP_COMMIT, &w->request->body.offset_commit);
}

static enum kafka_progress finish_commit(struct kafka_group_work *w)
{
    fill_errors(w, KAFKA_ALLOC(&w->request->arena, w->response.offset_commit.topics, count_topics(w)));
    return kafka_group_respond(w);
}

enum kafka_progress kafka_offset_commit(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_commit, prepare, finish_commit});
}

/* --- TxnOffsetCommit --- */

static void begin_txn_commit(struct kafka_group_work *w)
{
    const struct kafka_txn_offset_commit_request *request = &w->request->body.txn_offset_commit;
    list_commit(w, KAFKA_GROUP_OP_SHARE_OFFSETS, &request->commit);
    kafka_transaction_begin(w->session, KAFKA_GROUP_OP_ADD_TO_TRANSACTION, &request->producer)->step.flags =
        w->request->version >= KAFKA_TXN_OFFSET_COMMIT_ADDS ? KAFKA_STEP_HAS_OWN_EPOCH : KAFKA_STEP_ONLY_VERIFIES;
    kafka_transaction_add(w->session, kafka_raft_group_of(w->session, request->commit.group_id), 0);
}

/* The coordinator says which transaction is open. The offsets become the items of the step. */
static enum kafka_progress prepare_txn_commit(struct kafka_group_work *w)
{
    enum kafka_progress progress = kafka_transaction_run(w->session);
    if (progress != KAFKA_DONE) return progress;
    w->error = kafka_transaction_call(w->session)->error;
    if (w->error) return KAFKA_DONE;
    struct kafka_transaction_step step = kafka_transaction_share_step(w->session);
    if (!w->data.size) kafka_transaction_step_put(&w->data, &step);
    return prepare(w);
}

/* Clients expect none of these errors here, and would give up. A reply with a text says that memory is short. */
static enum kafka_progress finish_txn_commit(struct kafka_group_work *w)
{
    if (w->error == KAFKA_CONCURRENT_TRANSACTIONS || reader_left(&w->reply)) w->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    if (w->error == KAFKA_PRODUCER_FENCED) w->error = KAFKA_INVALID_PRODUCER_EPOCH;
    /* kafkajs knows the coordinator's errors under other names than it retries, so this is the only one that it repeats.
     * Other clients repeat it too. */
    bool is_temporary = w->error == KAFKA_COORDINATOR_LOAD_IN_PROGRESS || w->error == KAFKA_NOT_COORDINATOR;
    if (is_temporary && w->request->version == KAFKAJS_TXN_OFFSET_COMMIT) w->error = KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
    return finish_commit(w);
}

enum kafka_progress kafka_txn_offset_commit(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_txn_commit, prepare_txn_commit, finish_txn_commit});
}

/* --- OffsetDelete --- */

static void begin_delete(struct kafka_group_work *w)
{
    const struct kafka_offset_delete_request *request = &w->request->body.offset_delete;
    w->command = (struct command_kafka_group){.op = KAFKA_GROUP_OP_DELETE_OFFSETS, .name = request->group_id};
    list_partitions(w, request->topics.items, request->topics.count);
}

static enum kafka_progress finish_delete(struct kafka_group_work *w)
{
    w->response.offset_delete.error = w->error;
    if (w->error) return kafka_group_respond(w);
    for (uint32_t i = 0; i < w->partitions.count; i++)
        if (!w->partitions.items[i].error) w->partitions.items[i].error = reader_u8(&w->reply);
    fill_errors(w, KAFKA_ALLOC(&w->request->arena, w->response.offset_delete.topics, count_topics(w)));
    return kafka_group_respond(w);
}

enum kafka_progress kafka_offset_delete(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_delete, prepare, finish_delete});
}

/* --- OffsetFetch --- */

static bool is_batched(const struct kafka_request *r)
{
    return r->version >= KAFKA_OFFSET_FETCH_BATCHED;
}

/* Each group takes one round. */
static const struct kafka_offset_fetch_group *fetched_group(const struct kafka_group_work *w)
{
    const struct kafka_offset_fetch_request *request = &w->request->body.offset_fetch;
    return is_batched(w->request) ? &request->groups.items[w->round] : &request->group;
}

static void begin_fetch(struct kafka_group_work *w)
{
    const struct kafka_offset_fetch_group *group = fetched_group(w);
    struct kafka_arena *arena = &w->request->arena;
    if (!w->round) KAFKA_ALLOC(arena, w->response.offset_fetch.groups, w->request->body.offset_fetch.groups.count);
    w->command = (struct command_kafka_group){.op = KAFKA_GROUP_OP_FETCH, .name = group->group_id};
    w->last_stream = topology_last_queue_id(access_topology(&w->session->principal));
    if (w->round && arena->size > KAFKA_GROUP_RESULTS_BYTES_MAX) w->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    list_partitions(w, group->topics.items, group->topics.count);
}

static enum kafka_progress respond_with_offsets(struct kafka_group_work *w)
{
    struct kafka_offset_fetch_response *response = &w->response.offset_fetch;
    struct kafka_offset_fetch_group_result *group =
        is_batched(w->request) ? &response->groups.items[w->round] : &response->group;
    if (w->error && is_batched(w->request)) w->partitions.count = 0;
    struct kafka_offset_fetch_topic_result *topic = KAFKA_ALLOC(&w->request->arena, group->topics, count_topics(w));
    group->group_id = w->command.name;
    group->error = w->error;
    for (uint32_t i = 0; i < w->partitions.count; topic++) {
        topic->name = w->partitions.items[i].value.topic;
        KAFKA_ALLOC(&w->request->arena, topic->partitions, topic_length(w, i));
        for (uint32_t p = 0; p < topic->partitions.count; p++) {
            const struct kafka_offset_item *item = &w->partitions.items[i++];
            bool is_unstable = item->is_unstable && w->request->body.offset_fetch.requires_stable && !w->error;
            topic->partitions.items[p] = (struct kafka_offset_fetch_partition_result){
                .index = (int32_t)item->value.partition,
                .offset = w->error || is_unstable ? -1 : item->value.offset,
                .leader_epoch = -1,
                .metadata = item->value.metadata.size ? item->value.metadata : slice_str(""),
                .error = (int16_t)(is_unstable ? KAFKA_UNSTABLE_OFFSET_COMMIT : error_of(w, item))};
        }
    }
    return w->round + 1 < response->groups.count ? kafka_group_repeat(w) : kafka_group_respond(w);
}

/* A partition without an offset makes a consumer reset its position. So if the offset is for a stream that this node
 * has not heard of yet, the client has to ask again, unless a forced recovery has lost that stream. */
static void take_stored(struct kafka_group_work *w, struct kafka_offset_item *item)
{
    struct kafka_group_offset stored;
    struct reader next = w->reply;
    if (!kafka_group_offset_next(&next, &stored) || stored.partition != item->value.partition ||
        !slice_equal(stored.topic, item->value.topic))
        return;
    w->reply = next;
    item->is_unstable = stored.history & KAFKA_HISTORY_UNSTABLE;
    if (stored.stream == item->value.stream) item->value = stored;
    else item->is_outranked = stored.stream > w->last_stream;
    item->needs_check = stored.stream == item->value.stream || item->is_outranked;
}

static enum kafka_progress finish_fetch_listed(struct kafka_group_work *w)
{
    for (uint32_t i = 0; i < w->partitions.count && !w->check_until_ms; i++) {
        struct kafka_offset_item *item = &w->partitions.items[i];
        item->value.offset = -1;
        item->needs_check = false;
        if (!item->error) take_stored(w, item);
        if (item->error == KAFKA_UNKNOWN_TOPIC_OR_PARTITION) item->error = KAFKA_OK; /* As in Kafka. */
    }
    enum kafka_progress progress = kafka_group_check_streams(w);
    return progress == KAFKA_DONE ? respond_with_offsets(w) : progress;
}

static void list_stored(struct kafka_group_work *w)
{
    struct kafka_group_offset stored;
    uint32_t count = 0;
    for (struct reader r = w->reply; kafka_group_offset_next(&r, &stored);) count++;
    struct kafka_offset_item *item = KAFKA_ALLOC(&w->request->arena, w->partitions, count);
    while (kafka_group_offset_next(&w->reply, &stored))
        *item++ = (struct kafka_offset_item){.value = stored, .is_unstable = stored.history & KAFKA_HISTORY_UNSTABLE};
}

/* Leaves out deleted streams, and those that the user may not read. */
static enum kafka_progress finish_fetch_all(struct kafka_group_work *w)
{
    uint32_t kept = 0;
    if (reader_left(&w->reply)) list_stored(w);
    enum kafka_progress progress = resolve_all(w);
    if (progress == KAFKA_DONE) progress = kafka_group_check_streams(w);
    if (progress != KAFKA_DONE) return progress;
    for (uint32_t i = 0; i < w->partitions.count && !w->error; i++)
        if (!w->partitions.items[i].error) w->partitions.items[kept++] = w->partitions.items[i];
    w->partitions.count = kept;
    return respond_with_offsets(w);
}

static enum kafka_progress finish_fetch(struct kafka_group_work *w)
{
    return fetched_group(w)->topics.is_null ? finish_fetch_all(w) : finish_fetch_listed(w);
}

enum kafka_progress kafka_offset_fetch(struct kafka_session *s, struct kafka_request *r)
{
    if (is_batched(r) && !r->body.offset_fetch.groups.count)
        return kafka_respond(s, r, &(struct kafka_offset_fetch_response){0});
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_fetch, prepare, finish_fetch});
}
