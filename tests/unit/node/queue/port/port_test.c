/* The names of ports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/port/port_internal.h"

enum { GROUP = 1, SHARD = 3 };

static int set_up(void **state)
{
    struct broker *b = mem_zalloc(sizeof *b);
    b->params = (struct broker_params){.node = 1, .shard = SHARD, .shard_count = 4, .group_count = 2, .topology = topology_create(2)};
    b->leaders = mem_zalloc(2 * sizeof *b->leaders);
    static struct broker_io io;
    b->io = &io;
    ports_open(b);
    *state = b;
    return 0;
}

static int tear_down(void **state)
{
    struct broker *b = *state;
    ports_close(b);
    topology_destroy(b->params.topology);
    mem_free(b->leaders);
    mem_free(b);
    return 0;
}

static void a_late_answer_to_a_closed_port_finds_no_other(void **state)
{
    struct port *closed = port_open(*state, GROUP, PORT_OF_CHANNEL);
    uint64_t id = closed->id;
    port_close(closed);
    port_open(*state, GROUP, PORT_OF_CHANNEL);
    assert_null(broker_port(*state, id));
}

static void names_begin_again_without_those_in_use(void **state)
{
    struct broker *b = *state;
    struct port *old = port_open(b, GROUP, PORT_OF_CHANNEL);
    b->ports->counter = PORT_COUNTER_MAX - 1;
    struct port *last = port_open(b, GROUP, PORT_OF_CHANNEL), *next = port_open(b, GROUP, PORT_OF_CHANNEL);
    assert_int_equal(port_shard(last->id), SHARD);
    assert_int_equal(next->id, old->id + BROKER_SHARDS_MAX);
    assert_ptr_equal(broker_port(b, old->id), old);
}

static void note_confirm(void *arg, uint32_t group, uint64_t tag, bool ok)
{
    (void)group;
    ((char *)arg)[tag - 1] = ok ? 'a' : 'n';
}

static void a_refusal_outlasts_the_late_confirm_of_an_earlier_command(void **state)
{
    char answers[] = "---";
    struct port *p = port_open(*state, GROUP, PORT_OF_CHANNEL);
    p->confirmed = note_confirm;
    p->confirmed_arg = answers;
    for (uint64_t tag = 1; tag <= 3; tag++) {
        command_empty_encode(port_write(p), COMMAND_RECEIPT);
        port_tag(p, tag);
    }
    port_effect(p, &(struct effect){.type = EFFECT_REFUSED, .number = 2});
    port_effect(p, &(struct effect){.type = EFFECT_APPLIED, .number = 1});
    port_effect(p, &(struct effect){.type = EFFECT_APPLIED, .number = 3});
    assert_string_equal(answers, "ana");
    assert_int_equal(p->refused_count, 0);
}

/* The group sets `redelivered` only up to the number in the close. The numbers of a take-over lie beyond what has arrived. */
static void a_close_reports_the_deliveries_of_a_moved_queue_as_seen(void **state)
{
    const struct {
        uint64_t in_hand, taken_over_up_to, seen;
    } cases[] = {{3, 0, 3}, {3, 900, 900}, {901, 900, 901}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct broker_connection *connection = broker_connection_open(*state);
        const struct backend *backend = broker_connection_backend(connection);
        struct backend_channel *channel = backend->channel_open(backend->self, 1);
        struct port *p = channel_port(channel, GROUP);
        command_empty_encode(port_write(p), COMMAND_RECEIPT); /* This keeps the port open until the group has applied it. */
        port_written(p);
        p->in_hand = cases[i].in_hand;
        p->taken_over_up_to = cases[i].taken_over_up_to;
        backend->orderly(backend->self, channel, CLOSE_FAILS_NONE);
        assert_false(backend->channel_close(backend->self, channel));
        assert_int_equal(p->orderly.kind, CLOSE_FAILS_NONE);
        assert_int_equal(p->orderly.received, cases[i].seen);
        broker_connection_close(connection);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_late_answer_to_a_closed_port_finds_no_other, set_up, tear_down),
        cmocka_unit_test_setup_teardown(names_begin_again_without_those_in_use, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refusal_outlasts_the_late_confirm_of_an_earlier_command, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_close_reports_the_deliveries_of_a_moved_queue_as_seen, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
