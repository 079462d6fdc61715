/* Members whose copy no commit waits for.
 *
 * At ordinary load each entry is a message or two, and what a follower does for it is mostly waking up, syncing and
 * answering. So entries go at once to as many followers as make a majority, and to the others a moment later, many together.
 * First come those who would lead next: they have everything when this leader dies.
 *
 * Whoever has not kept up is not counted on. */
#include "replication/group/group_internal.h"

enum {
    LATER_MS = 10,      /* how much later */
    LATER_RIDES_MS = 3, /* from then on they go along with the entries of other groups */
    LATER_COMMIT_MS = 2,       /* when a commit takes so much longer than two usual ones, others may be quicker */
    LATER_PARTS = 256,         /* of a ms */
    LATER_WEIGHT = 16,         /* of what is usual, the newest commit is one part in so many */
};

static bool keeps_up(const struct group *g, const struct group_member *m)
{
    return m->node != g->params.node && m->role == GROUP_VOTER && core_match_index(g->core, m->node) >= g->commit &&
           g->params.io->connected(g->params.io->self, m->node) && !witness_is(g, m->node);
}

/* With the followers that come before this one there is a majority. */
static bool others_suffice(const struct group *g, uint8_t node)
{
    uint32_t voters = 0, others = 0;
    for (uint32_t i = 0; i < g->member_count; i++) voters += g->members[i].role == GROUP_VOTER;
    for (uint32_t place = 0; place < g->member_count; place++) {
        const struct group_member *m = election_line(g, place);
        if (m->node == node) return others >= voters / 2;
        others += keeps_up(g, m);
    }
    return false;
}

void later_commit_moved(struct group *g)
{
    uint64_t took_ms = g->now_ms - g->commit_moved_ms;
    if (took_ms > LATER_MS) took_ms = LATER_MS;
    g->commit_usual = (uint32_t)((g->commit_usual * (LATER_WEIGHT - 1) + took_ms * LATER_PARTS) / LATER_WEIGHT);
    g->commit_moved_ms = g->now_ms;
}

uint64_t later_deadline_ms(const struct group *g, const struct flow *f)
{
    uint64_t at = f->behind_ms + LATER_MS;
    uint64_t late_at = g->commit_moved_ms + LATER_COMMIT_MS + 2 * g->commit_usual / LATER_PARTS;
    return g->commit < core_last_index(g->core) && late_at < at ? late_at : at;
}

bool later_may_ride(const struct group *g, const struct flow *f)
{
    return g->now_ms >= f->behind_ms + LATER_RIDES_MS;
}

bool later_is_enough(const struct group *g, const struct flow *f)
{
    if (!g->params.commits_ride || !g->leading || core_transferring(g->core)) return false;
    if (g->now_ms >= later_deadline_ms(g, f) || f->wanted - f->sent > LATER_ENTRIES_MAX) return false;
    return log_entry_size(g->params.log, g->params.id, f->wanted) <= LATER_BYTES_MAX && others_suffice(g, f->node);
}
