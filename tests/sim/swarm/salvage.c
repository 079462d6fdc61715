#include "tests/sim/swarm/salvage.h"

#include <inttypes.h>

#include "node/runtime/recovery/salvage_internal.h"
#include "replication/cluster/inline_executor.h"
#include "tests/sim/swarm/admin.h"
#include "tests/sim/swarm/salvage_expectations.h"

enum { LOAD_MS = 2500, DAMAGED_BYTES = 4, DRAWS = 50 };

void plan_for_salvage(struct plan *plan)
{
    memset(plan->faults, 0, sizeof plan->faults);
    plan->nodes = plan->replicas = 1;
    plan->witness = plan->node_id_max = plan->replace_failed_after_ms = plan->burst = 0;
    plan->zones = plan->copies = plan->forbids_degraded = false;
    for (unsigned q = 0; q < plan->queue_count; q++) plan->queues[q].replicas = 0;
    /* Their checks expect every offset and every event of a trace to stay. */
    plan->uses[USE_STREAM_PROTOCOL] = false;
    if (plan->tracing == TRACING_COMPLETE) plan->tracing = TRACING_BRIEF;
}

/* --- the disk --- */

static bool damage_entry(struct disk *disk, const struct entry *e)
{
    struct slice bytes = part_slice(e->parts[0]);
    CHECK(bytes.data);
    const char *path;
    for (size_t i = 0; (path = disk_name(disk, "/shard-", i)); i++) {
        uint8_t *data;
        size_t size;
        if (!strstr(path, ".wal") || fs_read_file(disk_fs(disk), path, &data, &size, NULL)) continue;
        const uint8_t *found = memmem(data, size, bytes.data, bytes.size);
        bool is_found = found != NULL;
        for (size_t at = 0; is_found && at < DAMAGED_BYTES; at++) disk_flip(disk, path, (size_t)(found - data) + at);
        mem_free(data);
        if (is_found) return true;
    }
    return false;
}

/* A copy of the disk stands in for the file system that ignores writes. */
static void examine(struct sim_node *n, struct node_settings *settings, struct disk *copy, struct salvage *salvage,
                    struct err *err)
{
    *salvage = (struct salvage){.settings = settings,
                                .fs = disk_fs(n->disk),
                                .read_only = disk_fs(copy),
                                .executor = inline_executor(),
                                .aside = "/damaged-1",
                                .group_count = settings->placement.group_count,
                                .recovery_id = random_u64(&n->w->random) | 1,
                                .bounds = &n->w->swarm->queue_bounds,
                                .err = err};
    salvage_init(salvage);
    if (salvage_examine_groups(salvage)) world_fail(n->w, "the salvage cannot read the data: %s", err->text);
}

static void damage_log(struct swarm *s, struct disk *disk, const struct salvage *intact)
{
    for (unsigned draw = 0; draw < DRAWS; draw++) {
        const struct log_remains *r = &intact->remains[1 + random_below(s->random, intact->group_count - 1)];
        const struct entry *e = r->count > 1 ? r->entries[random_below(s->random, r->count - 1)] : NULL;
        if (e && e->type == ENTRY_COMMAND && damage_entry(disk, e)) return;
    }
}

/* The damage can hit an equal entry of another group than the drawn one. */
static void note_lost_entry(struct swarm *s, struct salvage *before, const struct salvage *after)
{
    for (uint32_t group = 1; group < before->group_count; group++) {
        const struct log_remains *all = &before->remains[group];
        const struct log_remains *left = &after->remains[group];
        size_t lost = 0;
        while (lost < left->count && lost < all->count && left->entries[lost]->index == all->entries[lost]->index)
            lost++;
        if (lost == all->count) continue;
        world_say(s->w, "group %u loses entry %" PRIu64 " of %" PRIu64, group, all->entries[lost]->index,
                  all->entries[all->count - 1]->index);
        salvage_note_expectations(s, before, after, group, lost);
        return;
    }
}

static void damage_and_salvage(struct swarm *s, struct sim_node *n)
{
    struct node_settings settings = {.data_dir = "",
                                     .node = n->member,
                                     .shard_count = n->shard_count,
                                     .side = n->layout.side,
                                     .placement = s->w->placement,
                                     .log_file_size = s->plan.bounds.wal_file_bytes};
    struct salvage before;
    struct salvage after;
    struct err err;
    struct disk *intact = disk_after_kill(n->disk);
    examine(n, &settings, intact, &before, &err);
    damage_log(s, n->disk, &before);
    struct disk *damaged = disk_after_kill(n->disk);
    examine(n, &settings, damaged, &after, &err);
    if (salvage_repair_groups(&after)) world_fail(s->w, "the salvage fails: %s", err.text);
    else note_lost_entry(s, &before, &after);
    salvage_close(&before);
    salvage_close(&after);
    disk_destroy(intact);
    disk_destroy(damaged);
}

void salvage_scenario_run(struct swarm *s, void (*tick)(struct swarm *s))
{
    struct world *w = s->w;
    struct sim_node *n = w->nodes[1];
    s->phase = PHASE_LOAD;
    for (uint64_t end_ms = swarm_soon_ms(s, LOAD_MS) + LOAD_MS; w->now_ms < end_ms && !w->failed;) tick(s);
    if (w->failed) return;
    faults_record(s->faults, FAULT_FORCED_RECOVERY);
    node_die(n, DEATH_OF_PROCESS);
    damage_and_salvage(s, n);
    agreement_destroy(w->agreement); /* The indexes have other entries now. */
    w->agreement = agreement_create(w);
    n->start_at_ms = swarm_soon_ms(s, LOAD_MS);
}
