/* AMQP's texts and tables as JSON. */
#include "node/formats/json/json_amqp.h"
#include "base/mem.h"
#include "node/formats/json/base64.h"
#include "node/formats/message/table.h"

void json_put(json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new(object, name, value)) json_object_set_new(object, "unprintable", json_null());
}

json_t *json_number(uint64_t value)
{
    return json_integer(value > INT64_MAX ? INT64_MAX : (json_int_t)value);
}

json_t *json_slice(struct slice text)
{
    json_t *whole = json_stringn(text.data ? (const char *)text.data : "", text.size);
    if (whole) return whole;
    struct buf clean = {0};
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < 0x80) buf_put_u8(&clean, text.data[i]);
        else buf_put(&clean, "\xef\xbf\xbd", 3);
    }
    whole = json_stringn((const char *)clean.data, clean.size);
    buf_close(&clean);
    return whole ? whole : json_null();
}

json_t *json_key(struct slice text)
{
    struct buf key = {0};
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i]) buf_put_u8(&key, text.data[i]);
        else buf_put(&key, "\xe2\x90\x80", 3);
    }
    json_t *value = json_slice(buf_slice(&key));
    buf_close(&key);
    return value;
}

/* `exact`: for definitions, which are read back. */
static json_t *json_value(const struct amqp_value *v, bool exact);
static json_t *json_object_of(struct slice table, bool exact);

static json_t *json_array_of(struct slice items, bool exact)
{
    json_t *array = json_array();
    struct reader r = reader_of(items);
    struct amqp_value v;
    while (amqp_array_next(&r, &v)) json_array_append_new(array, json_value(&v, exact));
    return array;
}

/* As RabbitMQ shows bytes that are no text. */
static json_t *json_bytes(struct slice bytes)
{
    json_t *value = json_stringn(bytes.data ? (const char *)bytes.data : "", bytes.size);
    if (value) return value;
    struct buf text = {0};
    buf_printf(&text, "Not UTF-8, base64 is: ");
    base64_encode(&text, bytes);
    value = json_slice(buf_slice(&text));
    buf_close(&text);
    return value;
}

static json_t *json_decimal(const struct amqp_value *v)
{
    double value = v->decimal.unscaled;
    for (unsigned i = 0; i < v->decimal.scale; i++) value /= 10;
    return json_real(value);
}

static json_t *json_value(const struct amqp_value *v, bool exact)
{
    int64_t integer;
    if (amqp_value_integer(v, &integer)) return json_integer(integer);
    json_t *real;
    switch (v->type) {
    case 't':
        return json_boolean(v->boolean);
    case 'f':
    case 'd':
        real = json_real(v->real);
        return real ? real : json_null(); /* not a number, infinite */
    case 'D':
        return json_decimal(v);
    case 'T':
        return json_integer(v->integer);
    case 'S':
    case 'x':
        return json_bytes(v->bytes);
    case 'F':
        return json_object_of(v->bytes, exact);
    case 'A':
        return json_array_of(v->bytes, exact);
    case 'V':
        return exact ? json_null() : json_string("undefined");
    default:
        return json_null();
    }
}

static json_t *json_object_of(struct slice table, bool exact)
{
    json_t *object = json_object();
    struct reader r = reader_of(table);
    struct slice key;
    struct amqp_value v;
    while (amqp_table_next(&r, &key, &v)) {
        char *name = mem_strndup((const char *)key.data, key.size);
        json_put(object, name, json_value(&v, exact));
        mem_free(name);
    }
    return object;
}

json_t *json_table(struct slice table)
{
    return json_object_of(table, false);
}

json_t *json_table_for_export(struct slice table)
{
    return json_object_of(table, true);
}

void json_table_restore_types(struct buf *out, struct slice given, struct slice stored)
{
    json_t *rest = json_table_for_export(given);
    struct reader r = reader_of(stored);
    struct slice key;
    struct amqp_value v;
    while (amqp_table_next(&r, &key, &v)) {
        json_t *wanted = json_object_getn(rest, (const char *)key.data, key.size);
        json_t *shown = json_value(&v, false), *exported = json_value(&v, true);
        if (json_equal(wanted, shown) || json_equal(wanted, exported)) {
            amqp_table_put_value(out, key, &v);
            json_object_deln(rest, (const char *)key.data, key.size);
        }
        json_decref(shown);
        json_decref(exported);
    }
    table_of_json(out, rest);
    json_decref(rest);
}
