#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "router/cluster_identity.h"
#include "router/legacy.h"
#include "router/lives.h"
#include "router/members.h"

static int apply(struct topology *t, struct topology_command c)
{
    struct topology_result r;
    topology_apply(t, topology_index(t) + 1, &c, &r);
    return r.reply_code;
}

static void reach_level(struct topology *t, const char *data_id, uint16_t level)
{
    struct slice none = {0};
    struct topology_command tell = member_tell_command(1, slice_str("a"), none, none, slice_str(data_id));
    tell.group = level;
    assert_int_equal(apply(t, tell), 0);
    assert_int_equal(apply(t, members_level_command(level)), 0);
}

static struct cluster_identity identity_of(const struct topology *t, const char *configured)
{
    struct cluster_identity identity;
    cluster_identity_read(t, configured, &identity);
    return identity;
}

static void a_new_cluster_has_its_id_in_the_default_name(void **state)
{
    (void)state;
    struct topology *one = topology_create(1), *other = topology_create(1);
    reach_level(one, "0123456789abcdef", LEVEL_OF_LINKS);
    reach_level(other, "fedcba9876543210", LEVEL_OF_LINKS);
    struct cluster_identity first = identity_of(one, "warren"), second = identity_of(other, "north");
    assert_int_equal(strlen(first.id), CLUSTER_ID_DIGITS);
    assert_string_not_equal(first.id, second.id);
    assert_string_equal(first.name + strlen("warren-"), first.id);
    assert_string_equal(second.name, "north");
    assert_false(first.upgraded);
    topology_destroy(one);
    topology_destroy(other);
}

static void an_upgraded_cluster_keeps_its_name_and_takes_no_imported_identity(void **state)
{
    (void)state;
    for (int old_level = 0; old_level < LEVEL_OF_LINKS; old_level += LEVEL_OF_LINKS - 1) {
        struct topology *t = topology_create(1);
        struct slice vhost = slice_str("/");
        if (old_level) reach_level(t, "0123456789abcdef", (uint16_t)old_level);
        else apply(t, life_seen_command(1, 2)); /* A founder has never started, and this node has restarted. */
        apply(t, (struct topology_command){.type = TOPOLOGY_QUEUE_DECLARE, .vhost = vhost, .name = slice_str("q")});
        apply(t, registry_set_command(REGISTRY_PARAMETER, vhost, slice_str("federation-upstream"), slice_str("up"),
                                      slice_str("{}")));
        assert_int_equal(apply(t, internal_state_command(CLUSTER_LINK_NAME_ITEM, "\"imported\"")), 0);
        assert_string_equal(identity_of(t, "warren").id, "");
        reach_level(t, "0123456789abcdef", LEVEL_OF_LINKS);
        struct cluster_identity identity = identity_of(t, "warren");
        assert_true(identity.upgraded && identity.had_upstreams);
        assert_int_equal(identity.last_old_queue, 1);
        assert_string_equal(identity.name, "warren");
        assert_string_equal(identity.link_name, "");
        topology_destroy(t);
    }
}

static void the_identity_cannot_be_changed(void **state)
{
    (void)state;
    struct topology *t = topology_create(1);
    reach_level(t, "0123456789abcdef", LEVEL_OF_LINKS);
    assert_int_equal(apply(t, internal_state_command(INTERNAL_STATE_PREFIX "cluster.identity", NULL)), 409);
    assert_int_equal(apply(t, internal_state_command(CLUSTER_LINK_NAME_ITEM, "\"first\"")), 0);
    assert_int_equal(apply(t, internal_state_command(CLUSTER_LINK_NAME_ITEM, "\"second\"")), 409);
    assert_string_equal(identity_of(t, "").link_name, "first");
    topology_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_cluster_has_its_id_in_the_default_name),
        cmocka_unit_test(an_upgraded_cluster_keeps_its_name_and_takes_no_imported_identity),
        cmocka_unit_test(the_identity_cannot_be_changed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
