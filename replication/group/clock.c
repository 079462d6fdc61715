/* The two times that a leader writes into its entries (docs/internals/decisions/0024-two-clocks.md).
 *
 * Elapsed time is what the machine counts durations by. The leader adds the time that has passed to that of the last
 * entry, so a wall clock that steps changes nothing. Every replica knows when the last entry arrived, and continues
 * from there if it leads next. A replica that has received no entry since its start does not know that, so a leader
 * writes an entry as soon as a member has come back: in a rolling restart that member may be the next to lead.
 *
 * If a new leader has received no entry since its start, it continues from the time of the last applied entry and
 * marks its first entry as following an outage. The machine then derives the downtime from the wall time. */
#include "replication/group/clock.h"

#include "replication/entry_rollback.h"
#include "replication/group/group_internal.h"

enum { ROUNDING_MS = 2 /* Both clocks count whole milliseconds, so their difference varies by this much. */ };

static bool uses_wall_clock(const struct group *g)
{
    const struct machine *m = &g->params.machine;
    return m->ops->uses_wall_clock && m->ops->uses_wall_clock(m->self);
}

void clock_entry(struct group *g, const struct entry *e)
{
    struct group_clock *c = &g->clock;
    if (entry_stops_clock(e)) c->runs = false;
    if (!entry_time_ms(e, &c->last_ms)) return;
    c->at_ms = g->now_ms;
    c->runs = true;
    c->tell_at_ms = 0;
    uint64_t wall_ms = entry_wall(e).ms;
    if (wall_ms) c->offset_ms = (int64_t)(wall_ms - c->last_ms);
}

void clock_turn(struct group *g, uint64_t wall_ms)
{
    const struct machine *m = &g->params.machine;
    struct group_clock *c = &g->clock;
    uint64_t applied_ms = m->ops->time_ms ? m->ops->time_ms(m->self) : 0;
    /* A machine below feature level 5 cannot count downtime itself, so its time jumps to the wall clock. */
    uint64_t now_ms = c->runs ? c->last_ms + (g->now_ms - c->at_ms) : uses_wall_clock(g) ? applied_ms : wall_ms;
    c->wall_ms = wall_ms;
    g->machine_ms = now_ms > applied_ms ? now_ms : applied_ms;
    if (c->runs && applied_ms > now_ms) { /* The machine has added downtime. Continue from there. */
        c->offset_ms -= (int64_t)(applied_ms - now_ms);
        c->last_ms = applied_ms;
        c->at_ms = g->now_ms;
    }
}

/* The machine must see every step of the wall clock, also while no client writes. Pieces carry no wall time, so the
 * smallest difference is written before them. */
static bool wall_clock_has_news(const struct group *g)
{
    const struct group_clock *c = &g->clock;
    if (!uses_wall_clock(g)) return false;
    int64_t moved_ms = (int64_t)(c->wall_ms - g->machine_ms) - c->offset_ms;
    int64_t tolerance_ms = group_sends_pieces(g) && !g->large.sent ? ROUNDING_MS : ENTRY_CLOCK_STEP_MS;
    return !c->runs || moved_ms > tolerance_ms || moved_ms < -tolerance_ms;
}

static bool must_mark_rollback(const struct group *g)
{
    return g->clock.marks_rollback && g->clock.rollback_term == g->lead_term && uses_wall_clock(g);
}

uint64_t clock_deadline_ms(const struct group *g)
{
    if (g->params.frozen && *g->params.frozen) return UINT64_MAX;
    if (wall_clock_has_news(g) || must_mark_rollback(g)) return g->turn_ms;
    return g->clock.tell_at_ms ? g->clock.tell_at_ms : UINT64_MAX;
}

struct part clock_entry_header(struct group *g)
{
    struct group_clock *c = &g->clock;
    if (!uses_wall_clock(g)) return entry_header(g->machine_ms);
    struct entry_wall wall = {.ms = c->wall_ms, .after_outage = !c->runs, .after_freeze = c->was_frozen};
    struct part header = entry_header_with_wall(g->machine_ms, wall);
    if (must_mark_rollback(g)) entry_header_mark_rollback(header);
    c->was_frozen = c->marks_rollback = false;
    return header;
}

void group_note_rollback(struct group *g)
{
    if (core_state(g->core) != CORE_LEADER || g->clock.rollback_term == core_term(g->core)) return;
    g->clock.rollback_term = core_term(g->core);
    g->clock.marks_rollback = true;
    group_wake(g);
}

bool group_clock_runs(const struct group *g)
{
    return g->clock.runs;
}

void group_note_freeze(struct group *g)
{
    g->clock.was_frozen = true;
}

uint64_t group_machine_ms(const struct group *g)
{
    return g->machine_ms;
}

uint64_t group_machine_ms_at(const struct group *g, uint64_t now_ms)
{
    const struct group_clock *c = &g->clock;
    uint64_t at_ms = c->runs && now_ms > c->at_ms ? c->last_ms + (now_ms - c->at_ms) : 0;
    return at_ms > g->machine_ms ? at_ms : g->machine_ms;
}

void clock_member_answers(struct group *g)
{
    if (g->params.machine.ops->time_ms) g->clock.tell_at_ms = g->now_ms + 1;
}
