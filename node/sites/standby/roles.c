/* The changes of a site's role that need no operator. */
#include "node/sites/standby/coordinator.h"
#include "router/cluster_identity.h"
#include "router/lives.h"

enum { OPENING_MAX_MS = 3000 }; /* Then clients are served, even if some group has no leader. */

#define TIMELINE_EPOCH_S UINT64_C(1767225600) /* 2026-01-01 */
#define TIMELINE_BY_CLOCK_MAX UINT32_C(0xff000000)

static void raise_floor(void *arg, uint8_t node, uint32_t epoch)
{
    struct site *next = arg;
    if (next->floors[node] <= epoch) next->floors[node] = epoch + 1;
}

void role_stop_serving(const struct coordinator *c, struct site *next, enum site_role role)
{
    const struct topology *t = c->standby->broker->params.topology;
    CHECK(site_runs_queues(next));
    next->role = (uint8_t)role;
    next->home_id = cluster_home_id(t);
    next->is_opening = next->closes_clients = next->awaits_confirmation = next->has_state = false;
    next->released_wall_ms = clocks_site_wall_ms(c);
    next->spares = 0;
    topology_lives(t, raise_floor, next);
    for (unsigned node = 1; node < MEMBERS_MAX; node++) {
        uint32_t floor = meta_machine_floor(c->meta->machine.meta, (uint8_t)node);
        if (next->floors[node] < floor) next->floors[node] = floor;
    }
}

void role_start_serving(struct site *next, enum site_role role)
{
    next->role = (uint8_t)role;
    next->promoted_step = next->step;
    next->is_opening = true;
    next->has_state = next->has_diverged = next->takes_over = false;
    next->awaits_confirmation = next->skips_downtime = false;
    next->continues_timeline = next->forked_timeline = 0;
    next->offer = (struct site_base){0};
    next->gateway = 0;
    next->recovery = (struct site_recovery){0};
}

uint32_t role_next_timeline(const struct site *site, uint32_t above)
{
    uint32_t highest = site->timeline > site->peer_timeline ? site->timeline : site->peer_timeline;
    if (highest < above) highest = above;
    return highest + (highest % 2 == site->side ? 2 : 1);
}

/* A failover cannot know whether the other site was promoted too. The pair's clock makes the later of the two win. It
 * also outranks a timeline that the other site has just started for a forced recovery. */
static uint32_t failover_floor(const struct coordinator *c)
{
    uint64_t wall_s = clocks_pair_wall_ms(c->standby) / 1000;
    uint64_t by_clock = wall_s > TIMELINE_EPOCH_S ? 2 * (wall_s - TIMELINE_EPOCH_S) : 0;
    uint32_t by_count = role_next_timeline(site_of(c->standby), 0);
    return by_clock > by_count && by_clock < TIMELINE_BY_CLOCK_MAX ? (uint32_t)by_clock : by_count;
}

/* After a failover the other site is no standby, and cannot be promoted before it has become one. */
void role_promote(const struct coordinator *c, struct site *next, bool has_everything)
{
    uint32_t timeline = next->timeline;
    bool has_diverged =
        next->has_diverged; /* The other site has reused numbers, so the marks of the fork prove nothing. */
    role_start_serving(next, SITE_PRIMARY);
    next->timeline = role_next_timeline(next, has_everything ? 0 : failover_floor(c));
    next->continues_timeline = has_everything ? timeline : 0;
    next->forked_timeline = has_everything || has_diverged ? 0 : timeline;
    next->has_standby = has_everything;
    if (!has_everything) next->peer_level = 0;
    /* The archive goes on through a switchover, and orders its cuts by their IDs. */
    if (has_everything && c->peer_cut_term >= cut_own_term(c))
        next->cut_term_offset = (uint32_t)(c->peer_cut_term + 1 - c->term);
}

void role_change_partner(const struct coordinator *c, struct site *next, uint64_t partner)
{
    bool was_replaced = next->promoted_step && !next->has_standby;
    if (was_replaced && !next->unfenced && standby_is_at_version_1(c->standby)) next->unfenced = next->partner;
    next->partner = partner;
}

void role_unpair(struct site *next)
{
    next->pair = next->partner = next->unfenced = 0;
    next->peer_timeline = 0;
    memset(next->secret, 0, sizeof next->secret);
    memset(next->peers, 0, sizeof next->peers);
}

/* --- what the other site's state calls for --- */

static void become_standby_of_successor(struct site *next, const struct standby_peer *peer)
{
    next->role = SITE_STANDBY;
    next->has_standby = false;
    next->has_state = next->base_is_own = true;
    next->timeline = next->base_timeline = peer->timeline;
    next->base_step = next->step;
    next->base_cut = next->base_spares = next->released_cut = 0;
    next->spares = peer->spares;
}

static void fence(const struct coordinator *c, struct site *next, uint32_t timeline)
{
    if (next->role == SITE_PRIMARY) role_stop_serving(c, next, SITE_FENCED);
    next->role = SITE_FENCED;
    next->peer_timeline = timeline;
    /* A site that knew of no standby has not noted its restarts, so it may have been restored at any time until now. */
    if (!next->has_standby) next->resumed_wall_ms = standby_wall_ms(c->standby);
    next->has_standby = false;
    next->peer_level = 0;
}

static bool yield_to_successor(struct coordinator *c, struct site *next)
{
    const struct standby_peer *peer = &c->peer;
    if (peer->timeline <= next->timeline || peer->role == SITE_STANDBY) return false;
    bool is_switchover =
        next->role == SITE_DEMOTED && peer->continues_timeline == next->timeline && !next->recovery.needs_timeline;
    if (is_switchover && archive_is_handing_over(c->standby)) return false;
    next->peer_timeline = peer->timeline;
    if (is_switchover) become_standby_of_successor(next, peer);
    else fence(c, next, peer->timeline);
    return true;
}

/* Only the partner gets entries, so only one site can take over in a switchover. The partner is the standby that answers at
 * the addresses which the operator gave. A primary that awaits confirmation keeps waiting for the previous one. */
static bool choose_partner(const struct coordinator *c, struct site *next)
{
    uint64_t now_ms = now_of(c->standby), replied_ms = c->peer_replied_ms ? c->peer_replied_ms : c->since_ms;
    bool has_candidate =
        c->candidate.pair == next->pair && c->candidate.id != next->partner && now_ms < c->candidate_ms + REPEAT_MS;
    if (!has_candidate || next->role != SITE_PRIMARY || next->awaits_confirmation) return false;
    if (next->partner && now_ms < replied_ms + PEER_VALID_MS) return false;
    role_change_partner(c, next, c->candidate.id);
    return true;
}

/* Only a message from after this leader's election shows that the standby was not promoted during an outage. */
static bool note_standby(struct coordinator *c, struct site *next)
{
    const struct standby_peer *peer = &c->peer;
    if (!coordinator_hears_standby(c)) return false;
    bool changes = !next->has_standby || next->awaits_confirmation || next->peer_level != peer->members_level;
    if (!next->has_standby || next->awaits_confirmation) next->resumed_wall_ms = standby_wall_ms(c->standby);
    next->has_standby = true;
    next->awaits_confirmation = false;
    next->peer_level = peer->members_level;
    return changes;
}

/* A partner that is fenced on an older timeline has not replaced this site either. */
static bool note_fenced_partner(const struct coordinator *c, struct site *next)
{
    if (!next->awaits_confirmation || c->peer.role != SITE_FENCED || c->peer.timeline >= next->timeline) return false;
    next->awaits_confirmation = false;
    next->resumed_wall_ms = standby_wall_ms(c->standby);
    return true;
}

static bool note_primary(struct coordinator *c, struct site *next)
{
    const struct standby_peer *peer = &c->peer;
    if (coordinator_check_primary(c, peer)) return false;
    bool takes_over = peer->role == SITE_DEMOTED && peer->timeline == next->timeline && peer->partner == next->home_id;
    if (takes_over && next->has_state && next->released_cut == SITE_FINAL_CUT) {
        role_promote(c, next, true);
        return true;
    }
    bool changes = next->peer_level != peer->members_level || next->peer_timeline < peer->timeline ||
                   (peer->spares & ~next->spares) || next->takes_over != takes_over;
    next->takes_over = takes_over;
    next->peer_level = peer->members_level;
    next->spares |= peer->spares;
    if (next->peer_timeline < peer->timeline) next->peer_timeline = peer->timeline;
    return changes;
}

/* A site that went back to before its own promotion, and was promoted again, has a higher timeline but older data. */
static bool peer_skipped_timeline(const struct coordinator *c, const struct site *site)
{
    if (!coordinator_hears_peer(c) || c->peer.role == SITE_STANDBY) return false;
    return c->peer.timeline > site->timeline && c->peer_forked_timeline && c->peer_forked_timeline < site->timeline;
}

/* The primary can tell only while its log reaches back to the standby's last entry, so the standby must remember it. */
static bool note_divergence(const struct coordinator *c, struct site *next)
{
    if (!next->has_state || next->has_diverged) return false;
    if (!release_has_status(c, FETCH_DIVERGED) && !peer_skipped_timeline(c, next)) return false;
    next->has_diverged = true;
    next->offer = (struct site_base){0};
    return true;
}

static bool note_fenced(struct coordinator *c, struct site *next)
{
    bool is_fenced = next->unfenced && next->unfenced == c->fenced;
    c->fenced = 0;
    if (!is_fenced) return false;
    next->unfenced = 0;
    if (next->role == SITE_ALONE) role_unpair(next);
    return true;
}

bool role_follow_peer(struct coordinator *c, struct site *next)
{
    if (!next->pair) return false;
    if (note_fenced(c, next)) return true;
    if (next->role == SITE_STANDBY)
        return note_divergence(c, next) || (coordinator_hears_peer(c) && note_primary(c, next));
    if (next->role != SITE_PRIMARY && next->role != SITE_DEMOTED) return false;
    if (c->rival_timeline > next->timeline) {
        fence(c, next, c->rival_timeline);
        return true;
    }
    if (coordinator_hears_peer(c) &&
        (yield_to_successor(c, next) || note_standby(c, next) || note_fenced_partner(c, next)))
        return true;
    return choose_partner(c, next);
}

/* --- the end of a promotion --- */

static bool all_groups_run(const struct coordinator *c, const struct site *site)
{
    const struct broker *b = c->standby->broker;
    for (uint32_t group = 1; group < b->params.group_count; group++) {
        const struct group_view *g = &c->groups[group];
        bool runs = coordinator_has_report(c, group) && !(g->flags & REPORT_FROZEN) &&
                    (g->promoted_step == site->promoted_step || g->flags & REPORT_UNTOUCHED);
        if (!runs && topology_group_is_there(b->params.topology, group)) return false;
    }
    return true;
}

bool role_finish_opening(struct coordinator *c, struct site *next)
{
    uint64_t now_ms = now_of(c->standby);
    if (!next->is_opening) c->opening_since_ms = 0;
    else if (!c->opening_since_ms) c->opening_since_ms = now_ms;
    if (!next->is_opening || (!all_groups_run(c, next) && now_ms < c->opening_since_ms + OPENING_MAX_MS)) return false;
    next->is_opening = false;
    return true;
}
