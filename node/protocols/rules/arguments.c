/* The types and ranges of queue arguments are in router/setting_table.c. The reasons in refusals are Erlang terms, as
 * in RabbitMQ's replies. */
#include "node/protocols/rules/arguments.h"

#include <stdio.h>

#include "base/field_table.h"
#include "base/split.h"
#include "node/formats/message/table.h"
#include "replication/store/run.h"
#include "router/members.h"
#include "router/policy.h"
#include "router/queue_arguments.h"
#include "router/replicas.h"
#include "router/selector.h"
#include "router/setting_syntax.h"

_Static_assert(STREAM_SEGMENT_BYTES_MAX <= RUN_SIZE_MAX, "the store can hold the largest segment");

enum { WHY_SIZE = 320 /* a short string in its quotes */ };

/* An argument without a type is not implemented for consumers of queues. */
static const struct setting_row consumer_rows[] = {
    {"x-priority", .type = VALUE_INTEGER, .min = INT64_MIN, .max = INT64_MAX},
    {"x-stream-offset"},
    {"x-consumer-timeout", .type = VALUE_DURATION, .max = QUEUE_TIME_MS_MAX},
    {"x-stream-filter"},
    {"x-filter"},
    {"x-message-group"},
    {"x-message-identity", .type = VALUE_BOOLEAN},
    {"x-stream-reference"},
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

/* A range with its own `bound_text` is left to arguments_check_stream_sizes(), to keep RabbitMQ's order of refusals. */
static const char *check_number(const struct setting_row *row, const struct amqp_value *v, char why[WHY_SIZE])
{
    if (!row->reason && !row->bound_text) return check_integer(v, row->min, row->max, why);
    const char *wrong = check_integer(v, 0, INT64_MAX, why);
    if (wrong || row->bound_text || (v->integer >= row->min && v->integer <= row->max)) return wrong;
    snprintf(why, WHY_SIZE, "\"unsupported %s '%lld'\"", row->reason, (long long)v->integer);
    return why;
}

static const char *check_choice(const struct setting_row *row, struct slice text, char why[WHY_SIZE])
{
    if (setting_find_choice(row, text) >= 0) return NULL;
    if (!strchr(row->reason, ' ')) return row->reason;
    snprintf(why, WHY_SIZE, "\"unsupported %s '%.*s'\"", row->reason, SLICE_ARG(text));
    return why;
}

static const char *check_value(const struct setting_row *row, const struct amqp_value *v, char why[WHY_SIZE])
{
    int64_t age_ms;
    if (setting_is_number(row)) return check_number(row, v, why);
    if (row->type == VALUE_BOOLEAN) return v->type == 't' ? NULL : wrong_type(v, why);
    if (v->type != 'S') return wrong_type(v, why);
    if (row->type == VALUE_CHOICE) return check_choice(row, v->bytes, why);
    if (row->type == VALUE_AGE) return queue_age_parse(v->bytes, &age_ms) ? NULL : "invalid_max_age";
    if ((int64_t)v->bytes.size >= row->min && (int64_t)v->bytes.size <= row->max) return NULL;
    snprintf(why, WHY_SIZE, "\"expected a %s of %lld to %lld bytes\"", row->noun, (long long)row->min,
             (long long)row->max);
    return why;
}

static const char *check_syntax(const struct setting_row *row, struct slice arguments, char why[WHY_SIZE])
{
    struct table_value v = {0};
    struct parsed_setting parsed;
    table_find(arguments, slice_str(row->argument), &v);
    if (setting_parse_argument(row, &v, &parsed)) return NULL;
    snprintf(why, WHY_SIZE, "\"%s\"", parsed.error);
    return why;
}

static bool is_switched_on(const struct setting_row *row, struct slice arguments)
{
    bool is_on = !row->switch_name;
    if (row->switch_name) amqp_table_find_bool(arguments, row->switch_name, &is_on);
    return is_on;
}

static enum rule_result check_argument(const struct principal *p, struct slice queue, struct slice arguments,
                                       const struct setting_row *row, bool is_implemented, struct refusal *refusal)
{
    char text[WHY_SIZE];
    struct amqp_value v;
    if (!amqp_table_find(arguments, row->argument, &v) || !is_switched_on(row, arguments)) return RULE_DONE;
    if (!is_implemented)
        return rule_refuse(refusal, REFUSED_NOT_IMPLEMENTED, "argument '%s' of queue '%.*s' in vhost '%.*s'",
                           row->argument, SLICE_ARG(queue), SLICE_ARG(p->vhost));
    if (row->level > LEVEL_OLDEST_PEER && !setting_is_available(row, topology_level(access_topology(p))))
        return rule_refuse(refusal, REFUSED_PRECONDITION,
                           "argument '%s' requires feature level %d; start and upgrade all nodes first", row->argument,
                           row->level);
    const char *why = setting_has_syntax(row) ? check_syntax(row, arguments, text) : check_value(row, &v, text);
    if (!why && !strcmp(row->argument, "x-dead-letter-routing-key") &&
        !amqp_table_find(arguments, "x-dead-letter-exchange", &v))
        why = "routing_key_but_no_dlx_defined";
    if (!why) return RULE_DONE;
    return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid arg '%s' for queue '%.*s' in vhost '%.*s': %s",
                       row->argument, SLICE_ARG(queue), SLICE_ARG(p->vhost), why);
}

static bool streams_support(struct slice argument)
{
    const struct setting_row *row = setting_of_argument(argument);
    return !row || (row->flags & (FOR_STREAMS | OTHERS_IGNORE));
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
    if (slice_is(type, "x-message-deduplication")) return check_size(arguments, "x-cache-size", EXCHANGE_WINDOW_MAX, refusal);
    if (slice_is(type, "x-recent-history"))
        return check_size(arguments, "x-recent-history-length", EXCHANGE_HISTORY_MAX, refusal);
    return RULE_DONE;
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
    if (check_argument(p, queue, arguments, setting_of_argument(slice_str("x-queue-type")), true, refusal) != RULE_DONE)
        return RULE_REFUSED;
    bool is_stream = queue_arguments_of_log(arguments);
    FOR_SETTINGS(row) {
        bool applies = row->flags & (is_stream ? FOR_STREAMS : FOR_QUEUES);
        if (!row->argument || (row->flags & ANY_ARGUMENT)) continue;
        if (!applies && (is_stream || (row->flags & OTHERS_IGNORE))) continue;
        if (check_argument(p, queue, arguments, row, applies, refusal) != RULE_DONE) return RULE_REFUSED;
    }
    if (is_stream) return check_stream_support(p, queue, arguments, refusal);
    bool deduplicates = is_switched_on(setting_of_argument(slice_str("x-cache-size")), arguments);
    return deduplicates ? check_size(arguments, "x-cache-size", EXCHANGE_WINDOW_MAX, refusal) : RULE_DONE;
}

static const char initial_offset[] = "x-stream-initial-offset";

enum rule_result arguments_check_stream_sizes(struct slice arguments, struct refusal *refusal)
{
    struct amqp_value given;
    int64_t offset;
    if (amqp_table_find(arguments, initial_offset, &given) && (!amqp_table_find_integer(arguments, initial_offset, &offset) || offset))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid arg '%s': a stream always begins at offset 0", initial_offset);
    FOR_SETTINGS(row) {
        int64_t size;
        if (!row->bound_text || !amqp_table_find_integer(arguments, row->argument, &size)) continue;
        if (size < row->min || size > row->max)
            return rule_refuse(refusal, REFUSED_PRECONDITION, "%s", row->bound_text);
    }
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

static enum rule_result check_same_in_force(const struct queue_record *queue, struct slice arguments,
                                            const struct setting_row *row, int64_t current, struct refusal *refusal)
{
    char text[TABLE_VALUE_TEXT_MAX];
    /* A policy that gives the queue a stronger guarantee must not stop a program that asks for the default. */
    if (row->type == VALUE_CHOICE && current && row->key) return RULE_DONE;
    if (row->type == VALUE_CHOICE) return check_same(queue, arguments, row->argument, row->choices[current], refusal);
    if (row->type == VALUE_BOOLEAN)
        return check_same(queue, arguments, row->argument, current ? "true" : "false", refusal);
    snprintf(text, sizeof text, "%lld", (long long)(current < 0 ? 0 : current)); /* Absent means the same as 0. */
    return check_same(queue, arguments, row->argument, text, refusal);
}

/* A request for more replicas than there are nodes is met by a replica on each node. */
static enum rule_result check_replicas(const struct topology *t, const struct queue_record *queue,
                                       struct slice arguments, struct refusal *refusal)
{
    struct replica_wish wish;
    uint32_t members = 0;
    replica_wish_of_queue(t, queue, &wish);
    for (int node = 1; node < MEMBERS_MAX; node++) members += member_counts(topology_member(t, (uint8_t)node));
    if (topology_witness(t)) members--; /* It cannot hold a replica. */
    uint32_t wanted = wish.count ? wish.count : topology_usual_replicas(t);
    uint32_t placed = topology_placed(t, queue->group)->count;
    uint32_t replicas = wanted > placed ? wanted : placed;
    if (!wanted || replicas >= members) return RULE_DONE;
    FOR_SETTINGS(row) {
        int64_t asked;
        char current[TABLE_VALUE_TEXT_MAX];
        if (row->merge != MERGE_MOST_REPLICAS) continue;
        if (!amqp_table_find_integer(arguments, row->argument, &asked) || asked <= replicas) continue;
        snprintf(current, sizeof current, "%u", replicas);
        return check_same(queue, arguments, row->argument, current, refusal);
    }
    return RULE_DONE;
}

enum rule_result arguments_check_in_force(const struct principal *p, const struct queue_record *queue,
                                          struct slice arguments, struct refusal *refusal)
{
    const struct topology *t = access_topology(p);
    struct queue_settings has;
    if (!arguments.size || slice_equal(arguments, queue->arguments)) return RULE_DONE;
    if (!policy_queue_arguments(t, queue, &has)) return RULE_DONE;
    FOR_SETTINGS(row) {
        if (row->equivalence != COMPARE_IF_GIVEN || !row->field || !is_switched_on(row, arguments)) continue;
        if (check_same_in_force(queue, arguments, row, setting_get(row, &has), refusal) != RULE_DONE)
            return RULE_REFUSED;
    }
    return check_replicas(t, queue, arguments, refusal);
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
    for (size_t i = 0; i < sizeof consumer_rows / sizeof *consumer_rows; i++) {
        const struct setting_row *row = &consumer_rows[i];
        if (check_argument(p, queue, arguments, row, row->type != VALUE_ANY, refusal) != RULE_DONE) return RULE_REFUSED;
    }
    struct err err;
    if (!selector_read_argument(arguments, topology_level(access_topology(p)), &consumer->selector, &err))
        return rule_refuse(refusal, REFUSED_PRECONDITION, "invalid selector: %s", err.text);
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
    return split_decimal(text, INT64_MAX, (uint64_t *)number);
}

void arguments_put_stream(struct buf *table, bool (*find)(void *arg, const char *name, struct slice *text), void *arg)
{
    struct slice text;
    int64_t number;
    amqp_table_put_string(table, "x-queue-type", slice_str("stream"));
    if (find(arg, initial_offset, &text) && !slice_is(text, "0")) amqp_table_put_string(table, initial_offset, text); /* It is refused. */
    FOR_SETTINGS(row) {
        if (!row->argument || !(row->flags & IN_STREAM_POLICY) || !find(arg, row->argument, &text)) continue;
        if (arguments_parse_digits(text, &number)) amqp_table_put_integer(table, row->argument, number);
        else amqp_table_put_string(table, row->argument, text);
    }
}
