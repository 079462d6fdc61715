/* Draws values at and around the bounds of every integer type, name and buffer, and fills templates with them. */
#include <math.h>

#include "node/formats/message/json.h"
#include "node/formats/message/table.h"
#include "router/setting_table.h"
#include "tests/sim/values/fuzzer.h"

/* A placeholder whose template is an array stands for one of the items, and an object for a few of its members. */
static const struct {
    const char *name, *template;
} choices[] = {
    {"$queue", "['plain', 'held', 'retried', 'blocked', 'lost', 'full', 'sorted', 'stream', 'copies', '$name']"},
    {"$exchange", "['amq.fanout', 'amq.topic', 'amq.headers', 'delayed', 'history', '$name']"},
    {"$name", "['a', 'b', 'c', 'd', 'e', '$text']"},
    {"$string", "['$queue', '$exchange', '', 'group', '$text', '$text', '$text']"},
    {"$pattern", "['', '', '$queue', '$exchange', 'mqtt']"},
    {"$boolean", "[true, false]"},
    {"$age", "['1s', '1h', '10Y', '11Y', '99999999999999999999999D', '0s']"},
    {"$any", "['$number', '$number', '$text', '$text', '$string', '$age', '$boolean', '$nested', null, 0.5, 1e308,"
             " -1e19, [], {}, ['$text', '$number']]"},
    {"$type", "['direct', 'fanout', 'topic', 'headers', 'x-consistent-hash', 'x-modulus-hash', 'x-random',"
              " 'x-local-random', 'x-recent-history', 'x-delayed-message', 'x-message-deduplication',"
              " 'x-federation-upstream']"},
    {"$exchange_arguments",
     "{'alternate-exchange': '$string', 'hash-header': '$string', 'hash-property': 'timestamp',"
     " 'x-recent-history-length': '$number', 'x-delayed-type': '$type', 'x-cache-size': '$number',"
     " 'x-cache-ttl': '$number', 'x-max-hops': '$number', 'x-half-check-queue': '$string', 'x-half-checks': '$number',"
     " 'x-half-check-after': '$number', 'x-half-dead-letter-exchange': '$string', 'other': '$any'}"},
    {"$binding_arguments", "{'x-match': 'any-with-x', 'x-stream-partition-order': '$any', 'group': '$any',"
                           " 'x-bound-from': [{'hops': '$number'}]}"},
    {"$offset", "['first', 'last', '$number', '$age', '9999-12-31T23:59:59Z']"},
    {"$reader_arguments", "{'x-stream-offset': '$offset', 'x-replay-from': '$offset', 'x-stream-reference': '$name',"
                          " 'x-stream-filter': '$any', 'x-filter': {'group': '$any'}}"},
    {"$consumer_arguments", "[{}, {'x-priority': '$number', 'x-message-identity': true},"
                            " {'x-consumer-timeout': '$number'}, '$reader_arguments']"},
    {"$headers",
     "{'CC': ['$string', '$queue'], 'BCC': ['$any', '$queue'], 'x-delay': '$number', 'x-producer-id': '$any',"
     " 'x-producer-sequence': '$number', 'x-deduplication-header': '$any', 'x-cache-ttl': '$number', 'group': '$any',"
     " 'x-stream-filter-value': '$any', 'x-half-message': '$name', 'x-half-commit': '$name', 'other': '$nested',"
     " 'x-half-check-queue': '$string', 'x-half-dead-letter-exchange': '$string', 'x-shovelled': '$any',"
     " 'x-death': [{'queue': 'lost', 'reason': 'maxlen', 'count': '$number', 'time': '$any'}, '$any'],"
     " 'x-received-from': '$any', 'x-delivery-count': '$any', 'x-reply-to-topic': '$text'}"},
    {"$properties", "{'headers': '$headers', 'priority': 255, 'expiration': '50', 'message_id': '$string',"
                    " 'reply_to': '$string', 'timestamp': '$number', 'type': 'amqp-1.0'}"},
};

static json_t *draw_number(struct random *random)
{
    if (random_percent(random, 25)) return json_integer(DRAW(random, INT64_MAX, INT64_MAX, INT64_MAX - 1, INT64_MIN));
    int64_t bound = DRAW(random, 0, 1, 2, 16, 100, 1000, UINT8_MAX, UINT16_MAX, 1 << 20, INT32_MAX, UINT32_MAX,
                         STREAM_SEGMENT_BYTES_MAX, QUEUE_TIME_MS_MAX, INT64_MAX / 1000);
    return json_integer(bound + DRAW(random, -1, 0, 0, 1));
}

/* No text is a URI, so links stay within the simulated cluster. */
static json_t *draw_text(struct random *random)
{
    static const char *const fillers[] = {"x", "x", "9", "\xc3\xa9", "%s%n", "#.", "/", "\"\\", "\r\n", " "};
    struct slice filler = slice_str(fillers[random_below(random, sizeof fillers / sizeof *fillers)]);
    size_t size = (size_t)DRAW(random, 1, 63, 64, 128, 240, 254, 255, 255, 255, 256, 256, 257, 512, 1024, 4096);
    if (random_percent(random, 3)) size = (size_t)DRAW(random, UINT16_MAX, UINT16_MAX + 1);
    struct buf text = {0};
    while (text.size < size) buf_put_slice(&text, size - text.size < filler.size ? slice_str("x") : filler);
    json_t *value = json_stringn((const char *)text.data, text.size);
    buf_close(&text);
    return value;
}

static json_t *draw_nested(struct random *random)
{
    json_t *value = json_integer(1);
    for (int64_t depth = AMQP_TABLE_DEPTH_MAX - DRAW(random, 0, 1, 1, 2, 3, 4); depth; depth--)
        value = random_percent(random, 50) ? json_pack("[o]", value) : json_pack("{s:o}", "k", value);
    return value;
}

static json_t *draw_setting(struct random *random, const struct setting_row *row)
{
    size_t count = 0;
    if (row->type == VALUE_ANY || random_percent(random, 5)) return poison_fill(random, "'$any'", 0);
    if (setting_is_number(row))
        return random_percent(random, 40) ? json_integer(DRAW(random, row->min, row->max)) : draw_number(random);
    if (setting_has_syntax(row)) return draw_number(random);
    if (setting_is_string(row)) return poison_fill(random, "'$string'", 0);
    if (row->type != VALUE_CHOICE) return poison_fill(random, row->type == VALUE_AGE ? "'$age'" : "'$boolean'", 0);
    do count++;
    while (row->choices[count]);
    return json_string(row->choices[random_below(random, count)]);
}

/* Draws about three of the arguments or policy keys that have one of the `flags`, mostly ones with an effect. */
static json_t *draw_settings(struct random *random, bool as_arguments, unsigned flags)
{
    json_t *settings = json_object();
    unsigned percent = flags == FOR_STREAMS ? 35 : 10;
    FOR_SETTINGS(row) {
        const char *name = as_arguments ? row->argument : row->key;
        if (!name || !(row->flags & flags) || !random_percent(random, row->meaning ? percent : 1)) continue;
        json_object_set_new(settings, name, draw_setting(random, row));
        if (row->switch_name) json_object_set_new(settings, row->switch_name, json_true());
    }
    if (as_arguments && flags == FOR_STREAMS) json_object_set_new(settings, "x-queue-type", json_string("stream"));
    return settings;
}

/* Only one federation key is allowed in a policy, so those keys are left out. */
static json_t *draw_names(struct random *random)
{
    json_t *names = json_object();
    FOR_SETTINGS(row)
        if (row->key && row->type == VALUE_STRING && !(row->flags & FROM_ANY_POLICY))
            json_object_set_new(names, row->key, draw_text(random));
    return names;
}

static json_t *parse(const char *template)
{
    char *text = mem_strdup(template);
    for (char *quote = text; (quote = strchr(quote, '\''));) *quote = '"';
    json_t *value = json_loads(text, JSON_DECODE_ANY, NULL);
    CHECK(value);
    mem_free(text);
    return value;
}

static json_t *fill(struct random *random, json_t *template, unsigned percent);

static json_t *fill_part(struct random *random, json_t *template, unsigned percent)
{
    return random_percent(random, percent) ? poison_fill(random, "'$any'", 0) : fill(random, template, percent);
}

static json_t *fill_members(struct random *random, json_t *template, unsigned kept_percent, unsigned percent)
{
    json_t *object = json_object(), *member;
    const char *key;
    json_object_foreach(template, key, member)
    {
        if (random_percent(random, kept_percent)) json_object_set_new(object, key, fill_part(random, member, percent));
    }
    return object;
}

static json_t *draw_choice(struct random *random, const char *name, unsigned percent)
{
    size_t i = 0;
    for (; strcmp(choices[i].name, name) != 0; i++) CHECK(i + 1 < sizeof choices / sizeof *choices);
    json_t *all = parse(choices[i].template);
    json_t *value = json_is_array(all)
                        ? fill(random, json_array_get(all, random_below(random, json_array_size(all))), percent)
                        : fill_members(random, all, (unsigned)DRAW(random, 10, 25, 40), percent);
    json_decref(all);
    return value;
}

static json_t *draw_placeholder(struct random *random, const char *name, unsigned percent)
{
    unsigned kind = random_percent(random, 20) ? FOR_STREAMS : FOR_QUEUES | FOR_EXCHANGES;
    if (!strcmp(name, "$number")) return draw_number(random);
    if (!strcmp(name, "$text")) return draw_text(random);
    if (!strcmp(name, "$nested")) return draw_nested(random);
    if (!strcmp(name, "$arguments")) return draw_settings(random, true, kind);
    if (!strcmp(name, "$policy_of_names")) return draw_names(random);
    if (!strcmp(name, "$policy")) return draw_settings(random, false, kind);
    if (!strcmp(name, "$operator_policy")) return draw_settings(random, false, IN_OPERATOR_POLICY);
    return draw_choice(random, name, percent);
}

static json_t *fill(struct random *random, json_t *template, unsigned percent)
{
    const char *text = json_string_value(template);
    if (text && *text == '$') return draw_placeholder(random, text, percent);
    if (json_is_object(template)) return fill_members(random, template, 100 - percent / 2, percent);
    if (!json_is_array(template)) return json_incref(template);
    json_t *array = json_array();
    for (size_t i = 0; i < json_array_size(template); i++)
        json_array_append_new(array, fill_part(random, json_array_get(template, i), percent));
    return array;
}

json_t *poison_fill(struct random *random, const char *template, unsigned percent)
{
    json_t *parsed = parse(template), *value = fill(random, parsed, percent);
    json_decref(parsed);
    return value;
}

static void change_type(struct random *random, struct amqp_value *value)
{
    if (value->type == 'S' && random_percent(random, 50)) value->bytes = slice_of("\0\xff", 2);
    else if (value->type == 'S') value->type = 'x';
    else if (value->type == 'd') value->real = random_percent(random, 50) ? NAN : INFINITY;
    else if (value->type == 'l') value->type = (uint8_t)DRAW(random, 'b', 'B', 's', 'u', 'I', 'i', 'L', 'T', 'D', 'd');
}

void poison_put_table(struct random *random, const json_t *object, struct buf *table)
{
    struct buf plain = {0};
    struct amqp_value value;
    struct slice key;
    table_of_json(&plain, object); /* An object that no table can hold leaves it empty. */
    for (struct reader r = reader_of(buf_slice(&plain)); amqp_table_next(&r, &key, &value);) {
        if (random_percent(random, 20)) change_type(random, &value);
        amqp_table_put_value(table, key, &value);
        if (random_percent(random, 3)) amqp_table_put_value(table, key, &(struct amqp_value){.type = 'V'});
    }
    buf_close(&plain);
}
