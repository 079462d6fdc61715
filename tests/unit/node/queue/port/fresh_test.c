/* A node that does not know a queue asks the meta group's leader, and says no only when its own copy of the topology has come
 * as far as the leader's was. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "node/queue/client/protocol.h"
#include "node/queue/port/port_internal.h"
#include "node/queue/port/rebind.h"
#include "router/members.h"
#include "router/members_internal.h"
#include "router/topology_internal.h"

enum { SELF = 1, OTHER = 2, LEADERS = 9 /* index of the leader's copy */, PATIENCE_MS = 60000 };

struct bench {
    struct broker broker;
    struct broker_io io;
    struct session session;
    struct backend_reply reply;
    unsigned replies;
    struct broker_connection *connection;
    struct backend_channel *channel;
};

static void on_reply(struct session *s, uint16_t channel, const struct backend_reply *reply)
{
    struct bench *b = (struct bench *)((char *)s - offsetof(struct bench, session));
    assert_int_equal(channel, 1);
    b->reply = *reply;
    b->replies++;
}

static void on_registry(struct session *s, uint64_t now_ms)
{
    (void)s, (void)now_ms;
}

static void on_close(struct session *s, uint16_t reply_code, const char *text, uint64_t now_ms)
{
    (void)s, (void)text, (void)now_ms;
    assert_int_equal(reply_code, 320);
}

static const struct session_protocol protocol = {.reply = on_reply, .registry_changed = on_registry, .close = on_close};

static void send_on_link(void *self, uint8_t node, struct slice head, const struct part *parts, uint32_t count)
{
    (void)self, (void)head, (void)parts, (void)count;
    assert_int_equal(node, OTHER);
}

static bool is_connected(void *self, uint8_t node)
{
    (void)self;
    return node == OTHER;
}

static void apply(struct bench *b, uint64_t index)
{
    struct topology_result result;
    struct topology_command tell =
        member_tell_command(SELF, slice_str("a@b"), slice_str(""), slice_str(""), slice_of(NULL, 0));
    tell.group = (uint32_t)index; /* a change each time */
    topology_apply(b->broker.params.topology, index, &tell, &result);
    assert_int_equal(result.reply_code, 0);
    ports_topology_changed(&b->broker, false);
}

/* The client has asked, and the leader has answered. */
static void begin(struct bench *b)
{
    *b = (struct bench){.session = {&protocol}, .io = {.self = b, .send = send_on_link, .connected = is_connected}};
    b->broker.params = (struct broker_params){.node = SELF,
                                              .shard_count = 1,
                                              .group_count = 2,
                                              .topology = topology_create(2),
                                              .question_timeout_ms = PATIENCE_MS};
    b->broker.io = &b->io;
    b->broker.leaders = mem_zalloc(2 * sizeof *b->broker.leaders);
    b->broker.leaders[0] = (struct leader){.node = OTHER, .term = 5};
    ports_open(&b->broker);
    ports_topology_left(&b->broker);
    b->connection = broker_connection_open(&b->broker);
    broker_connection_attach(b->connection, &b->session, NULL, NULL);
    const struct backend *backend = broker_connection_backend(b->connection);
    b->channel = backend->channel_open(backend->self, 1);
    apply(b, LEADERS - 2);
    assert_false(backend->topology_is_fresh(backend->self));
    backend->refresh(backend->self, b->channel);
    struct port *meta = broker_meta_port(&b->broker);
    port_effect(meta, &(struct effect){.type = EFFECT_REPLY,
                                       .number = meta->last_number,
                                       .code = REPLY_OK,
                                       .result.topology.index = LEADERS});
}

static void end(struct bench *b)
{
    const struct backend *backend = broker_connection_backend(b->connection);
    backend->channel_close(backend->self, b->channel);
    broker_connection_close(b->connection);
    ports_close(&b->broker);
    topology_destroy(b->broker.params.topology);
    mem_free(b->broker.leaders);
}

static void a_copy_that_is_behind_catches_up_first(void **state)
{
    (void)state;
    struct bench b;
    begin(&b);
    const struct backend *backend = broker_connection_backend(b.connection);
    apply(&b, LEADERS - 1);
    assert_int_equal(b.replies, 0);
    assert_false(backend->topology_is_fresh(backend->self));
    apply(&b, LEADERS);
    assert_int_equal(b.replies, 1);
    assert_int_equal(b.reply.reply_code, 0);
    assert_true(backend->topology_is_fresh(backend->self));
    end(&b);
}

static void a_copy_that_stays_behind_knows_nothing(void **state)
{
    (void)state;
    struct bench b;
    begin(&b);
    b.broker.now_ms += PATIENCE_MS;
    ports_tick(&b.broker);
    assert_int_equal(b.replies, 1);
    assert_int_equal(b.reply.reply_code, 541);
    end(&b);
}

static void who_leaves_meanwhile_is_forgotten(void **state)
{
    (void)state;
    struct bench b;
    begin(&b);
    end(&b);
    assert_int_equal(b.replies, 0);
}

/* Put on the old port again, two such questions chased each other until memory ran out. */
static void under_a_new_epoch_the_new_port_asks(void **state)
{
    (void)state;
    struct bench b;
    begin(&b);
    broker_topology_refresh(&b.broker);
    broker_take_epoch(&b.broker, b.broker.epoch + 1);
    assert_int_equal(broker_meta_port(&b.broker)->last_number, 1);
    end(&b);
}

static void reply_with_lagging_node(struct bench *b, uint8_t node)
{
    struct port *meta = broker_meta_port(&b->broker);
    port_effect(meta, &(struct effect){.type = EFFECT_REPLY, .number = meta->last_number, .consumer = node});
}

static void a_policy_change_waits_while_a_leader_lags(void **state)
{
    (void)state;
    struct topology_command clear =
        registry_clear_command(REGISTRY_POLICY, slice_str("/"), slice_str("p"), slice_str(""));
    for (int catches_up = 0; catches_up < 2; catches_up++) {
        struct bench b;
        begin(&b);
        apply(&b, LEADERS);
        b.replies = 0;
        question_change(&b.broker, b.channel, &clear, 0);
        for (int round = 0; round < 3; round++) {
            reply_with_lagging_node(&b, OTHER);
            questions_tick(&b.broker);
        }
        assert_int_equal(b.replies, 0);
        if (catches_up) reply_with_lagging_node(&b, 0);
        b.broker.now_ms += PATIENCE_MS;
        questions_tick(&b.broker);
        assert_int_equal(b.replies, 1);
        assert_int_equal(b.reply.reply_code, catches_up ? 0 : 541);
        end(&b);
    }
}

/* Returns true if the request is answered although the meta group is silent. */
static bool is_answered_here(struct bench *b, const struct topology_command *command)
{
    const struct backend *backend = broker_connection_backend(b->connection);
    b->replies = 0;
    backend->change(backend->self, b->channel, command, 0);
    rebind_flush(&b->broker);
    if (b->replies) assert_int_equal(b->reply.reply_code, 0);
    else question_free(b->channel->question);
    return b->replies;
}

static void an_existing_binding_needs_no_other_node_unless_it_may_have_been_deleted(void **state)
{
    (void)state;
    struct bench b;
    struct topology_result result;
    struct topology_command bind = {.type = TOPOLOGY_BIND,
                                    .vhost = slice_str("/"),
                                    .source = slice_str("amq.direct"),
                                    .name = slice_str("amq.fanout"),
                                    .to_exchange = true};
    struct topology_command unbind = bind;
    unbind.type = TOPOLOGY_UNBIND;
    begin(&b);
    apply(&b, LEADERS);
    assert_false(is_answered_here(&b, &bind));
    topology_apply(b.broker.params.topology, LEADERS + 1, &bind, &result);
    assert_true(result.created);
    rebind_note_change(&b.broker, &bind);
    assert_false(is_answered_here(&b, &bind)); /* Other nodes may not have it yet. */
    b.broker.now_ms += 2000;
    b.broker.params.topology->members->level = LEVEL_OF_VERSION_1_2;
    assert_false(is_answered_here(&b, &bind));
    b.broker.params.topology->members->level = LEVEL_OF_VERSION_1_3;
    assert_true(is_answered_here(&b, &bind));

    question_declare_ahead(&b.broker, b.channel, &unbind);
    assert_false(is_answered_here(&b, &bind));
    question_free(LIST_ITEM(b.channel->ahead.next, struct question, ahead_link));
    assert_true(is_answered_here(&b, &bind));

    ports_topology_left(&b.broker);
    assert_false(is_answered_here(&b, &bind));
    end(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_policy_change_waits_while_a_leader_lags),
        cmocka_unit_test(an_existing_binding_needs_no_other_node_unless_it_may_have_been_deleted),
        cmocka_unit_test(a_copy_that_is_behind_catches_up_first),
        cmocka_unit_test(a_copy_that_stays_behind_knows_nothing),
        cmocka_unit_test(who_leaves_meanwhile_is_forgotten),
        cmocka_unit_test(under_a_new_epoch_the_new_port_asks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
