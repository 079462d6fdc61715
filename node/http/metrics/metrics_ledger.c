/* Accepted, removed and discarded messages of each Raft group (docs/operate/monitoring.md, "Discarded messages").
 *
 * The counts are replicated, so only a group's leader exports them: the sum over all nodes counts each message once.
 * They are not added up per node, because that sum would jump whenever a leadership moves. With the group as a label,
 * a series only ever grows, whichever node exports it. */
#include "node/formats/json/json_amqp.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/items.h"
#include "node/http/stats/ledgers.h"

/* `reason` may be NULL. The cluster's ID keeps the groups of two clusters apart in queries that drop the instance. */
static void put_count(struct exposition *e, const char *name, struct slice cluster_id, uint32_t group,
                      const char *reason, uint64_t count)
{
    struct buf labels = {0};
    buf_put_u8(&labels, '{');
    label_put(&labels, "cluster_id", cluster_id);
    buf_printf(&labels, ",group=\"%u\"", group);
    if (reason) buf_printf(&labels, ",reason=\"%s\"", reason);
    buf_put_u8(&labels, '}');
    expose_count(e, name, buf_slice(&labels), count);
    buf_close(&labels);
}

static void put_ledgers(struct exposition *e, struct slice cluster_id, const struct group_ledger *led, size_t count)
{
    expose_head(e, "messages_accepted_total", "counter", "Messages accepted by a Raft group that this node leads");
    for (size_t i = 0; i < count; i++)
        put_count(e, "messages_accepted_total", cluster_id, led[i].group, NULL, led[i].counts.accepted);
    expose_head(e, "messages_removed_total", "counter",
                "Accepted messages that were removed from a Raft group, for any reason");
    for (size_t i = 0; i < count; i++)
        put_count(e, "messages_removed_total", cluster_id, led[i].group, NULL, ledger_counts_removed(&led[i].counts));
    expose_head(
        e, "messages_discarded_total", "counter",
        "Messages removed from a Raft group without being acknowledged or forwarded to another queue, by reason");
    for (size_t i = 0; i < count; i++)
        for (unsigned reason = 0; reason < REMOVAL_REASONS; reason++)
            if (removal_discards(reason))
                put_count(e, "messages_discarded_total", cluster_id, led[i].group, removal_reason_name(reason),
                          led[i].counts.removed[reason]);
}

bool scrape_group_ledgers(struct scrape *s, struct exposition *e)
{
    struct exposition own = {e->out, "warren_"};
    struct group_ledgers ledgers;
    group_ledgers_open(&ledgers, s->http);
    size_t led = 0;
    for (size_t i = 0; i < ledgers.count; i++)
        if (ledgers.items[i].leads) ledgers.items[led++] = ledgers.items[i];
    json_t *cluster_id = item_get(
        s->http, (struct item_name){.kind = REGISTRY_GLOBAL_PARAMETER, .name = slice_str("internal_cluster_id")});
    if (led && cluster_id) put_ledgers(&own, slice_json(cluster_id), ledgers.items, led);
    json_decref(cluster_id);
    group_ledgers_close(&ledgers);
    return false;
}
