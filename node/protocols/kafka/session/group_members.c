/* JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
#include "node/protocols/kafka/session/group.h"

enum {
    SESSION_TIMEOUT_MIN_MS = 1000,
    SESSION_TIMEOUT_MAX_MS = 30 * 60 * 1000,
    MEMBER_PREFIX_MAX = 1024,
    JOIN_VERSION_WITH_CONFIRMED_ID = 4,
    JOIN_VERSION_WITH_SKIP = 9,
    LEAVE_VERSION_WITH_LIST = 3,
};

static void address_member(struct kafka_group_work *w, uint8_t op, struct slice group, struct slice member,
                           struct slice instance)
{
    w->command = (struct command_kafka_group){.op = op, .name = group, .member = member, .instance = instance};
    if (!group.size) w->error = KAFKA_INVALID_GROUP_ID;
}

/* --- JoinGroup --- */

/* Assignors order members by their IDs, so the prefix is the same as in Kafka. The random rest does not repeat even after
 * a restore. */
struct slice kafka_group_new_member_id(struct kafka_group_work *w)
{
    const struct backend *backend = w->session->backend;
    struct slice prefix = w->command.instance.size ? w->command.instance : w->command.client_id;
    struct {
        uint32_t first, last;
        uint16_t middle[4];
    } id;
    backend->random_bytes(backend->self, &id, sizeof id);
    if (!prefix.size || prefix.size > MEMBER_PREFIX_MAX) prefix = slice_str("");
    return kafka_arena_printf(&w->request->arena, "%.*s-%08x-%04x-%04x-%04x-%04x%08x", (int)prefix.size,
                              (const char *)prefix.data, id.first, id.middle[0], id.middle[1], id.middle[2],
                              id.middle[3], id.last);
}

void kafka_group_name_client(struct kafka_group_work *w)
{
    struct slice host = access_host_of(w->session->principal.peer);
    w->command.client_id = kafka_arena_copy(&w->request->arena, buf_slice(&w->session->client_id));
    w->command.host = kafka_arena_printf(&w->request->arena, "/%.*s", (int)host.size, (const char *)host.data);
}

static void begin_join(struct kafka_group_work *w)
{
    const struct kafka_join_group_request *request = &w->request->body.join_group;
    struct command_kafka_group *c = &w->command;
    if (request->session_timeout_ms < SESSION_TIMEOUT_MIN_MS || request->session_timeout_ms > SESSION_TIMEOUT_MAX_MS)
        w->error = KAFKA_INVALID_SESSION_TIMEOUT;
    address_member(w, KAFKA_GROUP_OP_JOIN, request->group_id, request->member_id, request->instance_id);
    c->session_timeout_ms = (uint32_t)request->session_timeout_ms;
    c->rebalance_timeout_ms =
        request->rebalance_timeout_ms > 0 ? (uint32_t)request->rebalance_timeout_ms : c->session_timeout_ms;
    c->initial_delay_ms = w->session->settings->initial_rebalance_delay_ms;
    kafka_group_name_client(w);
    c->protocol_type = request->protocol_type;
    for (uint32_t i = 0; i < request->protocols.count; i++)
        kafka_group_pair_put(&w->data, request->protocols.items[i].name, request->protocols.items[i].metadata);
    if (c->member.size) return;
    c->member = kafka_group_new_member_id(w);
    c->flags = KAFKA_JOIN_IS_NEW | (w->request->version >= JOIN_VERSION_WITH_CONFIRMED_ID ? KAFKA_JOIN_CONFIRMS_ID : 0);
    if (w->request->version >= JOIN_VERSION_WITH_SKIP) c->flags |= KAFKA_JOIN_CAN_SKIP;
}

static enum kafka_progress finish_join(struct kafka_group_work *w)
{
    struct kafka_join_group_response *response = &w->response.join_group;
    struct kafka_group_member member;
    response->error = w->error;
    response->generation = w->error ? -1 : w->generation;
    response->member_id = reader_left(&w->reply) ? reader_counted(&w->reply) : w->request->body.join_group.member_id;
    kafka_group_pair_next(&w->reply, &response->protocol_name, &response->leader);
    if (!w->error) response->protocol_type = w->command.protocol_type;
    response->skips_assignment = !w->error && !response->leader.size;
    if (response->skips_assignment) response->leader = response->member_id;
    KAFKA_ALLOC(&w->request->arena, response->members, kafka_group_count_members(w->reply));
    for (uint32_t i = 0; kafka_group_member_next(&w->reply, &member); i++)
        response->members.items[i] =
            (struct kafka_join_group_member){member.id, kafka_null_if_empty(member.instance), member.metadata};
    return kafka_group_respond(w);
}

enum kafka_progress kafka_join_group(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_join, NULL, finish_join});
}

/* --- SyncGroup --- */

static void begin_sync(struct kafka_group_work *w)
{
    const struct kafka_sync_group_request *request = &w->request->body.sync_group;
    address_member(w, KAFKA_GROUP_OP_SYNC, request->group_id, request->member_id, request->instance_id);
    w->command.generation = request->generation;
    for (uint32_t i = 0; i < request->assignments.count; i++)
        kafka_group_pair_put(&w->data, request->assignments.items[i].member_id,
                             request->assignments.items[i].assignment);
}

/* A member of the present generation was told the group's protocol when it joined. */
static enum kafka_progress finish_sync(struct kafka_group_work *w)
{
    if (!w->error) {
        w->response.sync_group.protocol_type = w->request->body.sync_group.protocol_type;
        w->response.sync_group.protocol_name = w->request->body.sync_group.protocol_name;
    }
    w->response.sync_group.error = w->error;
    w->response.sync_group.assignment = reader_bytes(&w->reply, reader_left(&w->reply));
    return kafka_group_respond(w);
}

enum kafka_progress kafka_sync_group(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_sync, NULL, finish_sync});
}

/* --- Heartbeat --- */

static void begin_heartbeat(struct kafka_group_work *w)
{
    const struct kafka_heartbeat_request *request = &w->request->body.heartbeat;
    address_member(w, KAFKA_GROUP_OP_HEARTBEAT, request->group_id, request->member_id, request->instance_id);
    w->command.generation = request->generation;
}

static enum kafka_progress finish_heartbeat(struct kafka_group_work *w)
{
    w->response.heartbeat.error = w->error;
    return kafka_group_respond(w);
}

enum kafka_progress kafka_heartbeat(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_heartbeat, NULL, finish_heartbeat});
}

/* --- LeaveGroup --- */

static void begin_leave(struct kafka_group_work *w)
{
    const struct kafka_leave_group_request *request = &w->request->body.leave_group;
    struct slice none = {0};
    address_member(w, KAFKA_GROUP_OP_LEAVE, request->group_id, none, none);
    if (w->request->version < LEAVE_VERSION_WITH_LIST) kafka_group_pair_put(&w->data, request->member_id, none);
    for (uint32_t i = 0; i < request->members.count; i++)
        kafka_group_pair_put(&w->data, request->members.items[i].member_id, request->members.items[i].instance_id);
}

static enum kafka_progress finish_leave(struct kafka_group_work *w)
{
    const struct kafka_leave_group_request *request = &w->request->body.leave_group;
    struct kafka_leave_group_response *response = &w->response.leave_group;
    response->error = w->error;
    if (w->error) return kafka_group_respond(w);
    if (w->request->version < LEAVE_VERSION_WITH_LIST) response->error = reader_u8(&w->reply);
    KAFKA_ALLOC(&w->request->arena, response->members, request->members.count);
    for (uint32_t i = 0; i < request->members.count; i++)
        response->members.items[i] = (struct kafka_leave_group_member_result){
            request->members.items[i].member_id, request->members.items[i].instance_id, reader_u8(&w->reply)};
    return kafka_group_respond(w);
}

enum kafka_progress kafka_leave_group(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_leave, NULL, finish_leave});
}
