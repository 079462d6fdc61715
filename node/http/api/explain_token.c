/* Explains a token to an administrator, with the same check that a login makes. */
#include "base/split.h"
#include "node/access/auth/scopes.h"
#include "node/formats/json/json_amqp.h"
#include "node/http/api/oauth2.h"
#include "node/http/state/api_session.h"
#include "node/runtime/shard/identity_provider.h"

enum { MS_PER_S = 1000 };

static json_t *tags_json(struct slice grant)
{
    struct buf text = {0};
    json_t *tags = json_array();
    scopes_tags(grant, &text);
    for (struct slice rest = buf_slice(&text); rest.size;)
        json_array_append_new(tags, json_slice(split_next(&rest, ' ')));
    buf_close(&text);
    return tags;
}

static json_t *permissions_json(struct slice grant)
{
    static const char *const names[AUTH_PERMISSION_COUNT] = {"configure", "write", "read"};
    json_t *permissions = json_array();
    for (struct scope scope; scopes_next(&grant, &scope);)
        json_array_append_new(permissions,
                              json_pack("{s:s, s:o, s:o, s:o?}", "permission", names[scope.permission], "vhost",
                                        json_slice(scope.vhost), "name", json_slice(scope.name), "routing_key",
                                        scope.routing_key.data ? json_slice(scope.routing_key) : NULL));
    return permissions;
}

static json_t *token_json(const struct token *t, const struct oauth2_settings *s)
{
    bool expires = t->result == TOKEN_ACCEPTED && t->valid_for_ms != UINT64_MAX;
    json_t *prefix = s->scope_prefix ? json_string(s->scope_prefix) : json_sprintf("%s.", s->resource_server_id);
    json_t *o = json_pack("{s:s?, s:O?, s:O?, s:O?, s:s?, s:o?}", "key_id", t->key_id, "algorithm",
                          json_object_get(t->header, "alg"), "issuer", json_object_get(t->claims, "iss"), "audience",
                          json_object_get(t->claims, "aud"), "user", t->user, "scope_prefix", prefix);
    json_put(o, "expires_in", expires ? json_number(t->valid_for_ms / MS_PER_S) : json_null());
    json_put(o, "tags", tags_json(buf_slice(&t->grant)));
    json_put(o, "permissions", permissions_json(buf_slice(&t->grant)));
    json_put(o, "ignored_scopes", t->ignored ? json_incref(t->ignored) : json_object());
    return o;
}

static void put_decision(json_t *o, const struct token *t, bool accepted, const struct access_identity *identity)
{
    bool is_valid = t->result == TOKEN_ACCEPTED;
    const char *check = is_valid ? "user" : token_failed_check(t->result);
    const char *reason = is_valid ? "the token is valid, but the authorization backend refuses its user" : t->reason;
    json_put(o, "accepted", json_boolean(accepted));
    json_put(o, "failed_check", accepted ? json_null() : json_string(check));
    json_put(o, "reason", accepted ? json_null() : json_slice(slice_str(reason)));
    json_put(o, "scopes_apply", json_boolean(!accepted || identity->authz == AUTH_BACKEND_OAUTH2));
}

void api_explain_token(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"token", NULL};
    struct identity_provider *provider = node_settings(r->http->params.node)->identity_provider;
    struct credentials credentials = {.password = body_text(r, "token", ""), .bearer = true};
    struct access_identity identity = {0};
    struct token token;
    unsigned tags;
    if (!provider) {
        answer_bad(a, "OAuth 2 is not enabled on this node; see auth_backends and auth_oauth2.enabled");
        return;
    }
    if (!body_requires(r, needed, a)) return;
    /* The login comes first, because it fetches a key that the node does not know yet. */
    bool accepted = api_session_authenticate(r, &credentials, true, &identity, &tags);
    r->undecided = false; /* The explanation names a key that is missing. */
    identity_provider_check(provider, credentials.password, &token);
    json_t *o = token_json(&token, identity_provider_settings(provider));
    if (o) put_decision(o, &token, accepted && token.result == TOKEN_ACCEPTED, &identity);
    if (o) answer_json(a, o);
    else answer_bad(a, "auth_oauth2.default_key is not valid UTF-8");
    token_close(&token);
    access_identity_close(&identity);
}
