/* Equal bodies are stored once, and different ones are never confused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/client/output_spill.h"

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
        assert_memory_equal(output_hold_bytes(&holds[i]).data, body, SIZE);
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

struct fake_files {
    struct output_spill spill;
    uint8_t file[SIZE];
    unsigned writes, removals;
};

static void write_file(struct output_spill *spill, struct output_pool *pool, struct slice bytes)
{
    struct fake_files *files = (struct fake_files *)spill;
    (void)pool;
    memcpy(files->file, bytes.data, bytes.size);
    files->writes++;
}

static void remove_file(struct output_spill *spill, struct slice mapped)
{
    struct fake_files *files = (struct fake_files *)spill;
    assert_ptr_equal(mapped.data, files->file);
    files->removals++;
}

static bool is_cached(struct slice mapped)
{
    return mapped.size > 0;
}

static void evict(struct slice mapped)
{
    (void)mapped;
}

static void tick(struct output_pool *pool, unsigned count, uint64_t keep_bytes)
{
    while (count--) output_pool_spill(pool, OUTPUT_QUEUE, keep_bytes);
}

static void holds_follow_their_body_to_a_file(void **state)
{
    struct fake_files files = {{write_file, remove_file, is_cached, evict}};
    struct output_account account = {.pool = output_pool_create()};
    uint8_t body[SIZE] = {1, 2, 3};
    (void)state;
    account.pool->spill = &files.spill;
    struct output_hold rest = output_hold_create(&account, OUTPUT_QUEUE, slice_of(body, SIZE), NULL);
    struct output_hold first = output_hold_split(&rest, 1);
    tick(account.pool, 1, 0);
    tick(account.pool, 9, SIZE);
    assert_int_equal(files.writes, 0);
    tick(account.pool, 9, 0);
    output_pool_spilled(account.pool, NULL);
    assert_false(output_pool_can_spill(account.pool));
    assert_int_equal(account.pool->bytes[OUTPUT_QUEUE], SIZE);
    tick(account.pool, 9, 0);
    output_pool_spilled(account.pool, files.file);
    assert_int_equal(files.writes, 2);
    assert_ptr_equal(output_hold_bytes(&rest).data, files.file + 1);
    struct output_hold later = output_hold_create(&account, OUTPUT_QUEUE, slice_of(body, SIZE), NULL);
    assert_int_equal(account.pool->bytes[OUTPUT_QUEUE], 0);
    output_hold_release(&first);
    output_hold_release(&rest);
    assert_int_equal(files.removals, 0);
    output_hold_release(&later);
    assert_int_equal(files.removals, 1);
    output_pool_destroy(account.pool);
}

static void a_client_leaves_during_the_write(void **state)
{
    struct fake_files files = {{write_file, remove_file, is_cached, evict}};
    struct output_account account = {.pool = output_pool_create()};
    (void)state;
    account.pool->spill = &files.spill;
    struct output_hold hold = output_hold_create(&account, OUTPUT_QUEUE, slice_str("body"), NULL);
    tick(account.pool, 2, 0);
    output_hold_release(&hold);
    output_pool_spilled(account.pool, files.file);
    assert_int_equal(files.removals, 1);
    assert_int_equal(account.pool->held_bytes, 0);
    output_pool_destroy(account.pool);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(bodies_that_differ_in_the_middle),
                                       cmocka_unit_test(only_a_blob_of_about_the_same_size_is_kept),
                                       cmocka_unit_test(holds_follow_their_body_to_a_file),
                                       cmocka_unit_test(a_client_leaves_during_the_write)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
