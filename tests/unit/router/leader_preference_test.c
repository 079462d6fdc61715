/* Which list of preferred leaders applies, the order that it gives a group's replicas, and what survives a zone's loss. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "config/leader_list.h"
#include "router/leader_preference.h"
#include "router/registry.h"
#include "router/zones.h"

static void apply(struct topology *t, struct topology_command c)
{
    struct topology_result r;
    topology_apply(t, topology_index(t) + 1, &c, &r);
    assert_int_equal(r.reply_code, 0);
}

/* Nodes a and b are in zone east, and c and d in zone west. Only d has a tag. */
static struct topology *four_nodes(void)
{
    struct topology *t = topology_create(1);
    for (uint8_t node = 1; node <= 4; node++) {
        const char name[] = {(char)('a' + node - 1), 0};
        struct topology_command c = member_tell_command(node, slice_str(name), slice_str(name),
                                                        slice_str(node <= 2 ? "east" : "west"), (struct slice){0});
        c.group = LEVEL_NOW;
        c.kind = slice_str(node == 4 ? "az=east\n" : "");
        apply(t, c);
    }
    apply(t, members_seeded_command(3));
    apply(t, members_level_command(LEVEL_NOW));
    apply(t, members_place_command(1, &(struct placed){4, {1, 2, 3, 4}}));
    return t;
}

static void set_parameter(struct topology *t, const char *value)
{
    struct slice none = {0}, name = slice_str(LEADER_PREFERENCE_PARAMETER);
    apply(t, registry_set_command(REGISTRY_GLOBAL_PARAMETER, none, name, none, slice_str(value)));
}

static bool configure(struct topology *t, uint8_t node, const char *list)
{
    struct buf scratch = {0};
    struct topology_command c;
    bool changes = leader_preference_record(t, node, list, &scratch, &c);
    if (changes) apply(t, c);
    buf_close(&scratch);
    return changes;
}

static void check_line(const struct topology *t, const char *tag, const char *expected)
{
    struct leader_preference preference;
    struct placed line;
    char names[PLACED_MAX + 1] = {0};
    leader_preference_read(t, tag, &preference);
    leader_preference_line(t, &preference, 1, &line);
    for (uint32_t i = 0; i < line.count; i++) names[i] = topology_member(t, line.nodes[i])->name[0];
    assert_string_equal(names, expected);
}

static void the_line_follows_orders_weights_and_placement(void **state)
{
    (void)state;
    struct topology *t = four_nodes();
    check_line(t, "", "abcd");
    set_parameter(t, "[\"zone:east\"]");
    check_line(t, "az", "dabc");
    set_parameter(t, "[\"d\",\"nobody\",\" Zone : west \",\"b\"]");
    check_line(t, "", "dcba");
    apply(t, members_lead_command(1, 1));
    check_line(t, "", "adcb");
    apply(t, member_state_command(4, MEMBER_DRAINING));
    check_line(t, "", "acb");
    topology_destroy(t);
}

static void one_list_applies_to_all_nodes(void **state)
{
    (void)state;
    struct topology *t = four_nodes();
    assert_false(configure(t, 1, ""));
    assert_true(configure(t, 3, "b"));
    assert_true(configure(t, 2, "ZONE:west , b,"));
    assert_false(configure(t, 2, "zone:west,b"));
    check_line(t, "", "cdba");
    set_parameter(t, "[]");
    check_line(t, "", "abcd");
    set_parameter(t, "[\"of-another-cluster\"]");
    check_line(t, "", "cdba");
    set_parameter(t, "{\"stored by\":\"an older version\"}");
    check_line(t, "", "cdba");
    assert_true(configure(t, 2, ""));
    check_line(t, "", "bacd");
    apply(t, member_state_command(3, MEMBER_GONE));
    check_line(t, "", "abd");
    topology_destroy(t);
}

static void malformed_lists_are_refused_with_the_cause(void **state)
{
    (void)state;
    static const char *const cases[][2] = {{"\"a\"", "must be a list"},
                                           {"[\"a\",2]", "item 2 is not a string"},
                                           {"[\"zone: \"]", "item 1 has no name"},
                                           {"[\"a\\nb\"]", "control character"},
                                           {"[\"a\",\"zone:a\",\" a\"]", "item 3 repeats item 1"}};
    struct leader_list list;
    struct err err;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        assert_int_equal(leader_preference_check(slice_str(cases[i][0]), &err), ERR_INVALID);
        assert_non_null(strstr(err.text, cases[i][1]));
    }
    assert_int_equal(leader_list_parse(&list, "a,,b", &err), ERR_INVALID);
    assert_int_equal(leader_list_parse(&list, "a,b,c,d,e,f,g,h,i,j,k,l,m,n,o,p", &err), 0);
    assert_int_equal(leader_list_add(&list, slice_str("q"), &err), ERR_INVALID);
}

static void a_witness_is_a_vote_and_no_copy(void **state)
{
    (void)state;
    enum { A = 2, B = 4, C = 8, D = 16, W = 32 };
    assert_true(zone_group_survives(A | B | W, A | W, W, true));
    assert_false(zone_group_survives(A | B | W, A | W, W, false));
    assert_true(zone_group_survives(A | B | W, A | B, W, false));
    assert_false(zone_group_survives(A | B | W, C | W, W, true));
    assert_true(zone_group_survives(A | B | C | D | W, C | D | W, W, true));
    assert_false(zone_group_survives(A | B | C | D, C | D | W, W, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_line_follows_orders_weights_and_placement),
        cmocka_unit_test(one_list_applies_to_all_nodes),
        cmocka_unit_test(malformed_lists_are_refused_with_the_cause),
        cmocka_unit_test(a_witness_is_a_vote_and_no_copy),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
