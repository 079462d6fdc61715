#include "node/queue/machine/kafka_group_command.h"

#include "node/queue/machine/kafka_transaction_command.h"
#include "router/kafka_topic.h"

enum { STATE_IS_INCREMENTAL = 0x80 };

static struct slice read_at_most(struct reader *r, size_t max)
{
    struct slice bytes = reader_counted(r);
    if (bytes.size > max) reader_fail(r);
    return bytes;
}

void command_kafka_group_put(struct buf *b, const struct command_kafka_group *c)
{
    buf_put_u8(b, c->op);
    buf_put_u8(b, c->flags);
    buf_put_le32(b, (uint32_t)c->generation);
    buf_put_le32(b, c->session_timeout_ms);
    buf_put_le32(b, c->rebalance_timeout_ms);
    buf_put_le32(b, c->initial_delay_ms);
    buf_put_varint(b, c->vhost_id);
    kafka_group_pair_put(b, c->vhost, c->name);
    kafka_group_pair_put(b, c->member, c->instance);
    kafka_group_pair_put(b, c->client_id, c->host);
    kafka_group_pair_put(b, c->protocol_type, c->data);
    if (c->retention_minutes) buf_put_le32(b, c->retention_minutes);
}

void command_kafka_group_encode(struct chunk_writer *w, const struct command_kafka_group *c)
{
    struct buf payload = {0};
    command_kafka_group_put(&payload, c);
    chunk_writer_begin_command(w, 0, COMMAND_KAFKA_GROUP, payload.size);
    buf_put_slice(&w->bytes, buf_slice(&payload));
    buf_close(&payload);
}

static bool has_valid_arguments(const struct command_kafka_group *c)
{
    struct reader r = reader_of(c->data);
    struct slice key, value;
    if (c->op >= KAFKA_GROUP_OP_INIT_PRODUCER && c->op < KAFKA_GROUP_OPS)
        return kafka_transaction_step_decode(c->op, c->data, &(struct kafka_transaction_step){0});
    switch (c->op) {
    case KAFKA_GROUP_OP_JOIN:
        for (unsigned count = 1; kafka_group_pair_next(&r, &key, &value); count++)
            if (count > KAFKA_GROUP_PROTOCOLS_MAX || key.size > KAFKA_GROUP_NAME_MAX) return false;
        return !r.failed && c->member.size && c->session_timeout_ms && c->rebalance_timeout_ms;
    case KAFKA_GROUP_OP_HEARTBEAT:
        return !c->data.size || (c->member.size && c->session_timeout_ms && (c->generation || c->rebalance_timeout_ms));
    case KAFKA_GROUP_OP_SYNC:
    case KAFKA_GROUP_OP_LEAVE:
        while (kafka_group_pair_next(&r, &key, &value)) continue;
        return !r.failed;
    case KAFKA_GROUP_OP_COMMIT:
    case KAFKA_GROUP_OP_DELETE_OFFSETS:
    case KAFKA_GROUP_OP_FETCH:
        for (struct kafka_group_offset offset; kafka_group_offset_next(&r, &offset);)
            if (c->op == KAFKA_GROUP_OP_COMMIT && !offset.stream) return false;
        return !r.failed;
    case KAFKA_GROUP_OP_FORGET_STREAMS:
        return c->data.size % sizeof(uint64_t) == 0;
    default:
        return c->op && c->op < KAFKA_GROUP_OPS && !c->data.size;
    }
}

bool command_kafka_group_decode(struct slice payload, struct command_kafka_group *c)
{
    struct reader r = reader_of(payload);
    c->op = reader_u8(&r);
    c->flags = reader_u8(&r);
    c->generation = (int32_t)reader_le32(&r);
    c->session_timeout_ms = reader_le32(&r);
    c->rebalance_timeout_ms = reader_le32(&r);
    c->initial_delay_ms = reader_le32(&r);
    c->vhost_id = reader_varint(&r);
    c->vhost = read_at_most(&r, UINT8_MAX);
    c->name = read_at_most(&r, KAFKA_GROUP_NAME_MAX);
    c->member = read_at_most(&r, INT16_MAX);
    c->instance = read_at_most(&r, INT16_MAX);
    c->client_id = read_at_most(&r, INT16_MAX);
    c->host = read_at_most(&r, INT16_MAX);
    c->protocol_type = read_at_most(&r, KAFKA_GROUP_NAME_MAX);
    c->data = read_at_most(&r, KAFKA_GROUP_DATA_MAX);
    c->retention_minutes = reader_left(&r) ? reader_le32(&r) : 0;
    return !r.failed && !reader_left(&r) && has_valid_arguments(c);
}

void kafka_group_pair_put(struct buf *b, struct slice key, struct slice value)
{
    buf_put_counted(b, key);
    buf_put_counted(b, value);
}

bool kafka_group_pair_next(struct reader *r, struct slice *key, struct slice *value)
{
    if (!reader_left(r)) return false;
    *key = reader_counted(r);
    *value = reader_counted(r);
    return !r->failed;
}

void kafka_group_offset_put(struct buf *b, const struct kafka_group_offset *offset)
{
    buf_put_counted(b, offset->topic);
    buf_put_varint(b, offset->partition);
    buf_put_varint(b, offset->stream);
    buf_put_varint(b, (uint64_t)offset->offset);
    buf_put_counted(b, offset->metadata);
    buf_put_varint(b, offset->history);
}

bool kafka_group_offset_next(struct reader *r, struct kafka_group_offset *offset)
{
    if (!reader_left(r)) return false;
    offset->topic = read_at_most(r, KAFKA_GROUP_NAME_MAX);
    offset->partition = (uint32_t)reader_varint(r);
    offset->stream = reader_varint(r);
    offset->offset = (int64_t)reader_varint(r);
    offset->metadata = read_at_most(r, KAFKA_OFFSET_METADATA_MAX);
    offset->history = reader_varint(r);
    return !r->failed;
}

void kafka_group_member_put(struct buf *b, const struct kafka_group_member *member)
{
    kafka_group_pair_put(b, member->id, member->instance);
    kafka_group_pair_put(b, member->client_id, member->host);
    kafka_group_pair_put(b, member->metadata, member->assignment);
}

bool kafka_group_member_next(struct reader *r, struct kafka_group_member *member)
{
    if (!kafka_group_pair_next(r, &member->id, &member->instance)) return false;
    member->client_id = reader_counted(r);
    member->host = reader_counted(r);
    member->metadata = reader_counted(r);
    member->assignment = reader_counted(r);
    return !r->failed;
}

void kafka_group_summary_put(struct buf *b, const struct kafka_group_summary *summary)
{
    buf_put_counted(b, summary->name);
    kafka_group_pair_put(b, summary->protocol_type, summary->protocol);
    buf_put_u8(b, summary->state | (summary->is_incremental ? STATE_IS_INCREMENTAL : 0));
}

bool kafka_group_summary_next(struct reader *r, struct kafka_group_summary *summary)
{
    if (!reader_left(r)) return false;
    summary->name = read_at_most(r, KAFKA_GROUP_NAME_MAX);
    summary->protocol_type = read_at_most(r, KAFKA_GROUP_NAME_MAX);
    summary->protocol = read_at_most(r, KAFKA_GROUP_NAME_MAX);
    uint8_t state = reader_u8(r);
    summary->state = state & ~STATE_IS_INCREMENTAL;
    summary->is_incremental = state & STATE_IS_INCREMENTAL;
    if (summary->state > (summary->is_incremental ? KAFKA_STATE_RECONCILING : KAFKA_STATE_STABLE)) reader_fail(r);
    return !r->failed;
}

void kafka_consumer_heartbeat_put(struct buf *b, const struct kafka_consumer_heartbeat *h)
{
    buf_put_varint(b, h->topology_index);
    buf_put_counted(b, h->owned);
    kafka_group_pair_put(b, h->request, h->assignor);
    kafka_group_pair_put(b, h->classic_topics, h->topics);
}

bool kafka_consumer_heartbeat_decode(struct slice data, struct kafka_consumer_heartbeat *h)
{
    struct reader r = reader_of(data);
    h->topology_index = reader_varint(&r);
    h->owned = reader_counted(&r);
    h->request = reader_counted(&r);
    h->assignor = read_at_most(&r, KAFKA_GROUP_NAME_MAX);
    h->classic_topics = reader_counted(&r);
    h->topics = reader_counted(&r);
    struct reader topics = reader_of(h->topics);
    for (struct kafka_resolved_topic topic; kafka_resolved_topic_next(&topics, &topic);) continue;
    return !r.failed && !reader_left(&r) && !topics.failed;
}

void kafka_resolved_topic_put(struct buf *b, const struct kafka_resolved_topic *topic)
{
    buf_put_counted(b, topic->name);
    buf_put_varint(b, topic->stream);
    buf_put_varint(b, topic->partitions);
    buf_put_u8(b, topic->is_subscribed);
    buf_put_varint(b, topic->last_stream);
}

bool kafka_resolved_topic_next(struct reader *r, struct kafka_resolved_topic *topic)
{
    if (!reader_left(r)) return false;
    topic->name = read_at_most(r, KAFKA_GROUP_NAME_MAX);
    topic->stream = reader_varint(r);
    topic->partitions = (uint32_t)reader_varint(r);
    topic->is_subscribed = reader_u8(r);
    topic->last_stream = reader_varint(r);
    if (!topic->name.size || topic->partitions > KAFKA_TOPIC_PARTITIONS_MAX) reader_fail(r);
    return !r->failed;
}

void kafka_member_details_put(struct buf *b, const struct kafka_member_details *details)
{
    buf_put_varint(b, (uint32_t)details->epoch);
    kafka_group_pair_put(b, details->request, details->target);
}

bool kafka_member_details_next(struct reader *r, struct kafka_member_details *details)
{
    details->epoch = (int32_t)reader_varint(r);
    return kafka_group_pair_next(r, &details->request, &details->target);
}

const char *kafka_group_state_name(uint8_t state)
{
    static const char *const names[] = {"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Reconciling"};
    CHECK(state <= KAFKA_STATE_RECONCILING);
    return names[state];
}
