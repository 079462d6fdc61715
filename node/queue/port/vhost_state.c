#include "node/queue/port/vhost_state.h"

#include "base/u64.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/unacked_budget.h"
#include "router/members.h"

enum {
    WORK_PER_MS = 200, /* So many visited queues and messages delay the next survey by a millisecond. */
    SHARES_MAX = 32,   /* Every vhost may hold this part of half the reserve. */
    RESERVE_PART = 4,  /* of the allowance for annotations: for queues that have few, and for rejections */
};

static const char annotations_action[] = "the annotations of the outcome modified take too much memory, so their queues "
                                         "deliver less; consume or purge the annotated messages";

static const struct kind {
    const char *name, *action;
} kinds[STATE_KINDS] = {
    [STATE_HALVES] = {"half_messages",
                      "memory is short, so the vhost's new half messages are nacked; commit or roll back the open ones"},
    [STATE_PENDING] = {"forwarding",
                       "messages that wait to be forwarded take too much memory, so their sources wait; drain the full "
                       "queues, or add the missing bindings"},
    [STATE_OFFSETS] = {"consumer_groups",
                       "Kafka consumer groups and transactional IDs take too much memory, so the vhost's new groups "
                       "cannot commit, and its new IDs are refused; delete unused groups, and reuse IDs"},
    [STATE_PRODUCERS] = {"producers",
                         "idempotent Kafka producers take too much memory, so new ones are refused; reuse producers"},
    [STATE_ANNOTATIONS] = {"annotations", annotations_action},
    [STATE_ALL_ANNOTATIONS] = {"annotations", annotations_action},
    [STATE_LOOKAHEAD] = {"lookahead",
                         "message groups, fair keys and selectors take too much memory, so queues with a long backlog look "
                         "no further into it; acknowledge their messages, or lower the prefetch counts"},
    [STATE_INDEXES] = {"backlogs"}, /* quota.c logs it. */
};

struct holder_of_state {
    struct list link;
    struct buf name;
    struct state_measure state;
    bool is_over, is_limited[STATE_KINDS];
    uint8_t kinds_of_group[]; /* a bit for each kind that it has there */
};

#define FOR_HOLDERS(h, s)                                                                                                  \
    for (struct holder_of_state * (h) = holder_at((s)->holders.next); &(h)->link != &(s)->holders; (h) = holder_at((h)->link.next))

static struct holder_of_state *holder_at(const struct list *link)
{
    return LIST_ITEM(link, struct holder_of_state, link);
}

/* Publishers wait on their own nodes, so no Raft group needs to know of a limit on indexes. */
static bool is_limited_in(const struct holder_of_state *h, unsigned kind, uint32_t group)
{
    return kind != STATE_INDEXES && h->is_limited[kind] && (h->kinds_of_group[group] >> kind & 1);
}

/* --- The sum --- */

static uint64_t estimated_bytes(const struct state_measure *m)
{
    uint64_t bytes = 0;
    for (unsigned kind = 0; kind < STATE_KINDS; kind++) bytes += kind == STATE_ALL_ANNOTATIONS ? 0 : m->bytes[kind];
    return u64_max(bytes, m->bytes[STATE_ALL_ANNOTATIONS]);
}

/* Returns what has been allocated for state that has no kind. */
static uint64_t other_bytes(const struct state_measure *m)
{
    return m->counted_bytes - u64_min(m->counted_bytes, estimated_bytes(m));
}

static uint64_t sum_of(const struct state_measure *m)
{
    return estimated_bytes(m) + other_bytes(m);
}

/* Publishes add to all state that has no kind, so it is limited together with the indexes. */
static uint64_t bytes_of_kind(const struct holder_of_state *h, unsigned kind)
{
    return h->state.bytes[kind] + (kind == STATE_INDEXES ? other_bytes(&h->state) : 0);
}

static void set_limit(struct vhost_states *s, struct broker *b, struct holder_of_state *h, unsigned kind, bool is_limited)
{
    if (is_limited == h->is_limited[kind]) return;
    h->is_limited[kind] = is_limited;
    if (kind != STATE_INDEXES) return;
    s->held_count = is_limited ? s->held_count + 1 : s->held_count - 1;
    if (is_limited) quota_hold_for_memory(b, buf_slice(&h->name), bytes_of_kind(h, kind));
    else quota_end_hold(b, buf_slice(&h->name));
}

static void remove_holder(struct vhost_states *s, struct broker *b, struct holder_of_state *h)
{
    set_limit(s, b, h, STATE_INDEXES, false);
    map_str_remove(&s->by_name, buf_slice(&h->name));
    list_remove(&h->link);
    buf_close(&h->name);
    mem_free(h);
}

void vhost_states_close(struct vhost_states *s, struct broker *b)
{
    if (!s->verdicts) return;
    LIST_FOR_SAFE(&s->holders, link) remove_holder(s, b, holder_at(link));
    map_str_close(&s->by_name);
    for (uint32_t group = 0; group < b->params.group_count; group++) buf_close(&s->verdicts[group].owners);
    mem_free(s->verdicts);
    *s = (struct vhost_states){.ignored_bytes = s->ignored_bytes};
}

/* --- The rule --- */

static bool has_kind(const struct broker *b, unsigned kind)
{
    return state_flag(kind) || topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_2;
}

/* The shard's parts of what a vhost may hold. */
struct allowances {
    uint64_t free_bytes, sum_bytes, kind_bytes;
    bool is_far_exceeded;
};

/* Returns whether a vhost that is over its allowance may no longer add to this kind. */
static bool must_limit(const struct holder_of_state *h, unsigned kind, const struct allowances *a)
{
    bool was_limited = h->is_limited[kind];
    if (!memory_exceeds(bytes_of_kind(h, kind), a->kind_bytes, was_limited)) return false;
    switch (kind) {
    case STATE_ALL_ANNOTATIONS:
        return a->is_far_exceeded && memory_exceeds(h->state.bytes[kind], a->sum_bytes, was_limited);
    /* These limits make an application fail or stop, so they come last. Only estimates include the copies in checkpoints. */
    case STATE_INDEXES:
        return !a->free_bytes || memory_exceeds(other_bytes(&h->state), MEMORY_ALLOWANCE_FACTOR * a->free_bytes, was_limited);
    case STATE_HALVES:
    case STATE_OFFSETS:
        return !a->free_bytes;
    default:
        return true;
    }
}

/* Between two surveys, the free memory is current and the sums are not, so limits only begin. Returns whether one has. */
static bool judge_holders(struct vhost_states *s, struct broker *b, bool has_surveyed)
{
    struct memory_account *account = memory_account_of(b);
    uint64_t shards = b->params.shard_count, least = account->assured_bytes / u64_min(u64_max(s->by_name.count, 1), SHARES_MAX);
    uint64_t all = memory_account_state_allowance(account, b->now_ms);
    s->is_far_exceeded = memory_exceeds(memory_account_total(account, USE_STATE), all + (all / RESERVE_PART), s->is_far_exceeded);
    struct allowances a = {memory_account_free_bytes(account, b->now_ms) / shards,
                           memory_account_vhost_allowance(account, least, b->now_ms) / shards, least / shards, s->is_far_exceeded};
    bool has_begun = false;
    FOR_HOLDERS(h, s) {
        h->is_over = memory_exceeds(sum_of(&h->state), a.sum_bytes, h->is_over);
        for (unsigned kind = 0; kind < STATE_KINDS; kind++) {
            bool is_limited = h->is_over && has_kind(b, kind) && must_limit(h, kind, &a);
            has_begun |= is_limited && !h->is_limited[kind];
            if (is_limited || has_surveyed) set_limit(s, b, h, kind, is_limited);
        }
    }
    return has_begun;
}

/* --- The survey --- */

struct survey {
    struct vhost_states *states;
    struct broker *broker;
    uint32_t group;
    unsigned kind;
    uint64_t work;
};

/* Returns NULL for a queue that is being deleted. */
static struct holder_of_state *holder_of(struct survey *survey, struct slice vhost, uint64_t queue)
{
    const struct broker *b = survey->broker;
    const struct queue_record *record = vhost.size ? NULL : topology_queue_by_id(b->params.topology, queue);
    if (!vhost.size && !record) return NULL;
    if (record) vhost = record->vhost;
    struct holder_of_state *h = map_str_get(&survey->states->by_name, vhost);
    if (h) return h;
    h = mem_zalloc(sizeof *h + b->params.group_count);
    buf_set(&h->name, vhost);
    map_str_set(&survey->states->by_name, buf_slice(&h->name), h);
    list_init(&h->link);
    list_append(&survey->states->holders, &h->link);
    return h;
}

static void count(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    struct survey *survey = arg;
    struct holder_of_state *h = bytes ? holder_of(survey, vhost, queue) : NULL;
    survey->work++;
    if (!h) return;
    h->state.bytes[survey->kind] += bytes;
    h->kinds_of_group[survey->group] |= 1U << survey->kind;
}

static void count_allocated(void *arg, struct slice vhost, uint64_t queue, uint64_t bytes)
{
    struct survey *survey = arg;
    struct holder_of_state *h = holder_of(survey, vhost, queue);
    survey->work++;
    if (h) h->state.counted_bytes += bytes;
}

static void count_holders(struct survey *survey, machine_finder *machine_of)
{
    struct vhost_states *s = survey->states;
    struct broker *b = survey->broker;
    FOR_HOLDERS(h, s) {
        h->state = (struct state_measure){0};
        memset(h->kinds_of_group, 0, b->params.group_count);
    }
    for (survey->group = 1; survey->group < b->params.group_count; survey->group++) {
        const struct queue_machine *m = machine_of(b, survey->group);
        if (!m) continue;
        survey->work += queue_machine_count(m);
        queue_machine_counted_owners(m, count_allocated, survey);
        for (survey->kind = 0; survey->kind < STATE_KINDS; survey->kind++)
            if (queue_machine_state_bytes(m, survey->kind)) queue_machine_state_owners(m, survey->kind, count, survey);
    }
    LIST_FOR_SAFE(&s->holders, link) {
        struct holder_of_state *h = holder_at(link);
        h->state.counted_bytes -= u64_min(h->state.counted_bytes, s->ignored_bytes);
        if (!sum_of(&h->state)) remove_holder(s, b, h);
    }
}

/* Returns whether the verdict also has to name queues. It names the vhost for every kind, so that the log can compare. */
static bool name_vhosts(struct vhost_states *s, uint32_t group)
{
    struct state_verdict *verdict = &s->verdicts[group];
    bool names_queues = false;
    verdict->flags = 0;
    buf_clear(&verdict->owners);
    FOR_HOLDERS(h, s) {
        for (unsigned kind = 0; kind < STATE_KINDS; kind++) {
            if (!is_limited_in(h, kind, group)) continue;
            buf_put_varint(&verdict->owners, state_key_of_vhost(kind, buf_slice(&h->name)));
            names_queues |= verdict->owners.size && kind >= STATE_PRODUCERS;
        }
    }
    return names_queues;
}

static void write_verdicts(struct survey *survey)
{
    struct vhost_states *s = survey->states;
    const struct broker *b = survey->broker;
    const struct queue_record *record;
    bool names_queues = false;
    for (uint32_t group = 1; group < b->params.group_count; group++) names_queues |= name_vhosts(s, group);
    for (uint64_t cursor = 0; names_queues && (record = topology_next_queue(b->params.topology, &cursor)); survey->work++) {
        const struct holder_of_state *h = record->group < b->params.group_count ? map_str_get(&s->by_name, record->vhost) : NULL;
        for (unsigned kind = STATE_PRODUCERS; h && kind < STATE_KINDS; kind++)
            if (is_limited_in(h, kind, record->group))
                buf_put_varint(&s->verdicts[record->group].owners, state_key_of_queue(kind, record->id));
    }
}

/* --- The turn --- */

void vhost_states_check(struct vhost_states *s, struct broker *b, machine_finder *machine_of, struct state_measure total)
{
    struct memory_account *a = memory_account_of(b);
    total.counted_bytes -= u64_min(total.counted_bytes, s->ignored_bytes);
    memory_account_charge(a, USE_STATE, sum_of(&total));
    memory_account_charge(a, USE_PRODUCERS, total.bytes[STATE_PRODUCERS]);
    uint64_t bytes = memory_account_total(a, USE_STATE);
    bool was_exceeded = s->verdicts != NULL;
    if (!a->usable_bytes || !a->held_bytes[USE_STATE] || !memory_exceeds(bytes, a->assured_bytes, was_exceeded) ||
        !memory_exceeds(bytes, memory_account_state_allowance(a, b->now_ms), was_exceeded)) {
        vhost_states_close(s, b);
        return;
    }
    if (!was_exceeded) {
        s->verdicts = mem_zalloc(b->params.group_count * sizeof *s->verdicts);
        list_init(&s->holders);
    }
    struct survey survey = {s, b};
    bool is_due = b->now_ms >= s->survey_at_ms;
    if (is_due) count_holders(&survey, machine_of);
    if (judge_holders(s, b, is_due) || is_due) write_verdicts(&survey);
    if (is_due) s->survey_at_ms = b->now_ms + (survey.work / WORK_PER_MS);
}

static bool names_owner(const struct state_verdict *verdict, uint64_t key)
{
    for (struct reader r = reader_of(buf_slice(&verdict->owners)); reader_left(&r);)
        if (reader_varint(&r) == key) return true;
    return false;
}

void vhost_states_log(const struct vhost_states *s, struct broker *b, uint32_t group, const struct state_verdict *earlier)
{
    if (!s->verdicts) return;
    FOR_HOLDERS(h, s) {
        for (unsigned kind = 0; kind < STATE_KINDS; kind++)
            if (is_limited_in(h, kind, group) && !(earlier->flags & state_flag(kind)) &&
                !names_owner(earlier, state_key_of_vhost(kind, buf_slice(&h->name))))
                broker_note(b, 1, "node %s_limited group=%u vhost=\"%.*s\" bytes=%llu action=\"%s\"", kinds[kind].name, group,
                            (int)h->name.size, (const char *)h->name.data, (unsigned long long)h->state.bytes[kind],
                            kinds[kind].action);
    }
}

void vhost_states_list(const struct vhost_states *s, vhost_limit_cb *each, void *arg)
{
    if (!s->verdicts) return;
    FOR_HOLDERS(h, s) {
        for (unsigned kind = 0; kind < STATE_KINDS; kind++) {
            bool is_included = kind == STATE_ANNOTATIONS && h->is_limited[STATE_ALL_ANNOTATIONS];
            if (h->is_limited[kind] && !is_included) each(arg, buf_slice(&h->name), kinds[kind].name, bytes_of_kind(h, kind));
        }
    }
}
