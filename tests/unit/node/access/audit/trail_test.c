/* The audit trail's bounds, and the log line of an event. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/access/audit/trail.h"
#include "node/formats/message/table.h"

static struct audit_event *event_by(const char *name, const char *protocol)
{
    return audit_event_create(name, &(struct audit_actor){slice_str("ann"), slice_str("10.0.0.1"), protocol}, true);
}

struct seen {
    size_t count;
    uint64_t last_ms;
    const char *first;
};

static void see(void *arg, const struct audit_event *e, uint64_t at_ms)
{
    struct seen *seen = arg;
    assert_true(at_ms > seen->last_ms);
    seen->last_ms = at_ms;
    if (!seen->count++) seen->first = e->name;
}

static void clients_cannot_push_out_what_operators_did(void **state)
{
    (void)state;
    struct audit_trail *t = audit_trail_create();
    struct audit_event *change = event_by("user.created", AUDIT_PROTOCOL_HTTP),
                       *noise = event_by("queue.deleted", "stream");
    struct seen seen = {0};
    audit_trail_add(t, change, 1);
    for (uint64_t at_ms = 2; at_ms <= 2500; at_ms++) audit_trail_add(t, noise, at_ms);
    audit_trail_walk(t, see, &seen);
    assert_int_equal(seen.count, AUDIT_TRAIL_MAX + 1);
    assert_string_equal(seen.first, "user.created");
    assert_int_equal(seen.last_ms, 2500);
    audit_event_destroy(change);
    audit_event_destroy(noise);
    audit_trail_destroy(t);
}

static void the_line_has_the_actor_first_and_survives_any_size(void **state)
{
    (void)state;
    char line[200];
    struct audit_event *e = event_by("queue.purged", "stream");
    audit_event_put(e, "name", slice_of("pay\0\" by=\"bob", 13));
    amqp_table_put_integer(&e->fields, "messages", 3);
    audit_event_line(e, line, sizeof line);
    assert_string_equal(line, "audit queue.purged by=\"ann\" source=\"10.0.0.1\" protocol=\"stream\" "
                              "name=\"pay \\\" by=\\\"bob\" messages=3");
    for (size_t size = 2; size < sizeof line; size++) {
        audit_event_line(e, line, size);
        assert_true(strlen(line) < size);
    }
    audit_event_destroy(e);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clients_cannot_push_out_what_operators_did),
        cmocka_unit_test(the_line_has_the_actor_first_and_survives_any_size),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
