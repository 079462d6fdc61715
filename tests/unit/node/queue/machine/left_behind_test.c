/* A few messages that stay while their neighbours are acknowledged keep little memory, and full consumers cost no time. */
#include <time.h>

#include "node/queue/machine/queues/page.h"
#include "node/queue/machine/queues/queues.h"
#include "node/queue/machine/window.h"
#include "tests/sim/heap.h"
#include "tests/unit/node/queue/machine/accounting.h"

enum { QUEUE = 1, PAGES = 64, MESSAGES = PAGES * PAGE_SLOTS, BODY_MAX = 16, DELAY_MS = 60000 };
enum { STRIDE = 128, LEFT = MESSAGES / STRIDE };
enum { LEFT_BYTES_MAX = 600 }; /* for each message; its part of a plain page and a whole chunk would take 8 KiB */

static const char *body_of(uint64_t dseq, char body[static BODY_MAX])
{
    snprintf(body, BODY_MAX, "m%u", (unsigned)dseq);
    return body;
}

static struct bench *with_backlog(void **state, struct queue_settings s)
{
    struct bench *b = *state;
    char body[BODY_MAX];
    b->unchecked = true;
    machine_upgrade(b->queues, MACHINE_VERSION_1_1);
    configure_at(b, 1, QUEUE, s);
    for (uint64_t dseq = 1; dseq <= MESSAGES;) {
        struct chunk_writer *w = begin(b, 0);
        for (int i = 0; i < PAGE_SLOTS; i++, dseq++)
            put_message(w, &(uint64_t){QUEUE}, 1, (struct message){body_of(dseq, body), body});
        end(b, 0);
    }
    restart(b);
    return b;
}

static void acknowledge_all_but_a_few(struct bench *b, bool requeues_them)
{
    attach(b, 1, QUEUE, 1, 0);
    for (uint64_t dseq = STRIDE; dseq <= MESSAGES; dseq += STRIDE) {
        if (requeues_them) requeue(b, 1, dseq);
        settle(b, 1, SETTLE_ACK, dseq - STRIDE + 1, dseq - 1);
    }
}

static void expect_little_memory(struct bench *b, size_t before)
{
    for (int round = 0; round < 3; round++) {
        if (round == 1) checkpoint(b);
        if (round == 2) restart(b);
        effects_close(&b->effects);
        assert_in_range(heap_used_bytes(), 0, before + ((size_t)LEFT * LEFT_BYTES_MAX));
    }
}

/* `first` is the one that is expected first. */
static void expect_again(struct bench *b, uint64_t first)
{
    char body[BODY_MAX];
    attach(b, 2, QUEUE, 1, 1);
    for (uint64_t dseq = first, again = 1; dseq <= MESSAGES; dseq += STRIDE) {
        char line[4 * BODY_MAX];
        snprintf(line, sizeof line, "2:deliver c1 #%u %s again", (unsigned)again, body_of(dseq, body));
        assert_non_null(strstr(bench_line(b), line));
        ack(b, 2, again++);
    }
    counts(b, QUEUE, 0, 0);
}

static void forgotten_acknowledgements(void **state)
{
    struct bench *b = with_backlog(state, plain_settings());
    size_t before = heap_used_bytes();
    acknowledge_all_but_a_few(b, false);
    counts(b, QUEUE, 0, LEFT);
    expect_little_memory(b, before);
    ack(b, 1, STRIDE);
    close_port(b, 1);
    expect_again(b, 2L * STRIDE);
}

static void delayed_retries(void **state)
{
    struct queue_settings s = plain_settings();
    s.delayed_retry = DELAYED_RETRY_ALL;
    s.delayed_retry_min_ms = s.delayed_retry_max_ms = DELAY_MS;
    struct bench *b = with_backlog(state, s);
    size_t before = heap_used_bytes();
    acknowledge_all_but_a_few(b, true);
    assert_int_equal(queue_machine_retries(b->queues), LEFT);
    expect_little_memory(b, before);
    close_port(b, 1);
    pass(b, 2L * DELAY_MS);
    expect_again(b, STRIDE);
}

static void the_keys_of_message_groups_count_until_their_messages_leave(void **state)
{
    struct queue_settings s = plain_settings();
    s.message_group = slice_str("g");
    struct bench *b = with_backlog(state, s);
    acknowledge_all_but_a_few(b, false);
    checkpoint(b);
    assert_in_range(queue_machine_sparse_page_bytes(b->queues), MESSAGES * sizeof(uint64_t), MESSAGES * 2L * sizeof(uint64_t));
    settle(b, 1, SETTLE_ACK, 1, MESSAGES);
    assert_int_equal(queue_machine_sparse_page_bytes(b->queues), 0);
}

/* Returns the CPU time in which the working consumer gets one window, from a backlog and then from a publisher. */
static clock_t serve_worker(struct bench *b, unsigned port)
{
    enum { HALF = PORT_WINDOW_MESSAGES / 2 };
    clock_t began = clock();
    for (int round = 0; round < 2; round++) {
        if (round) attach(b, port, QUEUE, 1, 0);
        struct chunk_writer *w = begin(b, 0);
        for (int i = 0; i < HALF; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"x"});
        end(b, 0);
    }
    clock_t used = clock() - began;
    assert_int_equal(stat_of(b, QUEUE).ready, 0);
    settle(b, port, SETTLE_ACK, 1, PORT_WINDOW_MESSAGES);
    close_port(b, port);
    return used;
}

/* Asking each of them for each delivery takes a hundred times as long. */
static void full_consumers_are_passed_once(void **state)
{
    enum { FULL = 10000, SLOWDOWN_MAX = 15 };
    struct bench *b = *state;
    b->unchecked = true;
    declare(b, QUEUE);
    clock_t alone = serve_worker(b, 2);
    limit(b, 1, 1);
    for (uint32_t id = 1; id <= FULL; id++) attach(b, 1, QUEUE, id, 0);
    publish(b, QUEUE, "x");
    assert_in_range(serve_worker(b, 3), 0, SLOWDOWN_MAX * (alone + (CLOCKS_PER_SEC / 1000)));
}

static void a_consumer_that_gets_room_between_two_publishes_has_its_turn(void **state)
{
    struct bench *b = *state;
    declare(b, QUEUE);
    attach(b, 1, QUEUE, 1, 1);
    attach(b, 1, QUEUE, 2, 0);
    struct chunk_writer *w = begin(b, 1);
    for (int i = 0; i < 3; i++) put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"x"});
    command_settle_encode(w, SETTLE_ACK, 1, 1);
    put_message(w, &(uint64_t){QUEUE}, 1, (struct message){"y"});
    end(b, 1);
    assert_non_null(strstr(bench_line(b), "1:deliver c2 #3 x"));
    assert_non_null(strstr(bench_line(b), "1:deliver c1 #4 y"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(forgotten_acknowledgements),
        BENCH_TEST(delayed_retries),
        BENCH_TEST(the_keys_of_message_groups_count_until_their_messages_leave),
        BENCH_TEST(full_consumers_are_passed_once),
        BENCH_TEST(a_consumer_that_gets_room_between_two_publishes_has_its_turn),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
