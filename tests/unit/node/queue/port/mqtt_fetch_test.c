/* A port that was opened only to fetch retained messages closes with the reply. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/client/protocol.h"
#include "node/queue/port/port_internal.h"
#include "router/members.h"

enum { GROUP = 1, NODE = 1 };

struct bench {
    struct session session; /* First, so that a reply finds the rest. */
    struct broker broker;
    struct broker_connection *connection;
    const struct backend *backend;
    struct backend_channel *channel;
    unsigned replies;
    bool fetches_again; /* When the next reply arrives. */
};

static struct port *ask(struct bench *b, uint8_t op)
{
    b->backend->mqtt(b->backend->self, b->channel, GROUP, &(struct command_mqtt){.op = op}, 0);
    return channel_port_or_null(b->channel, GROUP);
}

static void reply(struct port *p, uint64_t number)
{
    port_effect(p, &(struct effect){.type = EFFECT_REPLY, .number = number});
}

static void on_reply(struct session *session, uint16_t channel, const struct backend_reply *answer)
{
    struct bench *b = (struct bench *)session;
    (void)channel, (void)answer;
    b->replies++;
    if (b->fetches_again) ask(b, MQTT_OP_BARRIER);
}

static void describe(const struct session *session, struct session_info *info)
{
    (void)session;
    *info = (struct session_info){.peer = ""};
}

static int set_up(void **state)
{
    static const struct session_protocol protocol = {.reply = on_reply, .info = describe};
    struct bench *b = *state = mem_zalloc(sizeof *b);
    struct topology *t = topology_create(GROUP + 1);
    struct topology_command tell =
        member_tell_command(NODE, slice_str("a@b"), slice_str(""), slice_str(""), (struct slice){0});
    struct topology_command raise = members_level_command(LEVEL_NOW);
    struct topology_result ignored;
    tell.group = LEVEL_NOW;
    topology_apply(t, 1, &tell, &ignored);
    topology_apply(t, 2, &raise, &ignored);
    b->session.protocol = &protocol;
    b->broker.params = (struct broker_params){.node = NODE, .shard_count = 1, .group_count = GROUP + 1, .topology = t};
    b->broker.leaders = mem_zalloc((GROUP + 1) * sizeof *b->broker.leaders);
    static struct broker_io io;
    b->broker.io = &io;
    ports_open(&b->broker);
    b->connection = broker_connection_open(&b->broker);
    broker_connection_attach(b->connection, &b->session, NULL, NULL);
    b->backend = broker_connection_backend(b->connection);
    b->channel = b->backend->channel_open(b->backend->self, 1);
    return 0;
}

static int tear_down(void **state)
{
    struct bench *b = *state;
    b->backend->channel_close(b->backend->self, b->channel);
    broker_connection_close(b->connection);
    ports_close(&b->broker);
    topology_destroy(b->broker.params.topology);
    mem_free(b->broker.leaders);
    mem_free(b);
    return 0;
}

static void the_port_closes_and_the_next_fetch_gets_another(void **state)
{
    struct bench *b = *state;
    struct port *p = ask(b, MQTT_OP_BARRIER);
    b->fetches_again = true;
    reply(p, p->last_number);
    assert_int_equal(b->replies, 1);
    assert_true(p->closing);
    struct port *next = channel_port_or_null(b->channel, GROUP);
    assert_true(next && next != p && !next->closing);
}

static void a_port_that_was_used_before_stays(void **state)
{
    struct bench *b = *state;
    struct port *p = ask(b, MQTT_OP_CONNECT);
    reply(p, p->last_number);
    assert_ptr_equal(ask(b, MQTT_OP_BARRIER), p);
    reply(p, p->last_number);
    assert_int_equal(b->replies, 2);
    assert_false(p->closing);
}

static void a_port_that_was_used_meanwhile_stays(void **state)
{
    struct bench *b = *state;
    struct port *p = ask(b, MQTT_OP_BARRIER);
    uint64_t number = p->last_number;
    command_empty_encode(port_write(p), COMMAND_RECEIPT);
    reply(p, number);
    assert_int_equal(b->replies, 1);
    assert_false(p->closing);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(the_port_closes_and_the_next_fetch_gets_another, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_port_that_was_used_before_stays, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_port_that_was_used_meanwhile_stays, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
