#include "node/queue/port/unacked_budget.h"

#include "base/memory_budget.h"
#include "node/queue/machine/lookahead_limit.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/window.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/site.h"

enum {
    CHECK_INTERVAL_MS = 10,
    RETRIES_PER_UNACKED = 2,  /* No port or channel keeps a record of a delayed retry. */
    RELIEF_PART = 4,          /* The limits end when this part of the budget is free again. */
    UNACKED_PER_HALF = 4,     /* A half message takes twice the memory, and all of them get half as much. */
    CHECKPOINT_BYTES = 100,   /* that the next checkpoint needs for each unacknowledged message */
    SHORTAGE_MS = 1000,       /* The strict limits last at least this long. */
    FAR_FACTOR = 4,           /* times the whole node's share; see struct state_share */
    RESERVE_PART = 4,         /* of the annotations' share: for queues that have few, and for rejections */
    LOG_AGAIN_MS = 10000,
    WATERMARK_MIN = 64 << 20, /* An operator sets a lower one to block publishers, and consumers must continue. */
};

struct limiting_port {
    uint64_t id;      /* 0: there is none */
    uint32_t request; /* its last argument of command_unacked_limit_encode() */
};

void unacked_budget_close(struct unacked_budget *budget)
{
    mem_free(budget->ports);
}

void unacked_budget_set_watermark(struct broker *b, uint64_t watermark)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    if (watermark && watermark < WATERMARK_MIN) return;
    budget->producers.bytes_max = memory_budget_bytes(watermark, MEMORY_PRODUCERS, b->params.shard_count);
    budget->pending.bytes_max = memory_budget_bytes(watermark, MEMORY_PENDING, b->params.shard_count);
    budget->lookahead.bytes_max = memory_budget_bytes(watermark, MEMORY_LOOKAHEAD, b->params.shard_count);
    budget->annotations.bytes_max = memory_budget_bytes(watermark, MEMORY_ANNOTATIONS, b->params.shard_count);
    budget->all_annotations.bytes_max = budget->annotations.bytes_max + (budget->annotations.bytes_max / RESERVE_PART);
}

static void log_omitted_annotations(struct broker *b, uint32_t group)
{
    broker_note(b, 1,
                "node annotations_limited group=%u action=\"the annotations of the outcome modified exceed their "
                "share of memory, so new ones are omitted; consume or purge the annotated messages\"",
                group);
}

bool unacked_budget_admits_annotations(const struct broker_connection *c, uint32_t group)
{
    struct broker *b = c->broker;
    struct unacked_budget *budget = unacked_budget_of(b);
    uint64_t node_bytes = budget->annotations.bytes_max * b->params.shard_count;
    if (!node_bytes || c->unanswered_bytes <= BROKER_CONNECTION_BYTES_MAX || b->ports->sent_bytes <= node_bytes)
        return true;
    if (b->now_ms < budget->log_at_ms) return false;
    budget->log_at_ms = b->now_ms + LOG_AGAIN_MS;
    log_omitted_annotations(b, group);
    return false;
}

static bool exceeds(uint64_t bytes, uint64_t bound, bool has_exceeded)
{
    return bound && bytes > (has_exceeded ? bound - (bound / RELIEF_PART) : bound);
}

static void update_share(const struct broker *b, struct state_share *share, uint64_t bytes)
{
    uint64_t node_bytes = share->bytes_max * b->params.shard_count;
    share->is_exceeded = exceeds(bytes, share->bytes_max, share->is_exceeded);
    share->is_far_exceeded = exceeds(bytes, FAR_FACTOR * node_bytes, share->is_far_exceeded);
}

/* A group that holds little of the state is left alone. */
static bool is_limited(const struct broker *b, const struct state_share *share, uint64_t group_bytes, bool is_short)
{
    return (is_short ? share->is_exceeded : share->is_far_exceeded) &&
           group_bytes > share->bytes_max / b->params.group_count;
}

static uint32_t state_limits(const struct broker *b, const struct queue_machine *m, bool is_short)
{
    const struct unacked_budget *budget = unacked_budget_of(b);
    uint64_t producers = queue_machine_producer_bytes(m);
    uint64_t annotations = queue_machine_annotation_bytes(m);
    uint64_t all_annotations = annotations + queue_machine_pending_annotation_bytes(m);
    return (producers && budget->producers.is_exceeded ? LIMIT_IDLE_PRODUCERS : 0) |
           (is_limited(b, &budget->producers, producers, is_short) ? LIMIT_NEW_PRODUCERS : 0) |
           (is_limited(b, &budget->pending, queue_machine_unspilled_bytes(m), is_short) ? LIMIT_PENDING : 0) |
           (is_limited(b, &budget->lookahead, queue_machine_lookahead_bytes(m), is_short) ? LIMIT_LOOKAHEAD : 0) |
           (is_limited(b, &budget->annotations, annotations, is_short) ? LIMIT_ANNOTATIONS : 0) |
           (is_limited(b, &budget->all_annotations, all_annotations, is_short) ? LIMIT_ALL_ANNOTATIONS : 0);
}

/* Returns whether any share is exceeded. */
static bool update_shares(struct broker *b, uint32_t group_count,
                          struct queue_machine *(*machine_of)(struct broker *b, uint32_t group))
{
    struct unacked_budget *budget = unacked_budget_of(b);
    uint64_t producers = 0;
    uint64_t pending = 0;
    uint64_t lookahead = 0;
    uint64_t annotations = 0;
    uint64_t pending_annotations = 0;
    for (uint32_t group = 1; group < group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        if (!m) continue;
        producers += queue_machine_producer_bytes(m);
        pending += queue_machine_unspilled_bytes(m);
        lookahead += queue_machine_lookahead_bytes(m);
        annotations += queue_machine_annotation_bytes(m);
        pending_annotations += queue_machine_pending_annotation_bytes(m);
    }
    update_share(b, &budget->producers, producers);
    update_share(b, &budget->pending, pending);
    update_share(b, &budget->lookahead, lookahead);
    update_share(b, &budget->annotations, annotations);
    update_share(b, &budget->all_annotations, annotations + pending_annotations);
    return budget->producers.is_exceeded || budget->pending.is_exceeded || budget->annotations.is_exceeded ||
           budget->all_annotations.is_exceeded || budget->lookahead.is_exceeded;
}

static uint64_t unacked_in(const struct queue_machine *m)
{
    if (!m) return 0;
    return queue_machine_unacked(m) + (queue_machine_retries(m) / RETRIES_PER_UNACKED) +
           (queue_machine_sparse_page_bytes(m) / UNACKED_BYTES);
}

static void log_new_limits(struct broker *b, uint32_t group, uint32_t added)
{
    if (added & LIMIT_MESSAGES)
        broker_note(b, 1,
                    "node unacked_limited group=%u action=\"unacknowledged messages and delayed retries exceed their "
                    "share of memory, so the consumers and queues that have many wait; find the consumers that do not "
                    "acknowledge\"",
                    group);
    if (added & LIMIT_ALL_CLIENTS)
        broker_note(b, 1,
                    "node prefetch_limited group=%u action=\"memory is short, so channels with many unacknowledged "
                    "messages wait whatever their prefetch count; find the clients that do not acknowledge\"",
                    group);
    if (added & LIMIT_HALVES)
        broker_note(b, 1,
                    "node half_messages_limited group=%u action=\"memory is short, so new half messages are nacked; "
                    "commit or roll back the open ones\"",
                    group);
    if (added & LIMIT_NEW_PRODUCERS)
        broker_note(b, 1,
                    "node producers_limited group=%u action=\"idempotent Kafka producers exceed their share of memory, "
                    "so new ones are refused; reuse producers\"",
                    group);
    if (added & LIMIT_PENDING)
        broker_note(b, 1,
                    "node forwarding_limited group=%u action=\"messages that wait to be forwarded exceed their share "
                    "of memory, so their sources wait; drain the full queues, or add the missing bindings\"",
                    group);
    if (added & LIMIT_LOOKAHEAD)
        broker_note(b, 1,
                    "node lookahead_limited group=%u action=\"message groups, fair keys and selectors exceed their "
                    "share of memory, so queues with a long backlog look no further into it; acknowledge their "
                    "messages, or lower the prefetch counts\"",
                    group);
    if (added & (LIMIT_ANNOTATIONS | LIMIT_ALL_ANNOTATIONS)) log_omitted_annotations(b, group);
}

/* A group forgets the ports of an old epoch, and all ports when it is recreated. */
static void request_limit(struct broker *b, uint32_t group, struct limiting_port *limiting, uint32_t request)
{
    struct port *p = limiting->id ? map_u64_get(&b->ports->by_id, limiting->id) : NULL;
    if (p && (!request || p->is_outdated || port_id_epoch(p->id) != b->epoch)) {
        port_close(p);
        p = NULL;
    }
    if (!p) *limiting = (struct limiting_port){0};
    if (request == limiting->request) return;
    if (!p) p = port_open(b, group, PORT_OF_CHANNEL);
    command_unacked_limit_encode(port_write(p), request);
    log_new_limits(b, group, request & ~limiting->request);
    *limiting = (struct limiting_port){p->id, request};
}

void unacked_budget_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group))
{
    struct unacked_budget *budget = unacked_budget_of(b);
    const struct topology *t = b->params.topology;
    if (b->now_ms < budget->check_at_ms) return;
    budget->check_at_ms = b->now_ms + CHECK_INTERVAL_MS;
    uint64_t total = 0;
    uint64_t halves = 0;
    bool can_limit = topology_level(t) >= LEVEL_OF_VERSION_1_1 && site_runs_queues(topology_site(t));
    for (uint32_t group = 1; can_limit && group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        total += unacked_in(m);
        halves += m ? queue_machine_open_halves(m) : 0;
    }
    bool has_much_state = update_shares(b, can_limit ? b->params.group_count : 0, machine_of);
    bool is_exceeded = total > budget->messages_max;
    bool is_tight = total > budget->messages_max - (budget->messages_max / RELIEF_PART);
    bool has_many_halves = halves > budget->messages_max / UNACKED_PER_HALF;
    if (is_exceeded || has_many_halves || has_much_state) {
        if (!budget->ports) budget->ports = mem_zalloc(b->params.group_count * sizeof *budget->ports);
        if (budget->is_memory_short && budget->is_memory_short(budget->arg, total * CHECKPOINT_BYTES))
            budget->short_until_ms = b->now_ms + SHORTAGE_MS;
    }
    bool is_short = b->now_ms < budget->short_until_ms;
    for (uint32_t group = 1; budget->ports && group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        uint32_t request = m && is_short && has_many_halves ? LIMIT_HALVES : 0;
        if (m) request |= state_limits(b, m, is_short);
        if (budget->ports[group].request & LIMIT_MESSAGES ? m && is_tight
                                                          : is_exceeded && unacked_in(m) > budget->assured)
            request |= budget->assured | (is_short ? LIMIT_ALL_CLIENTS : 0);
        request_limit(b, group, &budget->ports[group], request);
    }
}
