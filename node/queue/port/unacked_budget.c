#include "node/queue/port/unacked_budget.h"

#include "base/u64.h"
#include "node/queue/machine/holders.h"
#include "node/queue/machine/kafka_groups.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/window.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/site.h"

enum {
    CHECK_INTERVAL_MS = 10,
    RETRY_BYTES = UNACKED_BYTES,
    ROUNDED_BELOW = 32, /* The limit has five significant bits, so that it seldom changes. */
    STEADY_MS = 1000,   /* It rises only when the allowance has been higher for this long. */
    REPORT_EVERY_MS = 1000,
    LOG_AGAIN_MS = 10000,
};

struct limiting_port {
    uint64_t id;       /* 0: there is none */
    struct state_verdict request; /* its last one */
    uint64_t reported; /* the port of the waiting channel that the log has named */
    uint64_t report_at_ms;
};

struct memory_account *memory_account_of(const struct broker *b)
{
    return &unacked_budget_of(b)->account;
}

void unacked_budget_close(struct broker *b)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    for (uint32_t group = 0; budget->ports && group < b->params.group_count; group++)
        buf_close(&budget->ports[group].request.owners);
    mem_free(budget->ports);
    mem_free(budget->measures);
    deadlines_close(&budget->unmeasured);
    vhost_states_close(&budget->vhosts, b);
}

bool unacked_budget_admits_annotations(const struct broker_connection *c)
{
    const struct memory_account *account = memory_account_of(c->broker);
    return !account->usable_bytes || c->unanswered_bytes <= BROKER_CONNECTION_BYTES_MAX ||
           c->broker->ports->sent_bytes <= account->assured_bytes;
}

/* --- What the replicas hold --- */

static uint64_t retry_bytes(const struct queue_machine *m)
{
    return queue_machine_retries(m) * RETRY_BYTES;
}

static uint64_t unacked_bytes(const struct queue_machine *m)
{
    return (queue_machine_unacked(m) * UNACKED_BYTES) + retry_bytes(m) + queue_machine_sparse_page_bytes(m);
}

void unacked_budget_note_group(struct broker *b, uint32_t group)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    if (budget->measures && group) deadlines_set(&budget->unmeasured, group, 0);
}

static void note_all_groups(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) unacked_budget_note_group(b, group);
}

static void replace(uint64_t *total, uint64_t *part, uint64_t value)
{
    *total += value - *part;
    *part = value;
}

static void charge_replicas(struct broker *b, machine_finder *machine_of)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    struct replica_measure *total = &budget->total;
    DEADLINES_FOR_DUE(&budget->unmeasured, group, 0) {
        const struct queue_machine *m = machine_of(b, group);
        struct replica_measure *part = &budget->measures[group];
        replace(&total->unacked_bytes, &part->unacked_bytes, m ? unacked_bytes(m) : 0);
        replace(&total->kafka_member_bytes, &part->kafka_member_bytes, m ? queue_machine_kafka_member_bytes(m) : 0);
        replace(&total->state.counted_bytes, &part->state.counted_bytes, m ? queue_machine_counted_bytes(m) : 0);
        for (unsigned kind = 0; kind < STATE_KINDS; kind++)
            replace(&total->state.bytes[kind], &part->state.bytes[kind], m ? queue_machine_state_bytes(m, kind) : 0);
    }
    memory_account_charge(memory_account_of(b), USE_UNACKED, total->unacked_bytes);
}

static struct queue_machine *no_machine(struct broker *b, uint32_t group)
{
    (void)b, (void)group;
    return NULL;
}

/* --- The verdicts --- */

/* The lowest allowances of thousands of channels would exceed the memory, so together they get only the reserve. */
static uint64_t part_of_reserve(struct broker *b, machine_finder *machine_of)
{
    uint64_t holders = 0;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        if (m) holders += queue_machine_holder_count(m);
    }
    return u64_max(2 * memory_account_of(b)->assured_bytes / u64_max(holders * b->params.shard_count, 1), UNACKED_BYTES);
}

/* Returns the allowance in messages, or 0 for none. */
static uint32_t allowed_messages(struct broker *b, machine_finder *machine_of)
{
    struct memory_account *account = memory_account_of(b);
    uint64_t allowance = memory_account_allowance(account, USE_UNACKED, b->now_ms);
    if (allowance == MEMORY_UNLIMITED) return 0;
    if (allowance == account->owner_min_bytes) allowance = u64_min(allowance, part_of_reserve(b, machine_of));
    uint64_t messages = allowance / UNACKED_BYTES;
    unsigned shift = 0;
    while (messages >> shift >= ROUNDED_BELOW) shift++;
    messages = messages >> shift << shift;
    /* The command cannot carry a larger limit. The allowance falls into its range before the memory is used up. */
    return messages <= LIMIT_MESSAGES ? (uint32_t)messages : 0;
}

static void follow_allowance(struct broker *b, machine_finder *machine_of)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    bool holds_any = budget->account.held_bytes[USE_UNACKED] > 0;
    uint32_t messages = holds_any ? allowed_messages(b, machine_of) : 0;
    bool rises = !messages || (budget->messages_max && messages > budget->messages_max);
    if (rises && holds_any && b->now_ms < budget->raise_at_ms) return;
    if (!rises) budget->raise_at_ms = b->now_ms + STEADY_MS;
    budget->messages_max = messages;
}

/* Producers that no longer retry are only a cache, so they make way before anybody is refused. */
static bool has_many_producers(const struct memory_account *account)
{
    return account->usable_bytes && account->held_bytes[USE_PRODUCERS] &&
           memory_account_total(account, USE_PRODUCERS) > account->assured_bytes;
}

/* A queue may hold RETRIES_FACTOR times the limit in delayed retries, so the limit falls when those exceed the allowance. */
static uint32_t channel_limit(const struct unacked_budget *budget, const struct queue_machine *m, bool is_limited)
{
    uint64_t allowance = (uint64_t)budget->messages_max * UNACKED_BYTES;
    if (!allowance || !memory_exceeds(unacked_bytes(m), allowance - 1, is_limited)) return 0;
    if (retry_bytes(m) < allowance) return budget->messages_max | LIMIT_ALL_CLIENTS;
    uint64_t least = budget->account.owner_min_bytes / UNACKED_BYTES;
    return (uint32_t)u64_max(allowance / RETRY_BYTES / RETRIES_FACTOR, least) | LIMIT_ALL_CLIENTS;
}

/* --- Committing and reporting them --- */

/* A group forgets the ports of an old epoch, and all ports when it is recreated. */
static void request_limit(struct broker *b, uint32_t group, struct limiting_port *limiting, uint32_t flags, struct slice owners)
{
    struct port *p = limiting->id ? map_u64_get(&b->ports->by_id, limiting->id) : NULL;
    if (p && (!(flags || owners.size) || p->is_outdated || port_id_epoch(p->id) != b->epoch)) {
        port_close(p);
        p = NULL;
    }
    if (!p) {
        buf_close(&limiting->request.owners);
        *limiting = (struct limiting_port){0};
    }
    if (flags == limiting->request.flags && slice_equal(owners, buf_slice(&limiting->request.owners))) return;
    if (!p) p = port_open(b, group, PORT_OF_CHANNEL);
    command_state_limit_encode(port_write(p), flags, owners);
    if (flags & ~limiting->request.flags & LIMIT_ALL_CLIENTS)
        broker_note(b, 1,
                    "node unacked_limited group=%u action=\"unacknowledged messages and delayed retries take most of the "
                    "free memory, so the channels and queues that have most wait; find the consumers that do not "
                    "acknowledge\"",
                    group);
    vhost_states_log(&unacked_budget_of(b)->vhosts, b, group, &limiting->request);
    limiting->id = p->id;
    limiting->request.flags = flags;
    buf_set(&limiting->request.owners, owners);
}

/* `m` is NULL if nothing is limited. */
static void follow_verdicts(struct broker *b, uint32_t group, const struct queue_machine *m)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    struct limiting_port *limiting = &budget->ports[group];
    struct state_verdict verdict = m && budget->vhosts.verdicts ? budget->vhosts.verdicts[group] : (struct state_verdict){0};
    if (m) verdict.flags |= channel_limit(budget, m, limiting->request.flags & LIMIT_MESSAGES);
    if (m && has_many_producers(&budget->account) && queue_machine_state_bytes(m, STATE_PRODUCERS))
        verdict.flags |= LIMIT_IDLE_PRODUCERS;
    budget->open_ports -= limiting->id != 0;
    request_limit(b, group, limiting, verdict.flags, buf_slice(&verdict.owners));
    budget->open_ports += limiting->id != 0;
}

/* AMQP 0-9-1 cannot tell a client that its deliveries are withheld, so the operator must be able to see it. */
static void report_waiting_channels(struct broker *b, machine_finder *machine_of)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    budget->report_at_ms = b->now_ms + REPORT_EVERY_MS;
    budget->waiting_channels = 0;
    for (uint32_t group = 1; budget->open_ports && group < b->params.group_count; group++) {
        struct limiting_port *limiting = &budget->ports[group];
        const struct queue_machine *m = limiting->request.flags & LIMIT_MESSAGES ? machine_of(b, group) : NULL;
        struct holder largest;
        uint64_t count = m ? queue_machine_limited_holders(m, &largest) : 0;
        budget->waiting_channels += count;
        if (!count || largest.port == limiting->reported || b->now_ms < limiting->report_at_ms) continue;
        limiting->reported = largest.port;
        limiting->report_at_ms = b->now_ms + LOG_AGAIN_MS;
        broker_note(b, 1,
                    "node prefetch_limited group=%u peer=\"%.*s\" user=%.*s messages=%llu channels=%llu action=\"this "
                    "client gets no further messages until it acknowledges some, whatever its prefetch count; "
                    "acknowledge sooner, or add memory\"",
                    group, (int)largest.client.connection.size, (const char *)largest.client.connection.data,
                    (int)largest.client.user.size, (const char *)largest.client.user.data,
                    (unsigned long long)largest.messages, (unsigned long long)count);
    }
}

/* An idle group's verdict changes only with the limits, or when its port ends. */
static void follow_limits(struct broker *b, machine_finder *machine_of, bool has_new_allowance)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    bool many_producers = has_many_producers(&budget->account);
    bool has_limits = budget->messages_max || many_producers || budget->vhosts.verdicts;
    bool concerns_all = has_new_allowance || many_producers != budget->had_many_producers || budget->vhosts.verdicts;
    budget->had_many_producers = many_producers;
    if (has_limits && !budget->ports) budget->ports = mem_zalloc(b->params.group_count * sizeof *budget->ports);
    if (concerns_all || budget->open_ports) note_all_groups(b);
    DEADLINES_FOR_DUE(&budget->unmeasured, group, 0) {
        deadlines_set(&budget->unmeasured, group, UINT64_MAX);
        if (budget->ports) follow_verdicts(b, group, has_limits ? machine_of(b, group) : NULL);
    }
}

void unacked_budget_turn(struct broker *b, machine_finder *machine_of)
{
    struct unacked_budget *budget = unacked_budget_of(b);
    if (b->now_ms < budget->check_at_ms) return;
    budget->check_at_ms = b->now_ms + CHECK_INTERVAL_MS;
    if (!budget->measures) {
        budget->measures = mem_zalloc(b->params.group_count * sizeof *budget->measures);
        deadlines_init(&budget->unmeasured, b->params.group_count);
    }
    const struct topology *t = b->params.topology;
    bool runs_queues = topology_level_is_supported(t) && site_runs_queues(topology_site(t));
    if (runs_queues != budget->runs_queues) note_all_groups(b);
    budget->runs_queues = runs_queues;
    if (!runs_queues) machine_of = no_machine;
    uint32_t former_max = budget->messages_max;
    charge_replicas(b, machine_of);
    follow_allowance(b, machine_of);
    vhost_states_check(&budget->vhosts, b, machine_of, budget->total.state);
    follow_limits(b, machine_of, budget->messages_max != former_max);
    if (budget->ports && b->now_ms >= budget->report_at_ms) report_waiting_channels(b, machine_of);
}
