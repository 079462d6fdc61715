#include "node/access/auth/ldap_template.h"

void auth_ldap_set(struct auth_ldap_variables *v, const char *name, struct slice value)
{
    CHECK(v->count < AUTH_LDAP_VARIABLES_MAX);
    v->names[v->count] = name;
    v->values[v->count++] = value;
}

void auth_ldap_set_user(struct auth_ldap_variables *v, struct slice user)
{
    auth_ldap_set(v, "username", user);
    const uint8_t *separator = user.size ? memchr(user.data, '\\', user.size) : NULL;
    if (!separator) return;
    size_t domain_size = (size_t)(separator - user.data);
    struct slice name = slice_of(separator + 1, user.size - domain_size - 1);
    if (!domain_size || !name.size || memchr(name.data, '\\', name.size)) return;
    auth_ldap_set(v, "ad_domain", slice_of(user.data, domain_size));
    auth_ldap_set(v, "ad_user", name);
}

const struct slice *auth_ldap_get(const struct auth_ldap_variables *v, struct slice name)
{
    for (size_t i = 0; i < v->count; i++)
        if (slice_is(name, v->names[i])) return &v->values[i];
    return NULL;
}

static bool needs_escape(struct slice value, size_t at, enum auth_ldap_escape escape)
{
    uint8_t byte = value.data[at];
    switch (escape) {
    case AUTH_LDAP_DN:
        if (byte == ' ') return at == 0 || at == value.size - 1;
        return byte < ' ' || strchr("\"+,;<>\\=", byte) || (byte == '#' && at == 0);
    case AUTH_LDAP_FILTER:
        return byte < ' ' || byte > '~' || strchr("*()\\", byte);
    case AUTH_LDAP_REGEX:
        return !(byte >= 'a' && byte <= 'z') && !(byte >= 'A' && byte <= 'Z');
    case AUTH_LDAP_PLAIN:
        break;
    }
    return false;
}

void auth_ldap_escape(struct buf *out, struct slice value, enum auth_ldap_escape escape)
{
    for (size_t i = 0; i < value.size; i++) {
        if (!needs_escape(value, i, escape)) buf_put_u8(out, value.data[i]);
        else buf_printf(out, "\\%s%02X", escape == AUTH_LDAP_REGEX ? "x" : "", value.data[i]);
    }
}

bool auth_ldap_fill(struct buf *out, const char *pattern, const struct auth_ldap_variables *v,
                    enum auth_ldap_escape escape)
{
    if (escape == AUTH_LDAP_DN && !strchr(pattern, '=')) escape = AUTH_LDAP_PLAIN;
    bool is_complete = true;
    buf_clear(out);
    while (*pattern) {
        const char *end = pattern[0] == '$' && pattern[1] == '{' ? strchr(pattern, '}') : NULL;
        struct slice name = end ? slice_of(pattern + 2, (size_t)(end - pattern) - 2) : slice_str("");
        const struct slice *value = end ? auth_ldap_get(v, name) : NULL;
        if (!value) {
            if (end) is_complete = false;
            buf_put_u8(out, (uint8_t)*pattern++);
            continue;
        }
        auth_ldap_escape(out, *value, escape == AUTH_LDAP_DN && slice_is(name, "user_dn") ? AUTH_LDAP_PLAIN : escape);
        pattern = end + 1;
    }
    return is_complete;
}
