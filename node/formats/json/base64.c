#include "node/formats/json/base64.h"

#include <limits.h>
#include <openssl/evp.h>

enum { STEP_BYTES = 3 << 20 }; /* OpenSSL counts in int. */

void base64_encode(struct buf *out, struct slice bytes)
{
    buf_reserve(out, (bytes.size + 2) / 3 * 4 + 1);
    for (size_t at = 0; at < bytes.size; at += STEP_BYTES) {
        int size = bytes.size - at < STEP_BYTES ? (int)(bytes.size - at) : STEP_BYTES;
        out->size += (size_t)EVP_EncodeBlock(out->data + out->size, bytes.data + at, size);
    }
}

/* OpenSSL skips white space at both ends, and decodes '=' anywhere as zero bits. */
bool base64_decode(struct buf *out, struct slice text)
{
    size_t size = text.size / 4 * 3, padding = 0;
    if (!text.size) return true;
    if (text.size % 4 || text.size > INT_MAX) return false;
    while (padding < 2 && text.data[text.size - 1 - padding] == '=') padding++;
    if (memchr(text.data, '=', text.size - padding)) return false;
    if (EVP_DecodeBlock(buf_reserve(out, size), text.data, (int)text.size) != (int)size) return false;
    out->size += size - padding;
    return true;
}
