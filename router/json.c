#include "router/json.h"

#include <stdlib.h>

#include "base/text.h"

bool json_nests_too_deep(struct slice text)
{
    unsigned depth = 0;
    bool quoted = false;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        if (quoted && c == '\\') i++;
        else if (c == '"') quoted = !quoted;
        else if (!quoted && (c == '[' || c == '{') && ++depth > JSON_NESTING_MAX) return true;
        else if (!quoted && (c == ']' || c == '}') && depth) depth--;
    }
    return false;
}

json_t *json_of(struct slice text, struct err *err)
{
    json_error_t why;
    if (json_nests_too_deep(text)) {
        err_set(err, ERR_FORMAT, "nested deeper than %d levels", JSON_NESTING_MAX);
        return NULL;
    }
    json_t *value =
        json_loadb(text.size ? (const char *)text.data : "", text.size, JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, &why);
    if (!value) err_set(err, ERR_FORMAT, "%s near byte %d", why.text, why.position);
    return value;
}

/* A comma with nothing behind it stands on an earlier line than what the parser stumbles over. 0: that was not it. */
static int line_of_comma(struct slice text, int position)
{
    int at = position - 1, line = 1; /* the parser has read the bracket */
    if (at >= (int)text.size) return 0;
    while (at >= 0 && text.data[at] != ']' && text.data[at] != '}') at--;
    while (--at >= 0 && text.data[at] <= ' ') continue;
    if (at < 0 || text.data[at] != ',') return 0;
    while (at--) line += text.data[at] == '\n';
    return line;
}

json_t *json_of_file(struct buf *text, struct err *err)
{
    json_error_t why;
    if (text_decode(text, err)) return NULL;
    if (json_nests_too_deep(buf_slice(text))) {
        err_set(err, ERR_FORMAT, "nested deeper than %d levels", JSON_NESTING_MAX);
        return NULL;
    }
    const char *bytes = text->size ? (const char *)text->data : "";
    json_t *value = json_loadb(bytes, text->size, JSON_DECODE_ANY | JSON_ALLOW_NUL, &why); /* names may have one */
    if (value) return value;
    unsigned odd = text_first_odd_line(buf_slice(text));
    int comma =
        strstr(why.text, "near ']'") || strstr(why.text, "near '}'") ? line_of_comma(buf_slice(text), why.position) : 0;
    if (odd) err_set(err, ERR_FORMAT, "line %u: invalid UTF-8; save the file as UTF-8", odd);
    else if (comma) err_set(err, ERR_FORMAT, "line %d: trailing comma; remove it", comma);
    else err_set(err, ERR_FORMAT, "line %d: %s", why.line, why.text);
    return NULL;
}

struct slice json_text(const json_t *object, const char *key)
{
    return slice_json(json_object_get(object, key));
}

bool json_is_whole(const json_t *value)
{
    double number = json_real_value(value);
    if (json_is_integer(value)) return true;
    return json_is_real(value) && number > -1e15 && number < 1e15 && (double)(json_int_t)number == number;
}

json_t *json_with_whole_numbers(const json_t *value)
{
    size_t i;
    const char *key;
    json_t *member, *copy;
    if (json_is_real(value) && json_is_whole(value)) return json_integer((json_int_t)json_real_value(value));
    if (json_is_array(value)) {
        copy = json_array();
        json_array_foreach(value, i, member) json_array_append_new(copy, json_with_whole_numbers(member));
        return copy;
    }
    if (!json_is_object(value)) return json_copy((json_t *)value);
    copy = json_object();
    json_object_foreach((json_t *)value, key, member) json_object_set_new(copy, key, json_with_whole_numbers(member));
    return copy;
}

static void print_real(const json_t *value, struct buf *b)
{
    char *text = json_dumps(value, JSON_ENCODE_ANY | JSON_REAL_PRECISION(15)); /* 5.0, not 5: that is what is wrong */
    buf_printf(b, "%s", text ? text : "a number");
    free(text);
}

void json_print_erlang(const json_t *value, struct buf *b)
{
    size_t i;
    const char *key;
    json_t *member;
    if (json_is_string(value)) {
        buf_printf(b, "<<\"%s\">>", json_string_value(value));
    } else if (json_is_array(value)) {
        buf_printf(b, "[");
        json_array_foreach(value, i, member)
        {
            if (i) buf_printf(b, ",");
            json_print_erlang(member, b);
        }
        buf_printf(b, "]");
    } else if (json_is_object(value)) {
        const char *between = "";
        buf_printf(b, "#{");
        json_object_foreach((json_t *)value, key, member)
        {
            buf_printf(b, "%s<<\"%s\">> => ", between, key);
            json_print_erlang(member, b);
            between = ",";
        }
        buf_printf(b, "}");
    } else if (json_is_integer(value)) {
        buf_printf(b, "%lld", (long long)json_integer_value(value));
    } else if (json_is_real(value)) {
        print_real(value, b);
    } else {
        buf_printf(b, "%s", json_is_true(value) ? "true" : json_is_false(value) ? "false" : "null");
    }
}

struct slice slice_json(const json_t *text)
{
    if (!json_is_string(text)) return (struct slice){0};
    return slice_of(json_string_value(text), json_string_length(text));
}
