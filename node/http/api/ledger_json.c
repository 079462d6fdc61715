#include "node/http/api/ledger_json.h"

#include "base/mem.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/stats/ledgers.h"

/* Reasons without messages are left out, because a listing can have 100,000 queues. */
static json_t *ledger_json(const struct ledger_counts *counts, uint64_t stored)
{
    json_t *removals = json_object();
    json_t *discards = json_object();
    uint64_t discarded = 0;
    for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++) {
        uint64_t count = counts->removed[reason];
        if (!count) continue;
        json_put(removals, removal_reason_name(reason), json_number(count));
        if (!removal_discards(reason)) continue;
        json_put(discards, removal_reason_name(reason), json_number(count));
        discarded += count;
    }
    json_t *o = json_object();
    json_put(o, "accepted", json_number(counts->accepted));
    json_put(o, "stored", json_number(stored));
    json_put(o, "removed", json_number(ledger_counts_removed(counts)));
    json_put(o, "discarded", json_number(discarded));
    json_put(o, "removed_by_reason", removals);
    json_put(o, "discarded_by_reason", discards);
    return o;
}

json_t *ledger_json_of_queue(const struct queue_stat *stat)
{
    return ledger_json(&stat->ledger, stat->ready + stat->unacked + stat->delayed + stat->dead_letters_pending);
}

/* Counting what a whole group stores would walk all its delayed messages and dead letters, so it is derived. */
static json_t *groups_json(const struct ledger_counts *counts)
{
    return ledger_json(counts, counts->accepted - ledger_counts_removed(counts));
}

json_t *ledger_json_of_replicas(struct http *h)
{
    struct group_ledgers ledgers;
    group_ledgers_open(&ledgers, h);
    json_t *array = json_array();
    for (size_t i = 0; i < ledgers.count; i++) {
        json_t *o = groups_json(&ledgers.items[i].counts);
        json_put(o, "group", json_number(ledgers.items[i].group));
        json_put(o, "applied_index", json_number(ledgers.items[i].applied_index));
        json_array_append_new(array, o);
    }
    group_ledgers_close(&ledgers);
    return array;
}

/* Keeps in `newest`, which is indexed by group, the replicas that have applied the most. */
static void keep_newest(const json_t **newest, uint32_t group_count, const json_t *replicas)
{
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *replica = json_array_get(replicas, i);
        uint64_t group = json_get_u64(replica, "group");
        if (group >= group_count) continue;
        if (!newest[group] || json_get_u64(replica, "applied_index") > json_get_u64(newest[group], "applied_index"))
            newest[group] = replica;
    }
}

json_t *ledger_json_of_cluster(struct http *h, const json_t *nodes)
{
    uint32_t group_count = node_settings(h->params.node)->placement.group_count;
    const json_t **newest = (const json_t **)mem_zalloc(group_count * sizeof(const json_t *));
    for (size_t i = 0; i < json_array_size(nodes); i++)
        keep_newest(newest, group_count, json_object_get(json_array_get(nodes, i), "group_ledgers"));
    struct ledger_counts total = {0};
    bool found = false;
    for (uint32_t group = 0; group < group_count; group++) {
        if (!newest[group]) continue;
        found = true;
        total.accepted += json_get_u64(newest[group], "accepted");
        const json_t *removals = json_object_get(newest[group], "removed_by_reason");
        for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++)
            total.removed[reason] += json_get_u64(removals, removal_reason_name(reason));
    }
    mem_free((void *)newest);
    return found ? groups_json(&total) : NULL;
}
