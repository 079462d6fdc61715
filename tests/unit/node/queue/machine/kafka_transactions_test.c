/* Kafka's transactions in a coordinator and in a Raft group with a share. Each restart() also compares the digests. */
#include "base/hash.h"
#include "node/formats/kafka/batch.h"
#include "node/queue/machine/forward_command.h"
#include "node/queue/machine/kafka/transactions.h"
#include "node/queue/machine/log_command.h"
#include "node/queue/machine/outbox.h"
#include "node/queue/machine/promotion.h"
#include "node/queue/machine/replay.h"
#include "node/queue/machine/stream_visibility.h"
#include "node/queue/machine/strict_limit.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { COORDINATOR = 1, PARTICIPANT = 2, CLIENT = 1, STREAM = 3, VHOST_ID = 5, TIMEOUT_MS = 60000, SEGMENT_BYTES = 64 << 10 };
enum { COMMIT = KAFKA_TRANSACTION_COMMITTED, ABORT = KAFKA_TRANSACTION_ABORTED };

struct groups {
    struct bench *coordinator, *participant;
    uint64_t last_producer;
};

/* An instance of a producer, with what its session knows. */
struct instance {
    struct groups *groups;
    struct kafka_transaction_step step;
    int32_t sequence;
};

static void configure_stream(struct bench *b, int64_t age_ms)
{
    struct queue_settings s = plain_settings();
    s.is_log = true;
    s.log_age_ms = age_ms;
    s.log_run_bytes = SEGMENT_BYTES;
    configure(b, STREAM, s);
}

static int set_up(void **state)
{
    struct groups *g = *state = mem_alloc(sizeof *g);
    *g = (struct groups){bench_create(), bench_create(), 100};
    reach_version_1(g->coordinator);
    reach_version_1(g->participant);
    configure_stream(g->participant, QUEUE_NO_LIMIT);
    return 0;
}

static int tear_down(void **state)
{
    struct groups *g = *state;
    restart(g->coordinator);
    restart(g->participant);
    bench_destroy(g->coordinator);
    bench_destroy(g->participant);
    mem_free(g);
    return 0;
}

/* --- Commands --- */

static const struct effect *find_reply(const struct bench *b)
{
    size_t at = 0;
    while (b->effects.items[at].type != EFFECT_REPLY) at++;
    return &b->effects.items[at];
}

static int ask_group(struct bench *b, uint8_t op, struct slice data)
{
    struct command_kafka_group c = {op, .generation = -1, .vhost_id = VHOST_ID, .vhost = slice_str("/"),
                                    .name = slice_str("workers"), .data = data};
    command_kafka_group_encode(begin(b, CLIENT), &c);
    end(b, CLIENT);
    return (int)find_reply(b)->result.kafka_group.error;
}

static int ask(struct bench *b, uint8_t op, struct kafka_transaction_step step)
{
    struct buf data = {0};
    kafka_transaction_step_put(&data, &step);
    int error = ask_group(b, op, buf_slice(&data));
    buf_close(&data);
    return error;
}

static struct kafka_transaction_summary summary_of(const struct bench *b)
{
    struct kafka_transaction_summary summary;
    struct reader r = reader_of(find_reply(b)->text);
    assert_true(kafka_transaction_summary_next(&r, &summary));
    return summary;
}

static void take_epoch(struct instance *p)
{
    struct kafka_transaction_summary summary = summary_of(p->groups->coordinator);
    p->step.producer.id = summary.producer.id;
    p->step.producer.epoch = summary.producer.epoch;
    p->step.serial = summary.serial;
    p->sequence = 0;
}

static struct instance start(struct groups *g, const char *name)
{
    struct instance p = {g, {.producer = {slice_str(name), -1, -1}, .spare_producer = ++g->last_producer,
                             .timeout_ms = TIMEOUT_MS, .coordinator = COORDINATOR}};
    while (ask(g->coordinator, KAFKA_GROUP_OP_INIT_PRODUCER, p.step)) p.step.serial = summary_of(g->coordinator).instance;
    take_epoch(&p);
    p.step.items = slice_of((const uint8_t *)"\x02\x03", 2); /* the stream in the participant */
    return p;
}

static int add(struct instance *p)
{
    p->step.serial++;
    return ask(p->groups->coordinator, KAFKA_GROUP_OP_ADD_TO_TRANSACTION, p->step);
}

static int open_share(const struct instance *p)
{
    return ask(p->groups->participant, KAFKA_GROUP_OP_SHARE_OPEN, p->step);
}

static void open_transaction(struct instance *p)
{
    assert_int_equal(add(p), KAFKA_OK);
    assert_int_equal(open_share(p), KAFKA_OK);
}

static int decide(struct instance *p, uint8_t outcome)
{
    p->step.outcome = outcome;
    return ask(p->groups->coordinator, KAFKA_GROUP_OP_END_TRANSACTION, p->step);
}

static void tell_share(const struct instance *p)
{
    assert_int_equal(ask(p->groups->participant, KAFKA_GROUP_OP_SHARE_END, p->step), KAFKA_OK);
}

/* Sends the whole control lane. The source is not told, so the next call repeats it. */
static void carry(struct bench *from, uint32_t source, struct bench *to, uint32_t group)
{
    struct chunk_writer batch = {.flags = CHUNK_SPARSE};
    uint64_t target = FORWARD_TO_CONTROL | group;
    struct slice payload;
    effects_clear(&from->effects);
    for (uint64_t number = 0; queue_machine_lane_next(from->queues, target, number, &from->effects, &payload);) {
        number = from->effects.items[from->effects.count - 1].number;
        chunk_writer_begin_command(&batch, number, COMMAND_TRANSACTION, payload.size);
        buf_put_slice(&batch.bytes, payload);
    }
    command_forward_encode(begin_system(to),
                           &(struct command_forward){source, slice_of(&target, sizeof target), buf_slice(&batch.bytes)});
    chunk_writer_close(&batch);
    end_system(to);
}

static void exchange_control(struct groups *g)
{
    carry(g->participant, PARTICIPANT, g->coordinator, COORDINATOR);
    carry(g->coordinator, COORDINATOR, g->participant, PARTICIPANT);
}

/* Stores one record with one letter. Without a name, the batch is only idempotent. Returns an enum partition_outcome. */
static int produce(struct instance *p, char letter)
{
    struct bench *b = p->groups->participant;
    struct kafka_batch_builder builder;
    struct buf out = {0};
    kafka_batch_begin(&builder, &out, 0);
    builder.batch.attributes = p->step.producer.transactional_id.size ? KAFKA_BATCH_TRANSACTIONAL : 0;
    builder.batch.producer_id = p->step.producer.id;
    builder.batch.producer_epoch = p->step.producer.epoch;
    builder.batch.base_sequence = p->sequence;
    kafka_batch_add(&builder, &(struct kafka_record){.value = slice_of(&letter, 1)});
    kafka_batch_end(&builder);
    command_partition_encode(begin(b, CLIENT),
                             &(struct command_partition){PARTITION_APPEND, STREAM, b->sent[CLIENT], .batch = buf_slice(&out),
                                                         .transactional_id = p->step.producer.transactional_id});
    end(b, CLIENT);
    buf_close(&out);
    size_t at = 0;
    while (b->effects.items[at].type != EFFECT_APPENDED) at++;
    p->sequence += !b->effects.items[at].code;
    return b->effects.items[at].code;
}

static void finish(struct instance *p, uint8_t outcome)
{
    assert_int_equal(decide(p, outcome), KAFKA_OK);
    tell_share(p);
}

/* Without an instance, it is a plain commit. */
static void commit_offset(struct groups *g, const struct instance *p, int64_t offset)
{
    struct buf data = {0};
    struct kafka_transaction_step step = p ? p->step : (struct kafka_transaction_step){0};
    kafka_group_offset_put(&data, &(struct kafka_group_offset){slice_str("t"), 0, STREAM, offset});
    step.items = buf_slice(&data);
    assert_int_equal(p ? ask(g->participant, KAFKA_GROUP_OP_SHARE_OFFSETS, step)
                       : ask_group(g->participant, KAFKA_GROUP_OP_COMMIT, step.items),
                     KAFKA_OK);
    buf_close(&data);
}

/* --- Readers --- */

static void expect_offset(struct groups *g, int64_t expected, bool is_unstable)
{
    struct buf data = {0};
    struct kafka_group_offset offset = {slice_str("t"), 0, STREAM, -1};
    kafka_group_offset_put(&data, &offset);
    ask_group(g->participant, KAFKA_GROUP_OP_FETCH, buf_slice(&data));
    struct reader r = reader_of(find_reply(g->participant)->text);
    kafka_group_offset_next(&r, &offset);
    assert_int_equal(offset.offset, expected);
    assert_int_equal((offset.history & KAFKA_HISTORY_UNSTABLE) != 0, is_unstable);
    buf_close(&data);
}

static void on_piece(void *arg, struct part piece, const struct err *err)
{
    assert_null(err);
    *(struct part *)arg = piece;
}

static uint64_t add_letters(struct part range, struct buf *letters)
{
    struct run_piece piece;
    struct run_line line = {0};
    assert_true(run_piece_open(range, &piece));
    for (uint32_t i = 0; i < piece.lines; i++) {
        line = run_piece_line(&piece, i);
        struct reader r = reader_of(run_piece_entries(&piece, &line));
        struct kafka_batch batch;
        struct kafka_records records;
        struct kafka_record record;
        assert_true(kafka_batch_next(&r, &batch) && kafka_records_open(&records, &batch, NULL));
        while (kafka_records_next(&records, &record)) buf_put_slice(letters, record.value);
    }
    return line.first + line.messages;
}

static void reads(struct groups *g, const char *expected)
{
    struct bench *b = g->participant;
    struct buf letters = {0};
    uint64_t at, next;
    runs_turn(b->store, b->now_ms);
    bench_run_reads(b);
    assert_true(queue_machine_log(b->queues, STREAM, &at, &next));
    for (struct stream_visibility v = queue_machine_visibility(b->queues, STREAM); at < next && at < v.stable;) {
        struct part range = {0};
        struct run_want want = {.offset = at, .bytes = SEGMENT_BYTES};
        run_fetch_visible(queue_machine_run(b->queues, STREAM, at), &v, &want, UINT64_MAX, on_piece, &range);
        bench_run_reads(b);
        at = add_letters(range, &letters);
        blob_unref(range.blob);
    }
    buf_put_u8(&letters, 0);
    assert_string_equal((const char *)letters.data, expected);
    buf_close(&letters);
}

/* --- Tests --- */

static void a_batch_needs_its_open_transaction(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a"), forger = p;
    assert_int_equal(produce(&p, 'x'), PARTITION_NOT_IN_TRANSACTION);
    open_transaction(&p);
    forger.step.producer.transactional_id = slice_str("b");
    assert_int_equal(produce(&forger, 'x'), PARTITION_NOT_IN_TRANSACTION);
    forger.step.producer = (struct kafka_transactional_producer){.id = p.step.producer.id, .epoch = 100};
    assert_int_equal(produce(&forger, 'f'), PARTITION_DONE);
    assert_int_equal(produce(&p, 'a'), PARTITION_DONE);
    reads(g, "f");
    finish(&p, COMMIT);
    assert_int_equal(open_share(&p), KAFKA_CONCURRENT_TRANSACTIONS);
    assert_int_equal(produce(&p, 'x'), PARTITION_NOT_IN_TRANSACTION);
    reads(g, "fa");
}

static void delayed_commands_do_not_reach_the_next_transaction(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    struct instance delayed = p;
    finish(&p, ABORT);
    assert_int_equal(ask(g->coordinator, KAFKA_GROUP_OP_ADD_TO_TRANSACTION, delayed.step), KAFKA_TRANSACTION_OUTDATED);
    open_transaction(&p);
    produce(&p, 'a');
    assert_int_equal(decide(&delayed, ABORT), KAFKA_TRANSACTION_OUTDATED);
    tell_share(&delayed);
    delayed.step = (struct kafka_transaction_step){.producer = {slice_str("a"), -1}, .spare_producer = 1, .timeout_ms = 1};
    assert_int_equal(ask(g->coordinator, KAFKA_GROUP_OP_INIT_PRODUCER, delayed.step), KAFKA_TRANSACTION_OUTDATED);
    finish(&p, COMMIT);
    reads(g, "a");
}

static void only_a_known_abort_is_reported_as_a_refusal(void **state)
{
    struct groups *g = *state;
    struct instance first = start(g, "a");
    open_transaction(&first);
    finish(&first, COMMIT);
    struct instance second = start(g, "a");
    open_transaction(&second);
    start(g, "a");
    restart(g->coordinator);
    assert_int_equal(decide(&second, COMMIT), KAFKA_PRODUCER_FENCED);
    assert_int_equal(decide(&first, COMMIT), KAFKA_OK);
    assert_int_equal(find_reply(g->coordinator)->text.size, 0);
    assert_int_equal(decide(&first, ABORT), KAFKA_INVALID_TXN_STATE);
    for (unsigned i = 0; i < KAFKA_ENDINGS_KEPT; i++) {
        struct instance later = start(g, "a");
        assert_int_equal(add(&later), KAFKA_OK);
    }
    assert_int_equal(decide(&first, COMMIT), KAFKA_INVALID_TXN_STATE);
}

static void a_producer_with_its_own_epoch_resumes_after_a_timeout(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    p.step.flags = KAFKA_STEP_HAS_OWN_EPOCH;
    open_transaction(&p);
    produce(&p, 'x');
    pass(g->coordinator, TIMEOUT_MS);
    assert_int_equal(decide(&p, ABORT), KAFKA_PRODUCER_FENCED); /* as in the logs of version 1.2 */
    p.step.flags |= KAFKA_STEP_OF_VERSION_1_3;
    restart(g->coordinator);
    struct instance late = p;
    assert_int_equal(add(&late), KAFKA_TRANSACTION_ABORTABLE);
    assert_int_equal(decide(&late, COMMIT), KAFKA_TRANSACTION_ABORTABLE);
    assert_int_equal(decide(&p, ABORT), KAFKA_OK);
    take_epoch(&p);
    exchange_control(g);
    open_transaction(&p);
    assert_int_equal(produce(&late, 'x'), PARTITION_OLD_EPOCH);
    assert_int_equal(decide(&late, COMMIT), KAFKA_INVALID_TXN_STATE);
    assert_int_equal(decide(&late, ABORT), KAFKA_OK);
    produce(&p, 'a');
    finish(&p, COMMIT);
    reads(g, "a");
    assert_int_equal(decide(&late, COMMIT), KAFKA_TRANSACTION_FORGOTTEN);
}

static void a_timeout_aborts_and_fences_and_the_id_expires(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    produce(&p, 'a');
    pass(g->participant, KAFKA_SHARE_CHECK_MS);
    exchange_control(g);
    assert_int_equal(queue_machine_stable_offset(g->participant->queues, STREAM), 0);
    pass(g->coordinator, TIMEOUT_MS);
    exchange_control(g);
    assert_int_equal(queue_machine_stable_offset(g->participant->queues, STREAM), UINT64_MAX);
    assert_int_equal(produce(&p, 'b'), PARTITION_OLD_EPOCH);
    assert_int_equal(add(&p), KAFKA_PRODUCER_FENCED);
    reads(g, "");
    assert_true(queue_machine_state_bytes(g->coordinator->queues, STATE_OFFSETS) > 0);
    pass(g->coordinator, KAFKA_TRANSACTIONAL_ID_EXPIRY_MS);
    pass(g->participant, KAFKA_SHARE_KEPT_MS);
    assert_int_equal(queue_machine_state_bytes(g->coordinator->queues, STATE_OFFSETS), 0);
    assert_int_equal(queue_machine_state_bytes(g->participant->queues, STATE_OFFSETS), 0);
    assert_int_equal(add(&p), KAFKA_INVALID_PRODUCER_ID_MAPPING);
}

static void a_fork_ends_every_transaction_and_retires_the_producer_id(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    produce(&p, 'a');
    queue_machine_promote(g->coordinator->queues, &(struct promotion){.is_fork = true, .is_recovery = true, .fork_id = 9});
    assert_int_equal(decide(&p, COMMIT), KAFKA_INVALID_TXN_STATE);
    exchange_control(g);
    struct instance next = start(g, "a");
    assert_int_not_equal(next.step.producer.id, p.step.producer.id);
    open_transaction(&next);
    produce(&next, 'b');
    finish(&next, COMMIT);
    reads(g, "b");
}

static void a_salvage_keeps_a_commit_whose_outcome_is_lost(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    produce(&p, 'a');
    assert_int_equal(decide(&p, COMMIT), KAFKA_OK);
    command_transaction_encode(begin_system(g->participant), &(struct command_transaction){TRANSACTION_OP_SALVAGE});
    end_system(g->participant);
    reads(g, "a");
}

static void a_share_that_its_coordinator_has_lost_is_aborted(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    produce(&p, 'a');
    bench_destroy(g->coordinator);
    reach_version_1(g->coordinator = bench_create());
    restart(g->participant);
    pass(g->participant, KAFKA_SHARE_CHECK_MS);
    exchange_control(g);
    assert_int_equal(queue_machine_stable_offset(g->participant->queues, STREAM), UINT64_MAX);
    reads(g, "");
}

static void a_producer_with_its_own_epoch_gets_a_new_id_when_the_epochs_end(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    p.step.flags = KAFKA_STEP_HAS_OWN_EPOCH;
    p.step.spare_producer = 7;
    ((struct kafka_transactional_id *)g->coordinator->queues->kafka->holders[0])->epoch = p.step.producer.epoch = INT16_MAX - 1;
    open_transaction(&p);
    produce(&p, 'a');
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(decide(&p, COMMIT), KAFKA_OK);
        assert_int_equal(summary_of(g->coordinator).producer.id, 7);
        assert_int_equal(summary_of(g->coordinator).producer.epoch, 0);
    }
    assert_int_equal(add(&p), KAFKA_PRODUCER_FENCED);
    exchange_control(g);
    reads(g, "a");
}

static void the_last_committed_offset_wins_in_any_order_of_outcomes(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a"), q = start(g, "b");
    open_transaction(&p);
    open_transaction(&q);
    commit_offset(g, &p, 1);
    commit_offset(g, &q, 2);
    restart(g->participant);
    expect_offset(g, -1, true);
    assert_int_equal(ask_group(g->participant, KAFKA_GROUP_OP_DELETE, (struct slice){0}), CONSUMER_GROUP_NOT_EMPTY);
    finish(&q, COMMIT);
    finish(&p, COMMIT);
    expect_offset(g, 2, false);
    open_transaction(&p);
    commit_offset(g, &p, 3);
    expect_offset(g, 2, true);
    finish(&p, ABORT);
    open_transaction(&p);
    commit_offset(g, &p, 4);
    commit_offset(g, NULL, 5);
    finish(&p, COMMIT);
    expect_offset(g, 5, false);
}

static void retention_waits_for_an_open_transaction_and_frees_aborted_ones(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    configure_stream(g->participant, 1000);
    open_transaction(&p);
    produce(&p, 'a');
    pass(g->participant, 2000);
    assert_int_equal(stat_of(g->participant, STREAM).log_messages, 1);
    finish(&p, ABORT);
    assert_int_equal(stat_of(g->participant, STREAM).log_messages, 0);
    assert_int_equal(queue_machine_visibility(g->participant->queues, STREAM).aborted_count, 0);
}

static uint64_t end_for_shovels(struct groups *g)
{
    uint64_t offset, ms;
    restart(g->participant);
    assert_true(queue_machine_seek(g->participant->queues, STREAM, LOG_NEXT, 0, &offset, &ms));
    return offset;
}

static void a_stream_ends_behind_its_last_committed_record(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a"), q = start(g, "b");
    open_transaction(&p);
    open_transaction(&q);
    produce(&q, 'b');
    produce(&p, 'a');
    produce(&q, 'b');
    finish(&p, COMMIT);
    assert_int_equal(end_for_shovels(g), 0);
    finish(&q, ABORT);
    assert_int_equal(end_for_shovels(g), 2);
    open_transaction(&q);
    produce(&q, 'b');
    finish(&q, COMMIT);
    assert_int_equal(end_for_shovels(g), 4);
}

static void a_deleted_stream_or_vhost_leaves_nothing_open(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    open_transaction(&p);
    produce(&p, 'a');
    commit_offset(g, &p, 1);
    command_forget_encode(begin_system(g->participant), &(struct command_forget){.vhost = slice_str("/"), .below = VHOST_ID + 1});
    end_system(g->participant);
    assert_int_equal(queue_machine_state_bytes(g->participant->queues, STATE_OFFSETS), 0);
    assert_int_equal(open_share(&p), KAFKA_OK);
    remove_queue(g->participant, STREAM, 0);
    finish(&p, COMMIT);
    assert_false(queue_machine_next_kafka_share(g->participant->queues, &(struct kafka_open_share){0}));
}

static void a_vhost_without_memory_gets_no_new_id(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    limit_owner(g->coordinator, 2, state_key_of_vhost(STATE_OFFSETS, slice_str("/")));
    start(g, "a");
    p.step.producer.transactional_id = slice_str("b");
    assert_int_equal(ask(g->coordinator, KAFKA_GROUP_OP_INIT_PRODUCER, p.step), KAFKA_COORDINATOR_LOAD_IN_PROGRESS);
}

static void an_export_finds_a_commit_that_is_still_in_the_lane(void **state)
{
    struct groups *g = *state;
    struct instance p = start(g, "a");
    struct kafka_open_share share = {0};
    open_transaction(&p);
    assert_true(queue_machine_next_kafka_share(g->participant->queues, &share));
    assert_false(queue_machine_has_committed_share(g->coordinator->queues, PARTICIPANT, &share));
    assert_int_equal(decide(&p, COMMIT), KAFKA_OK);
    assert_int_equal(add(&p), KAFKA_OK);
    assert_true(queue_machine_has_committed_share(g->coordinator->queues, PARTICIPANT, &share));
}

/* The model has a digit for each record of an open transaction, and a capital letter for each committed one. */
static void interleaved_transactions_are_read_whole_or_not_at_all(void **state)
{
    enum { STEPS = 400, PRODUCERS = 4 };
    static const char *const names[PRODUCERS] = {"a", "b", "c", "d"};
    struct groups *g = *state;
    struct instance producers[PRODUCERS];
    char stored[STEPS + 1] = {0}, visible[STEPS + 1];
    uint64_t random = 1;
    for (unsigned i = 0; i < PRODUCERS; i++) producers[i] = start(g, names[i]);
    for (unsigned i = 0; i < PRODUCERS; i++) open_transaction(&producers[i]);
    for (unsigned step = 0; step < STEPS; step++) {
        unsigned at = (unsigned)((random = hash_u64(random)) % PRODUCERS), action = (random >> 8) % 8;
        if (action > 1) {
            assert_int_equal(produce(&producers[at], (char)('A' + at)), PARTITION_DONE);
            stored[strlen(stored)] = (char)('0' + at);
            continue;
        }
        assert_int_equal(decide(&producers[at], action ? COMMIT : ABORT), KAFKA_OK);
        if (random >> 16 & 1) tell_share(&producers[at]);
        else exchange_control(g);
        open_transaction(&producers[at]);
        for (char *c; (c = strchr(stored, (int)('0' + at)));) *c = (char)(action ? 'A' + at : '-');
        size_t count = 0;
        for (const char *c = stored; *c == '-' || *c >= 'A'; c++)
            if (*c != '-') visible[count++] = *c;
        visible[count] = 0;
        if (step % 8 == 0) restart(g->participant);
        reads(g, visible);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_batch_needs_its_open_transaction),
        TEST(delayed_commands_do_not_reach_the_next_transaction),
        TEST(only_a_known_abort_is_reported_as_a_refusal),
        TEST(a_producer_with_its_own_epoch_resumes_after_a_timeout),
        TEST(a_timeout_aborts_and_fences_and_the_id_expires),
        TEST(a_fork_ends_every_transaction_and_retires_the_producer_id),
        TEST(a_salvage_keeps_a_commit_whose_outcome_is_lost),
        TEST(a_share_that_its_coordinator_has_lost_is_aborted),
        TEST(a_producer_with_its_own_epoch_gets_a_new_id_when_the_epochs_end),
        TEST(the_last_committed_offset_wins_in_any_order_of_outcomes),
        TEST(retention_waits_for_an_open_transaction_and_frees_aborted_ones),
        TEST(a_stream_ends_behind_its_last_committed_record),
        TEST(a_deleted_stream_or_vhost_leaves_nothing_open),
        TEST(a_vhost_without_memory_gets_no_new_id),
        TEST(an_export_finds_a_commit_that_is_still_in_the_lane),
        TEST(interleaved_transactions_are_read_whole_or_not_at_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
