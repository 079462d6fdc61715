/* Kafka's consumer groups. A reply is heard as "PORT:ok ERROR GENERATION". Each restart() also compares the digests. */
#include "base/random.h"
#include "node/queue/machine/kafka/private.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { VHOST_ID = 5, STREAM = 7, SESSION_MS = 1000, REBALANCE_MS = 3000 };

/* The member is named after its port unless `c` names it. Closes `data`, which may be NULL. */
enum { FORMER_RETENTION_MS = KAFKA_FORMER_RETENTION_MINUTES * 60000 };

static void ask(struct bench *b, unsigned port, struct command_kafka_group c, struct buf *data)
{
    char id = (char)('0' + port);
    if (!c.vhost.size) c.vhost = slice_str("/");
    if (!c.vhost_id) c.vhost_id = VHOST_ID;
    if (!c.name.data) c.name = slice_str("g");
    if (!c.member.data) c.member = slice_of(&id, 1);
    if (data) c.data = buf_slice(data);
    c.session_timeout_ms = SESSION_MS;
    c.rebalance_timeout_ms = REBALANCE_MS;
    c.protocol_type = slice_str("consumer");
    command_kafka_group_encode(begin(b, port), &c);
    end(b, port);
    if (data) buf_close(data);
}

/* Each letter is a protocol, whose metadata subscribes to the topic "t". */
static void join_as(struct bench *b, unsigned port, struct command_kafka_group c, const char *protocols)
{
    struct buf data = {0};
    for (; *protocols; protocols++)
        kafka_group_pair_put(&data, slice_of(protocols, 1), slice_of("\0\0\0\0\0\1\0\1t", 9));
    c.op = KAFKA_GROUP_OP_JOIN;
    ask(b, port, c, &data);
}

static void join(struct bench *b, unsigned port, uint8_t flags)
{
    join_as(b, port, (struct command_kafka_group){.flags = flags}, "r");
}

static void synchronise(struct bench *b, unsigned port, int32_t generation)
{
    struct buf data = {0};
    kafka_group_pair_put(&data, slice_str("1"), slice_str("one"));
    kafka_group_pair_put(&data, slice_str("2"), slice_str("two"));
    ask(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_SYNC, .generation = generation}, &data);
}

static void beat(struct bench *b, unsigned port, int32_t generation)
{
    ask(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_HEARTBEAT, .generation = generation}, NULL);
}

static void leave(struct bench *b, struct slice id, struct slice instance)
{
    struct buf data = {0};
    kafka_group_pair_put(&data, id, instance);
    ask(b, 0, (struct command_kafka_group){KAFKA_GROUP_OP_LEAVE}, &data);
}

static void ask_offset(struct bench *b, unsigned port, struct command_kafka_group c, int64_t offset)
{
    struct buf data = {0};
    kafka_group_offset_put(&data, &(struct kafka_group_offset){slice_str("t"), 0, STREAM, offset, slice_str("note")});
    ask(b, port, c, &data);
}

static void commit(struct bench *b, unsigned port, int32_t generation, int64_t offset)
{
    ask_offset(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = generation}, offset);
}

static struct slice text_of(const struct bench *b, size_t effect)
{
    return b->effects.items[effect].text;
}

static int64_t committed(struct bench *b)
{
    struct kafka_group_offset offset;
    ask_offset(b, 0, (struct command_kafka_group){KAFKA_GROUP_OP_FETCH}, 0);
    struct reader r = reader_of(text_of(b, 0));
    return kafka_group_offset_next(&r, &offset) ? offset.offset : -1;
}

static const struct kafka_group *only_group(const struct bench *b)
{
    return b->queues->kafka->group_count ? b->queues->kafka->timers[0] : NULL;
}

/* Leaves the members 1, which leads, and 2 in the stable generation 2. */
static void form_pair(struct bench *b)
{
    join(b, 1, KAFKA_JOIN_IS_NEW);
    hears(b, "1:ok 0 1");
    join(b, 2, KAFKA_JOIN_IS_NEW);
    hears(b, "");
    join(b, 1, 0);
    hears(b, "1:ok 0 2; 2:ok 0 2");
    synchronise(b, 2, 2);
    hears(b, "");
    synchronise(b, 1, 2);
    hears(b, "1:ok 0 2; 2:ok 0 2");
    assert_true(slice_is(text_of(b, 1), "two"));
}

static void only_a_current_member_can_commit(void **state)
{
    struct bench *b = *state;
    form_pair(b);
    commit(b, 3, -1, 90);
    hears(b, "3:ok 25 2");
    leave(b, slice_str("2"), slice_str(""));
    beat(b, 1, 2);
    hears(b, "1:ok 27 2");
    commit(b, 1, 2, 10);
    hears(b, "1:ok 0 2");
    commit(b, 2, 2, 91);
    hears(b, "2:ok 25 2");
    join(b, 1, 0);
    commit(b, 1, 2, 92);
    hears(b, "1:ok 22 3");
    commit(b, 1, 3, 93);
    hears(b, "1:ok 27 3");
    assert_int_equal(committed(b), 10);
}

static void a_new_group_waits_for_more_members(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {.flags = KAFKA_JOIN_IS_NEW, .initial_delay_ms = 500};
    join_as(b, 1, c, "sr");
    pass(b, 400);
    join_as(b, 2, c, "xrs");
    join_as(b, 3, c, "rs");
    join_as(b, 4, c, "x");
    hears(b, "4:ok 23 0");
    join_as(b, 5, c, "s");
    lose_port(b, 5); /* It can never learn its ID. */
    pass(b, 499);
    hears(b, "");
    pass(b, 1);
    hears(b, "1:ok 0 1; 2:ok 0 1; 3:ok 0 1");
    assert_true(slice_is(only_group(b)->protocol, "r"));
}

static void an_id_must_have_been_given_out(void **state)
{
    struct bench *b = *state;
    join(b, 1, KAFKA_JOIN_IS_NEW | KAFKA_JOIN_CONFIRMS_ID);
    hears(b, "1:ok 79 0");
    restart(b);
    join(b, 2, 0);
    hears(b, "2:ok 25 0");
    join(b, 1, 0);
    hears(b, "1:ok 0 1");
}

static void a_new_leader_keeps_members_and_replies(void **state)
{
    struct bench *b = *state;
    form_pair(b);
    join(b, 1, 0);
    restart(b);
    b->term++;
    pass(b, REBALANCE_MS + 1);
    join(b, 2, 0);
    hears(b, "1:ok 0 3; 2:ok 0 3");
    committed(b);
    effects_clear(&b->effects);
    queue_machine_hello(b->queues, bench_port(1), true, 0, &b->effects);
    queue_machine_hello(b->queues, bench_port(0), true, 0, &b->effects);
    hears(b, "1:ok 0 3; 0:empty");
    lose_port(b, 2);
    join_as(b, 4, (struct command_kafka_group){.member = slice_str("2")}, "r");
    hears(b, "4:ok 0 3");
}

static void beat_until_the_deadline(struct bench *b, unsigned port, int32_t generation)
{
    for (int i = 0; i < REBALANCE_MS / 500; i++) {
        beat(b, port, generation);
        pass(b, 500);
    }
}

static void silent_and_slow_members_are_removed(void **state)
{
    struct bench *b = *state;
    form_pair(b);
    join(b, 3, KAFKA_JOIN_IS_NEW);
    join(b, 1, 0);
    beat_until_the_deadline(b, 2, 2);
    hears(b, "1:ok 0 3; 3:ok 0 3");
    synchronise(b, 3, 3);
    beat_until_the_deadline(b, 1, 3);
    hears(b, "3:ok 27 3");
    assert_int_equal(only_group(b)->member_count, 1);
    pass(b, SESSION_MS);
    assert_int_equal(only_group(b)->state, KAFKA_STATE_EMPTY);
    pass(b, KAFKA_UNUSED_RETENTION_MS);
    assert_null(only_group(b));
}

static void a_static_member_replaces_and_fences_its_former_self(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {.flags = KAFKA_JOIN_IS_NEW | KAFKA_JOIN_CONFIRMS_ID, .instance = slice_str("i")};
    join_as(b, 1, c, "r");
    synchronise(b, 1, 1);
    join_as(b, 2, c, "r");
    hears(b, "2:ok 0 1");
    assert_true(slice_is(text_of(b, 0), "\0012\001r\0011"));
    synchronise(b, 2, 1);
    assert_true(slice_is(text_of(b, 0), "one"));
    ask_offset(b, 1, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = 1, .instance = c.instance}, 5);
    hears(b, "1:ok 82 1");
    leave(b, slice_str(""), c.instance);
    assert_int_equal(only_group(b)->state, KAFKA_STATE_EMPTY);
}

static void a_static_leader_that_can_skip_is_told_the_members(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {.flags = KAFKA_JOIN_IS_NEW | KAFKA_JOIN_CAN_SKIP, .instance = slice_str("i")};
    struct slice protocol, leader;
    struct kafka_group_member member;
    join_as(b, 1, c, "r");
    assert_memory_equal(text_of(b, 0).data, "\0011\001r\0011", 6);
    synchronise(b, 1, 1);
    join_as(b, 2, c, "r");
    hears(b, "2:ok 0 1");
    struct reader r = reader_of(text_of(b, 0));
    assert_true(slice_is(reader_counted(&r), "2"));
    assert_true(kafka_group_pair_next(&r, &protocol, &leader));
    assert_int_equal(leader.size, 0);
    assert_true(kafka_group_member_next(&r, &member));
    assert_true(slice_is(member.id, "2"));
    synchronise(b, 2, 1);
    assert_true(slice_is(text_of(b, 0), "one"));
    c.flags = 0; /* It has noticed new partitions. */
    join_as(b, 2, c, "r");
    hears(b, "2:ok 0 2");
}

static void a_promotion_keeps_only_the_offsets(void **state)
{
    struct bench *b = *state;
    form_pair(b);
    commit(b, 1, 2, 10);
    queue_machine_promote(b->queues, &(struct promotion){.is_fork = true, .is_recovery = true, .fork_id = 1});
    commit(b, 1, 2, 20);
    hears(b, "1:ok 25 3");
    pass(b, FORMER_RETENTION_MS - 1);
    assert_int_equal(committed(b), 10);
    pass(b, 1);
    assert_int_equal(committed(b), -1);
}

static void from_version_1_3_on_offsets_expire_only_on_request(void **state)
{
    struct bench *b = *state;
    commit(b, 1, -1, 10);
    pass(b, FORMER_RETENTION_MS - 1);
    command_sync_encode(begin_system(b), &(struct command_sync){.resume = true, .version_1_3 = true});
    end_system(b);
    pass(b, UINT64_C(100) * FORMER_RETENTION_MS);
    restart(b);
    assert_int_equal(committed(b), 10);
    ask_offset(b, 1, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = -1, .retention_minutes = 2}, 20);
    restart(b);
    pass(b, 119999);
    assert_int_equal(committed(b), 20);
    pass(b, 1);
    assert_int_equal(committed(b), -1);
}

static void downtime_does_not_expire_offsets(void **state)
{
    struct bench *b = *state;
    commit(b, 1, -1, 10);
    b->wall.ms = UINT64_C(1700000000000);
    for (int i = 0; i < 5; i++) {
        b->wall.after_outage = i == 2;
        b->wall.ms += CLOCK_CONFIRM_LONG_MS + (b->wall.after_outage ? FORMER_RETENTION_MS : 0);
        pass(b, CLOCK_CONFIRM_LONG_MS);
        b->now_ms = b->queues->now_ms;
    }
    assert_true(b->now_ms > FORMER_RETENTION_MS);
    assert_int_equal(committed(b), 10);
}

static void offsets_are_deleted_with_their_stream_or_vhost(void **state)
{
    struct bench *b = *state;
    uint64_t stream = STREAM;
    commit(b, 1, -1, 10);
    assert_int_equal(queue_machine_next_kafka_stream(b->queues, &(size_t){0}), STREAM);
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_kafka_group_encode(&b->writer, &(struct command_kafka_group){KAFKA_GROUP_OP_FORGET_STREAMS,
                                                                         .data = slice_of(&stream, sizeof stream)});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    assert_int_equal(committed(b), -1);
    commit(b, 1, -1, 10);
    ask_offset(b, 1, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = -1, .vhost_id = VHOST_ID + 1},
               1);
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_forget_encode(&b->writer, &(struct command_forget){slice_str("/"), .below = VHOST_ID + 1});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    assert_int_equal(committed(b), -1);
    assert_int_equal(only_group(b)->vhost->id, VHOST_ID + 1);
}

static void a_vhost_uses_up_only_its_own_groups(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {KAFKA_GROUP_OP_COMMIT, .generation = -1};
    uint32_t number;
    c.name = slice_of(&number, sizeof number);
    b->unchecked = true;
    for (number = 0; number < KAFKA_VHOST_GROUPS_MAX; number++) ask_offset(b, 1, c, 1);
    hears(b, "1:ok 0 0");
    ask_offset(b, 1, c, 1);
    hears(b, "1:ok 28 0");
    c.vhost_id = VHOST_ID + 1;
    ask_offset(b, 1, c, 1);
    hears(b, "1:ok 0 0");
}

static void a_lack_of_memory_refuses_only_the_new_groups_of_a_large_vhost(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {KAFKA_GROUP_OP_COMMIT, .generation = -1};
    ask_offset(b, 1, c, 1);
    hears(b, "1:ok 0 0");
    limit_owner(b, 2, state_key_of_vhost(STATE_OFFSETS, slice_str("/")));
    restart(b);
    c.name = slice_str("leaked");
    ask_offset(b, 1, c, 1);
    assert_int_equal(b->effects.items[0].result.kafka_group.error, CONSUMER_GROUP_OFFSETS_FULL);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_OFFSETS),
                     KAFKA_GROUP_OVERHEAD + (KAFKA_OFFSET_COPIES * (KAFKA_OFFSET_OVERHEAD + strlen("t") + strlen("note"))));
    assert_int_equal(b->queues->kafka->group_count, 1);
    c.vhost = slice_str("other");
    ask_offset(b, 1, c, 1);
    hears(b, "1:ok 0 0");
    ask_offset(b, 1, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = -1}, 2);
    assert_int_equal(committed(b), 2);
}

static void a_full_group_can_still_advance_its_offsets(void **state)
{
    static const uint8_t metadata[KAFKA_OFFSET_METADATA_MAX];
    struct bench *b = *state;
    struct kafka_group_offset offset = {slice_str("u"), 0, STREAM, 1, slice_of(metadata, sizeof metadata)};
    b->unchecked = true;
    for (commit(b, 1, -1, 10); !b->effects.items[0].result.kafka_group.error; offset.partition++) {
        struct buf data = {0};
        assert_true(offset.partition < KAFKA_GROUP_BYTES_MAX / sizeof metadata);
        kafka_group_offset_put(&data, &offset);
        ask(b, 1, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = -1}, &data);
    }
    hears(b, "1:ok 28 0");
    assert_true(offset.partition > 5000);
    form_pair(b);
    commit(b, 1, 2, 11);
    assert_int_equal(committed(b), 11);
}

static void take_random_step(struct bench *b, struct random *r)
{
    static const char *const protocols[] = {"r", "r", "r", "rs", "sr", "s"};
    static const char *const instances[] = {"", "", "", "", "i", "j"};
    unsigned port = 1 + (unsigned)random_below(r, 4);
    char id = (char)('1' + random_below(r, 4));
    int32_t generation = only_group(b) && random_percent(r, 90) ? only_group(b)->generation : -1;
    struct command_kafka_group c = {.member = slice_of(&id, 1), .instance = slice_str(instances[random_below(r, 6)])};
    c.flags = (uint8_t)random_below(r, 4);
    c.initial_delay_ms = 200 * (uint32_t)random_below(r, 2);
    uint64_t choice = random_below(r, 100);
    if (choice < 35) join_as(b, port, c, protocols[random_below(r, 6)]);
    else if (choice < 60) synchronise(b, port, generation);
    else if (choice < 75) commit(b, port, generation, (int64_t)choice);
    else if (choice < 80) leave(b, c.member, c.instance);
    else if (choice < 82) ask_offset(b, 0, (struct command_kafka_group){KAFKA_GROUP_OP_DELETE_OFFSETS}, 0);
    else if (choice < 86) ask(b, 0, (struct command_kafka_group){(uint8_t)(KAFKA_GROUP_OP_DELETE + choice % 4)}, NULL);
    else if (choice < 87) b->term++;
    else pass(b, random_below(r, SESSION_MS));
}

static void a_restarted_replica_behaves_like_one_that_ran_on(void **state)
{
    struct bench *b = *state, *other = bench_create();
    struct random first = {1}, second = first;
    unsigned seen[KAFKA_STATE_STABLE + 1] = {0};
    for (int i = 1; i <= 20000; i++) {
        take_random_step(b, &first);
        take_random_step(other, &second);
        assert_int_equal(digest(b), digest(other));
        assert_true(b->machine.ops->deadline_ms(b->machine.self) > b->now_ms);
        if (only_group(b)) seen[only_group(b)->state]++;
        if (i % 101 == 0) restart(other);
    }
    for (int i = 0; i <= KAFKA_STATE_STABLE; i++) assert_true(seen[i] > 100);
    bench_destroy(other);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(only_a_current_member_can_commit),
        BENCH_TEST(a_new_group_waits_for_more_members),
        BENCH_TEST(an_id_must_have_been_given_out),
        BENCH_TEST(a_new_leader_keeps_members_and_replies),
        BENCH_TEST(silent_and_slow_members_are_removed),
        BENCH_TEST(a_static_member_replaces_and_fences_its_former_self),
        BENCH_TEST(a_static_leader_that_can_skip_is_told_the_members),
        BENCH_TEST(a_promotion_keeps_only_the_offsets),
        BENCH_TEST(downtime_does_not_expire_offsets),
        BENCH_TEST(from_version_1_3_on_offsets_expire_only_on_request),
        BENCH_TEST(offsets_are_deleted_with_their_stream_or_vhost),
        BENCH_TEST(a_vhost_uses_up_only_its_own_groups),
        BENCH_TEST(a_lack_of_memory_refuses_only_the_new_groups_of_a_large_vhost),
        BENCH_TEST(a_full_group_can_still_advance_its_offsets),
        BENCH_TEST(a_restarted_replica_behaves_like_one_that_ran_on),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
