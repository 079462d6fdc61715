/* A replica that needs a snapshot does not know the newer names of messages, and damage on the sender keeps it from
 * learning them. It searches its segments by checksum instead, so that its peers get their copy or know that there is none
 * (docs/internals/decisions/0030-discarding-damaged-messages.md). */
#include "replication/group/lost.h"
#include "replication/group/repair_internal.h"
#include "replication/store/search.h"

enum { FULL_KEPT_MS = 10 * 60 * 1000 /* A full list then makes way for further records. */ };

/* The results outlast the requests, which time out long before a large replica has been searched. */
struct repair_search {
    struct sought_record records[GROUP_LOST_ITEMS_MAX];
    size_t done, running, count; /* The records are in this order: with a result, being searched for, and waiting. */
    uint32_t segment;
    uint64_t applied, ended_ms;
};

bool repair_is_left_behind(const struct group *g)
{
    const struct installs *in = g->installs;
    return in && in->has_saved_own_log && in->saved_applied == g->applied &&
           in->saved_last_index == core_last_index(g->core) && g->applied == g->commit &&
           (g->snapshot_index == g->applied || pieces_open(g));
}

static void search_on(void *arg, const struct err *err)
{
    struct group *g = arg;
    struct repair_search *s = g->installs->search;
    bool stops = err || g->dropped || (g->params.stopping && *g->params.stopping) || !repair_is_left_behind(g);
    if (!stops && store_search_next(g->params.store, &s->segment, s->records + s->done, s->running, search_on, g))
        return;
    if (!stops) s->done += s->running;
    s->running = 0;
    s->ended_ms = g->now_ms;
}

bool repair_search_result(struct group *g, struct location remote, uint64_t checksum, struct location *found)
{
    *found = (struct location){0};
    if (!checksum) return true; /* A zeroed record cannot be recognised. */
    if (!g->installs->search) g->installs->search = mem_zalloc(sizeof *g->installs->search);
    struct repair_search *s = g->installs->search;
    if (s->applied != g->applied || (s->done == GROUP_LOST_ITEMS_MAX && g->now_ms > s->ended_ms + FULL_KEPT_MS)) {
        if (s->running) return false;
        s->done = s->count = 0;
        s->applied = g->applied;
    }
    size_t i = 0;
    while (i < s->count && s->records[i].checksum != checksum) i++;
    if (i == s->count && i < GROUP_LOST_ITEMS_MAX) s->records[s->count++] = (struct sought_record){remote, checksum};
    if (i >= s->done) return false;
    *found = s->records[i].found;
    return !found->segment || store_has(g->params.store, *found);
}

void repair_search_start(struct group *g)
{
    struct repair_search *s = g->installs->search;
    if (!s || s->running || s->done == s->count) return;
    s->running = s->count - s->done;
    s->segment = 0;
    search_on(g, NULL);
}
