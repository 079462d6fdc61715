#include "node/queue/port/unacked_budget.h"

#include "node/queue/machine/window.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/site.h"

enum {
    CHECK_INTERVAL_MS = 10,
    RETRIES_PER_UNACKED = 2, /* No port or channel keeps a record of a delayed retry. */
    RELIEF_PART = 4,         /* The limits end when this part of the budget is free again. */
};

void unacked_budget_close(struct unacked_budget *budget)
{
    mem_free(budget->ports);
}

static uint64_t unacked_in(const struct queue_machine *m)
{
    return m ? queue_machine_unacked(m) + (queue_machine_retries(m) / RETRIES_PER_UNACKED) : 0;
}

/* A group forgets the ports of an old epoch, and all ports when it is recreated. */
static void close_unless_needed(struct broker *b, uint64_t *id, bool is_needed)
{
    struct port *p = map_u64_get(&b->ports->by_id, *id);
    if (p && is_needed && !p->is_outdated && port_id_epoch(p->id) == b->epoch) return;
    if (p) port_close(p);
    *id = 0;
}

static uint64_t open_limiting_port(struct broker *b, uint32_t group, uint32_t messages)
{
    struct port *p = port_open(b, group, PORT_OF_CHANNEL);
    command_unacked_limit_encode(port_write(p), messages);
    broker_note(b, 1,
                "node unacked_limited group=%u action=\"unacknowledged messages and delayed retries exceed their "
                "share of memory, so the consumers and queues that have many wait; find the consumers that do not "
                "acknowledge\"",
                group);
    return p->id;
}

void unacked_budget_turn(struct broker *b, struct queue_machine *(*machine_of)(struct broker *b, uint32_t group))
{
    struct unacked_budget *budget = unacked_budget_of(b);
    const struct topology *t = b->params.topology;
    if (b->now_ms < budget->check_at_ms) return;
    budget->check_at_ms = b->now_ms + CHECK_INTERVAL_MS;
    uint64_t total = 0;
    if (topology_level(t) >= LEVEL_OF_VERSION_1_1 && site_runs_queues(topology_site(t)))
        for (uint32_t group = 1; group < b->params.group_count; group++) total += unacked_in(machine_of(b, group));
    bool is_exceeded = total > budget->messages_max;
    bool is_tight = total > budget->messages_max - (budget->messages_max / RELIEF_PART);
    if (is_exceeded && !budget->ports) budget->ports = mem_zalloc(b->params.group_count * sizeof *budget->ports);
    for (uint32_t group = 1; budget->ports && group < b->params.group_count; group++) {
        const struct queue_machine *m = machine_of(b, group);
        if (budget->ports[group]) close_unless_needed(b, &budget->ports[group], m && is_tight);
        if (is_exceeded && !budget->ports[group] && unacked_in(m) > budget->assured)
            budget->ports[group] = open_limiting_port(b, group, budget->assured);
    }
}
