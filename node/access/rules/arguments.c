/* The types and ranges follow RabbitMQ's documentation of each argument (tests/compatibility.md, section 5). The reasons
 * in refusals are Erlang terms, as in RabbitMQ's replies. */
#include "node/access/rules/arguments.h"

#include <stdio.h>

#include "base/field_table.h"
#include "node/queue/message/table.h"
#include "replication/store/run.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/queue_arguments.h"
#include "router/replicas.h"

enum { FILTER_SIZE_MIN = 16, FILTER_SIZE_MAX = 255 };
enum { WHY_SIZE = 320 /* a short string in its quotes */ };

enum check {
    CHECK_COUNT,    /* an integer >= 0 */
    CHECK_SIZE,     /* an integer >= 1 */
    CHECK_LIMIT,    /* an integer >= -1 */
    CHECK_BYTE,     /* 0 .. 255 */
    CHECK_TTL,      /* 0 .. QUEUE_TIME_MS_MAX */
    CHECK_EXPIRES,  /* the same, but not 0 */
    CHECK_DEAD_KEY, /* text, and only with x-dead-letter-exchange */
    CHECK_INTEGER,
    CHECK_BOOL,
    CHECK_OVERFLOW,
    CHECK_STRATEGY,
    CHECK_QUEUE_TYPE,
    CHECK_QUEUE_MODE,
    CHECK_QUEUE_VERSION,
    CHECK_RETRY_TYPE,
    CHECK_LOCATOR,
    CHECK_HEADER, /* the name of a header */
    CHECK_AGE,    /* streams only, like the next */
    CHECK_RUN_SIZE,
    CHECK_FILTER_SIZE, /* ignored by queues that are not streams */
    CHECK_MISSING,     /* not implemented */
};

struct argument_rule {
    const char *key;
    enum check check;
};

/* In RabbitMQ's order, which shows when two are wrong. Arguments that are not listed have no effect and are only
 * stored. */
static const struct argument_rule queue_rules[] = {
    {"x-queue-type", CHECK_QUEUE_TYPE},
    {"x-expires", CHECK_EXPIRES},
    {"x-message-ttl", CHECK_TTL},
    {"x-dead-letter-routing-key", CHECK_DEAD_KEY},
    {"x-dead-letter-strategy", CHECK_STRATEGY},
    {"x-max-length", CHECK_COUNT},
    {"x-max-length-bytes", CHECK_COUNT},
    {"x-max-in-memory-length", CHECK_COUNT},
    {"x-max-in-memory-bytes", CHECK_COUNT},
    {"x-max-priority", CHECK_BYTE},
    {"x-overflow", CHECK_OVERFLOW},
    {"x-queue-mode", CHECK_QUEUE_MODE},
    {"x-queue-version", CHECK_QUEUE_VERSION},
    {"x-single-active-consumer", CHECK_BOOL},
    {"x-quorum-initial-group-size", CHECK_SIZE},
    {"x-quorum-target-group-size", CHECK_SIZE},
    {"x-max-age", CHECK_AGE},
    {"x-stream-max-segment-size-bytes", CHECK_RUN_SIZE},
    {"x-stream-filter-size-bytes", CHECK_FILTER_SIZE},
    {"x-initial-cluster-size", CHECK_SIZE},
    {"x-queue-leader-locator", CHECK_LOCATOR},
    {"x-delivery-limit", CHECK_LIMIT},
    {"x-consumer-timeout", CHECK_TTL},
    {"x-consumer-disconnected-timeout", CHECK_TTL},
    {"x-delayed-retry-type", CHECK_RETRY_TYPE},
    {"x-delayed-retry-min", CHECK_EXPIRES},
    {"x-delayed-retry-max", CHECK_EXPIRES},
    {"x-message-deduplication", CHECK_BOOL},
    {"x-message-group", CHECK_HEADER},
};

static const struct argument_rule consumer_rules[] = {
    {"x-priority", CHECK_INTEGER},      {"x-cancel-on-ha-failover", CHECK_BOOL}, {"x-stream-offset", CHECK_MISSING},
    {"x-consumer-timeout", CHECK_TTL},  {"x-stream-filter", CHECK_MISSING},      {"x-filter", CHECK_MISSING},
    {"x-message-group", CHECK_MISSING}, {"x-message-identity", CHECK_BOOL},      {"x-stream-reference", CHECK_MISSING},
};

static const char *wrong_type(const struct amqp_value *v, char why[WHY_SIZE])
{
    snprintf(why, WHY_SIZE, "{unacceptable_type,%s}", table_type_name(v->type));
    return why;
}

/* Returns NULL if the value is valid, and otherwise the reason, which may be in `why`. */
static const char *check_integer(const struct amqp_value *v, int64_t least, int64_t most, char why[WHY_SIZE])
{
    int64_t n;
    if (!amqp_value_integer(v, &n)) {
        snprintf(why, WHY_SIZE, "\"expected integer, got %s\"", table_type_name(v->type));
        return why;
    }
    if (n >= least && n <= most) return NULL;
    const char *what = n < 0 ? "value_negative" : n < least ? "value_zero" : "value_too_large";
    snprintf(why, WHY_SIZE, "{%s,%lld}", most == UINT8_MAX && n > most ? "max_value_exceeded" : what, (long long)n);
    return why;
}

static const char *check_version(const struct amqp_value *v, char why[WHY_SIZE])
{
    const char *wrong = check_integer(v, 0, INT64_MAX, why);
    if (wrong || v->integer == 1 || v->integer == 2) return wrong;
    snprintf(why, WHY_SIZE, "\"unsupported queue version '%lld'\"", (long long)v->integer);
    return why;
}

/* `what` is an atom, or a noun that the value is added to. */
static const char *check_choice(const struct amqp_value *v, const char *const *choices, const char *what,
                                char why[WHY_SIZE])
{
    if (v->type != 'S') return wrong_type(v, why);
    for (; *choices; choices++)
        if (slice_is(v->bytes, *choices)) return NULL;
    if (!strchr(what, ' ')) return what;
    snprintf(why, WHY_SIZE, "\"unsupported %s '%.*s'\"", what, SLICE_ARG(v->bytes));
    return why;
}

static const char *check_value(const struct amqp_value *v, enum check check, char why[WHY_SIZE])
{
    static const char *const overflows[] = {"drop-head", "reject-publish", "reject-publish-dlx", NULL};
    static const char *const strategies[] = {"at-most-once", "at-least-once", NULL};
    static const char *const types[] = {"classic", "quorum", NULL};
    static const char *const modes[] = {"default", "lazy", NULL};
    static const char *const locators[] = {"client-local", "balanced", "random", "least-leaders", NULL};
    static const char *const retries[] = {"disabled", "all", "failed", "returned", NULL};
    int64_t age;
    switch (check) {
    case CHECK_COUNT:
    case CHECK_RUN_SIZE:
    case CHECK_FILTER_SIZE:
        return check_integer(v, 0, INT64_MAX, why);
    case CHECK_SIZE:
        return check_integer(v, 1, INT64_MAX, why);
    case CHECK_LIMIT:
        return check_integer(v, -1, INT64_MAX, why);
    case CHECK_BYTE:
        return check_integer(v, 0, UINT8_MAX, why);
    case CHECK_TTL:
        return check_integer(v, 0, QUEUE_TIME_MS_MAX, why);
    case CHECK_EXPIRES:
        return check_integer(v, 1, QUEUE_TIME_MS_MAX, why);
    case CHECK_DEAD_KEY:
        if (v->type != 'S') return wrong_type(v, why);
        return v->bytes.size <= UINT8_MAX ? NULL : "\"a routing key must be at most 255 bytes long\"";
    case CHECK_INTEGER:
        return check_integer(v, INT64_MIN, INT64_MAX, why);
    case CHECK_BOOL:
        return v->type == 't' ? NULL : wrong_type(v, why);
    case CHECK_OVERFLOW:
        return check_choice(v, overflows, "invalid_overflow", why);
    case CHECK_STRATEGY:
        return check_choice(v, strategies, "invalid_dlx_strategy", why);
    case CHECK_QUEUE_TYPE:
        return check_choice(v, types, "queue type", why);
    case CHECK_QUEUE_MODE:
        return check_choice(v, modes, "queue mode", why);
    case CHECK_QUEUE_VERSION:
        return check_version(v, why);
    case CHECK_RETRY_TYPE:
        return check_choice(v, retries, "invalid_retry_type", why);
    case CHECK_LOCATOR:
        return check_choice(v, locators, "invalid_queue_locator_arg", why);
    case CHECK_HEADER:
        if (v->type != 'S') return wrong_type(v, why);
        return v->bytes.size && v->bytes.size <= UINT8_MAX ? NULL : "\"expected a header name of 1 to 255 bytes\"";
    case CHECK_AGE:
        if (v->type != 'S') return wrong_type(v, why);
        return queue_age_parse(v->bytes, &age) ? NULL : "invalid_max_age";
    case CHECK_MISSING:
        break;
    }
    return NULL;
}

static bool streams_support(struct slice key)
{
    static const char *const unsupported[] = {"x-expires",
                                              "x-message-ttl",
                                              "x-max-length",
                                              "x-max-in-memory-length",
                                              "x-max-in-memory-bytes",
                                              "x-overflow",
                                              "x-max-priority",
                                              "x-dead-letter-exchange",
                                              "x-dead-letter-routing-key",
                                              "x-dead-letter-strategy",
                                              "x-delivery-limit",
                                              "x-single-active-consumer",
                                              "x-queue-mode",
                                              "x-queue-version",
                                              "x-quorum-initial-group-size",
                                              "x-quorum-target-group-size",
                                              "x-consumer-timeout",
                                              "x-consumer-disconnected-timeout",
                                              "x-delayed-retry-type",
                                              "x-delayed-retry-min",
                                              "x-delayed-retry-max",
                                              "x-message-deduplication",
                                              "x-message-group"};
    for (size_t i = 0; i < sizeof unsupported / sizeof *unsupported; i++)
        if (slice_is(key, unsupported[i])) return false;
    return true;
}

static bool is_not_implemented(enum check check, const struct amqp_value *v, bool is_stream)
{
    if (check == CHECK_QUEUE_TYPE) return !is_stream && v->type == 'S' && slice_is(v->bytes, "stream");
    return check == CHECK_MISSING || (!is_stream && (check == CHECK_AGE || check == CHECK_RUN_SIZE));
}

/* Returns false if the argument's value is irrelevant to this type of queue. */
static bool value_matters(const struct argument_rule *rule, bool is_stream)
{
    if (is_stream) return rule->check != CHECK_QUEUE_TYPE && streams_support(slice_str(rule->key));
    return rule->check != CHECK_FILTER_SIZE;
}

static enum rule_result check_values(const struct principal *p, struct slice queue, struct slice arguments,
                                     const struct argument_rule *rules, size_t count, bool is_stream,
                                     struct refusal *refusal)
{
    char text[WHY_SIZE];
    for (size_t i = 0; i < count; i++) {
        struct amqp_value v;
        if (!amqp_table_find(arguments, rules[i].key, &v) || !value_matters(&rules[i], is_stream)) continue;
        if (is_not_implemented(rules[i].check, &v, is_stream))
            return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "argument '%s' of queue '%.*s' in vhost '%.*s'",
                               rules[i].key, SLICE_ARG(queue), SLICE_ARG(p->vhost));
        const char *why = check_value(&v, rules[i].check, text);
        if (!why && rules[i].check == CHECK_DEAD_KEY && !amqp_table_find(arguments, "x-dead-letter-exchange", &v))
            why = "routing_key_but_no_dlx_defined";
        if (why)
            return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid arg '%s' for queue '%.*s' in vhost '%.*s': %s",
                               rules[i].key, SLICE_ARG(queue), SLICE_ARG(p->vhost), why);
    }
    return RULE_DONE;
}

static enum rule_result check_stream_support(const struct principal *p, struct slice queue, struct slice arguments,
                                             struct refusal *refusal)
{
    struct reader r = reader_of(arguments);
    struct amqp_value v;
    struct slice key;
    while (amqp_table_next(&r, &key, &v))
        if (!streams_support(key))
            return rule_refuse(refusal, REFUSED_PRECONDITION,
                               "invalid arg '%.*s' for queue '%.*s' in vhost '%.*s' of queue type rabbit_stream_queue",
                               SLICE_ARG(key), SLICE_ARG(queue), SLICE_ARG(p->vhost));
    return RULE_DONE;
}

/* Exchanges also take a size as a text. */
static enum rule_result check_size(struct slice arguments, const char *key, int64_t most, struct refusal *refusal)
{
    int64_t size = 0;
    struct slice text;
    if (amqp_table_find_string(arguments, key, &text)) arguments_parse_digits(text, &size);
    else amqp_table_find_integer(arguments, key, &size);
    if (size <= most) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid arg '%s': the value must be at most %lld", key,
                       (long long)most);
}

enum rule_result arguments_check_exchange_bounds(struct slice type, struct slice arguments, struct refusal *refusal)
{
    if (slice_is(type, "x-delayed-message")) amqp_table_find_string(arguments, "x-delayed-type", &type);
    if (slice_is(type, "x-message-deduplication"))
        return check_size(arguments, "x-cache-size", EXCHANGE_WINDOW_MAX, refusal);
    if (slice_is(type, "x-recent-history"))
        return check_size(arguments, "x-recent-history-length", EXCHANGE_HISTORY_MAX, refusal);
    return RULE_DONE;
}

enum rule_result arguments_check_queue_bounds(struct slice arguments, struct refusal *refusal)
{
    struct slice tag;
    bool deduplicates = false;
    if (amqp_table_find_string(arguments, "x-member-placement-tag", &tag) && tag.size > MEMBER_TAG_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "invalid arg 'x-member-placement-tag': a tag name must be at most %d bytes long",
                           MEMBER_TAG_MAX);
    amqp_table_find_bool(arguments, "x-message-deduplication", &deduplicates);
    return deduplicates ? check_size(arguments, "x-cache-size", EXCHANGE_WINDOW_MAX, refusal) : RULE_DONE;
}

enum rule_result arguments_check_queue(struct principal *p, struct slice queue, struct slice arguments,
                                       struct refusal *refusal)
{
    struct amqp_value v;
    if (!arguments.size) return RULE_DONE;
    if (amqp_table_find(arguments, "x-dead-letter-exchange", &v) && v.type != 'S')
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "invalid type '%s' for arg 'x-dead-letter-exchange' in queue '%.*s' in vhost '%.*s'",
                           table_type_name(v.type), SLICE_ARG(queue), SLICE_ARG(p->vhost));
    bool is_stream = queue_arguments_of_log(arguments);
    enum rule_result result =
        check_values(p, queue, arguments, queue_rules, sizeof queue_rules / sizeof *queue_rules, is_stream, refusal);
    return result == RULE_DONE && is_stream ? check_stream_support(p, queue, arguments, refusal) : result;
}

enum rule_result arguments_check_stream_sizes(struct slice arguments, struct refusal *refusal)
{
    int64_t segment = 0, filter = FILTER_SIZE_MIN;
    amqp_table_find_integer(arguments, "x-stream-max-segment-size-bytes", &segment);
    amqp_table_find_integer(arguments, "x-stream-filter-size-bytes", &filter);
    if (segment > (int64_t)RUN_SIZE_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "Exceeded max value for x-stream-max-segment-size-bytes");
    if (filter < FILTER_SIZE_MIN || filter > FILTER_SIZE_MAX)
        return rule_refuse(refusal, REFUSED_PRECONDITION, "Invalid value for x-stream-filter-size-bytes");
    return RULE_DONE;
}

/* Values are compared as they are printed, so the width of an integer does not matter. */
static enum rule_result check_same(const struct queue_record *queue, struct slice arguments, const char *key,
                                   const char *current, struct refusal *refusal)
{
    struct table_value v;
    char received[TABLE_VALUE_TEXT_MAX];
    if (!table_find(arguments, slice_str(key), &v) || v.type == 'V') return RULE_DONE;
    table_value_print(&v, received, sizeof received);
    if (strcmp(received, current) == 0) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION,
                       "inequivalent arg '%s' for queue '%.*s' in vhost '%.*s': received '%s' but current is '%s'", key,
                       SLICE_ARG(queue->name), SLICE_ARG(queue->vhost), received, current);
}

static enum rule_result check_same_window(const struct queue_record *queue, struct slice arguments, const char *key,
                                          int64_t current, struct refusal *refusal)
{
    char text[TABLE_VALUE_TEXT_MAX];
    snprintf(text, sizeof text, "%lld", (long long)(current < 0 ? 0 : current)); /* Absent means the same as 0. */
    return check_same(queue, arguments, key, text, refusal);
}

/* A request for more replicas than there are nodes is met by a replica on each node. */
static enum rule_result check_replicas(const struct topology *t, const struct queue_record *queue,
                                       struct slice arguments, struct refusal *refusal)
{
    static const char *const keys[] = {"x-quorum-initial-group-size", "x-quorum-target-group-size",
                                       "x-initial-cluster-size"};
    struct replica_wish wish;
    uint32_t members = 0;
    replica_wish_of_queue(t, queue, &wish);
    for (int node = 1; node < MEMBERS_MAX; node++) members += member_counts(topology_member(t, (uint8_t)node));
    if (topology_witness(t)) members--; /* It cannot hold a replica. */
    uint32_t wanted = wish.count ? wish.count : topology_usual_replicas(t);
    uint32_t placed = topology_placed(t, queue->group)->count;
    uint32_t replicas = wanted > placed ? wanted : placed;
    if (!wanted || replicas >= members) return RULE_DONE;
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        int64_t asked;
        char current[TABLE_VALUE_TEXT_MAX];
        if (!amqp_table_find_integer(arguments, keys[i], &asked) || asked <= replicas) continue;
        snprintf(current, sizeof current, "%u", replicas);
        return check_same(queue, arguments, keys[i], current, refusal);
    }
    return RULE_DONE;
}

enum rule_result arguments_check_in_force(const struct principal *p, const struct queue_record *queue,
                                          struct slice arguments, struct refusal *refusal)
{
    const struct topology *t = access_topology(p);
    struct queue_arguments has;
    bool deduplicates = false;
    if (!arguments.size || slice_equal(arguments, queue->arguments)) return RULE_DONE;
    if (!policy_queue_arguments(t, queue, &has)) return RULE_DONE;
    enum rule_result result = RULE_DONE;
    /* A policy that gives the queue the stronger guarantee must not stop a program that asks for the weaker one. */
    if (!has.dead_letters_at_least_once)
        result = check_same(queue, arguments, "x-dead-letter-strategy", "at-most-once", refusal);
    if (result == RULE_DONE)
        result = check_same(queue, arguments, "x-message-deduplication", has.deduplicates ? "true" : "false", refusal);
    amqp_table_find_bool(arguments, "x-message-deduplication", &deduplicates);
    if (result == RULE_DONE && deduplicates)
        result = check_same_window(queue, arguments, "x-cache-size", has.window_size, refusal);
    if (result == RULE_DONE && deduplicates)
        result = check_same_window(queue, arguments, "x-cache-ttl", has.window_ttl_ms, refusal);
    return result == RULE_DONE ? check_replicas(t, queue, arguments, refusal) : result;
}

static bool find_age(struct slice arguments, int64_t *age_ms)
{
    struct slice text;
    return amqp_table_find_string(arguments, "x-max-age", &text) && queue_age_parse(text, age_ms);
}

static void copy_argument(struct buf *table, struct slice from, const char *name)
{
    struct amqp_value v;
    if (amqp_table_find(from, name, &v)) amqp_table_put_value(table, slice_str(name), &v);
}

void arguments_align_stream(struct buf *table, struct slice given, struct slice current)
{
    static const char age[] = "x-max-age", filter_size[] = "x-stream-filter-size-bytes";
    int64_t given_ms, current_ms;
    bool same_age = find_age(given, &given_ms) && find_age(current, &current_ms) && given_ms == current_ms;
    struct reader r = reader_of(given);
    struct amqp_value v;
    struct slice key;
    while (amqp_table_next(&r, &key, &v))
        if (!slice_is(key, age) && !slice_is(key, filter_size)) amqp_table_put_value(table, key, &v);
    copy_argument(table, same_age ? current : given, age);
    copy_argument(table, current, filter_size);
}

enum rule_result arguments_read_consumer(const struct principal *p, struct slice queue, struct slice arguments,
                                         struct consumer_arguments *consumer, struct refusal *refusal)
{
    int64_t n;
    *consumer = (struct consumer_arguments){0};
    if (!arguments.size) return RULE_DONE;
    size_t count = sizeof consumer_rules / sizeof *consumer_rules;
    if (check_values(p, queue, arguments, consumer_rules, count, false, refusal) != RULE_DONE) return RULE_REFUSED;
    consumer->has_timeout = amqp_table_find_integer(arguments, "x-consumer-timeout", &n);
    if (consumer->has_timeout) consumer->timeout_ms = (uint64_t)n;
    amqp_table_find_bool(arguments, "x-message-identity", &consumer->identify);
    if (amqp_table_find_integer(arguments, "x-priority", &n)) {
        if (n < INT32_MIN) n = INT32_MIN;
        consumer->priority = n > INT32_MAX ? INT32_MAX : (int32_t)n;
    }
    return RULE_DONE;
}

bool arguments_parse_digits(struct slice text, int64_t *number)
{
    *number = 0;
    for (size_t i = 0; i < text.size; i++) {
        int digit = text.data[i] - '0';
        if (digit < 0 || digit > 9 || *number > (INT64_MAX - digit) / 10) return false;
        *number = *number * 10 + digit;
    }
    return text.size > 0;
}

void arguments_put_stream(struct buf *table, bool (*find)(void *arg, const char *name, struct slice *text), void *arg)
{
    static const char *const names[] = {"x-max-length-bytes",
                                        "x-max-age",
                                        "x-stream-max-segment-size-bytes",
                                        "x-stream-filter-size-bytes",
                                        "x-initial-cluster-size",
                                        "x-queue-leader-locator"};
    struct slice text;
    int64_t number;
    amqp_table_put_string(table, "x-queue-type", slice_str("stream"));
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (!find(arg, names[i], &text)) continue;
        if (arguments_parse_digits(text, &number)) amqp_table_put_integer(table, names[i], number);
        else amqp_table_put_string(table, names[i], text);
    }
}
