/* DescribeTransactions, ListTransactions and DescribeProducers, which take one call for each ID, Raft group or partition. */
#include "node/protocols/kafka/session/brokers.h"
#include "node/protocols/kafka/session/group.h"
#include "node/protocols/kafka/session/transaction.h"
#include "router/kafka_topic.h"
#include "router/pattern.h"
#include "router/replicas.h"

enum { FILTER_ITEMS_MAX = 1024 /* of ListTransactions, which compares each with every ID */ };

/* The state of a request, in its arena. r->step counts its calls. */
struct listing {
    union kafka_response_body response;
    bool is_calling;
    uint32_t topic;    /* DescribeProducers: r->step counts within this one. */
    struct buf listed; /* struct kafka_described_transaction */
    struct pattern *pattern; /* ListTransactions: NULL selects all IDs. */
};

static void destroy_listing(void *state)
{
    buf_close(&((struct listing *)state)->listed);
    pattern_destroy(((struct listing *)state)->pattern);
}

static struct listing *listing_of(struct kafka_request *r)
{
    if (!r->state) r->state = kafka_arena_alloc(&r->arena, 1, sizeof(struct listing));
    r->destroy_state = destroy_listing;
    return r->state;
}

/* An empty ID is for a Raft group other than a coordinator, which the caller sets. */
static struct kafka_transaction_call *begin_call(struct kafka_session *s, struct kafka_request *r, enum kafka_group_op op,
                                                 struct slice id)
{
    struct kafka_transaction_call *call = kafka_transaction_begin(s, op, &(struct kafka_transactional_producer){id});
    listing_of(r)->is_calling = true;
    if (r->arena.size > KAFKA_GROUP_RESULTS_BYTES_MAX) call->error = KAFKA_NOT_COORDINATOR;
    return call;
}

static enum kafka_progress end_call(struct kafka_request *r)
{
    listing_of(r)->is_calling = false;
    r->step++;
    return KAFKA_AGAIN;
}

static struct kafka_described_transaction describe(struct kafka_request *r, const struct kafka_transaction_summary *summary)
{
    return (struct kafka_described_transaction){
        .producer = {kafka_arena_copy(&r->arena, summary->producer.transactional_id), summary->producer.id,
                     summary->producer.epoch},
        .state = slice_str(kafka_transaction_state_name(summary->state)),
        .timeout_ms = (int32_t)summary->timeout_ms,
        .start_ms = summary->state == KAFKA_TRANSACTION_NONE ? -1 : (int64_t)summary->start_ms};
}

static enum kafka_progress respond_with_listed(struct kafka_session *s, struct kafka_request *r)
{
    struct listing *l = listing_of(r);
    struct kafka_transactions_response *response = &l->response.list_transactions;
    response->transactions.items = (struct kafka_described_transaction *)(void *)l->listed.data;
    response->transactions.count = response->error ? 0 : (uint32_t)(l->listed.size / sizeof *response->transactions.items);
    return kafka_respond(s, r, response);
}

/* --- DescribeTransactions --- */

/* Clients accept a topic more than once, so each partition is an item of its own. It leaves out deleted ones, and those that
 * the user may not be allowed to see. */
static void add_partitions(struct kafka_session *s, struct kafka_request *r, struct slice parts,
                           struct kafka_described_transaction *to)
{
    const struct topology *t = access_topology(&s->principal);
    struct kafka_transaction_part part;
    uint32_t count = 0;
    for (struct reader all = reader_of(parts); kafka_transaction_part_next(&all, &part);) count++;
    KAFKA_ALLOC(&r->arena, to->topics, count);
    to->topics.count = 0;
    for (struct reader all = reader_of(parts); kafka_transaction_part_next(&all, &part);) {
        const struct queue_record *stream = part.stream ? topology_queue_by_id(t, part.stream) : NULL;
        struct refusal refusal;
        struct slice name;
        int32_t partition;
        if (!stream || !kafka_topic_of_stream(t, stream, &name, &partition) ||
            access_check_read_or_write(&s->principal, RESOURCE_QUEUE, stream->name, &refusal) != RULE_DONE)
            continue;
        struct kafka_topic_partitions *topic = &to->topics.items[to->topics.count++];
        topic->name = kafka_arena_copy(&r->arena, name);
        *(int32_t *)KAFKA_ALLOC(&r->arena, topic->partitions, 1) = partition;
    }
}

enum kafka_progress kafka_describe_transactions(struct kafka_session *s, struct kafka_request *r)
{
    const kafka_slices *ids = &r->body.describe_transactions.transactional_ids;
    struct listing *l = listing_of(r);
    if (r->step == ids->count) return respond_with_listed(s, r);
    if (!l->is_calling) begin_call(s, r, KAFKA_GROUP_OP_DESCRIBE_TRANSACTION, ids->items[r->step]);
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    struct kafka_transaction_call *call = kafka_transaction_call(s);
    struct kafka_described_transaction found = {call->error, {ids->items[r->step], -1, -1}};
    if (call->has_summary) {
        found = describe(r, &call->summary);
        add_partitions(s, r, call->summary.parts, &found);
    }
    buf_put(&l->listed, &found, sizeof found);
    return end_call(r);
}

/* --- ListTransactions --- */

static bool is_wanted(struct kafka_request *r, const struct kafka_transaction_summary *summary)
{
    const struct kafka_list_transactions_request *request = &r->body.list_transactions;
    const struct pattern *pattern = listing_of(r)->pattern;
    bool has_state = !request->states.count, has_producer = !request->producer_ids.count;
    for (uint32_t i = 0; i < request->states.count; i++)
        has_state |= slice_is(request->states.items[i], kafka_transaction_state_name(summary->state));
    for (uint32_t i = 0; i < request->producer_ids.count; i++)
        has_producer |= request->producer_ids.items[i] == summary->producer.id;
    if (request->duration_ms >= 0 &&
        (summary->state != KAFKA_TRANSACTION_OPEN || summary->age_ms <= (uint64_t)request->duration_ms))
        return false;
    return has_state && has_producer && (!pattern || pattern_matches(pattern, summary->producer.transactional_id));
}

static enum kafka_progress list_next(struct kafka_session *s, struct kafka_request *r, struct kafka_transaction_call *call)
{
    struct kafka_transaction_summary summary;
    struct reader next = call->reply;
    int16_t error = KAFKA_OPERATION_NOT_ATTEMPTED;
    if (kafka_transaction_summary_next(&next, &summary) && is_wanted(r, &summary) &&
        kafka_transaction_authorize(s, summary.producer.transactional_id, &error) == RULE_WAIT)
        return kafka_wait_for_rule(s);
    if (!error) {
        struct kafka_described_transaction found = describe(r, &summary);
        buf_put(&listing_of(r)->listed, &found, sizeof found);
    }
    if (error == KAFKA_NOT_COORDINATOR) call->error = error;
    call->reply = next;
    return KAFKA_AGAIN;
}

/* Clients concatenate the lists of all brokers, so each lists only the IDs for which FindCoordinator names it. */
enum kafka_progress kafka_list_transactions(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_list_transactions_request *request = &r->body.list_transactions;
    struct listing *l = listing_of(r);
    int16_t *error = &l->response.list_transactions.error;
    if (request->states.count + request->producer_ids.count > FILTER_ITEMS_MAX) *error = KAFKA_INVALID_REQUEST;
    if (request->pattern.size && !l->pattern) l->pattern = pattern_create_whole(request->pattern);
    if (request->pattern.size && !l->pattern) *error = KAFKA_INVALID_REGULAR_EXPRESSION;
    if (*error || r->step == topology_home_group_count(access_topology(&s->principal)))
        return respond_with_listed(s, r);
    if (!l->is_calling && !kafka_serves_group(s, 1 + r->step)) {
        if (kafka_is_cut_off(s)) *error = KAFKA_COORDINATOR_NOT_AVAILABLE;
        return end_call(r);
    }
    if (!l->is_calling) begin_call(s, r, KAFKA_GROUP_OP_LIST_TRANSACTIONS, slice_str(""))->raft_group = 1 + r->step;
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    struct kafka_transaction_call *call = kafka_transaction_call(s);
    if (call->error) *error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    return !call->error && reader_left(&call->reply) ? list_next(s, r, call) : end_call(r);
}

/* --- DescribeProducers --- */

static void take_producers(struct kafka_request *r, struct kafka_transaction_call *call, struct kafka_partition_producers *to)
{
    struct kafka_active_producer producer;
    uint32_t count = 0;
    to->error = (int16_t)(call->error == KAFKA_NOT_COORDINATOR ? KAFKA_NOT_LEADER_OR_FOLLOWER : call->error);
    for (struct reader all = call->reply; kafka_active_producer_next(&all, &producer);) count++;
    KAFKA_ALLOC(&r->arena, to->producers, count);
    for (uint32_t i = 0; i < count; i++) kafka_active_producer_next(&call->reply, &to->producers.items[i]);
}

enum kafka_progress kafka_describe_producers(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_describe_producers_request *request = &r->body.describe_producers;
    struct listing *l = listing_of(r);
    struct kafka_describe_producers_response *response = &l->response.describe_producers;
    if (!response->topics.count) KAFKA_ALLOC(&r->arena, response->topics, request->topics.count);
    if (l->topic == request->topics.count) return kafka_respond(s, r, response);
    const struct kafka_topic_partitions *topic = &request->topics.items[l->topic];
    struct kafka_topic_producers *result = &response->topics.items[l->topic];
    result->name = topic->name;
    if (!result->partitions.count) KAFKA_ALLOC(&r->arena, result->partitions, topic->partitions.count);
    if (r->step == topic->partitions.count) {
        l->topic++;
        r->step = 0;
        return KAFKA_AGAIN;
    }
    struct kafka_partition_producers *p = &result->partitions.items[r->step];
    p->index = topic->partitions.items[r->step];
    if (!l->is_calling) {
        const struct queue_record *stream;
        if (kafka_find_partition(s, topic->name, p->index, KAFKA_USE_READ, &stream, &p->error) == RULE_WAIT)
            return kafka_wait_for_rule(s);
        if (p->error) return end_call(r);
        begin_call(s, r, KAFKA_GROUP_OP_LIST_PRODUCERS, slice_str(""))->raft_group = stream->group;
        kafka_transaction_add(s, stream->group, stream->id);
    }
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    take_producers(r, kafka_transaction_call(s), p);
    return end_call(r);
}
