/* The x-death header: counts go on whoever sends the message, cycles are the broker's own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "node/formats/message/table.h"
#include "node/queue/leader/deaths.h"

/* Headers on their way, and what travels beside them. */
struct letter {
    struct buf headers, copies;
};

static void dies(struct letter *l, const char *queue, const char *reason)
{
    static const struct content message = {0};
    struct death_event e = {
        .queue = slice_str(queue), .reason = reason, .message = &message, .headers = buf_slice(&l->headers)};
    struct letter after = {0};
    uint64_t recent = deaths_put(&after.headers, &e, deaths_recent(buf_slice(&l->copies)));
    deaths_put_copies(&after.copies, recent, buf_slice(&l->copies));
    buf_close(&l->headers);
    buf_close(&l->copies);
    *l = after;
}

static void client_sends_it_anew(struct letter *l)
{
    buf_close(&l->copies);
}

static bool would_go_round(struct letter *l, const char *queue)
{
    return deaths_are_cycle(buf_slice(&l->headers), deaths_recent(buf_slice(&l->copies)), slice_str(queue));
}

static void close_letter(struct letter *l)
{
    buf_close(&l->headers);
    buf_close(&l->copies);
}

static void has_deaths(struct letter *l, const char *expected)
{
    struct amqp_value v, entry;
    char text[256] = "";
    size_t at = 0;
    assert_true(amqp_table_find(buf_slice(&l->headers), "x-death", &v));
    assert_int_equal(v.type, 'A');
    struct reader r = reader_of(v.bytes);
    while (amqp_array_next(&r, &entry)) {
        struct amqp_value queue;
        int64_t count = -1;
        assert_int_equal(entry.type, 'F');
        assert_true(amqp_table_find(entry.bytes, "queue", &queue));
        amqp_table_find_integer(entry.bytes, "count", &count);
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%.*s %lld", at ? ", " : "", (int)queue.bytes.size,
                               (const char *)queue.bytes.data, (long long)count);
    }
    assert_false(r.failed);
    assert_string_equal(text, expected);
}

static void what_comes_back_by_itself_goes_round(void **state)
{
    (void)state;
    struct letter l = {0};
    dies(&l, "a", "expired");
    assert_true(would_go_round(&l, "a"));
    assert_false(would_go_round(&l, "b"));
    dies(&l, "b", "expired");
    assert_true(would_go_round(&l, "a"));
    has_deaths(&l, "b 1, a 1");
    dies(&l, "b", "rejected");
    assert_false(would_go_round(&l, "a"));
    assert_false(would_go_round(&l, "b"));
    close_letter(&l);
}

static void what_a_client_sends_anew_is_new_but_its_counts_go_on(void **state)
{
    (void)state;
    struct letter l = {0};
    for (int attempt = 1; attempt <= 4; attempt++) {
        char expected[32];
        dies(&l, "late", "expired");
        assert_false(would_go_round(&l, "later"));
        dies(&l, "later", "expired");
        assert_false(would_go_round(&l, "task"));
        assert_true(would_go_round(&l, "late"));
        snprintf(expected, sizeof expected, "later %d, late %d", attempt, attempt);
        has_deaths(&l, expected);
        client_sends_it_anew(&l);
    }
    close_letter(&l);
}

static void blind_copies_stay(void **state)
{
    (void)state;
    struct letter l = {0};
    struct amqp_value v;
    amqp_array_put_string(&l.copies, slice_str("copy"));
    dies(&l, "a", "expired");
    dies(&l, "b", "expired");
    struct reader r = reader_of(buf_slice(&l.copies));
    assert_true(amqp_array_next(&r, &v) && v.type == 'l' && v.integer == 2);
    assert_true(amqp_array_next(&r, &v) && v.type == 'S' && slice_is(v.bytes, "copy"));
    assert_int_equal(reader_left(&r), 0);
    close_letter(&l);
}

static void put_entry(struct buf *b, const char *queue, const char *reason, const struct amqp_value *count)
{
    size_t entry = amqp_array_open_table(b);
    amqp_table_put_string(b, "reason", slice_str(reason));
    amqp_table_put_value(b, slice_str("queue"), &(struct amqp_value){.type = 'x', .bytes = slice_str(queue)});
    if (count) amqp_table_put_value(b, slice_str("count"), count);
    amqp_nested_close(b, entry);
}

static void other_shapes_are_taken_over_and_grow(void **state)
{
    (void)state;
    static const struct amqp_value seven = {.type = 'S', .bytes = {(const uint8_t *)"7", 1}};
    struct letter l = {0};
    size_t array = amqp_table_open_array(&l.headers, "x-death");
    put_entry(&l.headers, "a", "expired", NULL); /* before RabbitMQ 3.5 each death had an entry, and none a count */
    put_entry(&l.headers, "b", "expired", NULL);
    put_entry(&l.headers, "a", "expired", NULL);
    put_entry(&l.headers, "c", "expired", &seven); /* some clients make text of all headers */
    amqp_nested_close(&l.headers, array);
    dies(&l, "c", "expired");
    has_deaths(&l, "c 8, a 2, b 1");
    dies(&l, "a", "expired");
    has_deaths(&l, "a 3, c 8, b 1");
    close_letter(&l);

    amqp_table_put_string(&l.headers, "x-death", slice_str("[{count: 1}]")); /* no list at all: it begins anew */
    dies(&l, "a", "expired");
    has_deaths(&l, "a 1");
    close_letter(&l);
}

static void the_highest_count_does_not_overflow(void **state)
{
    (void)state;
    struct letter l = {0};
    size_t array = amqp_table_open_array(&l.headers, "x-death"), entry = amqp_array_open_table(&l.headers);
    amqp_table_put_string(&l.headers, "queue", slice_str("a"));
    amqp_table_put_string(&l.headers, "reason", slice_str("expired"));
    amqp_table_put_integer(&l.headers, "count", INT64_MAX);
    amqp_nested_close(&l.headers, entry);
    amqp_nested_close(&l.headers, array);
    dies(&l, "a", "expired");
    has_deaths(&l, "a 9223372036854775807");
    close_letter(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_highest_count_does_not_overflow),
        cmocka_unit_test(what_comes_back_by_itself_goes_round),
        cmocka_unit_test(what_a_client_sends_anew_is_new_but_its_counts_go_on),
        cmocka_unit_test(blind_copies_stay),
        cmocka_unit_test(other_shapes_are_taken_over_and_grow),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
