#include "node/amqp10/deaths.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/utf8.h"
#include "node/message/table.h"

enum { SECOND_MS = 1000, DIGITS_SIZE = 24 };

/* --- To AMQP 1.0 --- */

/* Returns an empty text if the field is missing or is not UTF-8. */
static struct slice text_of(struct slice entry, const char *key)
{
    struct slice text;
    return amqp_table_find_string(entry, key, &text) && utf8_is_valid(text) ? text : slice_str("");
}

static bool find_ttl(struct slice entry, uint32_t *ttl)
{
    struct slice digits = text_of(entry, "original-expiration");
    uint64_t n = 0;
    for (size_t i = 0; i < digits.size; i++) {
        if (digits.data[i] < '0' || digits.data[i] > '9') return false;
        n = n * 10 + (digits.data[i] - '0');
        if (n > UINT32_MAX) return false;
    }
    *ttl = (uint32_t)n;
    return digits.size > 0;
}

static int64_t time_ms_of(struct slice entry)
{
    struct amqp_value v;
    bool valid = amqp_table_find(entry, "time", &v) && v.type == 'T';
    return valid && v.integer >= 0 && v.integer <= INT64_MAX / SECOND_MS ? v.integer * SECOND_MS : 0;
}

static void put_routing_keys(struct buf *b, struct slice entry)
{
    struct amqp_value keys, key;
    bool found = amqp_table_find(entry, "routing-keys", &keys) && keys.type == 'A';
    struct reader r = reader_of(found ? keys.bytes : slice_of(NULL, 0));
    size_t at = amqp10_open_array(b, AMQP10_STRING);
    uint32_t count = 0;
    while (amqp_array_next(&r, &key)) {
        if (key.type != 'S' || !utf8_is_valid(key.bytes)) continue;
        amqp10_array_put_string(b, key.bytes);
        count++;
    }
    amqp10_close_array(b, at, count);
}

/* Appends the keys and values of one map, in the order that RabbitMQ expects. Returns their number. */
static uint32_t put_fields(struct buf *b, struct slice entry)
{
    enum { REQUIRED_FIELDS = 7 };
    int64_t count = 1;
    uint32_t ttl;
    bool has_ttl = find_ttl(entry, &ttl);
    if (has_ttl) {
        amqp10_put_symbol(b, slice_str("ttl"));
        amqp10_put_uint(b, ttl);
    }
    amqp10_put_symbol(b, slice_str("queue"));
    amqp10_put_string(b, text_of(entry, "queue"));
    amqp10_put_symbol(b, slice_str("reason"));
    amqp10_put_symbol(b, text_of(entry, "reason"));
    amqp_table_find_integer(entry, "count", &count);
    amqp10_put_symbol(b, slice_str("count"));
    amqp10_put_ulong(b, count > 0 ? (uint64_t)count : 0);
    amqp10_put_symbol(b, slice_str("first-time"));
    amqp10_put_timestamp(b, time_ms_of(entry));
    amqp10_put_symbol(b, slice_str("last-time")); /* x-death records only the first time. */
    amqp10_put_timestamp(b, time_ms_of(entry));
    amqp10_put_symbol(b, slice_str("exchange"));
    amqp10_put_string(b, text_of(entry, "exchange"));
    amqp10_put_symbol(b, slice_str("routing-keys"));
    put_routing_keys(b, entry);
    return 2 * (REQUIRED_FIELDS + has_ttl);
}

bool amqp10_deaths_put(struct buf *annotations, struct slice headers)
{
    struct amqp_value deaths, entry;
    if (!amqp_table_find(headers, "x-death", &deaths) || deaths.type != 'A') return false;
    struct reader r = reader_of(deaths.bytes);
    struct buf fields = {0};
    size_t start = annotations->size;
    uint32_t count = 0;
    amqp10_put_symbol(annotations, slice_str(ANNOTATION_DEATHS));
    size_t at = amqp10_open_array(annotations, AMQP10_MAP);
    while (amqp_array_next(&r, &entry)) {
        if (entry.type != 'F' || !text_of(entry.bytes, "queue").size || !text_of(entry.bytes, "reason").size) continue;
        buf_clear(&fields);
        uint32_t field_count = put_fields(&fields, entry.bytes);
        amqp10_array_put_map(annotations, buf_slice(&fields), field_count);
        count++;
    }
    amqp10_close_array(annotations, at, count);
    buf_close(&fields);
    if (!count) annotations->size = start;
    return count > 0;
}

/* --- To AMQP 0-9-1 --- */

static void read_routing_keys(struct buf *table, const struct amqp10_value *keys)
{
    struct amqp10_array array;
    struct amqp10_value key;
    if (!amqp10_array_open(keys, &array)) return;
    size_t at = amqp_table_open_array(table, "routing-keys");
    while (amqp10_array_next(&array, &key))
        if (key.type == AMQP10_STRING) amqp_array_put_string(table, key.bytes);
    amqp_nested_close(table, at);
}

static void read_field(struct buf *table, struct slice key, const struct amqp10_value *v)
{
    char digits[DIGITS_SIZE];
    if (v->type == AMQP10_STRING || v->type == AMQP10_SYMBOL) {
        if (slice_is(key, "queue") || slice_is(key, "reason") || slice_is(key, "exchange"))
            amqp_table_put_value(table, key, &(struct amqp_value){.type = 'S', .bytes = v->bytes});
    } else if (v->type == AMQP10_ULONG && slice_is(key, "count")) {
        amqp_table_put_value(table, key, &(struct amqp_value){.type = 'l', .integer = v->integer});
    } else if (v->type == AMQP10_TIMESTAMP && slice_is(key, "first-time")) {
        amqp_table_put_timestamp(table, "time", (uint64_t)(v->integer / SECOND_MS));
    } else if (v->type == AMQP10_UINT && slice_is(key, "ttl")) {
        snprintf(digits, sizeof digits, "%" PRIu64, v->number);
        amqp_table_put_string(table, "original-expiration", slice_str(digits));
    } else if (v->type == AMQP10_ARRAY && slice_is(key, "routing-keys")) {
        read_routing_keys(table, v);
    }
}

bool amqp10_deaths_read(struct buf *headers, const struct amqp10_value *annotation)
{
    struct amqp10_array array;
    struct amqp10_value map, key, value;
    if (annotation->type != AMQP10_ARRAY || !amqp10_array_open(annotation, &array)) return false;
    size_t deaths = amqp_table_open_array(headers, "x-death");
    while (amqp10_array_next(&array, &map)) {
        if (map.type != AMQP10_MAP) continue;
        struct reader r = reader_of(map.bytes);
        size_t entry = amqp_array_open_table(headers);
        while (amqp10_next(&r, &key) && amqp10_next(&r, &value))
            if (key.type == AMQP10_SYMBOL) read_field(headers, key.bytes, &value);
        amqp_nested_close(headers, entry);
    }
    amqp_nested_close(headers, deaths);
    return true;
}
