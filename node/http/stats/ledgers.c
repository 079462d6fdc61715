#include "node/http/stats/ledgers.h"

#include "base/mem.h"
#include "node/http/state/shards.h"

static void copy_ledgers(struct shard *s, void *arg)
{
    struct group_ledgers *ledgers = arg;
    const struct node_settings *settings = shard_settings(s);
    for (uint32_t id = 1; id < settings->placement.group_count; id++) {
        const struct queue_machine *m = broker_queues(shard_broker(s), id);
        if (!m) continue;
        struct group_status status;
        group_status(broker_group(shard_broker(s), id), &status);
        CHECK(ledgers->count < settings->placement.group_count);
        struct group_ledger *ledger = &ledgers->items[ledgers->count++];
        *ledger = (struct group_ledger){.group = id, .leads = status.leads, .applied_index = status.applied_index};
        /* A group that has applied nothing at feature level 5 yet shows zeros, so that Prometheus sees its first
         * discard as an increase. */
        if (machine_is_accounting(m)) queue_machine_ledger(m, &ledger->counts);
    }
}

void group_ledgers_open(struct group_ledgers *ledgers, struct http *h)
{
    *ledgers = (struct group_ledgers){0};
    ledgers->items = mem_alloc(node_settings(h->params.node)->placement.group_count * sizeof *ledgers->items);
    each_shard(h, copy_ledgers, ledgers);
}

void group_ledgers_close(struct group_ledgers *ledgers)
{
    mem_free(ledgers->items);
    *ledgers = (struct group_ledgers){0};
}
