/* The outcomes released and modified: delivery counts, delivery times, and annotations that stay with a message. */
#include "node/queue/machine/annotations.h"

#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/credit.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/strict_limit.h"
#include "node/queue/machine/transaction_command.h"
#include "node/queue/machine/window.h"
#include "tests/unit/node/queue/machine/bench.h"

static void modify(struct bench *b, uint8_t outcome, uint64_t dseq, const char *annotations, uint64_t deliver_at_ms)
{
    command_modify_encode(begin(b, 1),
                          &(struct command_modify){outcome, dseq, dseq, deliver_at_ms, slice_str(annotations)});
    end(b, 1);
}

static void consume_one(struct bench *b, struct queue_settings settings)
{
    configure(b, 1, settings);
    publish(b, 1, "a");
    attach(b, 1, 1, 1, 1);
}

static struct queue_settings with_dead_letters(void)
{
    struct queue_settings s = plain_settings();
    s.has_dead_letter_exchange = true;
    return s;
}

static const struct effect *first_effect(const struct bench *b, uint8_t type)
{
    assert_true(b->effects.count > 0);
    assert_int_equal(b->effects.items[0].type, type);
    return &b->effects.items[0];
}

static void is_delivered_with(const struct bench *b, const char *annotations, uint64_t delivery_count)
{
    assert_true(slice_is(first_effect(b, EFFECT_DELIVER)->text, annotations));
    assert_int_equal(first_effect(b, EFFECT_DELIVER)->deliver.delivery_count, delivery_count);
}

static void leaves_with(const struct bench *b, const char *annotations)
{
    const struct effect *e = first_effect(b, EFFECT_DEAD_LETTER);
    assert_true(slice_is(slice_of(e->text.data + e->text.size - e->annotations, e->annotations), annotations));
}

static void only_a_failure_counts_towards_the_delivery_limit(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = with_dead_letters();
    s.delivery_limit = 1;
    consume_one(b, s);
    settle(b, 1, SETTLE_RELEASE, 1, 1);
    hears(b, "1:deliver c1 #2 a again");
    modify(b, SETTLE_RELEASE, 2, "", 0);
    is_delivered_with(b, "", 0);
    modify(b, SETTLE_FAIL, 3, "", 0);
    is_delivered_with(b, "", 1);
    modify(b, SETTLE_FAIL, 4, "\1k\1v", 0);
    assert_int_equal(first_effect(b, EFFECT_DEAD_LETTER)->code, DEAD_DELIVERY_LIMIT);
    leaves_with(b, "\1k\1v");
}

static void annotations_add_up_survive_a_restart_and_go_with_the_ack(void **state)
{
    struct bench *b = *state;
    consume_one(b, plain_settings());
    modify(b, SETTLE_RELEASE, 1, "\1k\1v\1l\1w", 0);
    restart(b);
    modify(b, SETTLE_RELEASE, 2, "\1k\1x", 0);
    is_delivered_with(b, "\1l\1w\1k\1x", 0);
    requeue(b, 1, 3);
    is_delivered_with(b, "\1l\1w\1k\1x", 1);
    publish(b, 1, "b");
    ack(b, 1, 4);
    is_delivered_with(b, "", 0);
    restart(b);
}

static void annotations_that_would_exceed_a_bound_replace_the_earlier_ones(void **state)
{
    struct bench *b = *state;
    struct buf many = {0};
    for (unsigned i = 0; i < ANNOTATIONS_MAX; i++) buf_printf(&many, "\2%02u\1v", i);
    consume_one(b, plain_settings());
    command_modify_encode(begin(b, 1), &(struct command_modify){SETTLE_RELEASE, 1, 1, 0, buf_slice(&many)});
    end(b, 1);
    modify(b, SETTLE_RELEASE, 2, "\1k\1v", 0);
    is_delivered_with(b, "\1k\1v", 0);
    buf_printf(&many, "\1k\1v");
    assert_false(annotations_are_valid(buf_slice(&many)));
    assert_false(annotations_are_valid(slice_str("\1k")));
    buf_close(&many);
}

static void a_dead_letter_keeps_them_over_a_restart(void **state)
{
    struct bench *b = *state;
    consume_one(b, with_dead_letters());
    modify(b, SETTLE_REJECT, 1, "\1k\1v", 0);
    restart(b);
    queue_machine_dead_letters(b->queues, 0, 1, &b->effects);
    leaves_with(b, "\1k\1v");
}

static void a_moved_message_keeps_them(void **state)
{
    struct bench *b = *state;
    consume_one(b, plain_settings());
    detach(b, 1, 1);
    modify(b, SETTLE_RELEASE, 1, "\1k\1v", 0);
    chunk_writer_begin(&b->writer, 0, 0, 0);
    command_move_encode(&b->writer,
                        &(struct command_move){.queue = 1, .target = 2, .count = 1, .places = {move_place(0, 0)}});
    bench_apply(b, chunk_writer_finish(&b->writer, 0));
    leaves_with(b, "\1k\1v");
    restart(b);
}

static void they_go_with_a_purge_and_with_the_queue(void **state)
{
    struct bench *b = *state;
    consume_one(b, plain_settings());
    detach(b, 1, 1);
    modify(b, SETTLE_RELEASE, 1, "\1k\1v", 0);
    ask_queue(b, 1, COMMAND_PURGE, 1);
    restart(b);
    publish(b, 1, "b");
    get(b, 1, 1);
    modify(b, SETTLE_RELEASE, 2, "\1k\1v", 0);
    get(b, 1, 1);
    remove_queue(b, 1, 0);
    modify(b, SETTLE_RELEASE, 3, "\1k\1v", 0);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS), 0);
    restart(b);
}

static void set_limit(struct bench *b, uint32_t bits)
{
    command_state_limit_encode(begin(b, 3), bits, (struct slice){0});
    end(b, 3);
}

static void a_limit_leaves_a_queue_its_assured_bytes_and_its_rejections(void **state)
{
    enum { VALUE_BYTES = 100, FITTING = ANNOTATIONS_ASSURED_BYTES / (VALUE_BYTES + 3) };
    struct bench *b = *state;
    char annotation[VALUE_BYTES + 4];
    snprintf(annotation, sizeof annotation, "\1k%c%*s", VALUE_BYTES, VALUE_BYTES, "");
    b->unchecked = true;
    consume_one(b, with_dead_letters());
    set_limit(b, state_flag(STATE_ANNOTATIONS));
    for (uint64_t dseq = 1; dseq <= FITTING; dseq++) {
        modify(b, SETTLE_RELEASE, dseq, annotation, b->now_ms + 1000);
        publish(b, 1, "a");
    }
    uint64_t bytes = queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS);
    assert_true(bytes > (uint64_t)FITTING * VALUE_BYTES);
    restart(b);
    modify(b, SETTLE_RELEASE, FITTING + 1, annotation, 0);
    is_delivered_with(b, "", 0);
    modify(b, SETTLE_REJECT, FITTING + 2, annotation, 0);
    leaves_with(b, annotation);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS), bytes);
    ask_queue(b, 1, COMMAND_PURGE, 1);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS), 0);
}

static void the_strict_limit_only_lets_them_be_replaced(void **state)
{
    struct bench *b = *state;
    consume_one(b, with_dead_letters());
    limit_owner(b, 3, state_key_of_queue(STATE_ALL_ANNOTATIONS, 2));
    modify(b, SETTLE_RELEASE, 1, "\1k\1v", 0);
    is_delivered_with(b, "\1k\1v", 0);
    limit_owner(b, 3, state_key_of_queue(STATE_ALL_ANNOTATIONS, 1));
    modify(b, SETTLE_RELEASE, 2, "\1k\1w", 0);
    is_delivered_with(b, "\1k\1w", 0);
    modify(b, SETTLE_REJECT, 3, "\1l\1x", 0);
    leaves_with(b, "\1k\1w");
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS), 0);
    assert_true(queue_machine_state_bytes(b->queues, STATE_ALL_ANNOTATIONS) > 0);
}

static void a_delivery_time_takes_the_place_of_the_delayed_retry(void **state)
{
    struct bench *b = *state;
    struct queue_settings s = plain_settings();
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = 100;
    consume_one(b, s);
    modify(b, SETTLE_RELEASE, 1, "", b->now_ms + 500);
    pass(b, 499);
    hears(b, "");
    pass(b, 1);
    hears(b, "1:deliver c1 #2 a again");
    modify(b, SETTLE_RELEASE, 2, "", 1);
    hears(b, "1:deliver c1 #3 a again");
    settle(b, 1, SETTLE_RELEASE, 3, 3);
    pass(b, 99);
    hears(b, "");
    pass(b, 1);
    hears(b, "1:deliver c1 #4 a again");
}

/* --- From feature level 16 on --- */

enum { LARGE_BYTES = 8000, FILLING = (ANNOTATIONS_ASSURED_BYTES / LARGE_BYTES) + 1, RETRY_MS = 5000 };

static void encode_large(struct bench *b, uint8_t outcome, uint64_t dseq, uint64_t deliver_at_ms)
{
    static const uint8_t value[LARGE_BYTES];
    struct buf large = {0};
    buf_put_counted(&large, slice_str("k"));
    buf_put_counted(&large, slice_of(value, sizeof value));
    command_modify_encode(begin(b, 1), &(struct command_modify){outcome, dseq, dseq, deliver_at_ms, buf_slice(&large)});
    end(b, 1);
    buf_close(&large);
}

/* The consumer holds `count` messages, and then a replica limits the annotations. */
static void hold_under_limit(struct bench *b, unsigned count, enum state_kind kind)
{
    configure(b, 1, with_dead_letters());
    machine_upgrade(b->queues, MACHINE_VERSION_1_3);
    attach_as(b, 1, &(struct command_attach){.queue = 1, .consumer = 1, .flags = ATTACH_CREDIT});
    command_credit_encode(begin(b, 1), &(struct command_credit){1, 1, 1000});
    end(b, 1);
    for (unsigned i = 0; i < count; i++) publish(b, 1, "a");
    limit_owner(b, 3, state_key_of_queue(kind, 1));
}

static void a_limit_slows_the_consumers_and_omits_nothing(void **state)
{
    struct bench *b = *state;
    hold_under_limit(b, FILLING + 1, STATE_ANNOTATIONS);
    for (uint64_t dseq = 1; dseq <= FILLING + 1; dseq++) encode_large(b, SETTLE_RELEASE, dseq, b->now_ms + RETRY_MS);
    publish(b, 1, "new");
    counts(b, 1, 1, 0);
    restart(b);
    pass(b, RETRY_MS);
    counts(b, 1, FILLING + 1, 1);
    for (uint64_t dseq = FILLING + 2; dseq <= 2 * (uint64_t)(FILLING + 1); dseq++) {
        assert_true(stat_of(b, 1).unacked > 0);
        ack(b, 1, dseq);
    }
    counts(b, 1, 0, 1);
    assert_int_equal(queue_machine_state_bytes(b->queues, STATE_ANNOTATIONS), 0);
}

static void a_consumer_that_overruns_the_strict_limit_is_cancelled(void **state)
{
    struct bench *b = *state;
    hold_under_limit(b, FILLING + 1, STATE_ALL_ANNOTATIONS);
    for (uint64_t dseq = 1; dseq <= FILLING; dseq++) encode_large(b, SETTLE_RELEASE, dseq, b->now_ms + RETRY_MS);
    assert_true(first_effect(b, EFFECT_CANCELLED)->cancelled.timeout_ms == CANCELLED_FOR_ANNOTATIONS);
    restart(b);
    encode_large(b, SETTLE_REJECT, FILLING + 1, 0);
    counts(b, 1, 2, 0);
    assert_int_equal(stat_of(b, 1).dead_letters_pending, 0);
}

static void the_only_delivery_keeps_its_annotations_beyond_the_strict_limit(void **state)
{
    struct bench *b = *state;
    hold_under_limit(b, FILLING, STATE_ALL_ANNOTATIONS);
    for (uint64_t dseq = 1; dseq < FILLING; dseq++) encode_large(b, SETTLE_RELEASE, dseq, b->now_ms + RETRY_MS);
    encode_large(b, SETTLE_RELEASE, FILLING, 0);
    assert_true(first_effect(b, EFFECT_DELIVER)->text.size > LARGE_BYTES);
}

static void a_commit_that_would_overrun_the_strict_limit_is_refused(void **state)
{
    struct bench *b = *state;
    hold_under_limit(b, FILLING + 1, STATE_ALL_ANNOTATIONS);
    for (uint64_t dseq = 1; dseq < FILLING; dseq++) encode_large(b, SETTLE_RELEASE, dseq, b->now_ms + RETRY_MS);
    command_transaction_encode(begin(b, 1), &(struct command_transaction){TRANSACTION_OP_HOLD});
    end(b, 1);
    encode_large(b, SETTLE_RELEASE, FILLING, 0);
    command_transaction_encode(begin(b, 1), &(struct command_transaction){TRANSACTION_OP_DECIDE, 1});
    end(b, 1);
    assert_non_null(strstr(bench_line(b), "refused"));
    counts(b, 1, 0, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(only_a_failure_counts_towards_the_delivery_limit),
        BENCH_TEST(annotations_add_up_survive_a_restart_and_go_with_the_ack),
        BENCH_TEST(annotations_that_would_exceed_a_bound_replace_the_earlier_ones),
        BENCH_TEST(a_dead_letter_keeps_them_over_a_restart),
        BENCH_TEST(a_moved_message_keeps_them),
        BENCH_TEST(they_go_with_a_purge_and_with_the_queue),
        BENCH_TEST(a_limit_leaves_a_queue_its_assured_bytes_and_its_rejections),
        BENCH_TEST(the_strict_limit_only_lets_them_be_replaced),
        BENCH_TEST(a_delivery_time_takes_the_place_of_the_delayed_retry),
        BENCH_TEST(a_limit_slows_the_consumers_and_omits_nothing),
        BENCH_TEST(a_consumer_that_overruns_the_strict_limit_is_cancelled),
        BENCH_TEST(the_only_delivery_keeps_its_annotations_beyond_the_strict_limit),
        BENCH_TEST(a_commit_that_would_overrun_the_strict_limit_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
