/* Compresses and encrypts one object (docs/internals/formats/objects.md).
 *
 * Thread: any. All arguments are borrowed. */
#ifndef WARREN_NODE_OBJECTS_SEAL_H
#define WARREN_NODE_OBJECTS_SEAL_H

#include "base/buf.h"
#include "base/err.h"

enum {
    SEAL_KEY_SIZE = 32,
    SEAL_KEYS_MAX = 64,
    SEAL_CONTENT_MAX = 1 << 30,
    SEAL_OBJECT_MAX = SEAL_CONTENT_MAX + (8 << 20),
};

/* The first key encrypts, and all decrypt. Without a key, objects are protected only against accidental damage. */
struct seal_keys {
    uint8_t keys[SEAL_KEYS_MAX][SEAL_KEY_SIZE];
    size_t count;
};

/* Returns a number that identifies a key without revealing it. */
uint64_t seal_key_id(const uint8_t *key);

/* Appends the sealed object to `out`. ERR_INVALID: the content exceeds SEAL_CONTENT_MAX. */
int seal_encode(const struct seal_keys *keys, const char *name, struct slice content, struct buf *out, struct err *err);

/* Appends the content to `out`, or nothing on failure. ERR_REFUSED: the keys do not fit. ERR_CORRUPT: the object is
 * damaged, or was written under another name. ERR_VERSION: a later release has written it. */
int seal_decode(const struct seal_keys *keys, const char *name, struct slice object, struct buf *out, struct err *err);

/* The same with a context of zstd, or NULL. Creating one takes longer than decoding a small object. */
struct ZSTD_DCtx_s;
int seal_decode_with(struct ZSTD_DCtx_s *context, const struct seal_keys *keys, const char *name, struct slice object,
                     struct buf *out, struct err *err);

#endif
