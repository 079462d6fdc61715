/* Describes groups to clients and operators. */
#include "node/queue/machine/kafka/private.h"

/* Like Kafka, it names a protocol only when the members have their assignments. */
static struct kafka_group_summary summary_of(const struct kafka_group *g)
{
    struct slice protocol = g->state >= KAFKA_STATE_STABLE ? g->protocol : (struct slice){0};
    return (struct kafka_group_summary){g->name, g->protocol_type, protocol, g->state, g->is_incremental};
}

void queue_machine_visit_kafka_groups(const struct queue_machine *m, kafka_group_visitor *visit, void *arg)
{
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        KAFKA_FOR(kafka_group, g, &v->groups)
            visit(arg, g, &(struct kafka_group_stat){v->name, v->id, summary_of(g), g->generation, g->member_count});
    }
}

bool kafka_group_next_member(const struct kafka_group *g, struct sorted_cursor *cursor,
                             struct kafka_group_member *member)
{
    const struct kafka_member *next = (struct kafka_member *)sorted_set_next(&g->members, cursor);
    if (!next) return false;
    *member = kafka_member_fields(next);
    member->metadata = (struct slice){0};
    if (g->is_incremental) member->metadata = kafka_member_preference(next).metadata;
    else if (g->state == KAFKA_STATE_STABLE) CHECK(kafka_member_supports(next, g->protocol, &member->metadata));
    return true;
}

bool kafka_group_next_offset(const struct kafka_group *g, struct sorted_cursor *cursor,
                             struct kafka_group_offset *offset)
{
    const struct kafka_offset *next = (struct kafka_offset *)sorted_set_next(&g->offsets, cursor);
    if (next) *offset = next->value;
    return next;
}

uint64_t queue_machine_kafka_member_bytes(const struct queue_machine *m)
{
    uint64_t bytes = 0;
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) bytes += v->bytes[KAFKA_OF_MEMBERS];
    return bytes;
}

uint64_t queue_machine_fork_id(const struct queue_machine *m)
{
    return m->fork.id;
}

uint64_t queue_machine_next_kafka_stream(const struct queue_machine *m, size_t *cursor)
{
    uint64_t stream;
    return map_u64_next(&m->kafka->streams, cursor, &stream) ? stream : 0;
}

static void put_details(struct kafka_call *call, struct buf *text)
{
    struct buf list = {0};
    KAFKA_FOR(kafka_member, m, &call->group->members)
        kafka_member_details_put(&list, &(struct kafka_member_details){m->epoch, m->request, m->target});
    buf_put_counted(text, buf_slice(&list));
    buf_close(&list);
    call->epoch = call->group->generation;
}

int kafka_op_describe(struct kafka_call *call, struct buf *text)
{
    bool has_details = call->command->flags & KAFKA_DESCRIBE_DETAILS;
    if (!call->group || (has_details && !call->group->is_incremental)) return CONSUMER_GROUP_NOT_FOUND;
    struct kafka_group_summary summary = summary_of(call->group);
    struct kafka_group_member member;
    kafka_group_summary_put(text, &summary);
    if (has_details) put_details(call, text);
    for (struct sorted_cursor at = {0}; kafka_group_next_member(call->group, &at, &member);)
        kafka_group_member_put(text, &member);
    return CONSUMER_GROUP_OK;
}

int kafka_op_list(struct kafka_call *call, struct buf *text)
{
    const struct kafka_vhost *v = kafka_vhost_find(call->machine, call->command->vhost, call->command->vhost_id);
    if (!v) return CONSUMER_GROUP_OK;
    KAFKA_FOR(kafka_group, g, &v->groups) {
        struct kafka_group_summary summary = summary_of(g);
        kafka_group_summary_put(text, &summary);
    }
    return CONSUMER_GROUP_OK;
}
