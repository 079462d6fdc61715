/* Now and then, a leader digests its state at a marker, so that a replay of the archive can prove its result. */
#include "node/sites/standby/standby_internal.h"
#include "replication/group/compare.h"

enum {
    DIGEST_EVERY_MIN_MS = 5000,
    DIGEST_EVERY_MAX_MS = 6 * 3600000,
    DIGEST_PAUSE_FACTOR = 2000, /* The group applies nothing meanwhile, so it spends only this part of its time so. */
};

static void compute(struct fiber *f, void *arg)
{
    struct standby_group *g = arg;
    uint64_t value = site_machine_digest_data(&g->machine, f);
    g->archive.digest = (struct archived_digest){g->archive.digesting_index, value, compare_build()};
    g->standby->has_news = true;
}

void archive_digest_at(struct standby_group *g, const struct entry *marker)
{
    struct archive_source *a = &g->archive;
    if (!g->group || !a->fetch.is_open || now_of(g->standby) < a->digest_at_ms) return;
    a->digesting_index = marker->index;
    a->digest_began_ms = now_of(g->standby);
    a->digest_at_ms = a->digest_began_ms + DIGEST_EVERY_MIN_MS;
    group_read_at_entry(g->group, compute, g);
}

bool archive_digest_turn(struct standby_group *g)
{
    struct archive_source *a = &g->archive;
    if (!a->digesting_index) return false;
    if (a->digest.index != a->digesting_index) return true;
    uint64_t rest_ms = DIGEST_PAUSE_FACTOR * (now_of(g->standby) - a->digest_began_ms);
    a->digest_at_ms += rest_ms < DIGEST_EVERY_MAX_MS ? rest_ms : DIGEST_EVERY_MAX_MS;
    a->digesting_index = 0;
    return false;
}
