#include "node/queue/port/vhost_state.h"

#include "base/u64.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/unacked_budget.h"
#include "router/members.h"

enum {
    WORK_PER_MS = 200, /* So many visited queues and messages delay the next survey by a millisecond. */
    RESERVE_PART = 4,  /* of the allowance for annotations: for queues that have few, and for rejections */
};

static const char annotations_action[] = "the annotations of the outcome modified take too much memory, so their queues "
                                         "deliver less; consume or purge the annotated messages";

static const struct kind {
    enum memory_use use;
    const char *name, *action;
} kinds[STATE_KINDS] = {
    [STATE_HALVES] = {USE_HALVES, "half_messages",
                      "memory is short, so the vhost's new half messages are nacked; commit or roll back the open ones"},
    [STATE_PENDING] = {USE_PENDING, "forwarding",
                       "messages that wait to be forwarded take too much memory, so their sources wait; drain the full "
                       "queues, or add the missing bindings"},
    [STATE_OFFSETS] = {USE_OFFSETS, "consumer_groups",
                       "Kafka consumer groups and transactional IDs take too much memory, so the vhost's new groups "
                       "cannot commit, and its new IDs are refused; delete unused groups, and reuse IDs"},
    [STATE_PRODUCERS] = {USE_PRODUCERS, "producers",
                         "idempotent Kafka producers take too much memory, so new ones are refused; reuse producers"},
    [STATE_ANNOTATIONS] = {USE_ANNOTATIONS, "annotations", annotations_action},
    [STATE_ALL_ANNOTATIONS] = {USE_ALL_ANNOTATIONS, "annotations", annotations_action},
    [STATE_LOOKAHEAD] = {USE_LOOKAHEAD, "lookahead",
                         "message groups, fair keys and selectors take too much memory, so queues with a long backlog look "
                         "no further into it; acknowledge their messages, or lower the prefetch counts"},
    [STATE_INDEXES] = {USE_INDEXES, "backlogs"}, /* quota.c logs it. */
};

struct holder_of_state {
    struct list link;
    struct buf name;
    uint64_t bytes[STATE_KINDS];
    bool is_limited[STATE_KINDS];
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

static void set_limit(struct broker *b, struct holder_of_state *h, unsigned kind, bool is_limited)
{
    if (is_limited == h->is_limited[kind]) return;
    h->is_limited[kind] = is_limited;
    if (kind != STATE_INDEXES) return;
    if (is_limited) quota_hold_for_memory(b, buf_slice(&h->name), h->bytes[kind]);
    else quota_end_hold(b, buf_slice(&h->name));
}

static void remove_holder(struct vhost_states *s, struct broker *b, struct holder_of_state *h)
{
    set_limit(b, h, STATE_INDEXES, false);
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
    *s = (struct vhost_states){0};
}

/* --- The rule --- */

static bool has_kind(const struct broker *b, unsigned kind)
{
    return state_flag(kind) || topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_2;
}

static bool is_exceeded(const struct vhost_states *s, struct broker *b, unsigned kind)
{
    struct memory_account *a = memory_account_of(b);
    bool was_exceeded = s->is_exceeded[kind];
    uint64_t total = memory_account_total(a, kinds[kind].use);
    if (!a->usable_bytes) return false;
    if (!a->held_bytes[kinds[kind].use] || !memory_exceeds(total, a->assured_bytes, was_exceeded) || !has_kind(b, kind))
        return false;
    /* These limits make an application fail or stop, so they are the last step before the alarm. */
    if (kind == STATE_HALVES || kind == STATE_OFFSETS || kind == STATE_INDEXES) return !memory_account_free_bytes(a, b->now_ms);
    uint64_t allowance = memory_account_state_allowance(a, b->now_ms);
    if (kind == STATE_ALL_ANNOTATIONS) allowance += allowance / RESERVE_PART;
    return memory_exceeds(total, allowance, was_exceeded);
}

/* When nothing is free, the holders of a kind divide what is assured to it. */
static void judge_holders(struct vhost_states *s, struct broker *b, unsigned kind)
{
    struct memory_account *a = memory_account_of(b);
    uint64_t holders = 0;
    FOR_HOLDERS(h, s) holders += h->bytes[kind] > 0;
    uint64_t allowance = u64_max(memory_account_free_bytes(a, b->now_ms), a->assured_bytes / u64_max(holders, 1));
    FOR_HOLDERS(h, s)
        set_limit(b, h, kind, memory_exceeds(h->bytes[kind], allowance / b->params.shard_count, h->is_limited[kind]));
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
    h->bytes[survey->kind] += bytes;
    h->kinds_of_group[survey->group] |= 1U << survey->kind;
}

static void count_holders(struct survey *survey, machine_finder *machine_of)
{
    struct broker *b = survey->broker;
    FOR_HOLDERS(h, survey->states) {
        memset(h->bytes, 0, sizeof h->bytes);
        memset(h->kinds_of_group, 0, b->params.group_count);
    }
    for (survey->group = 1; survey->group < b->params.group_count; survey->group++) {
        const struct queue_machine *m = machine_of(b, survey->group);
        if (m) survey->work += queue_machine_count(m);
        for (survey->kind = 0; m && survey->kind < STATE_KINDS; survey->kind++)
            if (survey->states->is_exceeded[survey->kind]) queue_machine_state_owners(m, survey->kind, count, survey);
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

static void survey_holders(struct vhost_states *s, struct broker *b, machine_finder *machine_of)
{
    struct survey survey = {s, b};
    count_holders(&survey, machine_of);
    for (unsigned kind = 0; kind < STATE_KINDS; kind++) judge_holders(s, b, kind);
    write_verdicts(&survey);
    s->survey_at_ms = b->now_ms + (survey.work / WORK_PER_MS);
}

void vhost_states_check(struct vhost_states *s, struct broker *b, machine_finder *machine_of, const uint64_t bytes[STATE_KINDS])
{
    bool has_excess = false;
    for (unsigned kind = 0; kind < STATE_KINDS; kind++) {
        memory_account_charge(memory_account_of(b), kinds[kind].use, bytes[kind]);
        s->is_exceeded[kind] = is_exceeded(s, b, kind);
        has_excess |= s->is_exceeded[kind];
    }
    if (!has_excess) {
        vhost_states_close(s, b);
        return;
    }
    if (!s->verdicts) {
        s->verdicts = mem_zalloc(b->params.group_count * sizeof *s->verdicts);
        list_init(&s->holders);
    }
    if (b->now_ms >= s->survey_at_ms) survey_holders(s, b, machine_of);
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
                            (int)h->name.size, (const char *)h->name.data, (unsigned long long)h->bytes[kind],
                            kinds[kind].action);
    }
}

void vhost_states_list(const struct vhost_states *s, vhost_limit_cb *each, void *arg)
{
    if (!s->verdicts) return;
    FOR_HOLDERS(h, s) {
        for (unsigned kind = 0; kind < STATE_KINDS; kind++) {
            bool is_included = kind == STATE_ANNOTATIONS && h->is_limited[STATE_ALL_ANNOTATIONS];
            if (h->is_limited[kind] && !is_included) each(arg, buf_slice(&h->name), kinds[kind].name, h->bytes[kind]);
        }
    }
}
