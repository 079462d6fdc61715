/* MQTT's replicated state: sessions and retained messages. Each restart() also compares the digests. */
#include "node/queue/machine/mqtt/private.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/queues/queues.h"
#include "tests/unit/node/queue/machine/accounting.h"
#include "tests/unit/node/queue/machine/mqtt_commands.h"

enum { QUEUE = 7 };

static const struct test_message will = {"w", "gone"};

static void ask(struct bench *b, unsigned port, struct command_mqtt c)
{
    put_mqtt(begin(b, port), c, NULL);
    end(b, port);
}

/* The client is "a" unless `c` names another. */
static void connect_as(struct bench *b, unsigned port, struct command_mqtt c, const struct test_message *last_will)
{
    c.op = MQTT_OP_CONNECT;
    if (!c.name.size) c.name = slice_str("a");
    put_mqtt(begin(b, port), c, last_will);
    end(b, port);
}

static void resume(struct bench *b, unsigned port)
{
    connect_as(b, port, (struct command_mqtt){.expiry_s = 10}, NULL);
}

static void consume(struct bench *b, unsigned port)
{
    attach_as(b, port, &(struct command_attach){.queue = QUEUE, .consumer = 1, .flags = ATTACH_MQTT_SESSION});
}

static void declare_auto_delete(struct bench *b)
{
    struct queue_settings settings = plain_settings();
    settings.auto_delete = true;
    settings.delivery_limit = 0;
    configure(b, QUEUE, settings);
}

static void open_session(struct bench *b)
{
    declare_auto_delete(b);
    resume(b, 1);
    hears(b, "1:ok 0 0");
    consume(b, 1);
}

static void send_message(struct bench *b, unsigned port, struct test_message m)
{
    put_mqtt_publish(begin(b, port), m);
    end(b, port);
}

static struct queue_machine_figures figures(struct bench *b)
{
    struct queue_machine_figures f;
    queue_machine_figures(b->queues, &f);
    return f;
}

/* Returns the bodies of the messages that the last entry has forwarded, each after a space. */
static const char *forwarded(struct bench *b)
{
    buf_clear(&b->line);
    for (size_t i = 0; i < b->effects.count; i++)
        if (b->effects.items[i].type == EFFECT_DEAD_LETTER) bench_put_body(b, &b->effects.items[i]);
    buf_put_u8(&b->line, 0);
    return (const char *)b->line.data;
}

/* The text of the last entry's reply. */
static struct slice reply_text(struct bench *b)
{
    for (size_t i = 0; i < b->effects.count; i++)
        if (b->effects.items[i].type == EFFECT_REPLY) return b->effects.items[i].text;
    fail_msg("there is no reply");
    return (struct slice){0};
}

/* Returns the one sent packet ID that the reply to CONNECT has; its ID is 0 if there is none. */
static struct mqtt_outbound outbound(struct bench *b)
{
    struct mqtt_outbound o = {0};
    struct reader r = reader_of(reply_text(b));
    reader_counted(&r);
    reader_counted(&r);
    r = reader_of(reader_counted(&r));
    mqtt_outbound_next(&r, &o);
    assert_false(r.failed || reader_left(&r));
    return o;
}

/* --- Sessions --- */

static void a_takeover_fences_the_older_port_and_keeps_the_order(void **state)
{
    struct bench *b = *state;
    open_session(b);
    publish(b, QUEUE, "m1");
    publish(b, QUEUE, "m2");
    restart(b);
    resume(b, 2);
    hears(b, "1:cancelled c4294967295; 2:ok 1 7");
    ack(b, 1, 1);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("t")});
    hears(b, "1:not-found");
    send_message(b, 1, (struct test_message){"t", "late", .once = 1});
    hears(b, "1:refused 5");
    consume(b, 1);
    hears(b, "1:exclusive");
    close_port(b, 1);
    consume(b, 2);
    hears(b, "2:ok 0 0; 2:deliver c1 #1 m1 again; 2:deliver c1 #2 m2 again");
}

static void a_session_belongs_to_its_user_and_vhost(void **state)
{
    struct bench *b = *state;
    open_session(b);
    connect_as(b, 2, (struct command_mqtt){.flags = MQTT_CLEAN_START, .user = slice_str("bob")}, NULL);
    hears(b, "2:exclusive");
    connect_as(b, 2, (struct command_mqtt){.vhost_id = TEST_VHOST_ID + 1}, NULL);
    hears(b, "2:ok 0 0");
    connect_as(b, 3, (struct command_mqtt){.flags = MQTT_REPLACES_USER, .user = slice_str("bob")}, NULL);
    hears(b, "1:cancelled c4294967295; 3:ok 1 7");
    resume(b, 4);
    hears(b, "4:exclusive");
}

static void the_limit_of_sessions_spares_those_that_exist(void **state)
{
    struct bench *b = *state;
    resume(b, 1);
    close_port(b, 1);
    connect_as(b, 2, (struct command_mqtt){.name = slice_str("b"), .number = 1}, NULL);
    hears(b, "2:in-use");
    connect_as(b, 2, (struct command_mqtt){.number = 1}, NULL);
    hears(b, "2:ok 1 0");
}

static void subscriptions_survive_until_a_clean_start(void **state)
{
    struct bench *b = *state;
    open_session(b);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("x"), .flags = 1});
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("y")});
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("x"), .flags = 2});
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_UNSUBSCRIBE, .name = slice_str("y")});
    close_port(b, 1);
    restart(b);
    resume(b, 2);
    assert_true(slice_equal(reply_text(b), slice_of("\4\1x\2\0\0\0\3", 8)));
    connect_as(b, 3, (struct command_mqtt){.flags = MQTT_CLEAN_START}, NULL);
    hears(b, "2:cancelled c4294967295; unused q7; 3:ok 0 0");
    assert_true(slice_equal(reply_text(b), slice_of("\0\0\0\4", 4)));
}

static void a_session_expires_with_its_queue_but_not_during_downtime(void **state)
{
    struct bench *b = *state;
    open_session(b);
    pass(b, 60000);
    node_down(b);
    pass(b, 9000);
    restart(b);
    b->term++;
    pass(b, 0);
    pass(b, 9999);
    assert_int_equal(figures(b).mqtt_sessions, 1);
    pass(b, 1);
    hears(b, "unused q7");
    assert_int_equal(figures(b).mqtt_sessions, 0);
}

static void a_will_survives_its_node_and_a_reconnect_cancels_it(void **state)
{
    struct bench *b = *state;
    const struct command_mqtt delayed = {.expiry_s = 10, .will_delay_s = 2};
    connect_as(b, 1, delayed, &will);
    lose_port(b, 1);
    pass(b, 1500);
    connect_as(b, 2, delayed, &will);
    pass(b, 5000);
    hears(b, "");
    node_down(b);
    restart(b);
    pass(b, 1999);
    hears(b, "");
    pass(b, 2);
    assert_string_equal(forwarded(b), " gone");
    pass(b, 60000);
    hears(b, "");
}

static void a_connect_learns_that_the_will_is_still_on_its_way(void **state)
{
    struct bench *b = *state;
    const struct command_mqtt pending = {.op = MQTT_OP_PENDING, .number = mqtt_client_hash(slice_str("a"))};
    connect_as(b, 1, (struct command_mqtt){0}, &will);
    connect_as(b, 2, (struct command_mqtt){0}, &will);
    assert_string_equal(forwarded(b), " gone");
    assert_non_null(strstr(bench_line(b), "2:ok 2 0"));
    restart(b);
    ask(b, 2, pending);
    hears(b, "2:ok 1 0");
    dead_lettered(b, 1, UINT64_MAX);
    ask(b, 2, pending);
    hears(b, "2:ok 0 0");
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_UPDATE, .flags = MQTT_DROPS_WILL});
    close_port(b, 2);
    assert_string_equal(forwarded(b), "");
}

static void messages_that_wait_to_be_forwarded_are_bounded(void **state)
{
    struct bench *b = *state;
    const struct test_message retained = {"t", "m", .retain = true}, first = {"t", "m", .once = 1};
    resume(b, 1);
    send_message(b, 1, first);
    struct chunk_writer *w = begin(b, 2);
    for (unsigned i = 1; i < MQTT_PENDING_MAX; i++) put_mqtt_publish(w, retained);
    end(b, 2);
    restart(b);
    send_message(b, 1, first);
    assert_null(strstr(bench_line(b), "refused"));
    send_message(b, 1, (struct test_message){"t", "m", .once = 2});
    hears(b, "1:refused 4");
    send_message(b, 1, retained);
    hears(b, "1:refused 5");
    send_message(b, 1, (struct test_message){"t", "m", .retain = true, .at_qos_0 = true}); /* It would wait in line. */
    hears(b, "1:refused 6");
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_FITS, .name = slice_str("t")});
    hears(b, "1:in-use");
    send_message(b, 1, (struct test_message){"t", "other", .retain = true, .vhost_id = TEST_VHOST_ID + 1});
    assert_string_equal(forwarded(b), " other");
    dead_lettered(b, 1, UINT64_MAX);
    send_message(b, 1, (struct test_message){"t", "again", .once = 2});
    assert_string_equal(forwarded(b), " again");
}

static void a_publish_at_qos_2_is_forwarded_once_until_its_release(void **state)
{
    struct bench *b = *state;
    const struct test_message m = {"t", "m", .once = 300};
    resume(b, 1);
    send_message(b, 1, m);
    assert_string_equal(forwarded(b), " m");
    restart(b);
    resume(b, 2);
    send_message(b, 2, m);
    hears(b, "");
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_PUBREL, .packet_id = 300});
    send_message(b, 2, m);
    assert_string_equal(forwarded(b), " m");
}

static void a_sent_id_is_kept_until_pubcomp(void **state)
{
    struct bench *b = *state;
    open_session(b);
    publish(b, QUEUE, "m");
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SENDING, .packet_id = 9, .number = 1});
    restart(b);
    resume(b, 2);
    struct mqtt_outbound sent = outbound(b);
    assert_true(sent.id == 9 && sent.place);
    consume(b, 2);
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_PUBREC, .packet_id = 9, .number = 1});
    counts(b, QUEUE, 0, 0);
    resume(b, 3);
    assert_true(outbound(b).id == 9 && !outbound(b).place);
    ask(b, 3, (struct command_mqtt){.op = MQTT_OP_PUBCOMP, .packet_id = 9});
    resume(b, 4);
    assert_int_equal(outbound(b).id, 0);
}

static void the_id_of_a_purged_message_is_released(void **state)
{
    struct bench *b = *state;
    open_session(b);
    publish(b, QUEUE, "m");
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SENDING, .packet_id = 9, .number = 1});
    close_port(b, 1);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    resume(b, 2);
    assert_true(outbound(b).id == 9 && !outbound(b).place);
}

static void a_shared_queue_stays_for_its_longest_member(void **state)
{
    struct bench *b = *state;
    declare_auto_delete(b);
    attach(b, 1, QUEUE, 1, 0);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SHARE, .queue = QUEUE, .number = 1, .expiry_s = 5});
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SHARE, .queue = QUEUE, .number = 3, .expiry_s = 50});
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SHARE, .queue = QUEUE, .number = 3});
    close_port(b, 1);
    restart(b);
    pass(b, 4999);
    hears(b, "");
    pass(b, 1);
    hears(b, "unused q7");
}

static void the_upgrade_lifts_only_the_former_default_expiry(void **state)
{
    enum { DAY_S = 86400, SHARED = QUEUE + 1 };
    struct bench *b = *state;
    struct queue_settings shared = plain_settings();
    shared.auto_delete = true;
    declare_auto_delete(b);
    configure(b, SHARED, shared);
    connect_as(b, 1, (struct command_mqtt){.expiry_s = DAY_S}, NULL);
    consume(b, 1);
    attach(b, 1, SHARED, 2, 0);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SHARE, .queue = SHARED, .number = 1, .expiry_s = DAY_S});
    connect_as(b, 2, (struct command_mqtt){.name = slice_str("b"), .expiry_s = DAY_S + 1}, NULL);
    close_port(b, 1);
    close_port(b, 2);
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .version_1_3 = true});
    end_system(b);
    restart(b);
    assert_int_equal(figures(b).mqtt_sessions, 2);
    pass(b, UINT64_C(3000) * DAY_S);
    hears(b, "");
    assert_int_equal(figures(b).mqtt_sessions, 1);
}

static void a_shared_queue_ends_with_the_last_of_many_members(void **state)
{
    enum { MEMBERS = 3000 };
    struct bench *b = *state;
    struct command_mqtt share = {.op = MQTT_OP_SHARE, .queue = QUEUE, .expiry_s = 5};
    reach_version_1(b);
    declare_auto_delete(b);
    for (share.number = 1; share.number <= MEMBERS; share.number++) ask(b, 1, share);
    restart(b);
    share.expiry_s = 0;
    share.flags = MQTT_LEAVES;
    for (share.number = 1; share.number <= MEMBERS; share.number++) {
        ask(b, 1, share);
        assert_int_equal(strstr(bench_line(b), "unused q7") != NULL, share.number == MEMBERS);
    }
}

/* Returns the generation in the reply to CONNECT. */
static uint64_t generation(struct bench *b)
{
    struct reader r = reader_of(reply_text(b));
    for (int list = 0; list < 3; list++) reader_counted(&r);
    return reader_varint(&r);
}

static void an_older_connection_cannot_withdraw_a_member(void **state)
{
    struct bench *b = *state;
    struct command_mqtt share = {.op = MQTT_OP_SHARE, .queue = QUEUE, .number = 1, .expiry_s = 5}, late = share;
    declare_auto_delete(b);
    resume(b, 1);
    late.generation = generation(b);
    late.expiry_s = 0;
    resume(b, 2);
    share.generation = generation(b);
    attach(b, 2, QUEUE, 1, 0);
    ask(b, 2, share);
    restart(b);
    ask(b, 1, late);
    close_port(b, 2);
    pass(b, 5000);
    hears(b, "unused q7");
}

static void a_connect_at_a_limit_only_replaces_a_connection_of_its_user(void **state)
{
    struct bench *b = *state;
    struct command_mqtt limited = {.flags = MQTT_ONLY_TAKES_OVER, .expiry_s = 10}, foreign = limited;
    foreign.flags |= MQTT_REPLACES_USER;
    foreign.user = slice_str("bob");
    connect_as(b, 1, limited, NULL);
    assert_int_equal(figures(b).mqtt_sessions, 0);
    resume(b, 1);
    connect_as(b, 2, foreign, NULL);
    assert_int_equal(reply_text(b).size, 0);
    connect_as(b, 2, limited, NULL);
    assert_true(generation(b));
    close_port(b, 2);
    connect_as(b, 3, limited, NULL);
    assert_int_equal(reply_text(b).size, 0);
}

/* Joins a shared subscription, and ends the session with a clean start. Returns the size of its departure's details. */
static size_t join_and_end(struct bench *b, struct buf *details)
{
    struct command_mqtt share = {MQTT_OP_SHARE, .queue = QUEUE, .number = mqtt_client_hash(slice_str("a"))};
    struct content content = {0};
    resume(b, 1);
    share.generation = generation(b);
    share.expiry_s = 10;
    ask(b, 1, share);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("$share/g/t")});
    connect_as(b, 2, (struct command_mqtt){.flags = MQTT_CLEAN_START}, NULL);
    for (size_t i = 0; i < b->effects.count; i++)
        if (b->effects.items[i].type == EFFECT_DEAD_LETTER)
            assert_true(content_decode(part_slice(b->effects.items[i].content), &content));
    buf_set(details, content.mqtt);
    return details->size;
}

static void a_departure_withdraws_only_the_session_that_ended(void **state)
{
    struct bench *b = *state;
    struct buf late = {0}, last = {0};
    declare_auto_delete(b);
    assert_false(join_and_end(b, &late));
    machine_upgrade(b->queues, MACHINE_VERSION_1_0);
    assert_true(join_and_end(b, &late));
    assert_true(join_and_end(b, &last));
    restart(b);
    assert_true(mqtt_take_departure(b->queues, queue_find(b->queues, QUEUE), buf_slice(&late), NULL));
    assert_true(queue_machine_keeps_queue(b->queues, QUEUE));
    assert_true(mqtt_take_departure(b->queues, queue_find(b->queues, QUEUE), buf_slice(&last), NULL));
    assert_false(queue_machine_keeps_queue(b->queues, QUEUE));
    buf_close(&late);
    buf_close(&last);
}

static void an_id_at_qos_1_survives_a_restart(void **state)
{
    struct bench *b = *state;
    open_session(b);
    publish(b, QUEUE, "m");
    ask(b, 1, (struct command_mqtt){MQTT_OP_SENDING, MQTT_AT_QOS_1, .packet_id = 9, .number = 1});
    restart(b);
    resume(b, 2);
    assert_int_equal(outbound(b).id, 9);
    assert_true(outbound(b).is_qos_1);
    assert_true(outbound(b).place);
}

static void after_a_fork_no_message_is_taken_for_a_repetition(void **state)
{
    struct bench *b = *state;
    const struct test_message m = {"t", "m", .once = 300};
    resume(b, 1);
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_SUBSCRIBE, .name = slice_str("t"), .flags = 2});
    send_message(b, 1, m);
    queue_machine_promote(b->queues, &(struct promotion){.is_fork = true});
    restart(b);
    connect_as(b, 2, (struct command_mqtt){.expiry_s = 10, .packet_id = 1}, NULL);
    assert_true(outbound(b).id == 1 && !outbound(b).place);
    send_message(b, 2, m);
    assert_string_equal(forwarded(b), " m");
    ask(b, 2, (struct command_mqtt){.op = MQTT_OP_PUBCOMP, .packet_id = 1});
    restart(b);
    connect_as(b, 3, (struct command_mqtt){.expiry_s = 10, .packet_id = 1}, NULL);
    assert_int_equal(outbound(b).id, 0);
    hears(b, "2:cancelled c4294967295; 3:ok 7 0"); /* present, pending, and with low IDs for good */
}

/* --- Retained messages --- */

/* Returns the bodies that a subscription gets. */
static const char *fetch(struct bench *b, const char *filter)
{
    ask(b, 1, (struct command_mqtt){.op = MQTT_OP_FETCH, .name = slice_str(filter), .queue = QUEUE});
    assert_int_equal(reply_text(b).size, 0);
    return forwarded(b);
}

static void retain(struct bench *b, const char *topic, const char *body)
{
    send_message(b, 0, (struct test_message){topic, body, .retain = true});
}

static void retained_messages_match_wildcards_after_a_restart(void **state)
{
    struct bench *b = *state;
    retain(b, "a/b", "old");
    assert_string_equal(forwarded(b), " old");
    retain(b, "a/b", "1");
    retain(b, "a", "2");
    retain(b, "a-b", "3");
    retain(b, "$a", "4");
    restart(b);
    assert_string_equal(fetch(b, "a/#"), " 2 1");
    assert_string_equal(fetch(b, "a/+"), " 1");
    assert_string_equal(fetch(b, "a"), " 2");
    assert_string_equal(fetch(b, "#"), " 2 3 1");
    retain(b, "a", "");
    restart(b);
    assert_string_equal(fetch(b, "+"), " 3");
}

static void a_full_store_refuses_only_what_makes_it_larger(void **state)
{
    struct bench *b = *state;
    char large[TEST_RETAINED_BYTES_MAX] = "";
    memset(large, 'x', sizeof large - 1);
    for (char topic[] = "1"; *topic <= '0' + TEST_RETAINED_MAX; ++*topic) retain(b, topic, "m");
    retain(b, "5", "m");
    hears(b, "0:refused 5");
    retain(b, "1", large);
    hears(b, "0:refused 6");
    retain(b, "1", "new");
    assert_string_equal(fetch(b, "#"), " new m m m");
}

static void a_retained_message_expires(void **state)
{
    struct bench *b = *state;
    send_message(b, 0, (struct test_message){"t", "m", .retain = true, .ttl_ms = 3000});
    restart(b);
    pass(b, 2999);
    assert_string_equal(fetch(b, "t"), " m");
    pass(b, 2);
    assert_int_equal(figures(b).mqtt_retained, 0);
}

static void a_deleted_vhost_takes_only_its_own_state_along(void **state)
{
    struct bench *b = *state;
    open_session(b);
    retain(b, "t", "old");
    send_message(b, 0, (struct test_message){"t", "new", .retain = true, .vhost_id = TEST_VHOST_ID + 1});
    uint64_t before = digest(b);
    command_forget_encode(begin_system(b),
                          &(struct command_forget){.vhost = slice_str("/"), .below = TEST_VHOST_ID + 1});
    end_system(b);
    assert_int_not_equal(digest(b), before);
    restart(b);
    assert_int_equal(figures(b).mqtt_sessions, 0);
    assert_int_equal(figures(b).mqtt_retained, 1);
    assert_string_equal(fetch(b, "t"), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_takeover_fences_the_older_port_and_keeps_the_order),
        BENCH_TEST(a_session_belongs_to_its_user_and_vhost),
        BENCH_TEST(the_limit_of_sessions_spares_those_that_exist),
        BENCH_TEST(subscriptions_survive_until_a_clean_start),
        BENCH_TEST(a_session_expires_with_its_queue_but_not_during_downtime),
        BENCH_TEST(a_will_survives_its_node_and_a_reconnect_cancels_it),
        BENCH_TEST(a_connect_learns_that_the_will_is_still_on_its_way),
        BENCH_TEST(messages_that_wait_to_be_forwarded_are_bounded),
        BENCH_TEST(a_publish_at_qos_2_is_forwarded_once_until_its_release),
        BENCH_TEST(a_sent_id_is_kept_until_pubcomp),
        BENCH_TEST(the_id_of_a_purged_message_is_released),
        BENCH_TEST(a_shared_queue_ends_with_the_last_of_many_members),
        BENCH_TEST(a_shared_queue_stays_for_its_longest_member),
        BENCH_TEST(the_upgrade_lifts_only_the_former_default_expiry),
        BENCH_TEST(an_older_connection_cannot_withdraw_a_member),
        BENCH_TEST(a_connect_at_a_limit_only_replaces_a_connection_of_its_user),
        BENCH_TEST(a_departure_withdraws_only_the_session_that_ended),
        BENCH_TEST(an_id_at_qos_1_survives_a_restart),
        BENCH_TEST(after_a_fork_no_message_is_taken_for_a_repetition),
        BENCH_TEST(retained_messages_match_wildcards_after_a_restart),
        BENCH_TEST(a_full_store_refuses_only_what_makes_it_larger),
        BENCH_TEST(a_retained_message_expires),
        BENCH_TEST(a_deleted_vhost_takes_only_its_own_state_along),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
