#include "node/protocols/kafka/session/read_plan.h"

#include "base/map.h"
#include "base/u64.h"
#include "node/protocols/kafka/session/topic_id.h"

enum { LOOKUPS_PER_STEP = 256, REPEATS_MAX = 256 /* of partitions that a request has named already */ };

static size_t arrived_count(const struct read_plan *plan)
{
    return plan->arrived.size / sizeof(struct stream_result);
}

static const struct stream_result *arrived_at(const struct read_plan *plan, size_t i)
{
    return (const struct stream_result *)plan->arrived.data + i;
}

static void destroy(void *state)
{
    struct read_plan *plan = state;
    for (size_t i = plan->next_result; i < arrived_count(plan); i++) blob_unref(arrived_at(plan, i)->range.blob);
    for (uint32_t i = 0; i < plan->count; i++) {
        blob_unref(plan->partitions[i].range);
        buf_close(&plan->partitions[i].copy);
    }
    buf_close(&plan->arrived);
    mem_free(plan->groups);
}

void *read_plan_create(struct kafka_session *s, struct kafka_request *r, size_t size, uint32_t partitions,
                       int8_t isolation_level)
{
    struct read_plan *plan = kafka_arena_alloc(&r->arena, 1, size);
    plan->session = s;
    plan->reads_committed = isolation_level;
    plan->arena = &r->arena;
    plan->partitions = kafka_arena_alloc(&r->arena, partitions, sizeof *plan->partitions);
    r->state = plan;
    r->destroy_state = destroy;
    return plan;
}

/* A leader looks at every waiting item after each append, so a vhost must not have many more items than streams. */
static void refuse_repeats(struct read_plan *plan)
{
    struct map_u64 seen = {0};
    unsigned repeats = 0;
    if (plan->count <= REPEATS_MAX) return;
    for (struct read_partition *p = plan->partitions; p < plan->partitions + plan->count; p++) {
        if (p->error) continue;
        if (!map_u64_get(&seen, p->stream)) map_u64_set(&seen, p->stream, p);
        else if (++repeats > REPEATS_MAX) p->error = KAFKA_INVALID_REQUEST;
    }
    map_u64_close(&seen);
}

/* The topic may be replaced while a rule waits, so each attempt looks the ID up again. */
static enum rule_result name_topic(struct read_plan *plan, struct read_partition *p)
{
    struct slice name;
    enum rule_result result = kafka_topic_id_resolve(plan->session, p->topic_id, &name);
    if (result == RULE_REFUSED)
        p->error = plan->session->refresh_failed ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_UNKNOWN_TOPIC_ID;
    if (result != RULE_DONE) return result;
    bool is_repeated = p > plan->partitions && slice_equal(p[-1].topic, name);
    p->topic = is_repeated ? p[-1].topic : kafka_arena_copy(plan->arena, name);
    return RULE_DONE;
}

enum kafka_progress read_plan_resolve(struct read_plan *plan, enum kafka_use use)
{
    for (unsigned n = 0; plan->resolved < plan->count; plan->resolved++) {
        struct read_partition *p = &plan->partitions[plan->resolved];
        const struct queue_record *stream = NULL;
        if (n++ == LOOKUPS_PER_STEP) return KAFKA_AGAIN;
        enum rule_result result = p->topic_id ? name_topic(plan, p) : RULE_DONE;
        if (result == RULE_DONE)
            result = kafka_find_partition(plan->session, p->topic, p->index, use, &stream, &p->error);
        if (result == RULE_WAIT) return kafka_wait_for_rule(plan->session);
        if (result != RULE_DONE) continue;
        p->stream = stream->id;
        p->group = stream->group;
        if (p->group >= plan->group_count) plan->group_count = p->group + 1;
    }
    if (plan->groups || !plan->group_count) return KAFKA_DONE;
    refuse_repeats(plan);
    plan->groups = mem_zalloc(plan->group_count * sizeof *plan->groups);
    return KAFKA_DONE;
}

/* --- Queries --- */

bool read_plan_may_ask(const struct read_plan *plan, const struct read_partition *p)
{
    return !p->error && (!plan->groups[p->group].asked || plan->groups[p->group].asked == STREAM_QUERY_WATCH);
}

void read_plan_add(struct read_plan *plan, const struct read_partition *p, uint32_t bytes)
{
    struct stream_query_item item = {.id = (uint32_t)(p - plan->partitions),
                                     .bytes = bytes,
                                     .stream = p->stream,
                                     .offset = p->offset,
                                     .ms = p->timestamp > 0 ? (uint64_t)p->timestamp : 0};
    buf_put(&plan->groups[p->group].items, &item, sizeof item);
}

/* A stream that its leader lacks is either deleted or about to be created. */
static int16_t error_of(const struct read_plan *plan, const struct read_partition *p, uint8_t status)
{
    if (status == STREAM_UNREADABLE) return KAFKA_STORAGE_ERROR;
    bool exists = topology_queue_by_id(access_topology(&plan->session->principal), p->stream);
    return exists ? KAFKA_NOT_LEADER_OR_FOLLOWER : KAFKA_UNKNOWN_TOPIC_OR_PARTITION;
}

/* All ends only advance, so the highest values that any replica has reported are the best. */
static void note_ends(const struct read_plan *plan, struct read_partition *p, const struct stream_result *result,
                      uint8_t kind)
{
    if (result->first > p->first) p->first = result->first;
    if (result->next > p->next) p->next = result->next;
    p->stable = u64_max(u64_max(p->stable, p->first), result->next - result->unstable);
    p->end = plan->reads_committed ? p->stable : p->next;
    p->has_ends = true;
    p->is_current |= kind == STREAM_QUERY_CURRENT_ENDS;
    /* A consumer that has read records which a fork has lost waits at the end. The next record will be above its position. */
    if (kind == STREAM_QUERY_CURRENT_ENDS && p->offset > p->next && result->reached == p->next) p->offset = p->next;
}

static void on_results(void *arg, uint32_t group, const struct stream_result *results, size_t count)
{
    struct read_plan *plan = arg;
    uint8_t kind = plan->groups[group].asked;
    plan->groups[group].asked = 0;
    for (const struct stream_result *result = results; result < results + count; result++) {
        if (result->id >= plan->count) continue;
        if (result->status == STREAM_FOUND) note_ends(plan, &plan->partitions[result->id], result, kind);
        if (result->status == STREAM_FOUND && kind != STREAM_QUERY_READ && kind != STREAM_QUERY_FIND_TIME) continue;
        if (result->range.blob) blob_ref(result->range.blob);
        plan->groups[group].has_ranges |= result->range.blob != NULL;
        buf_put(&plan->arrived, result, sizeof *result);
    }
    plan->has_results = true;
    kafka_wake(plan->session);
}

static void send_query(struct kafka_session *s, const struct stream_query *query)
{
    if (kafka_is_open(s)) s->backend->query_streams(s->backend->self, kafka_channel(s, KAFKA_FAMILY_FETCH, 0), query);
}

bool read_plan_ask(struct read_plan *plan, enum stream_query_kind kind, uint32_t bytes)
{
    uint64_t all_items = 0;
    for (uint32_t i = 0; i < plan->group_count; i++) all_items += plan->groups[i].items.size;
    if (!all_items) return false;
    for (uint32_t i = 0; i < plan->group_count; i++) {
        struct read_group *g = &plan->groups[i];
        if (!g->items.size) continue;
        struct stream_query query = {.group = i,
                                     .kind = kind,
                                     .bytes = (uint32_t)((uint64_t)bytes * g->items.size / all_items),
                                     .items = (const struct stream_query_item *)g->items.data,
                                     .count = g->items.size / sizeof *query.items,
                                     .done = on_results,
                                     .arg = plan,
                                     .reads_uncommitted = !plan->reads_committed,
                                     .is_consumer = kind == STREAM_QUERY_ENDS}; /* Every Fetch begins with that. */
        g->asked = kind;
        g->asked_ms = plan->session->conn.now_ms;
        send_query(plan->session, &query);
        buf_close(&g->items);
    }
    return true;
}

bool read_plan_is_led(const struct read_plan *plan, uint32_t group)
{
    const struct backend *backend = plan->session->backend;
    return !backend->led || backend->led(backend->self, group);
}

uint64_t read_plan_awaited_until_ms(const struct read_plan *plan, uint32_t ends_timeout_ms)
{
    uint64_t until_ms = 0;
    for (uint32_t i = 0; i < plan->group_count; i++) {
        const struct read_group *g = &plan->groups[i];
        if (!g->asked || g->asked == STREAM_QUERY_WATCH || !read_plan_is_led(plan, i)) continue;
        uint32_t timeout_ms = g->asked == STREAM_QUERY_ENDS ? ends_timeout_ms : READ_TIMEOUT_MS;
        if (g->asked_ms + timeout_ms > until_ms) until_ms = g->asked_ms + timeout_ms;
    }
    return until_ms > plan->session->conn.now_ms ? until_ms : 0;
}

void read_plan_cancel(struct read_plan *plan)
{
    for (uint32_t i = 0; i < plan->group_count; i++) {
        struct read_group *g = &plan->groups[i];
        struct stream_query query = {.group = i, .sent_bytes = g->sent_bytes, .sent_offsets = g->sent_offsets};
        if (g->asked || g->has_ranges) send_query(plan->session, &query);
        g->asked = 0;
    }
}

/* --- Ranges --- */

static bool next_batch_of(struct read_plan *plan, struct read_partition *p, const struct stream_result *result,
                          struct run_line *batch)
{
    if (p->error || p->is_finished) return false;
    uint8_t status = result->status;
    if (result->range.blob && !plan->next_batch && !run_piece_open(result->range, &plan->piece))
        status = STREAM_UNREADABLE;
    if (status != STREAM_FOUND) {
        p->error = error_of(plan, p, status);
    } else if (result->range.blob && plan->next_batch < plan->piece.lines) {
        *batch = run_piece_line(&plan->piece, plan->next_batch++);
        return true;
    } else if (result->reached > p->offset) {
        p->offset = result->reached;
    }
    return false;
}

struct read_partition *read_plan_next_batch(struct read_plan *plan, struct run_line *batch)
{
    for (; plan->next_result < arrived_count(plan); plan->next_result++, plan->next_batch = 0) {
        const struct stream_result *result = arrived_at(plan, plan->next_result);
        if (next_batch_of(plan, &plan->partitions[result->id], result, batch)) return &plan->partitions[result->id];
        blob_unref(result->range.blob);
    }
    buf_clear(&plan->arrived);
    plan->next_result = 0;
    return NULL;
}
