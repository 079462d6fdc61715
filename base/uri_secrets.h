/* Hides the passwords in a URI that is about to be shown or logged. Pure; any thread. */
#ifndef WARREN_BASE_URI_SECRETS_H
#define WARREN_BASE_URI_SECRETS_H

#include "base/buf.h"

#define SECRET_HIDDEN "***"

/* Appends `text` with SECRET_HIDDEN in place of the user's password and of query parameters such as `password`,
 * `access_token` and `api_key`.
 *
 * People write passwords with `@`, `/`, `?` or `#` without escaping them. So the URI is not parsed: everything from the
 * first colon after the scheme to the last `@` counts as the password. Text without "://" is appended unchanged. */
void uri_hide_secrets(struct buf *out, struct slice text);

/* Returns true if `rest`, which follows "://", begins with an IPv6 address in brackets and has no user. Its colons then
 * start no password. */
bool uri_begins_with_ipv6_host(struct slice rest);

#endif
