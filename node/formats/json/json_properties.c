#include "node/formats/json/json_properties.h"

#include "node/formats/json/json_amqp.h"
#include "node/formats/message/properties.h"

static const struct member {
    const char *name;
    uint16_t flag;
    size_t offset; /* of a slice */
} texts[] = {
    {"content_type", AMQP_HAS_CONTENT_TYPE, offsetof(struct amqp_properties, content_type)},
    {"content_encoding", AMQP_HAS_CONTENT_ENCODING, offsetof(struct amqp_properties, content_encoding)},
    {"correlation_id", AMQP_HAS_CORRELATION_ID, offsetof(struct amqp_properties, correlation_id)},
    {"reply_to", AMQP_HAS_REPLY_TO, offsetof(struct amqp_properties, reply_to)},
    {"expiration", AMQP_HAS_EXPIRATION, offsetof(struct amqp_properties, expiration)},
    {"message_id", AMQP_HAS_MESSAGE_ID, offsetof(struct amqp_properties, message_id)},
    {"type", AMQP_HAS_TYPE, offsetof(struct amqp_properties, type)},
    {"user_id", AMQP_HAS_USER_ID, offsetof(struct amqp_properties, user_id)},
    {"app_id", AMQP_HAS_APP_ID, offsetof(struct amqp_properties, app_id)},
    {"cluster_id", AMQP_HAS_CLUSTER_ID, offsetof(struct amqp_properties, cluster_id)},
};

static struct slice *member_of(struct amqp_properties *p, const struct member *m)
{
    return (struct slice *)(void *)((char *)p + m->offset);
}

static bool small_integer(const json_t *object, const char *name, uint16_t flag, uint64_t max,
                          struct amqp_properties *p, uint64_t *out, struct err *err)
{
    const json_t *value = json_object_get(object, name);
    if (!value) return true;
    if (!json_is_integer(value) || json_integer_value(value) < 0 || (uint64_t)json_integer_value(value) > max) {
        err_set(err, ERR_INVALID, "the property %s must be a number from 0 to %llu", name, (unsigned long long)max);
        return false;
    }
    *out = (uint64_t)json_integer_value(value);
    p->flags |= flag;
    return true;
}

bool properties_of_json(const json_t *o, struct buf *headers, struct buf *out, struct err *err)
{
    struct amqp_properties p = {0};
    uint64_t mode = 0, priority = 0;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const json_t *value = json_object_get(o, texts[i].name);
        if (!value) continue;
        if (!json_is_string(value) || json_string_length(value) > UINT8_MAX) {
            err_set(err, ERR_INVALID, "the property %s must be a string of at most %d bytes", texts[i].name, UINT8_MAX);
            return false;
        }
        *member_of(&p, &texts[i]) = slice_json(value);
        p.flags |= texts[i].flag;
    }
    if (!small_integer(o, "delivery_mode", AMQP_HAS_DELIVERY_MODE, 255, &p, &mode, err) ||
        !small_integer(o, "priority", AMQP_HAS_PRIORITY, 255, &p, &priority, err) ||
        !small_integer(o, "timestamp", AMQP_HAS_TIMESTAMP, INT64_MAX, &p, &p.timestamp, err))
        return false;
    p.delivery_mode = (uint8_t)mode;
    p.priority = (uint8_t)priority;
    if (json_object_get(o, "headers")) {
        if (!table_of_json(headers, json_object_get(o, "headers"))) {
            err_set(err, ERR_INVALID,
                    "the property headers must be a JSON object that can be converted to an AMQP field table");
            return false;
        }
        p.headers = buf_slice(headers);
        p.flags |= AMQP_HAS_HEADERS;
    }
    amqp_properties_encode(out, &p);
    return true;
}

json_t *json_properties(struct slice raw)
{
    struct amqp_properties p;
    json_t *o = json_object();
    if (amqp_properties_decode(raw, &p)) return o;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        if (p.flags & texts[i].flag) json_put(o, texts[i].name, json_slice(*member_of(&p, &texts[i])));
    if (p.flags & AMQP_HAS_DELIVERY_MODE) json_put(o, "delivery_mode", json_integer(p.delivery_mode));
    if (p.flags & AMQP_HAS_PRIORITY) json_put(o, "priority", json_integer(p.priority));
    if (p.flags & AMQP_HAS_TIMESTAMP) json_put(o, "timestamp", json_number(p.timestamp));
    if (p.flags & AMQP_HAS_HEADERS) json_put(o, "headers", json_table(p.headers));
    return o;
}
