/* The SCRAM credentials of a user (RFC 5802 and RFC 7677), which Kafka's clients log in with.
 *
 * SCRAM cannot use RabbitMQ's password hash, so a user's JSON value has a second member. That member names the hash that
 * it was made with, and is void beside any other. No way of changing a password can therefore leave the old one valid.
 * docs/internals/formats/scram.md has the format.
 *
 * Pure; any thread. All arguments are borrowed. */
#ifndef WARREN_NODE_AUTH_SCRAM_H
#define WARREN_NODE_AUTH_SCRAM_H

#include <jansson.h>

#include "base/buf.h"

#define SCRAM_MEMBER "password_scram"

enum scram_mechanism { SCRAM_SHA_256, SCRAM_SHA_512, SCRAM_MECHANISMS };

enum {
    SCRAM_SALT_SIZE = 16,         /* of new credentials */
    SCRAM_ITERATIONS = 4096,      /* of new credentials, and the least that clients accept */
    SCRAM_ITERATIONS_MAX = 16384, /* the most that Kafka allows */
    SCRAM_BYTES_MAX = 64,         /* of a salt or a key */
};

struct scram_bytes {
    uint8_t data[SCRAM_BYTES_MAX];
    size_t size;
};

/* What is needed to check one mechanism's proof. */
struct scram_verifier {
    enum scram_mechanism mechanism;
    uint32_t iterations;
    struct scram_bytes salt, stored_key, server_key;
};

/* A client's claim to know the password. */
struct scram_proof {
    enum scram_mechanism mechanism;
    struct slice transcript; /* AuthMessage in RFC 5802 */
    struct slice proof;
};

/* Returns the mechanism's SASL name, which is always the same pointer. */
const char *scram_mechanism_name(enum scram_mechanism mechanism);

/* --- Stored credentials --- */

/* Returns new credentials for all mechanisms, for scram_attach(). As in Kafka, the password is not normalized. This takes
 * several milliseconds, so no event loop may call it. */
json_t *scram_derive(struct slice password, struct slice salt);

/* Returns false if the user's hash is PBKDF2. Kafka's clients refuse as many iterations, and credentials with fewer would make the
 * password easier to guess. */
bool scram_is_allowed(const json_t *user);

/* Stores a copy of scram_derive()'s result in a user's value if that is allowed. The hash must be that of the same password. */
void scram_attach(json_t *user, const json_t *credentials);

/* Copies the credentials of the user's value `from`, which may be NULL, if they are well formed and were made for the hash
 * of `user`. Returns true if it has. */
bool scram_keep(json_t *user, const json_t *from);

/* Returns true if `credentials` has the format of the member. */
bool scram_is_well_formed(const json_t *credentials);

/* Returns false if the user's value, which may be NULL, has no valid credentials. */
bool scram_read(const json_t *user, enum scram_mechanism mechanism, struct scram_verifier *verifier);

/* --- Logins --- */

/* Fills in a verifier that no proof fits. Its salt depends only on `secret` and `name`, so that a client cannot tell it
 * from that of a real user. */
void scram_invent(struct slice secret, struct slice name, enum scram_mechanism mechanism,
                  struct scram_verifier *verifier);

/* Returns true if the proof was made with the verifier's password. */
bool scram_proof_fits(const struct scram_verifier *verifier, const struct scram_proof *proof);

/* Returns the signature by which the server shows that it has the credentials. */
struct scram_bytes scram_sign(const struct scram_verifier *verifier, struct slice transcript);

#endif
