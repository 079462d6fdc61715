#include "base/secret.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "base/split.h"

static const char scheme_end[] = "://";

static const char *const secret_settings[] = {
    "*password", "*_pass", "*.secret", "*_secret", "*.passphrase", "*uri*", "*token_endpoint_params.*", "*ssl*.key.*",
};

static size_t end_of_uri(struct slice text, size_t host, enum secret_scope scope);

bool secret_may_be_in(struct slice text)
{
    return text.size && memmem(text.data, text.size, scheme_end, sizeof scheme_end - 1);
}

void secret_hide(struct buf *out, struct slice text, enum secret_scope scope)
{
    while (text.size) {
        const uint8_t *found = memmem(text.data, text.size, scheme_end, sizeof scheme_end - 1);
        size_t end = found ? end_of_uri(text, (size_t)(found - text.data) + sizeof scheme_end - 1, scope) : text.size;
        uri_hide_secrets(out, slice_of(text.data, end));
        text = slice_of(text.data + end, text.size - end);
    }
}

size_t secret_vformat(char *out, size_t size, const char *format, va_list arguments)
{
    CHECK(size > 0);
    va_list again;
    va_copy(again, arguments);
    int whole_size = vsnprintf(out, size, format, arguments);
    CHECK(whole_size >= 0);
    if (secret_may_be_in(slice_str(out))) {
        struct buf shown = {0};
        char *whole = mem_alloc((size_t)whole_size + 1);
        vsnprintf(whole, (size_t)whole_size + 1, format, again);
        secret_hide(&shown, slice_str(whole), SECRET_IN_VALUE);
        snprintf(out, size, "%.*s", (int)shown.size, (const char *)shown.data);
        buf_close(&shown);
        mem_free(whole);
    }
    va_end(again);
    return strlen(out);
}

bool secret_is_setting(const char *name, const char *value)
{
    if (!*value) return false;
    for (size_t i = 0; i < sizeof secret_settings / sizeof secret_settings[0]; i++)
        if (!fnmatch(secret_settings[i], name, 0)) return true;
    if (strstr(name, "signing_keys.") && strpbrk(value, "{\n")) return true; /* The key itself, and not its path. */
    const char *host = strstr(value, scheme_end);
    return host && strpbrk(host, "@?");
}

const char *secret_shown(const char *name, const char *value)
{
    return secret_is_setting(name, value) ? SECRET_HIDDEN : value;
}

struct slice secret_shown_user(struct slice user)
{
    bool is_token = split_begins(user, "eyJ") && memchr(user.data, '.', user.size); /* That is base64 for `{"`. */
    return is_token ? slice_str(SECRET_HIDDEN) : user;
}

/* A word ends at a space, or at a quote without a backslash. */
static size_t end_of_word(struct slice text, size_t at)
{
    while (at < text.size && !isspace(text.data[at]) && text.data[at] != '"')
        at += text.data[at] == '\\' && at + 1 < text.size ? 2 : 1;
    return at;
}

/* Returns true if `rest`, which follows "://", has a colon that starts no port, and no `@` to end the password. */
static bool ends_inside_password(struct slice rest)
{
    if (!rest.size || memchr(rest.data, '@', rest.size) || uri_begins_with_ipv6_host(rest)) return false;
    size_t at = 0;
    while (at < rest.size && rest.data[at] != ':' && rest.data[at] != '/') at++;
    if (at == rest.size || rest.data[at] == '/') return false;
    size_t port = ++at;
    while (at < rest.size && isdigit(rest.data[at])) at++;
    return at == port || (at < rest.size && isalpha(rest.data[at]));
}

static size_t end_of_uri(struct slice text, size_t host, enum secret_scope scope)
{
    size_t end = end_of_word(text, host);
    if (scope == SECRET_IN_LINE || !ends_inside_password(slice_of(text.data + host, end - host))) return end;
    const uint8_t *sign = memrchr(text.data + end, '@', text.size - end);
    return sign ? end_of_word(text, (size_t)(sign - text.data)) : end;
}
