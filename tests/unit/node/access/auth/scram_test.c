#include "node/access/auth/scram_exchange.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/formats/json/base64.h"

#define S(text) slice_str(text)
#define ZEROS "000000000000000000000000000000000000000000000000"

static json_t *user_with(const char *password, const char *salt_base64)
{
    struct buf salt = {0};
    assert_true(base64_decode(&salt, S(salt_base64)));
    json_t *user = json_pack("{s:s, s:s}", "password_hash", "AAAA", "hashing_algorithm", "sha256");
    json_t *credentials = scram_derive(S(password), buf_slice(&salt));
    scram_attach(user, credentials);
    json_decref(credentials);
    buf_close(&salt);
    return user;
}

static void the_example_of_rfc_7677_works(void **state)
{
    (void)state;
#define NONCE "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    struct slice transcript =
        S("n=user,r=rOprNGfwEbeRWgbNEkqO,r=" NONCE ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,c=biws,r=" NONCE);
    json_t *user = user_with("pencil", "W22ZaJ0SNY7soEsUEjb6gQ==");
    struct scram_verifier verifier;
    struct buf proof = {0}, signature = {0};
    assert_true(scram_read(user, SCRAM_SHA_256, &verifier));
    assert_true(base64_decode(&proof, S("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")));
    assert_true(base64_decode(&signature, S("6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")));
    assert_true(scram_proof_fits(&verifier, &(struct scram_proof){SCRAM_SHA_256, transcript, buf_slice(&proof)}));
    struct scram_bytes own = scram_sign(&verifier, transcript);
    assert_true(slice_equal(slice_of(own.data, own.size), buf_slice(&signature)));
    proof.data[0] ^= 1;
    assert_false(scram_proof_fits(&verifier, &(struct scram_proof){SCRAM_SHA_256, transcript, buf_slice(&proof)}));
    buf_close(&proof);
    buf_close(&signature);
    json_decref(user);
}

static void another_hash_voids_the_credentials(void **state)
{
    (void)state;
    json_t *user = user_with("pencil", "c2FsdA=="), *again = json_deep_copy(user);
    struct scram_verifier verifier;
    json_object_del(again, SCRAM_MEMBER);
    assert_true(scram_keep(again, user));
    assert_true(scram_read(again, SCRAM_SHA_512, &verifier));
    json_object_set_new(again, "password_hash", json_string("BBBB"));
    assert_false(scram_read(again, SCRAM_SHA_512, &verifier));
    assert_false(scram_keep(again, user));
    json_object_set_new(user, "hashing_algorithm", json_string("md5"));
    assert_false(scram_read(user, SCRAM_SHA_512, &verifier));
    assert_false(scram_read(NULL, SCRAM_SHA_512, &verifier));
    json_decref(user);
    json_decref(again);
}

static void malformed_first_messages_are_refused(void **state)
{
    (void)state;
    static const char *const messages[] = {"",           "n",           "n,,n=a",          "n,,n=,r=x",
                                           "n,,n=a=,r=x", "n,,n=a,r=x y", "n,,m=x,n=a,r=x", "n,a=b,n=a,r=x",
                                           "p=tls-unique,,n=a,r=x"};
    struct scram_exchange x = {0};
    for (size_t i = 0; i < sizeof messages / sizeof *messages; i++)
        assert_false(scram_exchange_read_first(&x, S(messages[i])));
    assert_true(scram_exchange_read_first(&x, S("y,a=a=2C=3D,n=a=2C=3D,r=x,tokenauth=false")));
    assert_true(slice_is(buf_slice(&x.user), "a,="));
    scram_exchange_close(&x);
}

static void the_final_message_must_belong_to_the_exchange(void **state)
{
    (void)state;
    static const uint8_t random[SCRAM_RANDOM_SIZE];
    static const char *const wrong[] = {"c=biws,r=x,p=AAAA", "c=eSws,r=x" ZEROS ",p=AAAA", "c=biws,r=yx" ZEROS ",p=AAAA",
                                        "c=biws,r=x" ZEROS, "c=biws,r=x" ZEROS ",p=A"};
    struct scram_exchange x = {0};
    struct scram_verifier verifier;
    struct scram_proof proof;
    struct buf challenge = {0};
    assert_true(scram_exchange_read_first(&x, S("n,,n=a,r=x")));
    scram_invent(S("secret"), S("a"), SCRAM_SHA_256, &verifier);
    scram_exchange_challenge(&x, &verifier, random, &challenge);
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
        assert_false(scram_exchange_read_final(&x, S(wrong[i]), &proof));
    assert_true(scram_exchange_read_final(&x, S("c=biws,r=x" ZEROS ",e=1,p=AAAA"), &proof));
    assert_true(scram_exchange_read_final(&x, S("c=biws,r=xx" ZEROS ",p=AAAA"), &proof)); /* old librdkafka */
    buf_close(&challenge);
    scram_exchange_close(&x);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_example_of_rfc_7677_works),
        cmocka_unit_test(another_hash_voids_the_credentials),
        cmocka_unit_test(malformed_first_messages_are_refused),
        cmocka_unit_test(the_final_message_must_belong_to_the_exchange),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
