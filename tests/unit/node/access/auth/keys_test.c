/* Signatures of every size. Sanitizers do not see into cjose, so each of its blocks ends at a page that cannot be read. */
#include "node/access/auth/keys.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cjose/util.h>
#include <cmocka.h>
#include <openssl/hmac.h>

enum { ALIGNMENT = 16 };
static const char secret[] = "0123456789abcdef";
static const char secret_jwk[] = "{\"kty\": \"oct\", \"k\": \"MDEyMzQ1Njc4OWFiY2RlZg\"}";

/* The size of a block is stored before it. Blocks are never freed. */
static void *allocate_guarded(size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE), aligned = (size + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    size_t usable = (aligned + sizeof size + page - 1) / page * page;
    uint8_t *pages = mmap(NULL, usable + page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    assert_ptr_not_equal(pages, MAP_FAILED);
    assert_int_equal(mprotect(pages + usable, page, PROT_NONE), 0);
    uint8_t *block = pages + usable - aligned;
    memcpy(block - sizeof size, &size, sizeof size);
    return block;
}

static void *reallocate_guarded(void *old, size_t size)
{
    size_t old_size = 0;
    void *block = allocate_guarded(size);
    if (!old) return block;
    memcpy(&old_size, (uint8_t *)old - sizeof old_size, sizeof old_size);
    return memcpy(block, old, old_size < size ? old_size : size);
}

static void keep(void *block)
{
    (void)block;
}

/* Signs a token, and cuts or extends its signature to every size. */
static void check_sizes(const struct key_set *keys, const char *algorithm, const EVP_MD *digest)
{
    char header[sizeof "{\"alg\": \"HS256\"}"];
    uint8_t mac[EVP_MAX_MD_SIZE + 1] = {0};
    unsigned mac_size = 0;
    struct buf text = {0};
    snprintf(header, sizeof header, "{\"alg\": \"%s\"}", algorithm);
    base64url_encode(&text, slice_str(header));
    buf_put_slice(&text, slice_str(".e30"));
    assert_non_null(HMAC(digest, secret, (int)strlen(secret), text.data, text.size, mac, &mac_size));
    buf_put_u8(&text, '.');
    size_t unsigned_size = text.size;
    for (size_t size = 0; size <= sizeof mac; size++) {
        text.size = unsigned_size;
        base64url_encode(&text, slice_of(mac, size));
        assert_int_equal(key_set_verify(keys, "main", algorithm, buf_slice(&text)),
                         size == mac_size ? SIGNATURE_VALID : SIGNATURE_INVALID);
    }
    buf_close(&text);
}

static void an_hmac_of_the_wrong_size_is_invalid(void **state)
{
    (void)state;
    struct key_set keys = {0};
    assert_int_equal(key_set_add_file(&keys, "main", slice_str(secret_jwk), NULL), 0);
    check_sizes(&keys, "HS256", EVP_sha256());
    check_sizes(&keys, "HS384", EVP_sha384());
    check_sizes(&keys, "HS512", EVP_sha512());
    key_set_close(&keys);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_hmac_of_the_wrong_size_is_invalid)};
    cjose_set_alloc_funcs(allocate_guarded, reallocate_guarded, keep);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
