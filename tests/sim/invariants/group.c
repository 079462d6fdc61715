#include "tests/sim/invariants/invariants.h"

#include "base/check.h"
#include "replication/group/group_internal.h"

/* Raft counts an entry as stored only when its write has completed. */
static void check_writes(const struct group *g, uint64_t last_index)
{
    uint64_t index = core_last_stored(g->core), lsn = 0;
    for (size_t i = 0; i < g->write_count; i++) {
        const struct write *w = &g->writes[(g->write_head + i) & (g->write_capacity - 1)];
        CHECK(w->lsn > lsn);
        lsn = w->lsn;
        if (w->first > w->last) continue;
        CHECK(w->first == index + 1);
        index = w->last;
    }
    CHECK(index == last_index);
}

void group_check(const struct group *g)
{
    struct log_group_state log;
    struct store_manifest manifest;
    if (g->dropped || g->params.rebuilds) return; /* Raft does not run. */
    log_group_state(g->params.log, g->params.id, &log);
    CHECK(log.term == core_term(g->core));
    CHECK(g->snapshot_index <= g->applied);
    CHECK(g->applied <= g->commit);
    if (g->leading) CHECK(g->applied >= g->barrier_index);
    else CHECK(!g->batch_count);
    if (snapshot_installing(g)) return; /* The store, the log and Raft switch to the snapshot one after another. */
    store_manifest(g->params.store, &manifest);
    CHECK(manifest.index >= g->snapshot_index);
    CHECK(manifest.index <= core_last_stored(g->core));
    CHECK(log.first_index <= manifest.index + 1);
    CHECK(log.last_index == core_last_index(g->core));
    CHECK(log_entry_term(g->params.log, g->params.id, log.last_index) <= log.term);
    CHECK(g->commit <= log.last_index);
    check_writes(g, log.last_index);
}
