/* The page's login: the authorization code flow (RFC 6749) with PKCE (RFC 7636).
 *
 * The node exchanges the code, so the client secret stays out of the browser. The browser keeps the state and the
 * verifier, so behind a load balancer any node can serve any step. */
#include <ctype.h>
#include <microhttpd.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "node/formats/json/json_amqp.h"
#include "node/http/api/oauth2.h"
#include "node/runtime/shard/identity_provider.h"
#include "router/json.h"

enum { RANDOM_BYTES = 32 };

/* Returns NULL if single sign-on is off. */
static struct identity_provider *provider_of(const struct request *r)
{
    struct identity_provider *p = node_settings(r->http->params.node)->identity_provider;
    return p && identity_provider_settings(p)->page_enabled ? p : NULL;
}

void api_auth_get(struct request *r, struct answer *a)
{
    struct identity_provider *p = provider_of(r);
    json_t *o = json_pack("{s:b, s:s, s:s, s:b, s:s, s:s}", "oauth_enabled", p != NULL, "oauth_client_id", "",
                          "oauth_provider_url", "", "enable_uaa", 0, "uaa_client_id", "", "uaa_location", "");
    if (p) {
        const struct oauth2_settings *s = identity_provider_settings(p);
        struct buf url = {0};
        json_put(o, "oauth_client_id", json_slice(slice_str(s->client_id)));
        json_put(o, "oauth_provider_url", json_slice(slice_str(*s->provider_url ? s->provider_url : s->issuer)));
        json_put(o, "oauth_disable_basic_auth",
                 json_boolean(s->page_hides_passwords || r->http->params.management->disable_basic_auth));
        if (identity_provider_endpoint(p, "end_session_endpoint", &url))
            json_put(o, "oauth_end_session_endpoint", json_slice(slice_str((const char *)url.data)));
        buf_close(&url);
    }
    answer_json(a, o);
}

/* Returns the provider and fills `url`. Otherwise it answers and returns NULL. */
static struct identity_provider *find_endpoint(struct request *r, const char *name, struct buf *url, struct answer *a)
{
    struct identity_provider *p = provider_of(r);
    if (p && identity_provider_endpoint(p, name, url)) return p;
    if (!p) answer_bad(a, "single sign-on is not enabled; see management.oauth_enabled");
    else
        answer_error(a, MHD_HTTP_SERVICE_UNAVAILABLE, "service_unavailable",
                     "the node has not been able to read the identity provider's discovery document; see its log");
    return NULL;
}

static void put_random(struct buf *out)
{
    uint8_t bytes[RANDOM_BYTES];
    CHECK(RAND_bytes(bytes, sizeof bytes) == 1);
    base64url_encode(out, slice_of(bytes, sizeof bytes));
}

static void put_challenge(struct buf *query, struct slice verifier)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    struct buf challenge = {0};
    CHECK(EVP_Digest(verifier.data, verifier.size, digest, NULL, EVP_sha256(), NULL));
    base64url_encode(&challenge, slice_of(digest, sizeof digest));
    form_put(query, "code_challenge", buf_slice(&challenge));
    form_put(query, "code_challenge_method", slice_str("S256"));
    buf_close(&challenge);
}

/* The node makes the verifier and its digest, because browsers offer SHA-256 only to pages on HTTPS. The provider checks
 * `redirect_uri` against those that are registered. */
void api_sign_on_start(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"redirect_uri", NULL};
    struct buf url = {0}, query = {0}, state = {0}, verifier = {0};
    if (!body_requires(r, needed, a)) return;
    struct identity_provider *p = find_endpoint(r, "authorization_endpoint", &url, a);
    if (!p) return;
    const struct oauth2_settings *s = identity_provider_settings(p);
    put_random(&state);
    put_random(&verifier);
    form_put(&query, "response_type", slice_str("code"));
    form_put(&query, "client_id", slice_str(s->client_id));
    form_put(&query, "redirect_uri", body_text(r, "redirect_uri", ""));
    form_put(&query, "scope", slice_str(s->page_scopes));
    form_put(&query, "state", buf_slice(&state));
    put_challenge(&query, buf_slice(&verifier));
    form_put_list(&query, &s->authorization_params);
    url.data[url.size - 1] = strchr((const char *)url.data, '?') ? '&' : '?';
    buf_put_slice(&url, buf_slice(&query));
    answer_json(a, json_pack("{s:o, s:o, s:o}", "url", json_slice(buf_slice(&url)), "state",
                             json_slice(buf_slice(&state)), "verifier", json_slice(buf_slice(&verifier))));
    buf_close(&url);
    buf_close(&query);
    buf_close(&state);
    buf_close(&verifier);
}

/* The caller cannot choose the grant type. With the node's secret, `client_credentials` would give it a token. */
static void put_token_request(struct buf *form, const struct request *r, const struct oauth2_settings *s)
{
    if (json_object_get(r->body, "refresh_token")) {
        form_put(form, "grant_type", slice_str("refresh_token"));
        form_put(form, "refresh_token", body_text(r, "refresh_token", ""));
    } else {
        form_put(form, "grant_type", slice_str("authorization_code"));
        form_put(form, "code", body_text(r, "code", ""));
        form_put(form, "code_verifier", body_text(r, "verifier", ""));
        form_put(form, "redirect_uri", body_text(r, "redirect_uri", ""));
    }
    form_put(form, "client_id", slice_str(s->client_id));
    if (*s->client_secret) form_put(form, "client_secret", slice_str(s->client_secret));
    form_put_list(form, &s->token_params);
    buf_put_u8(form, 0);
}

static void answer_tokens(struct answer *a, int status, json_t *reply, const struct err *err)
{
    struct slice error = json_text(reply, "error"), description = json_text(reply, "error_description");
    if (status == MHD_HTTP_OK && json_text(reply, "access_token").size) {
        answer_json(a,
                    json_pack("{s:O, s:O*, s:O*, s:O*}", "access_token", json_object_get(reply, "access_token"),
                              "refresh_token", json_object_get(reply, "refresh_token"), "id_token",
                              json_object_get(reply, "id_token"), "expires_in", json_object_get(reply, "expires_in")));
    } else if (error.size && status < MHD_HTTP_INTERNAL_SERVER_ERROR && status != MHD_HTTP_TOO_MANY_REQUESTS) {
        answer_bad(a, "the identity provider refused the login: %.*s (%.*s)", SLICE_ARG(error), SLICE_ARG(description));
    } else {
        struct err why;
        if (status) err_set(&why, ERR_IO, "the identity provider replied with HTTP status %d and no token", status);
        else err_set(&why, ERR_IO, "cannot reach the identity provider: %s", err->text);
        answer_error(a, MHD_HTTP_BAD_GATEWAY, "bad_gateway", why.text);
    }
}

/* Writes the Origin header that the browser would have sent to the provider, and a NUL. */
static void put_origin(struct buf *header, const struct request *r)
{
    const char *page = request_header(r, "Origin"), *host = request_header(r, "Host");
    if (!page || !strstr(page, "://")) page = json_string_value(json_object_get(r->body, "redirect_uri"));
    const char *separator = page ? strstr(page, "://") : NULL;
    if (separator) host = separator + strlen("://");
    buf_printf(header, "Origin: %s://", separator && strncmp(page, "http:", strlen("http:")) == 0 ? "http" : "https");
    for (; host && *host && (isalnum((unsigned char)*host) || strchr("-._:[]", *host)); host++)
        buf_put_u8(header, (uint8_t)*host);
    buf_put_u8(header, 0);
}

/* Entra ID demands an Origin header for a single-page registration, and refuses it for all others. Other providers may
 * refuse an origin that is not registered. So the first request is a guess, which Entra ID's error code corrects. */
static void redeem(struct request *r, struct identity_provider *p, const char *url, const char *form, struct answer *a)
{
    struct buf origin = {0};
    struct err err;
    json_t *reply;
    put_origin(&origin, r);
    const char *header = (const char *)origin.data;
    bool with_origin = !*identity_provider_settings(p)->client_secret &&
                       (strstr(url, "microsoftonline") || strstr(url, "/oauth2/v2.0/token"));
    int status = identity_provider_request(p, url, form, with_origin ? header : NULL, &reply, &err);
    const char *error = json_string_value(json_object_get(reply, "error_description"));
    if (error && strstr(error, with_origin ? "AADSTS9002326" : "AADSTS9002327")) {
        json_decref(reply);
        status = identity_provider_request(p, url, form, with_origin ? NULL : header, &reply, &err);
    }
    answer_tokens(a, status, reply, &err);
    json_decref(reply);
    buf_close(&origin);
}

void api_sign_on_token(struct request *r, struct answer *a)
{
    static const char *const needed[] = {"code", "verifier", "redirect_uri", NULL};
    struct buf url = {0}, form = {0};
    if (!json_object_get(r->body, "refresh_token") && !body_requires(r, needed, a)) return;
    struct identity_provider *p = find_endpoint(r, "token_endpoint", &url, a);
    if (!p) return;
    if (quota_acquire(&r->http->sign_ons, QUOTA_SIGN_ONS)) {
        put_token_request(&form, r, identity_provider_settings(p));
        redeem(r, p, (const char *)url.data, (const char *)form.data, a);
        quota_release(&r->http->sign_ons);
    } else {
        answer_error(a, MHD_HTTP_SERVICE_UNAVAILABLE, "service_unavailable", "too many logins at once; try again");
    }
    buf_close(&url);
    buf_close(&form);
}
