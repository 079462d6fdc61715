// room: node_access_auth
/* A provider's key set, or a key file. Whatever keys it yields, they do not verify a signature that nobody has made. */
#include "node/access/auth/keys.h"
#include "router/json.h"

static void verify_forgery(const struct key_set *keys, const char *algorithm)
{
    struct buf header = {0}, token = {0};
    buf_printf(&header, "{\"alg\":\"%s\"}", algorithm);
    base64url_encode(&token, buf_slice(&header));
    buf_printf(&token, ".e30.Zm9yZ2Vk");
    CHECK(key_set_verify(keys, "a", algorithm, buf_slice(&token)) != SIGNATURE_VALID);
    buf_close(&header);
    buf_close(&token);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const algorithms[] = {"RS256", "PS384", "ES256", "ES512", "HS256", "none"};
    struct key_set keys = {0};
    struct err err;
    json_t *jwks = size ? json_of(slice_of(data, size), NULL) : NULL;
    CHECK((key_set_add_published(&keys, jwks, &err) == 0) == (keys.count > 0));
    CHECK(key_set_verify(&keys, "a", "HS256", slice_str("e30.e30.e30")) <= SIGNATURE_WRONG_ALGORITHM);
    key_set_add_file(&keys, "a", slice_of(data, size), &err);
    for (size_t i = 0; i < sizeof algorithms / sizeof algorithms[0]; i++) verify_forgery(&keys, algorithms[i]);
    json_decref(jwks);
    key_set_close(&keys);
    return 0;
}
