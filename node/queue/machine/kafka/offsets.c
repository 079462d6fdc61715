/* A group's committed offsets. */
#include "node/formats/kafka/assignment.h"
#include "node/queue/machine/kafka/kafka.h"
#include "node/queue/machine/kafka/ownership.h"
#include "node/queue/machine/strict_limit.h"

enum { KEY_MAX = 1 + KAFKA_GROUP_NAME_MAX + sizeof(uint32_t) };

static struct slice key_of(uint8_t *space, const struct kafka_group_offset *value)
{
    uint32_t partition = __builtin_bswap32(value->partition);
    CHECK(value->topic.size <= KAFKA_GROUP_NAME_MAX);
    space[0] = (uint8_t)value->topic.size;
    if (value->topic.size) memcpy(space + 1, value->topic.data, value->topic.size);
    memcpy(space + 1 + value->topic.size, &partition, sizeof partition);
    return slice_of(space, 1 + value->topic.size + sizeof partition);
}

struct kafka_offset *kafka_offset_find(const struct kafka_group *g, const struct kafka_group_offset *value)
{
    uint8_t space[KEY_MAX];
    return (struct kafka_offset *)sorted_set_find(&g->offsets, key_of(space, value));
}

int64_t kafka_offset_bytes(const struct kafka_group_offset *value)
{
    return (int64_t)(KAFKA_OFFSET_OVERHEAD + value->topic.size + value->metadata.size);
}

void kafka_offset_store(struct queue_machine *m, struct kafka_group *g, const struct kafka_group_offset *value)
{
    struct kafka_offset *offset = kafka_offset_find(g, value);
    CHECK(value->stream);
    if (offset && offset->value.stream == value->stream && slice_equal(offset->value.metadata, value->metadata)) {
        offset->value.offset = value->offset;
        offset->value.history = value->history;
        return;
    }
    if (offset) kafka_offset_destroy(m, g, offset);
    offset = mem_alloc(sizeof *offset + 1 + value->topic.size + sizeof(uint32_t) + value->metadata.size);
    uint8_t *space = (uint8_t *)(offset + 1);
    *offset = (struct kafka_offset){key_of(space, value), *value};
    offset->value.topic.data = space + 1;
    offset->value.metadata.data = space + offset->key.size;
    if (value->metadata.size) memcpy(space + offset->key.size, value->metadata.data, value->metadata.size);
    sorted_set_add(&g->offsets, &offset->key);
    kafka_group_account(g, KAFKA_OF_OFFSETS, kafka_offset_bytes(value));
    uint64_t *count = map_u64_get(&m->kafka->streams, value->stream);
    if (!count) map_u64_set(&m->kafka->streams, value->stream, count = mem_zalloc(sizeof *count));
    ++*count;
}

struct sorted_cursor kafka_offset_destroy(struct queue_machine *m, struct kafka_group *g, struct kafka_offset *offset)
{
    struct sorted_cursor next = kafka_set_remove(&g->offsets, offset->key);
    uint64_t *count = map_u64_get(&m->kafka->streams, offset->value.stream);
    CHECK(count);
    if (!--*count) mem_free(map_u64_remove(&m->kafka->streams, offset->value.stream));
    kafka_group_account(g, KAFKA_OF_OFFSETS, -kafka_offset_bytes(&offset->value));
    mem_free(offset);
    return next;
}

static uint64_t memory_of(const struct kafka_vhost *v)
{
    uint64_t bytes = v->bytes[KAFKA_OF_OFFSETS] + v->bytes[KAFKA_OF_TRANSACTIONS];
    return (bytes * KAFKA_OFFSET_COPIES) + ((uint64_t)v->group_count * KAFKA_GROUP_OVERHEAD);
}

uint64_t kafka_offsets_bytes(const struct queue_machine *m)
{
    uint64_t bytes = 0;
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) bytes += memory_of(v);
    return bytes;
}

void kafka_offsets_list_owners(const struct queue_machine *m, usage_cb *each, void *arg)
{
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) each(arg, v->name, 0, memory_of(v));
}

/* --- Committing and fetching --- */

/* A member commits what it has processed before it joins again, so that must work while the group is preparing. */
static enum consumer_group_error check_committer(const struct kafka_call *call)
{
    struct kafka_member *member;
    if (call->command->generation < 0 && (!call->group || !call->group->member_count)) return CONSUMER_GROUP_OK;
    if (!call->group) return CONSUMER_GROUP_STALE_GENERATION;
    enum consumer_group_error error = kafka_member_authenticate(call, &member);
    return !error && call->group->state == KAFKA_STATE_COMPLETING ? CONSUMER_GROUP_REBALANCING : error;
}

/* Shrinking offsets do not count, because a command could name one of them many times. */
static int64_t growth_of(const struct kafka_group *g, struct slice offsets)
{
    struct kafka_group_offset value;
    int64_t sum = 0;
    for (struct reader r = reader_of(offsets); kafka_group_offset_next(&r, &value);) {
        const struct kafka_offset *old = kafka_offset_find(g, &value);
        int64_t growth = kafka_offset_bytes(&value) - (old ? kafka_offset_bytes(&old->value) : 0);
        if (growth > 0) sum += growth;
    }
    return sum;
}

void kafka_offset_inherit_history(const struct kafka_group *g, struct kafka_group_offset *value)
{
    if (!(value->history & KAFKA_HISTORY_INHERITS)) return;
    const struct kafka_offset *old = kafka_offset_find(g, value);
    bool inherits = old && old->value.stream == value->stream && !(old->value.history & KAFKA_HISTORY_PROMOTED);
    value->history = inherits ? old->value.history : 0;
}

/* A leak shows as new groups. A group that has offsets belongs to a working application, and must be able to continue. */
static bool lacks_memory(const struct kafka_call *call)
{
    if (call->group && call->group->bytes[KAFKA_OF_OFFSETS]) return false;
    return queue_machine_limits_vhost(call->machine, STATE_OFFSETS, call->command->vhost);
}

int kafka_offsets_admit(struct kafka_call *call, struct slice offsets, struct buf *text)
{
    const struct command_kafka_group *c = call->command;
    if (lacks_memory(call)) {
        buf_put_u8(text, true);
        return CONSUMER_GROUP_OFFSETS_FULL;
    }
    if (!call->group) call->group = kafka_group_create(call->machine, c->vhost, c->vhost_id, c->name);
    bool fits = call->group && kafka_group_fits(call->group, KAFKA_OF_OFFSETS, growth_of(call->group, offsets));
    if (fits && machine_has(call->machine, SINCE_LASTING_OFFSETS)) call->group->retention_minutes = c->retention_minutes;
    return fits ? CONSUMER_GROUP_OK : CONSUMER_GROUP_OFFSETS_FULL;
}

int kafka_op_commit(struct kafka_call *call, struct buf *text)
{
    struct slice offsets = call->command->data;
    struct kafka_group_offset value;
    int error = (int)check_committer(call);
    if (!error && offsets.size) error = kafka_offsets_admit(call, offsets, text);
    if (error || !offsets.size) return error;
    call->group->used_ms = call->machine->now_ms;
    for (struct reader r = reader_of(offsets); kafka_group_offset_next(&r, &value);) {
        if (kafka_offset_is_obsolete(call->group, &value)) continue; /* as if it had come just before the deletion */
        kafka_offset_inherit_history(call->group, &value);
        kafka_offset_store(call->machine, call->group, &value);
        kafka_pending_supersede(call->machine, call->group, value.stream, UINT64_MAX);
    }
    return CONSUMER_GROUP_OK;
}

static void put_fetched(struct buf *text, const struct kafka_group *g, struct kafka_group_offset value, uint64_t stream)
{
    if (kafka_offset_is_pending(g, stream)) value.history |= KAFKA_HISTORY_UNSTABLE;
    kafka_group_offset_put(text, &value);
}

int kafka_op_fetch(struct kafka_call *call, struct buf *text)
{
    const struct kafka_group *g = call->group;
    struct kafka_group_offset wanted;
    if (!g) return CONSUMER_GROUP_OK;
    if (!call->command->data.size) {
        KAFKA_FOR(kafka_offset, offset, &g->offsets) put_fetched(text, g, offset->value, offset->value.stream);
        return CONSUMER_GROUP_OK;
    }
    for (struct reader r = reader_of(call->command->data); kafka_group_offset_next(&r, &wanted);) {
        const struct kafka_offset *offset = kafka_offset_find(g, &wanted);
        wanted.offset = -1;
        if (offset || kafka_offset_is_pending(g, wanted.stream))
            put_fetched(text, g, offset ? offset->value : wanted, wanted.stream);
        if (text->size <= KAFKA_GROUP_BYTES_MAX) continue;
        buf_clear(text); /* The command repeats partitions. */
        return CONSUMER_GROUP_INVALID;
    }
    return CONSUMER_GROUP_OK;
}

/* --- Deleting --- */

/* Returns false if a subscription is malformed. */
static bool collect_subscriptions(const struct kafka_group *g, struct map_str *topics)
{
    KAFKA_FOR(kafka_member, member, &g->members) {
        struct kafka_subscription s = kafka_subscription_open(kafka_member_preference(member).metadata);
        while (kafka_subscription_next(&s))
            if (s.topic.size) map_str_set(topics, s.topic, member);
        if (s.rest.failed) return false;
    }
    return true;
}

int kafka_op_delete_offsets(struct kafka_call *call, struct buf *text)
{
    struct kafka_group *g = call->group;
    struct kafka_group_offset wanted;
    struct map_str topics = {0};
    if (!g) return CONSUMER_GROUP_NOT_FOUND;
    if (g->member_count && !slice_is(g->protocol_type, "consumer")) return CONSUMER_GROUP_NOT_EMPTY;
    map_str_guard(&topics);
    bool knows_topics = collect_subscriptions(g, &topics);
    for (struct reader r = reader_of(call->command->data); kafka_group_offset_next(&r, &wanted);) {
        bool is_subscribed = !knows_topics || map_str_get(&topics, wanted.topic);
        struct kafka_offset *offset = is_subscribed ? NULL : kafka_offset_find(g, &wanted);
        if (offset) kafka_offset_destroy(call->machine, g, offset);
        buf_put_u8(text, is_subscribed ? CONSUMER_GROUP_SUBSCRIBED : CONSUMER_GROUP_OK);
    }
    map_str_close(&topics);
    return CONSUMER_GROUP_OK;
}

static void forget_in_group(struct queue_machine *m, struct kafka_group *g, const struct map_u64 *deleted)
{
    KAFKA_FOR(kafka_offset, offset, &g->offsets) {
        if (map_u64_get(deleted, offset->value.stream)) offset_at = kafka_offset_destroy(m, g, offset);
    }
    kafka_group_wake(m, g, kafka_group_expires_ms(g));
}

void kafka_offsets_forget_streams(struct queue_machine *m, struct slice ids)
{
    struct map_u64 deleted = {0};
    for (struct reader r = reader_of(ids); reader_left(&r);) map_u64_set(&deleted, reader_le64(&r), m);
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        KAFKA_FOR(kafka_group, g, &v->groups) forget_in_group(m, g, &deleted);
    }
    map_u64_close(&deleted);
}
