/* Encodes, restores and checks the groups (docs/internals/formats/kafka-groups.md). */
#include "node/queue/machine/kafka/ownership.h"
#include "router/kafka_topic.h"

enum { ITEM_END, ITEM_MEMBER, ITEM_OFFSET, ITEM_RETENTION, ITEM_TOPIC };
enum { MEMBER_KNOWS_ID = 1, MEMBER_LEADS = 2, MEMBER_HAS_EPOCH = 4, MEMBER_IS_AWAY = 8, MEMBER_AWAITS_SYNC = 16 };
enum { ITEM_WORK_NS = 100 };

static void encode_member(const struct kafka_group *g, const struct kafka_member *member, struct buf *b,
                          struct fiber *f)
{
    struct kafka_group_member fields = kafka_member_fields(member);
    buf_put_u8(b, ITEM_MEMBER);
    kafka_group_member_put(b, &fields);
    buf_put_varint(b, (member->knows_id ? MEMBER_KNOWS_ID : 0) | (member == g->leader ? MEMBER_LEADS : 0) |
                          (member->epoch ? MEMBER_HAS_EPOCH : 0) | (member->is_away ? MEMBER_IS_AWAY : 0) |
                          (member->awaits_sync ? MEMBER_AWAITS_SYNC : 0));
    buf_put_varint(b, member->session_timeout_ms);
    buf_put_varint(b, member->rebalance_timeout_ms);
    buf_put_varint(b, member->expires_ms);
    buf_put_varint(b, member->waiting.port);
    buf_put_varint(b, member->waiting.number);
    if (member->epoch) {
        buf_put_varint(b, (uint32_t)member->epoch);
        buf_put_varint(b, (uint32_t)member->first_epoch);
        buf_put_varint(b, member->topology_index);
        buf_put_varint(b, member->revoke_by_ms);
        buf_put_counted(b, member->request);
    }
    fiber_worked(f, (uint64_t)kafka_member_bytes(fields));
}

static void encode_topic(const struct kafka_assigned_topic *topic, struct buf *b, struct fiber *f)
{
    buf_put_u8(b, ITEM_TOPIC);
    kafka_resolved_topic_put(b, &(struct kafka_resolved_topic){topic->name, topic->stream, topic->count, false, topic->last_stream});
    buf_put_varint(b, topic->present);
    for (const struct kafka_partition *p = topic->partitions; p < topic->partitions + topic->count; p++) {
        buf_put_varint(b, p->owner ? p->owner->rank + 1 : 0);
        buf_put_varint(b, p->target ? p->target->rank + 1 : 0);
        buf_put_varint(b, (uint32_t)p->since);
        buf_put_u8(b, p->is_revoked);
    }
    fiber_worked(f, (uint64_t)topic->count * ITEM_WORK_NS);
}

static void encode_group(const struct queue_machine *m, const struct kafka_group *g, struct buf *b, struct fiber *f)
{
    buf_put_counted(b, g->vhost->name);
    buf_put_varint(b, g->vhost->id);
    kafka_group_summary_put(
        b, &(struct kafka_group_summary){g->name, g->protocol_type, g->protocol, g->state, g->is_incremental});
    buf_put_varint(b, (uint32_t)g->generation);
    buf_put_varint(b, g->used_ms);
    buf_put_varint(b, g->deadline_ms);
    buf_put_varint(b, g->delayed_ms);
    buf_put_varint(b, g->due_ms);
    KAFKA_FOR(kafka_member, member, &g->members) encode_member(g, member, b, f);
    KAFKA_FOR(kafka_member, member, &g->invited) encode_member(g, member, b, f);
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) encode_topic(topic, b, f);
    KAFKA_FOR(kafka_offset, offset, &g->offsets) {
        buf_put_u8(b, ITEM_OFFSET);
        kafka_group_offset_put(b, &offset->value);
        fiber_worked(f, ITEM_WORK_NS);
    }
    if (g->retention_minutes && machine_has(m, SINCE_LASTING_OFFSETS)) {
        buf_put_u8(b, ITEM_RETENTION);
        buf_put_le32(b, g->retention_minutes);
    }
    buf_put_u8(b, ITEM_END);
    fiber_worked(f, ITEM_WORK_NS);
}

void kafka_state_encode(const struct queue_machine *m, struct buf *b, struct fiber *f)
{
    buf_put_varint(b, m->kafka->group_count);
    KAFKA_FOR(kafka_vhost, v, &m->kafka->vhosts) {
        KAFKA_FOR(kafka_group, g, &v->groups) encode_group(m, g, b, f);
    }
}

/* --- Restoring --- */

/* `ranked` collects pointers to the members, to which the topics refer. */
static bool restore_member(struct kafka_group *g, struct buf *ranked, struct reader *r)
{
    struct kafka_group_member fields;
    if (!kafka_group_member_next(r, &fields) || sorted_set_find(&g->members, fields.id) ||
        sorted_set_find(&g->invited, fields.id) || sorted_set_find(&g->instances, fields.instance))
        return false;
    struct kafka_member *member = kafka_member_create(g, &fields);
    uint64_t flags = reader_varint(r);
    member->knows_id = flags & MEMBER_KNOWS_ID;
    if (flags & MEMBER_LEADS) g->leader = member;
    member->session_timeout_ms = (uint32_t)reader_varint(r);
    member->rebalance_timeout_ms = (uint32_t)reader_varint(r);
    member->expires_ms = reader_varint(r);
    member->waiting.port = reader_varint(r);
    member->waiting.number = reader_varint(r);
    g->waiting_count += member->waiting.port != 0;
    member->is_away = flags & MEMBER_IS_AWAY;
    member->awaits_sync = flags & MEMBER_AWAITS_SYNC;
    if (flags & MEMBER_HAS_EPOCH) {
        member->epoch = (int32_t)reader_varint(r);
        member->first_epoch = (int32_t)reader_varint(r);
        member->topology_index = reader_varint(r);
        member->revoke_by_ms = reader_varint(r);
        kafka_member_set(g, &member->request, reader_counted(r));
    }
    if (fields.metadata.size) buf_put(ranked, (const void *)&member, sizeof(struct kafka_member *));
    if (!fields.metadata.size && (flags || fields.instance.size || member->waiting.port)) return false;
    return member->session_timeout_ms && member->rebalance_timeout_ms;
}

static struct kafka_member *read_ranked(const struct buf *ranked, struct reader *r)
{
    uint64_t rank = reader_varint(r);
    if (rank > ranked->size / sizeof(struct kafka_member *)) reader_fail(r);
    return rank && !r->failed ? ((struct kafka_member **)ranked->data)[rank - 1] : NULL;
}

static bool restore_topic(struct kafka_group *g, const struct buf *ranked, struct reader *r)
{
    struct kafka_resolved_topic stored;
    if (!kafka_resolved_topic_next(r, &stored) || kafka_topic_of(g, stored.name) || !kafka_topic_update(g, &stored))
        return false;
    struct kafka_assigned_topic *topic = kafka_topic_of(g, stored.name);
    topic->present = (uint32_t)reader_varint(r);
    for (struct kafka_partition *p = topic->partitions; p < topic->partitions + topic->count; p++) {
        p->owner = read_ranked(ranked, r);
        p->target = read_ranked(ranked, r);
        p->since = (int32_t)reader_varint(r);
        p->is_revoked = reader_u8(r);
    }
    return !r->failed && topic->present <= topic->count;
}

static bool restore_item(struct queue_machine *m, struct kafka_group *g, uint8_t kind, struct buf *ranked, struct reader *r)
{
    struct kafka_group_offset offset;
    if (kind == ITEM_MEMBER) return restore_member(g, ranked, r);
    if (kind == ITEM_TOPIC && g->is_incremental) return restore_topic(g, ranked, r);
    if (kind == ITEM_RETENTION && machine_has(m, SINCE_LASTING_OFFSETS)) {
        g->retention_minutes = reader_le32(r);
        return g->retention_minutes;
    }
    if (kind != ITEM_OFFSET || !kafka_group_offset_next(r, &offset) || !offset.stream) return false;
    kafka_offset_store(m, g, &offset);
    return true;
}

static bool restore_group(struct queue_machine *m, struct reader *r)
{
    struct kafka_group_summary summary;
    struct slice vhost = manifest_read_name(r);
    uint64_t vhost_id = reader_varint(r);
    if (!kafka_group_summary_next(r, &summary)) return false;
    const struct kafka_vhost *v = kafka_vhost_find(m, vhost, vhost_id);
    if (v && sorted_set_find(&v->groups, summary.name)) return false;
    struct kafka_group *g = kafka_group_create(m, vhost, vhost_id, summary.name);
    if (!g) return false;
    kafka_text_set(&g->protocol_type, summary.protocol_type);
    kafka_text_set(&g->protocol, summary.protocol);
    g->state = summary.state;
    g->is_incremental = summary.is_incremental;
    g->generation = (int32_t)reader_varint(r);
    g->used_ms = reader_varint(r);
    g->deadline_ms = reader_varint(r);
    g->delayed_ms = reader_varint(r);
    kafka_group_set_timer(m, g, reader_varint(r));
    struct buf ranked = {0};
    uint8_t kind;
    while ((kind = reader_u8(r)) != ITEM_END && restore_item(m, g, kind, &ranked, r)) continue;
    buf_close(&ranked);
    if (g->is_incremental && g->member_count) kafka_group_derive(g);
    return kind == ITEM_END && g->generation >= 0;
}

void kafka_state_restore(struct queue_machine *m, struct reader *r)
{
    CHECK(!m->kafka->group_count);
    for (uint64_t count = reader_varint(r); count && !r->failed; count--)
        if (!restore_group(m, r)) reader_fail(r);
}

/* --- Checking --- */

static bool has_right_counts(const struct kafka_group *g)
{
    int64_t member_bytes = 0, offset_bytes = 0;
    uint32_t members = 0, waiting = 0;
    KAFKA_FOR(kafka_member, member, &g->members) {
        members++;
        waiting += member->waiting.port != 0;
        member_bytes += kafka_member_bytes(kafka_member_fields(member));
        member_bytes += (int64_t)(member->request.size + member->target.size);
    }
    KAFKA_FOR(kafka_assigned_topic, topic, &g->topics) member_bytes += kafka_topic_bytes(topic->name, topic->count);
    KAFKA_FOR(kafka_member, member, &g->invited) member_bytes += kafka_member_bytes(kafka_member_fields(member));
    KAFKA_FOR(kafka_offset, offset, &g->offsets) offset_bytes += kafka_offset_bytes(&offset->value);
    return members == g->member_count && waiting == g->waiting_count &&
           (uint64_t)member_bytes == g->bytes[KAFKA_OF_MEMBERS] && (uint64_t)offset_bytes == g->bytes[KAFKA_OF_OFFSETS];
}

static const char *find_ownership_fault(const struct kafka_group *g)
{
    bool has_own_member = false;
    KAFKA_FOR(kafka_member, member, &g->members) {
        has_own_member |= member->request.size != 0;
        if (member->epoch <= 0) return "a member has no epoch";
    }
    KAFKA_FOR_PARTITIONS(topic, p, g) {
        if (p->is_revoked && !p->owner) return "a partition is revoked from nobody";
        if (g->state == KAFKA_STATE_STABLE && p->owner != p->target) return "it is stable while a partition moves";
    }
    return g->state >= KAFKA_STATE_STABLE && has_own_member ? NULL : "it does not need the consumer protocol";
}

static const char *find_fault(const struct kafka_group *g)
{
    const struct kafka_member *any = (struct kafka_member *)sorted_set_last(&g->members);
    bool is_rebalancing = g->state == KAFKA_STATE_PREPARING || g->state == KAFKA_STATE_COMPLETING;
    if (!has_right_counts(g)) return "its counts are wrong";
    if ((g->state == KAFKA_STATE_EMPTY) != !any) return "its state does not match its members";
    if (is_rebalancing != (g->deadline_ms != 0)) return "its state does not match its deadline";
    if (g->delayed_ms && g->state != KAFKA_STATE_PREPARING) return "it is delayed without a rebalance";
    if (!is_rebalancing && g->waiting_count) return "a member waits without a rebalance";
    if (g->due_ms > kafka_group_next_deadline_ms(g)) return "its timer is late";
    if (any && g->is_incremental) return find_ownership_fault(g);
    if (sorted_set_last(&g->topics)) return "it assigns topics without the consumer protocol";
    if (any && !kafka_group_supports_any(g, any->protocols, NULL)) return "its members have no common protocol";
    if (g->state < KAFKA_STATE_COMPLETING) return NULL;
    if (!g->leader || g->leader->waiting.port) return "it has no leader that can assign partitions";
    return kafka_group_supports(g, g->protocol, NULL) ? NULL : "a member does not support its protocol";
}

bool kafka_state_check(struct queue_machine *m, struct err *err)
{
    for (size_t i = 0; i < m->kafka->group_count; i++) {
        const char *fault = find_fault(m->kafka->timers[i]);
        if (!fault) continue;
        err_set(err, ERR_CORRUPT, "Kafka consumer group: %s", fault);
        return false;
    }
    return true;
}
