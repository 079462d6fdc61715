/* Checks an OAuth 2 access token, which is a signed JSON Web Token (RFC 7519). The token, the keys and the time go in;
 * the user, the scopes and the expiry come out. Pure; any thread. */
#ifndef WARREN_NODE_AUTH_TOKEN_H
#define WARREN_NODE_AUTH_TOKEN_H

#include "config/oauth2.h"
#include "node/access/auth/keys.h"

enum {
    TOKEN_SIZE_MAX = 60 << 10, /* In bytes. It leaves space for the rest of a login in a frame of 64 KiB. */
    TOKEN_USER_MAX = 255,      /* Bytes of the user's name, which must fit into the property user-id. */
    TOKEN_NBF_LEEWAY_S = 60,   /* How far the provider's clock may be ahead. */
};

/* The checks, in the order in which they are made. */
enum token_result {
    TOKEN_ACCEPTED,
    TOKEN_BAD_FORMAT,
    TOKEN_BAD_ALGORITHM,
    TOKEN_UNKNOWN_KEY, /* A newer key set may have the key. */
    TOKEN_BAD_SIGNATURE,
    TOKEN_BAD_SCOPES,
    TOKEN_BAD_USER,
    TOKEN_BAD_AUDIENCE,
    TOKEN_BAD_ISSUER,
    TOKEN_EXPIRED,
    TOKEN_NOT_YET_VALID,
};

/* The outcome of a check. Of a refused token, it has what was found up to the refusal, which proves nothing. */
struct token {
    enum token_result result;
    char reason[ERR_TEXT_SIZE]; /* Why it is refused. It never contains the token. */
    json_t *header, *claims;
    const char *key_id;    /* From the header, or the default key. */
    const char *user;      /* Borrowed from the claims. */
    struct buf grant;      /* See scopes.h. */
    json_t *ignored;       /* An object: the scopes that do not count, and why. */
    uint64_t valid_for_ms; /* UINT64_MAX: it does not expire. */
};

/* The keys from files, and those that the provider has published. */
struct token_keys {
    const struct key_set *configured, *published;
};

/* Fills `token`, which the caller closes whatever the result. `wall_ms` is the time since 1970. */
void token_check(struct token *token, struct slice text, const struct oauth2_settings *settings, struct token_keys keys,
                 uint64_t wall_ms);

/* Frees what token_check() has filled in. */
void token_close(struct token *token);

/* Returns the name of the check that failed, for the log, or "none". */
const char *token_failed_check(enum token_result result);

/* The first byte of the request (outside.h) to fetch the provider's keys again. The ID of the missing key follows. */
enum { TOKEN_REQUEST_KEYS = 'k' };

/* How the rules reach the node's keys, clocks and log. Any thread. */
struct token_verifier {
    void *self;
    /* Calls token_check(). Returns when the token expires by the sessions' clock, or 0 if it never does. */
    uint64_t (*check)(void *self, struct slice text, struct token *token);
    /* Logs that the client at `peer` was refused. */
    void (*log_refusal)(void *self, struct slice peer, enum token_result result, const char *reason);
    /* Logs the scopes of an accepted token that were ignored. */
    void (*log_scopes)(void *self, const struct token *token);
    bool fetches_keys; /* TOKEN_REQUEST_KEYS can help. */
};

#endif
