/* The family of requests about transactions, and their common steps. */
#include "node/protocols/kafka/session/transaction.h"

#include "base/map.h"
#include "base/utf8.h"

enum stage { STAGE_AUTHORIZE, STAGE_ASK, STAGE_WAIT, STAGE_ANSWERED, STAGE_TELL, STAGE_DONE };
enum { ATTEMPTS_MAX = 4 };    /* after which the client has to ask again */
enum { COORDINATOR_LANE = 0 }; /* The lane of a share is its Raft group. */

struct share_lane {
    bool is_asked;   /* It has a question, which may be one of an earlier call. */
    bool is_awaited; /* by the present call */
    bool is_due;     /* The call has yet to send its command. */
    struct buf parts;
};

/* What this connection last heard from the coordinator of its transactional ID. */
struct coordinator_view {
    bool is_open;
    bool was_for_offsets; /* The answer was to a TxnOffsetCommit, so another one is expected for the next transaction. */
    uint64_t serial, instance;
};

struct transactions {
    struct kafka_transaction_call call;
    enum stage stage;
    unsigned attempts;
    struct buf id, reply;
    struct coordinator_view view;
    struct share_lane *lanes; /* by Raft group */
    size_t lane_count;
    /* The streams that this connection has added to the transaction with this producer ID and epoch. */
    struct map_u64 added;
    int64_t added_producer;
    int16_t added_epoch;
};

static struct transactions *state_of(const struct kafka_session *s)
{
    return s->states[KAFKA_FAMILY_TRANSACTIONS];
}

enum rule_result kafka_transaction_authorize(struct kafka_session *s, struct slice id, int16_t *error)
{
    struct refusal refusal;
    if (!id.size || id.size > KAFKA_TRANSACTIONAL_ID_MAX || !utf8_is_valid(id) || memchr(id.data, 0, id.size)) {
        *error = KAFKA_INVALID_REQUEST;
        return RULE_REFUSED;
    }
    enum rule_result result = access_check(&s->principal, AUTH_WRITE, RESOURCE_QUEUE, id, &refusal);
    if (result == RULE_DONE) *error = KAFKA_OK;
    if (result != RULE_REFUSED) return result;
    bool is_denied = rule_is_denied(result, &refusal) && !s->refresh_failed;
    *error = is_denied ? KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED : KAFKA_NOT_COORDINATOR;
    return result;
}

struct kafka_transaction_call *kafka_transaction_call(const struct kafka_session *s)
{
    return &state_of(s)->call;
}

struct kafka_transaction_call *kafka_transaction_begin(struct kafka_session *s, enum kafka_group_op op,
                                                       const struct kafka_transactional_producer *producer)
{
    if (!state_of(s)) s->states[KAFKA_FAMILY_TRANSACTIONS] = mem_zalloc(sizeof(struct transactions));
    struct transactions *t = state_of(s);
    if (!slice_equal(buf_slice(&t->id), producer->transactional_id)) {
        buf_set(&t->id, producer->transactional_id);
        t->view = (struct coordinator_view){0};
    }
    buf_close(&t->call.parts);
    buf_close(&t->reply);
    t->call = (struct kafka_transaction_call){.op = op, .step.producer = {buf_slice(&t->id), producer->id, producer->epoch}};
    t->stage = STAGE_AUTHORIZE;
    t->attempts = 0;
    return &t->call;
}

void kafka_transaction_add(struct kafka_session *s, uint32_t raft_group, uint64_t stream)
{
    kafka_transaction_part_put(&state_of(s)->call.parts, (struct kafka_transaction_part){raft_group, stream});
}

/* --- Commands --- */

static uint32_t coordinator_of(const struct kafka_session *s)
{
    return topology_home_group(access_topology(&s->principal), access_vhost(&s->principal), buf_slice(&state_of(s)->id));
}

static void send_step(struct kafka_session *s, uint16_t lane, uint32_t raft_group, uint8_t op,
                      const struct kafka_transaction_step *step)
{
    struct buf data = {0};
    kafka_transaction_step_put(&data, step);
    struct command_kafka_group c = {.op = op, .vhost = access_vhost(&s->principal), .data = buf_slice(&data)};
    topology_exchange_id(access_topology(&s->principal), c.vhost, slice_str(""), &c.vhost_id);
    s->backend->kafka_group(s->backend->self, kafka_channel(s, KAFKA_FAMILY_TRANSACTIONS, lane), raft_group, &c);
    buf_close(&data);
}

static bool is_for_offsets(const struct kafka_transaction_call *call)
{
    return call->step.flags & KAFKA_STEP_ONLY_VERIFIES;
}

/* A connection that knows nothing yet is corrected by its first attempt. */
static void ask(struct kafka_session *s, struct transactions *t)
{
    struct kafka_transaction_call *call = &t->call;
    uint64_t random;
    s->backend->random_bytes(s->backend->self, &random, sizeof random);
    call->step.spare_producer = (random >> 1) | 1;
    if (topology_level(access_topology(&s->principal)) >= LEVEL_OF_VERSION_1_3) call->step.flags |= KAFKA_STEP_OF_VERSION_1_3;
    call->step.items = buf_slice(&call->parts);
    call->step.serial = call->op == KAFKA_GROUP_OP_INIT_PRODUCER ? t->view.instance : t->view.serial;
    bool expects_next = !t->view.is_open || (is_for_offsets(call) && t->view.was_for_offsets);
    if (call->op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION && expects_next) call->step.serial++;
    t->attempts++;
    t->stage = STAGE_WAIT;
    send_step(s, COORDINATOR_LANE, call->raft_group ? call->raft_group : coordinator_of(s), call->op, &call->step);
}

/* Every client retries after NOT_COORDINATOR, and none takes it for an outcome. */
static void on_reply(struct kafka_session *s, uint16_t lane, const struct backend_reply *reply)
{
    struct transactions *t = state_of(s);
    int16_t error = (int16_t)(reply->reply_code ? KAFKA_NOT_COORDINATOR : reply->result.kafka_group.error);
    if (lane == COORDINATOR_LANE) {
        CHECK(t->stage == STAGE_WAIT);
        buf_set(&t->reply, reply->reply_code ? slice_str("") : reply->text);
        t->call.error = error;
        t->stage = STAGE_ANSWERED;
        return;
    }
    if (t->lanes[lane].is_awaited && t->call.op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION && !t->call.error)
        t->call.error = (int16_t)(reply->reply_code ? KAFKA_CONCURRENT_TRANSACTIONS : error);
    t->lanes[lane].is_asked = t->lanes[lane].is_awaited = false;
}

/* --- Shares --- */

struct kafka_transaction_step kafka_transaction_share_step(struct kafka_session *s)
{
    const struct kafka_transaction_call *call = kafka_transaction_call(s);
    struct kafka_transaction_step step = {
        .producer = call->step.producer, .serial = call->summary.serial, .coordinator = coordinator_of(s)};
    if (call->op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION) return step;
    step.outcome = call->summary.outcome;
    step.producer.id = (int64_t)call->summary.ended_by;
    return step;
}

static struct share_lane *lane_of(struct transactions *t, size_t raft_group)
{
    if (raft_group >= t->lane_count) {
        t->lanes = mem_realloc(t->lanes, (raft_group + 1) * sizeof *t->lanes);
        memset(t->lanes + t->lane_count, 0, (raft_group + 1 - t->lane_count) * sizeof *t->lanes);
        t->lane_count = raft_group + 1;
    }
    return &t->lanes[raft_group];
}

/* An outcome also travels in the coordinator's control lane, so it is left out where it would have to wait. */
static void plan_shares(struct kafka_session *s, struct transactions *t)
{
    const struct kafka_transaction_call *call = &t->call;
    bool opens = call->op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION;
    struct kafka_transaction_part part;
    if (!call->has_summary || (!opens && !call->summary.outcome)) return;
    for (struct reader r = reader_of(opens ? call->step.items : call->summary.parts);
         kafka_transaction_part_next(&r, &part) && part.group < KAFKA_LANES_MAX;) {
        struct share_lane *lane = lane_of(t, part.group);
        if (opens && part.stream) kafka_transaction_part_put(&lane->parts, part);
        if (opens) lane->is_due |= part.stream != 0;
        else lane->is_due = !lane->is_asked && (!s->backend->led || s->backend->led(s->backend->self, (uint32_t)part.group));
    }
}

/* Returns false while the call has to wait. As in Kafka, EndTxn does not wait for the shares, but a new instance does. */
static bool tell_shares(struct kafka_session *s, struct transactions *t)
{
    bool opens = t->call.op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION, is_done = true;
    for (uint16_t group = 1; group < t->lane_count && kafka_is_open(s); group++) {
        struct share_lane *lane = &t->lanes[group];
        if (lane->is_due && !lane->is_asked) {
            struct kafka_transaction_step step = kafka_transaction_share_step(s);
            step.items = buf_slice(&lane->parts);
            lane->is_due = false;
            lane->is_asked = true;
            lane->is_awaited = t->call.op != KAFKA_GROUP_OP_END_TRANSACTION;
            send_step(s, group, group, opens ? KAFKA_GROUP_OP_SHARE_OPEN : KAFKA_GROUP_OP_SHARE_END, &step);
            buf_close(&lane->parts);
        }
        is_done = is_done && !lane->is_due && !lane->is_awaited;
    }
    return is_done;
}

static void note_added(struct transactions *t)
{
    const struct kafka_transaction_step *step = &t->call.step;
    struct kafka_transaction_part part;
    if (t->added_producer != step->producer.id || t->added_epoch != step->producer.epoch) map_u64_close(&t->added);
    t->added_producer = step->producer.id;
    t->added_epoch = step->producer.epoch;
    for (struct reader r = reader_of(step->items); kafka_transaction_part_next(&r, &part);)
        if (part.stream) map_u64_set(&t->added, part.stream, t);
}

bool kafka_transaction_has_added(const struct kafka_session *s, const struct kafka_transactional_producer *producer,
                                 uint64_t stream)
{
    const struct transactions *t = state_of(s);
    return t->added_producer == producer->id && t->added_epoch == producer->epoch && map_u64_get(&t->added, stream);
}

/* --- The steps --- */

/* An outdated EndTxn or TxnOffsetCommit may be one for an earlier transaction, which its client has long since sent
 * elsewhere. So it is not corrected here: a client that still waits for it sends it again. */
static enum stage take_answer(struct kafka_session *s, struct transactions *t)
{
    struct kafka_transaction_call *call = &t->call;
    call->reply = reader_of(buf_slice(&t->reply));
    bool describes = call->op == KAFKA_GROUP_OP_DESCRIBE_TRANSACTION;
    if (kafka_group_op_only_reads(call->op) && !describes) return STAGE_DONE;
    call->has_summary = kafka_transaction_summary_next(&call->reply, &call->summary);
    if (call->has_summary)
        t->view = (struct coordinator_view){call->summary.state == KAFKA_TRANSACTION_OPEN, is_for_offsets(call),
                                            call->summary.serial, call->summary.instance};
    if (describes) return STAGE_DONE;
    if (!call->error) plan_shares(s, t);
    if (call->error != KAFKA_TRANSACTION_OUTDATED) return call->error ? STAGE_DONE : STAGE_TELL;
    bool may_correct = call->op != KAFKA_GROUP_OP_END_TRANSACTION && !is_for_offsets(call);
    call->error = may_correct && t->attempts < ATTEMPTS_MAX ? KAFKA_OK : KAFKA_CONCURRENT_TRANSACTIONS;
    return call->error ? STAGE_DONE : STAGE_ASK;
}

enum kafka_progress kafka_transaction_run(struct kafka_session *s)
{
    struct transactions *t = state_of(s);
    struct kafka_transaction_call *call = &t->call;
    if (t->stage == STAGE_AUTHORIZE) {
        if (!call->error && !call->raft_group && kafka_transaction_authorize(s, buf_slice(&t->id), &call->error) == RULE_WAIT)
            return kafka_wait_for_rule(s);
        t->stage = call->error ? STAGE_DONE : STAGE_ASK;
    }
    while (kafka_is_open(s) && (t->stage == STAGE_ASK || t->stage == STAGE_ANSWERED)) {
        if (t->stage == STAGE_ASK) ask(s, t);
        else t->stage = take_answer(s, t);
    }
    if (t->stage == STAGE_TELL && tell_shares(s, t)) {
        if (!call->error && call->op == KAFKA_GROUP_OP_ADD_TO_TRANSACTION && call->step.flags & KAFKA_STEP_HAS_OWN_EPOCH)
            note_added(t);
        t->stage = STAGE_DONE;
    }
    return t->stage == STAGE_DONE && kafka_is_open(s) ? KAFKA_DONE : KAFKA_WAITS;
}

static void destroy(struct kafka_session *s)
{
    struct transactions *t = state_of(s);
    for (size_t i = 0; i < t->lane_count; i++) buf_close(&t->lanes[i].parts);
    mem_free(t->lanes);
    map_u64_close(&t->added);
    buf_close(&t->call.parts);
    buf_close(&t->id);
    buf_close(&t->reply);
}

static const struct kafka_route routes[] = {
    {KAFKA_API_ADD_PARTITIONS_TO_TXN, kafka_add_partitions_to_txn},
    {KAFKA_API_ADD_OFFSETS_TO_TXN, kafka_add_offsets_to_txn},
    {KAFKA_API_END_TXN, kafka_end_txn},
    {KAFKA_API_DESCRIBE_PRODUCERS, kafka_describe_producers},
    {KAFKA_API_DESCRIBE_TRANSACTIONS, kafka_describe_transactions},
    {KAFKA_API_LIST_TRANSACTIONS, kafka_list_transactions},
    {0},
};

const struct kafka_family kafka_transactions_family = {
    .routes = routes, .state_size = sizeof(struct transactions), .reply = on_reply, .destroy = destroy};
