/* Runs the surveys of shared segments (replication/store/sharing.h) in small steps beside the replica's other work. */
#include "replication/group/group_internal.h"
#include "replication/store/sharing.h"

enum { LISTINGS_PER_STEP = 16, STEP_PAUSE_MS = 10 };

static bool list_next(struct group *g, struct buf *items)
{
    const struct machine *m = &g->params.machine;
    struct group_survey *s = &g->survey;
    buf_clear(items);
    enum machine_listing result = m->ops->list_contents(m->self, s->segment, &s->cursor, items);
    const struct content_item *item = (const struct content_item *)items->data;
    for (size_t i = 0; i < items->size / sizeof *item; i++) survey_add(s->running, item[i].where);
    if (result == LISTING_CONTINUES) return true;
    survey_close(s->running, result == LISTING_ENDS);
    s->running = NULL;
    s->cursor = (struct content_name){0};
    return false;
}

void group_survey_turn(struct group *g)
{
    struct group_survey *s = &g->survey;
    if (g->now_ms < s->next_ms) return;
    s->next_ms = g->now_ms + STEP_PAUSE_MS;
    if (g->fiber || g->damage.is_broken || stall_is_stalled(g) || !g->params.machine.ops->list_contents) return;
    if (!s->running) s->running = survey_open(g->params.store, &s->segment);
    if (!s->running) {
        s->next_ms = g->now_ms + GROUP_DEAD_CHECK_MS;
        return;
    }
    struct buf items = {0};
    for (unsigned i = 0; i < LISTINGS_PER_STEP && list_next(g, &items); i++) continue;
    buf_close(&items);
}

void group_survey_cancel(struct group *g)
{
    if (g->survey.running) survey_close(g->survey.running, false);
    g->survey = (struct group_survey){0};
}
