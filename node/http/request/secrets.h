/* Passwords in the addresses that parameters have: listings do not show them, and what was listed may be written back.
 *
 * Pure; any thread. */
#ifndef WARREN_NODE_HTTP_REQUEST_SECRETS_H
#define WARREN_NODE_HTTP_REQUEST_SECRETS_H

#include <jansson.h>
#include <stdbool.h>

#include "base/uri_secrets.h"

/* A copy in which SECRET_HIDDEN stands for the password of each URI, and for a key's (`?password=`). */
json_t *secrets_hide(const json_t *value);
/* Puts the passwords of `stored` (may be NULL) where a listing had hidden them. False: an address with a hidden password
 * is none that was stored. */
bool secrets_restore(json_t *value, const json_t *stored);

#endif
