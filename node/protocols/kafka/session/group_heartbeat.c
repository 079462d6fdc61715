/* ConsumerGroupHeartbeat. Usually it is one command. If the subscription or the topology has changed, the Raft group asks
 * for the topics, and a second round looks them up with the user's permissions. */
#include "node/formats/kafka/assignment.h"
#include "node/protocols/kafka/session/admin.h"
#include "node/protocols/kafka/session/group.h"
#include "node/protocols/kafka/session/topic_id.h"
#include "router/members.h"
#include "router/pattern.h"

enum { HEARTBEATS_PER_SESSION = 15, FIRST_VERSION_WITH_OWN_ID = 1 };

struct kafka_topic_lookup {
    struct kafka_consumer_heartbeat heartbeat;
    struct kafka_consumer_request request;
    struct reader names, classic_names; /* those that are left */
    struct pattern *pattern;            /* NULL once all topics have been compared */
    uint64_t cursor;
    struct buf topics;
};

struct kafka_consumer_request kafka_consumer_request_of(struct slice stored)
{
    struct kafka_consumer_request request;
    struct reader r = reader_of(stored);
    request.assignor = reader_counted(&r);
    request.rack = reader_counted(&r);
    request.pattern = reader_counted(&r);
    request.names = reader_counted(&r);
    return request;
}

void kafka_topic_lookup_close(struct kafka_topic_lookup *l)
{
    if (!l) return;
    pattern_destroy(l->pattern);
    buf_close(&l->topics);
}

static void refuse(struct kafka_group_work *w, int16_t error, struct slice message)
{
    w->error = error;
    w->response.consumer_heartbeat.error_message = message;
}

/* Moves the bytes into the request's arena. */
static struct slice keep(struct kafka_group_work *w, struct buf *b)
{
    struct slice copy = kafka_arena_copy(&w->request->arena, buf_slice(b));
    buf_close(b);
    return copy;
}

/* --- The request --- */

static void check_request(struct kafka_group_work *w, const struct kafka_consumer_heartbeat_request *request)
{
    struct slice assignor = request->assignor;
    bool is_complete = request->rebalance_timeout_ms > 0 && (!request->topics.is_null || request->pattern.data);
    if (!request->group_id.size || !w->command.member.size || request->epoch < KAFKA_EPOCH_STEPS_AWAY)
        refuse(w, KAFKA_INVALID_REQUEST, slice_str("a heartbeat needs a group ID, a member ID and a valid epoch"));
    else if (!request->epoch && !is_complete)
        refuse(w, KAFKA_INVALID_REQUEST, slice_str("a joining member needs a subscription and a rebalance timeout"));
    else if (assignor.data && !slice_is(assignor, KAFKA_ASSIGNOR_UNIFORM) && !slice_is(assignor, KAFKA_ASSIGNOR_RANGE))
        refuse(w, KAFKA_UNSUPPORTED_ASSIGNOR, slice_str("group.remote.assignor must be uniform or range"));
}

static void begin(struct kafka_group_work *w)
{
    const struct kafka_consumer_heartbeat_request *request = &w->request->body.consumer_heartbeat;
    if (w->round) return;
    w->command = (struct command_kafka_group){
        .op = KAFKA_GROUP_OP_HEARTBEAT,
        .generation = request->epoch,
        .session_timeout_ms = w->session->settings->consumer_session_timeout_ms,
        .rebalance_timeout_ms = request->rebalance_timeout_ms > 0 ? (uint32_t)request->rebalance_timeout_ms : 0,
        .name = request->group_id,
        .member = request->member_id,
        .instance = request->instance_id};
    kafka_group_name_client(w);
    if (!request->member_id.size && !request->epoch && w->request->version < FIRST_VERSION_WITH_OWN_ID)
        w->command.member = kafka_group_new_member_id(w);
    check_request(w, request);
}

/* An unknown ID is that of a deleted topic. If this node only lags, its index makes the Raft group ask again. */
static void put_heartbeat(struct kafka_group_work *w, struct kafka_consumer_heartbeat heartbeat)
{
    const struct kafka_consumer_heartbeat_request *request = &w->request->body.consumer_heartbeat;
    struct kafka_consumer_writer owned = {0};
    for (uint32_t t = 0; t < request->owned.count; t++) {
        const struct kafka_assigned_partitions *topic = &request->owned.items[t];
        struct slice name;
        if (kafka_topic_id_resolve(w->session, &topic->id, &name) != RULE_DONE) continue;
        for (uint32_t p = 0; p < topic->partitions.count; p++)
            kafka_consumer_writer_add_partition(&owned, name, (uint32_t)topic->partitions.items[p]);
    }
    if (!request->owned.is_null) heartbeat.owned = kafka_consumer_writer_finish(&owned);
    buf_clear(&w->data);
    kafka_consumer_heartbeat_put(&w->data, &heartbeat);
    buf_close(&owned.bytes);
}

/* --- Looking the topics up --- */

/* The client sends only what has changed, and the reply has the rest. */
static void begin_lookup(struct kafka_group_work *w, struct reader reply)
{
    const struct kafka_consumer_heartbeat_request *given = &w->request->body.consumer_heartbeat;
    struct kafka_topic_lookup *l = w->lookup = kafka_arena_alloc(&w->request->arena, 1, sizeof *l);
    struct buf names = {0}, stored = {0};
    l->request = kafka_consumer_request_of(reader_counted(&reply));
    l->heartbeat.classic_topics = reader_counted(&reply);
    for (uint32_t i = 0; i < given->topics.count; i++) buf_put_counted(&names, given->topics.items[i]);
    if (!given->topics.is_null) l->request.names = keep(w, &names);
    if (given->pattern.data) l->request.pattern = given->pattern;
    if (given->assignor.data) l->request.assignor = given->assignor;
    if (given->rack.data) l->request.rack = given->rack;
    kafka_group_pair_put(&stored, l->request.assignor, l->request.rack);
    kafka_group_pair_put(&stored, l->request.pattern, l->request.names);
    l->heartbeat.request = keep(w, &stored);
    l->heartbeat.assignor = l->request.assignor;
    l->names = reader_of(l->request.names);
    l->classic_names = reader_of(l->heartbeat.classic_topics);
    if (!l->request.pattern.size) return;
    l->pattern = pattern_create_whole(l->request.pattern);
    if (!l->pattern)
        refuse(w, KAFKA_INVALID_REGULAR_EXPRESSION, slice_str("the subscription's pattern is not a regular expression"));
}

/* Returns false if a rule has to wait. A pattern passes over the topics that the user may not read. */
static bool add_topic(struct kafka_group_work *w, struct slice name, bool is_subscribed, bool is_matched)
{
    const struct principal *p = &w->session->principal;
    const struct queue_record *first;
    struct kafka_topic topic = {0};
    int16_t error;
    if (!name.size || name.size > KAFKA_GROUP_NAME_MAX) return true;
    if (kafka_find_partition(w->session, name, 0, is_matched ? KAFKA_USE_READ : KAFKA_USE_DESCRIBE, &first, &error) == RULE_WAIT)
        return false;
    if (error == KAFKA_NOT_LEADER_OR_FOLLOWER) w->error = KAFKA_NOT_COORDINATOR;
    if (error && is_matched) return true;
    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED)
        refuse(w, error, kafka_arena_printf(&w->request->arena, "the user has no permission on topic '%.*s'", SLICE_ARG(name)));
    if (first) kafka_topic_find(access_topology(p), access_vhost(p), name, &topic);
    struct kafka_resolved_topic resolved = {name, first ? first->id : 0, topic.partitions, is_subscribed,
                                            topology_last_queue_id(access_topology(p))};
    kafka_resolved_topic_put(&w->lookup->topics, &resolved);
    return true;
}

static enum kafka_progress add_named(struct kafka_group_work *w, struct reader *names, bool is_subscribed)
{
    struct reader next = *names;
    if (!add_topic(w, reader_counted(&next), is_subscribed, false)) return kafka_wait_for_rule(w->session);
    *names = next;
    return KAFKA_AGAIN;
}

static enum kafka_progress add_matched(struct kafka_group_work *w, struct kafka_topic_lookup *l)
{
    uint64_t next = l->cursor;
    struct slice name;
    if (!kafka_next_topic(w->session, &next, &name)) {
        pattern_destroy(l->pattern);
        l->pattern = NULL;
    } else if (pattern_matches(l->pattern, name) && !add_topic(w, name, true, true)) {
        return kafka_wait_for_rule(w->session);
    }
    l->cursor = next;
    return KAFKA_AGAIN;
}

/* An outdated topology would take partitions from the members. The index is that from before the first lookup, so the next
 * heartbeat notices a change in between. */
static enum kafka_progress look_up(struct kafka_group_work *w, struct kafka_topic_lookup *l)
{
    struct kafka_session *s = w->session;
    if (!l->heartbeat.topology_index) {
        if (access_when_current(&s->principal, RULE_DONE) == RULE_WAIT) return kafka_wait_for_rule(s);
        l->heartbeat.topology_index = topology_index(access_topology(&s->principal));
    }
    if (s->refresh_failed) w->error = KAFKA_NOT_COORDINATOR;
    if (w->error) return KAFKA_DONE;
    if (reader_left(&l->names)) return add_named(w, &l->names, true);
    if (reader_left(&l->classic_names)) return add_named(w, &l->classic_names, false);
    if (l->pattern) return add_matched(w, l);
    l->heartbeat.topics = buf_slice(&l->topics);
    put_heartbeat(w, l->heartbeat);
    return KAFKA_DONE;
}

/* This error ends a consumer, so it must not come from an outdated topology. */
static enum kafka_progress refuse_until_upgraded(struct kafka_group_work *w)
{
    if (access_when_current(&w->session->principal, RULE_DONE) == RULE_WAIT) return kafka_wait_for_rule(w->session);
    refuse(w, w->session->refresh_failed ? KAFKA_NOT_COORDINATOR : KAFKA_UNSUPPORTED_VERSION,
           slice_str("group.protocol=consumer requires Warren 1.3 on all nodes; finish the upgrade first"));
    return KAFKA_DONE;
}

static enum kafka_progress prepare(struct kafka_group_work *w)
{
    const struct kafka_consumer_heartbeat_request *request = &w->request->body.consumer_heartbeat;
    if (topology_level(access_topology(&w->session->principal)) < LEVEL_OF_VERSION_1_3) return refuse_until_upgraded(w);
    if (w->lookup) return look_up(w, w->lookup);
    bool may_change = !request->topics.is_null || request->pattern.data || request->assignor.data || request->rack.data;
    uint64_t index = may_change ? 0 : topology_index(access_topology(&w->session->principal));
    put_heartbeat(w, (struct kafka_consumer_heartbeat){.topology_index = index});
    return KAFKA_DONE;
}

/* --- The response --- */

void kafka_group_list_assignment(struct kafka_group_work *w, struct slice assignment, kafka_assigned_topics *topics)
{
    struct kafka_assignment a = kafka_assignment_open(assignment);
    struct kafka_arena *arena = &w->request->arena;
    KAFKA_ALLOC(arena, *topics, a.topics_left);
    for (topics->count = 0; kafka_assignment_next(&a);) {
        struct kafka_assigned_partitions *topic = &topics->items[topics->count];
        *topic = (struct kafka_assigned_partitions){kafka_topic_id_of(w->session, a.topic), a.topic};
        KAFKA_ALLOC(arena, topic->partitions, a.partitions_left + 1)[0] = (int32_t)a.partition;
        for (uint32_t i = 1; i < topic->partitions.count && kafka_assignment_next(&a); i++)
            topic->partitions.items[i] = (int32_t)a.partition;
        topics->count += kafka_topic_id_is_set(&topic->id);
    }
}

static enum kafka_progress finish(struct kafka_group_work *w)
{
    struct kafka_consumer_heartbeat_response *response = &w->response.consumer_heartbeat;
    struct reader reply = w->reply;
    if (w->error == CONSUMER_GROUP_NEEDS_TOPICS && !w->round) {
        kafka_group_repeat(w);
        begin_lookup(w, reply);
        return KAFKA_AGAIN;
    }
    /* The group's classic members are changing. */
    if (w->error == CONSUMER_GROUP_NEEDS_TOPICS || w->error == KAFKA_REBALANCE_IN_PROGRESS)
        w->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    if (w->error == CONSUMER_GROUP_INCONSISTENT_PROTOCOL)
        refuse(w, KAFKA_INVALID_REQUEST, slice_str("the group's members use an assignor of their own; stop them first"));
    if (w->error == CONSUMER_GROUP_UNRELEASED_INSTANCE)
        refuse(w, w->error, slice_str("a member with this group.instance.id has neither left nor timed out"));
    response->error = w->error;
    if (w->error) return kafka_group_respond(w);
    response->member_id = w->command.member;
    response->epoch = w->command.generation < 0 ? w->command.generation : w->generation;
    response->interval_ms = (int32_t)(w->command.session_timeout_ms / HEARTBEATS_PER_SESSION);
    kafka_group_list_assignment(w, reader_bytes(&reply, reader_left(&reply)), &response->assignment);
    return kafka_group_respond(w);
}

enum kafka_progress kafka_consumer_heartbeat(struct kafka_session *s, struct kafka_request *r)
{
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin, prepare, finish});
}
