#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/reader.h"
#include "node/access/auth/defaults.h"
#include "router/pattern.h"

enum { ENCODED_MAX = 4 * ((AUTH_SALT_SIZE + EVP_MAX_MD_SIZE + 2) / 3) };

static const struct algorithm {
    const char *name;
    const EVP_MD *(*digest)(void);
    size_t salt_size;
    int iterations; /* of PBKDF2, which a hash does not record; 0: one digest of the salt and the password */
} algorithms[] = {
    {"rabbit_password_hashing_sha256", EVP_sha256, 4, 0},
    {"rabbit_password_hashing_sha512", EVP_sha512, 4, 0},
    {"rabbit_password_hashing_md5", EVP_md5, 4, 0},
    {REGISTRY_HASHING_PBKDF2, EVP_sha256, AUTH_SALT_SIZE, 600000},
};

static const struct algorithm *algorithm_of(struct slice name)
{
    for (size_t i = 0; i < sizeof algorithms / sizeof *algorithms; i++)
        if (slice_is(name, algorithms[i].name)) return &algorithms[i];
    return NULL;
}

size_t auth_hash_size(struct slice algorithm)
{
    const struct algorithm *how = algorithm_of(algorithm);
    return how ? how->salt_size + (size_t)EVP_MD_size(how->digest()) : 0;
}

static bool digest(const struct algorithm *how, const uint8_t *salt, struct slice password, uint8_t out[EVP_MAX_MD_SIZE])
{
    if (how->iterations)
        return PKCS5_PBKDF2_HMAC((const char *)password.data, (int)password.size, salt, (int)how->salt_size, how->iterations,
                                 how->digest(), EVP_MD_size(how->digest()), out);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    CHECK(context);
    bool ok = EVP_DigestInit_ex(context, how->digest(), NULL) && EVP_DigestUpdate(context, salt, how->salt_size) &&
              EVP_DigestUpdate(context, password.data, password.size) && EVP_DigestFinal_ex(context, out, NULL);
    EVP_MD_CTX_free(context);
    return ok;
}

void auth_password_hash(const char *algorithm, const uint8_t salt[AUTH_SALT_SIZE], struct slice password,
                        struct buf *out)
{
    uint8_t whole[AUTH_SALT_SIZE + EVP_MAX_MD_SIZE];
    const struct algorithm *how = algorithm_of(slice_str(algorithm));
    CHECK(how); /* the configuration has a choice of words */
    memcpy(whole, salt, how->salt_size);
    CHECK(digest(how, salt, password, whole + how->salt_size));
    uint8_t *at = buf_reserve(out, ENCODED_MAX + 1);
    out->size += (size_t)EVP_EncodeBlock(at, whole, (int)auth_hash_size(slice_str(algorithm)));
}

/* 0: no Base64, or too long for a salt and a digest. */
static size_t decode(struct slice text, uint8_t out[ENCODED_MAX])
{
    if (!text.size || text.size % 4 || text.size > ENCODED_MAX) return 0;
    int size = EVP_DecodeBlock(out, text.data, (int)text.size);
    for (size_t i = text.size; size > 0 && i > text.size - 2 && text.data[i - 1] == '='; i--) size--;
    return size < 0 ? 0 : (size_t)size;
}

bool auth_hash_fits(struct slice password_hash, struct slice algorithm, struct slice password)
{
    uint8_t known[ENCODED_MAX], given[EVP_MAX_MD_SIZE];
    const struct algorithm *how = algorithm_of(algorithm);
    size_t size = decode(password_hash, known);
    if (!how || !password.size || size != auth_hash_size(algorithm)) return false;
    return digest(how, known, password, given) && CRYPTO_memcmp(known + how->salt_size, given, size - how->salt_size) == 0;
}

bool auth_answer_password(struct slice question)
{
    struct reader r = reader_of(slice_of(question.data + 1, question.size - 1));
    struct slice password_hash = reader_counted(&r);
    return auth_hash_fits(password_hash, slice_str(REGISTRY_HASHING_PBKDF2), reader_counted(&r));
}

/* --- new ones --- */

void auth_password_rules_read(struct auth_password_rules *rules, const struct config *c)
{
    *rules = (struct auth_password_rules){.hashing = c->password_hashing_module};
    if (strstr(c->credential_validator, "min_password_length")) rules->size_min = (size_t)c->credential_min_length;
    if (strstr(c->credential_validator, "password_regexp")) rules->pattern = c->credential_regexp;
}

bool auth_password_is_good(const struct auth_password_rules *rules, struct slice password, struct err *why)
{
    if (password.size < rules->size_min) {
        err_set(why, ERR_REFUSED, "minimum required password length is set to %zu", rules->size_min);
        return false;
    }
    if (!rules->pattern) return true;
    struct pattern *pattern = pattern_create(slice_str(rules->pattern), NULL);
    bool fits = pattern && pattern_matches(pattern, password);
    pattern_destroy(pattern);
    if (!fits) err_set(why, ERR_REFUSED, "provided password does not match the validator regular expression");
    return fits;
}
