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

static void put_json_string(struct buf *json, struct slice text)
{
    buf_put_u8(json, '"');
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (c < ' ' || c == '"' || c == '\\') buf_printf(json, "\\u%04x", c);
        else buf_put_u8(json, c);
    }
    buf_put_u8(json, '"');
}

static void put_routing_keys(struct buf *json, struct slice entry)
{
    struct amqp_value keys, key;
    bool found = amqp_table_find(entry, "routing-keys", &keys) && keys.type == 'A';
    struct reader r = reader_of(found ? keys.bytes : slice_of(NULL, 0));
    size_t count = 0;
    buf_printf(json, "\"routing-keys\":[");
    while (amqp_array_next(&r, &key)) {
        if (key.type != 'S' || !utf8_is_valid(key.bytes)) continue;
        if (count++) buf_put_u8(json, ',');
        put_json_string(json, key.bytes);
    }
    buf_put_u8(json, ']');
}

static void put_entry(struct buf *json, struct slice entry)
{
    static const char *const texts[] = {"queue", "reason", "exchange"};
    int64_t count = 1, ms = time_ms_of(entry); /* x-death records only the first time. */
    uint32_t ttl;
    buf_put_u8(json, '{');
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
        buf_printf(json, "\"%s\":", texts[i]);
        put_json_string(json, text_of(entry, texts[i]));
        buf_put_u8(json, ',');
    }
    amqp_table_find_integer(entry, "count", &count);
    buf_printf(json, "\"count\":%" PRId64 ",\"first-time\":%" PRId64 ",\"last-time\":%" PRId64 ",", count, ms, ms);
    if (find_ttl(entry, &ttl)) buf_printf(json, "\"ttl\":%" PRIu32 ",", ttl);
    put_routing_keys(json, entry);
    buf_put_u8(json, '}');
}

bool amqp10_deaths_put(struct buf *annotations, struct slice headers)
{
    struct amqp_value deaths, entry;
    if (!amqp_table_find(headers, "x-death", &deaths) || deaths.type != 'A') return false;
    struct reader r = reader_of(deaths.bytes);
    struct buf json = {0};
    while (amqp_array_next(&r, &entry)) {
        if (entry.type != 'F' || !text_of(entry.bytes, "queue").size || !text_of(entry.bytes, "reason").size) continue;
        buf_put_u8(&json, json.size ? ',' : '[');
        put_entry(&json, entry.bytes);
    }
    if (!json.size) return false;
    buf_put_u8(&json, ']');
    amqp10_put_symbol(annotations, slice_str(ANNOTATION_DEATHS_JSON));
    amqp10_put_string(annotations, buf_slice(&json));
    buf_close(&json);
    return true;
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
