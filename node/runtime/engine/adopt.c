/* Closes a replica that has reached a base copy of a standby or a restore, replaces its files, and opens it again
 * (node/sites/standby/adoption.c). Its log and its vote stay, as in a rebuild. */
#include "node/runtime/engine/engine_internal.h"
#include "replication/group/cut.h"

enum { RETRY_MS = 5000 }; /* after the disk has refused a step */

struct adoption_job {
    struct job job;
    struct engine *engine;
    uint32_t group;
    struct standby_adoption *adoption;
    char directory[LAYOUT_PATH_MAX];
    struct err err;
};

void adopt_begin(struct engine *e, uint32_t group)
{
    struct group_status status;
    group_status(e->groups[group].group, &status);
    e->rebuilds[group].was_leader = status.leader == e->params.node;
    rebuild_set_stage(e, group, ADOPTION_STOPPED);
    e->io->turn_soon(e->io->self);
}

static void retry_later(struct engine *e, uint32_t group, const struct err *err)
{
    engine_note(e, LOG_ERROR,
                "standby adoption_failed group=%u error=\"%s\" action=\"check the disk; the node retries\"", group,
                err->text);
    e->rebuilds[group].again_ms = e->now_ms + RETRY_MS;
    rebuild_set_stage(e, group, ADOPTION_CLOSED);
}

static void run_adoption(struct job *job)
{
    struct adoption_job *a = LIST_ITEM(job, struct adoption_job, job);
    a->err.code = standby_adoption_run(a->adoption, a->directory, &a->err);
}

static void on_adopted(struct job *job)
{
    struct adoption_job *a = LIST_ITEM(job, struct adoption_job, job);
    struct engine *e = a->engine;
    struct engine_rebuild *r = &e->rebuilds[a->group];
    e->removals--;
    standby_adoption_end(a->adoption, (int)a->err.code, &r->adopted_index, &r->adopted_term);
    if (a->err.code) retry_later(e, a->group, &a->err);
    else rebuild_set_stage(e, a->group, ADOPTION_CLOSED);
    e->io->turn_soon(e->io->self);
    mem_free(a);
}

/* Opening a replica takes everything in its log for durable, so it waits for a record that follows all of that. */
static void replace_files(struct engine *e, uint32_t group)
{
    struct standby_adoption *adoption = standby_adoption_begin(e->standby, group);
    struct log_group_state state;
    if (!adoption) return;
    broker_remove_group(e->broker, group);
    engine_witness_degraded(e, group, false);
    replica_close(e, group);
    log_group_state(e->log, group, &state);
    e->rebuilds[group].durable_at = log_append_vote(e->log, group, state.term, state.voted_for);
    struct adoption_job *a = mem_alloc(sizeof *a);
    *a = (struct adoption_job){{.run = run_adoption, .done = on_adopted}, e, group, adoption};
    replica_directory(e, group, a->directory, sizeof a->directory);
    rebuild_set_stage(e, group, ADOPTION_SWAPPING);
    e->removals++;
    executor_submit(e->params.store_executor, &a->job);
}

/* The log is trimmed at once, so that a replica without the base copy gets a snapshot instead of the entry. */
static void open_again(struct engine *e, uint32_t group)
{
    struct engine_rebuild *r = &e->rebuilds[group];
    struct err err;
    if (r->adopted_index) log_trim(e->log, group, r->adopted_index, r->adopted_term, r->adopted_index + 1);
    r->adopted_index = 0;
    rebuild_set_stage(e, group, REBUILD_NONE);
    int code = replica_open_stored(e, group, &err);
    if (rebuild_can_repair(e, group, code)) rebuild_begin(e, group, &err);
    else if (code) retry_later(e, group, &err);
    else if (r->was_leader && e->groups[group].group) group_resume_leading(e->groups[group].group);
}

void adoptions_turn(struct engine *e)
{
    for (uint32_t group = 0; e->rebuilding && !e->stopping && group < e->params.placement->group_count; group++) {
        const struct engine_rebuild *r = &e->rebuilds[group];
        const struct engine_group *g = &e->groups[group];
        bool may_open = r->stage == ADOPTION_CLOSED && e->now_ms >= r->again_ms && log_durable(e->log) >= r->durable_at;
        if (r->stage == ADOPTION_STOPPED && group_idle(g->group) && store_idle(g->store)) replace_files(e, group);
        else if (may_open && stall_disk_responds(e)) open_again(e, group);
    }
}
