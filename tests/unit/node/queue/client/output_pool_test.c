/* Equal bodies are stored once, and different ones are never confused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/client/output_pool.h"

enum { SIZE = 4096, KINDS = 3 };

static void bodies_that_differ_in_the_middle(void **state)
{
    struct output_account account = {.pool = output_pool_create()};
    struct output_hold holds[2 * KINDS];
    uint8_t body[SIZE] = {0};
    (void)state;
    for (int i = 0; i < 2 * KINDS; i++) {
        body[SIZE / 2] = (uint8_t)(i % KINDS);
        holds[i] = output_hold_create(&account, OUTPUT_QUEUE, slice_of(body, SIZE), NULL);
        assert_memory_equal(holds[i].bytes.data, body, SIZE);
    }
    assert_int_equal(account.pool->bytes[OUTPUT_QUEUE], KINDS * SIZE);
    for (int i = 0; i < 2 * KINDS; i++) output_hold_release(&holds[i]);
    assert_int_equal(account.pool->bytes[OUTPUT_QUEUE], 0);
    output_pool_destroy(account.pool);
}

static void only_a_blob_of_about_the_same_size_is_kept(void **state)
{
    struct output_account account = {.pool = output_pool_create()};
    struct blob *blob = blob_copy((uint8_t[SIZE]){0}, SIZE);
    struct output_hold most = output_hold_create(&account, OUTPUT_READ, slice_of(blob->data + 1, SIZE - 1), blob);
    struct output_hold half = output_hold_create(&account, OUTPUT_READ, slice_of(blob->data, SIZE / 2), blob);
    struct output_hold first = output_hold_split(&most, 1);
    (void)state;
    assert_ptr_not_equal(output_hold_blob(&half), blob);
    output_pool_destroy(account.pool);
    output_hold_release(&most);
    output_hold_release(&half);
    assert_int_equal(atomic_load(&blob->references), 2);
    output_hold_release(&first);
    assert_int_equal(atomic_load(&blob->references), 1);
    assert_int_equal(account.bytes[OUTPUT_READ], 0);
    blob_unref(blob);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(bodies_that_differ_in_the_middle),
                                       cmocka_unit_test(only_a_blob_of_about_the_same_size_is_kept)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
