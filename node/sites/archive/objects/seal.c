#include "node/sites/archive/objects/seal.h"

#include <inttypes.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <zlib.h>
#include <zstd.h>

#include "base/reader.h"

#define MAGIC "WOBJ"

enum {
    VERSION = 1,
    SALT_OFFSET = 16,
    SALT_SIZE = 32,
    CHECKED_SIZE = 48,
    HEADER_SIZE = 52,
    TAG_SIZE = 16,
    NONCE_SIZE = 12,
    COMPRESSION_LEVEL = 1
};

static const uint8_t no_key[SEAL_KEY_SIZE];

static void derive(const uint8_t *key, struct slice input, uint8_t *derived)
{
    CHECK(HMAC(EVP_sha256(), key, SEAL_KEY_SIZE, input.data, input.size, derived, NULL));
}

uint64_t seal_key_id(const uint8_t *key)
{
    uint8_t derived[SEAL_KEY_SIZE];
    derive(key, slice_str("warren key id"), derived);
    struct reader r = reader_of(slice_of(derived, sizeof derived));
    return reader_le64(&r);
}

/* Works in place on a header, a body of `size` bytes and a tag. Each object has a key of its own, derived from its
 * random salt, so the constant nonce is never used twice with one key. */
static bool run_cipher(const uint8_t *key, const char *name, uint8_t *object, size_t size, bool encrypts)
{
    static const uint8_t nonce[NONCE_SIZE];
    uint8_t derived[SEAL_KEY_SIZE], *body = object + HEADER_SIZE, *tag = body + size;
    int count;
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    CHECK(cipher);
    derive(key, slice_of(object + SALT_OFFSET, SALT_SIZE), derived);
    bool is_done = EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, derived, nonce, encrypts) &&
                   EVP_CipherUpdate(cipher, NULL, &count, object, HEADER_SIZE) &&
                   EVP_CipherUpdate(cipher, NULL, &count, (const uint8_t *)name, (int)strlen(name)) &&
                   EVP_CipherUpdate(cipher, body, &count, body, (int)size) &&
                   (encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_SIZE, tag) > 0) &&
                   EVP_CipherFinal_ex(cipher, tag, &count) > 0 &&
                   (!encrypts || EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_SIZE, tag) > 0);
    EVP_CIPHER_CTX_free(cipher);
    OPENSSL_cleanse(derived, sizeof derived);
    return is_done;
}

int seal_encode(const struct seal_keys *keys, const char *name, struct slice content, struct buf *out, struct err *err)
{
    const uint8_t *key = keys->count ? keys->keys[0] : no_key;
    uint8_t salt[SALT_SIZE];
    if (content.size > SEAL_CONTENT_MAX)
        return err_set(err, ERR_INVALID, "object %s has more than %d bytes", name, SEAL_CONTENT_MAX);
    if (RAND_bytes(salt, sizeof salt) != 1) return err_set(err, ERR_IO, "OpenSSL cannot provide random bytes");
    size_t bound = ZSTD_compressBound(content.size);
    uint8_t *object = buf_reserve(out, HEADER_SIZE + bound + TAG_SIZE);
    buf_put_slice(out, slice_str(MAGIC));
    buf_put_le32(out, VERSION);
    buf_put_le64(out, seal_key_id(key));
    buf_put(out, salt, sizeof salt);
    buf_put_le32(out, (uint32_t)crc32(0, object, CHECKED_SIZE));
    size_t size = ZSTD_compress(object + HEADER_SIZE, bound, content.data, content.size, COMPRESSION_LEVEL);
    if (ZSTD_isError(size) || !run_cipher(key, name, object, size, true))
        return err_set(err, ERR_IO, "cannot compress and encrypt object %s", name);
    out->size += size + TAG_SIZE;
    return 0;
}

/* Anyone can write an object without a key, so a reader that has keys must not accept one. */
static const uint8_t *find_key(const struct seal_keys *keys, uint64_t id, const char *name, struct err *err)
{
    bool is_encrypted = id != seal_key_id(no_key);
    if (!keys->count && !is_encrypted) return no_key;
    for (size_t i = 0; i < keys->count; i++)
        if (seal_key_id(keys->keys[i]) == id) return keys->keys[i];
    if (!is_encrypted) err_set(err, ERR_REFUSED, "object %s is not encrypted, but a key file was given", name);
    else if (!keys->count) err_set(err, ERR_REFUSED, "object %s is encrypted; give its key with --key-file", name);
    else
        err_set(err, ERR_REFUSED,
                "wrong key: object %s needs the key with the ID %016" PRIx64 ", which is not in the key file", name,
                id);
    return NULL;
}

static bool decompress(ZSTD_DCtx *context, struct slice frame, struct buf *out)
{
    unsigned long long size = ZSTD_getFrameContentSize(frame.data, frame.size);
    if (size > SEAL_CONTENT_MAX) return false;
    uint8_t *to = buf_reserve(out, size + 1);
    size_t got = context ? ZSTD_decompressDCtx(context, to, size, frame.data, frame.size)
                         : ZSTD_decompress(to, size, frame.data, frame.size);
    if (got != size) return false;
    out->size += size;
    return true;
}

static int damaged(const char *name, struct err *err)
{
    return err_set(err, ERR_CORRUPT, "object %s is damaged: it was truncated, altered or replaced by another", name);
}

int seal_decode(const struct seal_keys *keys, const char *name, struct slice object, struct buf *out, struct err *err)
{
    return seal_decode_with(NULL, keys, name, object, out, err);
}

int seal_decode_with(ZSTD_DCtx *context, const struct seal_keys *keys, const char *name, struct slice object,
                     struct buf *out, struct err *err)
{
    if (object.size < HEADER_SIZE + TAG_SIZE || object.size > SEAL_OBJECT_MAX) return damaged(name, err);
    struct reader r = reader_of(object);
    struct slice magic = reader_bytes(&r, strlen(MAGIC));
    uint32_t version = reader_le32(&r);
    uint64_t id = reader_le64(&r);
    reader_bytes(&r, SALT_SIZE);
    /* Without this checksum, a damaged header would look like a wrong key or a later release. */
    if (!slice_is(magic, MAGIC) || reader_le32(&r) != crc32(0, object.data, CHECKED_SIZE)) return damaged(name, err);
    if (version != VERSION) return err_set(err, ERR_VERSION, "object %s needs a newer version of Warren", name);
    const uint8_t *key = find_key(keys, id, name, err);
    if (!key) return ERR_REFUSED;
    struct buf copy = {0};
    size_t size = object.size - HEADER_SIZE - TAG_SIZE;
    buf_set(&copy, object);
    bool is_intact = run_cipher(key, name, copy.data, size, false) &&
                     decompress(context, slice_of(copy.data + HEADER_SIZE, size), out);
    buf_close(&copy);
    return is_intact ? 0 : damaged(name, err);
}
