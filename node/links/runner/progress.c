/* Loads and saves the progress of this node's shovels (node/links/shovel/progress.h). */
#include <stdlib.h>

#include "base/mem.h"
#include "node/links/runner/runner_internal.h"
#include "replication/sys/loop.h"
#include "router/shovel_progress.h"

void progress_load(struct plan *p, const struct topology *t)
{
    char name[SHOVEL_PROGRESS_NAME_SIZE];
    for (size_t i = 0; i < p->count; i++) {
        struct plan_item *item = &p->items[i];
        if (!plan_is_shovel(item)) continue;
        shovel_progress_name(slice_str(item->vhost), slice_str(item->name), name);
        const struct registry_item *stored = internal_state_find(t, name);
        mem_free(item->progress);
        item->progress = stored ? mem_strndup((const char *)stored->value.data, stored->value.size) : NULL;
    }
}

static enum shovel_save_result store(struct runner *r, const struct worker *w)
{
    const struct plan_item *item = worker_item(w);
    struct node_change_result result;
    char name[SHOVEL_PROGRESS_NAME_SIZE], *text = shovel_save_begin(worker_shovel(w));
    shovel_progress_name(slice_str(item->vhost), slice_str(item->name), name);
    struct topology_command c = internal_state_command(name, text);
    int reply_code = node_change(r->node, &c, &result);
    free(text);
    if (reply_code == AMQP_NOT_FOUND) return SHOVEL_SAVE_DELETED;
    if (reply_code == SHOVEL_PROGRESS_CONFLICT) return SHOVEL_SAVE_REFUSED;
    return reply_code ? SHOVEL_SAVE_FAILED : SHOVEL_SAVED;
}

static enum shovel_save_need need_of(const struct runner *r, const struct worker *w)
{
    const struct shovel *shovel = worker_shovel(w);
    return shovel ? shovel_save_need(shovel, loop_now_ms(r->worker_host.loop)) : SHOVEL_SAVE_NOTHING;
}

/* The thread waits for each save. Without a majority that would take the publish timeout, so it is not tried then, or
 * after a failure until the next look. */
static void save(struct runner *r, struct worker *w)
{
    enum shovel_save_result result = r->may_save ? store(r, w) : SHOVEL_SAVE_FAILED;
    r->may_save = result != SHOVEL_SAVE_FAILED;
    shovel_save_end(worker_shovel(w), result, loop_now_ms(r->worker_host.loop));
    if (result == SHOVEL_SAVED || result == SHOVEL_SAVE_FAILED) worker_turn(w);
    else worker_drain(w); /* It is started again with what is stored, if it still exists. */
}

void progress_request(void *runner)
{
    struct runner *r = runner;
    if (!r->save_requested) loop_timer_start(r->save_timer, 1, 0); /* With 0 it could keep the loop from its sockets. */
    r->save_requested = true;
}

void progress_save_urgent(void *runner)
{
    struct runner *r = runner;
    r->save_requested = false;
    for (size_t i = 0; i < r->worker_count; i++)
        if (need_of(r, r->workers[i]) == SHOVEL_SAVE_NOW) save(r, r->workers[i]);
}

void progress_save_one(struct runner *r)
{
    for (size_t i = 0; i < r->worker_count; i++) {
        struct worker *w = r->workers[r->next_saver++ % r->worker_count];
        if (need_of(r, w) == SHOVEL_SAVE_NOTHING) continue;
        save(r, w);
        return;
    }
}
