/* Time across the sites. Their wall clocks can differ by any amount, so each duration is measured by one clock
 * (docs/internals/standby.md#time). */
#include "node/sites/standby/coordinator.h"

enum {
    PRECISION_MS = 1000,      /* Differences between clocks are rounded, so that latency is not taken for one. */
    ROUND_TRIP_MAX_MS = 1000, /* of a measurement. Half of it is the error, which the rounding must hide. */
};

static uint64_t elapsed_ms(uint64_t from_ms, uint64_t until_ms)
{
    return until_ms > from_ms ? until_ms - from_ms : 0;
}

static int64_t difference_ms(uint64_t a_ms, uint64_t b_ms)
{
    uint64_t distance_ms = elapsed_ms(a_ms, b_ms) + elapsed_ms(b_ms, a_ms);
    uint64_t rounded_ms = (distance_ms + PRECISION_MS / 2) / PRECISION_MS * PRECISION_MS;
    return (int64_t)(a_ms > b_ms ? rounded_ms : 0 - rounded_ms);
}

/* --- the time of a cut --- */

void clocks_note_leader(struct coordinator *c, uint64_t wall_ms)
{
    int64_t behind_ms = difference_ms(standby_wall_ms(c->standby), wall_ms);
    if (behind_ms > c->cut.round_behind_ms) c->cut.round_behind_ms = behind_ms;
}

/* A clock that has just stepped forward is not in the groups' entries yet, so a step counts from the next round on. */
void clocks_end_round(struct coordinator *c)
{
    struct cut *cut = &c->cut;
    uint64_t now_ms = now_of(c->standby), wall_ms = standby_wall_ms(c->standby) - (uint64_t)cut->round_behind_ms;
    bool has_stepped = cut->current && difference_ms(wall_ms, now_ms + cut->round_offset_ms) > 0;
    cut->offset_ms = has_stepped ? cut->round_offset_ms : wall_ms - now_ms;
    cut->round_offset_ms = wall_ms - now_ms;
}

uint64_t clocks_site_wall_ms(const struct coordinator *c)
{
    return c->cut.current ? now_of(c->standby) + c->cut.offset_ms : standby_wall_ms(c->standby);
}

/* --- the other site's clock --- */

void clocks_measure_peer(struct coordinator *c, uint64_t sent_ms, uint64_t peer_wall_ms)
{
    uint64_t round_trip_ms = now_of(c->standby) - sent_ms;
    if (!peer_wall_ms || round_trip_ms >= ROUND_TRIP_MAX_MS) return;
    c->peer_ahead_ms = difference_ms(peer_wall_ms + round_trip_ms / 2, standby_wall_ms(c->standby));
    c->has_measured_peer = true;
}

bool clocks_decide(struct coordinator *c, struct site *next)
{
    uint64_t change_ms = (uint64_t)c->peer_ahead_ms - (uint64_t)next->clocks.peer_ahead_ms;
    bool is_rounding = change_ms + PRECISION_MS <= 2 * (uint64_t)PRECISION_MS;
    if (!c->has_measured_peer || is_rounding || !standby_is_at_version_1(c->standby)) return false;
    next->clocks.peer_ahead_ms = c->peer_ahead_ms;
    return true;
}

static uint64_t peer_wall_ms(const struct standby *s)
{
    return standby_wall_ms(s) + (uint64_t)site_of(s)->clocks.peer_ahead_ms;
}

uint64_t clocks_pair_wall_ms(const struct standby *s)
{
    return site_of(s)->side ? standby_wall_ms(s) : peer_wall_ms(s);
}

/* --- the age of the released cut --- */

void clocks_note_release(const struct standby *s, struct site *next, uint64_t cut_wall_ms)
{
    next->released_wall_ms = cut_wall_ms;
    next->clocks.released_ms = standby_is_at_version_1(s) ? standby_wall_ms(s) : 0;
}

void clocks_turn(struct standby *s)
{
    bool was_replaying = !s->seen_release.had_caught_up;
    s->seen_release.had_caught_up = s->broker->has_caught_up;
    if (s->seen_release.wall_ms == site_of(s)->released_wall_ms) return;
    s->seen_release.precedes_start = was_replaying;
    s->seen_release.wall_ms = site_of(s)->released_wall_ms;
    s->seen_release.at_ms = now_of(s);
}

uint64_t clocks_estimate_rpo_ms(const struct standby *s)
{
    const struct site *site = site_of(s);
    bool is_own_state = site->base_is_own && !site->released_cut;
    return elapsed_ms(site->released_wall_ms, is_own_state ? standby_wall_ms(s) : peer_wall_ms(s));
}

bool standby_measure_skew(const struct standby *s, uint64_t *ahead_ms)
{
    if (!s->seen_release.wall_ms || s->seen_release.precedes_start) return false;
    uint64_t age_ms = elapsed_ms(s->seen_release.at_ms, now_of(s));
    *ahead_ms = elapsed_ms(s->seen_release.wall_ms + age_ms, standby_wall_ms(s));
    return true;
}

/* Errs on the side of too short. The monotonic clock misses the time before this node's start. This site's wall clock
 * supplies that, but another node may have timed the release, so it counts only as far as the time of the cut agrees. */
static uint64_t release_age_ms(const struct standby *s)
{
    const struct site *site = site_of(s);
    uint64_t age_ms = elapsed_ms(s->seen_release.at_ms, now_of(s));
    if (!s->seen_release.precedes_start || !site->clocks.released_ms) return age_ms;
    uint64_t since_release_ms = elapsed_ms(site->clocks.released_ms, standby_wall_ms(s));
    uint64_t cut_ms = site->released_wall_ms + s->params.io.stored_skew_ms(s->params.io.self);
    uint64_t since_cut_ms = elapsed_ms(cut_ms, standby_wall_ms(s));
    uint64_t by_wall_ms = since_release_ms < since_cut_ms ? since_release_ms : since_cut_ms;
    return by_wall_ms > age_ms ? by_wall_ms : age_ms;
}

/* The group counts this site's wall time minus that of its last entry, less what is skipped. What remains is the time up
 * to the cut by the other site's clock, plus the age of the cut by this one's. */
void clocks_time_promotion(const struct standby_group *g, struct promotion *p)
{
    const struct standby *s = g->standby;
    const struct site *site = site_of(s);
    /* A site that resumes its own state has had an ordinary outage, and an operator can ask for that after a restore. */
    bool is_restore = site->skips_downtime;
    if (!is_restore && (!site->pair || !site_machine_follows(&g->machine))) return;
    uint64_t wall_ms = standby_wall_ms(s);
    p->skipped_ms = (int64_t)(wall_ms - (is_restore ? 0 : release_age_ms(s)) - site->released_wall_ms);
    if (standby_is_at_version_1(s)) p->wall_ms = wall_ms;
}
