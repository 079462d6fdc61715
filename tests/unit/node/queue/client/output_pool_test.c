/* Equal bodies are stored once, and different ones are never confused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/client/output_spill.h"

enum { SIZE = 4096, KINDS = 3 };

static void assert_bytes(const struct output_hold *hold, const uint8_t *expected)
{
    struct output_view view;
    assert_true(output_view_open(&view, hold, 0, hold->size));
    assert_memory_equal(view.bytes.data, expected, hold->size);
    output_view_close(&view);
}

static void bodies_that_differ_in_the_middle(void **state)
{
    struct output_account account = {.pool = output_pool_create()};
    struct output_hold holds[2 * KINDS];
    uint8_t body[SIZE] = {0};
    (void)state;
    for (int i = 0; i < 2 * KINDS; i++) {
        body[SIZE / 2] = (uint8_t)(i % KINDS);
        holds[i] = output_hold_create(&account, slice_of(body, SIZE), NULL);
        assert_bytes(&holds[i], body);
    }
    assert_int_equal(account.pool->bytes, KINDS * SIZE);
    for (int i = 0; i < 2 * KINDS; i++) output_hold_release(&holds[i]);
    assert_int_equal(account.pool->bytes, 0);
    output_pool_destroy(account.pool);
}

static void only_a_blob_of_about_the_same_size_is_kept(void **state)
{
    struct output_account account = {.pool = output_pool_create()};
    struct blob *blob = blob_copy((uint8_t[SIZE]){0}, SIZE);
    struct output_hold most = output_hold_create(&account, slice_of(blob->data + 1, SIZE - 1), blob);
    struct output_hold half = output_hold_create(&account, slice_of(blob->data, SIZE / 2), blob);
    struct output_hold first = output_hold_split(&most, 1);
    (void)state;
    assert_ptr_not_equal(output_hold_blob(&half), blob);
    output_pool_destroy(account.pool);
    output_hold_release(&most);
    output_hold_release(&half);
    assert_int_equal(atomic_load(&blob->references), 2);
    output_hold_release(&first);
    assert_int_equal(atomic_load(&blob->references), 1);
    assert_int_equal(account.bytes, 0);
    blob_unref(blob);
}

struct output_file {
    struct output_spill spill;
    uint8_t bytes[SIZE];
    unsigned writes, removals;
    bool is_damaged;
};

static bool write_file(struct output_spill *spill, struct output_pool *pool, struct slice bytes, uint64_t key)
{
    struct output_file *file = (struct output_file *)spill;
    (void)pool, (void)key;
    memcpy(file->bytes, bytes.data, bytes.size);
    file->writes++;
    return true;
}

static const uint8_t *read_file(const struct output_file *file, size_t offset, size_t size, uint8_t **buffer)
{
    (void)size, (void)buffer;
    return file->is_damaged ? NULL : file->bytes + offset;
}

static void release_file(struct output_file *file)
{
    file->removals++;
}

static void tick(struct output_pool *pool, unsigned count, uint64_t keep_bytes)
{
    while (count--) output_pool_spill(pool, keep_bytes);
}

static void holds_follow_their_body_to_a_file(void **state)
{
    struct output_file files = {{write_file, read_file, release_file}};
    struct output_account account = {.pool = output_pool_create()};
    uint8_t body[SIZE] = {1, 2, 3};
    (void)state;
    account.pool->spill = &files.spill;
    struct output_hold rest = output_hold_create(&account, slice_of(body, SIZE), NULL);
    struct output_hold first = output_hold_split(&rest, 1);
    tick(account.pool, 1, 0);
    tick(account.pool, 9, SIZE);
    assert_int_equal(files.writes, 0);
    tick(account.pool, 9, 0);
    output_pool_spilled(account.pool, NULL);
    assert_false(output_pool_can_spill(account.pool));
    assert_int_equal(account.pool->bytes, SIZE);
    tick(account.pool, 9, 0);
    output_pool_spilled(account.pool, &files);
    assert_int_equal(files.writes, 2);
    assert_bytes(&rest, body + 1);
    struct output_view view;
    assert_true(output_view_open(&view, &rest, 0, rest.size));
    struct output_hold later = output_hold_create(&account, slice_of(view.bytes.data + 1, 2), NULL);
    output_view_close(&view);
    assert_bytes(&later, body + 2);
    assert_int_equal(account.file_holds, 3);
    files.is_damaged = true;
    assert_false(output_view_open(&view, &rest, 0, 1));
    assert_true(account.has_lost_body);
    assert_int_equal(account.pool->bytes, 0);
    output_hold_release(&first);
    output_hold_release(&rest);
    assert_int_equal(files.removals, 0);
    output_hold_release(&later);
    assert_int_equal(account.file_holds, 0);
    assert_int_equal(files.removals, 1);
    output_pool_destroy(account.pool);
}

static void a_client_leaves_during_the_write(void **state)
{
    struct output_file files = {{write_file, read_file, release_file}};
    struct output_account account = {.pool = output_pool_create()};
    (void)state;
    account.pool->spill = &files.spill;
    struct output_hold hold = output_hold_create(&account, slice_str("body"), NULL);
    tick(account.pool, 2, 0);
    output_hold_release(&hold);
    output_pool_spilled(account.pool, &files);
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
