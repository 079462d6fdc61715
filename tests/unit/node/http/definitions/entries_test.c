/* What is refused in a file of definitions before anything of it is done, in words that name the member. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "node/http/definitions/entries.h"

struct entry {
    const char *section, *text;
    const char *words; /* of the refusal; NULL: it is sound */
};

static void check(const struct entry *e)
{
    struct err why = {0};
    json_t *entry = json_loads(e->text, 0, NULL);
    assert_non_null(entry);
    bool sound = definitions_entry_is_sound(e->section, entry, &why);
    if (sound != !e->words || (e->words && strcmp(why.text, e->words) != 0))
        fail_msg("%s %s: %s", e->section, e->text, sound ? "sound" : why.text);
    json_decref(entry);
}

static void check_all(const struct entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) check(&entries[i]);
}

/* A queue without a name would get one of the server's, a binding without a destination the queue declared last. */
static void names_that_amqp_would_fill_in_are_asked_for(void **state)
{
    (void)state;
    static const struct entry entries[] = {
        {"queues", "{\"vhost\":\"/\"}", "name is missing"},
        {"queues", "{\"name\":\"\",\"vhost\":\"/\"}", "name is missing"},
        {"exchanges", "{\"name\":null,\"type\":\"direct\"}", "name is missing"},
        {"exchanges", "{\"name\":\"\",\"type\":\"direct\"}", NULL},
        {"bindings", "{\"destination\":\"q\"}", "source is missing"},
        {"bindings", "{\"source\":\"amq.topic\",\"dest\":\"q\"}", "destination is missing"},
        {"bindings", "{\"source\":\"\",\"destination\":\"q\",\"destination_type\":\"queue\"}", NULL},
    };
    check_all(entries, sizeof entries / sizeof entries[0]);
}

static void wrong_types_are_named(void **state)
{
    (void)state;
    static const struct entry entries[] = {
        {"users", "{\"name\":\"u\",\"tags\":{\"administrator\":true}}", "tags must be a string or an array of strings"},
        {"users", "{\"name\":\"u\",\"tags\":[5]}", "tags must be a string or an array of strings"},
        {"users", "{\"name\":\"u\",\"tags\":{}}", NULL},
        {"users", "{\"name\":\"u\",\"limits\":5}", "limits must be a JSON object"},
        {"users", "{\"name\":\"u\",\"limits\":[]}", NULL},
        {"vhosts", "{\"name\":\"v\",\"limits\":[{\"name\":\"max-queues\",\"value\":5}]}", NULL},
        {"bindings", "{\"source\":\"e\",\"destination\":\"q\",\"destination_type\":\"Queue\"}",
         "destination_type must be \"queue\" or \"exchange\""},
        {"parameters", "{\"component\":\"vhost-limits\",\"name\":\"limits\",\"value\":50}",
         "value must be a JSON object"},
        {"parameters", "{\"component\":\"own\",\"name\":\"n\",\"value\":50}", NULL},
        {"policies", "{\"name\":\"p\",\"priority\":1.5}", "priority must be an integer"},
        {"policies", "{\"name\":\"p\",\"priority\":1.0}", NULL},
    };
    check_all(entries, sizeof entries / sizeof entries[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_that_amqp_would_fill_in_are_asked_for),
        cmocka_unit_test(wrong_types_are_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
