#include "router/setting_table.h"

#include <stddef.h>

#include "router/dead_letter_queue.h"
#include "router/members.h"
#include "router/queue_defaults.h"

enum { FILTER_SIZE_MIN = 16, FILTER_SIZE_MAX = 255 };

#define INTEGER(least, most) .type = VALUE_INTEGER, .min = (least), .max = (most)
#define AT_LEAST(least) INTEGER(least, INT64_MAX), .policy_min = (least)
#define DURATION(least) .type = VALUE_DURATION, .min = (least), .max = QUEUE_TIME_MS_MAX
#define STRING(least, most) .type = VALUE_STRING, .min = (least), .max = (most)
#define NAME STRING(0, TOPOLOGY_NAME_MAX)
#define FIELD(member) .field = (offsetof(struct queue_settings, member) + 1)
#define AGE_HINT "; expected a number followed by Y, M, D, h, m or s"

const char *const queue_defaults_names[] = {"3.13", "4.2", "4.3", NULL};

// clang-format off
#define CHOICE(...) .type = VALUE_CHOICE, .choices = (const char *const[]){__VA_ARGS__, NULL}

const struct setting_row setting_table[] = {
    {"x-expires", "expires", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_RANGE, DURATION(1), .policy_min = 1, FIELD(expires_ms),
     .noun = "queue expiry",
     .meaning = "Deletes the queue after it has been [unused](../use/retention.md#unused-queues) for this long"},
    {"x-message-ttl", "message-ttl", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, DURATION(0), FIELD(message_ttl_ms), .noun = "message TTL",
     .meaning = "The [time to live](../use/retention.md#message-ttl) of new messages"},
    {"x-dead-letter-exchange", "dead-letter-exchange", FOR_QUEUES | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, RECHECK_TYPE, NAME, FIELD(dead_letter_exchange),
     .noun = "dead letter exchange name",
     .meaning = "The exchange for [dead letters](../use/dead-letters.md). An empty string means the default exchange."},
    {"x-dead-letter-routing-key", "dead-letter-routing-key", FOR_QUEUES | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, RECHECK_TYPE, NAME, FIELD(dead_letter_routing_key),
     .noun = "dead letter routing key",
     .meaning = "Replaces the routing key of dead letters. The argument requires `x-dead-letter-exchange`."},
    {"x-dead-letter-strategy", "dead-letter-strategy", FOR_QUEUES | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_IF_GIVEN, CHOICE("at-most-once", "at-least-once"), FIELD(origin.at_least_once),
     .noun = "dead letter strategy", .reason = "invalid_dlx_strategy",
     .meaning = "Whether a dead letter is discarded or waits when its target is "
                "[full or missing](../use/dead-letters.md#full-or-missing-targets)"},
    {"x-max-length", "max-length", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, AT_LEAST(0), FIELD(max_length), .noun = "maximum length",
     .meaning = "The [maximum number](../use/retention.md#length-limits) of ready messages"},
    {"x-max-length-bytes", "max-length-bytes",
     FOR_QUEUES | FOR_STREAMS | IN_OPERATOR_POLICY | IN_STREAM_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, AT_LEAST(0), FIELD(max_length_bytes), .noun = "maximum length in bytes",
     .meaning = "The maximum total body size of a queue's ready messages, or the size of a stream, in bytes"},
    {"x-max-in-memory-length", "max-in-memory-length", FOR_QUEUES | IN_OPERATOR_POLICY,
     AT_LEAST(0), .noun = "maximum memory in bytes"},
    {"x-max-in-memory-bytes", "max-in-memory-bytes", FOR_QUEUES | IN_OPERATOR_POLICY,
     AT_LEAST(0), .noun = "maximum memory in bytes"},
    {"x-max-priority", "max-priority", FOR_QUEUES | IN_STOMP,
     MERGE_NONE, COMPARE_ALWAYS, RECHECK_RANGE, .type = VALUE_BYTE, .max = UINT8_MAX, FIELD(max_priority),
     .noun = "maximum priority", .meaning = "The highest message priority. A higher priority counts as this one."},
    {"x-overflow", "overflow", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, RECHECK_TYPE, CHOICE("drop-head", "reject-publish", "reject-publish-dlx"),
     FIELD(overflow), .noun = "overflow value", .reason = "invalid_overflow",
     .meaning = "What a full queue does with a new message"},
    {"x-queue-mode", "queue-mode", FOR_QUEUES,
     MERGE_NONE, COMPARE_IF_STRICT, CHOICE("default", "lazy"), .noun = "queue-mode value", .reason = "queue mode"},
    {"x-queue-version", "queue-version", FOR_QUEUES,
     MERGE_NONE, COMPARE_IF_STRICT, INTEGER(1, 2), .policy_min = 1,
     .noun = "queue-version value", .reason = "queue version"},
    {"x-queue-type", NULL, FOR_QUEUES | FOR_STREAMS | IN_STOMP,
     MERGE_NONE, COMPARE_IF_STRICT, CHOICE("classic", "quorum", "stream"), .reason = "queue type",
     .meaning = "The [queue type](../use/queues.md#queue-types). `classic` and `quorum` have the same features."},
    {QUEUE_DEFAULTS_ARGUMENT, NULL, FOR_QUEUES,
     MERGE_NONE, COMPARE_IF_GIVEN, .type = VALUE_CHOICE, .choices = queue_defaults_names, FIELD(defaults),
     .level = LEVEL_OF_VERSION_1, .reason = "RabbitMQ version",
     .meaning = "The RabbitMQ version whose [default delivery limit and priorities](compatibility.md#quorum-queue-defaults) "
                "the queue has"},
    {"x-single-active-consumer", NULL, FOR_QUEUES,
     MERGE_NONE, COMPARE_ALWAYS, RECHECK_TYPE, .type = VALUE_BOOLEAN, FIELD(single_active_consumer),
     .meaning = "Delivers to one consumer at a time. A consumer with a higher priority takes over when the active one "
                "holds no messages."},
    {"x-delivery-limit", "delivery-limit", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, AT_LEAST(-1), FIELD(delivery_limit), .noun = "delivery limit",
     .meaning = "How many times a message can be requeued before it is "
                "[dead-lettered](../use/dead-letters.md#when-a-message-is-dead-lettered). -1 means no limit, except in "
                "an operator policy, which refuses it."},
    {NULL, DEAD_LETTER_QUEUE_KEY, FOR_QUEUES,
     MERGE_POLICY_FIRST, .type = VALUE_BOOLEAN, .level = LEVEL_OF_VERSION_1_1, .noun = "boolean",
     .meaning = "Whether the queue has the [delivery limit and dead-letter queue of JMS](../use/jms.md#failing-messages). "
                "It overrides the argument `x-jms-dead-letters`."},
    {"x-delayed-retry-type", "delayed-retry-type", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, RECHECK_TYPE, CHOICE("disabled", "all", "failed", "returned"),
     FIELD(delayed_retry), .noun = "delayed retry type", .reason = "invalid_retry_type",
     .meaning = "Which requeued messages wait for a [delayed retry](../use/recipes.md#retry-with-an-increasing-delay)"},
    {"x-delayed-retry-min", "delayed-retry-min", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, DURATION(1), FIELD(delayed_retry_min_ms),
     .noun = "delayed retry minimum",
     .meaning = "The first retry delay, and the increase with each attempt. A list of delays replaces it."},
    {"x-delayed-retry-max", "delayed-retry-max", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, DURATION(1), FIELD(delayed_retry_max_ms),
     .noun = "delayed retry maximum", .meaning = "The longest retry delay"},
    {"x-consumer-timeout", "consumer-timeout", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, DURATION(0), FIELD(consumer_timeout_ms), .noun = "consumer timeout",
     .meaning = "How long a consumer can [hold a message](../use/timeouts.md#consumer-timeout) without acknowledging "
                "it. 0 means no limit."},
    {"x-consumer-disconnected-timeout", "consumer-disconnected-timeout", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_LOWEST, COMPARE_ALWAYS, RECHECK_TYPE, DURATION(0), FIELD(disconnected_timeout_ms),
     .noun = "consumer disconnected timeout",
     .meaning = "How long a consumer's node can be [unreachable](../use/timeouts.md#consumers-on-an-unreachable-node) "
                "before the consumer's messages are requeued"},
    {"x-message-deduplication", NULL, FOR_QUEUES,
     MERGE_NONE, COMPARE_IF_GIVEN, RECHECK_TYPE, .type = VALUE_BOOLEAN, FIELD(deduplicates),
     .meaning = "Enables [deduplication by key](../use/deduplication.md#by-key)"},
    {"x-cache-size", NULL, FOR_QUEUES | OTHERS_IGNORE,
     MERGE_NONE, COMPARE_IF_GIVEN, RECHECK_TYPE, INTEGER(0, EXCHANGE_WINDOW_MAX), FIELD(window_size),
     .switch_name = "x-message-deduplication", .meaning = "The number of keys in the deduplication window."},
    {"x-cache-ttl", NULL, FOR_QUEUES | OTHERS_IGNORE,
     MERGE_NONE, COMPARE_IF_GIVEN, RECHECK_TYPE, DURATION(0), FIELD(window_ttl_ms),
     .switch_name = "x-message-deduplication", .meaning = "How long a key stays in the deduplication window."},
    {"x-message-group", "message-group", FOR_QUEUES,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, STRING(1, UINT8_MAX), FIELD(message_group), .level = 3, .noun = "header name",
     .meaning = "The name of the header that defines [message groups](../use/message-groups.md)"},

    /* Delivery control */
    {"x-delivery-rate", "delivery-rate", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, .type = VALUE_RATE, FIELD(delivery_rate),
     .level = LEVEL_OF_VERSION_1, .noun = "delivery rate",
     .meaning = "The highest [rate of deliveries](../use/delivery-control.md#limit-the-rate) to all consumers together"},
    {"x-delivery-burst", "delivery-burst", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, INTEGER(1, DELIVERY_BURST_MAX), .policy_min = 1, FIELD(delivery_burst),
     .level = LEVEL_OF_VERSION_1, .noun = "delivery burst",
     .meaning = "How many messages a queue with a delivery rate can deliver at once"},
    {"x-max-unacked", "max-unacked", FOR_QUEUES | IN_OPERATOR_POLICY | IN_STOMP,
     MERGE_LOWEST, COMPARE_ALWAYS, AT_LEAST(1), FIELD(max_unacked),
     .level = LEVEL_OF_VERSION_1, .noun = "maximum of unacknowledged messages",
     .meaning = "The maximum number of [unacknowledged messages](../use/delivery-control.md#limit-concurrent-work)"},
    {"x-fair-key", "fair-key", FOR_QUEUES | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, .type = VALUE_TRIMMED, .min = 1, .policy_min = 1, .max = UINT8_MAX,
     FIELD(fair_key), .level = LEVEL_OF_VERSION_1, .noun = "header name",
     .meaning = "The name of the header whose values [take turns](../use/delivery-control.md#share-a-queue-fairly)"},
    {"x-delayed-retry-multiplier", "delayed-retry-multiplier", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, .type = VALUE_FACTOR, FIELD(retry_multiplier),
     .level = LEVEL_OF_VERSION_1, .noun = "delayed retry multiplier",
     .meaning = "Makes each [retry delay](../use/delivery-control.md#retry-schedules) this many times the previous one"},
    {"x-delayed-retry-delays", "delayed-retry-delays", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, .type = VALUE_DELAYS, FIELD(retry_delays),
     .level = LEVEL_OF_VERSION_1, .noun = "list of retry delays",
     .meaning = "The delay before each retry. The last one repeats."},
    {"x-delayed-retry-jitter", "delayed-retry-jitter", FOR_QUEUES | IN_OPERATOR_POLICY,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, INTEGER(0, RETRY_JITTER_MAX), FIELD(retry_jitter),
     .level = LEVEL_OF_VERSION_1, .noun = "delayed retry jitter in percent",
     .meaning = "Shortens each retry delay by a random amount of up to this percentage"},

    /* Replay and tracing. A stream policy can have the trace keys, so that adding them does not lift its retention. */
    {NULL, "replay-age", FOR_QUEUES,
     MERGE_POLICY_FIRST, .type = VALUE_AGE, FIELD(log_age_ms), .level = 3, .noun = "replay age" AGE_HINT,
     .meaning = "How long the queue keeps copies for [replay](../use/replay.md)"},
    {NULL, "replay-bytes", FOR_QUEUES,
     MERGE_POLICY_FIRST, AT_LEAST(1), FIELD(log_bytes), .level = 3, .noun = "replay size in bytes",
     .meaning = "The maximum size of the copies for replay, in bytes"},
    {NULL, "trace-key", FOR_QUEUES | IN_STREAM_POLICY,
     MERGE_POLICY_FIRST, .type = VALUE_TRIMMED, .min = 1, .policy_min = 1, .max = UINT8_MAX, FIELD(trace.key),
     .level = 10, .noun = "trace key; expected a property or header name without spaces around it",
     .meaning = "[Traces](../operate/troubleshooting.md#find-a-message) a queue by `message_id` (the default), "
                "`correlation_id`, `routing_key` or the header with this name. Each of the three trace keys turns "
                "tracing on."},
    {NULL, "trace-age", FOR_QUEUES | IN_STREAM_POLICY,
     MERGE_POLICY_FIRST, .type = VALUE_AGE, FIELD(trace.age_ms), .level = 10, .noun = "trace age" AGE_HINT,
     .meaning = "How long trace records are kept. The default is `1D`."},
    {NULL, "trace-bytes", FOR_QUEUES | IN_STREAM_POLICY,
     MERGE_POLICY_FIRST, AT_LEAST(1), FIELD(trace.bytes), .level = 10, .noun = "trace size in bytes",
     .meaning = "The maximum size of a queue's trace, in bytes, apart from its newest 16 KiB. The default is 1 GiB."},

    /* Streams */
    {"x-max-age", "max-age", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, RECHECK_TYPE, .type = VALUE_AGE, FIELD(log_age_ms), .level = 3,
     .noun = "max age", .meaning = "[Retention](../use/retention.md#stream-retention) by age"},
    {"x-stream-max-segment-size-bytes", "stream-max-segment-size-bytes", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_NONE, COMPARE_ALWAYS, RECHECK_TYPE, INTEGER(0, STREAM_SEGMENT_BYTES_MAX), FIELD(log_run_bytes), .level = 3,
     .noun = "segment size", .bound_text = "Exceeded max value for x-stream-max-segment-size-bytes",
     .meaning = "The size of a [stream segment](../use/retention.md#stream-retention), in bytes. The default is "
                "500,000,000 bytes."},
    {"x-stream-filter-size-bytes", "stream-filter-size-bytes", FOR_STREAMS | OTHERS_IGNORE | IN_STREAM_POLICY | IN_STOMP,
     MERGE_NONE, COMPARE_ALWAYS, INTEGER(FILTER_SIZE_MIN, FILTER_SIZE_MAX), .level = 3,
     .noun = "filter size", .bound_text = "Invalid value for x-stream-filter-size-bytes"},
    {"x-stream-max-segment-age", "stream-max-segment-age", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, .type = VALUE_AGE, FIELD(log_run_ms), .level = LEVEL_OF_VERSION_1_1,
     .noun = "segment age" AGE_HINT,
     .meaning = "The age at which a stream segment ends. The default for a compacted stream is `7D`."},

    /* Compaction */
    {"x-compaction-key", "compaction-key", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_ARGUMENT_FIRST, COMPARE_ALWAYS, .type = VALUE_TRIMMED, .min = 1, .policy_min = 1, .max = UINT8_MAX,
     FIELD(compaction.header), .level = LEVEL_OF_VERSION_1_1, .noun = "header name",
     .meaning = "[Compacts](compaction.md) the stream, so that it keeps the last message for each value of this header"},
    {"x-compaction-tombstone-age", "compaction-tombstone-age", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, .type = VALUE_AGE, FIELD(compaction.tombstone_ms),
     .level = LEVEL_OF_VERSION_1_1, .noun = "tombstone age" AGE_HINT,
     .meaning = "How long a tombstone stays after its first cleaning. The default is `1D`."},
    {"x-compaction-min-lag", "compaction-min-lag", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, .type = VALUE_AGE, FIELD(compaction.min_lag_ms),
     .level = LEVEL_OF_VERSION_1_1, .noun = "compaction lag" AGE_HINT,
     .meaning = "Compaction removes no message that is younger than this."},
    {"x-compaction-max-lag", "compaction-max-lag", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, .type = VALUE_AGE, FIELD(compaction.max_lag_ms),
     .level = LEVEL_OF_VERSION_1_1, .noun = "compaction lag" AGE_HINT,
     .meaning = "A cleaning starts at the latest when a new message has reached this age."},
    {"x-compaction-dirty-permille", "compaction-dirty-permille", FOR_STREAMS | IN_STREAM_POLICY | IN_STOMP,
     MERGE_POLICY_FIRST, COMPARE_ALWAYS, INTEGER(0, FACTOR_ONE), FIELD(compaction.dirty_ratio),
     .level = LEVEL_OF_VERSION_1_1, .noun = "share in thousandths",
     .meaning = "A cleaning starts when so many thousandths of the stream are new since the last. The default is 500."},

    /* Replicas and their placement */
    {"x-quorum-initial-group-size", NULL, FOR_QUEUES,
     MERGE_MOST_REPLICAS, COMPARE_IF_GIVEN, RECHECK_RANGE, AT_LEAST(1), .meaning = "The number of replicas"},
    {"x-quorum-target-group-size", "target-group-size", FOR_QUEUES | IN_OPERATOR_POLICY | FROM_ANY_POLICY,
     MERGE_MOST_REPLICAS, COMPARE_IF_GIVEN, RECHECK_RANGE, AT_LEAST(1), .noun = "target group size",
     .meaning = "The number of [replicas](../operate/replicas.md). The highest of all such settings applies."},
    {"x-initial-cluster-size", "initial-cluster-size", FOR_QUEUES | FOR_STREAMS | IN_STREAM_POLICY | FROM_ANY_POLICY,
     MERGE_MOST_REPLICAS, COMPARE_IF_GIVEN, RECHECK_RANGE, INTEGER(1, INT64_MAX), .noun = "cluster size",
     .meaning = "The number of replicas"},
    {NULL, "ha-mode", FOR_QUEUES | IN_OPERATOR_POLICY | FROM_ANY_POLICY,
     CHOICE("all", "exactly", "nodes"), .noun = "ha-mode value",
     .meaning = "Replicas on all, some or named nodes, if nothing else sets their number. The other `ha-` keys require "
                "it."},
    {NULL, "ha-params", FOR_QUEUES | IN_OPERATOR_POLICY | FROM_ANY_POLICY, .noun = "ha-params value",
     .meaning = "For `exactly`, an integer of 1 or more; 2 gives three replicas. For `nodes`, an array of node names."},
    {"x-member-placement-tag", "member-placement-tag", FOR_QUEUES | FOR_STREAMS | IN_OPERATOR_POLICY | FROM_ANY_POLICY,
     MERGE_ARGUMENT_FIRST, COMPARE_NEVER, RECHECK_TYPE, STRING(0, MEMBER_TAG_MAX), .noun = "member placement tag",
     .meaning = "Places the replicas on nodes that have different values of this node tag"},
    {"x-queue-leader-locator", "queue-leader-locator", FOR_QUEUES | FOR_STREAMS | IN_STREAM_POLICY,
     MERGE_ARGUMENT_FIRST, CHOICE("client-local", "balanced", "random", "least-leaders"),
     .noun = "queue leader locator value", .reason = "invalid_queue_locator_arg",
     .meaning = "`client-local` puts a new queue into a Raft group that the client's node leads, and the other values "
                "into the one with the fewest queues. Streams ignore it."},
    {"x-queue-master-locator", "queue-master-locator", FOR_QUEUES | OTHERS_IGNORE | ANY_ARGUMENT,
     MERGE_ARGUMENT_FIRST, CHOICE("client-local", "min-masters", "random"), .noun = "queue master locator value",
     .meaning = "The older name of the leader locator. The argument is not validated."},

    /* Policy keys for exchanges and federation */
    {NULL, "alternate-exchange", FOR_EXCHANGES, NAME, .noun = "alternate exchange name",
     .meaning = "The exchange that receives messages that match no binding"},
    {NULL, "half-check-queue", FOR_EXCHANGES, NAME, .level = 3, .noun = "queue name",
     .meaning = "The queue that receives the [status checks](../use/half-messages.md#status-checks) of half messages"},
    {NULL, "half-check-after", FOR_EXCHANGES, AT_LEAST(1), .level = 3, .noun = "interval between status checks",
     .meaning = "The milliseconds before each status check. Warren uses at least 100 ms and at most 30 days."},
    {NULL, "half-checks", FOR_EXCHANGES, AT_LEAST(0), .level = 3, .noun = "number of status checks",
     .meaning = "The number of status checks. Warren uses at most 1,000."},
    {NULL, "half-dead-letter-exchange", FOR_EXCHANGES, NAME, .level = 3, .noun = "dead letter exchange name",
     .meaning = "The exchange that receives a half message if no status check is answered"},
    {NULL, "federation-upstream", FOR_EXCHANGES | FOR_QUEUES | FROM_ANY_POLICY, NAME, .noun = "federation upstream name",
     .meaning = "[Federates](../operate/links.md#federation) an exchange or queue with one upstream. A policy can "
                "have only one of the three federation keys."},
    {NULL, "federation-upstream-set", FOR_EXCHANGES | FOR_QUEUES | FROM_ANY_POLICY, NAME,
     .noun = "federation upstream set name", .meaning = "The name of a set of upstreams, or `all`"},
    {NULL, "federation-upstream-pattern", FOR_EXCHANGES | FOR_QUEUES | FROM_ANY_POLICY, STRING(0, INT64_MAX),
     .noun = "federation upstream pattern", .meaning = "A regular expression that selects upstreams by name"},

    /* Policy keys that are accepted so that RabbitMQ's policies can be imported */
    {NULL, "ha-sync-mode", FOR_QUEUES | IN_OPERATOR_POLICY, CHOICE("manual", "automatic"), .noun = "ha-sync-mode value"},
    {NULL, "ha-sync-batch-size", FOR_QUEUES | IN_OPERATOR_POLICY, AT_LEAST(1), .noun = "ha-sync-batch-size value"},
    {NULL, "ha-promote-on-shutdown", FOR_QUEUES | IN_OPERATOR_POLICY,
     CHOICE("when-synced", "always"), .noun = "ha-promote-on-shutdown value"},
    {NULL, "ha-promote-on-failure", FOR_QUEUES | IN_OPERATOR_POLICY,
     CHOICE("when-synced", "always"), .noun = "ha-promote-on-failure value"},
    {NULL, "delayed-message", FOR_EXCHANGES, .noun = "delayed-message value"},
    {NULL, "shards-per-node", FOR_EXCHANGES, AT_LEAST(0), .noun = "shards-per-node value"},
    {NULL, "routing-key", FOR_EXCHANGES, STRING(0, INT64_MAX), .noun = "routing key"},
    {0},
};
// clang-format on

_Static_assert(sizeof setting_table / sizeof *setting_table <= SETTINGS_MAX, "arrays have a slot for each row");

const struct setting_row *setting_of_argument(struct slice argument)
{
    FOR_SETTINGS(row)
        if (row->argument && slice_is(argument, row->argument)) return row;
    return NULL;
}

const struct setting_row *setting_of_key(const char *key)
{
    FOR_SETTINGS(row)
        if (row->key && !strcmp(key, row->key)) return row;
    return NULL;
}

int setting_find_choice(const struct setting_row *row, struct slice text)
{
    for (int i = 0; row->choices[i]; i++)
        if (slice_is(text, row->choices[i])) return i;
    return -1;
}

bool setting_is_available(const struct setting_row *row, uint16_t level)
{
    return row->level <= LEVEL_BEFORE_VERSION_1 || row->level <= level;
}

static bool has_byte_field(const struct setting_row *row)
{
    return row->type == VALUE_BYTE || row->type == VALUE_BOOLEAN || row->type == VALUE_CHOICE;
}

int64_t setting_get(const struct setting_row *row, const struct queue_settings *settings)
{
    int64_t number;
    CHECK(row->field);
    CHECK(!setting_is_string(row));
    const uint8_t *field = (const uint8_t *)settings + row->field - 1;
    if (has_byte_field(row)) return *field;
    memcpy(&number, field, sizeof number);
    return number;
}

struct slice setting_get_text(const struct setting_row *row, const struct queue_settings *settings)
{
    struct slice text;
    CHECK(row->field);
    memcpy(&text, (const uint8_t *)settings + row->field - 1, sizeof text);
    return text;
}

bool setting_is_same(const struct setting_row *row, const struct queue_settings *a, const struct queue_settings *b)
{
    if (row->type == VALUE_DELAYS) return !memcmp(&a->retry_delays, &b->retry_delays, sizeof a->retry_delays);
    if (!setting_is_string(row)) return setting_get(row, a) == setting_get(row, b);
    struct slice left = setting_get_text(row, a), right = setting_get_text(row, b);
    return left.data && right.data ? slice_equal(left, right) : left.data == right.data;
}

void setting_set(const struct setting_row *row, struct queue_settings *settings, int64_t number, struct slice text)
{
    if (!row->field) return;
    uint8_t *field = (uint8_t *)settings + row->field - 1;
    if (setting_is_string(row)) memcpy(field, &text, sizeof text);
    else if (row->type == VALUE_DELAYS) memset(field, 0, sizeof(struct retry_delays));
    else if (has_byte_field(row)) *field = number < 0 ? 0 : (uint8_t)number;
    else memcpy(field, &number, sizeof number);
}
