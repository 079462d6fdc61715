/* The standby's coordinator releases the newest cut that every group has stored, and knows how old that cut is. */
#include "node/sites/standby/coordinator.h"

enum { FETCH_ON_EVERY_MS = 20 };

static bool is_current(const struct coordinator *c, uint32_t group)
{
    return c->groups[group].heard_ms && c->groups[group].base_step == site_of(c->standby)->base_step;
}

/* Reports are about committed entries, so even an old one is true until the next base copy. */
static bool has_marker(const struct coordinator *c, uint32_t group, uint64_t cut)
{
    if (!is_current(c, group)) return false;
    for (struct reader r = reader_of(buf_slice(&c->groups[group].ranges)); reader_left(&r);) {
        uint64_t first = reader_le64(&r), last = reader_le64(&r);
        if (cut <= last) return cut >= first;
    }
    return false;
}

enum cut_state { CUT_STORED, CUT_AWAITED, CUT_VOID };

/* A group that has a later marker but not this one has missed the cut. */
static enum cut_state state_of(const struct coordinator *c, const struct marker *marker)
{
    enum cut_state state = CUT_STORED;
    for (uint32_t group = 1; group < c->standby->group_count; group++) {
        if (!standby_set_has(c->standby, marker->spares, group) || has_marker(c, group, marker->cut)) continue;
        if (is_current(c, group) && c->groups[group].last_cut > marker->cut) return CUT_VOID;
        state = CUT_AWAITED;
    }
    return state;
}

static void let_fetch_on(struct coordinator *c, uint32_t group, uint64_t last_cut)
{
    struct draft draft = message_begin(MESSAGE_FETCH_ON, group, last_cut, true);
    message_send(c->standby, ADDRESS_OF_LEADER, &draft);
}

/* A group stops fetching when it has staged enough. Those that the next cut waits for must continue. */
static void ask_for_cut(struct coordinator *c, const struct marker *awaited)
{
    if (now_of(c->standby) < c->fetch_on_at_ms) return;
    c->fetch_on_at_ms = now_of(c->standby) + FETCH_ON_EVERY_MS;
    if (!awaited && c->groups[0].flags & REPORT_FULL) let_fetch_on(c, 0, c->groups[0].last_cut);
    for (uint32_t group = 1; awaited && group < c->standby->group_count; group++) {
        const struct group_view *g = &c->groups[group];
        if (g->flags & REPORT_FULL && standby_set_has(c->standby, awaited->spares, group) && g->last_cut < awaited->cut)
            let_fetch_on(c, group, g->last_cut);
    }
}

bool release_decide(struct coordinator *c, struct site *next)
{
    const struct stage *stage = &c->meta->machine.stage;
    struct marker marker, stored = {0};
    enum cut_state state = CUT_VOID;
    if (next->role != SITE_STANDBY || !next->has_state) return false;
    for (size_t cursor = 0; state != CUT_AWAITED && stage_next_marker(stage, &cursor, &marker);) {
        state = state_of(c, &marker);
        if (state == CUT_STORED && marker.cut > next->released_cut) stored = marker;
    }
    bool has_new_spares = state == CUT_AWAITED && (marker.spares & ~next->spares);
    if (has_new_spares) next->spares |= marker.spares;
    if (!stored.cut) {
        ask_for_cut(c, state == CUT_AWAITED ? &marker : NULL);
        return has_new_spares;
    }
    next->released_cut = stored.cut;
    next->released_wall_ms = stored.wall_ms;
    next->offer = (struct site_base){0}; /* The primary has vouched only for the previous state. */
    return true;
}

bool release_has_status(const struct coordinator *c, enum fetch_status status)
{
    for (uint32_t group = 0; group < c->standby->group_count; group++) {
        const struct group_view *g = &c->groups[group];
        if (!is_current(c, group) || !coordinator_has_report(c, group)) continue;
        if (g->fetch_status == status) return true;
    }
    return false;
}

bool release_is_stuck(const struct coordinator *c)
{
    for (uint32_t group = 0; group < c->standby->group_count; group++) {
        const struct buf *ranges = &c->groups[group].ranges;
        if (!is_current(c, group) || !(c->groups[group].flags & REPORT_TRUNCATED)) continue;
        struct reader r = reader_of(buf_slice(ranges));
        reader_le64(&r);
        if (reader_le64(&r) > site_of(c->standby)->released_cut) return true;
    }
    return release_has_status(c, FETCH_NEEDS_BASE);
}

/* --- the recovery point --- */

/* When the list is full, the oldest samples stay, because they are the next to be reached. */
void release_add_sample(struct coordinator *c, struct base_id id, int64_t time_ms)
{
    struct sample *last = c->sample_count ? &c->samples[c->sample_count - 1] : NULL;
    bool replaces = last && (base_id_equal(last->id, id) || c->sample_count == SAMPLES_MAX);
    if (replaces && base_id_equal(last->id, id) && last->time_ms > time_ms) return;
    *(replaces ? last : &c->samples[c->sample_count++]) = (struct sample){id, time_ms};
}

void release_update_view(struct coordinator *c)
{
    const struct site *site = site_of(c->standby);
    struct view *v = &c->standby->view;
    unsigned kept = 0;
    if (site->role == SITE_STANDBY && !site->has_state) v->is_fresh_known = false;
    for (unsigned i = 0; site->role == SITE_STANDBY && i < c->sample_count; i++) {
        struct sample sample = c->samples[i];
        bool is_reached =
            site->has_state && sample.id.timeline == site->timeline && sample.id.cut <= site->released_cut;
        if (is_reached && (!v->is_fresh_known || sample.time_ms > v->fresh_ms)) v->fresh_ms = sample.time_ms;
        v->is_fresh_known |= is_reached;
        if (!is_reached && sample.id.timeline >= c->peer.timeline) c->samples[kept++] = sample;
    }
    c->sample_count = kept;
}
