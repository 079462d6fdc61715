#include "node/queue/port/unacked_budget.h"

#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/window.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/site.h"

enum {
    CHECK_INTERVAL_MS = 10,
    RETRIES_PER_UNACKED = 2, /* No port or channel keeps a record of a delayed retry. */
    RELIEF_PART = 4,         /* The limits end when this part of the budget is free again. */
    UNACKED_PER_HALF = 4,    /* A half message takes twice the memory, and all of them get half as much. */
    SHORTAGE_MS = 1000,      /* The strict limits last at least this long. */
};

struct limiting_port {
    uint64_t id;      /* 0: there is none */
    uint32_t request; /* its last argument of command_unacked_limit_encode() */
};

void unacked_budget_close(struct unacked_budget *budget)
{
    mem_free(budget->ports);
}

static uint64_t unacked_in(const struct queue_machine *m)
{
    return m ? queue_machine_unacked(m) + (queue_machine_retries(m) / RETRIES_PER_UNACKED) : 0;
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
    bool is_exceeded = total > budget->messages_max;
    bool is_tight = total > budget->messages_max - (budget->messages_max / RELIEF_PART);
    bool has_many_halves = halves > budget->messages_max / UNACKED_PER_HALF;
    if (is_exceeded || has_many_halves) {
        if (!budget->ports) budget->ports = mem_zalloc(b->params.group_count * sizeof *budget->ports);
        if (budget->is_memory_short && budget->is_memory_short(budget->arg))
            budget->short_until_ms = b->now_ms + SHORTAGE_MS;
    }
    bool is_short = b->now_ms < budget->short_until_ms;
    for (uint32_t group = 1; budget->ports && group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        uint32_t request = m && is_short && has_many_halves ? LIMIT_HALVES : 0;
        if (budget->ports[group].request & LIMIT_MESSAGES ? m && is_tight
                                                          : is_exceeded && unacked_in(m) > budget->assured)
            request |= budget->assured | (is_short ? LIMIT_ALL_CLIENTS : 0);
        request_limit(b, group, &budget->ports[group], request);
    }
}
