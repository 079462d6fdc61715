/* Lists: sorting by members, thinning out to columns, cutting pages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "node/http/request/list_text.h"
#include "node/http/request/listing.h"
#include "node/http/request/request.h"




static json_t *parse(const char *text)
{
    json_t *value = json_loads(text, 0, NULL);
    assert_non_null(value);
    return value;
}

static void expect(json_t *value, const char *text)
{
    json_t *wanted = parse(text);
    char *shown = json_dumps(value, JSON_COMPACT);
    if (!json_equal(value, wanted)) fail_msg("%s instead of %s", shown, text);
    free(shown);
    json_decref(wanted);
    json_decref(value);
}

static void columns_pick_members_at_any_depth(void **state)
{
    (void)state;
    const char *text = "{\"a\":1,\"b\":{\"c\":2,\"d\":{\"e\":3,\"f\":4}},\"g\":[{\"h\":5,\"i\":6},{\"h\":7}]}";
    static const char *const cases[][2] = {
        {"a", "{\"a\":1}"},
        {"b.c,b.d.e", "{\"b\":{\"c\":2,\"d\":{\"e\":3}}}"},
        {"g.h", "{\"g\":[{\"h\":5},{\"h\":7}]}"},
        {"none,b.none", "{\"b\":{}}"},
        {",a,", "{\"a\":1}"},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *item = parse(text);
        expect(columns_of(item, cases[i][0]), cases[i][1]);
        expect(item, text); /* what was thinned out is whole */
    }
}

static void sorting_knows_numbers_words_and_what_is_missing(void **state)
{
    (void)state;
    expect(listing_sort(parse("[{\"n\":10},{\"n\":9},{},{\"n\":9.5}]"), "n"), "[{},{\"n\":9},{\"n\":9.5},{\"n\":10}]");
    expect(
        listing_sort(parse("[{\"v\":\"b\",\"n\":\"a\"},{\"v\":\"a\",\"n\":\"z\"},{\"v\":\"a\",\"n\":\"c\"}]"), "v,n"),
        "[{\"v\":\"a\",\"n\":\"c\"},{\"v\":\"a\",\"n\":\"z\"},{\"v\":\"b\",\"n\":\"a\"}]");
    expect(
        listing_sort(parse("[{\"s\":{\"r\":2},\"x\":1},{\"s\":{\"r\":1},\"x\":2},{\"s\":{\"r\":1},\"x\":3}]"), "s.r"),
        "[{\"s\":{\"r\":1},\"x\":2},{\"s\":{\"r\":1},\"x\":3},{\"s\":{\"r\":2},\"x\":1}]"); /* equals stay in order */
}

/* Nodes answer in any order, and each page is asked for anew. */
static void equals_stand_in_the_usual_order(void **state)
{
    (void)state;
    struct listing l = {.sort = "m"};
    struct answer a = {.status = 200};
    listing_answer(&l, parse("[{\"name\":\"c\",\"m\":1},{\"name\":\"a\",\"m\":1},{\"name\":\"b\",\"m\":0}]"), 3, "name",
                   &a);
    static const char wanted[] = "[{\"name\":\"b\",\"m\":0},{\"name\":\"a\",\"m\":1},{\"name\":\"c\",\"m\":1}]";
    assert_int_equal(a.body.size, sizeof wanted - 1);
    assert_memory_equal(a.body.data, wanted, sizeof wanted - 1);
    buf_close(&a.body);
}

enum { LONG_COUNT = 3000, LONG_KEYS = 3, LONG_PADDING = 1000 };

/* Expects `count` items of a long list with many equal keys, starting at `from`. */
static void expect_long_list(struct listing l, int from, int count)
{
    struct answer a = {.status = 200};
    listing_begin(&l, "key");
    for (int i = 0; i < LONG_COUNT; i++)
        listing_add(&l, json_pack("{s:i, s:i, s:o}", "key", i % LONG_KEYS - 2, "number", i, "padding",
                                  json_sprintf("%*d", LONG_PADDING, i)));
    assert_true(rows_bytes(l.rows) < LONG_COUNT * LONG_PADDING / 5);
    listing_finish(&l, l.count, l.count, &a);
    while (a.stream.self && a.stream.next(a.stream.self, &a.body)) continue;
    if (a.stream.self) a.stream.close(a.stream.self, false, 0, 0);
    if (a.stream.self) assert_int_equal(a.body.size, a.stream.size);
    buf_put_u8(&a.body, 0);
    json_t *reply = parse((const char *)a.body.data), *items = l.paged ? json_object_get(reply, "items") : reply;
    assert_int_equal(json_array_size(items), count);
    for (int i = 0; i < count; i++) {
        int rank = l.reverse ? LONG_COUNT - 1 - from - i : from + i, equals = LONG_COUNT / LONG_KEYS;
        assert_int_equal(json_integer_value(json_object_get(json_array_get(items, (size_t)i), "number")),
                         rank % equals * LONG_KEYS + rank / equals);
    }
    json_decref(reply);
    buf_close(&a.body);
}

static void a_long_list_takes_little_memory_and_keeps_its_order(void **state)
{
    (void)state;
    for (int reverse = 0; reverse < 2; reverse++) {
        expect_long_list((struct listing){.reverse = reverse}, 0, LONG_COUNT);
        for (int page = 1; page <= 30; page += 7)
            expect_long_list((struct listing){.reverse = reverse, .paged = true, .page = page, .page_size = 100},
                             (page - 1) * 100, 100);
    }
}

static void a_page_is_cut_or_refused(void **state)
{
    (void)state;
    struct listing l = {.paged = true, .page = 3, .page_size = 10};
    struct answer a = {.status = 200};
    size_t from, shown;
    assert_true(listing_cut(&l, 25, &from, &shown, &a));
    assert_int_equal(from, 20);
    assert_int_equal(shown, 5);
    assert_false(listing_cut(&l, 20, &from, &shown, &a));
    assert_int_equal(a.status, 400);
    l.page = 1;
    assert_true(listing_cut(&l, 0, &from, &shown, &a)); /* the first page of nothing */
    assert_int_equal(shown, 0);
    buf_close(&a.body);
}

static void a_part_of_a_name_is_found_whatever_its_case(void **state)
{
    (void)state;
    struct listing l = {.name = "rde"};
    assert_true(listing_wants(&l, slice_str("OrDeRs")));
    assert_false(listing_wants(&l, slice_str("rd")));
    l.name = "";
    assert_true(listing_wants(&l, slice_str("")));
}

static void a_list_is_read_in_two_parts_wherever_it_is_cut(void **state)
{
    (void)state;
    const char *text = "[{\"a\":\"},{\"},[1,[2]],{\"b\":\"\xc3\xa9\"}]";
    for (size_t cut = 0; cut <= strlen(text); cut++) {
        json_t *items = json_array();
        size_t used = sink_add_text(slice_of(text, cut), sink_of_array(items));
        assert_true(used <= cut);
        sink_add_text(slice_str(text + used), sink_of_array(items));
        expect(items, text);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(columns_pick_members_at_any_depth),
        cmocka_unit_test(sorting_knows_numbers_words_and_what_is_missing),
        cmocka_unit_test(equals_stand_in_the_usual_order),
        cmocka_unit_test(a_long_list_takes_little_memory_and_keeps_its_order),
        cmocka_unit_test(a_list_is_read_in_two_parts_wherever_it_is_cut),
        cmocka_unit_test(a_page_is_cut_or_refused),
        cmocka_unit_test(a_part_of_a_name_is_found_whatever_its_case),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
