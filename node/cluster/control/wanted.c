/* How many replicas each group should have, and where: what its queues want (router/replicas.h), what operators said,
 * and the plan that follows from both. For the leader of the meta group; others do not look.
 *
 * The queues that have changed are looked at a slice at a time; what one round found counts until the next one is complete. */
#include "node/cluster/control/control_internal.h"
#include "base/hash.h"
#include "node/cluster/control/preferred_leader.h"
#include "router/queue_changes.h"
#include "router/recreation.h"
#include "router/replicas.h"

enum { WANTED_SLICE = 4096 /* queues that one look takes */, NODES = MEMBERS_MAX };

struct found {
    bool any, usual;          /* queues were seen in the group; one that wants the usual number */
    struct replica_wish wish; /* of all of them */
};

/* A wish cannot be taken out of a sum. So a group is summed up again if a queue has changed or left it, unless all its
 * queues want the same. */
struct tally {
    struct found found;
    struct replica_wish first;
    bool is_mixed;                 /* Some queue wants something else than `first`. */
    bool is_complete;              /* It has reached the last queue since it began. */
    bool is_outdated;              /* It may include an earlier wish of a queue. */
    uint64_t cursor, departures;   /* router/queue_changes.h */
    uint64_t newest_id, tagged_id; /* The highest ID of a queue in the sum, and the lowest of one with a tag. */
};

struct wanted {
    uint32_t group_count;
    uint32_t group; /* that this round is at */
    uint64_t members_digest;
    uint64_t round_index, done_index; /* topology_index() when the round began; of the last complete one */
    bool looking, done;
    struct tally *seen;   /* by group */
    struct found *counts; /* by group: of the last complete round */
    struct placement_plan plan;
};

struct wanted *wanted_open(uint32_t group_count)
{
    struct wanted *w = mem_zalloc(sizeof *w);
    w->group_count = group_count;
    w->seen = mem_zalloc(group_count * sizeof *w->seen);
    w->counts = mem_zalloc(group_count * sizeof *w->counts);
    placement_plan_init(&w->plan, group_count);
    return w;
}

void wanted_close(struct wanted *w)
{
    mem_free(w->seen);
    mem_free(w->counts);
    placement_plan_close(&w->plan);
    mem_free(w);
}

void wanted_forget(struct wanted *w)
{
    w->looking = w->done = false;
    w->members_digest = 0;
}

/* --- what queues want --- */

/* Of what wishes depend on apart from queues and policies. It is never 0. */
static uint64_t digest_of_members(const struct topology *t)
{
    uint64_t digest = topology_level(t);
    for (uint8_t node = 1; node < NODES; node++) {
        const struct member *m = topology_member(t, node);
        if (member_counts(m)) digest = hash_bytes(m->name, strlen(m->name), digest + node);
    }
    return digest | 1;
}

static void restart_tally(struct wanted *w, const struct topology *t, uint32_t group)
{
    w->seen[group] = (struct tally){.departures = queue_changes_departures(t, group)};
}

static void begin_round(struct wanted *w, struct topology *t)
{
    uint64_t members_digest = digest_of_members(t);
    for (uint32_t group = 0; group < w->group_count; group++) {
        struct tally *tally = &w->seen[group];
        uint64_t departures = queue_changes_departures(t, group), start = 0;
        bool has_lost_wish = departures != tally->departures && (tally->is_mixed || !queue_changes_next(t, group, &start));
        if (has_lost_wish || tally->is_outdated || members_digest != w->members_digest) restart_tally(w, t, group);
        tally->departures = departures;
    }
    w->members_digest = members_digest;
    w->looking = true;
    w->group = 0;
    w->round_index = topology_index(t);
}

/* Returns false if the tally has to begin again. */
static bool add_queue(struct tally *tally, const struct topology *t, const struct queue_record *q)
{
    struct replica_wish wish, *sum = &tally->found.wish;
    replica_wish_of_queue(t, q, &wish);
    bool was_mixed = tally->is_mixed;
    if (!tally->found.any) tally->first = wish;
    tally->is_mixed |= wish.count != tally->first.count || wish.nodes != tally->first.nodes || strcmp(wish.tag, tally->first.tag) != 0;
    /* The first other wish also ends it, because the queues that wanted `first` may have left. */
    if (tally->is_mixed && tally->is_complete && (!was_mixed || q->id <= tally->newest_id)) return false;
    if (q->id > tally->newest_id) tally->newest_id = q->id;
    if (*wish.tag && (!tally->tagged_id || q->id < tally->tagged_id)) {
        tally->tagged_id = q->id;
        memcpy(sum->tag, wish.tag, sizeof sum->tag);
    }
    tally->found.any = true;
    tally->found.usual |= wish.count == REPLICAS_USUAL;
    replica_wish_add(sum, &wish);
    return true;
}

bool wanted_is_current(const struct wanted *w, const struct topology *t)
{
    return w->done && !w->looking && w->done_index == topology_index(t);
}

void wanted_look(struct wanted *w, struct topology *t)
{
    if (wanted_is_current(w, t)) return;
    if (!w->looking) begin_round(w, t);
    for (int budget = WANTED_SLICE; w->group < w->group_count;) {
        struct tally *tally = &w->seen[w->group];
        if (!budget) return;
        const struct queue_record *q = queue_changes_next(t, w->group, &tally->cursor);
        if (q) {
            budget--;
            if (!add_queue(tally, t, q)) restart_tally(w, t, w->group);
            continue;
        }
        tally->is_outdated = tally->is_mixed && !tally->is_complete && topology_index(t) != w->round_index;
        tally->is_complete = true;
        w->group++;
    }
    for (uint32_t group = 0; group < w->group_count; group++) w->counts[group] = w->seen[group].found;
    w->looking = false;
    w->done = true;
    w->done_index = w->round_index;
}

const struct replica_wish *wanted_wish(const struct wanted *w, uint32_t group, bool *has_usual)
{
    *has_usual = w->counts[group].usual;
    return w->counts[group].any ? &w->counts[group].wish : NULL;
}

/* --- what groups should have --- */

/* Nodes with equal values of the tag share a fate; without the tag a node shares with nobody. */
static void zones_of_tag(const struct topology *t, const char *tag, uint8_t zones[NODES])
{
    memset(zones, 0, NODES);
    for (uint8_t node = 1; node < NODES; node++) {
        struct slice value = member_tag(topology_member(t, node), tag);
        for (uint8_t other = 1; value.data && other <= node && !zones[node]; other++) {
            struct slice known = member_tag(topology_member(t, other), tag);
            if (known.data && slice_equal(known, value)) zones[node] = other;
        }
    }
}

static uint8_t zone_number(const struct topology *t, uint8_t node)
{
    const char *zone = topology_member(t, node)->zone;
    for (uint8_t other = 1; *zone && other <= node; other++)
        if (!strcmp(topology_member(t, other)->zone, zone)) return other;
    return 0;
}

/* Only a spare group, whose queues all say so, has fewer replicas than usual: the others are where any queue goes. */
static void fill_want(struct wanted *w, const struct topology *t, uint32_t group, uint32_t usual)
{
    struct group_want *want = &w->plan.wants[group];
    const struct placement_order *order = topology_order(t, group);
    const struct replica_wish *wish = topology_class(t, group), none = {0};
    *want = (struct group_want){
        .born = wish != NULL, .leader = order->leader, .with = order->with, .without = order->without};
    bool has_usual;
    const struct replica_wish *of_queues = wanted_wish(w, group, &has_usual);
    bool fewer = wish && (of_queues ? !has_usual : wish->count != REPLICAS_USUAL);
    if (of_queues) wish = of_queues;
    else if (!wish || !group) wish = &none;
    uint32_t least = order->count ? order->count : fewer ? 1 : usual;
    want->count = (uint8_t)(wish->count > least ? wish->count : least);
    /* If one of two replicas is lost, the group needs an operator before it works again. No queue asks for that risk. */
    if (want->count == 2 && usual > 2 && !order->count && !topology_group_queues(t, group))
        want->count = (uint8_t)usual;
    want->with |= wish->nodes & ~order->without;
    want->has_zones = *wish->tag;
    if (want->has_zones) zones_of_tag(t, wish->tag, want->zone);
}

static void fill_plan(struct broker *b, struct wanted *w, const struct failed_nodes *failed,
                      struct placement_plan *plan)
{
    struct topology *t = b->params.topology;
    struct leader_preference preference;
    broker_leader_preference(b, &preference);
    for (uint8_t node = 1; node < NODES; node++) {
        const struct member *member = topology_member(t, node);
        plan->eligible[node] = member_counts(member);
        plan->meta[node] = member_counts(member) || member->state == MEMBER_LEAVING;
        plan->here[node] = node == b->params.node || b->io->connected(b->io->self, node);
        if (failed->removing >> node & 1) plan->here[node] = false;
        plan->lost[node] = member->state == MEMBER_GONE || failed->vacated >> node & 1;
        plan->zone[node] = zone_number(t, node);
        plan->weight[node] = preference.weight[node];
    }
    if (*broker_placement_tag(b)) zones_of_tag(t, broker_placement_tag(b), plan->zone);
    for (uint32_t g = 0; g < plan->group_count; g++) {
        const struct placed *placed = topology_placed(t, g);
        plan->groups[g].count = placed->count;
        for (uint32_t i = 0; i < placed->count; i++) plan->groups[g].nodes[i] = placed->nodes[i] % NODES;
        fill_want(w, t, g, plan->replicas);
        plan->wants[g].without |= failed_nodes_to_vacate(b, failed, g);
        if (!recreation_awaits_founders(t, g)) continue;
        plan->groups[g].count = 0;
        plan->wants[g].born = true;
    }
}

/* A recreated group must not confirm messages with fewer copies than the other groups, so it waits for nodes that are down. */
static void complete_majority(const struct placement_plan *plan, uint32_t group, struct group_placement *founders)
{
    uint64_t without = plan->wants[group].without;
    uint32_t replicas = 0;
    for (uint8_t node = 1; node < NODES; node++) replicas += plan->eligible[node] && !(without >> node & 1);
    if (replicas > placement_wanted(plan, group)) replicas = placement_wanted(plan, group);
    for (uint8_t node = 1; node < NODES && founders->count <= replicas / 2; node++)
        if (plan->eligible[node] && !plan->here[node] && !(without >> node & 1)) founders->nodes[founders->count++] = node;
}

void wanted_complete_founders(const struct broker *b, const struct placement_plan *plan, struct placement_change *change)
{
    witness_complete_founders(b, plan, change->group, &change->to);
    if (recreation_awaits_founders(b->params.topology, change->group)) complete_majority(plan, change->group, &change->to);
}

/* Before all queues were looked at once, a group may seem to have more replicas than anybody wants. */
struct placement_plan *wanted_plan(struct broker *b, struct wanted *w, const struct failed_nodes *failed, uint32_t usual)
{
    if (!w->done) return NULL;
    w->plan.replicas = usual;
    fill_plan(b, w, failed, &w->plan);
    witness_adjust_plan(b, &w->plan);
    return &w->plan;
}

uint32_t wanted_replicas(const struct wanted *w, uint32_t group)
{
    return w->done && group < w->group_count ? w->plan.wants[group].count : 0;
}
