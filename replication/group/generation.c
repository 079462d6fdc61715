#include "replication/group/generation.h"

#include "base/check.h"
#include "replication/group/forced_term.h"
#include "replication/group/group_internal.h"

/* libraft expects the first entry to have term 1, whatever the current term is. */
static void append_first(const struct group_params *params, uint8_t type, uint64_t index, struct slice bytes)
{
    struct blob *blob = blob_copy(bytes.data, bytes.size);
    struct entry *e = entry_from_blob(type, index, 1, blob, 0, blob->size);
    log_append_entry(params->log, params->id, e);
    entry_unref(e);
    blob_unref(blob);
}

void group_found(const struct group_params *params, struct slice command)
{
    struct log_group_state state;
    struct store_manifest manifest;
    CHECK(params->member_count);
    log_group_state(params->log, params->id, &state);
    store_manifest(params->store, &manifest);
    if (manifest.index || state.snapshot_index || state.last_index > 1) return;
    if (!state.last_index) {
        struct buf configuration = {0};
        uint64_t term = generation_base_term(generation_of_term(params->floor.term)) + 1;
        core_configuration_encode(params->members, params->member_count, &configuration);
        log_append_vote(params->log, params->id, term, 0);
        append_first(params, ENTRY_CHANGE, 1, buf_slice(&configuration));
        buf_close(&configuration);
    }
    if (command.size) append_first(params, ENTRY_COMMAND, 2, command);
}

void group_abandon(struct group *g)
{
    g->dropped = true;
    group_wake(g);
}

bool group_was_overruled(const struct group *g, struct group_floor floor)
{
    struct log_group_state state;
    log_group_state(g->params.log, g->params.id, &state);
    uint64_t term = state.last_index < state.first_index
                        ? state.snapshot_term
                        : log_entry_term(g->params.log, g->params.id, state.last_index);
    if (term < g->params.floor.term) term = g->params.floor.term;
    bool is_recreated = generation_of_term(floor.term) > generation_of_term(term);
    return state.last_index && (g->history.has_diverged || is_recreated || forced_term_replaces(floor.term, term));
}
