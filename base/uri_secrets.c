#include "base/uri_secrets.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>
#include <strings.h>

static const char scheme_end[] = "://";
static const char *const key_ends[] = {"pass", "password", "passphrase", "secret", "token", "key", "signature", "sig"};

bool uri_begins_with_ipv6_host(struct slice rest)
{
    char text[INET6_ADDRSTRLEN] = "";
    struct in6_addr address;
    size_t authority = 0;
    while (authority < rest.size && !strchr("/?#", rest.data[authority])) authority++;
    if (!authority || rest.data[0] != '[' || memchr(rest.data, '@', authority)) return false;
    const uint8_t *start = rest.data + 1, *end = memchr(start, ']', authority - 1);
    if (!end || (size_t)(end - start) >= sizeof text) return false;
    memcpy(text, start, (size_t)(end - start));
    return inet_pton(AF_INET6, text, &address) == 1;
}

/* Returns true if `text` ends with a query parameter's name and its `=`, and the name is that of a secret. */
static bool ends_with_key(struct slice text)
{
    if (text.data[text.size - 1] != '=') return false;
    size_t end = text.size - 1;
    size_t start = end;
    while (start && (isalnum(text.data[start - 1]) || text.data[start - 1] == '_' || text.data[start - 1] == '-'))
        start--;
    if (!start || (text.data[start - 1] != '?' && text.data[start - 1] != '&')) return false;
    for (size_t i = 0; i < sizeof key_ends / sizeof key_ends[0]; i++) {
        size_t size = strlen(key_ends[i]);
        if (end - start >= size && !strncasecmp((const char *)text.data + end - size, key_ends[i], size)) return true;
    }
    return false;
}

/* `rest` follows the scheme. Either password may look like the start of the other, so a byte is hidden if it could
 * belong to either. */
static void put_without_passwords(struct buf *out, struct slice rest)
{
    const uint8_t *sign = uri_begins_with_ipv6_host(rest) ? NULL : memrchr(rest.data, '@', rest.size);
    const uint8_t *colon = sign ? memchr(rest.data, ':', (size_t)(sign - rest.data)) : NULL;
    bool in_parameter = false;
    for (size_t i = 0; i < rest.size; i++) {
        const uint8_t *at = rest.data + i;
        bool in_password = colon && at > colon && at < sign;
        if (*at == '&') in_parameter = false;
        if (!in_password && !in_parameter) buf_put_u8(out, *at);
        if (in_parameter) {
            if (colon && at == sign) buf_put_slice(out, slice_str("@" SECRET_HIDDEN));
            continue;
        }
        in_parameter = ends_with_key(slice_of(rest.data, i + 1));
        if (at == colon || (in_parameter && !in_password)) buf_put_slice(out, slice_str(SECRET_HIDDEN));
    }
}

void uri_hide_secrets(struct buf *out, struct slice text)
{
    const uint8_t *scheme = text.size ? memmem(text.data, text.size, scheme_end, sizeof scheme_end - 1) : NULL;
    if (!scheme) {
        buf_put_slice(out, text);
        return;
    }
    size_t start = (size_t)(scheme - text.data) + sizeof scheme_end - 1;
    buf_put(out, text.data, start);
    put_without_passwords(out, slice_of(text.data + start, text.size - start));
}
