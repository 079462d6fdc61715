/* Removals in steps, and deliveries that wait for a removal or for the clock. */
#include "node/queue/machine/clock.h"
#include "node/queue/machine/core/compat.h"
#include "node/queue/machine/forwarding/forwarding.h"
#include "node/queue/machine/move.h"
#include "node/queue/machine/outage.h"
#include "node/queue/machine/retained_scan.h"
#include "node/queue/machine/walk.h"
#include "tests/unit/node/queue/machine/accounting.h"
#include "tests/unit/node/queue/machine/mqtt_commands.h"

enum { QUEUE = 1, STEP = 4, PAGE = 1024, TTL_MS = 30000, HOUR_MS = 3600000 };

static void run_for(struct bench *b, uint64_t ms)
{
    b->wall.ms += ms;
    pass(b, ms);
    b->wall.after_outage = false;
    b->now_ms = b->machine.ops->time_ms(b->machine.self);
}

static void use_small_steps(struct bench *b)
{
    queue_machine_set_bounds(b->queues, &(struct queue_bounds){.removal_step = STEP});
}

static struct bench *at_version(void **state, enum machine_version version)
{
    struct bench *b = *state;
    use_small_steps(b);
    machine_upgrade(b->queues, version);
    b->wall.ms = UINT64_C(1700000000000);
    run_for(b, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    return b;
}

static void fill(struct bench *b, uint64_t queue, unsigned count, uint64_t ttl_ms)
{
    while (count--) publish_message(b, 0, queue, (struct message){"x", "group", .ttl_ms = ttl_ms});
}

static void has(struct bench *b, uint64_t queue, uint64_t ready, uint64_t pending)
{
    assert_int_equal(stat_of(b, queue).ready, ready);
    assert_int_equal(stat_of(b, queue).dead_letters_pending, pending);
}

static void forward_all(struct bench *b)
{
    dead_lettered(b, 1, UINT64_MAX);
}

static void limit_backlog(struct bench *b, uint64_t queue)
{
    struct queue_settings s = with_dead_letter_exchange();
    configure_at(b, 1, queue, s);
    fill(b, queue, 11, 0);
    s.max_length_bytes = 1;
    configure_at(b, 1, queue, s);
}

static void trimming_follows_the_target(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    limit_backlog(b, QUEUE);
    run_for(b, HOUR_MS);
    has(b, QUEUE, 7, STEP);
    restart(b);
    use_small_steps(b);
    forward_all(b);
    has(b, QUEUE, 3, STEP);
    forward_all(b);
    has(b, QUEUE, 1, 2);
}

static void entries_of_version_1_0_trim_at_once(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_0);
    limit_backlog(b, QUEUE);
    has(b, QUEUE, 1, 10);
}

static void a_crowded_group_takes_smaller_steps(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    for (uint64_t queue = 1; queue <= 3; queue++) limit_backlog(b, queue);
    has(b, 2, 7, STEP);
    has(b, 3, 10, 1);
}

static void expiry_pauses_without_spinning(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    fill(b, QUEUE, 10, TTL_MS);
    run_for(b, HOUR_MS);
    has(b, QUEUE, 6, STEP);
    assert_true(b->machine.ops->deadline_ms(b->machine.self) > b->now_ms + 100);
    forward_all(b);
    has(b, QUEUE, 2, STEP);
}

static void a_consumer_passes_expired_messages_in_steps(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    fill(b, QUEUE, 10, TTL_MS);
    publish(b, QUEUE, "lasting");
    run_for(b, HOUR_MS);
    attach(b, 1, QUEUE, 1, 0);
    counts(b, QUEUE, 3, 0);
    restart(b);
    run_for(b, 1);
    counts(b, QUEUE, 0, 1);
}

/* Forwards until nothing is left, with a restart in each step. Returns the number of all dead letters so far. */
static uint64_t drain(struct bench *b, uint32_t step)
{
    for (unsigned idle = 0; idle < 3; idle = forwarding_from_queues(b->queues) ? 0 : idle + 1) {
        restart(b);
        queue_machine_set_bounds(b->queues, &(struct queue_bounds){.removal_step = step});
        if (forwarding_from_queues(b->queues))
            assert_non_null(queue_machine_dead_letter_settings(b->queues, QUEUE, &(bool){false}));
        forward_all(b);
        run_for(b, 1);
        assert_true(forwarding_from_queues(b->queues) <= step);
    }
    assert_int_equal(b->queues->queue_count, queue_machine_count(b->queues));
    return b->queues->ledger.removed[REMOVED_DEAD_LETTERED];
}

static void a_purge_spares_the_excess(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    limit_backlog(b, QUEUE);
    for (int round = 0; round < 2; round++) {
        ask_queue(b, 0, COMMAND_PURGE, QUEUE);
        counts(b, QUEUE, 0, 0);
        fill(b, QUEUE, 3, 0);
    }
    assert_int_equal(queue_machine_count(b->queues), 1);
    assert_int_equal(drain(b, STEP), 10 + 2 + 2);
    assert_int_equal(stat_of(b, QUEUE).ledger.removed[REMOVED_PURGED], 2);
    has(b, QUEUE, 1, 0);
}

static int count_record(void *count, const struct walked_record *record, struct err *err)
{
    (void)err;
    *(unsigned *)count += record->source == QUEUE && record->reason == DEAD_EXPIRED;
    return 0;
}

static void expire_every_second_message(struct bench *b)
{
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    for (int i = 0; i < 20; i++) fill(b, QUEUE, 1, i % 2 ? TTL_MS : HOUR_MS);
    run_for(b, TTL_MS);
}

static void a_deletion_spares_what_has_expired(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    unsigned exported = 0;
    expire_every_second_message(b);
    remove_queue(b, QUEUE, 0);
    run_for(b, HOUR_MS);
    assert_false(queue_machine_next(b->queues, &(uint64_t){0}, &(struct queue_stat){0}));
    assert_int_equal(queue_machine_walk_records(b->queues, count_record, &exported, NULL), 0);
    assert_int_equal(exported, 10);
    assert_int_equal(drain(b, STEP), 10);
    assert_int_equal(b->queues->ledger.removed[REMOVED_QUEUE_DELETED], 10);
    assert_null(queue_machine_dead_letter_settings(b->queues, QUEUE, &(bool){false}));
}

static void a_former_exchange_gets_what_had_expired(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    expire_every_second_message(b);
    configure_at(b, 1, QUEUE, plain_settings());
    run_for(b, HOUR_MS);
    assert_int_equal(drain(b, STEP), 10);
    has(b, QUEUE, 0, 0);
}

static void a_former_exchange_gets_only_the_earlier_excess(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = plain_settings();
    s.max_length_bytes = 1;
    limit_backlog(b, QUEUE);
    configure_at(b, 1, QUEUE, s);
    fill(b, QUEUE, 5, 0);
    assert_int_equal(drain(b, STEP), 10);
    has(b, QUEUE, 1, 0);
}

static void the_excess_of_a_purged_queue_comes_from_the_longest_lane(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    s.fair_key = slice_str("g");
    s.max_length = 3;
    configure_at(b, 1, QUEUE, s);
    for (int i = 0; i < 2; i++) publish_message(b, 0, QUEUE, (struct message){"quiet", "other"});
    get(b, 1, QUEUE);
    fill(b, QUEUE, STEP + 3, 0);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    restart(b);
    forward_all(b);
    assert_non_null(strstr(bench_line(b), "maxlen x"));
    assert_int_equal(drain(b, STEP), STEP + 1);
}

static void fill_pages(struct bench *b, unsigned pages)
{
    while (pages--) {
        struct chunk_writer *w = begin(b, 0);
        for (int i = 0; i < PAGE; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"x"});
        end(b, 0);
    }
}

static void a_purge_during_a_checkpoint_moves_pages_of_all_kinds(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    configure_at(b, 1, QUEUE, s);
    fill_pages(b, 8);
    checkpoint(b);
    fill_pages(b, 2);
    fill(b, QUEUE, 2, 0);
    get(b, 1, QUEUE);
    s.max_length = 1;
    configure_at(b, 1, QUEUE, s);
    checkpoint_begin(b);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    checkpoint_end(b);
    requeue(b, 1, 1);
    assert_int_equal(drain(b, 3 * PAGE), 10 * PAGE);
    has(b, QUEUE, 1, 0);
}

/* The excess ends with the first message of the fifth page. */
static void purge_beyond_the_excess(void **state, bool by_bytes)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    configure_at(b, 1, QUEUE, s);
    fill_pages(b, 8);
    checkpoint(b);
    fill_pages(b, 1);
    get(b, 1, QUEUE);
    *(by_bytes ? &s.max_length_bytes : &s.max_length) = (5 * PAGE) - 1;
    configure_at(b, 1, QUEUE, s);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    assert_int_equal(stat_of(b, QUEUE).ledger.removed[REMOVED_PURGED], 4 * PAGE);
    has(b, QUEUE, 0, (5 * PAGE) - 1);
    assert_int_equal(drain(b, 3 * PAGE), 4 * PAGE);
}

static void a_purge_frees_the_pages_within_max_length(void **state)
{
    purge_beyond_the_excess(state, false);
}

static void a_purge_frees_the_pages_within_max_length_bytes(void **state)
{
    purge_beyond_the_excess(state, true);
}

static void a_deletion_frees_the_pages_without_expired_messages(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    s.fair_key = slice_str("g");
    configure_at(b, 1, QUEUE, s);
    for (int round = 0; round < 2; round++) {
        fill_pages(b, 4);
        fill(b, QUEUE, 10, TTL_MS);
    }
    checkpoint(b);
    run_for(b, TTL_MS);
    remove_queue(b, QUEUE, 0);
    assert_int_equal(b->queues->ledger.removed[REMOVED_QUEUE_DELETED], 7 * PAGE);
    assert_int_equal(drain(b, STEP), 20);
}

static void a_purge_spares_what_a_former_exchange_is_owed(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    expire_every_second_message(b);
    configure_at(b, 1, QUEUE, plain_settings());
    fill_pages(b, 2);
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    assert_int_equal(drain(b, STEP), 10);
}

static void refused_messages_wait_outside_the_pending_ones(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    s.max_length = 0;
    s.overflow = OVERFLOW_REJECT_PUBLISH_DLX;
    configure_at(b, 1, QUEUE, s);
    fill_pages(b, 8);
    has(b, QUEUE, 0, 8L * PAGE);
    assert_int_equal(forwarding_from_queues(b->queues), 4 * STEP);
    assert_int_equal(drain(b, 3 * PAGE), 8 * PAGE);
}

static void pending_rejections_do_not_stop_deliveries(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = with_dead_letter_exchange();
    s.delivery_limit = 0;
    configure_at(b, 1, QUEUE, s);
    fill(b, QUEUE, 40, 0);
    attach(b, 1, QUEUE, 1, 1);
    for (uint64_t dseq = 1; dseq <= 32; dseq++) {
        settle(b, 1, dseq <= 16 ? SETTLE_REJECT : SETTLE_REQUEUE, dseq, dseq);
        if (dseq % 16) continue;
        restart(b);
        use_small_steps(b);
        run_for(b, HOUR_MS);
        counts(b, QUEUE, 39 - dseq, 1);
    }
    get(b, 2, QUEUE);
    has(b, QUEUE, 6, 32);
}

static void outage(struct bench *b)
{
    b->wall.after_outage = true;
    b->wall.ms += HOUR_MS;
    run_for(b, 0);
}

static void hold_two_messages(struct bench *b, struct queue_settings s)
{
    configure_at(b, 1, QUEUE, s);
    fill(b, QUEUE, 2, TTL_MS);
    fill(b, QUEUE, 1, 0);
    outage(b);
    restart(b);
    get(b, 1, QUEUE);
    attach(b, 1, QUEUE, 1, 0);
    run_for(b, 2000);
    counts(b, QUEUE, 3, 0);
}

static void confirmed_downtime_expires_held_messages(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    hold_two_messages(b, plain_settings());
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    counts(b, QUEUE, 0, 1);
}

static void a_corrected_clock_releases_a_held_message_group(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    hold_two_messages(b, s);
    b->wall.ms -= HOUR_MS;
    run_for(b, 1000);
    counts(b, QUEUE, 0, 3);
}

static void downtime_holds_neither_lasting_nor_new_messages(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, 2L * HOUR_MS);
    outage(b);
    fill(b, QUEUE, 1, 100);
    fill(b, QUEUE, 1, TTL_MS);
    attach(b, 1, QUEUE, 1, 0);
    counts(b, QUEUE, 0, 3);
}

/* A consumer waits behind an expired message. The other three expire during that wait. */
static struct bench *hold_three_live_messages(void **state, uint16_t prefetch)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, TTL_MS);
    fill(b, QUEUE, 1, HOUR_MS + 3000);
    outage(b);
    fill(b, QUEUE, 1, 2000);
    run_for(b, 1000);
    attach(b, 1, QUEUE, 1, prefetch);
    fill(b, QUEUE, 1, 100);
    run_for(b, 10000);
    restart(b);
    counts(b, QUEUE, 4, 0);
    return b;
}

static void a_hold_expires_no_message(void **state)
{
    struct bench *b = hold_three_live_messages(state, 3);
    run_for(b, 9000);
    counts(b, QUEUE, 0, 3);
    fill(b, QUEUE, 1, 100); /* The consumer has caught up, so this TTL applies. */
    run_for(b, 100);
    counts(b, QUEUE, 0, 3);
}

static void a_hold_before_a_corrected_clock_expires_no_message(void **state)
{
    struct bench *b = hold_three_live_messages(state, 0);
    b->wall.ms -= HOUR_MS;
    run_for(b, 1000);
    counts(b, QUEUE, 0, 4);
}

static void a_slow_consumer_gets_a_limited_time_to_catch_up(void **state)
{
    struct bench *b = hold_three_live_messages(state, 1);
    run_for(b, 9000);
    restart(b);
    run_for(b, 19000);
    settle(b, 1, SETTLE_ACK, 1, 1);
    counts(b, QUEUE, 1, 1);
    run_for(b, 5000);
    counts(b, QUEUE, 0, 1);
}

static void a_hold_spares_what_was_alive_for_a_polling_consumer(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, TTL_MS);
    outage(b);
    fill(b, QUEUE, 1, 500);
    fill(b, QUEUE, 1, 2000);
    run_for(b, 1000);
    for (unsigned ms = 0; ms <= CLOCK_CONFIRM_LONG_MS; ms += 4000) {
        get(b, 1, QUEUE);
        run_for(b, 4000);
    }
    counts(b, QUEUE, 0, 1);
}

static void one_get_spares_nothing_for_long(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, TTL_MS);
    outage(b);
    get(b, 1, QUEUE);
    fill(b, QUEUE, 1, 1000);
    run_for(b, 6000);
    counts(b, QUEUE, 1, 0);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    fill(b, QUEUE, 1, 1000);
    run_for(b, 2000);
    counts(b, QUEUE, 0, 0);
}

static bool doubts_front(struct bench *b, uint64_t queue)
{
    struct waiting_message front;
    assert_int_equal(queue_machine_waiting(b->queues, queue, &(uint64_t){0}, &front, 1), 1);
    return queue_machine_doubts_page(b->queues, queue, front.place);
}

static void browsers_and_moves_wait_for_the_clock(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    for (uint64_t queue = 1; queue <= 3; queue++) declare(b, queue);
    fill(b, 1, 1, TTL_MS);
    fill(b, 2, 1, 2L * HOUR_MS);
    outage(b);
    fill(b, 3, 1, 100);
    assert_true(doubts_front(b, 1));
    assert_false(doubts_front(b, 2));
    assert_false(doubts_front(b, 3));
    b->wall.ms -= HOUR_MS;
    run_for(b, 1000);
    assert_false(doubts_front(b, 1));
}

static void the_restart_of_an_upgrade_holds_messages_too(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_0);
    declare(b, QUEUE);
    fill(b, QUEUE, 1, TTL_MS);
    outage(b);
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    attach(b, 1, QUEUE, 1, 0);
    counts(b, QUEUE, 1, 0);
}

static void retain(struct bench *b, const char *topic, uint64_t ttl_ms)
{
    put_mqtt_publish(begin(b, 0), (struct test_message){topic, "x", .retain = true, .ttl_ms = ttl_ms});
    end(b, 0);
}

static bool check_doubt(void *machine, const struct retained_message *m)
{
    assert_int_equal(queue_machine_doubts_retained(machine, m->serial, m->expires_ms), slice_is(m->topic, "doubted"));
    return true;
}

static void only_older_retained_messages_wait_for_the_clock(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    retain(b, "doubted", TTL_MS);
    retain(b, "long", 2L * HOUR_MS);
    retain(b, "permanent", 0);
    outage(b);
    retain(b, "new", 100);
    restart(b);
    struct retained_scan scan = {slice_str("/"), TEST_VHOST_ID, .budget = 5};
    assert_true(queue_machine_scan_retained(b->queues, &scan, check_doubt, b->queues));
    assert_int_equal(scan.budget, 1);
}

static void declarations_are_awaited_for_a_day_after_the_downtime(void **state)
{
    struct bench *b = at_version(state, MACHINE_VERSION_1_1);
    retain(b, "unrouted", 0);
    assert_false(queue_machine_awaits_declarations(b->queues));
    outage(b);
    run_for(b, CLOCK_CONFIRM_LONG_MS);
    run_for(b, OUTAGE_DECLARATION_MS - 1000);
    restart(b);
    assert_true(queue_machine_awaits_declarations(b->queues));
    run_for(b, 1000);
    assert_false(queue_machine_awaits_declarations(b->queues));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_hold_expires_no_message),
        BENCH_TEST(one_get_spares_nothing_for_long),
        BENCH_TEST(a_hold_before_a_corrected_clock_expires_no_message),
        BENCH_TEST(a_slow_consumer_gets_a_limited_time_to_catch_up),
        BENCH_TEST(a_hold_spares_what_was_alive_for_a_polling_consumer),
        BENCH_TEST(browsers_and_moves_wait_for_the_clock),
        BENCH_TEST(the_restart_of_an_upgrade_holds_messages_too),
        BENCH_TEST(only_older_retained_messages_wait_for_the_clock),
        BENCH_TEST(declarations_are_awaited_for_a_day_after_the_downtime),
        BENCH_TEST(trimming_follows_the_target),
        BENCH_TEST(entries_of_version_1_0_trim_at_once),
        BENCH_TEST(a_crowded_group_takes_smaller_steps),
        BENCH_TEST(expiry_pauses_without_spinning),
        BENCH_TEST(a_consumer_passes_expired_messages_in_steps),
        BENCH_TEST(a_purge_spares_the_excess),
        BENCH_TEST(a_deletion_spares_what_has_expired),
        BENCH_TEST(a_former_exchange_gets_what_had_expired),
        BENCH_TEST(a_former_exchange_gets_only_the_earlier_excess),
        BENCH_TEST(the_excess_of_a_purged_queue_comes_from_the_longest_lane),
        BENCH_TEST(a_purge_during_a_checkpoint_moves_pages_of_all_kinds),
        BENCH_TEST(a_purge_frees_the_pages_within_max_length),
        BENCH_TEST(a_purge_frees_the_pages_within_max_length_bytes),
        BENCH_TEST(a_deletion_frees_the_pages_without_expired_messages),
        BENCH_TEST(a_purge_spares_what_a_former_exchange_is_owed),
        BENCH_TEST(refused_messages_wait_outside_the_pending_ones),
        BENCH_TEST(pending_rejections_do_not_stop_deliveries),
        BENCH_TEST(confirmed_downtime_expires_held_messages),
        BENCH_TEST(a_corrected_clock_releases_a_held_message_group),
        BENCH_TEST(downtime_holds_neither_lasting_nor_new_messages),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
