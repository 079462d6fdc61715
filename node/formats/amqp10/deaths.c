#include "node/formats/amqp10/deaths.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/split.h"
#include "base/utf8.h"
#include "node/formats/amqp10/content_internal.h"
#include "node/formats/amqp10/message.h"
#include "node/formats/message/table.h"

enum { SECOND_MS = 1000, DIGITS_SIZE = 24 };

/* --- To AMQP 1.0 --- */

/* Returns an empty text if the field is missing or is not UTF-8. */
static struct slice text_of(struct slice entry, const char *key)
{
    struct slice text;
    return amqp_table_find_string(entry, key, &text) && utf8_is_valid(text) ? text : slice_str("");
}

static bool is_death(const struct amqp_value *entry)
{
    return entry->type == 'F' && text_of(entry->bytes, "queue").size && text_of(entry->bytes, "reason").size;
}

static bool find_ttl(struct slice entry, uint32_t *ttl)
{
    int64_t n = split_number(text_of(entry, "original-expiration"), UINT32_MAX);
    if (n >= 0) *ttl = (uint32_t)n;
    return n >= 0;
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
        if (!is_death(&entry)) continue;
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
        amqp10_header_put(table, key, v);
    } else if (v->type == AMQP10_TIMESTAMP && slice_is(key, "first-time")) {
        amqp10_header_put(table, slice_str("time"), v);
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

/* --- To JSON --- */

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

static void put_json_keys(struct buf *json, struct slice entry)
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

static void put_json_entry(struct buf *json, struct slice entry)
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
    put_json_keys(json, entry);
    buf_put_u8(json, '}');
}

/* Appends the JSON annotation for the array `deaths` to the items of a map. */
static void put_json_annotation(struct buf *annotations, const struct amqp10_value *deaths)
{
    struct buf headers = {0}, json = {0};
    struct amqp_value entries = {0}, entry;
    size_t count = 0;
    if (amqp10_deaths_read(&headers, deaths)) amqp_table_find(buf_slice(&headers), "x-death", &entries);
    struct reader r = reader_of(entries.bytes);
    buf_put_u8(&json, '[');
    while (amqp_array_next(&r, &entry)) {
        if (!is_death(&entry)) continue;
        if (count++) buf_put_u8(&json, ',');
        put_json_entry(&json, entry.bytes);
    }
    buf_put_u8(&json, ']');
    amqp10_put_symbol(annotations, slice_str(ANNOTATION_DEATHS_JSON));
    amqp10_put_string(annotations, buf_slice(&json));
    buf_close(&json);
    buf_close(&headers);
}

static void put_annotations_with_json(struct buf *b, const struct amqp10_value *annotations)
{
    struct reader r = reader_of(annotations->bytes);
    struct amqp10_value key, value;
    amqp10_put_descriptor(b, AMQP10_MESSAGE_ANNOTATIONS);
    size_t at = amqp10_open_map(b);
    for (const uint8_t *start = r.at; amqp10_next(&r, &key) && amqp10_next(&r, &value); start = r.at) {
        if (key.type == AMQP10_SYMBOL && slice_is(key.bytes, ANNOTATION_DEATHS) && value.type == AMQP10_ARRAY)
            put_json_annotation(b, &value);
        else buf_put(b, start, (size_t)(r.at - start));
    }
    amqp10_close(b, at, annotations->count);
}

bool amqp10_may_have_deaths(struct slice bytes)
{
    return bytes.size && memmem(bytes.data, bytes.size, ANNOTATION_DEATHS, strlen(ANNOTATION_DEATHS));
}

void amqp10_put_with_json_deaths(struct buf *b, struct slice message)
{
    struct amqp10_message m;
    if (!amqp10_message_read(message, &m) || !amqp10_may_have_deaths(m.message_annotations)) {
        buf_put_slice(b, message);
        return;
    }
    struct reader r = reader_of(message);
    struct amqp10_value section;
    for (const uint8_t *start = r.at; amqp10_next(&r, &section); start = r.at) {
        if (section.type == AMQP10_MAP && section.bytes.data == m.message_annotations.data)
            put_annotations_with_json(b, &section);
        else buf_put(b, start, (size_t)(r.at - start));
    }
}
