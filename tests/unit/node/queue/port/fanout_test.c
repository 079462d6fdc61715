/* The Raft groups of a large message take turns, and a group that is unavailable holds up nobody else. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "node/queue/port/disk_credit.h"
#include "node/queue/port/key_order.h"
#include "node/queue/port/log_entry.h"
#include "node/queue/port/port_internal.h"

enum { NEAR = 1, FAR = 2, GROUPS = 4, LONG_MS = 60000 };

struct bench {
    struct broker broker;
    struct broker_io io;
    struct leader leaders[GROUPS];
    struct port *ports[GROUPS];
    struct publish message;
    unsigned drops;
};

static const uint64_t queue = 7;

static int setup(void **state)
{
    struct bench *b = *state = mem_zalloc(sizeof *b);
    struct part body = {0};
    b->broker.params =
        (struct broker_params){.node = NEAR, .shard_count = 1, .group_count = GROUPS, .topology = topology_create(1)};
    b->broker.io = &b->io;
    b->broker.leaders = b->leaders;
    b->message.content = (struct content){slice_str("x"), slice_str("key"), slice_of("\0", 2), slice_str("body")};
    ports_open(&b->broker);
    fanout_set_bounds(&b->broker, 0, 1);
    for (uint32_t group = 1; group < GROUPS; group++) {
        struct port *p = b->ports[group] = port_open(&b->broker, group, PORT_OF_CHANNEL);
        b->leaders[group] = (struct leader){.node = FAR, .term = 1};
        admission_add_copy(p, fanout_copy_create(p, 0, &b->message, &(struct publish_share){group, &queue, 1}, &body));
    }
    return 0;
}

static int teardown(void **state)
{
    struct bench *b = *state;
    ports_close(&b->broker);
    topology_destroy(b->broker.params.topology);
    mem_free(b);
    return 0;
}

static void expect_chunks(struct bench *b, size_t first, size_t second, size_t third)
{
    admission_turn(&b->broker);
    assert_int_equal(b->ports[1]->sent_count, first);
    assert_int_equal(b->ports[2]->sent_count, second);
    assert_int_equal(b->ports[3]->sent_count, third);
}

static void later_commands_follow_their_copy(void **state)
{
    struct bench *b = *state;
    command_empty_encode(port_write(b->ports[2]), COMMAND_RECEIPT);
    port_send_now(b->ports[2]);
    expect_chunks(b, 1, 0, 0);
    port_effect(b->ports[1], &(struct effect){.type = EFFECT_APPLIED, .number = 1});
    expect_chunks(b, 0, 2, 0);
}

static void unavailable_groups_are_passed(void **state)
{
    struct bench *b = *state;
    b->leaders[1].node = 0;
    expect_chunks(b, 0, 1, 0);
    b->broker.now_ms += LONG_MS;
    admission_tick(&b->broker);
    expect_chunks(b, 0, 1, 1);
}

static void a_closed_channel_keeps_its_turn(void **state)
{
    struct bench *b = *state;
    expect_chunks(b, 1, 0, 0);
    b->ports[2]->attended = true;
    port_close(b->ports[2]);
    b->broker.now_ms += LONG_MS;
    admission_tick(&b->broker);
    expect_chunks(b, 1, 1, 0);
    assert_int_equal(admission_blocking_node(&b->broker), 0);
}

static struct disk_offer offer_nothing(void *self)
{
    (void)self;
    return (struct disk_offer){0};
}

static void count_drops(void *self, int level, const char *line)
{
    (void)level;
    ((struct bench *)self)->drops += strstr(line, "publishes_dropped") != NULL;
}

static void turns_do_not_restart_a_wait_for_disk_space(void **state)
{
    struct bench *b = *state;
    uint64_t *in_flight = &b->broker.ports->fanout.group_bytes[1];
    b->io = (struct broker_io){.self = b, .note = count_drops, .disk_offer = offer_nothing};
    disk_credit_close(&b->broker);
    disk_credit_open(&b->broker);
    b->ports[1]->attended = true;
    port_close(b->ports[1]);
    for (; b->broker.now_ms < LONG_MS; b->broker.now_ms += 1000) {
        admission_turn(&b->broker);
        admission_tick(&b->broker);
        *in_flight = !*in_flight; /* The smaller copies of another client come and go. */
    }
    assert_int_equal(b->drops, 1);
}

static void a_copy_that_follows_an_ack_takes_no_turn(void **state)
{
    struct bench *b = *state;
    struct port *p = port_open(&b->broker, 1, PORT_OF_CHANNEL), *acking = b->ports[1];
    acking->prompt_up_to = 1;
    port_settle(acking, SETTLE_ACK, 1, 1, 0);
    key_order_follow(p, acking);
    struct publish_share share = {1, &queue, 1};
    admission_add_copy(p, fanout_copy_create(p, 0, &b->message, &share, &(struct part){0}));
    fanout_set_bounds(&b->broker, 0, UINT64_MAX);
    expect_chunks(b, 2, 1, 1);
    assert_int_equal(p->sent_count, 0);
    port_effect(acking, &(struct effect){.type = EFFECT_APPLIED, .number = 2});
    expect_chunks(b, 0, 1, 1);
    assert_int_equal(p->sent_count, 1);
}

static void expect_usual_chunk(struct bench *b, const struct publish_share *share)
{
    struct port *p = port_open(&b->broker, 1, PORT_OF_CHANNEL);
    struct fanout_copy *copy = fanout_copy_create(p, ENQUEUE_PERSISTENT, &b->message, share, &(struct part){0});
    struct blob *chunk = fanout_copy_encode(copy);
    if (share->of_log) port_append(p, queue, &b->message.content);
    else
        command_enqueue_marked_encode(port_write(p), 0, ENQUEUE_PERSISTENT, 0, 0, &queue, 1, share->marks,
                                      &b->message.content);
    port_send_now(p);
    assert_int_equal(chunk->size, p->sent->blob->size);
    assert_memory_equal(chunk->data, p->sent->blob->data, chunk->size);
    blob_unref(chunk);
    fanout_copy_destroy(copy);
}

static void a_copy_has_the_usual_encoding(void **state)
{
    struct bench *b = *state;
    struct buf entry = {0}, originals = {0};
    log_entry_put(&entry, &originals, 0, &b->message.content);
    buf_put_slice(&entry, buf_slice(&originals));
    struct enqueue_marks marks = {
        .key = slice_str("k"), .entry = buf_slice(&entry), .originals = (uint32_t)originals.size};
    log_values_add(&marks.values, (struct slice){0});
    expect_usual_chunk(b, &(struct publish_share){1, &queue, 1});
    expect_usual_chunk(b, &(struct publish_share){1, &queue, 1, &marks});
    expect_usual_chunk(b, &(struct publish_share){1, &queue, 1, .of_log = true});
    buf_close(&entry);
    buf_close(&originals);
}

static void small_bodies_take_turns_beyond_the_budget(void **state)
{
    enum { BODY = 20000, PORTS = 500 };
    struct bench *b = *state;
    static const uint8_t body[BODY];
    struct port *p = NULL;
    b->message.content.body = slice_of(body, BODY);
    fanout_set_bounds(&b->broker, PACE_LARGE, 1);
    fanout_set_watermark(&b->broker, 1);
    assert_false(fanout_takes_turns(&b->broker, BODY));
    for (unsigned i = 0; i < PORTS; i++) {
        p = port_open(&b->broker, 1, PORT_OF_CHANNEL);
        command_enqueue_marked_encode(port_write(p), 0, 0, 0, 0, &queue, 1, NULL, &b->message.content);
        port_written(p);
    }
    assert_true(fanout_takes_turns(&b->broker, BODY)); /* No chunk has been finished yet. */
    assert_false(fanout_takes_turns(&b->broker, 100));
    port_send_now(p);
    assert_true(fanout_takes_turns(&b->broker, BODY));
    assert_int_equal(p->writer.bytes.capacity, 0);
}

static void write_wide_message(struct port *p, uint64_t targets)
{
    command_empty_encode(port_write(p), COMMAND_RECEIPT);
    p->admission.targets += targets;
    port_written(p);
}

static void small_messages_for_many_queues_take_turns(void **state)
{
    struct bench *b = *state;
    struct port *wide = port_open(&b->broker, 1, PORT_OF_CHANNEL);
    struct port *narrow = port_open(&b->broker, 1, PORT_OF_CHANNEL);
    expect_chunks(b, 1, 0, 0);
    for (int i = 0; i < 2; i++) write_wide_message(wide, FANOUT_CHUNK_TARGETS);
    write_wide_message(narrow, FANOUT_FREE_TARGETS);
    port_send_now(narrow);
    expect_chunks(b, 1, 0, 0);
    assert_int_equal(narrow->sent_count, 1);
    assert_int_equal(wide->sent_count, 0);
    for (uint32_t group = 1; group < GROUPS; group++) {
        port_effect(b->ports[group], &(struct effect){.type = EFFECT_APPLIED, .number = 1});
        admission_turn(&b->broker);
    }
    for (uint64_t number = 1; number <= 2; number++) {
        assert_int_equal(wide->sent_count, 1);
        port_effect(wide, &(struct effect){.type = EFFECT_APPLIED, .number = number});
        admission_turn(&b->broker);
    }
    assert_int_equal(wide->applied, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(later_commands_follow_their_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(unavailable_groups_are_passed, setup, teardown),
        cmocka_unit_test_setup_teardown(a_closed_channel_keeps_its_turn, setup, teardown),
        cmocka_unit_test_setup_teardown(turns_do_not_restart_a_wait_for_disk_space, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_that_follows_an_ack_takes_no_turn, setup, teardown),
        cmocka_unit_test_setup_teardown(small_bodies_take_turns_beyond_the_budget, setup, teardown),
        cmocka_unit_test_setup_teardown(small_messages_for_many_queues_take_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_has_the_usual_encoding, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
