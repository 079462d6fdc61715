/* Loads and saves the progress of this node's shovels (node/sites/links/shovel/progress.h). */
#include <stdlib.h>

#include "base/mem.h"
#include "node/runtime/link_runner/runner_internal.h"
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

static enum shovel_save_need need_of(const struct runner *r, const struct worker *w)
{
    const struct shovel *shovel = worker_shovel(w);
    return shovel ? shovel_save_need(shovel, loop_now_ms(r->worker_host.loop)) : SHOVEL_SAVE_NOTHING;
}

static void start_timer(struct runner *r)
{
    if (!r->save_timer_runs)
        loop_timer_start(r->save_timer, 1, 0); /* With 0 it could keep the loop from its sockets. */
    r->save_timer_runs = true;
}

static void end_save(struct runner *r, struct worker *w, enum shovel_save_result result)
{
    shovel_save_end(worker_shovel(w), result, loop_now_ms(r->worker_host.loop));
    if (result == SHOVEL_SAVED || result == SHOVEL_SAVE_FAILED) worker_turn(w);
    else worker_drain(w, WORKER_DRAIN_MS); /* It is started again with what is stored, if it still exists. */
}

/* Without a majority, the save would only keep its worker from stopping for the publish timeout. */
static void begin_save(struct runner *r, struct worker *w)
{
    CHECK(r->save_count < RUNNER_SAVES_MAX);
    if (!r->may_save) {
        end_save(r, w, SHOVEL_SAVE_FAILED);
        return;
    }
    const struct plan_item *item = worker_item(w);
    char name[SHOVEL_PROGRESS_NAME_SIZE], *text = shovel_save_begin(worker_shovel(w));
    shovel_progress_name(slice_str(item->vhost), slice_str(item->name), name);
    struct topology_command c = internal_state_command(name, text);
    r->saves[r->save_count++] = (struct save){w, node_change_begin(r->node, &c)};
    free(text);
    start_timer(r);
}

static enum shovel_save_result result_of(uint16_t reply_code)
{
    if (reply_code == AMQP_NOT_FOUND) return SHOVEL_SAVE_DELETED;
    if (reply_code == SHOVEL_PROGRESS_CONFLICT) return SHOVEL_SAVE_REFUSED;
    return reply_code ? SHOVEL_SAVE_FAILED : SHOVEL_SAVED;
}

static void end_answered_saves(struct runner *r)
{
    size_t kept = 0;
    for (size_t i = 0; i < r->save_count; i++) {
        struct save save = r->saves[i];
        uint16_t reply_code;
        if (!node_change_poll(save.change, &reply_code)) {
            r->saves[kept++] = save;
            continue;
        }
        node_change_end(save.change);
        end_save(r, save.worker, result_of(reply_code));
    }
    r->save_count = kept;
}

/* Continues where the last call has stopped, so that every shovel gets its turn. */
static struct worker *next_worker(struct runner *r)
{
    return r->workers[r->next_saver++ % r->worker_count];
}

void progress_request(void *runner)
{
    struct runner *r = runner;
    r->save_requested = true;
    start_timer(r);
}

void progress_save_urgent(void *runner)
{
    struct runner *r = runner;
    r->save_timer_runs = false;
    end_answered_saves(r);
    if (r->save_requested) {
        r->save_requested = false;
        for (size_t i = 0; i < r->worker_count && r->save_count < RUNNER_SAVES_MAX; i++) {
            struct worker *w = next_worker(r);
            if (need_of(r, w) == SHOVEL_SAVE_NOW) begin_save(r, w);
        }
        if (r->save_count == RUNNER_SAVES_MAX) r->save_requested = true;
    }
    if (r->save_count) start_timer(r);
}

void progress_save_one(struct runner *r)
{
    for (size_t i = 0; i < r->worker_count && r->save_count < RUNNER_SAVES_MAX; i++) {
        struct worker *w = next_worker(r);
        enum shovel_save_need need = need_of(r, w);
        if (need != SHOVEL_SAVE_SOON && need != SHOVEL_SAVE_NOW) continue;
        begin_save(r, w);
        return;
    }
}

void progress_stop(struct runner *r)
{
    while (r->save_count) node_change_end(r->saves[--r->save_count].change);
}
