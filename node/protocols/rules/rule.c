#include "node/protocols/rules/rule.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/secret.h"
#include "node/access/auth/undecided.h"

static const char *prefix_of(uint16_t code)
{
    switch (code) {
    case REFUSED_BY_SITE:
        return "CONNECTION_FORCED - ";
    case REFUSED_ACCESS:
        return "ACCESS_REFUSED - ";
    case REFUSED_NOT_FOUND:
        return "NOT_FOUND - ";
    case REFUSED_LOCKED:
        return "RESOURCE_LOCKED - ";
    case REFUSED_PRECONDITION:
        return "PRECONDITION_FAILED - ";
    case REFUSED_INVALID:
        return "COMMAND_INVALID - ";
    case REFUSED_NOT_ALLOWED:
        return "NOT_ALLOWED - ";
    case REFUSED_NOT_IMPLEMENTED:
        return "NOT_IMPLEMENTED - ";
    case REFUSED_OUTCOME_UNKNOWN:
        return "INTERNAL_ERROR - ";
    default:
        return "";
    }
}

enum rule_result rule_refuse(struct refusal *refusal, uint16_t code, const char *format, ...)
{
    va_list arguments;
    size_t size = (size_t)snprintf(refusal->text, sizeof refusal->text, "%s", prefix_of(code));
    va_start(arguments, format);
    secret_vformat(refusal->text + size, sizeof refusal->text - size, format, arguments);
    va_end(arguments);
    refusal->code = code;
    return RULE_REFUSED;
}

enum rule_result rule_refuse_text(struct refusal *refusal, uint16_t code, struct slice text)
{
    refusal->code = code;
    snprintf(refusal->text, sizeof refusal->text, "%.*s", SLICE_ARG(text));
    return RULE_REFUSED;
}

const char *refusal_reason(const struct refusal *refusal)
{
    const char *prefix = prefix_of(refusal->code);
    size_t size = strlen(prefix);
    return strncmp(refusal->text, prefix, size) == 0 ? refusal->text + size : refusal->text;
}

enum rule_result refusal_mark_undecided(struct refusal *refusal)
{
    struct refusal plain = *refusal;
    return rule_refuse(refusal, plain.code, AUTH_UNDECIDED_MARK ": %s", refusal_reason(&plain));
}

bool refusal_is_undecided(const struct refusal *refusal)
{
    return auth_text_is_undecided(slice_str(refusal->text));
}
