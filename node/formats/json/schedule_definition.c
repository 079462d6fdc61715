#include "node/formats/json/schedule_definition.h"

#include <time.h>

#include "base/hash.h"
#include "base/split.h"
#include "node/formats/json/base64.h"
#include "node/formats/json/json_properties.h"
#include "node/formats/message/marks.h"
#include "node/formats/message/properties.h"
#include "router/json.h"

enum { PROPERTIES_BYTES_MAX = 4000 /* They fit into the smallest frame of AMQP 0-9-1. */ };

static const char *const missed_names[MISSED_CHOICES] = {"one", "all", "none"};

static const struct key {
    const char *name;
    json_type type;
    json_int_t min, max; /* of a number, or of a string's length */
} keys[] = {{"exchange", JSON_STRING, 0, UINT8_MAX},
            {"routing-key", JSON_STRING, 0, UINT8_MAX},
            {"properties", JSON_OBJECT},
            {"payload", JSON_STRING, 0, INT32_MAX},
            {"payload-encoding", JSON_STRING, 0, UINT8_MAX},
            {"interval-ms", JSON_INTEGER, RECURRENCE_INTERVAL_MIN_MS, AMQP_DELAY_MS_MAX},
            {"cron", JSON_STRING, 1, INT32_MAX},
            {"time-zone", JSON_STRING, 1, UINT8_MAX},
            {"count", JSON_INTEGER, 1, INT32_MAX},
            {"end", JSON_STRING, 1, UINT8_MAX},
            {"missed", JSON_STRING, 1, UINT8_MAX},
            {SCHEDULE_CREATED_KEY, JSON_INTEGER, 1, INT64_MAX},
            {LINK_OWNER_KEY, JSON_STRING, 1, INT32_MAX}};

static enum err_code check_key(const char *name, const json_t *value, struct err *err)
{
    for (const struct key *key = keys; key < keys + (sizeof keys / sizeof *keys); key++) {
        json_int_t size = json_is_string(value) ? (json_int_t)json_string_length(value) : json_integer_value(value);
        if (strcmp(key->name, name) != 0) continue;
        if (json_typeof(value) == key->type && size >= key->min && size <= key->max) return ERR_OK;
        if (key->type == JSON_OBJECT) return err_set(err, ERR_INVALID, "'%s' must be an object", name);
        return err_set(err, ERR_INVALID, key->type == JSON_STRING ? "'%s' must be a text of %lld to %lld bytes"
                                                                  : "'%s' must be a whole number from %lld to %lld",
                       name, key->min, key->max);
    }
    return err_set(err, ERR_INVALID, "a schedule has no key '%s'", name);
}

/* Returns 0 if the text is no time after 1970. */
static uint64_t read_time_ms(const char *text)
{
    struct tm t = {0};
    const char *rest = strptime(text, " %Y-%m-%dT%H:%M:%S %z ", &t);
    int day = t.tm_mday;
    int64_t offset_s = t.tm_gmtoff, seconds = timegm(&t) - offset_s;
    return rest && !*rest && t.tm_mday == day && seconds > 0 ? 1000 * (uint64_t)seconds : 0;
}

static enum err_code read_rule(struct recurrence *rule, const json_t *value, struct err *err)
{
    const char *end = json_string_value(json_object_get(value, "end"));
    struct slice missed = json_text(value, "missed");
    *rule = (struct recurrence){.cron = json_text(value, "cron"),
                                .time_zone = split_trim(json_text(value, "time-zone")),
                                .interval_ms = json_get_u64(value, "interval-ms"),
                                .count = json_get_u64(value, "count"),
                                .end_ms = end ? read_time_ms(end) : 0};
    while (missed.size && rule->missed < MISSED_CHOICES && !split_is_word(missed, missed_names[rule->missed])) rule->missed++;
    if (rule->missed == MISSED_CHOICES) return err_set(err, ERR_INVALID, "'missed' must be one, all or none");
    if (!rule->cron.size == !rule->interval_ms) return err_set(err, ERR_INVALID, "a schedule needs either 'cron' or 'interval-ms'");
    if (rule->time_zone.size && !rule->cron.size) return err_set(err, ERR_INVALID, "'time-zone' applies only to 'cron'");
    if (end && !rule->end_ms) return err_set(err, ERR_INVALID, "'end' must be a time such as 2030-12-31T23:00:00+01:00");
    return ERR_OK;
}

/* Occurrences do not pass the checks of a publish, so they cannot have what needs further permissions. */
static enum err_code check_properties(struct slice properties, struct err *err)
{
    struct amqp_properties_brief brief;
    struct amqp_marks marks;
    struct amqp_value unused;
    if (properties.size > PROPERTIES_BYTES_MAX || amqp_properties_brief(properties, &brief))
        return err_set(err, ERR_INVALID, "'properties' can have at most %d bytes", PROPERTIES_BYTES_MAX);
    if ((brief.flags & AMQP_HAS_EXPIRATION) && split_number(brief.expiration, AMQP_DELAY_MS_MAX) < 0)
        return err_set(err, ERR_INVALID, "the property expiration must be a number of milliseconds, up to ten years");
    if ((brief.flags & AMQP_HAS_USER_ID) || amqp_table_find(brief.headers, "CC", &unused) || amqp_table_find(brief.headers, "BCC", &unused))
        return err_set(err, ERR_INVALID, "the message of a schedule cannot have user_id, CC or BCC");
    if (amqp_marks_find(brief.headers, &marks) && (marks.half || marks.schedule || marks.delay_ms || marks.producer.size))
        return err_set(err, ERR_INVALID, "the message of a schedule cannot have headers for delays, half messages or producer sequences");
    return ERR_OK;
}

static enum err_code read_message(struct schedule_definition *d, const json_t *value, struct err *err)
{
    struct slice encoding = json_text(value, "payload-encoding"), payload = json_text(value, "payload");
    d->exchange = json_text(value, "exchange");
    d->routing_key = json_text(value, "routing-key");
    if (!d->exchange.size || slice_is(d->exchange, "amq.default")) d->exchange = slice_str("");
    if (!d->exchange.size && !d->routing_key.size)
        return err_set(err, ERR_INVALID, "a schedule needs an 'exchange', or the name of a queue as its 'routing-key'");
    if (!encoding.data || slice_is(encoding, "string")) buf_put_slice(&d->payload, payload);
    else if (!slice_is(encoding, "base64") || !base64_decode(&d->payload, payload))
        return err_set(err, ERR_INVALID, "'payload-encoding' must be string, or base64 with such a payload");
    struct buf headers = {0};
    json_t *properties = json_pack("{s:i}", "delivery_mode", AMQP_DELIVERY_PERSISTENT);
    json_object_update(properties, json_object_get(value, "properties"));
    bool is_valid = properties_of_json(properties, &headers, &d->properties, err);
    json_decref(properties);
    buf_close(&headers);
    return is_valid ? check_properties(buf_slice(&d->properties), err) : ERR_INVALID;
}

bool schedule_definition_read(struct schedule_definition *d, const json_t *value, struct err *err)
{
    const char *name;
    const json_t *member;
    *d = (struct schedule_definition){0};
    json_object_foreach((json_t *)value, name, member)
    {
        if (check_key(name, member, err)) return false;
    }
    return !read_rule(&d->rule, value, err) && !read_message(d, value, err);
}

void schedule_definition_close(struct schedule_definition *d)
{
    buf_close(&d->properties);
    buf_close(&d->payload);
}

json_t *schedule_definition_keep_creation(json_t *value, const json_t *stored)
{
    json_t *copy = json_copy(value), *created = json_object_get(stored, SCHEDULE_CREATED_KEY);
    json_decref(value);
    if (created) json_object_set(copy, SCHEDULE_CREATED_KEY, created);
    else json_object_del(copy, SCHEDULE_CREATED_KEY);
    return copy;
}

/* The registry sorts the keys, so the owner comes last. A header of that name is followed by more than its value and one brace. */
uint64_t schedule_definition_version(struct slice stored, json_t **owner)
{
    static const char key[] = ",\"" LINK_OWNER_KEY "\":";
    const uint8_t *end = stored.data + stored.size - 1, *last = NULL;
    CHECK(stored.size);
    for (const uint8_t *at = stored.data; (at = memmem(at, (size_t)(end - at), key, strlen(key))); at++) last = at;
    json_t *found = last ? json_loadb((const char *)last + strlen(key), (size_t)(end - last) - strlen(key), JSON_DECODE_ANY, NULL) : NULL;
    uint64_t version = hash_slice(slice_of(stored.data, (size_t)((found ? last : end) - stored.data)));
    if (owner) *owner = found;
    else json_decref(found);
    return version;
}

static json_t *text_if_any(struct slice text)
{
    return text.size ? json_stringn((const char *)text.data, text.size) : NULL;
}

json_t *schedule_rule_json(const struct recurrence *rule)
{
    char end[sizeof "2030-12-31T23:00:00Z"];
    struct tm t;
    bool has_end = rule->end_ms && gmtime_r(&(time_t){(time_t)(rule->end_ms / 1000)}, &t) && strftime(end, sizeof end, "%FT%TZ", &t);
    json_t *o = json_pack("{s:o?, s:o*, s:o*, s:s*, s:s}", "name", text_if_any(rule->name), "cron", text_if_any(rule->cron), "time-zone",
                          text_if_any(rule->time_zone), "end", has_end ? end : NULL, "missed", missed_names[rule->missed]);
    if (rule->interval_ms) json_set_u64(o, "interval-ms", rule->interval_ms);
    if (rule->count) json_set_u64(o, "count", rule->count);
    return o;
}
