/* Who leads a group, and for how long a group that lost its leader counts as led. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/cluster/broker/broker_internal.h"
#include "node/queue/port/port_internal.h"

enum { GROUP = 1, GROUPS = 2 };

struct one_broker {
    struct broker broker;
    struct leader leaders[GROUPS];
    struct ports ports;
    struct list ports_of_group[GROUPS];
    struct reach reach[GROUPS];
};

/* At the start of a node nobody is known to lead. */
static struct broker *begin(struct one_broker *o)
{
    *o = (struct one_broker){
        .broker = {.params = {.node = 1, .shard_count = 1, .group_count = GROUPS}, .now_ms = 1000000}};
    o->broker.leaders = o->leaders;
    o->broker.ports = &o->ports;
    o->ports.of_group = o->ports_of_group;
    o->ports.reach = o->reach;
    readers_open(&o->broker);
    for (int i = 0; i < GROUPS; i++) list_init(&o->ports_of_group[i]);
    return &o->broker;
}

static void a_group_without_a_leader_yet_is_not_led(void **state)
{
    (void)state;
    struct one_broker o;
    struct broker *b = begin(&o);
    assert_false(broker_group_is_led(b, GROUP));
    leaders_set(b, GROUP, 0, 1);
    assert_false(broker_group_is_led(b, GROUP));
    leaders_set(b, GROUP, 2, 1);
    assert_true(broker_group_is_led(b, GROUP));
    readers_close(b);
}

static void a_leadership_that_changes_hands_is_no_reason_to_send_clients_away(void **state)
{
    (void)state;
    struct one_broker o;
    struct broker *b = begin(&o);
    leaders_set(b, GROUP, 2, 1);
    leaders_set(b, GROUP, 0, 1);
    assert_int_equal(broker_leader(b, GROUP), 0);
    assert_true(broker_group_is_led(b, GROUP));
    b->now_ms += BROKER_ELECTION_MS - 1;
    leaders_set(b, GROUP, 0, 2); /* heard once more, it does not begin anew */
    assert_true(broker_group_is_led(b, GROUP));
    b->now_ms++;
    assert_false(broker_group_is_led(b, GROUP));
    leaders_set(b, GROUP, 3, 3);
    assert_true(broker_group_is_led(b, GROUP));
    readers_close(b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_group_without_a_leader_yet_is_not_led),
        cmocka_unit_test(a_leadership_that_changes_hands_is_no_reason_to_send_clients_away),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
