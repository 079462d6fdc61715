/* The replicated rules for a shovel's progress. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "router/legacy.h"
#include "router/members.h"
#include "router/shovel_progress.h"

static int apply(struct topology *t, struct topology_command c)
{
    struct topology_result r;
    topology_apply(t, topology_index(t) + 1, &c, &r);
    return r.reply_code;
}

static struct topology *create_with_shovel(void)
{
    struct slice none = {0}, vhost = slice_str("v");
    struct topology *t = topology_create(1);
    struct topology_command tell = member_tell_command(1, slice_str("a"), none, none, none);
    tell.group = LEVEL_OF_LINKS;
    assert_int_equal(apply(t, tell), 0);
    assert_int_equal(apply(t, members_level_command(LEVEL_OF_LINKS)), 0);
    assert_int_equal(apply(t, registry_set_command(REGISTRY_VHOST, none, vhost, none, slice_str("{}"))), 0);
    assert_int_equal(
        apply(t, registry_set_command(REGISTRY_PARAMETER, vhost, slice_str("shovel"), slice_str("s"), slice_str("{}"))),
        0);
    return t;
}

static int save(struct topology *t, int serial)
{
    char name[SHOVEL_PROGRESS_NAME_SIZE], value[64];
    shovel_progress_name(slice_str("v"), slice_str("s"), name);
    snprintf(value, sizeof value, "{\"name\":\"s\",\"serial\":%d,\"vhost\":\"v\"}", serial);
    return apply(t, internal_state_command(name, value));
}

static void only_the_next_serial_is_saved(void **state)
{
    (void)state;
    struct topology *t = create_with_shovel();
    assert_int_equal(save(t, 2), SHOVEL_PROGRESS_CONFLICT);
    assert_int_equal(save(t, 1), 0);
    assert_int_equal(save(t, 1), SHOVEL_PROGRESS_CONFLICT);
    assert_int_equal(save(t, 2), 0);
    topology_destroy(t);
}

static void progress_is_deleted_with_its_shovel_or_vhost(void **state)
{
    (void)state;
    struct slice none = {0}, vhost = slice_str("v");
    const struct topology_command deletions[] = {
        registry_clear_command(REGISTRY_PARAMETER, vhost, slice_str("shovel"), slice_str("s")),
        registry_clear_command(REGISTRY_VHOST, none, vhost, none)};
    char name[SHOVEL_PROGRESS_NAME_SIZE];
    shovel_progress_name(vhost, slice_str("s"), name);
    for (size_t i = 0; i < sizeof deletions / sizeof deletions[0]; i++) {
        struct topology *t = create_with_shovel();
        assert_int_equal(save(t, 1), 0);
        assert_non_null(internal_state_find(t, name));
        assert_int_equal(apply(t, deletions[i]), 0);
        assert_null(internal_state_find(t, name));
        assert_int_equal(save(t, 2), 404);
        topology_destroy(t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_next_serial_is_saved),
        cmocka_unit_test(progress_is_deleted_with_its_shovel_or_vhost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
