/* Derives a user's canonical name from the user's entry, by reading auth_ldap.user_dn_pattern backwards. Pure.
 *
 * `name` holds the name as the client gave it, and is replaced. A function that returns false leaves it unchanged. */
#ifndef WARREN_NODE_LDAP_NAME_H
#define WARREN_NODE_LDAP_NAME_H

#include "base/buf.h"

/* Takes the name from the entry's DN. Returns false if the DN does not fit the pattern. */
bool directory_name_from_dn(struct buf *name, const char *pattern, struct slice dn);

/* Takes the name from the counted `values` of the lookup attribute: from the one that is also in the entry's DN, or else
 * from the first that fits the pattern. Returns false if none does. */
bool directory_name_from_values(struct buf *name, const char *pattern, struct slice values, struct slice dn);

/* For a directory that does not show its spelling: puts ASCII letters in lower case, except for those of a DOMAIN\ prefix,
 * and joins repeated spaces. */
void directory_name_fold(struct buf *name);

#endif
