/* What a node runs with is read from the configuration, which stays as it was given. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "config/config.h"
#include "node/runtime/start/settings.h"

static void members_to_ask_are_read_and_left(void **state)
{
    (void)state;
    const char *const given[] = {"a:1", "a:1,b:2", " a:1 , b:2 "};
    struct config *c = calloc(1, sizeof *c);
    struct node_settings *s = calloc(1, sizeof *s);
    for (size_t i = 0; i < sizeof given / sizeof given[0]; i++) {
        config_init(c);
        snprintf(c->cluster_join, sizeof c->cluster_join, "%s", given[i]);
        settings_fill(s, c);
        assert_string_equal(s->join[0], "a:1");
        if (i) assert_string_equal(s->join[1], "b:2");
        else assert_null(s->join[1]);
        assert_string_equal(c->cluster_join, given[i]);
        settings_free(s);
    }
    free(s);
    free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(members_to_ask_are_read_and_left)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
