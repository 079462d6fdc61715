/* DescribeGroups, ConsumerGroupDescribe, DeleteGroups and ListGroups, which take one round for each consumer group or Raft
 * group. */
#include <strings.h>

#include "node/formats/kafka/assignment.h"
#include "node/protocols/kafka/session/brokers.h"
#include "node/protocols/kafka/session/group.h"
#include "router/replicas.h"

/* The bits of `authorized_operations`. */
enum { MAY_READ = 1 << 3, MAY_DELETE = 1 << 6, MAY_DESCRIBE = 1 << 8 };

enum { FILTER_ITEMS_MAX = 64 /* of ListGroups, which compares each with every group */ };

static enum kafka_progress end_round(struct kafka_group_work *w, uint32_t rounds)
{
    return w->round + 1 < rounds ? kafka_group_repeat(w) : kafka_group_respond(w);
}

/* --- DescribeGroups and ConsumerGroupDescribe --- */

static void begin_describe(struct kafka_group_work *w)
{
    const kafka_slices *names = &w->request->body.describe_groups.groups;
    if (!w->round) KAFKA_ALLOC(&w->request->arena, w->response.describe_groups.groups, names->count);
    w->command = (struct command_kafka_group){.op = KAFKA_GROUP_OP_DESCRIBE, .name = names->items[w->round]};
    w->response.describe_groups.groups.items[w->round] =
        (struct kafka_described_group){.group_id = w->command.name, .authorized_operations = KAFKA_OPERATIONS_OMITTED};
    if (w->round && w->request->arena.size > KAFKA_GROUP_RESULTS_BYTES_MAX) w->error = KAFKA_NOT_COORDINATOR;
    if (w->request->key != KAFKA_API_CONSUMER_GROUP_DESCRIBE) return;
    w->command.flags = KAFKA_DESCRIBE_DETAILS;
    /* After this error, clients use DescribeGroups. */
    if (topology_level(access_topology(&w->session->principal)) < LEVEL_OF_VERSION_1_3) w->error = KAFKA_GROUP_ID_NOT_FOUND;
}

static enum kafka_progress find_operations(struct kafka_group_work *w)
{
    int16_t error;
    if (!w->request->body.describe_groups.include_operations) return KAFKA_DONE;
    if (kafka_group_authorize(w->session, AUTH_CONFIGURE, w->command.name, &error) == RULE_WAIT)
        return kafka_wait_for_rule(w->session);
    w->response.describe_groups.groups.items[w->round].authorized_operations =
        MAY_READ | MAY_DESCRIBE | (error ? 0 : MAY_DELETE);
    return KAFKA_DONE;
}

static void describe_details(struct kafka_group_work *w, const struct kafka_member_details *details,
                             struct kafka_described_member *member)
{
    struct kafka_consumer_request request = kafka_consumer_request_of(details->request);
    struct buf names = {0};
    member->type = (int8_t)(details->request.size != 0);
    member->epoch = details->epoch;
    member->rack = kafka_null_if_empty(request.rack);
    member->pattern = kafka_null_if_empty(request.pattern);
    for (struct reader r = reader_of(request.names); reader_left(&r);)
        buf_put(&names, (struct slice[]){reader_counted(&r)}, sizeof(struct slice));
    for (struct kafka_subscription s = kafka_subscription_open(member->metadata); !member->type && kafka_subscription_next(&s);)
        buf_put(&names, &s.topic, sizeof s.topic);
    KAFKA_ALLOC(&w->request->arena, member->topics, names.size / sizeof(struct slice));
    if (names.size) memcpy(member->topics.items, names.data, names.size);
    buf_close(&names);
    kafka_group_list_assignment(w, member->assignment, &member->assigned);
    kafka_group_list_assignment(w, details->target, &member->target);
}

/* Puts each topic that the members mention into `names` once. */
static void list_topics(const struct kafka_described_group *group, struct buf *names)
{
    struct map_str seen = {0};
    map_str_guard(&seen);
    for (uint32_t i = 0; i < group->members.count; i++) {
        const struct kafka_described_member *member = &group->members.items[i];
        for (struct kafka_subscription s = kafka_subscription_open(member->metadata); kafka_subscription_next(&s);)
            if (!map_str_set(&seen, s.topic, names)) buf_put_counted(names, s.topic);
        for (struct kafka_assignment a = kafka_assignment_open(member->assignment); kafka_assignment_next(&a);)
            if (!map_str_set(&seen, a.topic, names)) buf_put_counted(names, a.topic);
    }
    map_str_close(&seen);
}

/* `w->data` has the names, and `w->resolved` is the position of the next one. */
static enum kafka_progress check_next_topic(struct kafka_group_work *w)
{
    struct reader names = reader_of((struct slice){w->data.data + w->resolved, w->data.size - w->resolved});
    const struct queue_record *first;
    int16_t error;
    if (kafka_find_partition(w->session, reader_counted(&names), 0, KAFKA_USE_DESCRIBE, &first, &error) == RULE_WAIT)
        return kafka_wait_for_rule(w->session);
    if (error == KAFKA_TOPIC_AUTHORIZATION_FAILED) w->error = error;
    if (error == KAFKA_NOT_LEADER_OR_FOLLOWER) w->error = KAFKA_NOT_COORDINATOR;
    w->resolved = (uint32_t)(w->data.size - reader_left(&names));
    return KAFKA_AGAIN;
}

/* Uses the reply up. A classic group's topics are no secret, because whoever may describe it may also join and lead it. */
static void describe_group(struct kafka_group_work *w, struct kafka_described_group *group)
{
    struct kafka_group_summary summary = {0};
    struct kafka_group_member m;
    struct kafka_member_details details;
    bool has_details = w->command.flags & KAFKA_DESCRIBE_DETAILS;
    if (kafka_group_summary_next(&w->reply, &summary)) {
        /* The clients of the older request may know only the classic states. */
        if (summary.state == KAFKA_STATE_RECONCILING && !has_details) summary.state = KAFKA_STATE_COMPLETING;
        group->state = slice_str(kafka_group_state_name(summary.state));
        group->epoch = w->generation;
        group->protocol_type = summary.protocol_type;
        group->protocol_name = summary.protocol;
    }
    struct reader more = reader_of(has_details ? reader_counted(&w->reply) : (struct slice){0});
    KAFKA_ALLOC(&w->request->arena, group->members, kafka_group_count_members(w->reply));
    for (uint32_t i = 0; kafka_group_member_next(&w->reply, &m); i++) {
        group->members.items[i] = (struct kafka_described_member){
            m.id, kafka_null_if_empty(m.instance), m.client_id, m.host, m.metadata, m.assignment};
        if (kafka_member_details_next(&more, &details)) describe_details(w, &details, &group->members.items[i]);
    }
    w->reply = (struct reader){0};
    if (summary.is_incremental) list_topics(group, &w->data);
}

static enum kafka_progress finish_describe(struct kafka_group_work *w)
{
    struct kafka_described_group *group = &w->response.describe_groups.groups.items[w->round];
    if (reader_left(&w->reply)) describe_group(w, group);
    if (!w->error && w->resolved < w->data.size) return check_next_topic(w);
    if (w->error)
        *group = (struct kafka_described_group){.group_id = group->group_id,
                                                .authorized_operations = group->authorized_operations};
    if (w->error == KAFKA_GROUP_ID_NOT_FOUND && !(w->command.flags & KAFKA_DESCRIBE_DETAILS)) group->state = slice_str("Dead");
    else group->error = w->error;
    return end_round(w, w->response.describe_groups.groups.count);
}

enum kafka_progress kafka_describe_groups(struct kafka_session *s, struct kafka_request *r)
{
    if (!r->body.describe_groups.groups.count) return kafka_respond(s, r, &(struct kafka_describe_groups_response){0});
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_describe, find_operations, finish_describe});
}

/* --- DeleteGroups --- */

static void begin_delete(struct kafka_group_work *w)
{
    const kafka_slices *names = &w->request->body.delete_groups.groups;
    if (!w->round) KAFKA_ALLOC(&w->request->arena, w->response.delete_groups.results, names->count);
    w->command = (struct command_kafka_group){.op = KAFKA_GROUP_OP_DELETE, .name = names->items[w->round]};
}

static enum kafka_progress finish_delete(struct kafka_group_work *w)
{
    w->response.delete_groups.results.items[w->round] = (struct kafka_named_result){w->command.name, w->error};
    return end_round(w, w->response.delete_groups.results.count);
}

enum kafka_progress kafka_delete_groups(struct kafka_session *s, struct kafka_request *r)
{
    if (!r->body.delete_groups.groups.count) return kafka_respond(s, r, &(struct kafka_delete_groups_response){0});
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_delete, NULL, finish_delete});
}

/* --- ListGroups --- */

/* Clients concatenate the lists of all brokers, so each lists only the groups for which FindCoordinator names it. */
static void begin_list(struct kafka_group_work *w)
{
    w->command = (struct command_kafka_group){.op = KAFKA_GROUP_OP_LIST};
    w->raft_group = 1 + w->round;
    if (!kafka_serves_group(w->session, w->raft_group)) w->error = KAFKA_OPERATION_NOT_ATTEMPTED;
    /* A node that is cut off names only others, and its empty list would look complete. */
    if (w->error && kafka_is_cut_off(w->session)) w->error = KAFKA_NOT_COORDINATOR;
}

static bool passes_filter(const kafka_slices *filter, struct slice value)
{
    for (uint32_t i = 0; i < filter->count; i++) {
        struct slice item = filter->items[i];
        if (item.size == value.size && strncasecmp((const char *)item.data, (const char *)value.data, item.size) == 0)
            return true;
    }
    return !filter->count;
}

static void list_if_wanted(struct kafka_group_work *w, const struct kafka_group_summary *summary)
{
    const struct kafka_list_groups_request *request = &w->request->body.list_groups;
    struct kafka_listed_group group = {summary->name, summary->protocol_type,
                                       slice_str(kafka_group_state_name(summary->state)),
                                       slice_str(kafka_group_type_name(summary))};
    if (passes_filter(&request->states, group.state) && passes_filter(&request->types, group.type))
        buf_put(&w->listed, &group, sizeof group);
}

static enum kafka_progress list_next_group(struct kafka_group_work *w)
{
    struct kafka_group_summary summary;
    struct reader next = w->reply;
    int16_t error = KAFKA_UNKNOWN_SERVER_ERROR;
    if (kafka_group_summary_next(&next, &summary) &&
        kafka_group_authorize(w->session, AUTH_READ, summary.name, &error) == RULE_WAIT)
        return kafka_wait_for_rule(w->session);
    if (!error) list_if_wanted(w, &summary);
    if (error == KAFKA_NOT_COORDINATOR) w->error = error;
    w->reply = next;
    return KAFKA_AGAIN;
}

static enum kafka_progress finish_list(struct kafka_group_work *w)
{
    struct kafka_list_groups_response *response = &w->response.list_groups;
    if (w->error && w->error != KAFKA_OPERATION_NOT_ATTEMPTED) {
        *response = (struct kafka_list_groups_response){.error = KAFKA_COORDINATOR_NOT_AVAILABLE};
        return kafka_group_respond(w);
    }
    if (reader_left(&w->reply)) return list_next_group(w);
    response->groups.items = (struct kafka_listed_group *)w->listed.data;
    response->groups.count = (uint32_t)(w->listed.size / sizeof *response->groups.items);
    return end_round(w, topology_home_group_count(access_topology(&w->session->principal)));
}

enum kafka_progress kafka_list_groups(struct kafka_session *s, struct kafka_request *r)
{
    if (r->body.list_groups.states.count + r->body.list_groups.types.count > FILTER_ITEMS_MAX)
        return kafka_respond(s, r, &(struct kafka_list_groups_response){.error = KAFKA_INVALID_REQUEST});
    return kafka_group_serve(s, r, &(struct kafka_group_steps){begin_list, NULL, finish_list});
}
