/* Purges and deletions work on pages, and requeues on the messages that the budget lets consumers hold. PAGES=10000 makes
 * a benchmark of it, which prints the time of each entry. */
#include <stdlib.h>
#include <time.h>

#include "node/queue/machine/queues/page.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/window.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, USUAL_PAGES = 40, HELD_PAGES_MAX = 128, PAGES_PER_CHECKPOINT = 500, HEAD_PAGES = 6 };

static uint64_t pages(void)
{
    const char *given = getenv("PAGES");
    return given ? strtoull(given, NULL, 10) : USUAL_PAGES;
}

static void report(const char *what, uint64_t messages, clock_t began)
{
    double ms = (double)(clock() - began) * 1e3 / CLOCKS_PER_SEC;
    if (getenv("PAGES")) printf("%s: %llu messages in %.1f ms\n", what, (unsigned long long)messages, ms);
}

static struct bench *with_backlog(void **state, uint64_t count)
{
    struct bench *b = *state;
    b->unchecked = true;
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, with_dead_letter_exchange());
    while (count--) {
        struct chunk_writer *w = begin(b, 0);
        for (int i = 0; i < PAGE_SLOTS; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"x"});
        end(b, 0);
        if (count % PAGES_PER_CHECKPOINT == 0) checkpoint(b);
    }
    return b;
}

static void a_purge_takes_one_entry(void **state)
{
    struct bench *b = with_backlog(state, pages());
    clock_t began = clock();
    ask_queue(b, 0, COMMAND_PURGE, QUEUE);
    report("purge", pages() * PAGE_SLOTS, began);
    assert_int_equal(b->queues->ledger.removed[REMOVED_PURGED], pages() * PAGE_SLOTS);
}

static void a_deletion_takes_one_entry(void **state)
{
    struct bench *b = with_backlog(state, pages());
    clock_t began = clock();
    remove_queue(b, QUEUE, 0);
    report("delete", pages() * PAGE_SLOTS, began);
    assert_int_equal(b->queues->queue_count, 0);
}

static void a_remnant_stays_on_disk(void **state)
{
    struct bench *b = with_backlog(state, pages());
    struct queue_settings s = with_dead_letter_exchange();
    s.max_length = 0;
    configure_at(b, 1, QUEUE, s);
    clock_t began = clock();
    remove_queue(b, QUEUE, 0);
    report("delete with an excess", pages() * PAGE_SLOTS, began);
    struct queue_stat remnant = stat_of(b, queue_id_of(b->queues->order[0]));
    assert_int_equal(remnant.ready + forwarding_from_queues(b->queues), pages() * PAGE_SLOTS);
    assert_true(remnant.held_bytes < remnant.ready + (sizeof(struct slot) * PAGE_SLOTS * HEAD_PAGES));
}

static uint64_t hold_all(struct bench *b, unsigned port)
{
    attach(b, port, QUEUE, 1, 0);
    while (stat_of(b, QUEUE).ready) receipt(b, port, stat_of(b, QUEUE).unacked);
    return queue_machine_unacked(b->queues);
}

static void a_requeue_redelivers_only_one_window(void **state)
{
    struct bench *b = with_backlog(state, pages() < HELD_PAGES_MAX ? pages() : HELD_PAGES_MAX);
    uint64_t held = hold_all(b, 1);
    clock_t began = clock();
    settle(b, 1, SETTLE_REQUEUE, 1, held);
    report("nack", held, began);
    counts(b, QUEUE, held - PORT_WINDOW_MESSAGES, PORT_WINDOW_MESSAGES);
    close_port(b, 1);
    hold_all(b, 2);
    began = clock();
    node_down(b);
    report("node failure", held, began);
    counts(b, QUEUE, held, 0);
}

static void retries_become_ready_in_steps(void **state)
{
    enum { DELAY_MS = 1000 };
    struct bench *b = with_backlog(state, USUAL_PAGES);
    struct queue_settings s = plain_settings();
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = s.delayed_retry_max_ms = DELAY_MS;
    configure_at(b, 1, QUEUE, s);
    uint64_t held = hold_all(b, 1);
    settle(b, 1, SETTLE_REQUEUE, 1, held);
    close_port(b, 1);
    pass(b, 2L * DELAY_MS);
    assert_in_range(stat_of(b, QUEUE).ready, 1, held - 1);
    assert_true(b->machine.ops->deadline_ms(b->machine.self) <= b->now_ms);
    for (int i = 0; i < 2; i++) pass(b, 1);
    counts(b, QUEUE, held, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_purge_takes_one_entry),       BENCH_TEST(a_deletion_takes_one_entry),
        BENCH_TEST(a_remnant_stays_on_disk),       BENCH_TEST(a_requeue_redelivers_only_one_window),
        BENCH_TEST(retries_become_ready_in_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
