#include "config/erlang_json.h"

#include <string.h>

void erlang_json_put_string(struct buf *json, const char *text)
{
    buf_put_u8(json, '"');
    for (const unsigned char *at = (const unsigned char *)text; *at; at++) {
        if (*at == '"' || *at == '\\' || *at < ' ') buf_printf(json, "\\u%04x", *at);
        else buf_put_u8(json, *at);
    }
    buf_put_u8(json, '"');
}

static void put_comma(struct buf *json)
{
    uint8_t last = json->data[json->size - 1];
    if (last != '{' && last != '[') buf_put_u8(json, ',');
}

static void put_name(struct buf *json, const char *name)
{
    put_comma(json);
    erlang_json_put_string(json, name);
    buf_put_u8(json, ':');
}

static bool put_scalar(struct buf *json, const struct erlang_term *t)
{
    if (!t->text) return false;
    if (t->type == ERLANG_NUMBER || erlang_is(t, "true") || erlang_is(t, "false")) {
        buf_put_slice(json, slice_str(t->text));
    } else if (erlang_is(t, "undefined")) {
        buf_put_slice(json, slice_str("null"));
    } else {
        erlang_json_put_string(json, t->text);
    }
    return true;
}

/* The recursion is bounded by ERLANG_NESTING_MAX. */
static bool put_field(struct buf *json, const struct erlang_term *type, const struct erlang_term *value)
{
    if (erlang_is(type, "table")) return erlang_json_put_table(json, value);
    if (!erlang_is(type, "array")) return put_scalar(json, value);
    if (value->type != ERLANG_LIST) return false;
    buf_put_u8(json, '[');
    for (size_t i = 0; i < value->count; i++) {
        const struct erlang_term *item = value->items[i];
        put_comma(json);
        if (item->type != ERLANG_TUPLE || item->count != 2 || !put_field(json, item->items[0], item->items[1]))
            return false;
    }
    buf_put_u8(json, ']');
    return true;
}

bool erlang_json_put_table(struct buf *json, const struct erlang_term *table)
{
    if (table->type != ERLANG_LIST) return false;
    buf_put_u8(json, '{');
    for (size_t i = 0; i < table->count; i++) {
        const struct erlang_term *field = table->items[i];
        if (field->type != ERLANG_TUPLE || field->count != 3 || !field->items[0]->text) return false;
        put_name(json, field->items[0]->text);
        if (!put_field(json, field->items[1], field->items[2])) return false;
    }
    buf_put_u8(json, '}');
    return true;
}

static bool is_among(const char *name, const char *const *names)
{
    for (; *names; names++)
        if (!strcmp(*names, name)) return true;
    return false;
}

bool erlang_json_put_properties(struct buf *json, const struct erlang_term *list, const char *const *skipped)
{
    if (list->type != ERLANG_LIST) return false;
    for (size_t i = 0; i < list->count; i++) {
        const char *name = list->items[i]->text;
        const struct erlang_term *value = erlang_member(list->items[i], &name);
        if (!name) return false;
        if (is_among(name, skipped) || (value && erlang_is(value, "undefined"))) continue;
        put_name(json, name);
        if (!value) buf_put_slice(json, slice_str("true"));
        else if (!(value->type == ERLANG_LIST ? erlang_json_put_table(json, value) : put_scalar(json, value)))
            return false;
    }
    return true;
}
