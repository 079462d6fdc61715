#include "node/access/auth/keys.h"

#include <cjose/base64.h>
#include <cjose/jws.h>
#include <cjose/util.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/sha.h>

#include "base/mem.h"
#include "base/split.h"
#include "router/json.h"

enum { BITS_PER_BYTE = 8, RSA_EXPONENT_BYTES_MAX = 8, GROUP_NAME_SIZE = 64 };

enum key_type { TYPE_RSA, TYPE_P256, TYPE_P384, TYPE_P521, TYPE_SECRET };

struct signing_key {
    char *id;
    char *algorithm; /* The only one that the key may be used with; NULL: all of its type. */
    enum key_type type;
    cjose_jwk_t *jwk;
};

/* The key's type decides the algorithm. Otherwise a public key could be passed off as an HMAC secret. */
static const struct algorithm {
    const char *name;
    enum key_type type;
    size_t mac_size; /* 0 unless it is an HMAC */
} algorithms[] = {
    {"RS256", TYPE_RSA},  {"RS384", TYPE_RSA},    {"RS512", TYPE_RSA},    {"PS256", TYPE_RSA},
    {"PS384", TYPE_RSA},  {"PS512", TYPE_RSA},    {"ES256", TYPE_P256},   {"ES384", TYPE_P384},
    {"ES512", TYPE_P521},
    {"HS256", TYPE_SECRET, SHA256_DIGEST_LENGTH},
    {"HS384", TYPE_SECRET, SHA384_DIGEST_LENGTH},
    {"HS512", TYPE_SECRET, SHA512_DIGEST_LENGTH},
};

static const struct curve {
    const char *name, *openssl_name;
    enum key_type type;
    cjose_jwk_ec_curve id;
} curves[] = {
    {"P-256", SN_X9_62_prime256v1, TYPE_P256, CJOSE_JWK_EC_P_256},
    {"P-384", SN_secp384r1, TYPE_P384, CJOSE_JWK_EC_P_384},
    {"P-521", SN_secp521r1, TYPE_P521, CJOSE_JWK_EC_P_521},
};

/* --- Base64url --- */

bool base64url_decode(struct buf *out, struct slice text)
{
    uint8_t *bytes = NULL;
    size_t size = 0;
    while (text.size && text.data[text.size - 1] == '=') text.size--;
    for (size_t i = 0; i < text.size; i++) {
        uint8_t c = text.data[i];
        bool is_letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
        if (!is_letter && (c < '0' || c > '9') && c != '-' && c != '_') return false;
    }
    if (!text.size || text.size % 4 == 1) return false;
    if (!cjose_base64url_decode((const char *)text.data, text.size, &bytes, &size, NULL)) return false;
    buf_put(out, bytes, size);
    cjose_get_dealloc()(bytes);
    return true;
}

void base64url_encode(struct buf *out, struct slice bytes)
{
    char *text = NULL;
    size_t size = 0;
    if (!bytes.size) return;
    CHECK(cjose_base64url_encode(bytes.data, bytes.size, &text, &size, NULL));
    buf_put(out, text, size);
    cjose_get_dealloc()(text);
}

/* --- Importing. These functions leave `key->jwk` NULL if the key is not usable. --- */

static void make_rsa(struct signing_key *key, const struct buf *n, const struct buf *e)
{
    size_t zeros = 0;
    while (n->data && zeros < n->size && !n->data[zeros]) zeros++;
    size_t bits = (n->size - zeros) * BITS_PER_BYTE;
    if (bits < KEY_RSA_BITS_MIN || bits > KEY_RSA_BITS_MAX || !e->size || e->size > RSA_EXPONENT_BYTES_MAX) return;
    cjose_jwk_rsa_keyspec spec = {.n = n->data, .nlen = n->size, .e = e->data, .elen = e->size};
    key->type = TYPE_RSA;
    key->jwk = cjose_jwk_create_RSA_spec(&spec, NULL);
}

static void make_ec(struct signing_key *key, struct slice curve, const struct buf *x, const struct buf *y)
{
    for (size_t i = 0; i < sizeof curves / sizeof curves[0] && x->size && y->size; i++) {
        if (!slice_is(curve, curves[i].name) && !slice_is(curve, curves[i].openssl_name)) continue;
        cjose_jwk_ec_keyspec spec = {.crv = curves[i].id, .x = x->data, .xlen = x->size, .y = y->data, .ylen = y->size};
        key->type = curves[i].type;
        key->jwk = cjose_jwk_create_EC_spec(&spec, NULL);
    }
}

static bool is_for_signatures(const json_t *jwk)
{
    const json_t *operations = json_object_get(jwk, "key_ops");
    bool verifies = !operations;
    for (size_t i = 0; i < json_array_size(operations); i++) {
        const char *operation = json_string_value(json_array_get(operations, i));
        verifies = verifies || (operation && !strcmp(operation, "verify"));
    }
    return verifies && (!json_object_get(jwk, "use") || slice_is(json_text(jwk, "use"), "sig"));
}

/* UAA's type MAC has the secret as plain text. */
static bool read_secret(struct buf *secret, const json_t *jwk)
{
    struct slice type = json_text(jwk, "kty");
    if (!slice_is(type, "MAC")) return slice_is(type, "oct") && base64url_decode(secret, json_text(jwk, "k"));
    buf_put_slice(secret, json_text(jwk, "value"));
    return true;
}

static void import_pem(struct signing_key *key, struct slice text);

/* Only the public members are read. */
static void import_jwk(struct signing_key *key, const json_t *jwk, bool may_be_secret)
{
    struct buf a = {0}, b = {0};
    struct slice type = json_text(jwk, "kty");
    const char *algorithm = json_string_value(json_object_get(jwk, "alg"));
    if (!is_for_signatures(jwk) || (algorithm && !key_algorithm_is_supported(algorithm))) return;
    if (slice_is(type, "RSA")) {
        if (!json_object_get(jwk, "n")) import_pem(key, json_text(jwk, "value")); /* UAA's form. */
        else if (base64url_decode(&a, json_text(jwk, "n")) && base64url_decode(&b, json_text(jwk, "e")))
            make_rsa(key, &a, &b);
    } else if (slice_is(type, "EC")) {
        if (base64url_decode(&a, json_text(jwk, "x")) && base64url_decode(&b, json_text(jwk, "y")))
            make_ec(key, json_text(jwk, "crv"), &a, &b);
    } else if (may_be_secret && read_secret(&a, jwk) && a.size >= KEY_SECRET_BYTES_MIN) {
        key->type = TYPE_SECRET;
        key->jwk = cjose_jwk_create_oct_spec(a.data, a.size, NULL);
    }
    if (key->jwk && algorithm) key->algorithm = mem_strdup(algorithm);
    buf_close(&a);
    buf_close(&b);
}

static void get_number(const EVP_PKEY *public_key, const char *name, struct buf *out)
{
    BIGNUM *number = NULL;
    if (!EVP_PKEY_get_bn_param(public_key, name, &number)) return;
    size_t size = (size_t)BN_num_bytes(number);
    if (size) out->size = (size_t)BN_bn2bin(number, buf_reserve(out, size));
    BN_free(number);
}

/* Reads the first PEM block. Nothing is decrypted, so OpenSSL never asks for a password. */
static EVP_PKEY *read_public_key(struct slice text)
{
    char *label = NULL, *headers = NULL;
    uint8_t *der = NULL;
    long size = 0;
    EVP_PKEY *public_key = NULL;
    BIO *input = BIO_new_mem_buf(text.data, (int)text.size);
    if (input && PEM_read_bio(input, &label, &headers, &der, &size)) {
        const uint8_t *at = der;
        if (!strcmp(label, PEM_STRING_PUBLIC)) {
            public_key = d2i_PUBKEY(NULL, &at, size);
        } else if (!strcmp(label, PEM_STRING_RSA_PUBLIC)) {
            public_key = d2i_PublicKey(EVP_PKEY_RSA, NULL, &at, size);
        } else if (!strcmp(label, PEM_STRING_X509)) {
            X509 *certificate = d2i_X509(NULL, &at, size);
            if (certificate) public_key = X509_get_pubkey(certificate);
            X509_free(certificate);
        }
    }
    OPENSSL_free(label);
    OPENSSL_free(headers);
    OPENSSL_free(der);
    BIO_free(input);
    return public_key;
}

static void import_pem(struct signing_key *key, struct slice text)
{
    struct buf a = {0}, b = {0};
    char curve[GROUP_NAME_SIZE];
    EVP_PKEY *public_key = text.size ? read_public_key(text) : NULL;
    if (!public_key) return;
    if (EVP_PKEY_is_a(public_key, "RSA")) {
        get_number(public_key, OSSL_PKEY_PARAM_RSA_N, &a);
        get_number(public_key, OSSL_PKEY_PARAM_RSA_E, &b);
        make_rsa(key, &a, &b);
    } else if (EVP_PKEY_is_a(public_key, "EC") && EVP_PKEY_get_group_name(public_key, curve, sizeof curve, NULL)) {
        get_number(public_key, OSSL_PKEY_PARAM_EC_PUB_X, &a);
        get_number(public_key, OSSL_PKEY_PARAM_EC_PUB_Y, &b);
        make_ec(key, slice_str(curve), &a, &b);
    }
    EVP_PKEY_free(public_key);
    buf_close(&a);
    buf_close(&b);
}

/* --- Sets --- */

static bool add(struct key_set *set, const char *id, struct signing_key key)
{
    ERR_clear_error();
    if (!key.jwk) return false;
    key.id = mem_strdup(id);
    set->keys = mem_grow(set->keys, &set->capacity, set->count + 1, sizeof key);
    set->keys[set->count++] = key;
    return true;
}

int key_set_add_published(struct key_set *set, const json_t *jwks, struct err *err)
{
    const json_t *keys = json_object_get(jwks, "keys");
    size_t before = set->count;
    if (!json_is_array(keys)) return (int)err_set(err, ERR_FORMAT, "the document is not a JSON Web Key Set");
    if (json_array_size(keys) > KEY_SET_KEYS_MAX)
        return (int)err_set(err, ERR_FORMAT, "the key set has more than %d keys", KEY_SET_KEYS_MAX);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        struct signing_key key = {0};
        const json_t *jwk = json_array_get(keys, i);
        const char *id = json_string_value(json_object_get(jwk, "kid"));
        if (!id) continue;
        import_jwk(&key, jwk, false); /* Whoever can read a published secret could sign with it. */
        add(set, id, key);
    }
    if (set->count > before) return 0;
    return (int)err_set(err, ERR_FORMAT,
                        "the key set has no signing key with an ID that is an EC key or an RSA key of at least %d bits",
                        KEY_RSA_BITS_MIN);
}

int key_set_add_file(struct key_set *set, const char *id, struct slice text, struct err *err)
{
    struct signing_key key = {0};
    json_t *jwk = text.size ? json_of(text, NULL) : NULL;
    if (jwk) import_jwk(&key, jwk, true);
    else import_pem(&key, text);
    json_decref(jwk);
    if (add(set, id, key)) return 0;
    return (int)err_set(err, ERR_FORMAT,
                        "expected a PEM public key, a PEM certificate or one JSON Web Key, with an RSA key of at least "
                        "%d bits, an EC key on P-256, P-384 or P-521, or a secret of at least %d bytes",
                        KEY_RSA_BITS_MIN, KEY_SECRET_BYTES_MIN);
}

void key_set_close(struct key_set *set)
{
    for (size_t i = 0; i < set->count; i++) {
        cjose_jwk_release(set->keys[i].jwk);
        mem_free(set->keys[i].id);
        mem_free(set->keys[i].algorithm);
    }
    mem_free(set->keys);
    *set = (struct key_set){0};
}

/* --- Verifying --- */

static const struct algorithm *find_algorithm(const char *name)
{
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++)
        if (!strcmp(algorithms[i].name, name)) return &algorithms[i];
    return NULL;
}

bool key_algorithm_is_supported(const char *algorithm)
{
    return find_algorithm(algorithm) != NULL;
}

/* Returns 0 if the signature is not base64url. */
static size_t signature_size(struct slice jws)
{
    struct buf signature = {0};
    split_next(&jws, '.');
    split_next(&jws, '.');
    size_t size = base64url_decode(&signature, jws) ? signature.size : 0;
    buf_close(&signature);
    return size;
}

static enum signature_result verify(const struct signing_key *key, const char *name, struct slice text)
{
    const struct algorithm *algorithm = find_algorithm(name);
    if (!algorithm || algorithm->type != key->type || (key->algorithm && strcmp(key->algorithm, name) != 0))
        return SIGNATURE_WRONG_ALGORITHM;
    /* cjose 0.6.2 compares an HMAC before it checks its size, and so reads beyond the end of a short one. */
    if (algorithm->mac_size && signature_size(text) != algorithm->mac_size) return SIGNATURE_INVALID;
    cjose_jws_t *jws = cjose_jws_import((const char *)text.data, text.size, NULL);
    bool is_valid = jws && cjose_jws_verify(jws, key->jwk, NULL);
    cjose_jws_release(jws);
    ERR_clear_error(); /* This thread's TLS connections would take a leftover error for their own. */
    return is_valid ? SIGNATURE_VALID : SIGNATURE_INVALID;
}

enum signature_result key_set_verify(const struct key_set *set, const char *id, const char *algorithm, struct slice jws)
{
    enum signature_result best = SIGNATURE_UNKNOWN_KEY;
    for (size_t i = 0; i < set->count && best != SIGNATURE_VALID; i++) {
        if (strcmp(set->keys[i].id, id) != 0) continue;
        enum signature_result result = verify(&set->keys[i], algorithm, jws);
        if (result > best) best = result;
    }
    return best;
}
