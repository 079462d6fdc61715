/* The rules about publishers: blocked vhosts, and messages that this node's clients publish without a route. */
#include "base/reader.h"
#include "node/http/findings/round.h"
#include "node/http/state/shards.h"
#include "node/http/stats/exchange_stats.h"
#include "node/queue/port/quota.h"
#include "router/registry.h"

struct walk {
    struct round *round;
    uint64_t cursor;
    bool has_more;
};

static void check_vhosts(struct shard *s, void *arg)
{
    struct walk *w = arg;
    struct broker *b = shard_broker(s);
    const struct registry_item *vhost = NULL;
    for (unsigned i = 0; i < HTTP_SLICE && (vhost = registry_next(broker_topology(b), REGISTRY_VHOST, &w->cursor)); i++) {
        struct condition c = {FINDING_VHOST_BLOCKED, vhost->name, vhost->name};
        struct quota_usage quota = quota_usage_of(b, vhost->name);
        if (quota.is_reached) {
            round_report(w->round, c, "The vhost has reached its storage quota of %" PRId64 " bytes. Its publishers are blocked.",
                         quota.limit_bytes);
        } else if (quota_holds_for_memory(b, vhost->name)) {
            c.remedy = "Let consumers shorten its queues, or give the nodes more memory.";
            c.manual = "operate/memory.md#a-vhost-that-grows";
            round_report(w->round, c, "The vhost takes most of a node's free memory. Its publishers are blocked.");
        }
    }
    w->has_more = vhost != NULL;
}

static void add_drop_counts(struct shard *s, void *arg)
{
    struct round_memory *memory = arg;
    struct shard_figures figures;
    shard_figures(s, &figures);
    for (unsigned i = 0; i < SHARD_COUNTED_PROTOCOLS; i++) {
        bool is_mqtt = i >= SHARD_COUNTED_MQTT310 && i <= SHARD_COUNTED_MQTT50;
        *(is_mqtt ? &memory->mqtt_drop_count : &memory->drop_count) += figures.traffic.by_protocol[i].drop_unroutable;
    }
}

/* Visits all connections, so it is called only after a drop. */
static json_t *count_drops(const struct round *r)
{
    json_t *drops = json_object();
    struct tallies tallies = exchange_drops_here(&(struct stat_query){.http = r->http});
    struct tally tally;
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally);) {
        json_int_t before = 0, dropped_ms = 0, count = (json_int_t)tally.stats.values[STAT_DROP_UNROUTABLE];
        json_unpack(json_object_getn(r->before.drops, (const char *)tally.detail.data, tally.detail.size), "[I, I]", &before, &dropped_ms);
        json_object_setn_new_nocheck(drops, (const char *)tally.detail.data, tally.detail.size,
                                     json_pack("[I, I]", count, count > before ? (json_int_t)r->now_ms : dropped_ms));
    }
    tallies_close(&tallies);
    return drops;
}

/* A drop is a finding for one minute. A publisher that sets `mandatory` is told itself, and in MQTT a topic
 * without subscribers is normal. */
static void check_drops(struct round *r)
{
    each_shard(r->http, add_drop_counts, &r->after);
    r->after.drops = r->after.drop_count == r->before.drop_count ? json_incref(r->before.drops) : count_drops(r);
    for (void *at = json_object_iter(r->after.drops); at; at = json_object_iter_next(r->after.drops, at)) {
        if ((uint64_t)json_integer_value(json_array_get(json_object_iter_value(at), 1)) + GRACE_ROUTINE_MS < r->now_ms) continue;
        struct reader names = reader_of(slice_of(json_object_iter_key(at), json_object_iter_key_len(at)));
        struct slice vhost = reader_counted(&names), exchange = reader_counted(&names);
        if (r->after.mqtt_drop_count && slice_is(exchange, r->http->params.config->mqtt.exchange)) continue;
        round_report(r, (struct condition){FINDING_UNROUTABLE, vhost, exchange.size ? exchange : slice_str("amq.default")},
                     "In the last minute, messages were published to this exchange that %s, so they were confirmed and dropped.",
                     exchange.size ? "matched no binding" : "named no existing queue");
    }
}

void publish_rules_apply(struct round *r)
{
    for (struct walk w = {r, .has_more = true}; w.has_more;) shard_call_any(node_shard(r->http->params.node, 0), check_vhosts, &w);
    check_drops(r);
}
