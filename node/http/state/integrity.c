#include "node/http/state/integrity.h"

#include "base/u64.h"
#include "node/http/state/shards.h"
#include "replication/sys/clock.h"

struct gathering {
    struct integrity *integrity;
    bool starts_pass;
    uint64_t oldest_ms; /* from which the age counts */
};

static void add_scrub(struct scrub_status *sum, const struct scrub_status *one)
{
    sum->running |= one->running;
    sum->pass_bytes += one->pass_bytes;
    sum->pass_bytes_expected += one->pass_bytes_expected;
    sum->completed_ms = u64_min(sum->completed_ms, one->completed_ms);
    sum->passes = u64_min(sum->passes, one->passes);
    sum->read_bytes += one->read_bytes;
    sum->found_files += one->found_files;
    sum->replaced_files += one->replaced_files;
    sum->damaged_files += one->damaged_files;
    sum->comparisons += one->comparisons;
    sum->mismatches += one->mismatches;
    sum->differing_replicas += one->differing_replicas;
    sum->requested_ms = u64_min(sum->requested_ms, one->requested_ms);
    sum->request_is_open |= one->request_is_open;
    sum->request_found_files += one->request_found_files;
}

static void add_shard(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct scrub_status one;
    if (g->starts_pass) shard_scrub_start(s);
    shard_scrub_status(s, &one);
    for (uint32_t group = 0; group < shard_settings(s)->placement.group_count; group++) {
        struct store_figures figures;
        shard_store_figures(s, group, &figures);
        one.damaged_files += figures.damaged_files;
    }
    add_scrub(&g->integrity->scrub, &one);
    shard_add_repairs(s, &g->integrity->repairs);
    g->oldest_ms = u64_min(g->oldest_ms, one.completed_ms ? one.completed_ms : one.since_ms);
}

void integrity_gather(struct http *h, bool starts_pass, struct integrity *integrity)
{
    struct gathering g = {.integrity = integrity, .starts_pass = starts_pass, .oldest_ms = UINT64_MAX};
    *integrity =
        (struct integrity){.scrub = {.completed_ms = UINT64_MAX, .passes = UINT64_MAX, .requested_ms = UINT64_MAX},
                           .interval_ms = node_settings(h->params.node)->scrub.interval_ms};
    each_shard(h, add_shard, &g);
    uint64_t now_ms = clock_read_ms(CLOCK_REALTIME);
    integrity->age_ms = now_ms - u64_min(now_ms, g.oldest_ms);
}

bool integrity_is_overdue(const struct integrity *integrity)
{
    return integrity->interval_ms && integrity->age_ms > INTEGRITY_OVERDUE_INTERVALS * integrity->interval_ms;
}

const char *integrity_problem(const struct integrity *integrity)
{
    if (integrity->repairs.without_good_copy) return "this node has damaged data of which no replica has a good copy";
    if (integrity->scrub.differing_replicas) return "the state of a replica on this node differs from other replicas";
    if (integrity->scrub.damaged_files) return "this node has damaged files";
    if (integrity->repairs.running) return "a replica on this node is being repaired";
    return integrity_is_overdue(integrity) ? "scrubbing has not completed a pass for two intervals" : NULL;
}
