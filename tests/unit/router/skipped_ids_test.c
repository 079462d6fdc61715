/* The IDs of queues whose declarations were lost stay known, however many ranges follow. */
#include "router/skipped_ids.h"

#include "router/members.h"
#include "tests/unit/router/harness.h"

static struct topology *create_at(uint16_t level)
{
    struct topology *t = topology_create(1);
    struct topology_command tell = member_tell_command(1, S("w@1"), S(""), S(""), S(""));
    tell.group = level;
    accepted(t, tell);
    accepted(t, members_level_command(level));
    return t;
}

/* Returns the ID of a new queue, which separates two ranges even if it is deleted. */
static uint64_t use_id(struct topology *t, const char *name, bool stays)
{
    accepted(t, queue_of(name));
    if (!stays) accepted(t, (struct topology_command){.type = TOPOLOGY_QUEUE_DELETE, .name = slice_str(name)});
    return topology_last_queue_id(t);
}

static void the_oldest_range_is_kept_from_level_16_on(void **state)
{
    (void)state;
    for (int level = LEVEL_OF_VERSION_1_2; level <= LEVEL_OF_VERSION_1_3; level++) {
        struct topology *t = create_at((uint16_t)level);
        uint64_t lost = topology_last_queue_id(t) + 1;
        accepted(t, skipped_ids_command(1, 0));
        uint64_t alive = use_id(t, "alive", true);
        uint64_t deleted = 0;
        for (uint64_t restart = 2; restart < SKIPPED_RANGES_MAX + 10; restart++) {
            accepted(t, skipped_ids_command(restart, 0));
            deleted = use_id(t, "brief", false);
        }
        assert_int_equal(skipped_ids_include(t, lost), level == LEVEL_OF_VERSION_1_3);
        assert_false(skipped_ids_include(t, alive));
        assert_false(skipped_ids_include(t, deleted));
        topology_destroy(t);
    }
}

static void an_older_range_can_be_added(void **state)
{
    (void)state;
    struct topology *t = create_at(LEVEL_OF_VERSION_1_3);
    skipped_ids_keep(t, 100, 109);
    skipped_ids_keep(t, 10, 19);
    for (uint64_t id = 1; id < 120; id++) assert_int_equal(skipped_ids_include(t, id), id / 10 == 1 || id / 10 == 10);
    topology_destroy(t);
}

static void exchange_ids_are_skipped_from_level_16_on(void **state)
{
    (void)state;
    for (int level = LEVEL_OF_VERSION_1_2; level <= LEVEL_OF_VERSION_1_3; level++) {
        struct topology *t = create_at((uint16_t)level);
        uint64_t lost = 0;
        uint64_t next = 0;
        topology_exchange_id(t, S("/"), S("absent"), &lost);
        accepted(t, skipped_ids_command(1, 0));
        topology_exchange_id(t, S("/"), S("absent"), &next);
        assert_int_equal(next != lost, level == LEVEL_OF_VERSION_1_3);
        assert_true(skipped_ids_include_exchange(t, lost));
        assert_false(skipped_ids_include_exchange(t, lost - 1));
        topology_destroy(t);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_oldest_range_is_kept_from_level_16_on),
                                       cmocka_unit_test(exchange_ids_are_skipped_from_level_16_on),
                                       cmocka_unit_test(an_older_range_can_be_added)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
