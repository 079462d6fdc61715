#include "node/queue/port/topology_lease.h"

#include "base/reader.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"
#include "router/route.h"

enum { BACKLOG_MS = 500 }; /* The messages behind one that has timed out are read within this time, and fail with it. */

static bool has_leases(const struct broker *b)
{
    return topology_level(b->params.topology) >= LEVEL_OF_VERSION_1_3;
}

static bool is_alone(const struct broker *b)
{
    return b->leaders[0].node == b->params.node && topology_member_count(b->params.topology) < 2;
}

/* Until every node grants leases, a node can only doubt its topology. */
static bool is_current(struct broker *b, uint64_t arrived_ms)
{
    if (arrived_ms < b->ports->leases.held_until_ms) return true;
    if (!has_leases(b)) return !b->leaders[0].node || broker_topology_is_fresh(b);
    return is_alone(b);
}

/* Otherwise the message would wait in its port, and be confirmed after a network partition has ended. */
static bool has_leaderless_majority(const struct broker *b, uint32_t group, uint64_t arrived_ms)
{
    const struct topology_lease *lease = &b->ports->leases.leaderless;
    const struct placed *placed = topology_placed(b->params.topology, group);
    unsigned votes = placed->count % 2 == 0 && (lease->leaderless_nodes & b->witnesses);
    if (arrived_ms >= lease->until_ms) return false;
    for (uint8_t i = 0; i < placed->count; i++) votes += lease->leaderless_nodes >> placed->nodes[i] & 1;
    return votes > placed->count / 2U;
}

/* Only queues have to stay available without the meta group. */
static bool goes_only_to_queues(const struct route *route)
{
    return route->count && !route->store_count;
}

static bool stays_available(const struct broker *b, const struct route *route, uint64_t arrived_ms)
{
    for (size_t i = 0; i < route->count; i++)
        if (!has_leaderless_majority(b, route->targets[i].group, arrived_ms)) return false;
    return goes_only_to_queues(route);
}

enum route_currency topology_lease_judge_route(void *self, const struct route *route, uint64_t arrived_ms, bool is_repeat)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    struct shard_leases *leases = &b->ports->leases;
    leases->is_needed = true;
    /* A single node counts its members only once for the messages that have arrived together. */
    if (arrived_ms >= leases->held_until_ms && is_alone(b)) leases->held_until_ms = arrived_ms + 1;
    if (is_current(b, arrived_ms) || stays_available(b, route, arrived_ms)) return ROUTE_IS_CURRENT;
    if (leases->timed_out_ms && (is_repeat || arrived_ms < leases->timed_out_ms + BACKLOG_MS)) return ROUTE_TIMED_OUT;
    leases->refused_ms = arrived_ms;
    return is_repeat ? ROUTE_IS_CURRENT : ROUTE_WAITS;
}

void topology_lease_time_out(struct question *q)
{
    q->broker->ports->leases.timed_out_ms = q->broker->now_ms;
    question_succeed(q);
}

void topology_lease_await_route(void *self, struct backend_channel *c, const struct route *route)
{
    struct broker *b = ((struct broker_connection *)self)->broker;
    struct question *q = question_new(b, c, QUESTION_REFRESH);
    q->arrived_ms = b->ports->leases.refused_ms;
    for (size_t i = 0; i < route->count && goes_only_to_queues(route); i++)
        if (!i || route->targets[i].group != route->targets[i - 1].group) buf_put_le32(&q->command, route->targets[i].group);
    b->ports->leases.has_new_waiter = true;
    list_append(&b->ports->leases.waiters, &q->port_link);
}

/* An offer stays until it is applied, or a stream of changes could keep a shard from ever having the newest one. */
void topology_lease_take(struct broker *b, struct topology_lease lease)
{
    struct shard_leases *leases = &b->ports->leases;
    if (lease.leaderless_nodes) leases->leaderless = lease;
    else if (!leases->offered.until_ms || lease.index <= leases->offered.index) leases->offered = lease;
    if (!lease.leaderless_nodes) leases->leaderless = (struct topology_lease){0};
}

static bool is_covered(struct broker *b, const struct question *q)
{
    if (is_current(b, q->arrived_ms)) return true;
    for (struct reader groups = reader_of(buf_slice(&q->command)); reader_left(&groups);)
        if (!has_leaderless_majority(b, reader_le32(&groups), q->arrived_ms)) return false;
    return q->command.size > 0;
}

static bool has_applied_offer(const struct broker *b)
{
    const struct topology_lease *offered = &b->ports->leases.offered;
    return offered->until_ms && topology_index(b->params.topology) >= offered->index;
}

void topology_lease_turn(struct broker *b)
{
    struct shard_leases *leases = &b->ports->leases;
    struct list covered; /* An answer can end or add other waits. */
    if (has_applied_offer(b)) {
        if (leases->offered.until_ms > leases->held_until_ms) leases->held_until_ms = leases->offered.until_ms;
        leases->offered.until_ms = leases->timed_out_ms = 0;
    }
    leases->has_new_waiter = false;
    if (list_empty(&leases->waiters)) return;
    list_init(&covered);
    LIST_FOR_SAFE(&leases->waiters, link) {
        if (!is_covered(b, LIST_ITEM(link, struct question, port_link))) continue;
        list_remove(link);
        list_append(&covered, link);
    }
    while (!list_empty(&covered)) question_succeed(LIST_ITEM(covered.next, struct question, port_link));
    if (!has_leases(b) && !list_empty(&leases->waiters)) broker_topology_refresh(b);
}

bool topology_lease_take_demand(struct broker *b)
{
    struct shard_leases *leases = &b->ports->leases;
    bool is_needed = leases->is_needed || !list_empty(&leases->waiters);
    leases->is_needed = false;
    return is_needed && has_leases(b) && !is_current(b, UINT64_MAX);
}

bool topology_lease_has_work(const struct broker *b)
{
    return b->ports->leases.has_new_waiter || has_applied_offer(b);
}
