/* What the loops over the table of settings assume of every row. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "router/members.h"
#include "router/policy.h"
#include "router/setting_table.h"

static void every_row_is_complete(void **state)
{
    (void)state;
    FOR_SETTINGS(row) {
        bool needs_argument = row->equivalence || row->recheck || row->bound_text || (row->flags & IN_STOMP) ||
                              row->merge == MERGE_ARGUMENT_FIRST || row->merge == MERGE_MOST_REPLICAS;
        assert_true(row->argument || (row->key && !needs_argument));
        assert_true(row->key || !row->field || row->merge == MERGE_NONE);
        assert_true(row->noun || (!row->key && !setting_is_string(row)));
        assert_true(row->reason || !row->choices || !row->argument || (row->flags & ANY_ARGUMENT));
        assert_true(row->level <= LEVEL_BEFORE_VERSION_1 || row->recheck == RECHECK_NOTHING);
        assert_true(row->level <= LEVEL_NOW);
        if (row->argument) assert_ptr_equal(setting_of_argument(slice_str(row->argument)), row);
        if (row->key) assert_ptr_equal(setting_of_key(row->key), row);
        if (row->field && setting_is_string(row)) assert_in_range(row->max, 1, UINT8_MAX);
    }
}

static void a_long_name_is_refused_when_proposed_but_not_when_replayed(void **state)
{
    (void)state;
    char letters[UINT8_MAX + 1];
    memset(letters, 'x', sizeof letters);
    FOR_SETTINGS(row) {
        if (!row->key || row->type != VALUE_STRING || row->max > UINT8_MAX) continue;
        for (int64_t size = row->max; size <= row->max + 1; size++) {
            json_t *definition = json_pack("{s:s#}", row->key, letters, (int)size);
            assert_int_equal(policy_check_bounds(definition, NULL), size == row->max);
            assert_true(policy_check_definition(definition, false, NULL));
            json_decref(definition);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_row_is_complete),
        cmocka_unit_test(a_long_name_is_refused_when_proposed_but_not_when_replayed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
