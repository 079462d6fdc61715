/* The family of requests about consumer groups, their common steps, and FindCoordinator. */
#include "node/protocols/kafka/session/group.h"

#include "base/utf8.h"
#include "node/protocols/kafka/session/brokers.h"
#include "node/protocols/kafka/session/core.h"
#include "node/protocols/kafka/session/transaction.h"

enum { STEP_BEGIN, STEP_AUTHORIZE, STEP_PREPARE, STEP_WAIT, STEP_BUSY, STEP_FINISH };
enum { UNLISTED_NODE = 0 }; /* No list of several brokers has this ID. */
enum { BUSY_RETRY_MS = 5, BUSY_TIMEOUT_MS = 10000 };
enum { KEY_OF_GROUP, KEY_OF_TRANSACTION };
enum { REPLIES_BYTES_MAX = 2 * KAFKA_GROUP_BYTES_MAX }; /* after which a request asks for no further group */

struct groups_state {
    struct kafka_group_work *waiting;
};

/* Every client retries after NOT_COORDINATOR, which is not true of the other temporary errors. */
static int16_t temporary_error(uint8_t op)
{
    return op == KAFKA_GROUP_OP_COMMIT ? KAFKA_REQUEST_TIMED_OUT : KAFKA_NOT_COORDINATOR;
}

uint32_t kafka_raft_group_of(const struct kafka_session *s, struct slice name)
{
    return topology_home_group(access_topology(&s->principal), access_vhost(&s->principal), name);
}

enum rule_result kafka_group_authorize(struct kafka_session *s, enum auth_permission permission, struct slice name,
                                       int16_t *error)
{
    struct refusal refusal;
    if (name.size > KAFKA_GROUP_NAME_MAX || !utf8_is_valid(name) || (name.size && memchr(name.data, 0, name.size))) {
        *error = KAFKA_INVALID_GROUP_ID;
        return RULE_REFUSED;
    }
    enum rule_result result = access_check(&s->principal, permission, RESOURCE_QUEUE, name, &refusal);
    if (result == RULE_DONE) *error = KAFKA_OK;
    if (result != RULE_REFUSED) return result;
    bool is_denied = rule_is_denied(result, &refusal) && !s->refresh_failed;
    *error = is_denied ? KAFKA_GROUP_AUTHORIZATION_FAILED : KAFKA_NOT_COORDINATOR;
    return result;
}

uint32_t kafka_group_count_members(struct reader list)
{
    uint32_t count = 0;
    for (struct kafka_group_member member; kafka_group_member_next(&list, &member);) count++;
    return count;
}

/* --- The steps --- */

static void destroy_work(void *state)
{
    struct kafka_group_work *w = state;
    buf_close(&w->data);
    buf_close(&w->listed);
    kafka_topic_lookup_close(w->lookup);
}

static struct kafka_group_work *work_of(struct kafka_session *s, struct kafka_request *r)
{
    if (r->state) return r->state;
    struct kafka_group_work *w = r->state = kafka_arena_alloc(&r->arena, 1, sizeof *w);
    r->destroy_state = destroy_work;
    w->session = s;
    w->request = r;
    return w;
}

static enum rule_result authorize(struct kafka_group_work *w)
{
    uint8_t op = w->command.op;
    bool deletes = op == KAFKA_GROUP_OP_DELETE || op == KAFKA_GROUP_OP_DELETE_OFFSETS;
    if (w->error || op == KAFKA_GROUP_OP_LIST) return RULE_DONE;
    return kafka_group_authorize(w->session, deletes ? AUTH_CONFIGURE : AUTH_READ, w->command.name, &w->error);
}

static void send_command(struct kafka_group_work *w)
{
    struct kafka_session *s = w->session;
    struct groups_state *state = s->states[KAFKA_FAMILY_GROUPS];
    struct command_kafka_group *c = &w->command;
    if (!w->raft_group) w->raft_group = kafka_raft_group_of(s, c->name);
    if (w->raft_group == w->silent_group) w->error = temporary_error(c->op);
    if (w->data.size > KAFKA_GROUP_DATA_MAX || w->request->arena.size > REPLIES_BYTES_MAX)
        w->error = kafka_group_op_commits(c->op) ? KAFKA_INVALID_COMMIT_OFFSET_SIZE : KAFKA_INVALID_REQUEST;
    if (w->error) return;
    c->vhost = access_vhost(&s->principal);
    topology_exchange_id(access_topology(&s->principal), c->vhost, slice_str(""), &c->vhost_id);
    c->data = buf_slice(&w->data);
    w->request->step = STEP_WAIT;
    state->waiting = w;
    s->backend->kafka_group(s->backend->self, kafka_channel(s, KAFKA_FAMILY_GROUPS, 0), w->raft_group, c);
}

static void on_reply(struct kafka_session *s, uint16_t lane, const struct backend_reply *reply)
{
    (void)lane;
    struct groups_state *state = s->states[KAFKA_FAMILY_GROUPS];
    struct kafka_group_work *w = state->waiting;
    CHECK(w);
    state->waiting = NULL;
    w->request->step = STEP_FINISH;
    if (reply->reply_code == KAFKA_GROUP_REPLY_BUSY && s->conn.now_ms < w->request->began_ms + BUSY_TIMEOUT_MS) {
        w->request->step = STEP_BUSY;
        w->request->wake_at_ms = s->conn.now_ms + BUSY_RETRY_MS;
        return;
    }
    if (reply->reply_code) {
        w->error = temporary_error(w->command.op);
        w->silent_group = w->raft_group;
        return;
    }
    w->error = (int16_t)reply->result.kafka_group.error;
    w->generation = (int32_t)reply->result.kafka_group.generation;
    w->reply = reader_of(kafka_arena_copy(&w->request->arena, reply->text));
}

enum kafka_progress kafka_group_serve(struct kafka_session *s, struct kafka_request *r,
                                      const struct kafka_group_steps *steps)
{
    struct kafka_group_work *w = work_of(s, r);
    if (r->step == STEP_BEGIN) {
        steps->begin(w);
        r->step = STEP_AUTHORIZE;
    }
    if (r->step == STEP_AUTHORIZE) {
        if (authorize(w) == RULE_WAIT) return kafka_wait_for_rule(s);
        r->step = STEP_PREPARE;
    }
    if (r->step == STEP_BUSY && !r->wake_at_ms) r->step = STEP_PREPARE;
    if (r->step == STEP_PREPARE) {
        enum kafka_progress progress = steps->prepare && !w->error ? steps->prepare(w) : KAFKA_DONE;
        if (progress != KAFKA_DONE) return progress;
        r->step = STEP_FINISH;
        if (!w->error) send_command(w);
    }
    return r->step == STEP_FINISH && kafka_is_open(s) ? steps->finish(w) : KAFKA_WAITS;
}

enum kafka_progress kafka_group_respond(struct kafka_group_work *w)
{
    return kafka_respond(w->session, w->request, &w->response);
}

enum kafka_progress kafka_group_repeat(struct kafka_group_work *w)
{
    w->round++;
    w->error = KAFKA_OK;
    w->raft_group = 0;
    w->reply = (struct reader){0};
    w->resolved = 0;
    w->check_until_ms = 0;
    buf_clear(&w->data);
    w->request->step = STEP_BEGIN;
    return KAFKA_AGAIN;
}

/* --- FindCoordinator --- */

/* Any node coordinates any group, but the leader of its Raft group saves a hop. Returns false if a rule has to wait. */
static bool find_one(struct kafka_session *s, struct kafka_request *r, struct slice key,
                     struct kafka_coordinator *found)
{
    int8_t key_type = r->body.find_coordinator.key_type;
    struct kafka_address address;
    *found = (struct kafka_coordinator){.key = key, .node_id = -1, .port = -1};
    if (key_type != KEY_OF_GROUP && key_type != KEY_OF_TRANSACTION) {
        found->error = KAFKA_INVALID_REQUEST;
        found->error_message = slice_str("Warren coordinates only consumer groups and transactions");
        return true;
    }
    enum rule_result result = key_type == KEY_OF_GROUP ? kafka_group_authorize(s, AUTH_READ, key, &found->error)
                                                       : kafka_transaction_authorize(s, key, &found->error);
    if (result == RULE_WAIT) return false;
    if (found->error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        found->error_message =
            slice_str("Transactional ID authorization failed: the user's write permission must match the ID");
    if (found->error == KAFKA_NOT_COORDINATOR) found->error = KAFKA_COORDINATOR_NOT_AVAILABLE;
    if (found->error == KAFKA_GROUP_AUTHORIZATION_FAILED)
        found->error_message =
            slice_str("Group authorization failed: the user's read permission must match the group ID");
    if (found->error) return true;
    kafka_broker_of_group(s, kafka_raft_group_of(s, key), &address);
    found->node_id = address.node_id;
    found->host = kafka_arena_copy(&r->arena, slice_str(address.host));
    found->port = address.port;
    return true;
}

/* kafkajs cannot repeat an EndTxn, but it asks for the coordinator before each one. So this connection learns which
 * transaction is open, and offers itself. That is safe with any client, because an EndTxn that follows the response cannot
 * be for an earlier transaction. Clients that name their software all repeat an EndTxn, and need not pay for the hop. */
static enum kafka_progress offer_this_connection(struct kafka_session *s, struct kafka_request *r)
{
    enum kafka_progress progress = kafka_transaction_run(s);
    if (progress != KAFKA_DONE) return progress;
    struct kafka_brokers brokers;
    kafka_brokers_list(s, &brokers);
    const struct kafka_metadata_broker *self = &brokers.items[0];
    struct kafka_coordinator found = {.node_id = self->node_id, .host = self->host, .port = self->port};
    /* At an ID that it does not know, kafkajs reads the partitions' leaders again, and then repeats this request. */
    if (s->core->redirects) found.node_id = UNLISTED_NODE;
    int16_t error = kafka_transaction_call(s)->error;
    if (error && error != KAFKA_TRANSACTIONAL_ID_NOT_FOUND)
        found = (struct kafka_coordinator){.error = KAFKA_COORDINATOR_NOT_AVAILABLE, .node_id = -1, .port = -1};
    return kafka_respond(s, r, &(struct kafka_find_coordinator_response){.coordinator = found});
}

static enum kafka_progress find_only_key(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_find_coordinator_request *request = &r->body.find_coordinator;
    struct kafka_find_coordinator_response response = {0};
    if (r->step == STEP_FINISH) return offer_this_connection(s, r);
    if (!find_one(s, r, request->key, &response.coordinator)) return kafka_wait_for_rule(s);
    if (response.coordinator.error || request->key_type != KEY_OF_TRANSACTION || s->core->software_name.size)
        return kafka_respond(s, r, &response);
    struct kafka_transaction_call *call =
        kafka_transaction_begin(s, KAFKA_GROUP_OP_DESCRIBE_TRANSACTION, &(struct kafka_transactional_producer){request->key});
    if (kafka_is_cut_off(s)) call->error = KAFKA_NOT_COORDINATOR;
    r->step = STEP_FINISH;
    return offer_this_connection(s, r);
}

/* Each call handles one key. */
static enum kafka_progress find_coordinator(struct kafka_session *s, struct kafka_request *r)
{
    const struct kafka_find_coordinator_request *request = &r->body.find_coordinator;
    struct kafka_find_coordinator_response response = {0};
    if (r->version < KAFKA_FIND_COORDINATOR_BATCHED) return find_only_key(s, r);
    if (!r->state) r->state = kafka_arena_alloc(&r->arena, request->keys.count, sizeof(struct kafka_coordinator));
    response.coordinators.items = r->state;
    response.coordinators.count = request->keys.count;
    if (r->step == request->keys.count) return kafka_respond(s, r, &response);
    if (!find_one(s, r, request->keys.items[r->step], &response.coordinators.items[r->step]))
        return kafka_wait_for_rule(s);
    r->step++;
    return KAFKA_AGAIN;
}

/* --- Share groups --- */

/* If such a request were not advertised, librdkafka would silently keep looking for another coordinator. */
static enum kafka_progress refuse_protocol(struct kafka_session *s, struct kafka_request *r)
{
    const char *reason = "Warren does not support share groups; use a consumer group";
    struct kafka_refused_group_response response = {.error = KAFKA_UNSUPPORTED_VERSION,
                                                    .error_message = slice_str(reason)};
    return kafka_respond(s, r, &response);
}

static const struct kafka_route routes[] = {
    {KAFKA_API_FIND_COORDINATOR, find_coordinator},     {KAFKA_API_JOIN_GROUP, kafka_join_group},
    {KAFKA_API_SYNC_GROUP, kafka_sync_group},           {KAFKA_API_HEARTBEAT, kafka_heartbeat},
    {KAFKA_API_LEAVE_GROUP, kafka_leave_group},         {KAFKA_API_OFFSET_COMMIT, kafka_offset_commit},
    {KAFKA_API_OFFSET_FETCH, kafka_offset_fetch},       {KAFKA_API_OFFSET_DELETE, kafka_offset_delete},
    {KAFKA_API_DESCRIBE_GROUPS, kafka_describe_groups}, {KAFKA_API_LIST_GROUPS, kafka_list_groups},
    {KAFKA_API_DELETE_GROUPS, kafka_delete_groups},     {KAFKA_API_CONSUMER_GROUP_HEARTBEAT, kafka_consumer_heartbeat},
    {KAFKA_API_SHARE_GROUP_HEARTBEAT, refuse_protocol}, {KAFKA_API_TXN_OFFSET_COMMIT, kafka_txn_offset_commit},
    {KAFKA_API_CONSUMER_GROUP_DESCRIBE, kafka_describe_groups},
    {0},
};

const struct kafka_family kafka_groups_family = {
    .routes = routes, .state_size = sizeof(struct groups_state), .reply = on_reply};
