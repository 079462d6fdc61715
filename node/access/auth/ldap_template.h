/* Fills the ${variables} of LDAP patterns, and escapes their values for the place where they are used. Pure. */
#ifndef WARREN_NODE_AUTH_LDAP_TEMPLATE_H
#define WARREN_NODE_AUTH_LDAP_TEMPLATE_H

#include "base/buf.h"

enum { AUTH_LDAP_VARIABLES_MAX = 16 };

/* Names and values are borrowed. A zeroed struct has no variables. */
struct auth_ldap_variables {
    const char *names[AUTH_LDAP_VARIABLES_MAX];
    struct slice values[AUTH_LDAP_VARIABLES_MAX];
    size_t count;
};

enum auth_ldap_escape {
    AUTH_LDAP_PLAIN,
    AUTH_LDAP_DN,     /* RFC 4514 */
    AUTH_LDAP_FILTER, /* RFC 4515 */
    AUTH_LDAP_REGEX,
};

void auth_ldap_set(struct auth_ldap_variables *v, const char *name, struct slice value);

/* Sets `username`, and `ad_domain` and `ad_user` for a name of the form DOMAIN\user. */
void auth_ldap_set_user(struct auth_ldap_variables *v, struct slice user);

/* Returns the variable's value, or NULL if it is not set. */
const struct slice *auth_ldap_get(const struct auth_ldap_variables *v, struct slice name);

/* Appends the escaped value. */
void auth_ldap_escape(struct buf *out, struct slice value, enum auth_ldap_escape escape);

/* Replaces the contents of `out` with the filled pattern. Values are never searched for variables, and an unknown
 * variable stays as it is. In a DN, ${user_dn} is not escaped; nor is anything in a pattern without `=`, which is a
 * name such as user@example.com. Returns false if a variable is unknown. */
bool auth_ldap_fill(struct buf *out, const char *pattern, const struct auth_ldap_variables *v,
                    enum auth_ldap_escape escape);

#endif
