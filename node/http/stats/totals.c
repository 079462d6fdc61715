#include "node/http/stats/totals.h"

#include "base/check.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/protocols/stream/listing.h"
#include "node/queue/port/alarms.h"
#include "node/queue/port/kafka_consumers.h"

struct gathering {
    struct totals *totals;
    uint64_t cursor;
    uint32_t group;
    bool more;
};

static void add_words(void *to, const void *from, size_t size)
{
    for (size_t i = 0; i < size / sizeof(uint64_t); i++) ((uint64_t *)to)[i] += ((const uint64_t *)from)[i];
}

static void gather_groups(struct totals *t, struct shard *s)
{
    struct broker *b = shard_broker(s);
    for (uint32_t g = 0; g < shard_settings(s)->placement.group_count; g++) {
        struct group *group = broker_group(b, g);
        struct queue_machine *m = broker_queues(b, g);
        struct group_figures group_counts;
        struct queue_machine_figures machine_counts;
        if (!group) continue;
        t->groups_led += broker_leader(b, g) == shard_settings(s)->node;
        group_figures(group, &group_counts);
        add_words(&t->groups, &group_counts, sizeof group_counts);
        if (!m) continue;
        queue_machine_figures(m, &machine_counts);
        if (broker_leader(b, g) != shard_settings(s)->node) {
            machine_counts.timers = machine_counts.postponed = machine_counts.overdue_halves = 0;
            machine_counts.mqtt_sessions = machine_counts.mqtt_retained = machine_counts.mqtt_retained_bytes = 0;
        }
        add_words(&t->machines, &machine_counts, sizeof machine_counts);
    }
}

static void gather(struct shard *s, void *arg)
{
    struct totals *t = arg;
    struct broker *b = shard_broker(s);
    const struct node_settings *settings = shard_settings(s);
    struct shard_figures figures;
    shard_figures(s, &figures);
    t->connections += shard_connection_count(s);
    t->connections_opened += figures.connections_opened;
    t->connections_closed += figures.connections_closed;
    session_stats_add(&t->stats, &figures.clients);
    add_words(&t->traffic, &figures.traffic, sizeof t->traffic);
    t->logins_failed += figures.logins_failed;
    t->logins_succeeded += figures.logins_succeeded;
    add_words(t->stream_refusals, figures.refusals, sizeof t->stream_refusals);
    t->log_bytes += figures.log_bytes;
    add_words(t->files, figures.files, sizeof t->files);
    add_words(t->waits, figures.waits, sizeof t->waits);
    add_words(&t->stores, &figures.stores, sizeof t->stores);
    t->disk_alarm |= shard_alarms(s, settings->node) & ALARM_DISK;
    t->memory_alarm |= shard_alarms(s, settings->node) & ALARM_MEMORY;
    if (shard_id(s) == 0) {
        t->stepped_aside = alarms_node_is_aside(b, settings->node);
        t->alarm_blocked_groups = b->alarms.blocked_groups;
        t->topology_changes = topology_index(broker_topology(b));
        t->queues = topology_queue_count(broker_topology(b));
        t->exchanges = topology_exchange_count(broker_topology(b));
    }
    t->kafka_consumers += kafka_consumers_of_led_streams(b);
    gather_groups(t, s);
}

static void gather_connection(struct shard *s, const struct shard_connection_info *info, void *arg)
{
    struct gathering *g = arg;
    struct totals *t = g->totals;
    (void)s;
    t->channels += info->session.channels;
    struct stream_publisher_info publisher;
    struct stream_reader_info reader;
    for (size_t at = 0; stream_next_publisher(info->handle, &at, &publisher);) t->stream_publishers++;
    for (size_t at = 0; stream_next_reader(info->handle, &at, &reader);) t->stream_readers++;
    struct session_channel_info channel;
    for (uint64_t at = 0; session_next_channel(info->handle, &at, &channel);)
        t->publishers[info->counted_as] += channel.stats.publish != 0;
}

/* Of a group that this node leads. */
static void gather_queues(struct shard *s, void *arg)
{
    struct gathering *g = arg;
    struct queue_machine *m = broker_queues(shard_broker(s), g->group);
    bool leads = m && broker_leader(shard_broker(s), g->group) == shard_settings(s)->node;
    g->more = leads && queue_machine_sum(m, &g->cursor, HTTP_SLICE * 4, &g->totals->queue);
}

void totals_gather(struct http *h, struct totals *t)
{
    const struct node_settings *settings = node_settings(h->params.node);
    struct gathering g = {.totals = t};
    *t = (struct totals){0};
    CHECK(settings->shard_count > 0);
    each_shard(h, gather, t);
    each_connection(h, HTTP_SLICE, gather_connection, NULL, &g);
    for (g.group = 1; g.group < settings->placement.group_count; g.group++) {
        g.cursor = 0;
        do shard_call_any(node_shard(h->params.node, (uint16_t)(g.group % settings->shard_count)), gather_queues, &g);
        while (g.more);
    }
    t->queues_led = t->queue.id;
    t->ready = t->queue.ready;
    t->unacked = t->queue.unacked;
    t->queue.consumers += t->kafka_consumers;
    t->consumers = t->queue.consumers;
}
