/* The keys auth_oauth2.* and management.oauth_*. The configuration keeps them as text, and they are read only if the
 * backend is in use. Pure; any thread. */
#ifndef WARREN_CONFIG_OAUTH2_H
#define WARREN_CONFIG_OAUTH2_H

#include "config/config.h"

struct oauth2_pair {
    const char *name, *value;
};

struct oauth2_list {
    struct oauth2_pair items[CONFIG_PAIRS_MAX];
    size_t count;
};

/* The texts borrow from the configuration. One that is not set is empty, unless its comment says otherwise. */
struct oauth2_settings {
    const char *long_values; /* See struct config_pair. */

    /* What makes a token valid, and what it means. */
    const char *resource_server_id;
    const char *scope_prefix; /* NULL: the resource server's ID and a dot. */
    const char *additional_scopes_key;
    const char *default_key;
    bool verify_aud, verify_iss, require_exp;
    struct oauth2_list algorithms;      /* The values; none: all that fit the key. */
    struct oauth2_list username_claims; /* The values, in the order of their numbers. */
    struct oauth2_list aliases;         /* An alias, and its scopes with spaces between them. */

    /* Where the signing keys come from. */
    struct oauth2_list signing_keys; /* A key ID and a file. */
    const char *issuer, *jwks_uri, *discovery_path;
    struct oauth2_list discovery_params;
    int64_t refresh_interval_s;
    struct config_tls tls;
    struct config_tls_rules tls_rules;

    /* The login of the management page. */
    bool page_enabled, page_hides_passwords;
    const char *client_id, *client_secret, *page_scopes, *provider_url, *metadata_url;
    const char *authorization_endpoint, *token_endpoint, *end_session_endpoint;
    struct oauth2_list authorization_params, token_params;
};

/* Fills `settings` from `c`, which must outlive it. Returns ERR_INVALID for an unknown or unsupported key, a wrong
 * value, or a missing key. */
int config_oauth2_read(const struct config *c, struct oauth2_settings *settings, struct err *err);

/* Returns true if keys and tokens may be fetched from this URL: it uses HTTPS, or HTTP to a loopback address. */
bool config_oauth2_url_is_safe(const char *url);

#endif
