/* Whatever the numbers of shards are, a group's frames go from its shard to its shard. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/buf.h"
#include "node/runtime/engine/lines.h"

enum { GROUPS = 33, SHARDS_MAX = 63, GROUP_FRAME = MAIL_FRAME + 1 };

static uint32_t line_of(uint32_t group, uint16_t a, uint16_t b, uint8_t type)
{
    struct buf head = {0};
    if (type == MAIL_FRAME) {
        struct mail m = {.type = MAIL_CHUNK, .group = group};
        effects_init(&m.effects);
        mail_encode(&m, &head);
        effects_close(&m.effects);
    } else {
        buf_put_le32(&head, group);
    }
    uint32_t line = line_of_frame((uint16_t)(group % a), a, b, type, buf_slice(&head));
    buf_close(&head);
    return line;
}

static void both_ends_of_a_line_are_the_shard_of_the_group(void **state)
{
    (void)state;
    for (unsigned a = 1; a <= SHARDS_MAX; a++)
        for (unsigned b = 1; b <= SHARDS_MAX; b++)
            for (uint32_t group = 0; group < GROUPS; group++) {
                uint32_t line = line_of(group, a, b, MAIL_FRAME);
                assert_int_equal(line % a, group % a);
                assert_int_equal(line % b, group % b);
                assert_int_equal(line, line_of(group, b, a, GROUP_FRAME)); /* and back */
                assert_true(line < lines_between(a, b));
            }
}

static void nodes_of_one_number_have_a_line_for_each_shard(void **state)
{
    (void)state;
    for (unsigned shards = 1; shards <= SHARDS_MAX; shards++) assert_int_equal(lines_between(shards, shards), shards);
    assert_int_equal(lines_between(2, 3), 6);
    assert_int_equal(lines_between(4, 2), 4);
}

/* A census, say, from a shard that does not have group 0. */
static void what_is_about_no_group_of_the_shard_goes_on_its_own_line(void **state)
{
    (void)state;
    const uint8_t about_group_0[40] = {0};
    assert_int_equal(line_of_frame(2, 3, 4, MAIL_FRAME, slice_of(about_group_0, sizeof about_group_0)), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_ends_of_a_line_are_the_shard_of_the_group),
        cmocka_unit_test(nodes_of_one_number_have_a_line_for_each_shard),
        cmocka_unit_test(what_is_about_no_group_of_the_shard_goes_on_its_own_line),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
