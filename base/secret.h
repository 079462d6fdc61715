/* Keeps secrets out of text that people read.
 *
 * Log lines, `struct err`, warnings about the configuration and the HTTP API's errors all pass secret_hide(), so their
 * authors need not know whether an argument is a URI with a password. A secret that stands alone can be recognised only
 * by the name of its setting, so a setting's value is printed through secret_shown().
 *
 * Pure; any thread. All arguments are borrowed. */
#ifndef WARREN_BASE_SECRET_H
#define WARREN_BASE_SECRET_H

#include <stdarg.h>

#include "base/uri_secrets.h"

enum secret_scope {
    SECRET_IN_VALUE, /* One value or sentence, in which a password may have spaces and quotes. */
    SECRET_IN_LINE,  /* A log line. Nothing beyond a URI's own field is hidden, or a chosen name could hide the others. */
};

/* Returns false if `text` has no URI, so that secret_hide() would only copy it. */
bool secret_may_be_in(struct slice text);

/* Appends `text`, with each URI in it as uri_hide_secrets() shows it. */
void secret_hide(struct buf *out, struct slice text, enum secret_scope scope);

/* vsnprintf() followed by secret_hide(). The text is cut to `size` only afterwards, because the start of a password
 * cannot be recognised without its end. Returns the length of the result. */
size_t secret_vformat(char *out, size_t size, const char *format, va_list arguments)
    __attribute__((format(printf, 3, 0)));

/* Returns true if the value of the setting `name` is a secret, or contains one. */
bool secret_is_setting(const char *name, const char *value);

/* Returns SECRET_HIDDEN for such a value, and otherwise `value`. */
const char *secret_shown(const char *name, const char *value);

/* Returns SECRET_HIDDEN if a client has given a JSON web token as its user name, and otherwise `user`. */
struct slice secret_shown_user(struct slice user);

#endif
