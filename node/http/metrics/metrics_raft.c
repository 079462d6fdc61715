/* Figures of Raft groups: RabbitMQ's, of which there are older and newer names, and our own. */
#include <stdio.h>

#include "base/mem.h"
#include "base/version.h"
#include "node/http/metrics/metrics.h"
#include "node/http/state/shards.h"
#include "node/http/stats/stats.h"
#include "node/http/stats/totals.h"
#include "node/queue/leader/parking_watch.h"
#include "node/system/logger/logger.h"
#include "router/members.h"

struct one_group {
    struct group_status status;
    struct group_figures counts;
    struct store_figures store;
    bool here;
    uint64_t queues; /* where it is led */
};

struct raft_figure {
    struct figure figure;
    enum { OF_STATUS, OF_LATENCY, OF_SEGMENTS } source;
    size_t place; /* in struct group_status */
    enum { SUM, AVERAGE, HIGHEST } together;
};
#define STATUS(field) OF_STATUS, offsetof(struct group_status, field)

static const struct raft_figure figures[] = {
    {{"ra_metrics", "raft_term_total", "counter", "Current Raft term number"}, STATUS(term), SUM},
    {{"ra_metrics", "raft_log_snapshot_index", "gauge", "Raft log snapshot index"}, STATUS(snapshot_index), SUM},
    {{"ra_metrics", "raft_log_last_applied_index", "gauge", "Raft log last applied index"}, STATUS(applied_index), SUM},
    {{"ra_metrics", "raft_log_commit_index", "gauge", "Raft log commit index"}, STATUS(commit_index), SUM},
    {{"ra_metrics", "raft_log_last_written_index", "gauge", "Raft log last written index"}, STATUS(durable_index), SUM},
    {{"ra_metrics", "raft_entry_commit_latency_seconds", "gauge", "Time taken for a log entry to be committed"},
     OF_LATENCY,
     0,
     AVERAGE},
    {{"ra_metrics", "raft_term", "gauge", "Current Raft term"}, STATUS(term), SUM},
    {{"ra_metrics", "raft_snapshot_index", "gauge", "Raft log index of the latest checkpoint"},
     STATUS(snapshot_index),
     SUM},
    {{"ra_metrics", "raft_last_applied", "gauge", "Index of the last applied Raft log entry"},
     STATUS(applied_index),
     SUM},
    {{"ra_metrics", "raft_commit_index", "gauge", "Index of the last committed Raft log entry"},
     STATUS(commit_index),
     SUM},
    {{"ra_metrics", "raft_last_written_index", "gauge", "Index of the last Raft log entry written to disk"},
     STATUS(durable_index),
     SUM},
    {{"ra_metrics", "raft_commit_latency_seconds", "gauge", "Time taken for a log entry to be committed"},
     OF_LATENCY,
     0,
     AVERAGE},
    {{"ra_metrics", "raft_num_segments", "gauge", "Number of segment files"}, OF_SEGMENTS, 0, SUM},
    {{"ra_metrics", "raft_max_num_segments", "gauge", "Highest number of segment files in any Raft group"},
     OF_SEGMENTS,
     0,
     HIGHEST},
};
enum { FIGURES = sizeof figures / sizeof figures[0] };

static double value_of(const struct raft_figure *f, const struct one_group *g)
{
    if (f->source == OF_LATENCY) return (double)g->counts.commit_latency_us / 1e6;
    if (f->source == OF_SEGMENTS) return (double)g->store.segments;
    return (double)*(const uint64_t *)(const void *)((const char *)&g->status + f->place);
}

/* --- what the shards know --- */

struct groups {
    uint32_t count;
    struct one_group *items; /* by id */
    uint64_t parked;         /* messages in those that are led here */
    uint64_t cannot_park;    /* groups that are led here */
};

static void look(struct shard *s, void *arg)
{
    struct groups *g = arg;
    for (uint32_t id = shard_id(s); id < g->count; id += shard_settings(s)->shard_count) {
        struct one_group *one = &g->items[id];
        struct group *group = broker_group(shard_broker(s), id);
        struct queue_machine *m = broker_queues(shard_broker(s), id);
        if (!group) continue;
        one->here = true;
        group_status(group, &one->status);
        group_figures(group, &one->counts);
        shard_store_figures(s, id, &one->store);
        if (m && one->status.leads) one->queues = queue_machine_count(m);
        g->parked += broker_parked_messages(shard_broker(s), id);
        g->cannot_park += broker_parking_is_blocked(shard_broker(s), id);
    }
}

static struct groups groups_of(struct scrape *s)
{
    struct groups g = {.count = node_settings(s->http->params.node)->placement.group_count};
    g.items = mem_zalloc(g.count * sizeof *g.items);
    each_shard(s->http, look, &g);
    return g;
}

/* --- RabbitMQ's --- */

static void put_together(struct exposition *e, const struct raft_figure *f, const struct groups *g)
{
    double sum = 0, highest = 0;
    unsigned count = 0;
    for (uint32_t id = 0; id < g->count; id++) {
        const struct one_group *one = &g->items[id];
        if (!one->here || (f->together == AVERAGE && !one->counts.commits)) continue;
        double value = value_of(f, one);
        sum += value;
        count++;
        if (value > highest) highest = value;
    }
    if (f->together == AVERAGE && count) sum /= count;
    expose_value(e, f->figure.name, (struct slice){0}, f->together == HIGHEST ? highest : sum);
}

static void put_each(struct exposition *e, const struct raft_figure *f, const struct groups *g)
{
    char labels[48];
    for (uint32_t id = 0; id < g->count; id++) {
        if (!g->items[id].here) continue;
        snprintf(labels, sizeof labels, "{vhost=\"\",queue=\"group %u\"}", id);
        expose_value(e, f->figure.name, slice_str(labels), value_of(f, &g->items[id]));
    }
}

bool scrape_raft(struct scrape *s, struct exposition *e)
{
    if (!scrape_has(s, "ra_metrics")) return false;
    struct groups g = groups_of(s);
    for (s->at.figure = 0; scrape_figure(s, e, figures, sizeof figures[0], FIGURES); s->at.figure++) {
        const struct raft_figure *f = &figures[s->at.figure];
        s->at.begun = false;
        if (s->kind == SCRAPE_SUMS || f->together == HIGHEST) put_together(e, f, &g);
        else put_each(e, f, &g);
    }
    mem_free(g.items);
    return false;
}

/* --- our own --- */

/* Entries that a member does not have yet, of the groups led here. */
static void put_lag(struct exposition *e, struct scrape *s, const struct groups *g)
{
    uint64_t lag[NODE_IDS] = {0};
    struct members members;
    struct buf labels = {0};
    for (uint32_t id = 0; id < g->count; id++) {
        const struct group_status *status = &g->items[id].status;
        for (uint32_t i = 0; status->leads && i < status->member_count; i++)
            if (status->match_index[i] < status->last_index)
                lag[status->members[i].node % NODE_IDS] += status->last_index - status->match_index[i];
    }
    members_open(s->http, &members);
    expose_head(
        e, "replica_lag_entries", "gauge",
        "Raft log entries that a member has not replicated yet, summed over the Raft groups that this node leads");
    for (unsigned id = 0; id < NODE_IDS; id++) {
        if (!members.names[id] || id == node_settings(s->http->params.node)->node) continue;
        buf_clear(&labels);
        buf_put_u8(&labels, '{');
        label_put(&labels, "node", slice_str(members.names[id]));
        buf_put_u8(&labels, '}');
        expose_count(e, "replica_lag_entries", buf_slice(&labels), lag[id]);
    }
    buf_close(&labels);
    members_close(&members);
}

static void put_waits(struct exposition *e, const struct totals *t)
{
    static const char *const causes[SHARD_WAITS] = {[WAIT_UNANSWERED] = "{cause=\"unanswered_publishes\"}",
                                                    [WAIT_SHARDS] = "{cause=\"busy_shard\"}",
                                                    [WAIT_READER] = "{cause=\"slow_reader\"}"};
    expose_head(e, "waits_total", "counter", "Pauses of connections by flow control");
    for (unsigned i = 0; i < SHARD_WAITS; i++) expose_count(e, "waits_total", slice_str(causes[i]), t->waits[i]);
}

static void put_busy(struct exposition *e, struct scrape *s)
{
    char labels[32];
    expose_head(e, "shard_busy_ratio", "gauge",
                "Fraction of the last few seconds in which a shard's thread was busy, from 0 to 1");
    for (uint16_t i = 0; i < node_settings(s->http->params.node)->shard_count; i++) {
        snprintf(labels, sizeof labels, "{shard=\"%u\"}", i);
        expose_value(e, "shard_busy_ratio", slice_str(labels),
                     shard_busy_any(node_shard(s->http->params.node, i)) / 1000.0);
    }
    expose_head(e, "shard_longest_step_seconds", "gauge",
                "Longest step of a shard's event loop in the last one to two minutes");
    for (uint16_t i = 0; i < node_settings(s->http->params.node)->shard_count; i++) {
        snprintf(labels, sizeof labels, "{shard=\"%u\"}", i);
        expose_value(e, "shard_longest_step_seconds", slice_str(labels),
                     (double)shard_longest_step_any(node_shard(s->http->params.node, i)) / 1e9);
    }
}

static void put_pauses(struct exposition *e, const struct group_figures *f)
{
    static const char *const tops[GROUP_PAUSES] = {"0.01", "0.025", "0.05", "0.1",  "0.25", "0.5",
                                                   "1.0",  "2.5",   "5.0",  "10.0", "+Inf"};
    char labels[32];
    uint64_t count = 0;
    expose_head(e, "leaderless_seconds", "histogram",
                "Failover duration, from the last contact with the previous leader until this node leads");
    for (unsigned i = 0; i < GROUP_PAUSES; i++) {
        count += f->pauses[i];
        snprintf(labels, sizeof labels, "{le=\"%s\"}", tops[i]);
        expose_count(e, "leaderless_seconds_bucket", slice_str(labels), count);
    }
    expose_count(e, "leaderless_seconds_count", (struct slice){0}, count);
    expose_value(e, "leaderless_seconds_sum", (struct slice){0}, (double)f->pause_ms / 1000);
}

static void put_groups(struct exposition *e, struct scrape *s, const struct groups *g)
{
    char labels[32];
    if (s->kind == SCRAPE_SUMS) return;
    expose_head(e, "group_queues", "gauge", "Number of queues in a Raft group that this node leads");
    for (uint32_t id = 1; id < g->count; id++) {
        if (!g->items[id].status.leads) continue;
        snprintf(labels, sizeof labels, "{group=\"%u\"}", id);
        expose_count(e, "group_queues", slice_str(labels), g->items[id].queues);
    }
}

bool scrape_own(struct scrape *s, struct exposition *outer)
{
    struct exposition own = {outer->out, "warren_"}, *e = &own;
    const struct totals *t = &s->totals;
    char program[128];
    struct groups g = groups_of(s);
    snprintf(program, sizeof program, "{version=\"%s\",commit=\"%s\",level=\"%d\"}", warren_version, warren_commit,
             LEVEL_NOW);
    expose_labelled(e, "build_info", "gauge",
                    "Always 1; level is the highest supported feature level",
                    program, 1);
    expose(e, "groups_led", "gauge", "Raft groups that this node leads", t->groups_led);
    expose(e, "queues_led", "gauge", "Number of queues in the Raft groups that this node leads", t->queues_led);
    expose(e, "leaderships_total", "counter", "Elections that this node has won",
           t->groups.leaderships);
    expose(e, "commits_total", "counter", "Raft log entries that this node proposed and applied", t->groups.commits);
    expose_seconds(e, "commit_seconds_total", "counter",
                   "Total commit time of the entries in warren_commits_total",
                   (double)t->groups.commit_ms / 1000);
    put_pauses(e, &t->groups);
    put_lag(e, s, &g);
    put_groups(e, s, &g);
    put_busy(e, s);
    put_waits(e, t);
    expose(e, "disk_stalled", "gauge", "1 while the disk has not responded for several seconds",
           node_disk_hangs_any(s->http->params.node));
    expose(e, "disk_stalls_total", "counter", "Disk operations that exceeded the stall timeout",
           node_disk_stalls_any(s->http->params.node));
    expose(e, "log_bytes", "gauge", "Size in bytes of the write-ahead log files in use", t->log_bytes);
    expose(e, "segment_bytes", "gauge", "Size in bytes of all segment files", t->stores.disk_bytes);
    expose(e, "segment_live_bytes", "gauge", "Bytes of stored messages in segment files",
           t->stores.live_bytes);
    expose(e, "segment_dead_bytes", "gauge",
           "Bytes in segment files that checkpoints can reclaim",
           t->stores.disk_bytes -
               (t->stores.live_bytes < t->stores.disk_bytes ? t->stores.live_bytes : t->stores.disk_bytes));
    expose(e, "checkpoints_total", "counter", "Checkpoints completed and synced to disk", t->stores.checkpoints);
    expose(e, "messages_delayed", "gauge",
           "Requeued messages waiting for a delayed retry; see also warren_messages_postponed",
           t->queue.delayed);
    expose(e, "messages_postponed", "gauge", "Delayed messages that are not due yet",
           t->machines.postponed);
    expose(e, "messages_half", "gauge", "Half messages whose transactions are open", t->machines.halves);
    expose(e, "messages_half_overdue", "gauge",
           "Half messages that have outlasted their status checks",
           t->machines.overdue_halves);
    expose(e, "messages_parked", "gauge", "Messages in parking queues, which could not go on", g.parked);
    expose(e, "parking_blocked", "gauge", "Raft groups whose messages wait for a parking queue that cannot be declared",
           g.cannot_park);
    expose(e, "transactions_prepared", "gauge",
           "Commits that wait for their outcome, counted in each Raft group that they wait in", t->machines.prepared);
    expose(e, "transactions_orphaned", "gauge",
           "Prepared commits whose client has gone",
           t->machines.prepared_orphans);
    expose(e, "mqtt_sessions", "gauge", "MQTT sessions, with or without a connection", t->machines.mqtt_sessions);
    expose(e, "mqtt_retained_messages", "gauge", "Retained MQTT messages", t->machines.mqtt_retained);
    expose(e, "mqtt_retained_bytes", "gauge", "Size of the retained MQTT messages", t->machines.mqtt_retained_bytes);
    expose(e, "messages_deduplicated_total", "counter",
           "Duplicate messages dropped by deduplicating queues and exchanges", t->machines.repeats);
    expose(e, "dead_letters_pending", "gauge", "Dead-lettered messages that their target queues have not accepted yet",
           t->queue.dead_letters_pending);
    expose(e, "timers_pending", "gauge", "Pending queue timers for expiry, delayed retries and timeouts",
           t->machines.timers);
    expose(e, "log_lines_dropped_total", "counter", "Log lines dropped because a log output was blocked or too slow",
           logger_dropped(node_settings(s->http->params.node)->logger));
    mem_free(g.items);
    return false;
}
