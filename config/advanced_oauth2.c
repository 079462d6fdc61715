/* The OAuth 2 settings that are Erlang maps in advanced.config. */
#include "base/split.h"
#include "config/advanced.h"
#include "config/erlang_json.h"

#define ALIASES "auth_oauth2.scope_aliases"
#define SIGNING_KEYS "auth_oauth2.signing_keys"

/* config_check_oauth2() decides whether the error counts. */
static void refuse(struct advanced *a, unsigned line, const char *reason)
{
    struct config *c = a->config;
    if (!*c->oauth2.error) snprintf(c->oauth2.error, sizeof c->oauth2.error, "%.80s:%u: %.160s", a->path, line, reason);
}

/* Returns false if the value does not fit. */
static bool attach_long_value(struct config_oauth2 *o, const char *key, struct slice value)
{
    uint32_t offset = o->long_values_end + 1;
    if (value.size >= sizeof o->long_values - offset) return false;
    memcpy(o->long_values + offset, value.data, value.size);
    o->long_values_end = offset + (uint32_t)value.size;
    o->long_values[o->long_values_end] = '\0';
    for (size_t i = 0; i < CONFIG_PAIRS_MAX; i++)
        if (strcmp(o->keys[i].name, key) == 0) o->keys[i].long_value = offset;
    return true;
}

/* This bypasses the syntax of rabbitmq.conf, because a key ID may contain "=" and a secret "$(". */
static void put(struct advanced *a, unsigned line, const char *key, struct slice value)
{
    struct err err;
    char text[CONFIG_PAIR_VALUE_MAX];
    bool is_long = value.size >= sizeof text;
    if (is_long) snprintf(text, sizeof text, "(%zu bytes)", value.size);
    else snprintf(text, sizeof text, "%.*s", (int)value.size, value.size ? (const char *)value.data : "");
    config_place_begin(a->config, a->path, line);
    if (config_set_key(a->config, config_find_key(key), key, text, &err)) refuse(a, line, err.text);
    else if (is_long && !attach_long_value(&a->config->oauth2, key, value))
        refuse(a, line, "the signing keys and scope aliases exceed 256 KiB; use {pem_file, Path} for keys");
}

/* Alias => [Scope, ...] or Alias => "Scope Scope" */
static bool take_alias(struct advanced *a, size_t number, const char *alias, const struct erlang_term *scopes)
{
    char key[ADVANCED_KEY_SIZE];
    struct buf words = {0};
    if (!scopes->text && scopes->type != ERLANG_LIST) return false;
    for (size_t i = 0; i < scopes->count; i++)
        if (scopes->items[i]->type != ERLANG_TEXT) return false;
    for (size_t i = 0; i < scopes->count; i++) {
        if (i) buf_put_u8(&words, ' ');
        for (const char *at = scopes->items[i]->text; *at; at++)
            buf_put_slice(&words, *at == ' ' ? slice_str("%20") : slice_of(at, 1));
    }
    snprintf(key, sizeof key, ALIASES ".%zu.alias", number);
    put(a, scopes->line, key, slice_str(alias));
    snprintf(key, sizeof key, ALIASES ".%zu.scope", number);
    put(a, scopes->line, key, scopes->text ? slice_str(scopes->text) : buf_slice(&words));
    buf_close(&words);
    return true;
}

static const char *text_in(const struct erlang_term *map, const char *wanted)
{
    for (size_t i = 0; i < map->count; i++) {
        const char *name;
        const struct erlang_term *value = erlang_member(map->items[i], &name);
        if (value && strcmp(name, wanted) == 0) return value->text;
    }
    return NULL;
}

/* Writes the members that verify a signature. UAA repeats an RSA key as PEM in "value". */
static void put_jwk(struct buf *json, const struct erlang_term *map)
{
    static const char *const names[] = {"kty", "alg", "use", "n", "e", "crv", "x", "y", "k", "value"};
    buf_put_u8(json, '{');
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const char *value = text_in(map, names[i]);
        if (!value || (strcmp(names[i], "value") == 0 && text_in(map, "n"))) continue;
        buf_printf(json, "%s\"%s\":", json->size > 1 ? "," : "", names[i]);
        erlang_json_put_string(json, value);
    }
    buf_put_u8(json, '}');
}

/* ID => {pem, Text}, {json, Text}, {pem_file, Path} or {map, Map} */
static bool take_signing_key(struct advanced *a, const char *id, const struct erlang_term *tagged)
{
    char key[ADVANCED_KEY_SIZE];
    const char *form;
    const struct erlang_term *value = erlang_member(tagged, &form);
    struct buf text = {0};
    if (!value || snprintf(key, sizeof key, SIGNING_KEYS ".%s", id) >= (int)sizeof key) return false;
    if (strcmp(form, "map") == 0 && value->type == ERLANG_MAP) {
        put_jwk(&text, value);
    } else if (value->text && split_has_word(slice_str("pem,json,pem_file"), form)) {
        /* OpenSSL does not accept indented PEM. */
        for (struct slice lines = slice_str(value->text); lines.size;) {
            if (text.size) buf_put_u8(&text, '\n');
            buf_put_slice(&text, split_trim(split_next(&lines, '\n')));
        }
    } else {
        return false;
    }
    put(a, tagged->line, key, buf_slice(&text));
    buf_close(&text);
    return true;
}

bool advanced_take_oauth2(struct advanced *a, const char *key, const struct erlang_term *value)
{
    bool is_aliases = strcmp(key, ALIASES) == 0;
    bool is_keys = strcmp(key, SIGNING_KEYS) == 0 || strcmp(key, "auth_oauth2.key_config.signing_keys") == 0;
    if (value->type != ERLANG_MAP || (!is_aliases && !is_keys)) return false;
    advanced_remove_keys(a->config, a->config->oauth2.keys, is_aliases ? ALIASES : SIGNING_KEYS);
    for (size_t i = 0; i < value->count; i++) {
        const char *name;
        const struct erlang_term *item = erlang_member(value->items[i], &name);
        if (is_aliases && !(item && take_alias(a, i + 1, name, item)))
            refuse(a, value->items[i]->line, "scope_aliases: expected Alias => [Scope, ...]");
        if (is_keys && !(item && take_signing_key(a, name, item)))
            refuse(a, value->items[i]->line,
                   "signing_keys: expected ID => {pem, Text}, {json, Text}, {pem_file, Path} or {map, Map}");
    }
    return true;
}
