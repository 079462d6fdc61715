#include "base/uri_secrets.h"

#include <string.h>

static const char scheme_end[] = "://", key[] = "password=";

static void put_without_key_password(struct buf *out, struct slice text)
{
    size_t key_size = sizeof key - 1;
    for (size_t at = 0; at < text.size;) {
        uint8_t c = text.data[at++];
        buf_put_u8(out, c);
        if ((c != '?' && c != '&') || text.size - at < key_size || memcmp(text.data + at, key, key_size) != 0) continue;
        buf_put_slice(out, slice_str(key));
        buf_put_slice(out, slice_str(SECRET_HIDDEN));
        while (at < text.size && text.data[at] != '&') at++;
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
    struct buf rest = {0};
    buf_put(out, text.data, start);
    put_without_key_password(&rest, slice_of(text.data + start, text.size - start));
    const uint8_t *sign = rest.size ? memrchr(rest.data, '@', rest.size) : NULL;
    const uint8_t *colon = sign ? memchr(rest.data, ':', (size_t)(sign - rest.data)) : NULL;
    if (colon && rest.data[0] != '[') { /* an IPv6 address has colons, and no user in front of it */
        buf_put(out, rest.data, (size_t)(colon + 1 - rest.data));
        buf_put_slice(out, slice_str(SECRET_HIDDEN));
        buf_put(out, sign, rest.size - (size_t)(sign - rest.data));
    } else {
        buf_put_slice(out, buf_slice(&rest));
    }
    buf_close(&rest);
}
