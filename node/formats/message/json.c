#include "node/formats/message/json.h"

#include <string.h>

#include "node/formats/message/table.h"

static bool put_table(struct buf *b, const json_t *object, unsigned depth);

static bool put_value(struct buf *b, const json_t *value, unsigned depth);

static bool put_array(struct buf *b, const json_t *array, unsigned depth)
{
    size_t at;
    json_t *item;
    json_array_foreach(array, at, item)
    {
        if (!put_value(b, item, depth)) return false;
    }
    return true;
}

static bool put_nested(struct buf *b, uint8_t type, const json_t *value, unsigned depth)
{
    if (depth + 1 >= AMQP_TABLE_DEPTH_MAX) return false;
    buf_put_u8(b, type);
    buf_put_be32(b, 0);
    size_t at = b->size;
    bool ok = type == 'F' ? put_table(b, value, depth + 1) : put_array(b, value, depth + 1);
    buf_set_be32(b, at - 4, (uint32_t)(b->size - at));
    return ok;
}

static bool put_value(struct buf *b, const json_t *value, unsigned depth)
{
    uint64_t bits;
    double real;
    switch (json_typeof(value)) {
    case JSON_OBJECT:
        return put_nested(b, 'F', value, depth);
    case JSON_ARRAY:
        return put_nested(b, 'A', value, depth);
    case JSON_STRING:
        buf_put_u8(b, 'S');
        buf_put_be32(b, (uint32_t)json_string_length(value));
        buf_put(b, json_string_value(value), json_string_length(value));
        return true;
    case JSON_INTEGER:
        buf_put_u8(b, 'l');
        buf_put_be64(b, (uint64_t)json_integer_value(value));
        return true;
    case JSON_REAL:
        real = json_real_value(value);
        memcpy(&bits, &real, sizeof bits);
        buf_put_u8(b, 'd');
        buf_put_be64(b, bits);
        return true;
    case JSON_TRUE:
    case JSON_FALSE:
        buf_put_u8(b, 't');
        buf_put_u8(b, json_is_true(value));
        return true;
    default:
        buf_put_u8(b, 'V');
        return true;
    }
}

static bool put_table(struct buf *b, const json_t *object, unsigned depth)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)object, key, value)
    {
        size_t size = strlen(key);
        if (size > UINT8_MAX) return false;
        buf_put_u8(b, (uint8_t)size);
        buf_put(b, key, size);
        if (!put_value(b, value, depth)) return false;
    }
    return true;
}

bool table_of_json(struct buf *table, const json_t *object)
{
    size_t size = table->size;
    if (!object || json_is_null(object) || (json_is_array(object) && !json_array_size(object))) return true;
    if (json_is_object(object) && put_table(table, object, 0)) return true;
    table->size = size;
    return false;
}
