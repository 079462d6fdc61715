#include "tests/sim/kafka/topic.h"

#include <inttypes.h>

#include "router/registry.h"
#include "tests/sim/kafka/records.h"

enum { SECOND_MS = 1000, HOUR_MS = 3600 * SECOND_MS, CONFIGS_MAX = 8, POLICY_GAP_MS = 250, LIFT_PERCENT = 4 };
enum { COMPACTED_PERCENT = 65, SMALL_SEGMENT_BYTES = 8000 };

void topic_draw(struct workload *k)
{
    struct random *random = k->s->random;
    struct cleanup_rules *rules = &k->log.cleanup;
    k->segment_bytes = random_percent(random, 60) ? SMALL_SEGMENT_BYTES : 0;
    rules->compacts = random_percent(random, COMPACTED_PERCENT);
    if (!rules->compacts) return;
    k->hot_keys = (unsigned)DRAW(random, 1, 3, 10);
    k->segment_ms = (uint64_t)DRAW(random, 1, 1, 2) * SECOND_MS;
    k->has_max_lag = random_percent(random, 40);
    k->dirty_permille = (unsigned)DRAW(random, 0, 0, 200, 500);
    rules->by_header = random_percent(random, 30);
    rules->is_eager = k->has_max_lag || !k->dirty_permille;
    rules->min_lag_ms = (uint64_t)DRAW(random, 0, 0, 0, 2) * SECOND_MS;
    rules->tombstone_ms = (uint64_t)DRAW(random, rules->by_header, 1, 3) * SECOND_MS;
    if (random_percent(random, 25)) rules->retention_ms = (uint64_t)DRAW(random, (int64_t)6 * SECOND_MS, HOUR_MS);
}

const char *topic_cleanup_name(const struct workload *k)
{
    const struct cleanup_rules *rules = &k->log.cleanup;
    if (!rules->compacts) return "delete";
    if (rules->by_header) return rules->retention_ms ? "header,delete" : "header";
    return rules->retention_ms ? "compact,delete" : "compact";
}

static uint64_t max_lag_ms(const struct workload *k)
{
    return k->log.cleanup.min_lag_ms + SECOND_MS;
}

/* --- The topic's own configuration --- */

static void add_config(struct kafka_new_topic *topic, const char *name, struct slice value)
{
    CHECK(topic->configs.count < CONFIGS_MAX);
    topic->configs.items[topic->configs.count++] = (struct kafka_config_value){slice_str(name), value};
}

static void add_number(struct kafka_new_topic *topic, struct kafka_arena *arena, const char *name, uint64_t number)
{
    add_config(topic, name, kafka_arena_printf(arena, "%" PRIu64, number));
}

void topic_create(struct kafka_client *c)
{
    const struct workload *k = c->k;
    const struct cleanup_rules *rules = &k->log.cleanup;
    struct kafka_arena arena = {0};
    struct kafka_config_value configs[CONFIGS_MAX];
    struct kafka_new_topic topic = {.name = slice_str(SIM_TOPIC),
                                    .partition_count = (int32_t)k->partition_count,
                                    .replication_factor = NONE,
                                    .configs = {configs}};
    if (k->segment_bytes) add_number(&topic, &arena, "segment.bytes", k->segment_bytes);
    if (rules->compacts && !rules->by_header) {
        add_config(&topic, "cleanup.policy", slice_str(topic_cleanup_name(k)));
        add_config(&topic, "min.cleanable.dirty.ratio", kafka_arena_printf(&arena, "0.%03u", k->dirty_permille));
        add_number(&topic, &arena, "segment.ms", k->segment_ms);
        add_number(&topic, &arena, "delete.retention.ms", rules->tombstone_ms);
        add_number(&topic, &arena, "min.compaction.lag.ms", rules->min_lag_ms);
        if (k->has_max_lag) add_number(&topic, &arena, "max.compaction.lag.ms", max_lag_ms(k));
        /* Without "delete", this limit must have no effect. */
        add_number(&topic, &arena, "retention.ms", rules->retention_ms ? rules->retention_ms : SECOND_MS);
    }
    struct kafka_create_topics_request request = {.topics = {&topic, 1}, .timeout_ms = SIM_REQUEST_TIMEOUT_MS};
    kafka_client_send(c, KAFKA_API_CREATE_TOPICS, 4, &request);
    kafka_arena_close(&arena);
}

/* --- Policies --- */

static void put_age(struct buf *out, const char *key, uint64_t age_ms)
{
    if (age_ms) buf_printf(out, ",\"%s\":\"%" PRIu64 "s\"", key, age_ms / SECOND_MS);
}

/* For a topic that has its own cleanup policy, this header and these limits must have no effect. */
static void put_definition(const struct workload *k, enum registry_kind kind, struct buf *out)
{
    const struct cleanup_rules *rules = &k->log.cleanup;
    if (kind == REGISTRY_OPERATOR_POLICY) {
        buf_printf(out, "\"max-length-bytes\":1000");
        return;
    }
    buf_printf(out, "\"compaction-key\":\"" SIM_KEY_HEADER "\"");
    if (!rules->by_header) {
        put_age(out, "max-age", SECOND_MS);
        if (!rules->retention_ms) buf_printf(out, ",\"max-length-bytes\":2000");
        if (!k->segment_bytes) buf_printf(out, ",\"stream-max-segment-size-bytes\":%d", 2 * SMALL_SEGMENT_BYTES);
        return;
    }
    buf_printf(out, ",\"compaction-dirty-permille\":%u", k->dirty_permille);
    put_age(out, "stream-max-segment-age", k->segment_ms);
    put_age(out, "compaction-tombstone-age", rules->tombstone_ms);
    put_age(out, "compaction-min-lag", rules->min_lag_ms);
    put_age(out, "compaction-max-lag", k->has_max_lag ? max_lag_ms(k) : 0);
    put_age(out, "max-age", rules->retention_ms);
}

/* Nobody waits for the outcome, because the next call sees it. */
static void change_policy(struct workload *k, struct sim_node *n, enum registry_kind kind)
{
    struct slice vhost = slice_str("/"), name = slice_str(SIM_TOPIC), none = {0};
    struct buf text = {0}, value = {0};
    struct topology_result result;
    bool exists = registry_find(node_topology(n), kind, vhost, name, none);
    if (exists && (k->s->phase != PHASE_LOAD || !random_percent(k->s->random, LIFT_PERCENT))) return;
    buf_printf(&text, "{\"pattern\":\"^" SIM_TOPIC "-\",\"apply-to\":\"streams\",\"priority\":0,\"definition\":{");
    put_definition(k, kind, &text);
    buf_printf(&text, "}}");
    CHECK(registry_canonical(buf_slice(&text), &value, NULL));
    struct topology_command c = exists ? registry_clear_command(kind, vhost, name, none)
                                       : registry_set_command(kind, vhost, name, none, buf_slice(&value));
    CHECK(registry_check_proposal(&c, &result));
    broker_change(node_broker(n), &c, NULL, NULL);
    buf_close(&text);
    buf_close(&value);
}

void topic_tick(struct workload *k)
{
    const struct cleanup_rules *rules = &k->log.cleanup;
    const struct world *w = k->s->w;
    if (!rules->compacts || w->now_ms % POLICY_GAP_MS) return;
    struct sim_node *n = w->nodes[1 + w->now_ms / POLICY_GAP_MS % w->node_count];
    if (!node_alive(n) || !node_site_serves(n)) return;
    change_policy(k, n, REGISTRY_POLICY);
    if (!rules->by_header && !rules->retention_ms) change_policy(k, n, REGISTRY_OPERATOR_POLICY);
}
