#include "node/http/request/secrets.h"

#include <string.h>

#include "base/buf.h"

static json_t *hide_text(const json_t *text)
{
    struct buf b = {0};
    uri_hide_secrets(&b, slice_of(json_string_value(text), json_string_length(text)));
    json_t *hidden = json_stringn(b.size ? (const char *)b.data : "", b.size);
    buf_close(&b);
    return hidden;
}

json_t *secrets_hide(const json_t *value)
{
    const char *key;
    json_t *item, *copy;
    size_t i;
    if (json_is_string(value)) return hide_text(value);
    if (json_is_array(value)) {
        copy = json_array();
        json_array_foreach(value, i, item) json_array_append_new(copy, secrets_hide(item));
        return copy;
    }
    if (!json_is_object(value)) return json_deep_copy(value);
    copy = json_object();
    json_object_foreach((json_t *)(uintptr_t)value, key, item) json_object_set_new(copy, key, secrets_hide(item));
    return copy;
}

/* --- the way back --- */

static bool is_hidden(const json_t *text)
{
    const char *s = json_string_value(text);
    return s && strstr(s, "://") && (strstr(s, ":" SECRET_HIDDEN "@") || strstr(s, "password=" SECRET_HIDDEN));
}

/* The stored text that a listing shows like this; borrowed, NULL: none. */
static json_t *find_shown(const json_t *stored, const json_t *shown)
{
    const char *key;
    json_t *item, *found = NULL;
    size_t i;
    if (json_is_string(stored)) {
        json_t *hidden = secrets_hide(stored);
        found = json_equal(hidden, shown) ? (json_t *)(uintptr_t)stored : NULL;
        json_decref(hidden);
    } else if (json_is_array(stored)) {
        json_array_foreach(stored, i, item) if (!found) found = find_shown(item, shown);
    } else if (json_is_object(stored)) {
        json_object_foreach((json_t *)(uintptr_t)stored, key, item) if (!found) found = find_shown(item, shown);
    }
    return found;
}

bool secrets_restore(json_t *value, const json_t *stored)
{
    const char *key;
    json_t *item, *known;
    size_t i;
    if (json_is_string(value)) {
        if (!is_hidden(value)) return true;
        known = find_shown(stored, value);
        return known && !json_string_set(value, json_string_value(known));
    }
    bool all = true;
    if (json_is_array(value)) {
        json_array_foreach(value, i, item) all = secrets_restore(item, stored) && all;
    } else if (json_is_object(value)) {
        json_object_foreach(value, key, item) all = secrets_restore(item, stored) && all;
    }
    return all;
}
