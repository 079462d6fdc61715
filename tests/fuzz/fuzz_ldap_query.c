// room: node_access_auth
/* LDAP queries: whatever parses can be evaluated, and an escaped value has no character with a meaning left.
 * The input is a query, and after its first line feed a user name. */
#include "node/access/auth/ldap_query.h"

/* Every entry is in one group, which contains itself. A base that begins with x is missing, and one with y fails. */
static enum auth_ldap_verdict search(void *self, const struct auth_ldap_search *s, struct buf *results, struct err *err)
{
    (void)self;
    CHECK(s->base.size);
    if (s->base.data[0] == 'x') return AUTH_LDAP_UNDEFINED;
    if (s->base.data[0] != 'y') {
        buf_put_counted(results, slice_str("cn=group"));
        return AUTH_LDAP_TRUE;
    }
    err_set(err, ERR_INVALID, "the search failed");
    return AUTH_LDAP_ERROR;
}

static void check_escape(struct slice value, enum auth_ldap_escape escape, const char *special)
{
    struct buf out = {0};
    auth_ldap_escape(&out, value, escape);
    for (size_t i = 0; i < out.size; i++) CHECK(!strchr(special, out.data[i]));
    buf_close(&out);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size ? memchr(data, '\n', size) : NULL;
    struct slice text = slice_of(data, end ? (size_t)(end - data) : size);
    struct slice user = end ? slice_of(end + 1, size - text.size - 1) : slice_str("anna");
    check_escape(user, AUTH_LDAP_DN, ",+=;\"<>");
    check_escape(user, AUTH_LDAP_FILTER, "*()");
    check_escape(user, AUTH_LDAP_REGEX, ".*+?|()[]{}^$");

    struct err err = {0};
    erlang_free(auth_ldap_parse(text, true, &err));
    struct erlang_term *query = auth_ldap_parse(text, false, &err);
    if (!query) return 0;
    struct auth_ldap_variables variables = {0};
    auth_ldap_set_user(&variables, user);
    auth_ldap_set(&variables, "user_dn", user);
    auth_ldap_set(&variables, "permission", slice_str("read"));
    struct auth_ldap_directory directory = {NULL, search, slice_equal, "ou=groups", true};
    err.text[0] = '\0';
    if (auth_ldap_evaluate(query, &variables, &directory, &err) == AUTH_LDAP_ERROR) CHECK(err.text[0]);
    erlang_free(query);
    return 0;
}
