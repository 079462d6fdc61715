#include "replication/group/cut.h"

#include "base/check.h"
#include "replication/group/group_internal.h"

void group_pause_entries(struct group *g, uint64_t until_ms)
{
    g->cut.paused_until_ms = until_ms;
    group_wake(g);
}

bool group_entries_are_paused(const struct group *g, uint64_t now_ms)
{
    return g->leading && now_ms < g->cut.paused_until_ms && g->now_ms < g->cut.paused_until_ms;
}

int group_submit(struct group *g, struct part entry)
{
    if (!g->leading || g->dropped || core_state(g->core) != CORE_LEADER || core_term(g->core) != g->lead_term)
        return ERR_NOT_LEADER;
    if (core_transferring(g->core) || core_last_index(g->core) - g->commit >= GROUP_ENTRIES_IN_FLIGHT_MAX)
        return ERR_BUSY;
    group_wake(g);
    blob_ref(entry.blob);
    return batch_submit(g, &entry, 1) ? 0 : ERR_NOT_LEADER;
}

/* --- a checkpoint at a given entry --- */

bool group_postpone_checkpoints(struct group *g, uint64_t until_ms)
{
    if (g->checkpoint_again_ms < until_ms) g->checkpoint_again_ms = until_ms;
    return !g->checkpoint_running && !store_checkpoint_running(g->params.store);
}

void group_postpone_large_chunks(struct group *g, uint64_t until_ms)
{
    g->cut.large_chunks_from_ms = until_ms;
}

static void finish(struct group *g, bool durable)
{
    void (*done)(void *arg, bool durable) = g->cut.checkpoint_done;
    g->cut.checkpoint_done = NULL;
    g->cut.awaits_checkpoint = false;
    done(g->cut.checkpoint_arg, durable);
}

bool group_checkpoint_at_entry(struct group *g, void (*done)(void *arg, bool durable), void *arg)
{
    if (g->cut.checkpoint_done || g->checkpoint_running || pieces_open(g)) return false;
    g->cut.checkpoint_done = done;
    g->cut.checkpoint_arg = arg;
    g->cut.awaits_checkpoint = true;
    return true;
}

bool cut_holds_machine(struct group *g)
{
    if (!g->cut.awaits_checkpoint) return false;
    bool may_become_durable = (core_state(g->core) == CORE_LEADER || g->write_count) && !core_installing(g->core) &&
                              !log_waits_for_room(g->params.log);
    if (g->applied > core_last_stored(g->core) && may_become_durable) return true;
    g->cut.awaits_checkpoint = false;
    if (!g->checkpoint_running) group_checkpoint(g);
    if (!g->checkpoint_running || g->checkpoint_index != g->applied) finish(g, false);
    return g->fiber != NULL;
}

void cut_checkpoint_ended(struct group *g, bool durable)
{
    if (g->cut.checkpoint_done && !g->cut.awaits_checkpoint) finish(g, durable);
}

/* --- the rest --- */

void group_keep_log(struct group *g, uint64_t index)
{
    g->cut.keep_index = index;
}

void group_keep_log_for_archive(struct group *g, uint64_t index)
{
    g->cut.archive_index = index;
}

void group_read_at_entry(struct group *g, void (*reader)(struct fiber *f, void *arg), void *arg)
{
    CHECK(!g->compare.fiber);
    g->compare.reader = reader;
    g->compare.reader_arg = arg;
}

void group_stop(struct group *g)
{
    if (core_state(g->core) == CORE_LEADER) flow_send_last_commit(g);
    g->dropped = true;
    batch_drop(g);
}

void group_lose_state(struct group *g, const struct err *err)
{
    rebuild_break(g, err);
}

struct slice group_configuration(struct group *g, uint64_t *index)
{
    *index = g->conf_index;
    buf_clear(&g->history.bytes);
    buf_put_slice(&g->history.bytes, buf_slice(&g->conf));
    ancestry_put_after_configuration(&g->history.ancestry, g->applied, &g->history.bytes);
    return buf_slice(&g->history.bytes);
}
