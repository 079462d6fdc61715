/* An entry counts as dispensable only if that is known of each of its replicas. */
#include "node/runtime/recovery/aside_catalogue.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define KNOWN_META "{\"group\": 0, \"is_in_history\": true}"
#define FORKED_META "{\"group\": 0, \"is_in_history\": false}"
#define KNOWN "{\"group\": 1, \"is_in_history\": true}"
#define FORKED "{\"group\": 2, \"is_in_history\": false}"
#define UNANSWERED "{\"group\": 3}"
#define FORKED_AND_DAMAGED "{\"group\": 4, \"is_in_history\": false, \"problem\": \"\"}"
#define UNREADABLE "{\"problem\": \"\"}"
#define ENTRY(replicas) "{\"replicas\": [" replicas "]}"

static void verdicts(void **state)
{
    static const struct {
        const char *entry, *cluster_lacks;
        bool may_have_last_copy;
    } cases[] = {
        {"{}", "unknown", true},
        {ENTRY(""), "nothing", false},
        {ENTRY(KNOWN_META "," KNOWN), "nothing", false},
        {"{\"reason\": \"truncated\"}", "unconfirmed", false},
        {ENTRY(KNOWN ",{\"reason\": \"truncated\"}"), "unconfirmed", false},
        {ENTRY(FORKED_META), "definitions", false},
        {ENTRY(KNOWN "," FORKED_META), "unknown", true},
        {ENTRY(KNOWN_META "," KNOWN "," UNANSWERED), "unknown", true},
        {ENTRY(KNOWN "," UNREADABLE), "unknown", true},
        {ENTRY(FORKED_AND_DAMAGED), "unknown", true},
        {ENTRY(FORKED "," UNANSWERED "," KNOWN), "messages", true},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        json_t *entry = json_loads(cases[i].entry, 0, NULL);
        aside_judge(entry);
        assert_string_equal(json_string_value(json_object_get(entry, "cluster_lacks")), cases[i].cluster_lacks);
        assert_int_equal(aside_may_have_last_copy(entry), cases[i].may_have_last_copy);
        json_decref(entry);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(verdicts)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
