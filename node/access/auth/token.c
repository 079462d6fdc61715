#include "node/access/auth/token.h"

#include <stdarg.h>

#include "base/split.h"
#include "node/access/auth/scopes.h"
#include "router/json.h"

enum { MS_PER_S = 1000, SHOWN_MAX = 80 /* Bytes of a token's value that a reason quotes. */ };

static const double lifetime_max_ms = 1e15; /* Far beyond any node's life, and within the range of its clock. */

static bool refuse(struct token *t, enum token_result result, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static bool refuse(struct token *t, enum token_result result, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(t->reason, sizeof t->reason, format, arguments);
    va_end(arguments);
    /* The reason quotes the token, and becomes one field of a log line. */
    for (char *at = t->reason; *at; at++)
        if (*at == '"' || *at == '\\' || (unsigned char)*at > '~') *at = '?';
    t->result = result;
    return false;
}

/* Returns "" if the member is not a string. */
static const char *string_of(const json_t *object, const char *name)
{
    const char *value = json_string_value(json_object_get(object, name));
    return value ? value : "";
}

/* Returns NULL unless the part is a JSON object in base64url. */
static json_t *decode_object(struct slice part)
{
    struct buf text = {0};
    json_t *value = base64url_decode(&text, part) ? json_of(buf_slice(&text), NULL) : NULL;
    buf_close(&text);
    if (json_is_object(value)) return value;
    json_decref(value);
    return NULL;
}

static bool parse(struct token *t, struct slice text, struct slice *signature)
{
    if (text.size > TOKEN_SIZE_MAX)
        return refuse(t, TOKEN_BAD_FORMAT, "the token has %zu bytes, and the limit is %d", text.size, TOKEN_SIZE_MAX);
    t->header = decode_object(split_next(&text, '.'));
    if (json_object_get(t->header, "enc")) return refuse(t, TOKEN_BAD_FORMAT, "encrypted tokens are not supported");
    if (t->header) t->claims = decode_object(split_next(&text, '.'));
    if (!t->claims || !text.data)
        return refuse(t, TOKEN_BAD_FORMAT, "the password is not a JSON Web Token; opaque tokens are not supported");
    /* RFC 7515, 4.1.11: these extensions change the meaning of the signature. */
    if (json_object_get(t->header, "crit"))
        return refuse(t, TOKEN_BAD_FORMAT, "the token has critical header parameters, which are not supported");
    *signature = text;
    return true;
}

static bool check_algorithm(struct token *t, const struct oauth2_settings *s, struct slice signature)
{
    const char *algorithm = string_of(t->header, "alg");
    bool is_allowed = !s->algorithms.count;
    if (!signature.size || !strcasecmp(algorithm, "none"))
        return refuse(t, TOKEN_BAD_ALGORITHM, "the token is not signed");
    if (!key_algorithm_is_supported(algorithm))
        return refuse(t, TOKEN_BAD_ALGORITHM, "the algorithm '%.*s' is not supported", SHOWN_MAX, algorithm);
    for (size_t i = 0; i < s->algorithms.count; i++) is_allowed |= !strcmp(s->algorithms.items[i].value, algorithm);
    return is_allowed || refuse(t, TOKEN_BAD_ALGORITHM, "the algorithm %s is not in auth_oauth2.algorithms", algorithm);
}

/* Keys and URLs in the header (jwk, jku, x5c, x5u) are never used: the sender would choose them. */
static bool check_signature(struct token *t, const struct oauth2_settings *s, struct token_keys keys, struct slice text,
                            struct slice signature)
{
    const char *algorithm = string_of(t->header, "alg"), *id = string_of(t->header, "kid");
    struct buf decoded = {0};
    bool is_encoded = base64url_decode(&decoded, signature);
    buf_close(&decoded);
    t->key_id = *id ? id : s->default_key;
    if (!is_encoded) return refuse(t, TOKEN_BAD_FORMAT, "the signature is not base64url");
    enum signature_result result = key_set_verify(keys.configured, t->key_id, algorithm, text);
    if (result == SIGNATURE_UNKNOWN_KEY) result = key_set_verify(keys.published, t->key_id, algorithm, text);
    if (result == SIGNATURE_UNKNOWN_KEY && !*id)
        return refuse(t, TOKEN_UNKNOWN_KEY, "the token names no key, and auth_oauth2.default_key names no known key");
    if (result == SIGNATURE_UNKNOWN_KEY)
        return refuse(t, TOKEN_UNKNOWN_KEY, "there is no signing key with the ID '%.*s'", SHOWN_MAX, id);
    if (result == SIGNATURE_WRONG_ALGORITHM)
        return refuse(t, TOKEN_BAD_ALGORITHM, "the key '%.*s' is not for the algorithm %s", SHOWN_MAX, t->key_id,
                      algorithm);
    return result == SIGNATURE_VALID ||
           refuse(t, TOKEN_BAD_SIGNATURE, "the signature was not made with the key '%.*s'", SHOWN_MAX, t->key_id);
}

static bool read_scopes(struct token *t, const struct oauth2_settings *s)
{
    t->ignored = json_object();
    return scopes_of_claims(s, t->claims, &t->grant, t->ignored) ||
           refuse(t, TOKEN_BAD_SCOPES, "the token has more than %d scopes, or they exceed %d bytes", SCOPES_MAX,
                  SCOPES_GRANT_BYTES_MAX);
}

static bool read_user(struct token *t, const struct oauth2_settings *s)
{
    const char *user = "";
    for (size_t i = 0; i < s->username_claims.count && !*user; i++)
        user = string_of(t->claims, s->username_claims.items[i].value);
    if (!*user) user = string_of(t->claims, "sub");
    if (!*user) user = string_of(t->claims, "client_id");
    if (strlen(user) > TOKEN_USER_MAX)
        return refuse(t, TOKEN_BAD_USER, "the user name is longer than %d bytes", TOKEN_USER_MAX);
    t->user = *user ? user : "unknown"; /* As in RabbitMQ. */
    return true;
}

static bool check_audience(struct token *t, const struct oauth2_settings *s)
{
    const json_t *audience = json_object_get(t->claims, "aud");
    const char *first = json_string_value(json_is_array(audience) ? json_array_get(audience, 0) : audience);
    if (!s->verify_aud || (first && !strcmp(first, s->resource_server_id))) return true;
    for (size_t i = 1; i < json_array_size(audience); i++) {
        const char *other = json_string_value(json_array_get(audience, i));
        if (other && !strcmp(other, s->resource_server_id)) return true;
    }
    if (!first) return refuse(t, TOKEN_BAD_AUDIENCE, "the token has no audience (aud)");
    return refuse(t, TOKEN_BAD_AUDIENCE, "the token is for '%.*s'%s, but auth_oauth2.resource_server_id is '%s'",
                  SHOWN_MAX, first, json_array_size(audience) > 1 ? " and others" : "", s->resource_server_id);
}

/* Discovery ignores final slashes, so a configuration that works may differ from the tokens in them. */
static struct slice without_final_slashes(const char *url)
{
    size_t size = strlen(url);
    while (size && url[size - 1] == '/') size--;
    return slice_of(url, size);
}

static bool check_issuer(struct token *t, const struct oauth2_settings *s)
{
    const char *issuer = string_of(t->claims, "iss");
    return !s->verify_iss || slice_equal(without_final_slashes(issuer), without_final_slashes(s->issuer)) ||
           refuse(t, TOKEN_BAD_ISSUER, "the token is from '%.*s', but auth_oauth2.issuer is '%s'", 2 * SHOWN_MAX,
                  issuer, s->issuer);
}

static bool check_times(struct token *t, const struct oauth2_settings *s, uint64_t wall_ms)
{
    const json_t *expiry = json_object_get(t->claims, "exp"), *not_before = json_object_get(t->claims, "nbf");
    double left_ms = json_number_value(expiry) * MS_PER_S - (double)wall_ms;
    double early_s = json_number_value(not_before) - (double)wall_ms / MS_PER_S;
    if (!expiry && s->require_exp) return refuse(t, TOKEN_EXPIRED, "the token has no expiry (exp)");
    if (expiry && !json_is_number(expiry)) return refuse(t, TOKEN_EXPIRED, "the expiry (exp) is not a number");
    if (expiry && left_ms < 1) return refuse(t, TOKEN_EXPIRED, "the token expired %.0f s ago", -left_ms / MS_PER_S);
    if (not_before && !json_is_number(not_before))
        return refuse(t, TOKEN_NOT_YET_VALID, "the start of the validity (nbf) is not a number");
    if (early_s > TOKEN_NBF_LEEWAY_S)
        return refuse(t, TOKEN_NOT_YET_VALID, "the token becomes valid in %.0f s; check the clocks", early_s);
    t->valid_for_ms = expiry && left_ms < lifetime_max_ms ? (uint64_t)left_ms : UINT64_MAX;
    return true;
}

void token_check(struct token *t, struct slice text, const struct oauth2_settings *s, struct token_keys keys,
                 uint64_t wall_ms)
{
    struct slice signature = {0};
    *t = (struct token){.result = TOKEN_BAD_FORMAT};
    bool is_signed =
        parse(t, text, &signature) && check_algorithm(t, s, signature) && check_signature(t, s, keys, text, signature);
    if (is_signed && read_scopes(t, s) && read_user(t, s) && check_audience(t, s) && check_issuer(t, s) &&
        check_times(t, s, wall_ms))
        t->result = TOKEN_ACCEPTED;
}

void token_close(struct token *t)
{
    json_decref(t->header);
    json_decref(t->claims);
    json_decref(t->ignored);
    buf_close(&t->grant);
}

const char *token_failed_check(enum token_result result)
{
    static const char *const names[] = {
        [TOKEN_ACCEPTED] = "none",   [TOKEN_BAD_FORMAT] = "format",       [TOKEN_BAD_ALGORITHM] = "algorithm",
        [TOKEN_UNKNOWN_KEY] = "key", [TOKEN_BAD_SIGNATURE] = "signature", [TOKEN_BAD_SCOPES] = "scopes",
        [TOKEN_BAD_USER] = "user",   [TOKEN_BAD_AUDIENCE] = "audience",   [TOKEN_BAD_ISSUER] = "issuer",
        [TOKEN_EXPIRED] = "expiry",  [TOKEN_NOT_YET_VALID] = "not_before"};
    return names[result];
}
