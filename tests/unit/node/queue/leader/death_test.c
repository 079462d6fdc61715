/* Dead letters of queues whose stored settings have names that are too long for a message. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/leader/death.h"

static void a_name_that_does_not_fit_stays_out_of_the_message(void **state)
{
    (void)state;
    static const uint8_t letters[UINT16_MAX + 1];
    static const size_t sizes[] = {UINT8_MAX, UINT8_MAX + 1, sizeof letters};
    const struct content original = {slice_str("x"), slice_str("key"), slice_of("\0\0", 2), slice_str("body")};
    for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
        struct slice name = slice_of(letters, sizes[i]);
        struct queue_settings settings = {.has_dead_letter_exchange = true,
                                          .dead_letter_exchange = name,
                                          .dead_letter_routing_key = name,
                                          .origin = {slice_str("/"), slice_str("work")}};
        struct buf stored = {0}, sent = {0};
        struct death death = {0};
        struct content letter;
        content_encode(&stored, &original);
        assert_true(death_compose(&death, &settings, buf_slice(&stored), DEAD_REJECTED, 0));
        assert_true(slice_equal(death.exchange, name)); /* It must not be routed by any other exchange. */
        content_encode(&sent, &death.content);
        assert_true(content_decode(buf_slice(&sent), &letter));
        assert_true(slice_equal(letter.exchange, name.size <= UINT8_MAX ? name : original.exchange));
        assert_true(slice_equal(letter.routing_key, name.size <= UINT8_MAX ? name : original.routing_key));
        assert_true(slice_equal(letter.body, original.body));
        death_close(&death);
        buf_close(&stored);
        buf_close(&sent);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_name_that_does_not_fit_stays_out_of_the_message)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
