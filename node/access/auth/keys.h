/* The keys that verify the signatures of OAuth 2 tokens: from a JSON Web Key Set (RFC 7517), or from files.
 *
 * Pure. A set that nobody changes can be used by several threads. A zeroed set is empty. */
#ifndef WARREN_NODE_AUTH_KEYS_H
#define WARREN_NODE_AUTH_KEYS_H

#include <jansson.h>

#include "base/buf.h"
#include "base/err.h"

enum { KEY_SET_KEYS_MAX = 1024, KEY_RSA_BITS_MIN = 2048, KEY_RSA_BITS_MAX = 16384, KEY_SECRET_BYTES_MIN = 8 };

struct signing_key;

struct key_set {
    struct signing_key *keys;
    size_t count, capacity;
};

/* From worst to best, so that the results of several keys can be combined. */
enum signature_result {
    SIGNATURE_UNKNOWN_KEY,     /* No key has this ID. */
    SIGNATURE_WRONG_ALGORITHM, /* The key is not for this algorithm. */
    SIGNATURE_INVALID,
    SIGNATURE_VALID,
};

/* Adds the public signing keys of a provider's key set. Keys for encryption, symmetric keys, keys without an ID and keys
 * that cannot be read are skipped. Returns ERR_FORMAT if no key is left, or if there are too many. */
int key_set_add_published(struct key_set *set, const json_t *jwks, struct err *err);

/* Adds the key in a file's text: a PEM public key or certificate, or one JSON Web Key, which may be symmetric. Returns
 * ERR_FORMAT with the reason otherwise. */
int key_set_add_file(struct key_set *set, const char *id, struct slice text, struct err *err);

/* Frees the keys and leaves the set empty. */
void key_set_close(struct key_set *set);

/* Returns true if key_set_verify() can verify this value of the header `alg`. */
bool key_algorithm_is_supported(const char *algorithm);

/* Verifies a compact JWS, whose header the caller has parsed to get `id` and `algorithm`. */
enum signature_result key_set_verify(const struct key_set *set, const char *id, const char *algorithm,
                                     struct slice jws);

/* Appends the bytes of unpadded or padded base64url. Returns false if the text is empty or has other characters. */
bool base64url_decode(struct buf *out, struct slice text);

/* Appends base64url without padding. */
void base64url_encode(struct buf *out, struct slice bytes);

#endif
