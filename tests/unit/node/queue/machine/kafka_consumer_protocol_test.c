/* Groups of Kafka's consumer protocol with the one topic "t". A member is named after its port, and a set of partitions has
 * one bit for each. Each restart() also compares the digests. */
#include "base/random.h"
#include "node/queue/machine/kafka/ownership.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { VHOST_ID = 5, STREAM = 7, SESSION_MS = 1000, REBALANCE_MS = 3000, PARTITIONS_MAX = 12 };

struct answer {
    int error;
    int32_t epoch;
    unsigned partitions;
};

/* Closes `data`. */
static struct answer ask(struct bench *b, unsigned port, struct command_kafka_group c, struct buf *data)
{
    char id = (char)('0' + port);
    c.vhost = slice_str("/");
    c.vhost_id = VHOST_ID;
    c.name = slice_str("g");
    c.member = slice_of(&id, 1);
    c.data = buf_slice(data);
    c.session_timeout_ms = SESSION_MS;
    c.rebalance_timeout_ms = REBALANCE_MS;
    c.protocol_type = slice_str("consumer");
    command_kafka_group_encode(begin(b, port), &c);
    end(b, port);
    buf_close(data);
    if (!b->effects.count) return (struct answer){-1};
    const struct effect *e = &b->effects.items[0];
    struct answer a = {(int)e->result.kafka_group.error, (int32_t)e->result.kafka_group.generation};
    for (struct kafka_assignment p = kafka_assignment_open(e->text); c.op != KAFKA_GROUP_OP_JOIN && kafka_assignment_next(&p);)
        a.partitions |= 1u << p.partition;
    return a;
}

static struct answer send_heartbeat(struct bench *b, unsigned port, int32_t epoch, struct kafka_consumer_heartbeat h)
{
    struct buf data = {0};
    if (!h.topology_index) h.topology_index = 1;
    kafka_consumer_heartbeat_put(&data, &h);
    return ask(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_HEARTBEAT, .generation = epoch}, &data);
}

static struct answer subscribe(struct bench *b, unsigned port, int32_t epoch, uint64_t stream, uint32_t partitions)
{
    struct buf topics = {0};
    kafka_resolved_topic_put(&topics, &(struct kafka_resolved_topic){slice_str("t"), stream, partitions, true, stream});
    struct answer a =
        send_heartbeat(b, port, epoch, (struct kafka_consumer_heartbeat){.request = slice_str("t"), .topics = buf_slice(&topics)});
    buf_close(&topics);
    return a;
}

static struct answer beat(struct bench *b, unsigned port, int32_t epoch)
{
    return send_heartbeat(b, port, epoch, (struct kafka_consumer_heartbeat){0});
}

static struct answer report(struct bench *b, unsigned port, int32_t epoch, unsigned partitions)
{
    struct kafka_consumer_writer w = {0};
    for (uint32_t i = 0; i < PARTITIONS_MAX; i++)
        if (partitions >> i & 1) kafka_consumer_writer_add_partition(&w, slice_str("t"), i);
    struct answer a = send_heartbeat(b, port, epoch, (struct kafka_consumer_heartbeat){.owned = kafka_consumer_writer_finish(&w)});
    buf_close(&w.bytes);
    return a;
}

static int commit(struct bench *b, unsigned port, int32_t epoch, uint32_t partition)
{
    struct buf data = {0};
    kafka_group_offset_put(&data, &(struct kafka_group_offset){slice_str("t"), partition, STREAM, 1});
    return ask(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_COMMIT, .generation = epoch}, &data).error;
}

static int commit_in_transaction(struct bench *b, unsigned port, int32_t epoch, uint32_t partition)
{
    struct buf offsets = {0}, data = {0};
    kafka_group_offset_put(&offsets, &(struct kafka_group_offset){slice_str("t"), partition, STREAM, 1});
    kafka_transaction_step_put(&data, &(struct kafka_transaction_step){
        .producer = {slice_str("x"), 9}, .serial = 1, .coordinator = 1, .items = buf_slice(&offsets)});
    buf_close(&offsets);
    return ask(b, port, (struct command_kafka_group){KAFKA_GROUP_OP_SHARE_OFFSETS, .generation = epoch}, &data).error;
}

static void a_delayed_heartbeat_gives_nothing_up(void **state)
{
    struct bench *b = *state;
    struct answer early = subscribe(b, 1, 0, STREAM, 1), one = subscribe(b, 1, early.epoch, STREAM, 2);
    struct answer two = subscribe(b, 2, 0, STREAM, 2);
    assert_int_equal(one.partitions, 3);
    assert_int_equal(beat(b, 1, one.epoch).partitions, 2);
    restart(b);
    assert_int_equal(report(b, 1, early.epoch, 0).epoch, one.epoch);
    assert_int_equal(beat(b, 2, two.epoch).partitions, 0);
    assert_true(report(b, 1, one.epoch, 2).epoch > one.epoch);
    assert_int_equal(beat(b, 2, two.epoch).partitions, 1);
}

static void an_older_epoch_commits_only_what_it_has_owned_since(void **state)
{
    struct bench *b = *state;
    struct answer old = subscribe(b, 1, 0, STREAM, 2), two = subscribe(b, 2, 0, STREAM, 2);
    beat(b, 1, old.epoch);
    assert_int_equal(commit_in_transaction(b, 1, old.epoch, 0), 0);
    struct answer one = report(b, 1, old.epoch, 2);
    beat(b, 2, two.epoch);
    assert_int_equal(commit(b, 1, old.epoch, 1), 0);
    assert_int_equal(commit_in_transaction(b, 1, old.epoch, 1), 0);
    assert_int_equal(commit(b, 1, old.epoch, 0), CONSUMER_GROUP_STALE_EPOCH);
    assert_int_equal(commit_in_transaction(b, 1, one.epoch, 0), CONSUMER_GROUP_STALE_GENERATION);
    beat(b, 2, -1);
    assert_int_equal(beat(b, 1, one.epoch).partitions, 3);
    assert_int_equal(commit_in_transaction(b, 1, old.epoch, 0), CONSUMER_GROUP_STALE_GENERATION);
}

static void a_member_that_keeps_a_revoked_partition_is_removed(void **state)
{
    struct bench *b = *state;
    struct answer one = subscribe(b, 1, 0, STREAM, 2), two = subscribe(b, 2, 0, STREAM, 2);
    for (unsigned ms = 0; ms < REBALANCE_MS; ms += SESSION_MS / 2) {
        assert_int_equal(beat(b, 1, one.epoch).error, 0);
        assert_int_equal(beat(b, 2, two.epoch).partitions, 0);
        pass(b, SESSION_MS / 2);
    }
    assert_int_equal(beat(b, 1, one.epoch).error, CONSUMER_GROUP_UNKNOWN_MEMBER);
    assert_int_equal(beat(b, 2, two.epoch).partitions, 3);
    subscribe(b, 1, 0, STREAM, 2);
    assert_int_equal(beat(b, 1, one.epoch).error, CONSUMER_GROUP_FENCED_EPOCH);
}

static void a_recreated_topic_is_revoked_first(void **state)
{
    struct bench *b = *state;
    struct answer one = subscribe(b, 1, 0, STREAM, 3);
    assert_int_equal(subscribe(b, 1, one.epoch, STREAM + 1, 2).partitions, 0);
    restart(b);
    assert_int_equal(report(b, 1, one.epoch, 0).partitions, 3);
}

static bool has_offsets(const struct bench *b)
{
    return kafka_offset_find(b->queues->kafka->timers[0], &(struct kafka_group_offset){slice_str("t"), 0});
}

/* The commits are for STREAM, which has replaced the stream that the member was given. */
static void a_position_in_a_deleted_topic_is_not_stored(void **state)
{
    struct bench *b = *state;
    struct answer one = subscribe(b, 1, 0, STREAM - 1, 1);
    for (unsigned has_noticed = 0; has_noticed < 2; has_noticed++) {
        if (has_noticed) subscribe(b, 1, one.epoch, STREAM, 1);
        restart(b);
        assert_int_equal(commit_in_transaction(b, 1, one.epoch, 0), CONSUMER_GROUP_STALE_GENERATION);
        assert_int_equal(commit(b, 1, one.epoch, 0), 0);
        assert_false(has_offsets(b));
    }
    struct answer again = report(b, 1, one.epoch, 0);
    assert_int_equal(commit(b, 1, one.epoch, 0), CONSUMER_GROUP_STALE_EPOCH);
    assert_int_equal(commit(b, 1, again.epoch, 0), 0);
    assert_true(has_offsets(b));
}

static void a_new_member_takes_only_its_share(void **state)
{
    struct bench *b = *state;
    struct answer members[4];
    for (unsigned count = 1; count <= 4; count++) {
        unsigned all = 0;
        members[count - 1] = subscribe(b, count - 1, 0, STREAM, PARTITIONS_MAX);
        for (unsigned i = 0; i < count; i++) {
            struct answer was = members[i], told = beat(b, i, was.epoch);
            members[i] = report(b, i, told.epoch, told.partitions);
            assert_int_equal(__builtin_popcount(members[i].partitions), PARTITIONS_MAX / count);
            if (i + 1 < count) assert_int_equal(members[i].partitions & ~was.partitions, 0);
            all |= members[i].partitions;
        }
        assert_int_equal(all, (1u << PARTITIONS_MAX) - 1);
    }
}

/* The member's pattern has matched "t", and perhaps the newer topic "u". */
static struct answer match(struct bench *b, unsigned port, int32_t epoch, uint64_t index, bool has_new_topic)
{
    struct buf topics = {0};
    kafka_resolved_topic_put(&topics, &(struct kafka_resolved_topic){slice_str("t"), STREAM, 4, true});
    if (has_new_topic) kafka_resolved_topic_put(&topics, &(struct kafka_resolved_topic){slice_str("u"), STREAM + 1, 4, true});
    struct answer a = send_heartbeat(
        b, port, epoch, (struct kafka_consumer_heartbeat){index, .request = slice_str(".*"), .topics = buf_slice(&topics)});
    buf_close(&topics);
    return a;
}

static unsigned count_targets(const struct bench *b, const char *topic, unsigned port)
{
    unsigned count = 0;
    for (uint32_t i = 0; i < 4; i++)
        count += kafka_partition_of(b->queues->kafka->timers[0], slice_str(topic), i)->target->id.data[0] == '0' + port;
    return count;
}

static void a_new_topic_of_a_pattern_is_divided_at_once(void **state)
{
    struct bench *b = *state;
    struct answer one = match(b, 1, 0, 1, false), two = match(b, 2, 0, 1, false);
    one = match(b, 1, one.epoch, 2, true);
    assert_int_equal(count_targets(b, "t", 1), 2);
    assert_int_equal(count_targets(b, "u", 1), 2);
    restart(b);
    /* The second member may not read the new topic. */
    assert_int_equal(beat(b, 2, two.epoch).error, CONSUMER_GROUP_NEEDS_TOPICS);
    match(b, 2, two.epoch, 2, false);
    assert_int_equal(count_targets(b, "u", 1), 4);
    assert_int_equal(send_heartbeat(b, 1, one.epoch, (struct kafka_consumer_heartbeat){2}).error, 0);
}

static void several_members_are_removed_together(void **state)
{
    struct bench *b = *state;
    struct buf data = {0};
    subscribe(b, 1, 0, STREAM, 3);
    subscribe(b, 2, 0, STREAM, 3);
    struct answer last = subscribe(b, 3, 0, STREAM, 3);
    kafka_group_pair_put(&data, slice_str("1"), slice_str(""));
    kafka_group_pair_put(&data, slice_str("2"), slice_str(""));
    ask(b, 0, (struct command_kafka_group){KAFKA_GROUP_OP_LEAVE}, &data);
    assert_int_equal(beat(b, 3, last.epoch).partitions, 7);
}

static struct answer random_step(struct bench *b, struct random *random, unsigned port, struct answer last)
{
    static const char subscription[] = "\0\0\0\0\0\1\0\1t\0\0\0\0";
    struct command_kafka_group c = {KAFKA_GROUP_OP_HEARTBEAT, .generation = last.epoch};
    struct buf data = {0}, topics = {0};
    if (port % 2) c.instance = slice_str(port > 1 ? "x" : "y");
    switch (random_below(random, 9)) {
    case 0:
        c.op = KAFKA_GROUP_OP_JOIN;
        c.flags = random_percent(random, 50) ? KAFKA_JOIN_IS_NEW : 0;
        kafka_group_pair_put(&data, slice_str("r"), slice_of(subscription, sizeof subscription - 1));
        return ask(b, port, c, &data);
    case 1:
        c.op = KAFKA_GROUP_OP_SYNC;
        return ask(b, port, c, &data);
    case 2:
        return ask(b, port, c, &data);
    case 3:
    case 4:
        if (random_percent(random, 50)) c.generation = 0;
        kafka_resolved_topic_put(&topics, &(struct kafka_resolved_topic){slice_str("t"), STREAM + random_percent(random, 10),
                                                                         (uint32_t)random_below(random, 6), true, STREAM});
        kafka_consumer_heartbeat_put(&data, &(struct kafka_consumer_heartbeat){
            1, .request = slice_str("t"), slice_str(port % 2 ? "range" : ""),
            slice_str(random_percent(random, 50) ? "\1t" : ""), buf_slice(&topics)});
        buf_close(&topics);
        return ask(b, port, c, &data);
    case 5:
        return beat(b, port, -1 - (int32_t)random_below(random, 2));
    case 6:
        pass(b, random_below(random, SESSION_MS / 2));
        return last;
    default:
        return report(b, port, last.epoch ? last.epoch : 1, last.partitions);
    }
}

/* What a classic group's manifest omits must not return when the group changes again, or replicas would differ. */
static void a_group_that_has_changed_back_keeps_nothing_hidden(void **state)
{
    struct bench *b = *state;
    struct command_kafka_group c = {KAFKA_GROUP_OP_HEARTBEAT, .instance = slice_str("x")};
    struct buf data = {0};
    kafka_consumer_heartbeat_put(&data, &(struct kafka_consumer_heartbeat){1, .request = slice_str("t")});
    assert_int_equal(ask(b, 1, c, &data).error, 0);
    c.op = KAFKA_GROUP_OP_JOIN;
    c.flags = KAFKA_JOIN_IS_NEW;
    kafka_group_pair_put(&data, slice_str("r"), slice_str(""));
    assert_int_equal(ask(b, 2, c, &data).error, 0);
    const struct kafka_group *g = b->queues->kafka->timers[0];
    assert_false(g->is_incremental);
    assert_int_equal(g->leader->topology_index, 0);
}

/* The bench checks the invariants after each entry. */
static void any_mix_of_the_protocols_can_be_restored(void **state)
{
    struct bench *b = *state;
    struct random random = {1};
    struct answer last[4] = {0};
    unsigned seen[KAFKA_STATE_RECONCILING + 1] = {0};
    for (unsigned step = 0; step < 8000; step++) {
        unsigned port = (unsigned)random_below(&random, 4);
        struct answer a = random_step(b, &random, port, last[port]);
        if (!a.error) last[port] = a;
        if (b->queues->kafka->group_count) seen[b->queues->kafka->timers[0]->state]++;
        if (step % 50 == 0) restart(b);
    }
    for (int i = 0; i <= KAFKA_STATE_RECONCILING; i++) assert_true(seen[i] > 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_delayed_heartbeat_gives_nothing_up),
        BENCH_TEST(an_older_epoch_commits_only_what_it_has_owned_since),
        BENCH_TEST(a_member_that_keeps_a_revoked_partition_is_removed),
        BENCH_TEST(a_recreated_topic_is_revoked_first),
        BENCH_TEST(a_position_in_a_deleted_topic_is_not_stored),
        BENCH_TEST(a_new_member_takes_only_its_share),
        BENCH_TEST(a_new_topic_of_a_pattern_is_divided_at_once),
        BENCH_TEST(several_members_are_removed_together),
        BENCH_TEST(a_group_that_has_changed_back_keeps_nothing_hidden),
        BENCH_TEST(any_mix_of_the_protocols_can_be_restored),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
