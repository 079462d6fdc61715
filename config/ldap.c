/* The keys auth_ldap.*: they are kept here, and node/access/ldap reads them if LDAP is in use.
 *
 * Versions without LDAP ignored these keys, and skipped `ldap` in auth_backends if there was another backend. An upgrade
 * must neither let the directory's users in nor fail because of the keys, so LDAP takes effect on the data of such a
 * version only after the operator has set auth_ldap.enabled. */

#include "config/advanced.h"
#include "config/backends.h"

/* In rabbitmq.conf, and in advanced.config. */
static const char *const query_keys[CONFIG_LDAP_QUERY_COUNT][2] = {
    {"auth_ldap.queries.vhost_access", "auth_ldap.vhost_access_query"},
    {"auth_ldap.queries.resource_access", "auth_ldap.resource_access_query"},
    {"auth_ldap.queries.topic_access", "auth_ldap.topic_access_query"},
    {"auth_ldap.queries.tags", "auth_ldap.tag_queries"},
};

const char *config_ldap_query_key(enum config_ldap_query query)
{
    return query_keys[query][0];
}

static bool is_ldap_key(const char *key)
{
    return strncmp(key, "auth_ldap.", strlen("auth_ldap.")) == 0 && strcmp(key, "auth_ldap.enabled") != 0;
}

int config_ldap_defer_error(struct config *c, const char *key, int code, const struct err *err)
{
    if (!code || !is_ldap_key(key)) return code;
    if (!*c->ldap.error) snprintf(c->ldap.error, sizeof c->ldap.error, "%s", err->text);
    return 0;
}

/* Returns CONFIG_LDAP_QUERY_COUNT for any other key. */
static size_t query_of(const char *key)
{
    size_t i = 0;
    while (i < CONFIG_LDAP_QUERY_COUNT && strcmp(key, query_keys[i][0]) != 0 && strcmp(key, query_keys[i][1]) != 0) i++;
    return i;
}

bool config_ldap_take_query(struct config *c, const char *key, const char *value)
{
    struct err err;
    size_t query = query_of(key), size = strlen(value);
    if (query == CONFIG_LDAP_QUERY_COUNT) return false;
    if (size && size < CONFIG_LDAP_QUERY_SIZE) {
        memcpy(c->ldap.queries[query], value, size + 1);
        return true;
    }
    err_set(&err, ERR_INVALID, "%s: expected a query of 1 to %d bytes", key, CONFIG_LDAP_QUERY_SIZE - 1);
    config_ldap_defer_error(c, key, ERR_INVALID, &err);
    return true;
}

/* --- advanced.config --- */

static void write_term(struct buf *out, const struct erlang_term *t)
{
    if (t->text) {
        char quote = t->type == ERLANG_TEXT ? '"' : '\'';
        buf_put_u8(out, (uint8_t)quote);
        for (const char *at = t->text; *at; at++) {
            if (*at == quote || *at == '\\') buf_put_u8(out, '\\');
            buf_put_u8(out, (uint8_t)*at);
        }
        buf_put_u8(out, (uint8_t)quote);
        return;
    }
    buf_put_u8(out, t->type == ERLANG_LIST ? '[' : '{');
    for (size_t i = 0; i < t->count; i++) {
        if (i) buf_put_u8(out, ',');
        write_term(out, t->items[i]);
    }
    buf_put_u8(out, t->type == ERLANG_LIST ? ']' : '}');
}

bool advanced_take_ldap(struct advanced *a, const char *key, const struct erlang_term *value)
{
    char name[ADVANCED_KEY_SIZE];
    if (!is_ldap_key(key)) return false;
    if (query_of(key) != CONFIG_LDAP_QUERY_COUNT) {
        struct buf text = {0};
        write_term(&text, value);
        buf_put_u8(&text, 0);
        config_ldap_take_query(a->config, key, (const char *)text.data);
        buf_close(&text);
        return true;
    }
    advanced_remove_keys(a->config, a->config->ldap.keys, key);
    bool is_account = strcmp(key, "auth_ldap.other_bind") == 0 || strcmp(key, "auth_ldap.dn_lookup_bind") == 0;
    if (!is_account || value->type != ERLANG_TUPLE || value->count != 2) return false;
    for (size_t i = 0; i < value->count; i++) {
        snprintf(name, sizeof name, "%s.%s", key, i ? "password" : "user_dn");
        advanced_flatten(a, name, value->items[i]);
    }
    return true;
}

/* --- Whether LDAP is in use --- */

static bool has_entry_without_ldap(const struct config *c)
{
    struct auth_chain_entry chain[CONFIG_LIST_MAX];
    size_t count = config_auth_chain(c, chain);
    for (size_t i = 0; i < count; i++)
        if (chain[i].authn != AUTH_BACKEND_LDAP && chain[i].authz != AUTH_BACKEND_LDAP) return true;
    return false;
}

int config_check_ldap(struct config *c, struct err *err)
{
    bool disabled = strcmp(c->ldap.enabled, "false") == 0;
    c->ldap.off = false;
    bool wanted = config_uses_backend(c, AUTH_BACKEND_LDAP), has_other = has_entry_without_ldap(c);
    if (wanted && disabled && !has_other)
        return (int)err_set(err, ERR_INVALID, "auth_ldap.enabled = false leaves auth_backends without a backend");
    c->ldap.off = !wanted || disabled;
    if (!c->ldap.off) return *c->ldap.error ? (int)err_set(err, ERR_INVALID, "%s", c->ldap.error) : 0;
    for (size_t i = 0; i < c->secret_count; i++)
        if (is_ldap_key(c->secrets[i].name)) *c->secrets[i].name = '\0';
    return 0;
}
