#include "config/oauth2.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdlib.h>

#include "base/split.h"
#include "config/config_internal.h"

enum { REFRESH_INTERVAL_S = 300, REFRESH_INTERVAL_MAX_S = 86400, DEPTH = 10, DEPTH_MAX = 100 };

enum form {
    FORM_TEXT,    /* const char * */
    FORM_URL,     /* const char * */
    FORM_COPY,    /* char[CONFIG_TEXT_MAX] */
    FORM_BOOLEAN, /* bool */
    FORM_LIST,    /* struct oauth2_list, named by the rest of the key */
    FORM_IGNORED,
};

#define AT(field) offsetof(struct oauth2_settings, field)

static const struct setting {
    const char *name;
    enum form form;
    size_t offset;
    const char *choices; /* With commas between them. NULL: any value. */
} known[] = {
    {"auth_oauth2.resource_server_id", FORM_TEXT, AT(resource_server_id)},
    {"auth_oauth2.scope_prefix", FORM_TEXT, AT(scope_prefix)},
    {"auth_oauth2.scope_pattern_syntax", FORM_IGNORED, 0, "wildcard"},
    {"auth_oauth2.additional_scopes_key", FORM_TEXT, AT(additional_scopes_key)},
    {"auth_oauth2.extra_scopes_source", FORM_TEXT, AT(additional_scopes_key)}, /* Its name in advanced.config. */
    {"auth_oauth2.scope_aliases.", FORM_LIST, AT(aliases)},
    {"auth_oauth2.preferred_username_claims.", FORM_LIST, AT(username_claims)},
    {"auth_oauth2.verify_aud", FORM_BOOLEAN, AT(verify_aud)},
    {"auth_oauth2.verify_iss", FORM_BOOLEAN, AT(verify_iss)},
    {"auth_oauth2.require_exp", FORM_BOOLEAN, AT(require_exp)},
    {"auth_oauth2.algorithms.", FORM_LIST, AT(algorithms),
     "RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384, ES512, HS256, HS384, HS512"},
    {"auth_oauth2.default_key", FORM_TEXT, AT(default_key)},
    {"auth_oauth2.signing_keys.", FORM_LIST, AT(signing_keys)},
    {"auth_oauth2.issuer", FORM_URL, AT(issuer)},
    {"auth_oauth2.jwks_uri", FORM_URL, AT(jwks_uri)},
    {"auth_oauth2.discovery_endpoint_path", FORM_TEXT, AT(discovery_path)},
    {"auth_oauth2.discovery_endpoint_params.", FORM_LIST, AT(discovery_params)},
    {"auth_oauth2.authorization_endpoint", FORM_URL, AT(authorization_endpoint)},
    {"auth_oauth2.token_endpoint", FORM_URL, AT(token_endpoint)},
    {"auth_oauth2.end_session_endpoint", FORM_URL, AT(end_session_endpoint)},
    {"auth_oauth2.https.cacertfile", FORM_COPY, AT(tls.cacertfile)},
    {"auth_oauth2.https.verify", FORM_COPY, AT(tls_rules.verify), "verify_peer, verify_none"},
    {"auth_oauth2.https.peer_verification", FORM_COPY, AT(tls_rules.verify), "verify_peer, verify_none"},
    {"auth_oauth2.https.crl_check", FORM_COPY, AT(tls_rules.crl_check), "true, false, peer, best_effort"},
    {"auth_oauth2.https.crlfile", FORM_COPY, AT(tls_rules.crlfile)},
    {"auth_oauth2.https.hostname_verification", FORM_IGNORED, 0, "wildcard, none"}, /* Wildcards always match. */
    {"auth_oauth2.https.fail_if_no_peer_cert", FORM_IGNORED},                       /* A server always has one. */
    {"management.oauth_enabled", FORM_BOOLEAN, AT(page_enabled)},
    {"management.oauth_disable_basic_auth", FORM_BOOLEAN, AT(page_hides_passwords)},
    {"management.oauth_client_id", FORM_TEXT, AT(client_id)},
    {"management.oauth_client_secret", FORM_TEXT, AT(client_secret)},
    {"management.oauth_scopes", FORM_TEXT, AT(page_scopes)},
    {"management.oauth_provider_url", FORM_URL, AT(provider_url)},
    {"management.oauth_metadata_url", FORM_URL, AT(metadata_url)},
    {"management.oauth_response_type", FORM_IGNORED, 0, "code"},
    {"management.oauth_initiated_logon_type", FORM_IGNORED, 0, "sp_initiated"},
    {"management.oauth_authorization_endpoint_params.", FORM_LIST, AT(authorization_params)},
    {"management.oauth_token_endpoint_params.", FORM_LIST, AT(token_params)},
};

static const char only_one[] = "only one resource server and one provider are supported; use "
                               "auth_oauth2.resource_server_id and auth_oauth2.issuer";

static const struct {
    const char *name, *value, *reason; /* Two patterns, and why a key that matches both is refused. */
} unsupported[] = {
    {"auth_oauth2.resource_servers.*", "*", only_one},
    {"auth_oauth2.*oauth_provider*", "*", only_one},
    {"management.oauth_resource_servers.*", "*", only_one},
    {"auth_oauth2.resource_server_type", "?*", "rich authorization requests are not supported; use scopes"},
    {"auth_oauth2.scope_pattern_syntax", "regex*", "regular expressions in scopes are not supported; use wildcards"},
    {"auth_oauth2.*introspection*", "*", "opaque tokens are not supported; let the provider issue signed JWTs"},
    {"auth_oauth2.opaque_*", "*", "opaque tokens are not supported; let the provider issue signed JWTs"},
    {"management.oauth_initiated_logon_type", "idp_initiated",
     "logins that the provider initiates are not supported; use sp_initiated"},
};

static bool is_loopback_host(struct slice host)
{
    char text[INET_ADDRSTRLEN];
    struct in_addr address;
    if (slice_is(host, "localhost") || slice_is(host, "[::1]")) return true;
    if (host.size >= sizeof text) return false;
    snprintf(text, sizeof text, "%.*s", (int)host.size, (const char *)host.data);
    return inet_pton(AF_INET, text, &address) == 1 && ntohl(address.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

bool config_oauth2_url_is_safe(const char *url)
{
    struct slice rest = slice_str(url);
    for (size_t i = 0; i < rest.size; i++)
        if (rest.data[i] <= ' ') return false;
    if (split_prefix(&rest, "https://")) return rest.size > 0;
    if (!split_prefix(&rest, "http://")) return false;
    const char *authority = (const char *)rest.data;
    size_t size = strcspn(authority, "/?#"), host_size = size;
    while (host_size && strchr("0123456789", authority[host_size - 1])) host_size--;
    bool has_port = host_size && authority[host_size - 1] == ':';
    return is_loopback_host(slice_of(authority, has_port ? host_size - 1 : size));
}

static int refuse(const struct config_pair *pair, const char *reason, struct err *err)
{
    return (int)err_set(err, ERR_INVALID, "%s: %s", pair->name, reason);
}

static bool is_choice(const char *choices, const char *value)
{
    for (struct slice rest = slice_str(choices); rest.size;)
        if (slice_is(split_trim(split_next(&rest, ',')), value)) return true;
    return false;
}

static int store(struct oauth2_settings *s, const struct setting *setting, const char *rest,
                 const struct config_pair *pair, struct err *err)
{
    void *place = (char *)s + setting->offset;
    const char *value = pair->long_value ? s->long_values + pair->long_value : pair->value;
    if (setting->choices && !is_choice(setting->choices, value))
        return (int)err_set(err, ERR_INVALID, "%s = %s: expected %s", pair->name, value, setting->choices);
    if (setting->form == FORM_URL && *value && !config_oauth2_url_is_safe(value))
        return refuse(pair, "expected a URL that begins with https://, or with http:// for a loopback address", err);
    if (setting->form == FORM_TEXT || setting->form == FORM_URL) {
        *(const char **)place = value;
    } else if (setting->form == FORM_COPY) {
        if (strlen(value) >= CONFIG_TEXT_MAX) return refuse(pair, "the value is too long", err);
        memcpy(place, value, strlen(value) + 1);
    } else if (setting->form == FORM_BOOLEAN) {
        if (!split_has_word(slice_str("true,false"), value)) return refuse(pair, "expected true or false", err);
        *(bool *)place = strcasecmp(value, "true") == 0;
    } else if (setting->form == FORM_LIST) {
        struct oauth2_list *list = place;
        list->items[list->count++] = (struct oauth2_pair){rest, value};
    }
    return 0;
}

static int read_number(const struct config_pair *pair, int64_t low, int64_t high, int64_t *number, struct err *err)
{
    if (!config_parse_integer(pair->value, number) && *number >= low && *number <= high) return 0;
    return (int)err_set(err, ERR_INVALID, "%s = %s: expected a number from %lld to %lld", pair->name, pair->value,
                        (long long)low, (long long)high);
}

static int read_pair(struct oauth2_settings *s, const struct config_pair *pair, struct err *err)
{
    char name[CONFIG_TEXT_MAX];
    struct slice nested = slice_str(pair->name);
    /* advanced.config has some settings in a list called key_config. */
    if (!split_prefix(&nested, "auth_oauth2.key_config.")) snprintf(name, sizeof name, "%s", pair->name);
    else if (!fnmatch("*verif*", pair->name, 0) ||
             split_has_word(slice_str("cacertfile,depth,crl_check,fail_if_no_peer_cert"), (const char *)nested.data))
        snprintf(name, sizeof name, "auth_oauth2.https.%.200s", (const char *)nested.data);
    else snprintf(name, sizeof name, "auth_oauth2.%.240s", (const char *)nested.data);

    for (size_t i = 0; i < sizeof unsupported / sizeof unsupported[0]; i++)
        if (!fnmatch(unsupported[i].name, name, 0) && !fnmatch(unsupported[i].value, pair->value, 0))
            return refuse(pair, unsupported[i].reason, err);
    if (!strcmp(name, "auth_oauth2.https.depth")) return read_number(pair, 0, DEPTH_MAX, &s->tls_rules.depth, err);
    if (!strcmp(name, "auth_oauth2.jwks_refresh_interval"))
        return read_number(pair, 1, REFRESH_INTERVAL_MAX_S, &s->refresh_interval_s, err);
    if (!strcmp(name, "auth_oauth2.jwks_url")) {
        if (*s->jwks_uri) return 0; /* The newer name takes precedence. */
        snprintf(name, sizeof name, "auth_oauth2.jwks_uri");
    }
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        struct slice rest = slice_str(name);
        if (split_prefix(&rest, known[i].name) && (rest.size > 0) == (known[i].form == FORM_LIST))
            return store(s, &known[i], pair->name + strlen(pair->name) - rest.size, pair, err);
    }
    return refuse(pair, "unknown key; docs/operate/authentication.md lists the keys", err);
}

/* Returns the value of the item that is named `stem` and `suffix`, or NULL. */
static const char *find_half(const struct oauth2_list *list, struct slice stem, const char *suffix)
{
    for (size_t i = 0; i < list->count; i++) {
        const char *name = list->items[i].name;
        if (!strncmp(name, (const char *)stem.data, stem.size) && !strcmp(name + stem.size, suffix))
            return list->items[i].value;
    }
    return NULL;
}

/* An alias that cannot be part of a key is given as N.alias and N.scope. */
static int join_aliases(struct oauth2_list *aliases, struct err *err)
{
    const struct oauth2_list given = *aliases;
    aliases->count = 0;
    for (size_t i = 0; i < given.count; i++) {
        struct oauth2_pair pair = given.items[i];
        struct slice half = slice_str(pair.name), number = split_next(&half, '.');
        if (slice_is(half, "alias") || slice_is(half, "scope")) {
            pair = (struct oauth2_pair){find_half(&given, number, ".alias"), find_half(&given, number, ".scope")};
            if (!pair.name || !pair.value)
                return (int)err_set(err, ERR_INVALID, "auth_oauth2.scope_aliases.%.*s needs both .alias and .scope",
                                    (int)number.size, (const char *)number.data);
        }
        if (!slice_is(half, "scope")) aliases->items[aliases->count++] = pair;
    }
    return 0;
}

static int by_number(const void *a, const void *b)
{
    return strverscmp(((const struct oauth2_pair *)a)->name, ((const struct oauth2_pair *)b)->name);
}

/* Returns what is missing, or NULL. */
static const char *incomplete(const struct oauth2_settings *s)
{
    bool knows_endpoints =
        *s->issuer || *s->provider_url || *s->metadata_url || (*s->authorization_endpoint && *s->token_endpoint);
    if (!*s->resource_server_id) return "auth_backends: oauth2 requires auth_oauth2.resource_server_id";
    if (!*s->issuer && !*s->jwks_uri && !s->signing_keys.count)
        return "auth_backends: oauth2 requires auth_oauth2.issuer, auth_oauth2.jwks_uri or auth_oauth2.signing_keys.ID";
    if (s->verify_iss && !*s->issuer) return "auth_oauth2.verify_iss requires auth_oauth2.issuer";
    if (*s->tls_rules.crl_check && strcmp(s->tls_rules.crl_check, "false") != 0 &&
        strcmp(s->tls_rules.crl_check, "best_effort") != 0 && !*s->tls_rules.crlfile)
        return "auth_oauth2.https.crl_check requires auth_oauth2.https.crlfile";
    if (s->page_enabled && !*s->client_id) return "management.oauth_enabled requires management.oauth_client_id";
    if (s->page_enabled && !knows_endpoints)
        return "management.oauth_enabled requires auth_oauth2.issuer or management.oauth_provider_url";
    return NULL;
}

static void set_defaults(struct oauth2_settings *s)
{
    memset(s, 0, sizeof *s);
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++)
        if (known[i].form == FORM_TEXT || known[i].form == FORM_URL)
            *(const char **)(void *)((char *)s + known[i].offset) = "";
    s->scope_prefix = NULL;
    s->default_key = "default";
    s->discovery_path = ".well-known/openid-configuration";
    s->page_scopes = "openid profile";
    s->verify_aud = s->require_exp = s->page_hides_passwords = true;
    s->refresh_interval_s = REFRESH_INTERVAL_S;
    s->tls_rules.depth = DEPTH;
    snprintf(s->tls_rules.verify, sizeof s->tls_rules.verify, "verify_peer");
}

static int read_pairs(struct oauth2_settings *s, const struct config_pair *pairs, struct err *err)
{
    int code = 0;
    for (size_t i = 0; !code && i < CONFIG_PAIRS_MAX && *pairs[i].name; i++) code = read_pair(s, &pairs[i], err);
    return code;
}

static bool is_given(const struct config_pair *pairs, const char *name)
{
    for (size_t i = 0; i < CONFIG_PAIRS_MAX && *pairs[i].name; i++)
        if (!strcmp(pairs[i].name, name)) return true;
    return false;
}

int config_oauth2_read(const struct config *c, struct oauth2_settings *s, struct err *err)
{
    set_defaults(s);
    s->long_values = c->oauth2.long_values;
    int code = read_pairs(s, c->oauth2.keys, err);
    if (!code) code = read_pairs(s, c->oauth2.page_keys, err);
    if (!code) code = join_aliases(&s->aliases, err);
    if (code) return code;
    if (!is_given(c->oauth2.keys, "auth_oauth2.verify_iss")) s->verify_iss = *s->issuer != 0;
    qsort(s->username_claims.items, s->username_claims.count, sizeof(struct oauth2_pair), by_number);
    const char *missing = incomplete(s);
    return missing ? (int)err_set(err, ERR_INVALID, "%s", missing) : 0;
}
