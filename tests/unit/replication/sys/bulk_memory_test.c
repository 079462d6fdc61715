/* Large blobs beside small messages: in small pages, whole as long as anybody holds them, and given back step by step. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "replication/sys/bulk_memory.h"

enum { SIZE = 2 * MEM_MAPPED_FROM, STEPS = SIZE / BULK_MEMORY_STEP, NOW_MS = 1000 };

struct bench {
    struct foreground foreground;
    struct bulk_memory memory;
};

static uint64_t now_ns(void *self)
{
    (void)self;
    return (uint64_t)NOW_MS * 1000000;
}

static void begin(struct bench *b, bool small_ones_come)
{
    *b = (struct bench){.foreground = {.now_ns = now_ns}, .memory = {.foreground = &b->foreground}};
    if (small_ones_come) foreground_note(&b->foreground, NOW_MS, 1);
}

static struct blob *filled(struct bench *b)
{
    struct blob *blob = bulk_memory_take(&b->memory, SIZE);
    memset(blob->data, 'x', SIZE);
    return blob;
}

static bool is_resident(uint8_t *at)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    unsigned char resident;
    assert_int_equal(mincore(at - (uintptr_t)at % page, page, &resident), 0);
    return resident & 1;
}

/* Else it would be 2 MiB, where the system has such pages. */
static void a_write_brings_only_a_small_page(void **state)
{
    struct bench b;
    (void)state;
    begin(&b, true);
    struct blob *blob = bulk_memory_take(&b.memory, SIZE);
    uint8_t *middle = blob->data + SIZE / 2 - (uintptr_t)(blob->data + SIZE / 2) % BULK_MEMORY_STEP;
    *middle = 'x';
    assert_true(is_resident(middle));
    assert_false(is_resident(middle + BULK_MEMORY_STEP / 2));
    blob_unref(blob);
    bulk_memory_close(&b.memory);
}

static void a_blob_that_somebody_holds_stays_whole_also_beyond_the_close(void **state)
{
    struct bench b;
    (void)state;
    begin(&b, true);
    struct blob *blob = filled(&b);
    for (uint64_t ms = 0; ms < STEPS; ms++) bulk_memory_turn(&b.memory, NOW_MS + ms);
    assert_int_equal(bulk_memory_deadline_ms(&b.memory), UINT64_MAX);
    bulk_memory_close(&b.memory);
    assert_int_equal(blob->size, SIZE);
    assert_int_equal(blob->data[SIZE - BULK_MEMORY_STEP / 2], 'x');
    blob_unref(blob);
}

static void one_that_nobody_holds_goes_by_a_step_each_millisecond(void **state)
{
    struct bench b;
    (void)state;
    begin(&b, true);
    struct blob *blob = filled(&b);
    uint8_t *last_step = blob->data + SIZE - BULK_MEMORY_STEP / 2;
    blob_unref(blob);
    for (int turn = 0; turn < 3; turn++) bulk_memory_turn(&b.memory, NOW_MS);
    assert_false(is_resident(last_step));
    assert_true(is_resident(last_step - BULK_MEMORY_STEP));
    for (uint64_t ms = 1; ms < STEPS; ms++) {
        assert_int_equal(bulk_memory_deadline_ms(&b.memory), NOW_MS + ms);
        bulk_memory_turn(&b.memory, NOW_MS + ms);
    }
    assert_int_equal(bulk_memory_deadline_ms(&b.memory), UINT64_MAX);
    assert_int_equal(b.memory.count, 0);
    bulk_memory_close(&b.memory);
}

static void nothing_is_kept_without_small_messages_or_of_a_small_blob(void **state)
{
    struct bench b;
    (void)state;
    for (int small_ones_come = 0; small_ones_come < 2; small_ones_come++) {
        begin(&b, small_ones_come);
        blob_unref(bulk_memory_take(&b.memory, small_ones_come ? MEM_MAPPED_FROM - 1 : SIZE));
        assert_int_equal(b.memory.count, 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_write_brings_only_a_small_page),
        cmocka_unit_test(a_blob_that_somebody_holds_stays_whole_also_beyond_the_close),
        cmocka_unit_test(one_that_nobody_holds_goes_by_a_step_each_millisecond),
        cmocka_unit_test(nothing_is_kept_without_small_messages_or_of_a_small_blob),
    };
    mem_setup();
    return cmocka_run_group_tests(tests, NULL, NULL);
}
