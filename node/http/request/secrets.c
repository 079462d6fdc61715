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
    return s && strstr(s, "://") && (strstr(s, ":" SECRET_HIDDEN "@") || strstr(s, "=" SECRET_HIDDEN));
}

struct match {
    const json_t *text; /* borrowed; NULL: none */
    bool ambiguous;     /* different texts look the same in a listing */
};

/* Looks for the stored text that a listing shows like this. */
static void find_shown(const json_t *stored, const json_t *shown, struct match *match)
{
    const char *key;
    json_t *item;
    size_t i;
    if (json_is_string(stored)) {
        json_t *hidden = secrets_hide(stored);
        if (json_equal(hidden, shown)) {
            match->ambiguous |= match->text && !json_equal(match->text, stored);
            match->text = stored;
        }
        json_decref(hidden);
    } else if (json_is_array(stored)) {
        json_array_foreach(stored, i, item) find_shown(item, shown, match);
    } else if (json_is_object(stored)) {
        json_object_foreach((json_t *)(uintptr_t)stored, key, item) find_shown(item, shown, match);
    }
}

/* `same_place` is the part of `stored` that has the position of `value`, or NULL. It is searched first. */
static bool restore(json_t *value, const json_t *same_place, const json_t *stored)
{
    const char *key;
    json_t *item;
    size_t i;
    if (json_is_string(value)) {
        struct match match = {0};
        if (!is_hidden(value)) return true;
        find_shown(same_place, value, &match);
        if (!match.text) find_shown(stored, value, &match);
        return match.text && !match.ambiguous && !json_string_set(value, json_string_value(match.text));
    }
    bool all = true;
    if (json_is_array(value)) {
        json_t *listed = secrets_hide(same_place);
        bool aligned = json_equal(listed, value); /* In a changed list, positions prove nothing. */
        json_decref(listed);
        json_array_foreach(value, i, item) all =
            restore(item, aligned ? json_array_get(same_place, i) : same_place, stored) && all;
    } else if (json_is_object(value)) {
        json_object_foreach(value, key, item) all = restore(item, json_object_get(same_place, key), stored) && all;
    }
    return all;
}

bool secrets_restore(json_t *value, const json_t *stored)
{
    return restore(value, stored, stored);
}
