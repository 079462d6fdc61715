/* A shard only copies bytes. The much slower conversion to JSON runs on the calling thread. */
#include "node/http/api/kafka_survey.h"

#include "base/map.h"
#include "node/formats/json/json_amqp.h"
#include "node/formats/kafka/assignment.h"
#include "node/http/api/queue_json.h"
#include "node/http/api/streams.h"
#include "node/http/state/log_lags.h"
#include "node/http/state/log_readers.h"
#include "node/http/state/shards.h"
#include "node/queue/leader/leader.h"
#include "node/queue/machine/kafka_groups.h"
#include "router/kafka_topic.h"

enum { ASSIGNED_PARTITIONS_MAX = 100000 /* that are shown of one group */ };

/* Each item of the copy belongs to the last item of a kind before it. */
enum copied { COPIED_RAFT_GROUP, COPIED_GROUP, COPIED_MEMBER, COPIED_OFFSET, COPIED_UNCOMMITTED };

/* Until kafka_survey_complete(), a group lists its places with a lag: a stream, an offset, the index of its row or -1,
 * and true if the offset is not a committed one. */
#define PLACES "places"

enum { ANSWER_BYTES = 128 << 10 }; /* Beyond so many copied bytes, the other Raft groups wait for the next round. */

struct survey {
    const json_t *vhosts;
    struct slice name, topic;
    bool has_details;
    const json_t *done;              /* See leaders_each(). NULL: all Raft groups are wanted at once. */
    const struct topology *topology; /* only during a call on a shard */
    struct buf copy, stream_ids;
    struct log_uses streams;
    json_t *group;  /* that is being described */
    json_t *owners; /* its member IDs, by owner_key() */
    size_t assigned;
    struct buf key;
};

/* --- on the shards --- */

static bool reads_topic(const struct survey *v, const struct kafka_group *group, const struct kafka_group_stat *stat)
{
    struct kafka_group_member member;
    struct kafka_group_offset offset;
    size_t assigned = 0;
    for (struct sorted_cursor at = {0}; kafka_group_next_offset(group, &at, &offset);)
        if (slice_equal(offset.topic, v->topic) && topology_queue_by_id(v->topology, offset.stream)) return true;
    if (!slice_is(stat->summary.protocol_type, "consumer")) return false;
    for (struct sorted_cursor at = {0}; kafka_group_next_member(group, &at, &member);) {
        struct kafka_assignment a = kafka_assignment_open(member.assignment);
        while (assigned++ < ASSIGNED_PARTITIONS_MAX && kafka_assignment_next(&a))
            if (slice_equal(a.topic, v->topic)) return true;
    }
    return false;
}

static void copy_offset(struct survey *v, enum copied kind, const struct kafka_group_offset *offset,
                        const struct queue_record *stream)
{
    buf_put_u8(&v->copy, kind);
    kafka_group_offset_put(&v->copy, offset);
    buf_put_counted(&v->copy, stream->name);
    buf_put_varint(&v->stream_ids, stream->id);
}

/* An assigned partition without a commit counts from its start, or a member that is stuck on its first record would show no
 * lag. That is an upper bound: a Fetch names no group, so a member that began at the end looks the same.
 * `copied` has the streams that the group has listed already. */
static void copy_uncommitted(struct survey *v, const struct kafka_group *group, struct slice vhost, struct map_u64 *copied)
{
    struct kafka_group_member member;
    size_t assigned = 0;
    for (struct sorted_cursor at = {0}; kafka_group_next_member(group, &at, &member);) {
        struct kafka_assignment a = kafka_assignment_open(member.assignment);
        while (assigned++ < ASSIGNED_PARTITIONS_MAX && kafka_assignment_next(&a)) {
            const struct queue_record *stream = kafka_topic_partition(v->topology, vhost, a.topic, (int32_t)a.partition);
            if (!stream || map_u64_get(copied, stream->id)) continue;
            map_u64_set(copied, stream->id, v);
            copy_offset(v, COPIED_UNCOMMITTED, &(struct kafka_group_offset){a.topic, a.partition, stream->id}, stream);
        }
    }
}

static void copy_group(void *arg, const struct kafka_group *group, const struct kafka_group_stat *stat)
{
    struct survey *v = arg;
    struct kafka_group_member member;
    struct kafka_group_offset offset;
    struct map_u64 copied = {0};
    if (v->name.data && !slice_equal(v->name, stat->summary.name)) return;
    if (v->vhosts && !json_object_getn(v->vhosts, (const char *)stat->vhost.data, stat->vhost.size)) return;
    if (stat->vhost_id != topology_vhost_id(v->topology, stat->vhost)) return;
    if (v->topic.size && !reads_topic(v, group, stat)) return;
    buf_put_u8(&v->copy, COPIED_GROUP);
    kafka_group_summary_put(&v->copy, &stat->summary);
    buf_put_counted(&v->copy, stat->vhost);
    buf_put_varint(&v->copy, (uint32_t)stat->generation);
    buf_put_varint(&v->copy, stat->member_count);
    for (struct sorted_cursor at = {0}; v->has_details && kafka_group_next_member(group, &at, &member);) {
        member.metadata = (struct slice){0};
        buf_put_u8(&v->copy, COPIED_MEMBER);
        kafka_group_member_put(&v->copy, &member);
    }
    for (struct sorted_cursor at = {0}; kafka_group_next_offset(group, &at, &offset);) {
        const struct queue_record *stream = topology_queue_by_id(v->topology, offset.stream);
        if (!stream || offset.offset < 0) continue;
        if (!v->has_details) offset.metadata = (struct slice){0};
        if (stat->member_count) map_u64_set(&copied, stream->id, v);
        copy_offset(v, COPIED_OFFSET, &offset, stream);
    }
    if (slice_is(stat->summary.protocol_type, "consumer")) copy_uncommitted(v, group, stat->vhost, &copied);
    map_u64_close(&copied);
}

static void copy_groups(struct shard *s, void *arg)
{
    struct survey *v = arg;
    const struct node_settings *settings = shard_settings(s);
    v->topology = broker_topology(shard_broker(s));
    for (uint32_t group = shard_id(s); group < settings->placement.group_count; group += settings->shard_count) {
        const struct host *h = group ? host_of_led_group(shard_broker(s), group) : NULL;
        if (!h) continue;
        if (v->done && (v->copy.size >= ANSWER_BYTES || !json_is_false(json_array_get(v->done, group)))) continue;
        buf_put_u8(&v->copy, COPIED_RAFT_GROUP);
        buf_put_varint(&v->copy, group);
        queue_machine_visit_kafka_groups(host_queues(h), copy_group, v);
    }
}

/* --- the lag --- */

/* Moves `lag`. A sum with an unknown part is unknown. */
static void add_lag(json_t *sums, const char *key, json_t *lag)
{
    const json_t *sum = json_object_get(sums, key);
    bool is_known = !json_is_null(sum) && !json_is_null(lag);
    json_put(sums, key, is_known ? json_integer(json_integer_value(sum) + json_integer_value(lag)) : json_null());
    json_decref(lag);
}

/* `end` is UINT64_MAX if it is unknown. `row` may be NULL. */
static void put_lag(json_t *group, json_t *row, struct slice topic, uint64_t offset, uint64_t end, const json_t *unreadable)
{
    json_t *lag = end == UINT64_MAX ? json_null() : json_number(log_lag(unreadable, offset, end));
    json_t *key = json_key(topic);
    if (row) json_put(row, "end_offset", end == UINT64_MAX ? json_null() : json_number(end));
    if (row) json_put(row, "lag", json_incref(lag));
    add_lag(json_object_get(group, "topics"), json_string_value(key), json_incref(lag));
    add_lag(group, "lag", lag);
    json_decref(key);
}

/* --- on the leader's node --- */

static void describe_group(struct survey *v, struct reader *r, const char *node)
{
    struct kafka_group_summary summary;
    CHECK(kafka_group_summary_next(r, &summary));
    json_t *o = json_pack("{s:o, s:o}", "vhost", json_slice(reader_counted(r)), "name", json_slice(summary.name));
    json_put(o, "state", json_string(kafka_group_state_name(summary.state)));
    json_put(o, "type", json_string(kafka_group_type_name(&summary)));
    json_put(o, "protocol_type", json_slice(summary.protocol_type));
    json_put(o, "protocol", json_slice(summary.protocol));
    json_put(o, "generation", json_number(reader_varint(r)));
    json_put(o, "member_count", json_number(reader_varint(r)));
    json_object_update_new(o, json_pack("{s:s, s:i, s:{}, s:[]}", "node", node, "lag", 0, "topics", "offsets"));
    if (v->has_details) json_put(o, "members", json_array());
    json_object_clear(v->owners);
    v->assigned = 0;
    v->group = o;
}

static const char *owner_key(struct survey *v, struct slice topic, uint32_t partition)
{
    buf_clear(&v->key);
    buf_printf(&v->key, "%u %.*s", partition, (int)topic.size, (const char *)topic.data);
    buf_put_u8(&v->key, 0);
    return (const char *)v->key.data;
}

static json_t *partition_json(struct slice topic, uint32_t partition)
{
    return json_pack("{s:o, s:o}", "topic", json_slice(topic), "partition", json_number(partition));
}

static bool read_assignment(struct survey *v, struct slice bytes, json_t *member_id, json_t *partitions)
{
    struct kafka_assignment a = kafka_assignment_open(bytes);
    size_t count = 0;
    while (kafka_assignment_next(&a)) count++;
    if (a.rest.failed || (v->assigned += count) > ASSIGNED_PARTITIONS_MAX) return false;
    for (a = kafka_assignment_open(bytes); kafka_assignment_next(&a);) {
        json_array_append_new(partitions, partition_json(a.topic, a.partition));
        json_object_set_nocheck(v->owners, owner_key(v, a.topic, a.partition), member_id);
    }
    return true;
}

static void describe_member(struct survey *v, struct reader *r)
{
    struct kafka_group_member member;
    CHECK(kafka_group_member_next(r, &member));
    json_t *id = json_slice(member.id), *partitions = json_array(), *o = json_pack("{s:o}", "member_id", id);
    bool is_consumer = slice_is(slice_json(json_object_get(v->group, "protocol_type")), "consumer");
    json_put(o, "instance_id", member.instance.size ? json_slice(member.instance) : json_null());
    json_put(o, "client_id", json_slice(member.client_id));
    if (member.host.size && member.host.data[0] == '/') /* Kafka writes addresses as Java does. */
        member.host = slice_of(member.host.data + 1, member.host.size - 1);
    json_put(o, "host", json_slice(member.host));
    json_put(o, "assignment", partitions);
    if (member.assignment.size && !(is_consumer && read_assignment(v, member.assignment, id, partitions)))
        json_put(o, "assignment", json_null());
    json_array_append_new(json_object_get(v->group, "members"), o);
}

static void add_place(struct survey *v, uint64_t stream, uint64_t offset, bool has_row, bool is_committed)
{
    json_int_t row = has_row ? (json_int_t)json_array_size(json_object_get(v->group, "offsets")) - 1 : -1;
    json_array_append_new(json_object_get(v->group, PLACES),
                          json_pack("[o, o, I, b]", json_number(stream), json_number(offset), row, !is_committed));
}

/* Without details, an offset gets a row only if its lag remains to be found. Such a row has a LOG_ID. */
static void describe_offset(struct survey *v, struct reader *r, bool is_committed)
{
    struct kafka_group_offset offset;
    CHECK(kafka_group_offset_next(r, &offset));
    struct slice stream = reader_counted(r);
    const struct log_use *use = log_use_of(&v->streams, offset.stream);
    uint64_t end = use->end;
    json_t *row = NULL;
    if (v->has_details || end == UINT64_MAX) {
        row = partition_json(offset.topic, offset.partition);
        json_put(row, "offset", is_committed ? json_integer(offset.offset) : json_null());
        json_array_append_new(json_object_get(v->group, "offsets"), row);
    }
    if (v->has_details) {
        json_t *owner = json_object_get(v->owners, owner_key(v, offset.topic, offset.partition));
        json_put(row, "stream", json_slice(stream));
        json_put(row, "metadata", json_slice(offset.metadata));
        json_put(row, "member_id", owner ? json_incref(owner) : json_null());
    }
    if (row) json_put(row, "lag_seconds", json_real(0));
    if (!json_object_get(v->group, PLACES)) json_put(v->group, PLACES, json_array());
    if (end == UINT64_MAX || log_lag(use->unreadable, (uint64_t)offset.offset, end))
        add_place(v, offset.stream, (uint64_t)offset.offset, row != NULL, is_committed);
    if (end == UINT64_MAX) json_put(row, LOG_ID, json_number(offset.stream));
    else put_lag(v->group, row, offset.topic, (uint64_t)offset.offset, end, use->unreadable);
}

json_t *kafka_survey_here(struct http *h, const json_t *task)
{
    struct survey v = {json_object_get(task, "vhosts"), slice_json(json_object_get(task, "name")),
                       json_text(task, "topic"), json_is_true(json_object_get(task, "details")),
                       json_object_get(task, "done"), .owners = json_object()};
    json_t *replies = json_array(), *items = NULL;
    each_shard(h, copy_groups, &v);
    for (struct reader r = reader_of(buf_slice(&v.stream_ids)); reader_left(&r);)
        log_use_of(&v.streams, reader_varint(&r));
    log_uses_find_ends(&v.streams, h);
    for (struct reader r = reader_of(buf_slice(&v.copy)); r.at && reader_left(&r);) {
        enum copied kind = reader_u8(&r);
        switch (kind) {
        case COPIED_RAFT_GROUP:
            items = json_array();
            json_array_append_new(replies, json_pack("{s:i, s:o}", "group", (int)reader_varint(&r), "items", items));
            break;
        case COPIED_GROUP:
            describe_group(&v, &r, node_settings(h->params.node)->name);
            json_array_append_new(items, v.group);
            break;
        case COPIED_MEMBER:
            describe_member(&v, &r);
            break;
        case COPIED_OFFSET:
        case COPIED_UNCOMMITTED:
            describe_offset(&v, &r, kind == COPIED_OFFSET);
            break;
        }
    }
    log_uses_close(&v.streams);
    json_decref(v.owners);
    buf_close(&v.key);
    buf_close(&v.stream_ids);
    buf_close(&v.copy);
    return replies;
}

/* --- on the node that has the request --- */

static uint64_t number_at(const json_t *place, size_t index)
{
    return (uint64_t)json_integer_value(json_array_get(place, index));
}

/* One unknown value makes the highest unknown. */
static void raise_seconds(json_t *group, const char *key, json_t *seconds)
{
    const json_t *highest = json_object_get(group, key);
    if (json_is_null(seconds) || (!json_is_null(highest) && json_number_value(seconds) > json_number_value(highest)))
        json_object_set(group, key, seconds);
}

/* A group is as far behind as its slowest partition. It lists no places if it has neither a commit nor an assigned
 * partition. Nor does a leader of an older release. */
static void put_lag_seconds(json_t *group, const json_t *lags)
{
    const json_t *places = json_object_get(group, PLACES);
    json_put(group, "lag_seconds", places ? json_real(0) : json_null());
    json_object_set(group, "committed_lag_seconds", json_object_get(group, "lag_seconds"));
    json_put(group, "lag_is_upper_bound", json_false());
    for (size_t i = 0; i < json_array_size(places); i++) {
        const json_t *place = json_array_get(places, i);
        json_t *row = json_array_get(json_object_get(group, "offsets"), number_at(place, 2));
        if (json_is_integer(json_object_get(row, "lag")) && !json_get_u64(row, "lag")) continue;
        json_t *seconds = log_lags_get(lags, number_at(place, 0), number_at(place, 1));
        if (row) json_object_set(row, "lag_seconds", seconds);
        raise_seconds(group, "lag_seconds", seconds);
        if (json_is_true(json_array_get(place, 3))) json_put(group, "lag_is_upper_bound", json_true());
        else raise_seconds(group, "committed_lag_seconds", seconds);
        json_decref(seconds);
    }
    json_object_del(group, PLACES);
}

static void complete_group(json_t *group, const json_t *ends, const json_t *lags)
{
    const json_t *rows = json_object_get(group, "offsets");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        if (!json_object_get(row, LOG_ID)) continue;
        const json_t *unreadable, *end = log_end_take(ends, row, &unreadable);
        put_lag(group, row, slice_json(json_object_get(row, "topic")),
                (uint64_t)json_integer_value(json_object_get(row, "offset")),
                end ? (uint64_t)json_integer_value(end) : UINT64_MAX, unreadable);
    }
    put_lag_seconds(group, lags);
    if (!json_object_get(group, "members")) json_object_del(group, "offsets");
}

void kafka_survey_complete(struct http *h, json_t *groups)
{
    json_t *rows = json_array(), *lags = json_object();
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *places = json_object_get(json_array_get(groups, i), PLACES);
        json_array_extend(rows, json_object_get(json_array_get(groups, i), "offsets"));
        for (size_t at = 0; at < json_array_size(places); at++)
            log_lags_want(lags, number_at(json_array_get(places, at), 0), number_at(json_array_get(places, at), 1));
    }
    json_t *ends = log_ends_find(h, rows);
    log_lags_find(h, lags);
    for (size_t i = 0; i < json_array_size(groups); i++) complete_group(json_array_get(groups, i), ends, lags);
    json_decref(lags);
    json_decref(ends);
    json_decref(rows);
}
