/* Tallies and tables of statistics: their sums, and that they stay small without a permit. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "node/http/request/budget.h"
#include "node/http/stats/stat_table.h"
#include "node/http/stats/tallies.h"

enum { OBJECTS = 12000 };

static void count_twice(void *tallies)
{
    char key[32];
    for (unsigned i = 0; i < 2 * OBJECTS; i++) {
        snprintf(key, sizeof key, "%u", i % OBJECTS);
        tallies_add(tallies, key, slice_str("detail"), &(struct stats){.values[STAT_ACK] = 1});
    }
}

/* Returns the number of objects that the request has got. */
static size_t collect(struct request *r)
{
    struct tallies tallies = {r, STAT_ACK, 1};
    struct tally tally;
    size_t count = 0;
    tallies_gather(&tallies, count_twice, &tallies);
    for (size_t cursor = 0; tallies_next(&tallies, &cursor, &tally); count++) {
        assert_int_equal(tally.stats.values[STAT_ACK], 2);
        assert_true(slice_is(tally.detail, "detail"));
    }
    tallies_close(&tallies);
    return count;
}

static void large_tallies_need_a_permit(void **state)
{
    (void)state;
    struct http h = {.budget = http_budget_create(NULL)};
    struct request first = {.http = &h};
    struct request second = first;
    assert_int_equal(collect(&first), OBJECTS);
    assert_int_equal(first.permit, PERMIT_HELD);
    atomic_store(&h.closing, true);
    assert_int_equal(collect(&second), 0);
    assert_int_equal(second.permit, PERMIT_REFUSED);
    http_budget_destroy(h.budget);
}

static void put(struct stat_table *t, const char *vhost, const char *name, int ack)
{
    stat_row_put(stat_table_sink(t), slice_str(vhost), slice_str(name), json_pack("{s:i}", "ack", ack));
}

static json_int_t get(struct stat_table *t, const char *vhost, const char *name)
{
    json_t *sum = stat_table_get(t, slice_str(vhost), slice_str(name));
    json_int_t ack = json_integer_value(json_object_get(sum, "ack"));
    json_decref(sum);
    return ack;
}

static void a_table_sums_each_object_and_needs_a_permit_to_grow(void **state)
{
    (void)state;
    struct http h = {.budget = http_budget_create(NULL)};
    struct request r = {.http = &h};
    struct stat_table *t = stat_table_create(&r);
    put(t, "a/b", "c", 1);
    put(t, "a", "b/c", 2);
    put(t, "a/b", "c", 4);
    assert_int_equal(get(t, "a/b", "c"), 5);
    assert_int_equal(get(t, "a", "b/c"), 2);
    assert_int_equal(get(t, "a", ""), 0);
    assert_int_equal(r.permit, PERMIT_NONE);
    for (unsigned i = 0; i < OBJECTS; i++) put(t, "a", "", 1);
    assert_int_equal(r.permit, PERMIT_HELD);
    assert_int_equal(get(t, "a", ""), OBJECTS);
    stat_table_destroy(t);
    http_budget_destroy(h.budget);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_tallies_need_a_permit),
        cmocka_unit_test(a_table_sums_each_object_and_needs_a_permit_to_grow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
