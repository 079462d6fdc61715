/* Injects the faults of the WAN, and an operator's changes to running links. Each fault ends by itself. */
#include "router/members.h"
#include "tests/sim/exceptions.h"
#include "tests/sim/links/definitions.h"

enum { LAN_BYTES_PER_MS = 1 << 24 };

void link_faults_init(struct run *r)
{
    struct path lan = {.bytes_per_ms = LAN_BYTES_PER_MS};
    struct path wan = {.delay_ms = r->scenario.wan_delay_ms, .bytes_per_ms = r->scenario.wan_bytes_per_ms};
    for (unsigned from = 0; from < SITES_MAX; from++)
        for (unsigned to = 0; to < SITES_MAX; to++) r->network.paths[from][to] = from == to ? lan : wan;
}

/* Some faults outlast the links' heartbeats, and a few their timeout of one minute. */
static uint64_t draw_end_ms(struct run *r)
{
    return run_soon_ms(r, random_percent(&r->random, 4) ? 45000 : (uint64_t)DRAW(&r->random, 200, 1000, 3000, 6000));
}

static void disturb_wan(struct run *r, enum link_fault fault)
{
    unsigned count = r->scenario.site_count, a = (unsigned)random_below(&r->random, count);
    unsigned b = (a + 1 + (unsigned)random_below(&r->random, count - 1)) % count;
    struct path *there = &r->network.paths[a][b], *back = &r->network.paths[b][a];
    uint64_t end_ms = draw_end_ms(r);
    site_trace(&r->sites[a], "fault: %s towards %c, until %llu", scenario_fault_name(fault), site_letter(b),
               (unsigned long long)end_ms);
    if (fault == WAN_SLOW) {
        there->bytes_per_ms = back->bytes_per_ms = (uint32_t)DRAW(&r->random, 1, 5, 20);
        r->slow_until_ms[a][b] = r->slow_until_ms[b][a] = end_ms;
    } else if (fault == WAN_CUT) {
        network_break(&r->network, a, b, BREAK_BOTH_ENDS);
        there->refuses_until_ms = back->refuses_until_ms = end_ms;
    } else if (fault == WAN_SILENT) {
        there->silent_until_ms = end_ms;
        if (random_percent(&r->random, 70)) back->silent_until_ms = end_ms;
    } else {
        network_break(&r->network, a, b, random_percent(&r->random, 50) ? BREAK_ONE_END : BREAK_SILENTLY);
    }
}

/* Only a source that gets all its messages from publishers, which the operator can hold up meanwhile. */
static bool may_recreate(const struct scenario *s, const struct edge *link)
{
    for (const struct edge *r = s->edges; r < s->edges + s->edge_count; r++)
        if (r->to == link->from) return false;
    return link->kind != EDGE_BINDING && !link->delete_after;
}

static bool may_have_ended(const struct run *r, const struct edge *link)
{
    for (unsigned source = 0; source < r->scenario.source_count; source++)
        if (r->scenario.sources[source].place == link->from && link_publisher_has_reached_count(r->publishers[source]))
            return true;
    return false;
}

static bool applies_to(const struct run *r, enum link_fault fault, const struct edge *edge)
{
    switch (fault) {
    case LINK_PAUSE:
        return edge->kind == EDGE_SHOVEL && !may_have_ended(r, edge);
    case LINK_REMOVAL:
        if (place_is_exchange(&r->scenario.places[edge->from]))
            return !edge->is_in_set && may_recreate(&r->scenario, edge);
        return !edge->delete_after;
    case LINK_EDIT:
        return edge->kind != EDGE_BINDING && !edge->delete_after;
    case LINK_BINDING_CHANGE:
        /* Any binding of a fanout lets a probe through, so the probe would not prove that the link has repaired the
         * lasting one. What is published before that repair is not federated. */
        return edge->kind == EDGE_BINDING &&
               !exception_if("binding-change-skipped", r->scenario.faults[LINK_SOURCE_RECREATED] &&
                                                           r->scenario.places[edge->from].kind == PLACE_FANOUT);
    case LINK_SOURCE_RECREATED:
        return may_recreate(&r->scenario, edge);
    default:
        return edge->kind != EDGE_BINDING;
    }
}

static void restart_link(struct run *r, unsigned index)
{
    const struct edge *edge = &r->scenario.edges[index];
    char name[DEFINITION_NAME_SIZE];
    definitions_upstream_name(&r->scenario, index, site_operator_replacements(r->sites[edge->site].operator, index), name);
    if (edge->kind == EDGE_SHOVEL) hosts_restart_link(&r->sites[edge->site], "shovel", name, "");
    else hosts_restart_link(&r->sites[edge->site], "federation", r->scenario.places[edge->to].name, name);
}

/* A fanout exchange routes any key, and an AMQP 1.0 destination makes the shovel wait. */
static bool may_be_misrouted(const struct scenario *s, const struct edge *edge)
{
    enum place_kind kind = s->places[edge->to].kind;
    return edge->kind == EDGE_SHOVEL && edge->ack_mode == ACK_ON_CONFIRM && !edge->to_amqp10 &&
           (kind == PLACE_DIRECT || kind == PLACE_TOPIC) && s->places[edge->from].kind != PLACE_STREAM;
}

/* The mistake lasts long enough for the link to start with it. */
static void edit_link(struct run *r, struct site_operator *o, unsigned index)
{
    const struct edge *edge = &r->scenario.edges[index];
    bool may_be_outranked = place_is_exchange(&r->scenario.places[edge->from]) && applies_to(r, LINK_REMOVAL, edge);
    bool may_be_replaced =
        edge->kind == EDGE_FEDERATION && place_is_exchange(&r->scenario.places[edge->from]) && !edge->is_in_set;
    if (may_be_misrouted(&r->scenario, edge) && random_percent(&r->random, 70))
        site_operator_misroute(o, index, run_soon_ms(r, 10000) + 2000);
    else if (may_be_replaced && random_percent(&r->random, 50))
        site_operator_replace_upstream(o, index, random_percent(&r->random, 60), run_soon_ms(r, 4000));
    else if ((edge->kind == EDGE_SHOVEL || may_be_outranked) && random_percent(&r->random, 60))
        site_operator_divert(o, index, run_soon_ms(r, 2000) + 2000);
    else site_operator_edit(o, index);
}

static void change_link(struct run *r, enum link_fault fault)
{
    const struct scenario *s = &r->scenario;
    unsigned index = (unsigned)random_below(&r->random, s->edge_count);
    for (unsigned tried = 0; !applies_to(r, fault, &s->edges[index]); index = (index + 1) % s->edge_count)
        if (++tried == s->edge_count) return;
    const struct edge *edge = &s->edges[index];
    bool is_at_source = fault == LINK_BINDING_CHANGE || fault == LINK_SOURCE_RECREATED;
    struct site *site = &r->sites[is_at_source ? s->places[edge->from].site : edge->site];
    site_trace(site, "fault: %s of edge %u", scenario_fault_name(fault), index);
    if (fault == LINK_PAUSE) site_operator_pause(site->operator, index, run_soon_ms(r, 1500));
    else if (fault == LINK_REMOVAL) site_operator_remove(site->operator, index, run_soon_ms(r, 1000));
    else if (fault == LINK_EDIT) edit_link(r, site->operator, index);
    else if (fault == LINK_BINDING_CHANGE) site_operator_change_binding(site->operator, index);
    else if (fault == LINK_SOURCE_RECREATED) site_operator_recreate(site->operator, edge->from);
    else restart_link(r, index);
}

static void inject_any(struct run *r)
{
    unsigned count = 0;
    enum link_fault drawn[LINK_FAULT_COUNT];
    for (enum link_fault fault = 0; fault < LINK_FAULT_COUNT; fault++)
        if (r->scenario.faults[fault]) drawn[count++] = fault;
    if (!count) return;
    enum link_fault fault = drawn[random_below(&r->random, count)];
    r->model.had_faults |= fault < LINK_PAUSE;
    if (fault < LINK_PAUSE) disturb_wan(r, fault);
    else change_link(r, fault);
}

void link_faults_tick(struct run *r)
{
    if (r->now_ms >= r->next_fault_ms) {
        if (r->phase == RUN_LOAD) inject_any(r);
        r->next_fault_ms = run_soon_ms(r, random_percent(&r->random, 25) ? 300 : r->scenario.fault_gap_ms);
    }
    for (unsigned from = 0; from < r->scenario.site_count; from++)
        for (unsigned to = 0; to < r->scenario.site_count; to++)
            if (r->slow_until_ms[from][to] && r->now_ms >= r->slow_until_ms[from][to]) {
                r->slow_until_ms[from][to] = 0;
                r->network.paths[from][to].bytes_per_ms = r->scenario.wan_bytes_per_ms;
            }
}

bool link_faults_are_over(const struct run *r)
{
    for (unsigned from = 0; from < r->scenario.site_count; from++)
        for (unsigned to = 0; to < r->scenario.site_count; to++) {
            const struct path *p = &r->network.paths[from][to];
            if (r->slow_until_ms[from][to] || p->silent_until_ms > r->now_ms || p->refuses_until_ms > r->now_ms)
                return false;
        }
    return true;
}
