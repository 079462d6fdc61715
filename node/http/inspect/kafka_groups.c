/* The routes under /api/kafka/groups. As in Kafka's protocol, a group has the permissions of a queue of its name. */
#include "node/http/inspect/kafka_groups.h"

#include "base/utf8.h"
#include "node/formats/kafka/errors.h"
#include "node/http/api/guards.h"
#include "node/http/api/kafka_survey.h"
#include "node/http/inspect/inspect_internal.h"
#include "node/http/request/listing.h"
#include "node/http/state/caller.h"
#include "node/http/state/operations.h"
#include "node/queue/machine/kafka_group_command.h"
#include "router/kafka_topic.h"

/* --- listing --- */

/* Finding the lag can take a request to the other nodes, so small replies are collected first. */
struct group_batch {
    struct http *http;
    json_t *groups;
    struct sink next;
};

static void pass_on(struct group_batch *b)
{
    kafka_survey_complete(b->http, b->groups);
    b->next.add(b->next.self, b->groups);
    b->groups = json_array();
}

static void add_reply(void *arg, json_t *reply)
{
    struct group_batch *b = arg;
    json_array_extend(b->groups, json_object_get(reply, "items"));
    if (json_array_size(b->groups) >= HTTP_SLICE) pass_on(b);
}

/* Passes the groups that the path selects to the sink. Returns false if it has answered the request. */
static bool each_group(struct request *r, bool has_details, struct sink sink, struct answer *a)
{
    if (r->captures[0].data && !vhost_answer(r, r->captures[0], a)) return false;
    struct group_batch batch = {r->http, json_array(), sink};
    json_t *task = json_pack("{s:s, s:b}", "work", "kafka groups", "details", has_details);
    if (r->captures[1].data) json_put(task, "name", json_slice(r->captures[1]));
    const char *topic = r->captures[1].data ? NULL : request_query(r, "topic");
    if (topic) json_put(task, "topic", json_slice(slice_str(topic)));
    bool is_complete = leaders_each(r, task, add_reply, &batch, a);
    if (is_complete) pass_on(&batch);
    json_decref(batch.groups);
    return is_complete;
}

json_t *kafka_group_of_request(struct request *r, struct answer *a)
{
    json_t *groups = json_array(), *group = NULL;
    if (each_group(r, true, sink_of_array(groups), a)) {
        group = json_incref(json_array_get(groups, 0));
        if (!group) answer_not_found(a);
    }
    json_decref(groups);
    return group;
}

static bool may_see_details(struct request *r, const json_t *group)
{
    struct refusal refusal;
    return caller_monitors(r) || operation_check_permission(r, text_at(group, "vhost"), AUTH_READ, RESOURCE_QUEUE,
                                                            text_at(group, "name"), &refusal);
}

static void add_permitted(void *arg, json_t *groups)
{
    struct listing *l = arg;
    for (size_t i = json_array_size(groups); i > 0; i--)
        if (!may_see_details(l->request, json_array_get(groups, i - 1))) json_array_remove(groups, i - 1);
    listing_named_sink(l).add(l, groups);
}

void api_kafka_groups_list(struct request *r, struct answer *a)
{
    struct listing l;
    bool has_details = request_flag(r, "details");
    if (!listing_open(&l, r, a)) return;
    listing_begin(&l, "vhost,name");
    struct sink sink = has_details ? (struct sink){add_permitted, &l} : listing_named_sink(&l);
    if (each_group(r, has_details, sink, a)) listing_finish(&l, l.count, l.total, a);
    else listing_close(&l);
}

void api_kafka_group_get(struct request *r, struct answer *a)
{
    json_t *group = caller_monitors(r) || guard_queue_read(r, a) ? kafka_group_of_request(r, a) : NULL;
    if (group) answer_json(a, group);
}

/* --- changes --- */

struct consumer_group_change {
    struct command_kafka_group command;
    const json_t *offsets;
    size_t checked; /* The offsets before this one are in `data`. */
    struct buf data;
    uint64_t error; /* enum consumer_group_error */
};

/* An import names the `stream`, which may become the topic's partition only later. */
static enum rule_result put_offset(struct principal *p, const json_t *entry, struct buf *data, struct refusal *refusal)
{
    struct kafka_group_offset offset = {.topic = text_at(entry, "topic"),
                                        .partition = (uint32_t)json_get_u64(entry, "partition"),
                                        .offset = (int64_t)json_get_u64(entry, "offset"),
                                        .metadata = text_at(entry, "metadata")};
    const struct topology *t = access_topology(p);
    struct slice name = text_at(entry, "stream");
    const struct queue_record *stream =
        name.data ? topology_queue(t, access_vhost(p), name)
                  : kafka_topic_partition(t, access_vhost(p), offset.topic, (int32_t)offset.partition);
    if (!stream || !stream->is_log)
        return access_when_current(p, rule_refuse(refusal, REFUSED_PRECONDITION, "topic '%.*s' has no partition %u",
                                                  SLICE_ARG(offset.topic), offset.partition));
    offset.stream = stream->id;
    enum rule_result result = access_check(p, AUTH_READ, RESOURCE_QUEUE, stream->name, refusal);
    if (result == RULE_DONE) kafka_group_offset_put(data, &offset);
    return result;
}

static enum rule_result start_change(struct api_client *c, void *arg, struct refusal *refusal)
{
    struct consumer_group_change *change = arg;
    struct command_kafka_group *command = &change->command;
    struct principal *p = &c->principal;
    const struct topology *t = access_topology(p);
    for (; change->checked < json_array_size(change->offsets); change->checked++) {
        const json_t *entry = json_array_get(change->offsets, change->checked);
        enum rule_result result = put_offset(p, entry, &change->data, refusal);
        if (result != RULE_DONE) return result;
    }
    if (change->data.size > KAFKA_GROUP_DATA_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "the offsets are too large for one request");
    command->vhost = access_vhost(p);
    command->vhost_id = topology_vhost_id(t, command->vhost);
    command->data = buf_slice(&change->data);
    uint32_t group = topology_home_group(t, command->vhost, command->name);
    c->submitted = true;
    p->backend->kafka_group(p->backend->self, c->publisher.channel, group, command);
    return RULE_DONE;
}

static enum rule_result take_reply(struct api_client *c, void *arg, const struct backend_reply *reply,
                                   struct refusal *refusal)
{
    struct consumer_group_change *change = arg;
    (void)c;
    change->error = reply->result.kafka_group.error;
    return reply->reply_code ? rule_refuse_text(refusal, REFUSED_OUTCOME_UNKNOWN, reply->text) : RULE_DONE;
}

void answer_kafka_group_has_members(struct answer *a)
{
    answer_error(a, 409, "conflict", "the consumer group has members; stop its consumers first");
}

bool kafka_group_change(struct request *r, enum kafka_group_op op, const json_t *offsets, struct buf data, struct answer *a)
{
    static const struct api_operation operation = {start_change, take_reply};
    struct consumer_group_change change = {{.op = op, .generation = -1, .name = r->captures[1]}, offsets, .data = data};
    struct refusal refusal;
    bool has_reply = api_session_once(r, r->captures[0], &operation, &change, &refusal);
    buf_close(&change.data);
    if (!has_reply) answer_refusal(a, &refusal);
    else if (change.error == CONSUMER_GROUP_OK) return true;
    else if (change.error == CONSUMER_GROUP_NOT_FOUND || change.error == KAFKA_TRANSACTIONAL_ID_NOT_FOUND)
        answer_not_found(a);
    else if (change.error == CONSUMER_GROUP_NOT_EMPTY || change.error == CONSUMER_GROUP_UNKNOWN_MEMBER)
        answer_kafka_group_has_members(a);
    else answer_bad(a, "the request exceeds a limit of consumer groups (Kafka error %u)", (unsigned)change.error);
    return false;
}

bool kafka_group_commit(struct request *r, const json_t *offsets, struct answer *a)
{
    return kafka_group_change(r, KAFKA_GROUP_OP_COMMIT, offsets, (struct buf){0}, a);
}

void api_kafka_group_delete(struct request *r, struct answer *a)
{
    if (kafka_group_change(r, KAFKA_GROUP_OP_DELETE, NULL, (struct buf){0}, a)) answer_empty(a, 204);
}

static bool is_valid_offset(json_t *entry)
{
    const char *text;
    size_t topic_size, metadata_size = 0;
    json_int_t partition, offset;
    return !json_unpack(entry, "{s:s%, s:I, s:I, s?s%, s?s}", "topic", &text, &topic_size, "partition", &partition,
                        "offset", &offset, "metadata", &text, &metadata_size, "stream", &text) &&
           topic_size && topic_size <= KAFKA_TOPIC_NAME_MAX && partition >= 0 && partition <= INT32_MAX &&
           offset >= 0 && metadata_size <= KAFKA_OFFSET_METADATA_MAX;
}

void api_kafka_offsets_put(struct request *r, struct answer *a)
{
    const json_t *offsets = json_object_get(r->body, "offsets");
    size_t count = json_array_size(offsets), valid = 0;
    while (valid < count && is_valid_offset(json_array_get(offsets, valid))) valid++;
    struct slice name = r->captures[1];
    if (!utf8_is_valid(name) || (name.size && memchr(name.data, 0, name.size)))
        answer_bad(a, "the name of a consumer group must be UTF-8 text without zero bytes");
    else if (!count || count > KAFKA_TOPIC_PARTITIONS_MAX)
        answer_bad(a, "'offsets' must be a list of 1 to %d objects", KAFKA_TOPIC_PARTITIONS_MAX);
    else if (valid < count)
        answer_bad(a,
                   "entry %zu needs a 'topic', a 'partition' and an 'offset' that are not negative, and at most %d "
                   "bytes of 'metadata'",
                   valid + 1, KAFKA_OFFSET_METADATA_MAX);
    else if (kafka_group_commit(r, offsets, a)) answer_empty(a, 204);
}
