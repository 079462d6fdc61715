#include "node/access/auth/scram.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "base/check.h"
#include "node/formats/json/base64.h"
#include "router/json.h"
#include "router/registry.h"

static const struct {
    const char *name;
    const EVP_MD *(*digest)(void);
} mechanisms[SCRAM_MECHANISMS] = {
    [SCRAM_SHA_256] = {"SCRAM-SHA-256", EVP_sha256},
    [SCRAM_SHA_512] = {"SCRAM-SHA-512", EVP_sha512},
};

const char *scram_mechanism_name(enum scram_mechanism mechanism)
{
    return mechanisms[mechanism].name;
}

/* --- Primitives --- */

static struct slice bytes_slice(const struct scram_bytes *bytes)
{
    return slice_of(bytes->data, bytes->size);
}

/* OpenSSL gives a null pointer a meaning of its own. */
static const void *data_of(struct slice text)
{
    return text.size ? (const void *)text.data : "";
}

static struct scram_bytes hash(enum scram_mechanism mechanism, struct slice text)
{
    struct scram_bytes result = {0};
    unsigned size = 0;
    int ok = EVP_Digest(data_of(text), text.size, result.data, &size, mechanisms[mechanism].digest(), NULL);
    CHECK(ok);
    result.size = size;
    return result;
}

static struct scram_bytes hmac(enum scram_mechanism mechanism, struct slice key, struct slice text)
{
    struct scram_bytes result = {0};
    unsigned size = 0;
    const void *ok =
        HMAC(mechanisms[mechanism].digest(), data_of(key), (int)key.size, data_of(text), text.size, result.data, &size);
    CHECK(ok);
    result.size = size;
    return result;
}

/* --- Stored credentials --- */

static json_t *encode(struct slice bytes)
{
    struct buf text = {0};
    base64_encode(&text, bytes);
    json_t *result = json_stringn((const char *)text.data, text.size);
    buf_close(&text);
    return result;
}

static bool decode(const json_t *object, const char *key, struct scram_bytes *bytes)
{
    struct buf decoded = {0};
    struct slice text = json_text(object, key);
    bool fits = text.size && base64_decode(&decoded, text) && decoded.size && decoded.size <= SCRAM_BYTES_MAX;
    if (fits) memcpy(bytes->data, decoded.data, decoded.size);
    bytes->size = fits ? decoded.size : 0;
    buf_close(&decoded);
    return fits;
}

static json_t *derive_keys(enum scram_mechanism mechanism, struct slice password, struct slice salt)
{
    const EVP_MD *digest = mechanisms[mechanism].digest();
    struct scram_bytes salted = {.size = (size_t)EVP_MD_size(digest)};
    int ok = PKCS5_PBKDF2_HMAC(data_of(password), (int)password.size, salt.data, (int)salt.size, SCRAM_ITERATIONS,
                               digest, (int)salted.size, salted.data);
    CHECK(ok);
    struct scram_bytes client_key = hmac(mechanism, bytes_slice(&salted), slice_str("Client Key"));
    struct scram_bytes server_key = hmac(mechanism, bytes_slice(&salted), slice_str("Server Key"));
    struct scram_bytes stored_key = hash(mechanism, bytes_slice(&client_key));
    OPENSSL_cleanse(&salted, sizeof salted);
    OPENSSL_cleanse(&client_key, sizeof client_key);
    return json_pack("{s:o, s:o}", "stored_key", encode(bytes_slice(&stored_key)), "server_key",
                     encode(bytes_slice(&server_key)));
}

json_t *scram_derive(struct slice password, struct slice salt)
{
    json_t *credentials = json_pack("{s:o, s:i}", "salt", encode(salt), "iterations", SCRAM_ITERATIONS);
    for (enum scram_mechanism m = 0; m < SCRAM_MECHANISMS; m++)
        json_object_set_new(credentials, mechanisms[m].name, derive_keys(m, password, salt));
    return credentials;
}

/* It is no copy of the hash, because a search and replace in a definitions file would change both. */
static json_t *fingerprint(const json_t *user)
{
    struct scram_bytes bytes =
        hmac(SCRAM_SHA_256, json_text(user, "hashing_algorithm"), json_text(user, "password_hash"));
    return encode(bytes_slice(&bytes));
}

static bool is_made_for(const json_t *credentials, const json_t *user)
{
    json_t *expected = fingerprint(user);
    bool is_same = json_equal(json_object_get(credentials, "made_for"), expected);
    json_decref(expected);
    return is_same && json_text(user, "password_hash").size;
}

static bool read_verifier(const json_t *credentials, enum scram_mechanism mechanism, struct scram_verifier *v)
{
    const json_t *keys = json_object_get(credentials, mechanisms[mechanism].name);
    json_int_t iterations = json_integer_value(json_object_get(credentials, "iterations"));
    size_t key_size = (size_t)EVP_MD_size(mechanisms[mechanism].digest());
    *v = (struct scram_verifier){.mechanism = mechanism, .iterations = (uint32_t)iterations};
    return iterations >= SCRAM_ITERATIONS && iterations <= SCRAM_ITERATIONS_MAX &&
           decode(credentials, "salt", &v->salt) && decode(keys, "stored_key", &v->stored_key) &&
           decode(keys, "server_key", &v->server_key) && v->stored_key.size == key_size &&
           v->server_key.size == key_size;
}

bool scram_is_allowed(const json_t *user)
{
    return !slice_is(json_text(user, "hashing_algorithm"), REGISTRY_HASHING_PBKDF2);
}

void scram_attach(json_t *user, const json_t *credentials)
{
    if (!scram_is_allowed(user)) return;
    json_t *copy = json_deep_copy(credentials);
    json_object_set_new(copy, "made_for", fingerprint(user));
    json_object_set_new(user, SCRAM_MEMBER, copy);
}

bool scram_keep(json_t *user, const json_t *from)
{
    const json_t *credentials = json_object_get(from, SCRAM_MEMBER);
    if (!scram_is_well_formed(credentials) || !is_made_for(credentials, user)) return false;
    scram_attach(user, credentials);
    return true;
}

bool scram_is_well_formed(const json_t *credentials)
{
    struct scram_verifier verifier;
    for (enum scram_mechanism m = 0; m < SCRAM_MECHANISMS; m++)
        if (!read_verifier(credentials, m, &verifier)) return false;
    return json_text(credentials, "made_for").size > 0;
}

bool scram_read(const json_t *user, enum scram_mechanism mechanism, struct scram_verifier *verifier)
{
    const json_t *credentials = json_object_get(user, SCRAM_MEMBER);
    return is_made_for(credentials, user) && read_verifier(credentials, mechanism, verifier);
}

/* --- Logins --- */

void scram_invent(struct slice secret, struct slice name, enum scram_mechanism mechanism,
                  struct scram_verifier *verifier)
{
    /* Anybody can choose the name, so the secret itself must not sign it. */
    struct scram_bytes key = hmac(SCRAM_SHA_512, secret, slice_str("SCRAM salts of unknown users"));
    *verifier = (struct scram_verifier){
        .mechanism = mechanism, .iterations = SCRAM_ITERATIONS, .salt = hmac(SCRAM_SHA_256, bytes_slice(&key), name)};
    verifier->salt.size = SCRAM_SALT_SIZE;
}

bool scram_proof_fits(const struct scram_verifier *verifier, const struct scram_proof *proof)
{
    struct scram_bytes key = hmac(verifier->mechanism, bytes_slice(&verifier->stored_key), proof->transcript);
    if (proof->proof.size != key.size) return false;
    for (size_t i = 0; i < key.size; i++) key.data[i] ^= proof->proof.data[i];
    struct scram_bytes stored_key = hash(verifier->mechanism, bytes_slice(&key));
    OPENSSL_cleanse(&key, sizeof key);
    return stored_key.size == verifier->stored_key.size &&
           CRYPTO_memcmp(stored_key.data, verifier->stored_key.data, stored_key.size) == 0;
}

struct scram_bytes scram_sign(const struct scram_verifier *verifier, struct slice transcript)
{
    return hmac(verifier->mechanism, bytes_slice(&verifier->server_key), transcript);
}
