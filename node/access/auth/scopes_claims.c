/* Finds the scopes in a token's claims, and makes a grant of them. */
#include <ctype.h>
#include <stdlib.h>

#include "base/hex.h"
#include "base/mem.h"
#include "base/split.h"
#include "node/access/auth/outside.h"
#include "node/access/auth/scopes.h"
#include "router/json.h"

/* The scopes are the keys of JSON objects, which removes duplicates. */
struct collector {
    const struct oauth2_settings *settings;
    const json_t *claims;
    json_t *found, *granted, *ignored;
    size_t grant_size;
};

static const json_t *member(const json_t *object, struct slice name)
{
    return name.size ? json_object_getn(object, (const char *)name.data, name.size) : NULL;
}

/* --- Finding --- */

static void add_scope(struct collector *c, const char *owner, struct slice scope)
{
    struct buf name = {0};
    if (!scope.size) return;
    if (owner) buf_printf(&name, "%s.", owner);
    buf_put_slice(&name, scope);
    json_object_setn_new(c->found, (const char *)name.data, name.size, json_true());
    buf_close(&name);
}

static void add_words(struct collector *c, const char *owner, struct slice words)
{
    while (words.size) add_scope(c, owner, split_next(&words, ' '));
}

/* A value is a string of scopes, a list of scopes, or an object that has either under the resource server's ID. */
static void add_value(struct collector *c, const json_t *value)
{
    const char *owner = json_is_object(value) ? c->settings->resource_server_id : NULL;
    if (owner) value = json_object_get(value, owner);
    add_words(c, owner, slice_json(value));
    for (size_t i = 0; i < json_array_size(value); i++) add_scope(c, owner, slice_json(json_array_get(value, i)));
}

/* Follows a dotted path through objects and lists of objects. A claim's own name may have dots too, as a URL has. The
 * depth of the recursion is that of the claims, which their parser bounds. */
static void add_path(struct collector *c, const json_t *value, struct slice path) // NOLINT(misc-no-recursion)
{
    for (size_t i = 0; i < json_array_size(value); i++) add_path(c, json_array_get(value, i), path);
    if (!json_is_object(value)) return;
    add_value(c, member(value, path));
    const json_t *inner = member(value, split_next(&path, '.'));
    if (inner && path.size) add_path(c, inner, path);
}

static void find_scopes(struct collector *c)
{
    const struct oauth2_list *aliases = &c->settings->aliases;
    bool is_used[CONFIG_PAIRS_MAX] = {0};
    add_path(c, c->claims, slice_str("scope"));
    add_path(c, c->claims, slice_str("authorization.permissions.scopes")); /* Keycloak's requesting party token. */
    for (struct slice paths = slice_str(c->settings->additional_scopes_key); paths.size;)
        add_path(c, c->claims, split_next(&paths, ' '));
    /* What an alias expands to is not an alias again. */
    for (size_t i = 0; i < aliases->count; i++) is_used[i] = json_object_get(c->found, aliases->items[i].name) != NULL;
    for (size_t i = 0; i < aliases->count; i++)
        if (is_used[i]) add_words(c, NULL, slice_str(aliases->items[i].value));
}

/* --- Granting --- */

/* Substitutes the claims, and encodes spaces. Returns why the scope is ignored, or NULL. */
static const char *expand(const struct collector *c, struct slice scope, struct buf *out)
{
    while (scope.size && out->size <= SCOPES_GRANT_BYTES_MAX) {
        uint8_t byte = scope.data[0];
        scope = slice_of(scope.data + 1, scope.size - 1);
        if (byte == '%' && (scope.size < 2 || !isxdigit(scope.data[0]) || !isxdigit(scope.data[1])))
            return "it has an invalid percent-encoding";
        if (byte != '{') {
            if (byte <= ' ') hex_put_escaped(out, slice_of(&byte, 1), "-._@");
            else buf_put_u8(out, byte);
            continue;
        }
        struct slice variable = split_next(&scope, '}');
        const json_t *claim = member(c->claims, variable);
        if (!scope.data) return "a variable lacks its closing brace";
        if (slice_is(variable, "vhost")) buf_put_slice(out, slice_str("{vhost}"));
        else if (json_string_length(claim)) hex_put_escaped(out, slice_json(claim), "-._@");
        else return "a variable does not name a claim with a string";
    }
    return NULL;
}

static bool remove_prefix(const struct oauth2_settings *s, struct slice *scope)
{
    if (!s->scope_prefix) return split_prefix(scope, s->resource_server_id) && split_prefix(scope, ".");
    return !*s->scope_prefix || split_prefix(scope, s->scope_prefix);
}

static bool is_tag(struct slice name)
{
    for (size_t i = 0; i < name.size; i++)
        if (!islower(name.data[i])) return false;
    return auth_tag_bits(name) != 0;
}

/* Returns why the scope is ignored, or NULL if `out` has its form for the grant. */
static const char *convert(const struct collector *c, struct slice text, struct buf *out)
{
    struct scope scope;
    if (!remove_prefix(c->settings, &text)) return "it does not begin with the scope prefix";
    struct slice tag = text;
    if (split_prefix(&tag, "tag:")) {
        buf_put_slice(out, text);
        return is_tag(tag) ? NULL : "there is no such tag";
    }
    if (scope_parse(text, &scope)) return expand(c, text, out);
    return "it is neither tag:NAME nor PERMISSION:VHOST/NAME with an optional /ROUTING_KEY; write the vhost / as %2F";
}

static bool is_alias(const struct oauth2_settings *s, const char *scope)
{
    for (size_t i = 0; i < s->aliases.count; i++)
        if (!strcmp(s->aliases.items[i].name, scope)) return true;
    return false;
}

static bool is_within_bounds(const struct collector *c)
{
    return json_object_size(c->granted) <= SCOPES_MAX && c->grant_size <= SCOPES_GRANT_BYTES_MAX;
}

static void grant_scopes(struct collector *c)
{
    struct buf converted = {0};
    void *at = json_object_iter(c->found);
    for (; at && is_within_bounds(c); at = json_object_iter_next(c->found, at)) {
        const char *scope = json_object_iter_key(at);
        buf_clear(&converted);
        const char *reason = convert(c, slice_str(scope), &converted);
        c->grant_size += converted.size; /* Also that of an ignored scope, which bounds the work. */
        if (!reason) json_object_setn_new(c->granted, (const char *)converted.data, converted.size, json_true());
        else if (!is_alias(c->settings, scope)) json_object_set_new(c->ignored, scope, json_string(reason));
    }
    buf_close(&converted);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void put_sorted(json_t *granted, struct buf *grant)
{
    size_t count = 0;
    const char **scopes = (const char **)mem_alloc((json_object_size(granted) + 1) * sizeof *scopes);
    for (void *at = json_object_iter(granted); at; at = json_object_iter_next(granted, at))
        scopes[count++] = json_object_iter_key(at);
    qsort((void *)scopes, count, sizeof *scopes, by_text);
    for (size_t i = 0; i < count; i++) buf_printf(grant, "%s%s", i ? " " : "", scopes[i]);
    mem_free((void *)scopes);
}

bool scopes_of_claims(const struct oauth2_settings *settings, const json_t *claims, struct buf *grant, json_t *ignored)
{
    struct collector c = {settings, claims, json_object(), json_object(), ignored, 0};
    find_scopes(&c);
    grant_scopes(&c);
    bool fits = is_within_bounds(&c);
    if (fits) put_sorted(c.granted, grant);
    json_decref(c.found);
    json_decref(c.granted);
    return fits;
}
