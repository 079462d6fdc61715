// room: node_access_auth
/* A token as a client sends it, which nobody can have signed. The first line and the rest of the input are then taken as
 * the header and the claims of a token with a valid signature, so that the checks behind the signature run too. */
#include <openssl/hmac.h>

#include "base/split.h"
#include "node/access/auth/scopes.h"
#include "node/access/auth/token.h"

static const char secret[] = "0123456789abcdef";
static const char secret_jwk[] = "{\"kty\": \"oct\", \"k\": \"MDEyMzQ1Njc4OWFiY2RlZg\"}";
static const uint64_t wall_ms = 1800000000000;

static const struct oauth2_settings settings = {.resource_server_id = "warren",
                                                .additional_scopes_key = "roles realm_access.roles",
                                                .default_key = "main",
                                                .verify_aud = true,
                                                .require_exp = true,
                                                .username_claims = {{{"1", "email"}}, 1},
                                                .aliases = {{{"reader", "warren.read:*/* warren.tag:management"}}, 1}};

static bool is_accepted(struct slice text, const struct key_set *keys)
{
    struct token token;
    token_check(&token, text, &settings, (struct token_keys){keys, &(struct key_set){0}}, wall_ms);
    bool accepted = token.result == TOKEN_ACCEPTED;
    CHECK(accepted == !*token.reason);
    CHECK(!accepted || (token.valid_for_ms && *token.user && strlen(token.user) <= TOKEN_USER_MAX));
    CHECK(token.grant.size <= SCOPES_GRANT_BYTES_MAX + SCOPES_MAX);
    token_close(&token);
    return accepted;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct key_set keys = {0};
    struct slice rest = slice_of(data, size);
    struct buf text = {0};
    uint8_t mac[EVP_MAX_MD_SIZE];
    unsigned mac_size = 0;
    CHECK(!key_set_add_file(&keys, "main", slice_str(secret_jwk), NULL));
    CHECK(!is_accepted(rest, &keys));
    base64url_encode(&text, split_next(&rest, '\n'));
    buf_put_u8(&text, '.');
    base64url_encode(&text, rest);
    CHECK(HMAC(EVP_sha256(), secret, (int)strlen(secret), text.data, text.size, mac, &mac_size));
    buf_put_u8(&text, '.');
    base64url_encode(&text, slice_of(mac, mac_size));
    is_accepted(buf_slice(&text), &keys);
    text.data[text.size - 2] = text.data[text.size - 2] == 'A' ? 'B' : 'A';
    CHECK(!is_accepted(buf_slice(&text), &keys));
    buf_close(&text);
    key_set_close(&keys);
    return 0;
}
