#include "base/err.h"

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "base/secret.h"

enum err_code err_set(struct err *e, enum err_code code, const char *format, ...)
{
    if (!e) return code;
    e->code = code;
    va_list arguments;
    va_start(arguments, format);
    secret_vformat(e->text, sizeof e->text, format, arguments);
    va_end(arguments);
    return code;
}

enum err_code err_set_errno(struct err *e, int error_number, const char *format, ...)
{
    bool full = error_number == ENOSPC || error_number == EDQUOT;
    enum err_code code = full ? ERR_NO_SPACE : error_number == ENOENT ? ERR_NOT_FOUND : ERR_IO;
    if (!e) return code;
    e->code = code;
    va_list arguments;
    va_start(arguments, format);
    size_t used = secret_vformat(e->text, sizeof e->text, format, arguments);
    va_end(arguments);
    snprintf(e->text + used, sizeof e->text - used, ": %s", strerror(error_number));
    return code;
}

enum err_code err_wrap(struct err *e, const char *format, ...)
{
    if (!e) return ERR_IO;
    char before[ERR_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    secret_vformat(before, sizeof before, format, arguments);
    va_end(arguments);
    char joined[2 * ERR_TEXT_SIZE + 3];
    snprintf(joined, sizeof joined, "%s: %s", before, e->text);
    memcpy(e->text, joined, sizeof e->text - 1);
    e->text[sizeof e->text - 1] = '\0';
    return e->code;
}
