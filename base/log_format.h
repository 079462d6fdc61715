/* printf for log lines of the form `event key=value key="some text"`.
 *
 * Clients choose names, and names end up in log lines. These functions keep every string argument inside the field
 * that the format gave it:
 *
 *   key="%s"   A quote or a backslash in the argument gets a backslash in front of it.
 *   key=%s     The same, and the value is quoted if it is not a single plain word.
 *   %s         Anywhere else the argument is copied: it must be an event name, or fields that were formatted here.
 *
 * Control characters become spaces everywhere. A line that does not fit is cut, and a quoted value that the cut
 * interrupts is closed. Pure; any thread. */
#ifndef WARREN_BASE_LOG_FORMAT_H
#define WARREN_BASE_LOG_FORMAT_H

#include <stdarg.h>
#include <stddef.h>

/* Formats into `line`, which has `size` bytes (at least 2), and returns the length without the final zero.
 * Supports the conversions s (with a precision only), c, d, i, u, o, x, X, e, f, g and p. */
size_t log_format(char *line, size_t size, const char *format, ...) __attribute__((format(printf, 3, 4)));

/* The same with a va_list. */
size_t log_vformat(char *line, size_t size, const char *format, va_list arguments)
    __attribute__((format(printf, 3, 0)));

#endif
