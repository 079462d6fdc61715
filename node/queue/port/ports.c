/* The room's life and turn, and what happens to all ports and connections of a shard at once. */
#include "base/memory_claim.h"
#include "node/queue/port/commit_pace.h"
#include "node/queue/port/delivery_budget.h"
#include "node/queue/port/disk_credit.h"
#include "node/queue/port/fetched_streams.h"
#include "node/queue/port/kafka_consumers.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/quota.h"
#include "node/queue/port/read_budget.h"
#include "node/queue/port/read_counts.h"
#include "node/queue/port/rebind.h"
#include "node/queue/port/unacked_budget.h"
#include "node/queue/port/stranded.h"
#include "router/members.h"
#include "router/site.h"

void ports_open(struct broker *b)
{
    struct ports *ports = b->ports = mem_zalloc(sizeof *b->ports);
    ports->guesses = guess_create();
    ports->auth = auth_create(b->params.topology, b->params.open_to_all);
    ports->outside = auth_outside_create();
    list_init(&ports->outside_waiting);
    ports->of_group = mem_zalloc(b->params.group_count * sizeof *ports->of_group);
    for (uint32_t g = 0; g < b->params.group_count; g++) list_init(&ports->of_group[g]);
    ports->reach = mem_zalloc(b->params.group_count * sizeof *ports->reach);
    pace_open(b);
    fanout_open(b);
    disk_credit_open(b);
    list_init(&ports->awaiting_space);
    list_init(&ports->commits);
    census_init(&ports->census);
    list_init(&ports->dirty);
    list_init(&ports->patient);
    list_init(&ports->closing);
    list_init(&ports->stranded);
    list_init(&ports->questions);
    list_init(&ports->behind);
    list_init(&ports->policy_waits);
    list_init(&ports->rebind.replies);
    list_init(&ports->leases.waiters);
    list_init(&ports->connections);
    list_init(&ports->redirect_waits);
    list_init(&ports->deletion_watchers);
    list_init(&ports->owners_asked);
    list_init(&ports->owner_waits);
    list_init(&ports->fetchers);
    kafka_consumers_open(b);
    readers_open(b);
    read_budget_open(b);
    delivery_budget_open(b);
}

void ports_close(struct broker *b)
{
    struct ports *ports = b->ports;
    LIST_FOR_SAFE(&ports->questions, link) question_free(LIST_ITEM(link, struct question, broker_link));
    for (uint32_t g = 0; g < b->params.group_count; g++)
        LIST_FOR_SAFE(&ports->of_group[g], link) port_free(LIST_ITEM(link, struct port, group_link));
    events_close(b);
    owners_close(b);
    readers_close(b);
    kafka_consumers_close(b);
    read_budget_close(b);
    delivery_budget_close(b);
    read_counts_close(b);
    use_index_close(&ports->connection_index.uses);
    map_u64_close(&ports->by_id);
    map_u64_close(&ports->seen_moves);
    auth_destroy(ports->auth);
    auth_outside_destroy(ports->outside);
    guess_destroy(ports->guesses);
    login_sources_clear(&ports->login_sources);
    census_close(&ports->census);
    quota_close(b);
    pace_close(b);
    fanout_close(b);
    disk_credit_close(b);
    mem_free(ports->reach);
    mem_free(ports->of_group);
    mem_free(ports);
}

void ports_tick(struct broker *b)
{
    questions_tick(b);
    orphans_tick(b);
    closing_ports_tick(b);
    stranded_tick(b);
    disk_credit_tick(b);
    admission_tick(b);
    commit_pace_tick(b);
    read_budget_tick(b);
    delivery_budget_tick(b);
    readers_tick(b);
    fetched_streams_tick(b);
    owners_look(b);
}

void ports_flush(struct broker *b)
{
    struct list *dirty = &b->ports->dirty;
    if (b->ports->has_outdated) ports_close_outdated(b);
    rebind_flush(b);
    topology_lease_turn(b);
    owners_turn(b);
    events_turn(b);
    patience_turn(b);
    read_budget_flush(b);
    memory_claims_serve(memory_account_of(b), b->now_ms);
    while (!list_empty(dirty)) {
        struct port *p = LIST_ITEM(dirty->next, struct port, dirty_link);
        if (patience_takes(p)) continue;
        port_flush(p);
        patience_rides(b);
    }
    readers_flush(b);
    admission_turn(b);
    disk_credit_flush(b);
    pace_turn(b);
}

bool ports_have_work(const struct broker *b)
{
    const struct ports *ports = b->ports;
    return !list_empty(&ports->dirty) || !list_empty(&ports->owners_asked) || pace_has_work(b) ||
           readers_have_work(b) || admission_has_work(b) || ports->events.backlog ||
           !list_empty(&ports->rebind.replies) || topology_lease_has_work(b);
}

struct port *broker_port(struct broker *b, uint64_t id)
{
    return map_u64_get(&b->ports->by_id, id);
}

struct port *broker_meta_port(struct broker *b)
{
    if (!b->ports->meta) b->ports->meta = port_open(b, 0, PORT_OF_META);
    return b->ports->meta;
}

/* --- what all ports and connections hear --- */

void ports_read_again(struct broker *b)
{
    for (uint32_t group = 1; group < b->params.group_count; group++) readers_leader_changed(b, group);
}

void ports_leader_changed(struct broker *b, uint32_t group, bool known)
{
    bool leads_meta_group = group == 0 && b->leaders[0].node == b->params.node && b->params.shard == 0;
    if (leads_meta_group) b->ports->topology_fresh_era = b->ports->topology_era; /* It has applied all before it leads. */
    b->ports->orphans_wanted |= !known;
    readers_leader_changed(b, group);
    b->ports->credit_version = UINT64_MAX; /* Chunks may have waited for a leader. */
    LIST_FOR_SAFE(&b->ports->of_group[group], link) port_hello_soon(LIST_ITEM(link, struct port, group_link));
}

void ports_topology_left(struct broker *b)
{
    b->ports->topology_era++;
}

const char *broker_refuses_clients(const struct broker *b)
{
    if (topology_awaits_upgrade(b->params.topology))
        return "the cluster is being upgraded from an older release; start all members, and any standby cluster, "
               "with the new version";
    return site_refuses_clients(b->params.topology, b->params.node, b->epoch);
}

/* The cluster gave this node up under its old epoch: what its clients held was given to others. Their connections
 * close, so that no late ack counts; they come back under the new epoch. */
void broker_take_epoch(struct broker *b, uint32_t epoch)
{
    if (epoch <= b->epoch) return;
    bool has_ended = b->epoch < topology_site(b->params.topology)->floors[b->params.node];
    const char *reason = has_ended
                             ? "CONNECTION_FORCED - this cluster is no longer the primary; reconnect"
                             : "CONNECTION_FORCED - this node was cut off from the cluster for too long; reconnect";
    b->epoch = epoch;
    if (b->ports->meta) {
        struct port *old = b->ports->meta;
        b->ports->meta = NULL;
        LIST_FOR_SAFE(&old->questions, link) {
            struct question *q = LIST_ITEM(link, struct question, port_link);
            question_ask_again(q);
        }
        port_free(old);
    }
    LIST_FOR(&b->ports->connections, link) {
        struct broker_connection *c = LIST_ITEM(link, struct broker_connection, link);
        session_close(c->session, 320, reason, b->now_ms);
        if (c->touched) c->touched(c->touched_arg);
    }
    events_close_old_ports(b);
    closing_ports_free_outlived(b);
}

void ports_topology_changed(struct broker *b, bool deletes)
{
    redirect_topology_changed(b);
    questions_look_at_topology(b);
    connection_index_follow_registry(b);
    events_topology_changed(b);
    b->ports->orphans_wanted |= deletes;
    b->ports->readers_look |= deletes;
    if (deletes) owners_look(b);
}

/* --- logins --- */

uint64_t broker_login_count(const struct broker *b, bool succeeded)
{
    return b->ports->logins[succeeded];
}

void backend_refused(void *self, uint16_t code)
{
    struct ports *ports = ((struct broker_connection *)self)->broker->ports;
    if (code < BACKEND_CODES) ports->refusals[code]++;
}

uint64_t broker_refusals(const struct broker *b, uint16_t code)
{
    return code < BACKEND_CODES ? b->ports->refusals[code] : 0;
}

struct login_sources *broker_login_sources(struct broker *b)
{
    return &b->ports->login_sources;
}

struct auth *broker_auth(struct broker *b)
{
    return b->ports->auth;
}
