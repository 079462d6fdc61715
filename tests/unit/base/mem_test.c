/* Memory of large messages. */
#include <malloc.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/mem_owner.h"

enum { LARGE = 32 << 20, SMALL_PAGE = 4096 };

static long faults(void)
{
    struct rusage usage;
    getrusage(RUSAGE_THREAD, &usage);
    return usage.ru_minflt;
}

static bool system_has_large_pages(void)
{
    char text[64] = "";
    FILE *f = fopen("/sys/kernel/mm/transparent_hugepage/enabled", "r");
    if (!f) return false;
    bool read = fgets(text, sizeof text, f) != NULL;
    fclose(f);
    return read && !strstr(text, "[never]");
}

static void a_large_block_is_given_in_large_pages(void **state)
{
    (void)state;
    if (!system_has_large_pages()) skip();
    mem_setup();
    long before = faults();
    void *block = mem_alloc(LARGE);
    memset(block, 1, LARGE);
    assert_true(faults() - before < LARGE / SMALL_PAGE / 2);
    mem_free(block);
}

static void *burst_and_trim(void *arg)
{
    enum { BLOCKS = 32 };
    size_t *held = arg;
    void *volatile blocks[BLOCKS];
    for (int i = 0; i < BLOCKS; i++) blocks[i] = mem_alloc(1 << 20);
    for (int i = 0; i < BLOCKS; i++) mem_free(blocks[i]);
    mem_give_back();
    held[0] = mallinfo2().arena;
    mem_trim_own_arena();
    held[1] = mallinfo2().arena;
    return NULL;
}

static void a_thread_returns_the_free_top_of_its_arena(void **state)
{
    pthread_t thread;
    size_t held[2];
    (void)state;
    mem_setup();
    assert_int_equal(pthread_create(&thread, NULL, burst_and_trim, held), 0);
    pthread_join(thread, NULL);
    if (held[0] < 16 << 20) skip(); /* A sanitizer has replaced the allocator. */
    assert_in_range(held[1], 0, 2 << 20);
}

static void *free_elsewhere(void *block)
{
    mem_free(block);
    return NULL;
}

static void a_block_is_charged_until_it_is_freed(void **state)
{
    pthread_t thread;
    (void)state;
    struct mem_owner *sum = mem_owner_create(sizeof *sum, NULL);
    struct mem_owner *first = mem_owner_create(sizeof *first, sum), *second = mem_owner_create(sizeof *second, sum);
    char *unowned = mem_alloc(100);
    assert_null(mem_owner_switch(first));
    char *block = mem_strdup("kept"), *zeroed = mem_zalloc(1000);
    unowned = mem_realloc(unowned, 5000);
    assert_null(mem_owner_of(unowned));
    assert_in_range(mem_owner_bytes(first), 1005, 1100);
    mem_owner_switch(second);
    block = mem_realloc(block, LARGE);
    assert_string_equal(block, "kept");
    assert_in_range(mem_owner_bytes(second), LARGE, LARGE + 65536);
    assert_int_equal(mem_owner_bytes(sum), mem_owner_bytes(first) + mem_owner_bytes(second));
    mem_owner_adopt(zeroed);
    assert_int_equal(mem_owner_bytes(first), 0);
    mem_owner_switch(NULL);
    assert_int_equal(pthread_create(&thread, NULL, free_elsewhere, block), 0);
    pthread_join(thread, NULL);
    assert_in_range(mem_owner_bytes(sum), 1000, 1050);
    mem_owner_release(first);
    mem_owner_release(second);
    mem_owner_release(sum);
    mem_free(zeroed); /* It outlives its owners. */
    mem_free(unowned);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_large_block_is_given_in_large_pages),
                                       cmocka_unit_test(a_block_is_charged_until_it_is_freed),
                                       cmocka_unit_test(a_thread_returns_the_free_top_of_its_arena)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
